"""Run tests marked `exclusive` while the other xdist workers wait.

The others wait between files, not between tests, because a module-scoped cluster lives as long as its file runs.
"""

from __future__ import annotations

import fcntl
from pathlib import Path


class MachineLock:
    """A readers-writer lock among processes, kept in `directory`. It is released when its holder dies."""

    def __init__(self, directory: Path) -> None:
        self._turnstile = (directory / "turnstile.lock").open("w")
        self._machine = (directory / "machine.lock").open("w")
        self._mode = fcntl.LOCK_UN

    def acquire(self, *, exclusive: bool) -> None:
        """Wait for the lock, unless this process holds it in this mode already."""
        mode = fcntl.LOCK_EX if exclusive else fcntl.LOCK_SH
        if mode == self._mode:
            return
        self.release()  # the holder of the turnstile may be waiting for this process
        # flock(2) grants shared locks past a waiting exclusive one. The turnstile keeps that one from starving.
        fcntl.flock(self._turnstile, fcntl.LOCK_EX)
        try:
            fcntl.flock(self._machine, mode)
        finally:
            fcntl.flock(self._turnstile, fcntl.LOCK_UN)
        self._mode = mode

    def release(self) -> None:
        fcntl.flock(self._machine, fcntl.LOCK_UN)
        self._mode = fcntl.LOCK_UN

    def close(self) -> None:
        self._machine.close()
        self._turnstile.close()
