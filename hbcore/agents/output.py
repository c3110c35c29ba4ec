"""Capture the output of resource scripts, and keep the latest output of each operation for diagnosis.

A script's stdout and stderr are files, not pipes, because a service that it starts inherits them: a pipe would block us
for as long as the service lives, and closing it would kill the service at its next write. Output is bounded on disk and
in memory, where the oldest entries are dropped first. Control characters are removed before it is shown or logged.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
from pathlib import Path
from urllib.parse import quote

from msgspec import Struct

from hbcore.model.events import OperationOutcome
from hbcore.redact import redact_secrets

TAIL = 64 << 10  # bytes kept of what was printed
ROOM = 1 << 20  # bytes a file may reach while a script runs; above that it is cut
_NAME = 200
_SHORT = 4096  # characters that last words are looked for in

_REASON = re.compile(r"^ocf-exit-reason:(.+)", re.M)  # how an OCF agent says it to a person; the last one counts
_ESCAPES = re.compile(r"\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(\x07|\x1b\\)?|.)")

STORE_ROOM = 16 << 20  # bytes of all of them
_EACH = 1024  # bytes one counts for beside its text


def clean(raw: bytes) -> str:
    """Readable text: escape sequences out, control and invisible characters out, lines kept."""
    text = _ESCAPES.sub("", raw.decode("utf-8", "replace").replace("\r\n", "\n").replace("\r", "\n"))
    text = text.replace("\t", " ")
    out = {ord(c): None for c in set(text) if not (c == "\n" or c.isprintable())}
    return (text.translate(out) if out else text).strip()


def last_words(text: str, most: int = 300) -> str:
    """What matters of a text on one line, for a status or an event: an agent's own reason, else the end. What it says
    several times stands there once.
    """
    if reasons := _REASON.findall(text):
        text = reasons[-1]
    parts = list(dict.fromkeys(part.strip() for part in text[-_SHORT:].splitlines() if part.strip()))
    line = " | ".join(parts)
    while len(line) > most and len(parts) > 1:  # whole lines, as long as one fits
        parts = parts[1:]
        line = " | ".join(parts)
    return line if len(line) <= most else "..." + line[3 - most :]


class Capture:
    """One stream of one run. With a `path` the file stays for the services that a start leaves behind: appended to, cut
    at the next run; without, or where it cannot be had, it is anonymous memory and goes with the last process that has
    it."""

    def __init__(self, path: Path | None = None) -> None:
        self.fd = _opened(path) if path else -1
        if self.fd < 0:
            self.fd = os.memfd_create("hbcore-output", os.MFD_CLOEXEC | os.MFD_ALLOW_SEALING)
            fcntl.fcntl(self.fd, fcntl.F_SETFL, os.O_APPEND)  # or a cut file would grow back to its old size, empty
        self._from = os.fstat(self.fd).st_size
        self._kept = b""
        self.bound()

    def bound(self) -> None:
        """Cut the file where it grew too large; its end so far is kept in memory."""
        if os.fstat(self.fd).st_size > ROOM:
            self._kept = self._read()
            os.ftruncate(self.fd, 0)
            self._from = 0

    def tail(self) -> str:
        """The last of what this run printed."""
        return clean((self._kept + self._read())[-TAIL:])

    def close(self) -> None:
        """What the script left running can still write into a file, but no memory may grow for it any more."""
        with contextlib.suppress(OSError):
            fcntl.fcntl(self.fd, fcntl.F_ADD_SEALS, fcntl.F_SEAL_GROW)
        os.close(self.fd)

    def _read(self) -> bytes:
        size = os.fstat(self.fd).st_size
        start = max(self._from if self._from <= size else 0, size - TAIL)
        return os.pread(self.fd, TAIL, start)


def _opened(path: Path) -> int:
    """-1 where there is no such folder, or the disk is full: a service must not stay down for its output."""
    try:
        return os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
    except OSError:
        return -1


def path_for(folder: Path, name: str) -> Path:
    """A file name for a resource: one that stays in `folder`, whatever the resource is called."""
    return folder / (quote(name, safe="")[:_NAME] + ".out")


class Output(Struct, frozen=True):
    """`operation`: start | stop | status. `code`: the exit code, None where there was none. `said`: the outcome's
    sentence. `ended_s`: unix seconds. `raw`: the end of what it printed, UTF-8, at most 64 KiB.
    """

    group: str
    resource: str
    operation: str
    outcome: OperationOutcome
    code: int | None
    said: str
    ended_s: float
    took_ns: int
    raw: bytes

    @property
    def text(self) -> str:
        return redact_secrets(self.raw.decode("utf-8", "ignore"))  # cut within a character


class Outputs:
    def __init__(self, room: int = STORE_ROOM) -> None:
        self._room = room
        self._used = 0
        self._kept: dict[tuple[str, str, str], Output] = {}  # the oldest first

    def put(self, output: Output) -> None:
        """It takes the place of the same operation's last one."""
        key = (output.group, output.resource, output.operation)
        if former := self._kept.pop(key, None):
            self._used -= len(former.raw) + _EACH
        self._kept[key] = output
        self._used += len(output.raw) + _EACH
        while self._used > self._room and len(self._kept) > 1:
            self._used -= len(self._kept.pop(next(iter(self._kept))).raw) + _EACH

    def of(self, group: str, resource: str, operation: str = "") -> list[Output]:
        """Those that are kept of that resource, `operation` "" = of each, the oldest first."""
        return [o for key, o in self._kept.items() if key[:2] == (group, resource) and operation in ("", key[2])]


def raw_of(text: str) -> bytes:
    """The end of a text as it is kept."""
    return text.encode("utf-8", "replace")[-TAIL:]
