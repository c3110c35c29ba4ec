"""The logs in which jobs record their progress and result.

A job applies one change in a process of its own (`hbcore.admin.jobs`). Its log is a private file with one JSON line
per entry, so any process of the same user can report on it, such as the daemon that replaced the one that started it.
The job holds a lock on the file (flock(2)): a log with neither a lock nor a result belongs to a job that was killed.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import stat
from pathlib import Path

import msgspec

from hbcore.api.errors import ControlError, make_message
from hbcore.api.sanitize import MalformedMessageError, decode
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, JobStatus

MAX_RUNNING_JOBS = 8
MAX_FINISHED_JOBS = 32
MAX_PROGRESS_BYTES = 128 << 10  # later progress is dropped, but the result is still recorded
MAX_LOG_BYTES = 1 << 20


class _JobEntry(msgspec.Struct, frozen=True, omit_defaults=True):
    progress: Message | None = None
    result: ApplyResult | None = None


class JobLogWriter:
    """The locked log of a new job. The lock lasts until all processes have closed `fd`."""

    def __init__(self, fd: int) -> None:
        self.fd = fd

    def add_progress(self, message: Message) -> None:
        if os.fstat(self.fd).st_size < MAX_PROGRESS_BYTES:
            self._append(_JobEntry(progress=message))

    def add_result(self, result: ApplyResult) -> None:
        if not self._append(_JobEntry(result=result)):
            os.ftruncate(self.fd, 0)  # the result takes the space of the progress messages
            self._append(_JobEntry(result=result))

    def _append(self, entry: _JobEntry) -> bool:
        """Write a whole entry, or nothing and return False: a full file system must not interrupt the change."""
        line = msgspec.json.encode(entry) + b"\n"
        size = os.fstat(self.fd).st_size
        with contextlib.suppress(OSError):
            if os.write(self.fd, line) == len(line):
                return True
            os.ftruncate(self.fd, size)
        return False


class JobLogs:
    """The job logs of this process's user: in /run/hbcore-jobs or, if that is not writable or is full, in /tmp.

    They are next to the runtime directory, not in it. On a Pacemaker host, systemd deletes that directory with the
    service, and creating it as root would deny the members of haclient access to the cluster.
    """

    def __init__(self, runtime_dir: Path) -> None:
        self._directories = (Path(f"{runtime_dir}-jobs"), Path(f"/tmp/hbcore-jobs-{os.geteuid()}"))

    def create(self, job_id: str) -> JobLogWriter | None:
        """Create the log of a job, and delete the oldest finished ones. Return None if the job already exists.

        Raises:
            ControlError: Too many jobs are running, or another user controls the directory in /tmp.
            OSError: The log cannot be created.
        """
        if any((directory / job_id).exists() for directory in filter(_is_private, self._directories)):
            return None
        preferred, fallback = self._directories
        with contextlib.suppress(OSError):
            if _make_private_directory(preferred):
                return _create_log(preferred / job_id)
        if not _make_private_directory(fallback):
            raise ControlError("job-directory-unsafe", path=fallback)
        return _create_log(fallback / job_id)

    def read(self, job_id: str, offset: int = 0) -> JobStatus:
        """Return the status of a job, without its first `offset` progress messages.

        Raises:
            ControlError: There is no such job.
        """
        for directory in filter(_is_private, self._directories):
            with contextlib.suppress(FileNotFoundError):
                is_running = _is_locked(directory / job_id)  # before reading, in case the job ends in between
                entries = _read_entries(directory / job_id)
                result = entries[-1].result if entries else None
                if result is None and not is_running:
                    result = ApplyResult(refusal=make_message("job-killed"))
                progress = [entry.progress for entry in entries if entry.progress is not None]
                return JobStatus(job_id=job_id, progress=progress[offset:], result=result)
        raise ControlError("no-such-job")

    def await_end(self, job_id: str) -> None:
        """Block until the job has ended. Return at once if it is unknown."""
        for directory in filter(_is_private, self._directories):
            with contextlib.suppress(OSError), (directory / job_id).open("rb") as file:
                fcntl.flock(file, fcntl.LOCK_SH)


def _create_log(path: Path) -> JobLogWriter | None:
    directory_fd = os.open(path.parent, os.O_RDONLY)
    try:
        fcntl.flock(directory_fd, fcntl.LOCK_EX)
        if path.exists():
            return None
        logs = sorted(path.parent.iterdir(), key=lambda log: log.stat().st_mtime_ns)
        finished = [log for log in logs if not _is_locked(log)]
        if len(logs) - len(finished) >= MAX_RUNNING_JOBS:
            raise ControlError("too-many-jobs", max=MAX_RUNNING_JOBS)
        for log in finished[:-MAX_FINISHED_JOBS]:
            log.unlink()
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_APPEND, 0o600)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX)
            os.write(fd, b"{}\n")  # this empty entry allocates a block, so that there will be room for the result
        except OSError:
            os.close(fd)
            path.unlink()
            raise
        return JobLogWriter(fd)
    finally:
        os.close(directory_fd)


def _make_private_directory(directory: Path) -> bool:
    """Create a directory unless it exists, and return whether only this user can access it."""
    with contextlib.suppress(FileExistsError):
        directory.mkdir(mode=0o700)
    return _is_private(directory)


def _is_private(directory: Path) -> bool:
    try:
        info = directory.lstat()
    except OSError:
        return False
    return stat.S_ISDIR(info.st_mode) and info.st_uid == os.geteuid() and not info.st_mode & 0o077


def _is_locked(path: Path) -> bool:
    with path.open("rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def _read_entries(path: Path) -> list[_JobEntry]:
    with path.open("rb") as file:
        lines = file.read(MAX_LOG_BYTES).split(b"\n")[:-1]  # the last line may be incomplete
    entries = []
    for line in lines:
        with contextlib.suppress(MalformedMessageError):  # written by another release, or read while it was truncated
            entries.append(decode(line, _JobEntry))
    return entries
