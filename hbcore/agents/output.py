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

TAIL_BYTES = 64 << 10  # bytes kept of what was printed
MAX_FILE_BYTES = 1 << 20  # bytes a file may reach while a script runs; above that it is cut
_MAX_NAME_CHARS = 200
_SUMMARY_SCAN_CHARS = 4096  # characters that last words are looked for in

_EXIT_REASON = re.compile(r"^ocf-exit-reason:(.+)", re.M)  # how an OCF agent says it to a person; the last one counts
_ESCAPES = re.compile(r"\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(\x07|\x1b\\)?|.)")

MAX_STORE_BYTES = 16 << 20  # bytes of all of them
_ENTRY_OVERHEAD_BYTES = 1024  # bytes one counts for beside its text


def sanitize(raw: bytes) -> str:
    """Readable text: escape sequences out, control and invisible characters out, lines kept."""
    text = _ESCAPES.sub("", raw.decode("utf-8", "replace").replace("\r\n", "\n").replace("\r", "\n"))
    text = text.replace("\t", " ")
    deletions = {ord(c): None for c in set(text) if not (c == "\n" or c.isprintable())}
    return (text.translate(deletions) if deletions else text).strip()


def summarize_output(text: str, max_chars: int = 300) -> str:
    """What matters of a text on one line, for a status or an event: an agent's own reason, else the end. What it says
    several times stands there once.
    """
    if reasons := _EXIT_REASON.findall(text):
        text = reasons[-1]
    parts = list(dict.fromkeys(part.strip() for part in text[-_SUMMARY_SCAN_CHARS:].splitlines() if part.strip()))
    line = " | ".join(parts)
    while len(line) > max_chars and len(parts) > 1:  # whole lines, as long as one fits
        parts = parts[1:]
        line = " | ".join(parts)
    return line if len(line) <= max_chars else "..." + line[3 - max_chars :]


class OutputCapture:
    """One stream of one run. With a `path` the file stays for the services that a start leaves behind: appended to, cut
    at the next run; without, or where it cannot be had, it is anonymous memory and goes with the last process that has
    it."""

    def __init__(self, path: Path | None = None) -> None:
        self.fd = _try_open(path) if path else -1
        if self.fd < 0:
            self.fd = os.memfd_create("hbcore-output", os.MFD_CLOEXEC | os.MFD_ALLOW_SEALING)
            fcntl.fcntl(self.fd, fcntl.F_SETFL, os.O_APPEND)  # or a cut file would grow back to its old size, empty
        self._start_offset = os.fstat(self.fd).st_size
        self._saved_tail = b""
        self.enforce_limit()

    def enforce_limit(self) -> None:
        """Cut the file where it grew too large; its end so far is kept in memory."""
        if os.fstat(self.fd).st_size > MAX_FILE_BYTES:
            self._saved_tail = self._read()
            os.ftruncate(self.fd, 0)
            self._start_offset = 0

    def read_tail(self) -> str:
        """The last of what this run printed."""
        return sanitize((self._saved_tail + self._read())[-TAIL_BYTES:])

    def close(self) -> None:
        """What the script left running can still write into a file, but no memory may grow for it any more."""
        with contextlib.suppress(OSError):
            fcntl.fcntl(self.fd, fcntl.F_ADD_SEALS, fcntl.F_SEAL_GROW)
        os.close(self.fd)

    def _read(self) -> bytes:
        size = os.fstat(self.fd).st_size
        start = max(self._start_offset if self._start_offset <= size else 0, size - TAIL_BYTES)
        return os.pread(self.fd, TAIL_BYTES, start)


def _try_open(path: Path) -> int:
    """-1 where there is no such folder, or the disk is full: a service must not stay down for its output."""
    try:
        return os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
    except OSError:
        return -1


def build_path(directory: Path, name: str) -> Path:
    """A file name for a resource: one that stays in `folder`, whatever the resource is called."""
    return directory / (quote(name, safe="")[:_MAX_NAME_CHARS] + ".out")


class OutputRecord(Struct, frozen=True):
    """`operation`: start | stop | status. `code`: the exit code, None where there was none. `said`: the outcome's
    sentence. `ended_s`: unix seconds. `raw`: the end of what it printed, UTF-8, at most 64 KiB.
    """

    group: str
    resource: str
    operation: str
    outcome: OperationOutcome
    exit_code: int | None
    detail: str
    finished_s: float
    duration_ns: int
    raw: bytes

    @property
    def text(self) -> str:
        return redact_secrets(self.raw.decode("utf-8", "ignore"))  # cut within a character


class OutputStore:
    def __init__(self, max_bytes: int = MAX_STORE_BYTES) -> None:
        self._max_bytes = max_bytes
        self._used_bytes = 0
        self._records: dict[tuple[str, str, str], OutputRecord] = {}  # the oldest first

    def put(self, record: OutputRecord) -> None:
        """It takes the place of the same operation's last one."""
        key = (record.group, record.resource, record.operation)
        if previous := self._records.pop(key, None):
            self._used_bytes -= len(previous.raw) + _ENTRY_OVERHEAD_BYTES
        self._records[key] = record
        self._used_bytes += len(record.raw) + _ENTRY_OVERHEAD_BYTES
        while self._used_bytes > self._max_bytes and len(self._records) > 1:
            self._used_bytes -= len(self._records.pop(next(iter(self._records))).raw) + _ENTRY_OVERHEAD_BYTES

    def find(self, group: str, resource: str, operation: str = "") -> list[OutputRecord]:
        """Those that are kept of that resource, `operation` "" = of each, the oldest first."""
        return [
            record
            for key, record in self._records.items()
            if key[:2] == (group, resource) and operation in ("", key[2])
        ]


def encode_tail(text: str) -> bytes:
    """The end of a text as it is kept."""
    return text.encode("utf-8", "replace")[-TAIL_BYTES:]
