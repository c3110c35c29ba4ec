"""Write this node's persistent state, retry failed writes, and probe the state disk.

One thread does all writes, so a disk that is full, read-only, not mounted yet or hanging blocks nothing else. Writes
are applied in order, so an older state never overwrites a newer one.
"""

from __future__ import annotations

import asyncio
import errno
import os
import time
from collections import deque
from collections.abc import Callable
from functools import partial
from pathlib import Path

from hbcore.host.process import threads
from hbcore.host.storage import node_state
from hbcore.host.timer_alignment import sleep_until_tick
from hbcore.messages.coded_text import coded
from hbcore.model.effects import LogCallback, StoredState
from hbcore.model.heartbeat import AlarmFlag

RETRY_INTERVAL_S = 5.0  # interval of retries, and of the check for a read-only file system
PROBE_INTERVAL_S = 30.0  # interval of the test write
HANG_TIMEOUT_S = 10.0  # a write that takes longer counts as failed until it returns
CLOSE_TIMEOUT_S = 2.0  # well below the 5 s for which pulse reports a silent daemon as alive

_FLAG_BY_ERRNO = {
    errno.ENOSPC: AlarmFlag.DISK_FULL,
    errno.EDQUOT: AlarmFlag.DISK_FULL,
    errno.EROFS: AlarmFlag.DISK_READ_ONLY,
}


class StateWriter:
    """The writer of this node's persistent state, which also monitors the disk that holds it.

    Attributes:
        error: Why the last write failed; "" if it succeeded.
        is_full: The disk has no free space. The state may still be written, because its space is reserved.
        latest: The state most recently passed to `save`, whether or not it has been written.
        probed: At least one write has finished, successfully or not.
    """

    def __init__(self, directory: Path, incarnation: int, log: LogCallback) -> None:
        self.error = ""
        self.is_full = False
        self.latest: StoredState | None = None
        self.probed = False
        self._directory = directory
        self._incarnation = incarnation
        self._log = log
        self._incarnation_saved = False  # pulse has written it too, but that write may have failed
        self._unsaved = True  # the last write failed, or there has been none
        self._errno = 0
        self._pending: deque[float] = deque()  # when each unfinished job was submitted, in monotonic seconds
        self._probe_due = 0.0
        self._thread = threads.start_pool(1, "disk")

    def get_fault(self, hang_timeout_s: float = HANG_TIMEOUT_S) -> tuple[AlarmFlag, str]:
        """Return why the state cannot be written now, as a flag and as text. Both are empty if it can."""
        if self._pending and time.monotonic() - self._pending[0] > hang_timeout_s:
            return AlarmFlag.DISK_HANGS, coded("disk-hangs")
        return _FLAG_BY_ERRNO.get(self._errno, AlarmFlag.DISK_ERROR) if self.error else AlarmFlag(0), self.error

    async def save(self, stored: StoredState) -> str:
        """Write the state durably. Return why that failed, or "" on success."""
        self.latest = stored
        return await self._run_in_thread(partial(self._write, stored))

    async def watch(self, interval_s: float = RETRY_INTERVAL_S) -> None:
        """Probe the disk and retry a failed write, until canceled. Log when the disk fails and when it recovers."""
        while True:
            previous_error = self.error
            await self._run_in_thread(partial(self._probe, self.latest))
            if self.error and not previous_error:
                self._log("persist-failed", {"error": self.error}, "error")
            elif previous_error and not self.error:
                self._log("persist-restored", {}, "info")
            await sleep_until_tick(interval_s)

    def close(self, timeout_s: float = CLOSE_TIMEOUT_S) -> bool:
        """Wait at most `timeout_s` for pending writes. Return whether they have finished."""
        return threads.wait_until_idle(self._thread, timeout_s)

    async def _run_in_thread(self, job: Callable[[], None]) -> str:
        self._pending.append(time.monotonic())
        try:
            await asyncio.get_running_loop().run_in_executor(self._thread, job)
            self.error = ""
        except OSError as error:
            self.error, self._errno = error.strerror or str(error.errno), error.errno or 0
        finally:
            self._pending.popleft()
        self.probed = True
        return self.error

    def _write(self, stored: StoredState | None) -> None:
        self._unsaved = True
        if not self._incarnation_saved:
            node_state.save_incarnation(self._directory, self._incarnation)
            self._incarnation_saved = True
        if stored is not None:
            node_state.save(self._directory, stored)
        self._unsaved = False

    def _probe(self, stored: StoredState | None) -> None:
        if self._unsaved:
            self._write(stored)
        if time.monotonic() >= self._probe_due or not os.access(self._directory, os.W_OK):
            self._probe_due = 0.0  # repeat it until it succeeds
            node_state.probe_write(self._directory)
            self._probe_due = time.monotonic() + PROBE_INTERVAL_S
        disk = os.statvfs(self._directory)
        self.is_full = disk.f_blocks > 0 and disk.f_bavail == 0  # a file system without a size limit reports no blocks
