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

WDIOC_SETTIMEOUT = 0xC0045706  # linux/watchdog.h
MISC_MAJOR = 10  # major number of /dev/watchdog, an alias for watchdog0
FEED_INTERVAL_NS = SECOND
RETRY_INTERVAL_NS = 10 * SECOND  # after the device could not be opened
KEEPALIVE, MAGIC_CLOSE = b"\0", b"V"


class Watchdog:
    """The watchdog device at `path`. With an empty path, all methods do nothing.

    Attributes:
        error: Why the watchdog is not running, or "" if it is.
    """

    def __init__(self, path: str) -> None:
        self.error = "not yet" if path else "none"
        self._path = path
        self._fd = -1
        self._due_ns = 0
        self._suspended = False

    def feed(self, now_ns: int) -> None:
        """Feed the watchdog, opening the device if necessary. Failures are recorded in `error`.

        Call this regularly, or the watchdog resets the machine. Calls within FEED_INTERVAL_NS of the last feed are
        ignored.
        """
        if not self._path or now_ns < self._due_ns:
            return
        self._due_ns = now_ns + FEED_INTERVAL_NS
        self._suspended = False
        try:
            if self._fd < 0:
                if _is_nowayout(self._path):
                    raise OSError(errno.EPERM, "it could not be disarmed: load its module with nowayout=0")
                self._fd = os.open(self._path, os.O_WRONLY | os.O_CLOEXEC)
                self._set_timeout()
            os.write(self._fd, KEEPALIVE)
            self.error = ""
        except OSError as error:
            self.error = error.strerror or "EIO"
            self._due_ns = now_ns + RETRY_INTERVAL_NS
            self.close_armed()

    def _set_timeout(self) -> None:
        """Set the timeout to WATCHDOG_NS. Raise OSError if that fails, because the default may be too long."""
        requested_s = WATCHDOG_NS // SECOND
        try:
            (actual_s,) = struct.unpack("i", fcntl.ioctl(self._fd, WDIOC_SETTIMEOUT, struct.pack("i", requested_s)))
            if actual_s > requested_s:
                raise OSError(errno.ERANGE, "it does not support a 10 s timeout")
        except OSError:
            self.stop()  # opening the device armed it, and it will not be fed
            raise

    def close_armed(self) -> None:
        """Close the device without disarming it. The machine resets unless another process feeds it."""
        if self._fd >= 0:
            with contextlib.suppress(OSError):
                os.close(self._fd)
            self._fd = -1

    def suspend(self) -> None:
        """Disarm the watchdog until it is next fed, even if it was a previous process that armed it."""
        if self._path and not self._suspended:
            self.feed(self._due_ns)  # only an open device can be disarmed
            self.stop()
            self.error = "not yet"
            self._due_ns = 0
            self._suspended = True

    def stop(self) -> None:
        """Disarm the watchdog and close the device."""
        if self._fd >= 0:
            with contextlib.suppress(OSError):
                os.write(self._fd, MAGIC_CLOSE)
        self.close_armed()


def _is_nowayout(path: str) -> bool:
    """True if the watchdog cannot be disarmed, so that it would reset the machine after `hbctl cluster stop`."""
    return _read_attribute(path, "nowayout") == "1"


def is_running(path: str) -> bool:
    """True if the kernel reports that the watchdog is armed."""
    return os.path.exists(path) and _read_attribute(path, "state") == "active"


def _read_attribute(path: str, name: str) -> str:
    """Return a sysfs attribute of the device, or "" if the kernel does not provide it (sysfs-class-watchdog)."""
    device = os.stat(path).st_rdev
    sysfs_name = (
        "class/watchdog/watchdog0"
        if os.major(device) == MISC_MAJOR
        else f"dev/char/{os.major(device)}:{os.minor(device)}"
    )
    with contextlib.suppress(OSError):
        return Path("/sys", sysfs_name, name).read_text().strip()
    return ""
