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

from hbcore.admin.change.reload_keys import reload_authkeys
from hbcore.admin.change.staging import RejectedFilesError, read_config_file, stage_files
from hbcore.admin.check.preflight import format_problems, has_errors, run_preflight
from hbcore.api.sanitize import MalformedMessageError, decode
from hbcore.cli.operate.restart import start_service
from hbcore.config.load import CONFIG_FILES, get_size_limit
from hbcore.host.storage import atomic_file
from hbcore.messages import format_message

AUTHKEYS_FILE = "authkeys"
BACKUP_SUFFIX = ".before"
MAX_LINE_BYTES = 1 << 20  # all files in base64 fit

T = TypeVar("T")


class OfferedFile(msgspec.Struct, frozen=True):
    name: str
    data: bytes


class FileOffer(msgspec.Struct, frozen=True):
    files: list[OfferedFile]


class FileComparison(msgspec.Struct, frozen=True):
    """`now`: what is there, None for what must not be shown and for what is not there. `digest`: of what is there."""

    name: str
    state: Literal["absent", "same", "differs"]
    now: bytes | None = None
    digest: str = ""


class OfferReply(msgspec.Struct, frozen=True):
    """`wrong`: the lines of `hbctl check` for what would result, and `refused` where one of them is an error."""

    dir: str = ""
    files: list[FileComparison] = []
    wrong: list[str] = []
    refused: bool = False
    error: str = ""


class InstallFilesRequest(msgspec.Struct, frozen=True):
    """Replace them. `reread`: and the hbcored there takes a new authkeys at once. `start`: and systemd starts it."""

    really: bool
    reread: bool = False
    start: bool = False


class InstallFilesReply(msgspec.Struct, frozen=True):
    replaced: list[str] = []
    kept: list[str] = []
    error: str = ""
    started: bool = False


def run() -> int:
    """0: what was asked for is done."""
    config_dir = Path(os.environ.get("HBCORE_CONFIG") or "/etc/ha.d").absolute()
    try:
        offered = _unpack_offer(_read_message(FileOffer))
        before = {name: read_config_file(config_dir / name) for name in offered}
        offer_reply = _inspect_offer(config_dir, offered, before)
    except (RejectedFilesError, OSError) as error:
        _write_message(OfferReply(error=_format_error(error)))
        return 1
    _write_message(offer_reply)
    if (
        offer_reply.refused
        or not (line := sys.stdin.buffer.readline(MAX_LINE_BYTES))
        or not (request := _decode_message(line, InstallFilesRequest)).really
    ):
        return 0
    result = _install_files(config_dir, offered, before)
    if request.reread and not result.error:
        result = msgspec.structs.replace(result, error=asyncio.run(reload_authkeys()))
    if request.start and not result.error:
        result = msgspec.structs.replace(result, started=start_service())
    _write_message(result)
    return 1 if result.error else 0


def _unpack_offer(offer: FileOffer) -> dict[str, bytes]:
    for file in offer.files:
        if file.name not in CONFIG_FILES:
            raise RejectedFilesError(format_message("receive-name", name=file.name[:64]))
        if len(file.data) > get_size_limit(file.name):
            raise RejectedFilesError(format_message("receive-large", name=file.name, most=get_size_limit(file.name)))
    return {file.name: file.data for file in offer.files}


def _inspect_offer(config_dir: Path, offered: Mapping[str, bytes], before: Mapping[str, bytes | None]) -> OfferReply:
    comparisons = []
    for name, data in offered.items():
        current = before[name]
        state: Literal["absent", "same", "differs"] = (
            "absent" if current is None else "same" if current == data else "differs"
        )
        comparisons.append(
            FileComparison(name, state, None if name == AUTHKEYS_FILE else current, compute_file_digest(current or b""))
        )
    with stage_files(config_dir, offered) as staging_dir:
        problems = run_preflight(staging_dir, os.environ.get("HBCORE_NODE")).problems
    return OfferReply(str(config_dir), comparisons, format_problems(problems, f"{config_dir}/"), has_errors(problems))


def compute_file_digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def _install_files(
    config_dir: Path, offered: Mapping[str, bytes], before: Mapping[str, bytes | None]
) -> InstallFilesReply:
    """All that differs; where one fails, those before it have been replaced, and it is said."""
    replaced: list[str] = []
    backups: list[str] = []
    try:
        config_dir.mkdir(mode=0o755, exist_ok=True)
        for name in offered:
            if read_config_file(config_dir / name) != before[name]:
                raise RejectedFilesError(format_message("receive-changed", name=name))
        for name, data in offered.items():
            path, previous = config_dir / name, before[name]
            if previous == data:
                continue
            mode = _choose_file_mode(path)
            if previous is not None:
                atomic_file.write_bytes(path.with_name(name + BACKUP_SUFFIX), previous, mode)
                backups.append(name + BACKUP_SUFFIX)
            atomic_file.write_bytes(path, data, mode)
            replaced.append(name)
        if AUTHKEYS_FILE in offered:
            _restrict_permissions(config_dir / AUTHKEYS_FILE)
    except (RejectedFilesError, OSError) as error:
        return InstallFilesReply(replaced, backups, _format_error(error))
    return InstallFilesReply(replaced, backups)


def _choose_file_mode(path: Path) -> int:
    """As it was, but never open to others where it holds keys."""
    if path.name == AUTHKEYS_FILE:
        return 0o600
    with contextlib.suppress(OSError):
        return stat.S_IMODE(path.stat().st_mode) & 0o666
    return 0o644


def _restrict_permissions(path: Path) -> None:
    """Also where its content is the same: it may have been too open."""
    if stat.S_IMODE(path.stat().st_mode) & 0o077:
        path.chmod(0o600)


def _read_message(message_type: type[T]) -> T:
    return _decode_message(sys.stdin.buffer.readline(MAX_LINE_BYTES), message_type)


def _decode_message(line: bytes, message_type: type[T]) -> T:
    try:
        return decode(line, message_type)
    except MalformedMessageError as error:
        raise RejectedFilesError(format_message("receive-wrong", error=error)) from None


def _write_message(message: OfferReply | InstallFilesReply) -> None:
    sys.stdout.buffer.write(msgspec.json.encode(message) + b"\n")
    sys.stdout.buffer.flush()


def _format_error(error: Exception) -> str:
    if isinstance(error, OSError):
        return format_message("receive-failed", path=error.filename or "-", error=error.strerror or error)
    return str(error)
