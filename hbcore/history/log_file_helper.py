"""Read a part of the log files of a service. `hbcore.history.journal` runs this as a helper process.

The daemon never opens such a file itself. It may lie on a group's file system, where a read can hang, and where a stop
of the group kills each process that has a file open.

The service's own user can write to the file, and often to its directory. This process runs as root, so it follows no
other user's symbolic link, and reads only a regular file that has no second name. Its work depends on the number of
lines that are requested, and not on the size of the file.

Standard input has the arguments of `read_log` as a JSON list for each file, and standard output gets the results. This
module imports little, because it starts once a second while someone follows a log.
"""

from __future__ import annotations

import bisect
import contextlib
import errno
import json
import math
import os
import stat
import sys
import zlib
from collections.abc import Iterator
from itertools import islice
from typing import TypedDict

from hbcore.file_text import replace_invalid
from hbcore.history.log_times import split_time
from hbcore.trusted_paths import open_path

OMITTED = "[...]"  # stands for lines that are left out
MAX_LINE_BYTES = 4096  # more than is shown, because secrets are masked before the final cut
MAX_SCAN_BYTES = 32 << 20  # searched for line ends in one call, which takes about 10 ms
MAX_PART_BYTES = 250_000  # of one result; a connection is closed if its replies pile up to 4 MiB
MAX_DIRECTORY_ENTRIES = 10_000
_BLOCK_BYTES = 64 << 10
_FINGERPRINT_BYTES = 256


class FilePart(TypedDict):
    """The result of `read_log`. The fields are as in `LogFileExcerpt`; `lines` has Unix times and unsanitized text."""

    path: str
    lines: list[tuple[float, str]]
    cursor: str
    has_more: bool
    error: str


class _LogFile:
    """An open file, up to the end of what has been written completely."""

    def __init__(self, path: str, closing: contextlib.ExitStack) -> None:
        self.path = replace_invalid(path)
        self._fd = open_path(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY)  # a FIFO would wait for its writer
        closing.callback(os.close, self._fd)
        info = os.fstat(self._fd)
        if not stat.S_ISREG(info.st_mode):
            raise OSError(errno.EINVAL, "it is not a regular file")
        # Whoever has made a hard link could remove it after the open, and put something else in its place. The
        # kernel marks the name that was opened for good once it is removed (proc_pid_fd(5)), so that is read second.
        if info.st_nlink != 1 or os.readlink(f"/proc/self/fd/{self._fd}").endswith(" (deleted)"):
            raise OSError(errno.EMLINK, "it has a hard link, and so may be another user's file")
        self.size, self.modified_at = info.st_size, info.st_mtime

    def make_cursor(self, offset: int) -> str:
        """Identify a position by the bytes before it. Unlike the inode, they survive logrotate's `copytruncate`."""
        start = max(0, offset - _FINGERPRINT_BYTES)
        return f"{offset}:{zlib.crc32(os.pread(self._fd, offset - start, start))}"

    def read_line(self, start: int, end: int) -> tuple[float | None, str]:
        data = os.pread(self._fd, min(end - start, MAX_LINE_BYTES), start)
        if end - start > MAX_LINE_BYTES:
            data = data[: data.rfind(b" ") + 1] or data  # the beginning of a secret could not be recognized
        return split_time(data.decode("utf-8", "replace").rstrip(), self.modified_at)

    def iter_backward(self, end: int) -> Iterator[tuple[int, int]]:
        """Yield the start and the end of each line before an offset, the last one first."""
        position, floor = end - 1, max(0, end - MAX_SCAN_BYTES)
        while position > floor:
            start = max(floor, position - _BLOCK_BYTES)
            block = os.pread(self._fd, position - start, start)
            index = len(block)
            while (index := block.rfind(b"\n", 0, index)) >= 0:
                yield start + index + 1, end
                end = start + index + 1
            position = start
        if floor == 0 and end:
            yield 0, end

    def iter_forward(self, start: int) -> Iterator[tuple[int, int]]:
        """Yield the start and the end of each line from an offset."""
        for position in range(start, min(self.size, start + MAX_SCAN_BYTES), _BLOCK_BYTES):
            block = os.pread(self._fd, min(_BLOCK_BYTES, self.size - position), position)
            index = 0
            while index := block.find(b"\n", index) + 1:
                yield start, position + index
                start = position + index
        if 0 < self.size - start <= MAX_SCAN_BYTES:
            yield start, self.size

    def omit_unfinished_line(self, now: float) -> None:
        """Leave a line that is being written to the next call. One that stays unfinished, as on a full disk, counts."""
        if 0 <= now - self.modified_at < 1.0:
            start = max(0, self.size - _BLOCK_BYTES)
            index = os.pread(self._fd, self.size - start, start).rfind(b"\n")
            if index >= 0 or start == 0:
                self.size = start + index + 1

    def find_end(self, until: float) -> int:
        """Return the end of the last line whose time is not after `until`, by bisection."""
        offset = bisect.bisect_right(range(self.size), until, key=self._find_next_time)
        return next(self.iter_forward(offset - 1), (0, offset))[1] if offset else 0

    def _find_next_time(self, offset: int) -> float:
        """Return the first time of a line that begins at or after an offset."""
        start = max(0, offset - 1)
        lines = os.pread(self._fd, _BLOCK_BYTES, start).split(b"\n")
        for line in lines[bool(offset) :]:
            if (at := split_time(line[:100].decode("utf-8", "replace"), self.modified_at)[0]) is not None:
                return at
        return math.inf if start + _BLOCK_BYTES >= self.size else -math.inf


def read_log(path: str, after: str, until: float | None, limit: int, now: float) -> FilePart | None:
    """Return lines of a log, continuing across its last rotation; or None if there is no such log.

    Args:
        path: A file, or a directory whose newest files are the log.
        after: The cursor of an earlier result, to get the lines that follow it; "" for the last lines.
        until: Without `after`, the Unix time after which lines are ignored.
        limit: The maximum number of lines.
        now: The current Unix time.
    """
    with contextlib.ExitStack() as closing:
        try:
            files = _open_generations(path, closing)
            if not files:
                return None
            files[-1].omit_unfinished_line(now)
            return _read_after(files, after, limit) if after else _read_last(files, until, limit)
        except OSError as error:
            return FilePart(
                path=path, lines=[], cursor=after, has_more=False, error=replace_invalid(error.strerror or "")
            )


def _open_generations(path: str, closing: contextlib.ExitStack) -> list[_LogFile]:
    """Open the file from before the last rotation and the current one, as far as they exist."""
    try:
        names = _list_newest(path)
    except (NotADirectoryError, FileNotFoundError):
        names = [f"{path}.1", path]
    files = []
    for name in names:
        try:
            files.append(_LogFile(name, closing))
        except OSError as error:
            if name == names[-1] and error.errno != errno.ENOENT:
                raise
    return files


def _list_newest(directory: str) -> list[str]:
    """Return the two logs in a directory that were changed last. PostgreSQL's `logging_collector` writes such files."""
    fd = open_path(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        with os.scandir(fd) as entries:
            logs = [entry for entry in islice(entries, MAX_DIRECTORY_ENTRIES) if entry.name.endswith(".log")]
            logs.sort(key=lambda entry: entry.stat(follow_symlinks=False).st_mtime)
        return [os.path.join(directory, entry.name) for entry in logs[-2:]]
    finally:
        os.close(fd)


def _read_last(files: list[_LogFile], until: float | None, limit: int) -> FilePart:
    newest = next((file for file in reversed(files) if file.size), files[-1])
    batch = _Batch(limit)
    has_more = False
    for file in reversed(files):
        start = file.size if until is None else file.find_end(until)
        for span in file.iter_backward(start):
            if batch.is_full:
                break
            batch.add(*file.read_line(*span))
            start = span[0]
        if has_more := start > 0:
            if not batch.is_full:  # a line is longer than MAX_SCAN_BYTES
                batch.add(None, OMITTED)
            break
    lines = _fill_times(batch.lines[::-1], newest.modified_at if until is None else until)
    return FilePart(
        path=files[-1].path, lines=lines, cursor=newest.make_cursor(newest.size), has_more=has_more, error=""
    )


def _read_after(files: list[_LogFile], after: str, limit: int) -> FilePart:
    digits = after.partition(":")[0]
    offset = int(digits) if digits.isascii() and digits.isdigit() and len(digits) < 19 else 0
    matches = [index for index, file in enumerate(files) if offset <= file.size and file.make_cursor(offset) == after]
    if matches:
        files = files[matches[-1] :]
    else:  # the previous file was compressed or deleted
        files, offset = files[-1:], 0
    if sum(file.size for file in files) - offset > MAX_SCAN_BYTES:  # the reader would never catch up
        part = _read_last(files, None, limit)
        gap = part["lines"][0][0], OMITTED
        part["lines"], part["has_more"] = [gap, *(line for line in part["lines"] if line != gap)], False
        return part
    batch = _Batch(limit)
    position = files[0], offset
    has_more = False
    for file in files:
        for span in file.iter_forward(offset if file is files[0] else 0):
            if has_more := batch.is_full:
                break
            batch.add(*file.read_line(*span))
            position = file, span[1]
    lines = _fill_times(batch.lines, position[0].modified_at)
    cursor = position[0].make_cursor(position[1])
    return FilePart(path=files[-1].path, lines=lines, cursor=cursor, has_more=has_more, error="")


class _Batch:
    """The lines of one result, limited in number and in size."""

    def __init__(self, limit: int) -> None:
        self.lines: list[tuple[float | None, str]] = []
        self._limit = limit
        self._size = 0

    @property
    def is_full(self) -> bool:
        return len(self.lines) >= self._limit or self._size >= MAX_PART_BYTES

    def add(self, at: float | None, text: str) -> None:
        self.lines.append((at, text))
        self._size += len(text.encode())


def _fill_times(lines: list[tuple[float | None, str]], default: float) -> list[tuple[float, str]]:
    """Give a line without a time that of the line before it, so that a message of several lines stays together."""
    latest = next((at for at, _ in lines if at is not None), default)
    return [(latest := latest if at is None else at, text) for at, text in lines]


if __name__ == "__main__":
    sys.stdout.write(json.dumps([read_log(*arguments) for arguments in json.load(sys.stdin)]))
