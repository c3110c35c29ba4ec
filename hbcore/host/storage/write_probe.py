"""Find out whether a mounted file system accepts writes, by writing to it.

The probe writes and syncs a file that has no name (O_TMPFILE in open(2)). The directory gains no entry and keeps its
times, so `initdb` still finds it empty, and tar does not report that it changed. A crash leaves nothing behind. A file
system without such files, such as NFS, is only asked for its statistics.

A child process does the work, because a write to a dead disk can block for good, and cannot be interrupted.
"""

from __future__ import annotations

import asyncio
import errno
import sys
import time
from enum import Enum, auto

from hbcore.host.process.run import run_process
from hbcore.host.storage import write_probe_helper

WAIT_S = 2.0  # the caller delays a monitor's result, and with it a stop, for this long


class WriteResult(Enum):
    """What a probe has shown. UNKNOWN includes a file system that has no unnamed files, or denies them to root."""

    WRITTEN = auto()
    IO_ERROR = auto()
    READ_ONLY = auto()
    FULL = auto()
    PENDING = auto()
    UNKNOWN = auto()


_RESULT_BY_EXIT_CODE: dict[int | None, WriteResult] = {
    0: WriteResult.WRITTEN,
    errno.EIO: WriteResult.IO_ERROR,
    errno.ENOTCONN: WriteResult.IO_ERROR,  # FUSE's answer to every access once its process has died, as GlusterFS's can
    errno.ESTALE: WriteResult.IO_ERROR,  # the server no longer knows what was mounted; only a new mount helps
    errno.EROFS: WriteResult.READ_ONLY,
    errno.ENOSPC: WriteResult.FULL,
    errno.EDQUOT: WriteResult.FULL,
}


class WriteProbe:
    """The probe of one mount point. It has at most one write in progress, however long that takes."""

    def __init__(self, directory: str) -> None:
        self._directory = directory
        self._write: asyncio.Task[WriteResult] | None = None  # until its result has been read
        self._began_at = 0.0

    @property
    def pending_s(self) -> float:
        """How long the current write has been in progress; 0 if none is."""
        return 0.0 if self._write is None or self._write.done() else time.monotonic() - self._began_at

    async def run(self) -> WriteResult:
        """Write once, and return the result, or PENDING if there is none within WAIT_S.

        A write that was left pending may have ended with an error since. That error is not returned as it is, because
        the storage may be back by now. Nor is it dropped, because a disk that always takes half a minute to give up
        would then never fail. It stands unless a new write has another result in time.
        """
        if self._write is not None and not self._write.done():
            return WriteResult.PENDING
        has_failed_late = self._write is not None and self._write.result() is WriteResult.IO_ERROR
        write = self._write = asyncio.create_task(_write_once(self._directory))
        self._began_at = time.monotonic()
        await asyncio.wait([write], timeout=WAIT_S)
        if not write.done():
            return WriteResult.IO_ERROR if has_failed_late else WriteResult.PENDING
        self._write = None
        return WriteResult.UNKNOWN if write.cancelled() else write.result()

    async def close(self) -> None:
        """End a write that is in progress, as far as the kernel allows. Its process would keep the mount busy."""
        write, self._write = self._write, None
        if write is not None and write.cancel():
            await asyncio.wait([write])


async def _write_once(directory: str) -> WriteResult:
    # Unlike `python_argv`, this skips site-packages and the package's imports, to keep an idle node cheap.
    # -I implies -P, so the current directory is not searched here either.
    try:
        process = await run_process([sys.executable, "-I", "-S", write_probe_helper.__file__, directory], None)
    except OSError:  # no process can be created now, which says nothing about the disk
        return WriteResult.UNKNOWN
    return _RESULT_BY_EXIT_CODE.get(process.returncode, WriteResult.UNKNOWN)
