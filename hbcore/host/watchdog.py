"""The hardware watchdog, which resets the machine unless it is fed in time (kernel, watchdog-api.rst).

The device is opened when it is first fed. Only `Watchdog.stop` disarms it, so it keeps running if the process dies.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import struct
from pathlib import Path

from hbcore.model.config import SECOND
from hbcore.model.timing import WATCHDOG_NS

SETTIMEOUT = 0xC0045706  # WDIOC_SETTIMEOUT
MISC = 10  # major number of /dev/watchdog, which is the first of them
FEED_NS = SECOND
AGAIN_NS = 10 * SECOND  # after the device could not be opened
FOOD, STOP = b"\0", b"V"


class Watchdog:
    """`path`: "" where none is configured. `trouble`: why it does not run, "" where it does."""

    def __init__(self, path: str) -> None:
        self.trouble = "not yet" if path else "none"
        self._path = path
        self._fd = -1
        self._due_ns = 0

    def feed(self, now_ns: int) -> None:
        """Call as often as you like, as long as this machine may run on."""
        if not self._path or now_ns < self._due_ns:
            return
        self._due_ns = now_ns + FEED_NS
        try:
            if self._fd < 0:
                if _for_ever(self._path):
                    raise OSError(errno.EPERM, "nothing could stop it again: load its module with nowayout=0")
                self._fd = os.open(self._path, os.O_WRONLY | os.O_CLOEXEC)
                self._set_time()
            os.write(self._fd, FOOD)
            self.trouble = ""
        except OSError as error:
            self.trouble = error.strerror or "EIO"
            self._due_ns = now_ns + AGAIN_NS
            self.leave()

    def _set_time(self) -> None:
        """Raises OSError where the device cannot have ours: then its own may be too long."""
        wanted = WATCHDOG_NS // SECOND
        (got,) = struct.unpack("i", fcntl.ioctl(self._fd, SETTIMEOUT, struct.pack("i", wanted)))
        if got > wanted:
            os.write(self._fd, STOP)
            raise OSError(errno.ERANGE, "it does not take 10 s")

    def leave(self) -> None:
        """It runs on: the next process feeds it, or the machine restarts."""
        if self._fd >= 0:
            with contextlib.suppress(OSError):
                os.close(self._fd)
            self._fd = -1

    def stop(self) -> None:
        if self._fd >= 0:
            with contextlib.suppress(OSError):
                os.write(self._fd, STOP)
        self.leave()


def _for_ever(path: str) -> bool:
    """It could not be stopped again, and would restart the machine after `hbctl stop`."""
    device = os.stat(path).st_rdev
    name = "class/watchdog/watchdog0" if os.major(device) == MISC else f"dev/char/{os.major(device)}:{os.minor(device)}"
    with contextlib.suppress(OSError):
        return Path("/sys", name, "nowayout").read_text().strip() == "1"
    return False
