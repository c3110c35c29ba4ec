"""Capture the output of resource scripts, and keep the latest output of each operation for diagnosis.

A script's stdout and stderr are files, not pipes, because a service that it starts inherits them: a pipe would block
the reader for as long as the service lives, and closing it would kill the service at its next write. Output is bounded
on disk and in memory, where the oldest entries are dropped first. Control characters are removed, and known secrets are
masked, before it is shown or logged.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
from collections.abc import Container, Iterable, Iterator
from pathlib import Path
from urllib.parse import quote

from msgspec import Struct

from hbcore.model.events import OperationOutcome
from hbcore.redact import KNOWN_SECRETS, redact_secrets

TAIL_BYTES = 64 << 10  # how much of the end of the output is kept
MAX_FILE_BYTES = 1 << 20  # a larger output file is emptied
MAX_SUMMARY_CHARS = 300
_MAX_NAME_CHARS = 200
_SUMMARY_SCAN_CHARS = 4096  # how much of the end of the output a summary is taken from

_EXIT_REASON = re.compile(r"^ocf-exit-reason:(.+)", re.M)  # an OCF agent's error message; the last one counts
# A log line's timestamp, with nginx's level and process ID. They would push the error out of a table's row.
_LOG_PREFIX = re.compile(r"^\d{4}[-/]\d\d[-/]\d\d[ T]\d\d:\d\d:\d\d\S* (UTC )?(\[\w+\] \d+#\d+: )?", re.M)
# The frames of a Python traceback, which precede the error.
_TRACEBACK = re.compile(r"^Traceback \(most recent call last\):\n(  .*\n)+", re.M)
_ESCAPES = re.compile(r"\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(\x07|\x1b\\)?|.)")

MAX_STORE_BYTES = 16 << 20  # the total size of an `OutputStore`
_ENTRY_OVERHEAD_BYTES = 1024  # charged per record, in addition to its output


def sanitize(raw: bytes) -> str:
    """Decode output, and remove escape sequences and non-printable characters other than line breaks."""
    text = _ESCAPES.sub("", raw.decode("utf-8", "replace").replace("\r\n", "\n").replace("\r", "\n"))
    text = text.replace("\t", " ")
    deletions = {ord(c): None for c in set(text) if not (c == "\n" or c.isprintable())}
    return (text.translate(deletions) if deletions else text).strip()


def summarize_output(text: str, max_chars: int = MAX_SUMMARY_CHARS) -> str:
    """Condense output to one line of at most `max_chars`, for a status or an event.

    The summary is the OCF agent's exit reason if there is one, and otherwise the last lines, without duplicates.
    """
    text = redact_secrets(text)  # before a secret, or the name by which it is recognized, can be cut
    if reasons := _EXIT_REASON.findall(text):
        text = reasons[-1]
    text = _TRACEBACK.sub("", text[-_SUMMARY_SCAN_CHARS:])
    lines = _LOG_PREFIX.sub("", text).splitlines()
    parts = list(dict.fromkeys(part.strip() for part in lines if part.strip()))
    line = " | ".join(parts)
    while len(line) > max_chars and len(parts) > 1:  # drop whole lines before cutting into the last one
        parts = parts[1:]
        line = " | ".join(parts)
    return line if len(line) <= max_chars else "..." + line[3 - max_chars :]


class OutputCapture:
    """A file that receives one output stream of a child process.

    With a `path`, output is appended to that file, which stays available to the services that a start script leaves
    running. Without one, or if it cannot be opened, a memfd is used, which is freed when its last user closes it.

    Attributes:
        fd: The descriptor to pass to the child. For a file it is write-only, because the file also holds the unmasked
            output of earlier commands, which may have run as another user.
    """

    def __init__(self, path: Path | None = None) -> None:
        if path and (descriptors := _try_open(path)):
            self._read_fd, self.fd = descriptors
        else:
            self._read_fd = self.fd = os.memfd_create("hbcore-output", os.MFD_CLOEXEC | os.MFD_ALLOW_SEALING)
            fcntl.fcntl(self.fd, fcntl.F_SETFL, os.O_APPEND)  # otherwise a write after truncation would leave a hole
        self._start_offset = os.fstat(self.fd).st_size
        self._saved_tail = b""
        self._was_emptied = False  # what was written between the last read and the truncation is lost
        self.enforce_limit()

    def enforce_limit(self) -> None:
        """Empty the file if it exceeds MAX_FILE_BYTES, keeping its tail in memory. Concurrent writes may be lost."""
        if os.fstat(self.fd).st_size > MAX_FILE_BYTES:
            self._saved_tail = self._read()
            with contextlib.suppress(PermissionError):  # the child can seal its memfd against shrinking
                os.ftruncate(self.fd, 0)
            self._start_offset = 0
            self._was_emptied = True

    def read_tail(self) -> str:
        """Return the last TAIL_BYTES of this run's output, sanitized and with known secrets masked."""
        data = self._read()
        is_cut = self._was_emptied or len(data) == TAIL_BYTES or os.fstat(self.fd).st_size < self._start_offset
        saved = KNOWN_SECRETS.mask_bytes(self._saved_tail, cut_start=True, cut_end=True)
        text = sanitize((saved + KNOWN_SECRETS.mask_bytes(data, cut_start=is_cut))[-TAIL_BYTES:])
        return KNOWN_SECRETS.mask(text)  # an escape sequence may have interrupted a secret

    def read_unmasked_tail(self) -> str:
        """Like `read_tail`, but only for parsing: masking a secret such as "running" would change the meaning."""
        return sanitize((self._saved_tail + self._read())[-TAIL_BYTES:])

    def close(self) -> None:
        """Close the descriptor. Remaining processes can still write to a regular file, but cannot grow a memfd."""
        with contextlib.suppress(OSError):
            fcntl.fcntl(self.fd, fcntl.F_ADD_SEALS, fcntl.F_SEAL_GROW)
        for fd in {self.fd, self._read_fd}:
            os.close(fd)

    def _read(self) -> bytes:
        size = os.fstat(self.fd).st_size
        start = max(self._start_offset if self._start_offset <= size else 0, size - TAIL_BYTES)
        return os.pread(self._read_fd, TAIL_BYTES, start)


def _try_open(path: Path) -> tuple[int, int] | None:
    """Open an output file, and return one descriptor for reading and one for appending.

    Returns None on failure, because a missing directory or a full disk must not prevent a service's start.
    """
    try:
        write_fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
    except OSError:
        return None
    with contextlib.suppress(OSError):  # tells `remove_unused_files` that a process still has the file open
        fcntl.flock(write_fd, fcntl.LOCK_SH | fcntl.LOCK_NB)
    try:
        return os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC), write_fd
    except OSError:
        os.close(write_fd)
        return None


def build_path(directory: Path, name: str) -> Path:
    """Return the path of a resource's output file. The name is escaped, so the path stays inside `directory`."""
    return directory / (quote(name, safe="")[:_MAX_NAME_CHARS] + ".out")


def remove_unused_files(directory: Path, names: Iterable[str]) -> None:
    """Delete all output files except those with these `names`, as given to `build_path`. Errors are ignored.

    A file stays while a process that inherited it is alive, because the size of a deleted file cannot be limited.
    """
    in_use = {build_path(directory, name) for name in names}
    with contextlib.suppress(OSError):
        for path in set(directory.iterdir()) - in_use:
            with contextlib.suppress(OSError), path.open("rb") as file:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                path.unlink()


class OutputRecord(Struct, frozen=True):
    """The result and output of one finished operation.

    Attributes:
        operation: "start", "stop" or "status". A hook counts as a start.
        exit_code: The script's exit code, or None if there was none.
        detail: The message that describes the outcome.
        finished_s: The Unix time at which the operation ended.
        raw: The last 64 KiB of the output, in UTF-8, with only the known secrets masked.
        event: For a hook, its event.
        position: For a hook, the index of the command among those of its event.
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
    event: str = ""
    position: int = 0

    @property
    def text(self) -> str:
        """The output with secrets redacted."""
        return redact_secrets(self.raw.decode("utf-8", "ignore"))  # the tail may start inside a character


class OutputStore:
    """The latest `OutputRecord` of each operation on each resource, limited to `max_bytes` in total."""

    def __init__(self, max_bytes: int = MAX_STORE_BYTES) -> None:
        self._max_bytes = max_bytes
        self._used_bytes = 0
        self._records: dict[tuple[str, str, str, str, int], OutputRecord] = {}  # oldest first

    def __iter__(self) -> Iterator[OutputRecord]:
        """Iterate over all records, oldest first."""
        return iter(self._records.values())

    def put(self, record: OutputRecord) -> None:
        """Store a record in place of the same operation's previous one, and evict the oldest records if necessary."""
        key = (record.group, record.resource, record.operation, record.event, record.position)
        if previous := self._records.pop(key, None):
            self._used_bytes -= len(previous.raw) + _ENTRY_OVERHEAD_BYTES
        self._records[key] = record
        self._used_bytes += len(record.raw) + _ENTRY_OVERHEAD_BYTES
        while self._used_bytes > self._max_bytes and len(self._records) > 1:
            self._used_bytes -= len(self._records.pop(next(iter(self._records))).raw) + _ENTRY_OVERHEAD_BYTES

    def retain(self, resources: Container[tuple[str, str]]) -> None:
        """Drop the records of all but these (group, resource) pairs."""
        for key in [key for key in self._records if key[:2] not in resources]:
            self._used_bytes -= len(self._records.pop(key).raw) + _ENTRY_OVERHEAD_BYTES

    def find(self, group: str, resource: str, operation: str = "") -> list[OutputRecord]:
        """Return a resource's records, oldest first. If `operation` is given, return only its record."""
        return [
            record
            for key, record in self._records.items()
            if key[:2] == (group, resource) and operation in ("", key[2])
        ]


def encode_tail(text: str) -> bytes:
    """Return the last TAIL_BYTES of `text` in UTF-8, for `OutputRecord.raw`."""
    return text.encode("utf-8", "replace")[-TAIL_BYTES:]
