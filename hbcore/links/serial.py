"""The ports of serial heartbeat links: raw 8N1 without flow control, using at most half of the line's capacity.

No call blocks, even if a port accepts no data or has disappeared. A frame that the port cannot take is dropped and
counted, and a device that returns is reopened. The content of frames is not inspected here.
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

EXTENDED_EVERY_FRAMES = 8  # one in this many frames also carries the service interfaces and an override
READ_BYTES = 4096  # the size of a tty's input queue
MAX_STUFFED_BYTES = MAX_FRAME_BYTES + MAX_FRAME_BYTES // 254 + 2

_SPEEDS = {
    9600: termios.B9600,
    19200: termios.B19200,
    38400: termios.B38400,
    57600: termios.B57600,
    115200: termios.B115200,
    230400: termios.B230400,
    460800: termios.B460800,
}
_OPEN_ERROR_CODES = {
    errno.ENOENT: "serial-missing",
    errno.ENXIO: "serial-missing",
    errno.ENODEV: "serial-missing",
    errno.EIO: "serial-missing",  # the device node exists, but the hardware does not
    errno.EACCES: "serial-denied",
    errno.EPERM: "serial-denied",
    errno.EBUSY: "serial-busy",
    errno.ENOTTY: "serial-no-tty",
    errno.EISDIR: "serial-no-tty",
}


class SerialLinks:
    """All serial links of this node, behind one file descriptor.

    Attributes:
        stats: The statistics of each link, by link name.
        is_drained: The last `drain` left nothing unread.
    """

    def __init__(self, links: Iterable[LinkConfig], clock: LinkClock) -> None:
        self.is_drained = True
        self._clock = clock
        self._next_check_ns = 0
        self._poll = select.epoll()
        self._ports = [_SerialPort(link, self._poll) for link in links if link.media is Media.SERIAL]
        self.stats = {port.link.name: port.stats for port in self._ports}

    def fileno(self) -> int:
        """Return a descriptor that is readable while any port has input."""
        return self._poll.fileno()

    def open(self) -> None:
        """Open all ports. A failure is only recorded in `stats`, and `send` retries it."""
        for port in self._ports:
            port.open()
        self._next_check_ns = self._clock.now_ns() + DEVICE_CHECK_INTERVAL_NS

    def close(self) -> None:
        for port in self._ports:
            port.close(LinkError("link-closed"))

    def send(self, build_frame: Callable[[bool], bytes]) -> None:
        """Send a heartbeat frame on every port that has capacity for it now, reopening ports at intervals.

        `build_frame` is called for each open port. Its argument is True if the frame should be an extended one, which
        also carries the service interfaces and an override.
        """
        now_ns = self._clock.now_ns()
        if now_ns >= self._next_check_ns:
            self._next_check_ns = now_ns + DEVICE_CHECK_INTERVAL_NS
            for port in self._ports:
                port.reopen_if_needed()
        for port in self._ports:
            port.send(build_frame, now_ns)

    def drain(self, max_reads: int = 1000) -> list[Datagram]:
        """Return the complete frames, using at most `max_reads` reads per port, and update `is_drained`.

        The kernel does not timestamp serial input, so a frame's arrival time is the time at which it is read. That can
        only delay the detection of a silent peer. It cannot extend a lease, which is based on the send time of the
        heartbeat that the peer acknowledges.
        """
        frames: list[Datagram] = []
        unread = [port for port in self._ports if not port.read(max_reads, self._clock, frames)]
        self.is_drained = not unread
        return frames


class _SerialPort:
    """One serial device, rate-limited to half of the line's capacity.

    Each frame advances `_busy_until_ns` by twice its transmission time. One frame may be sent ahead of that time, so
    that an urgent heartbeat does not have to wait for the next regular slot.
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

    # -- Opening -------------------------------------------------------------------------------------------------------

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
        """Reopen the port if it is closed, or if its path no longer refers to the open device."""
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
            with contextlib.suppress(OSError):  # a port that hung up may no longer be registered
                self._poll.unregister(self._fd)
            os.close(self._fd)
            self._fd = -1
        self.stats.error_code, self.stats.details = error.code, error.details

    def _close_as_missing(self) -> None:
        self.close(LinkError("serial-missing", device=self.link.device))

    # -- Sending and receiving -----------------------------------------------------------------------------------------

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
        """Continue a partial write, and return True if earlier output would still delay the frame `data`.

        Raises:
            OSError: Writing to the port or querying its output queue failed.
        """
        if self._unwritten:
            self._unwritten = self._unwritten[os.write(self._fd, self._unwritten) :]
        (queued_bytes,) = struct.unpack("i", fcntl.ioctl(self._fd, termios.TIOCOUTQ, b"\0" * 4))
        return bool(self._unwritten) or queued_bytes > len(data)

    def read(self, max_reads: int, clock: LinkClock, frames: list[Datagram]) -> bool:
        """Read the available input and append complete frames to `frames`. Return True if no input is left."""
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
    """Set a port to raw 8N1 without flow control, ignoring the modem control lines, and flush it.

    Raises:
        OSError: The file is not a terminal (ENOTTY).
        termios.error: The port cannot be configured.
    """
    if not os.isatty(fd):
        raise OSError(errno.ENOTTY, os.strerror(errno.ENOTTY))
    _, _, _, _, _, _, control_chars = termios.tcgetattr(fd)
    control_chars[termios.VMIN] = 1
    control_chars[termios.VTIME] = 0
    speed = _SPEEDS[baud]
    termios.tcsetattr(
        fd, termios.TCSANOW, [0, 0, termios.CS8 | termios.CREAD | termios.CLOCAL, 0, speed, speed, control_chars]
    )
    termios.tcflush(fd, termios.TCIOFLUSH)
