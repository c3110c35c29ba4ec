"""Serial lines: raw 8N1, no flow control, a frame only where half of the line's capacity is left over.

Owns the devices and their troubles. Invariant: nothing here waits, not for a line that takes nothing nor for one that
is gone; what does not fit is dropped and counted, and a device that comes back is opened again.
Must not know what is inside a frame, nor judge a peer by its silence.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import select
import struct
import termios
from collections.abc import Callable, Iterable

from hbcore.links.codec import cobs
from hbcore.links.codec.serial_payload import MAX_FRAME_BYTES
from hbcore.links.sockets import DEVICE_CHECK_INTERVAL_NS, LinkClock, LinkError, describe_os_error
from hbcore.links.stats import Datagram, LinkStats
from hbcore.model.config import LinkConfig, Media
from hbcore.model.serial_timing import transmit_time_ns

EXTENDED_EVERY_FRAMES = 8  # every so many frames say what need not be said all the time
READ_BYTES = 4096  # what a terminal's queue holds
MAX_STUFFED_BYTES = MAX_FRAME_BYTES + MAX_FRAME_BYTES // 254 + 2

_SPEEDS = {
    9600: termios.B9600, 19200: termios.B19200, 38400: termios.B38400, 57600: termios.B57600, 115200: termios.B115200,
    230400: termios.B230400, 460800: termios.B460800,
}  # fmt: skip
_OPEN_ERROR_CODES = {
    errno.ENOENT: "serial-missing",
    errno.ENXIO: "serial-missing",
    errno.ENODEV: "serial-missing",
    errno.EIO: "serial-missing",  # a port that the driver knows and the machine has not
    errno.EACCES: "serial-denied",
    errno.EPERM: "serial-denied",
    errno.EBUSY: "serial-busy",
    errno.ENOTTY: "serial-no-tty",
    errno.EISDIR: "serial-no-tty",
}


class SerialLinks:
    """All serial lines of this node. `fileno()` is readable while any line has something to read."""

    def __init__(self, links: Iterable[LinkConfig], clock: LinkClock) -> None:
        self.is_drained = True
        self._clock = clock
        self._next_check_ns = 0
        self._poll = select.epoll()
        self._ports = [_SerialPort(link, self._poll) for link in links if link.media is Media.SERIAL]
        self.stats = {port.link.name: port.stats for port in self._ports}

    def fileno(self) -> int:
        return self._poll.fileno()

    def open(self) -> None:
        """Open all lines. One that cannot be opened is no error: it is tried again, and its health says why."""
        for port in self._ports:
            port.open()
        self._next_check_ns = self._clock.now_ns() + DEVICE_CHECK_INTERVAL_NS

    def close(self) -> None:
        for port in self._ports:
            port.close(LinkError("link-closed"))

    def send(self, build_frame: Callable[[bool], bytes]) -> None:
        """Send on every line that has the capacity for it now. `frame` is asked for the frame, rich or not."""
        now_ns = self._clock.now_ns()
        if now_ns >= self._next_check_ns:
            self._next_check_ns = now_ns + DEVICE_CHECK_INTERVAL_NS
            for port in self._ports:
                port.reopen_if_needed()
        for port in self._ports:
            port.send(build_frame, now_ns)

    def drain(self, max_reads: int = 1000) -> list[Datagram]:
        """All frames that are whole. At most `most` reads a line; `dry` tells whether that was all there is.

        The kernel does not note when a byte came: it counts as just now, which only lengthens a silence. What a beat
        proves goes by the time of my own that it echoes.
        """
        frames: list[Datagram] = []
        unread = [port for port in self._ports if not port.read(max_reads, self._clock, frames)]
        self.is_drained = not unread
        return frames


class _SerialPort:
    """One device. `_free_ns`: up to when its capacity is spent; a frame may be sent one ahead of that, since words that
    are urgent do not wait for the rhythm.
    """

    def __init__(self, link: LinkConfig, poll: select.epoll) -> None:
        self.link = link
        self.stats = LinkStats()
        self._poll = poll
        self._fd = -1
        self._busy_until_ns = 0
        self._frames_sent = 0
        self._unwritten = b""
        self._deframer = cobs.Deframer(MAX_STUFFED_BYTES)

    # -- opening -------------------------------------------------------------------------------------------------------

    def open(self) -> None:
        fd = -1
        try:
            fd = os.open(self.link.device, os.O_RDWR | os.O_NOCTTY | os.O_NONBLOCK | os.O_CLOEXEC)
            _configure_tty(fd, self.link.baud)
        except (OSError, termios.error) as error:
            if fd >= 0:
                os.close(fd)
            error_number, text = error.args[0], describe_os_error(OSError(*error.args[:2]))
            code = _OPEN_ERROR_CODES.get(error_number, "serial-failed")
            self.close(LinkError(code, device=self.link.device, error=text))
            return
        self._fd = fd
        self._poll.register(fd, select.EPOLLIN)
        self._unwritten, self._deframer = b"", cobs.Deframer(MAX_STUFFED_BYTES)
        self.stats.error_code, self.stats.details = "", {}

    def reopen_if_needed(self) -> None:
        """Open what is closed; leave a device whose name stands for another one now."""
        if self._fd >= 0:
            try:
                if os.fstat(self._fd).st_rdev == os.stat(self.link.device).st_rdev:
                    return
            except OSError:
                pass
            self.close(LinkError("serial-missing", device=self.link.device))
        self.open()

    def close(self, error: LinkError) -> None:
        if self._fd >= 0:
            with contextlib.suppress(OSError):  # one that hung up is no longer waited for
                self._poll.unregister(self._fd)
            os.close(self._fd)
            self._fd = -1
        self.stats.error_code, self.stats.details = error.code, error.details

    def _close_as_missing(self) -> None:
        self.close(LinkError("serial-missing", device=self.link.device))

    # -- traffic -------------------------------------------------------------------------------------------------------

    def send(self, build_frame: Callable[[bool], bytes], now_ns: int) -> None:
        if self._fd < 0:
            self.stats.send_errors += 1
            return
        data = cobs.encode(build_frame(self._frames_sent % EXTENDED_EVERY_FRAMES == 0))
        cost_ns = 2 * transmit_time_ns(len(data), self.link.baud)
        if self._busy_until_ns - now_ns > cost_ns:
            return
        try:
            if self._flush_and_check_backlog(data):
                self.stats.send_errors += 1
                self.stats.error_code, self.stats.details = "serial-full", {"device": self.link.device}
                return
            self._unwritten = data[os.write(self._fd, data) :]
        except BlockingIOError:
            self.stats.send_errors += 1
            self.stats.error_code, self.stats.details = "serial-full", {"device": self.link.device}
            return
        except OSError:
            self.stats.send_errors += 1
            self._close_as_missing()
            return
        self._busy_until_ns = max(self._busy_until_ns, now_ns) + cost_ns
        self._frames_sent += 1
        self.stats.sent += 1
        self.stats.error_code, self.stats.details = "", {}

    def _flush_and_check_backlog(self, data: bytes) -> bool:
        """Whether what was written before still waits: then a new beat would only come late. Raises OSError."""
        if self._unwritten:
            self._unwritten = self._unwritten[os.write(self._fd, self._unwritten) :]
        (queued_bytes,) = struct.unpack("i", fcntl.ioctl(self._fd, termios.TIOCOUTQ, b"\0" * 4))
        return bool(self._unwritten) or queued_bytes > len(data)

    def read(self, max_reads: int, clock: LinkClock, frames: list[Datagram]) -> bool:
        """Read what is there, append what became whole; whether that was all."""
        for _ in range(max_reads if self._fd >= 0 else 0):
            try:
                data = os.read(self._fd, READ_BYTES)
            except BlockingIOError:
                return True
            except OSError:
                data = b""
            if not data:
                self._close_as_missing()
                return True
            at_ns = clock.now_ns()
            for stuffed in self._deframer.feed(data):
                self.stats.received += 1
                frames.append(Datagram(self.link.name, cobs.decode(stuffed) or b"", at_ns, self.link.device))
        return self._fd < 0


def _configure_tty(fd: int, baud: int) -> None:
    """Raw, 8 bits, no parity, one stop bit, no flow control, and the modem's lines are not asked. Raises OSError
    (ENOTTY for what is no terminal) and termios.error.
    """
    if not os.isatty(fd):
        raise OSError(errno.ENOTTY, os.strerror(errno.ENOTTY))
    _, _, _, _, _, _, control_chars = termios.tcgetattr(fd)
    control_chars[termios.VMIN], control_chars[termios.VTIME] = 1, 0
    speed = _SPEEDS[baud]
    termios.tcsetattr(
        fd, termios.TCSANOW, [0, 0, termios.CS8 | termios.CREAD | termios.CLOCAL, 0, speed, speed, control_chars]
    )
    termios.tcflush(fd, termios.TCIOFLUSH)
