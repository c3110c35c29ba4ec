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

from hbcore.host import watchdog_devices
from hbcore.model.config import SECOND
from hbcore.model.timing import WATCHDOG_NS
from hbcore.model.watchdog import FEED_INTERVAL_NS, WatchdogPolicy
from hbcore.paths import LAB_MARKER

WDIOC_SETTIMEOUT = 0xC0045706  # linux/watchdog.h
MISC_MAJOR = 10  # major number of /dev/watchdog, an alias for watchdog0
RETRY_INTERVAL_NS = 10 * SECOND  # after the device could not be opened
SOFTDOG_WAIT_NS = 5 * SECOND  # how long a missing device is no error, because the daemon may be loading softdog
KEEPALIVE, MAGIC_CLOSE = b"\0", b"V"


class Watchdog:
    """The watchdog device that `policy` names. Without one, all methods do nothing.

    Attributes:
        policy: The device and its timeout. Change it with `set_policy`.
        error: Why the watchdog is not running, or "" if it is. Peers are told that it is armed only in the latter
            case, which implies that this process has set the timeout.
    """

    def __init__(self, policy: WatchdogPolicy) -> None:
        self._fd = -1
        self._begin(policy)

    def _begin(self, policy: WatchdogPolicy) -> None:
        self.policy = policy
        self.error = "not yet" if policy.device else "none"
        self._has_timeout = False
        self._due_ns = 0
        self._first_feed_ns: int | None = None
        self._suspended = False

    @property
    def has_failed(self) -> bool:
        """True if the device could not be armed, as after a typing error in its path. Peers then do not rely on it."""
        return self.error not in ("", "not yet", "none")

    def set_policy(self, policy: WatchdogPolicy) -> None:
        """Switch to another timeout with the next feed. A device that `policy` no longer names is disarmed."""
        if policy.device != self.policy.device:
            self.suspend()
            self._begin(policy)
        elif policy != self.policy:
            self.policy, self._has_timeout, self._due_ns = policy, False, 0

    def feed(self, now_ns: int) -> None:
        """Feed the watchdog, opening the device if necessary. Failures are recorded in `error`.

        Call this regularly, or the watchdog resets the machine. Calls within FEED_INTERVAL_NS of the last feed are
        ignored.
        """
        if not self.policy.device or now_ns < self._due_ns:
            return
        self._due_ns = now_ns + FEED_INTERVAL_NS
        self._suspended = False
        if self._first_feed_ns is None:
            self._first_feed_ns = now_ns
        try:
            if self._fd < 0:
                self._open()
            if not self._has_timeout:
                self._set_timeout()
            os.write(self._fd, KEEPALIVE)
            self.error = ""
        except OSError as error:
            self.close_armed()
            may_appear = error.errno in (errno.ENOENT, errno.ENODATA) and self.error == "not yet"
            if not may_appear or now_ns - self._first_feed_ns >= SOFTDOG_WAIT_NS:
                self.error = error.strerror or "EIO"
                self._due_ns = now_ns + RETRY_INTERVAL_NS

    def _open(self) -> None:
        """Open the device, which arms it. Raise OSError instead if it may reset a machine that it should not."""
        path = self.policy.device
        # The lab's nodes see the devices of the real machine, whatever configuration they are given.
        if os.path.exists(LAB_MARKER) or (self.policy.is_pair_watchdog and watchdog_devices.is_in_container()):
            raise OSError(errno.EPERM, "it would reset the host of this container")
        if _is_nowayout(path):
            raise OSError(errno.EPERM, "it could not be disarmed: load its module with nowayout=0")
        if self.policy.is_pair_watchdog and not watchdog_devices.can_disarm(watchdog_devices.get_name(path)):
            raise OSError(errno.ENODATA, "the kernel does not say whether it can be disarmed")
        self._fd = os.open(path, os.O_WRONLY | os.O_CLOEXEC)
        self._has_timeout = False

    def _set_timeout(self) -> None:
        """Set the timeout. Disarm the device and raise OSError if it has none that suits the policy."""
        policy = self.policy
        wanted_s = policy.timeout_ns // SECOND
        actual_s = self._request_timeout(wanted_s)
        if policy.is_relied_on:
            is_suitable = 0 < actual_s <= wanted_s
        elif policy.is_pair_watchdog:
            is_suitable = actual_s >= wanted_s
        else:  # the administrator has chosen this device, so a short timeout is better than none
            is_suitable = bool(actual_s or self._request_timeout(WATCHDOG_NS // SECOND))
        if not is_suitable:
            self.stop()  # opening the device armed it, and it will not be fed
            raise OSError(errno.ERANGE, f"it does not support a {wanted_s} s timeout")
        self._has_timeout = True

    def _request_timeout(self, seconds: int) -> int:
        """Return the timeout that the driver has set, which it may have rounded, or 0 if it has refused."""
        try:
            return int(struct.unpack("i", fcntl.ioctl(self._fd, WDIOC_SETTIMEOUT, struct.pack("i", seconds)))[0])
        except OSError:
            return 0

    def close_armed(self) -> None:
        """Close the device without disarming it. The machine resets unless another process feeds it."""
        if self._fd >= 0:
            with contextlib.suppress(OSError):
                os.close(self._fd)
            self._fd = -1

    def suspend(self) -> None:
        """Disarm the watchdog until it is next fed, even if it was a previous process that armed it."""
        if self.policy.device and not self._suspended:
            if self._fd < 0:  # only an open device can be disarmed
                with contextlib.suppress(OSError):
                    self._open()
            self.stop()
            self.error = "not yet"
            self._due_ns, self._first_feed_ns = 0, None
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
