"""Report the service's state to systemd (sd_notify(3)).

Each notification is one datagram to NOTIFY_SOCKET; without that variable, nothing is sent. Sending never blocks or
raises. Pulse imports this module, so keep its imports small.
"""

from __future__ import annotations

import contextlib
import os
import socket
import time
import weakref
from collections.abc import Mapping

from hbcore.model.config import NEVER


class SystemdNotifier:
    """A sender of READY, RELOADING, STOPPING, MAINPID, WATCHDOG and EXTEND_TIMEOUT_USEC notifications.

    Args:
        environ: The environment. NOTIFY_SOCKET is a path, or "@" followed by an abstract name. For WATCHDOG_USEC and
            WATCHDOG_PID, see sd_watchdog_enabled(3).
        successor: This process replaces the one that systemd knows. It reports its own PID when it is ready, and
            ignores WATCHDOG_PID, which refers to its predecessor.
        silent: Do not report the successor's PID. systemd is stopping the unit, and another process will report the PID
            when the unit starts again.
    """

    def __init__(
        self, environ: Mapping[str, str] = os.environ, *, successor: bool = False, silent: bool = False
    ) -> None:
        self._sock: socket.socket | None = None
        socket_path = environ.get("NOTIFY_SOCKET", "")
        self._address = "\0" + socket_path[1:] if socket_path.startswith("@") else socket_path
        self._send_main_pid = successor and not silent
        self._watchdog_interval_ns = _parse_watchdog_interval_ns(environ, successor=successor)
        self._watchdog_due_ns = 0 if self._watchdog_interval_ns else NEVER
        if socket_path.startswith(("/", "@")):
            self._sock = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC)
            weakref.finalize(self, self._sock.close)

    def notify_ready(self) -> None:
        """Report that startup or a reload has finished."""
        self._send("READY=1", *([f"MAINPID={os.getpid()}"] if self._send_main_pid else []))

    def notify_main_pid(self, pid: int) -> bool:
        """Report that `pid`, which is already running, is the main process. Return False if there is no manager."""
        self._send("READY=1", f"MAINPID={pid}")
        return self._sock is not None

    def notify_reloading(self) -> None:
        """Report that a reload has begun. Call `notify_ready` when it ends."""
        self._send("RELOADING=1", f"MONOTONIC_USEC={time.monotonic_ns() // 1000}")

    def notify_stopping(self) -> None:
        self._send("STOPPING=1")

    def extend_timeout(self, duration_ns: int) -> None:
        """Allow the current start or stop to take this much longer, even beyond the unit's timeout."""
        self._send(f"EXTEND_TIMEOUT_USEC={duration_ns // 1000}")

    def notify_watchdog(self, now_ns: int, *, force: bool = False) -> None:
        """Send a watchdog keepalive if half of the watchdog timeout has passed since the last one, or with `force`.

        Call this frequently for as long as the process is healthy.
        """
        if now_ns >= self._watchdog_due_ns or (force and self._watchdog_interval_ns):
            self._watchdog_due_ns = now_ns + self._watchdog_interval_ns
            self._send("WATCHDOG=1")

    def _send(self, *lines: str) -> None:
        if self._sock is not None:
            with contextlib.suppress(OSError):  # the service manager is not reading, or has exited
                self._sock.sendto("\n".join(lines).encode(), self._address)


def _parse_watchdog_interval_ns(environ: Mapping[str, str], *, successor: bool) -> int:
    """Return half of the watchdog timeout (sd_watchdog_enabled(3)), or 0 if this process is not being watched."""
    timeout_us = environ.get("WATCHDOG_USEC", "")
    pid = environ.get("WATCHDOG_PID", "")
    if not (timeout_us.isascii() and timeout_us.isdigit()) or (pid and pid != str(os.getpid()) and not successor):
        return 0
    return int(timeout_us) * 1000 // 2
