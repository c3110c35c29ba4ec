"""`hbctl receive`: the other end of ha_propagate, run by it on a node over SSH.

Owns what the two say to each other, and the replacing of files. Invariant: nothing is replaced before this machine has
examined what would result and the sender has said so; a file is the old one or the new one, whole; authkeys is 0600 at
every moment, and no part of it goes back. Must not know who sends or why.

One JSON message a line: Offer, then Seen; then Take, or the end; then Taken.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import os
import stat
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Literal, TypeVar

import msgspec

from hbcore.admin.change.reload_keys import reread
from hbcore.admin.change.staging import Wrong, content, staged
from hbcore.admin.check.preflight import examine, failed, render
from hbcore.api.sanitize import MalformedMessageError, decode
from hbcore.cli.operate.restart import service_started
from hbcore.config.load import CONFIG_FILES, get_size_limit
from hbcore.host.storage import atomic_file
from hbcore.messages import format_message

SECRET = "authkeys"
KEPT = ".before"
MAX_LINE = 1 << 20  # all files in base64 fit

T = TypeVar("T")


class File(msgspec.Struct, frozen=True):
    name: str
    data: bytes


class Offer(msgspec.Struct, frozen=True):
    files: list[File]


class Looked(msgspec.Struct, frozen=True):
    """`now`: what is there, None for what must not be shown and for what is not there. `digest`: of what is there."""

    name: str
    state: Literal["absent", "same", "differs"]
    now: bytes | None = None
    digest: str = ""


class Seen(msgspec.Struct, frozen=True):
    """`wrong`: the lines of `hbctl check` for what would result, and `refused` where one of them is an error."""

    dir: str = ""
    files: list[Looked] = []
    wrong: list[str] = []
    refused: bool = False
    error: str = ""


class Take(msgspec.Struct, frozen=True):
    """Replace them. `reread`: and the hbcored there takes a new authkeys at once. `start`: and systemd starts it."""

    really: bool
    reread: bool = False
    start: bool = False


class Taken(msgspec.Struct, frozen=True):
    replaced: list[str] = []
    kept: list[str] = []
    error: str = ""
    started: bool = False


def run() -> int:
    """0: what was asked for is done."""
    folder = Path(os.environ.get("HBCORE_CONFIG") or "/etc/ha.d").absolute()
    try:
        offered = _offered(_read(Offer))
        before = {name: content(folder / name) for name in offered}
        seen = _look(folder, offered, before)
    except (Wrong, OSError) as error:
        _write(Seen(error=_sentence(error)))
        return 1
    _write(seen)
    if seen.refused or not (line := sys.stdin.buffer.readline(MAX_LINE)) or not (asked := _parsed(line, Take)).really:
        return 0
    taken = _take(folder, offered, before)
    if asked.reread and not taken.error:
        taken = msgspec.structs.replace(taken, error=asyncio.run(reread()))
    if asked.start and not taken.error:
        taken = msgspec.structs.replace(taken, started=service_started())
    _write(taken)
    return 1 if taken.error else 0


def _offered(offer: Offer) -> dict[str, bytes]:
    for file in offer.files:
        if file.name not in CONFIG_FILES:
            raise Wrong(format_message("receive-name", name=file.name[:64]))
        if len(file.data) > get_size_limit(file.name):
            raise Wrong(format_message("receive-large", name=file.name, most=get_size_limit(file.name)))
    return {file.name: file.data for file in offer.files}


def _look(folder: Path, offered: Mapping[str, bytes], before: Mapping[str, bytes | None]) -> Seen:
    looked = []
    for name, data in offered.items():
        now = before[name]
        state: Literal["absent", "same", "differs"] = "absent" if now is None else "same" if now == data else "differs"
        looked.append(Looked(name, state, None if name == SECRET else now, digest(now or b"")))
    with staged(folder, offered) as made:
        problems = examine(made, os.environ.get("HBCORE_NODE")).problems
    return Seen(str(folder), looked, render(problems, f"{folder}/"), failed(problems))


def digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def _take(folder: Path, offered: Mapping[str, bytes], before: Mapping[str, bytes | None]) -> Taken:
    """All that differs; where one fails, those before it have been replaced, and it is said."""
    replaced: list[str] = []
    kept: list[str] = []
    try:
        folder.mkdir(mode=0o755, exist_ok=True)
        for name in offered:
            if content(folder / name) != before[name]:
                raise Wrong(format_message("receive-changed", name=name))
        for name, data in offered.items():
            path, was = folder / name, before[name]
            if was == data:
                continue
            mode = _mode(path)
            if was is not None:
                atomic_file.write_bytes(path.with_name(name + KEPT), was, mode)
                kept.append(name + KEPT)
            atomic_file.write_bytes(path, data, mode)
            replaced.append(name)
        if SECRET in offered:
            _close(folder / SECRET)
    except (Wrong, OSError) as error:
        return Taken(replaced, kept, _sentence(error))
    return Taken(replaced, kept)


def _mode(path: Path) -> int:
    """As it was, but never open to others where it holds keys."""
    if path.name == SECRET:
        return 0o600
    with contextlib.suppress(OSError):
        return stat.S_IMODE(path.stat().st_mode) & 0o666
    return 0o644


def _close(path: Path) -> None:
    """Also where its content is the same: it may have been too open."""
    if stat.S_IMODE(path.stat().st_mode) & 0o077:
        path.chmod(0o600)


def _read(kind: type[T]) -> T:
    return _parsed(sys.stdin.buffer.readline(MAX_LINE), kind)


def _parsed(line: bytes, kind: type[T]) -> T:
    try:
        return decode(line, kind)
    except MalformedMessageError as error:
        raise Wrong(format_message("receive-wrong", error=error)) from None


def _write(message: Seen | Taken) -> None:
    sys.stdout.buffer.write(msgspec.json.encode(message) + b"\n")
    sys.stdout.buffer.flush()


def _sentence(error: Exception) -> str:
    if isinstance(error, OSError):
        return format_message("receive-failed", path=error.filename or "-", error=error.strerror or error)
    return str(error)
