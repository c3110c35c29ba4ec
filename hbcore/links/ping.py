"""Non-blocking ICMP and ICMPv6 echo, for ping nodes and the load balancer's ping check.

A reply counts only if it matches an outstanding request of this process and comes from that request's target, and it
counts only once. Requests are identified by a random cookie in the payload, and their send times are kept locally, so a
forged, duplicated or stale reply cannot pass for a fresh one. Host names must be resolved by the caller.
"""

from __future__ import annotations

import os
import select
import socket
import struct
from collections.abc import Mapping

from msgspec import Struct

from hbcore.links.sockets import (
    ANCILLARY_BYTES,
    LinkClock,
    LinkError,
    describe_os_error,
    enable_packet_metadata,
    enlarge_send_buffer,
    parse_ancillary,
)

COOKIE_BYTES = 16  # too long to guess
MAX_OUTSTANDING = 1024  # unanswered requests kept per socket: 32 s for 8 targets at 4 requests per second
_ICMP = struct.Struct("!BBHHH")  # type, code, checksum, identifier, sequence
_MAX_PACKET_BYTES = 256  # a valid reply has at most 60 (IP header) + 8 (ICMP header) + 16 bytes
_SOL_RAW, _ICMP_FILTER, _ICMPV6_FILTER = 255, 1, 1  # linux/icmp.h, icmpv6.h; a filter is a mask of the types to block


class PingReply(Struct, frozen=True):
    """An echo reply that matched a request.

    Attributes:
        target: The name under which the request was sent, or else the target's address.
        sent_ns: When the request was sent, on CLOCK_BOOTTIME.
        at_ns: When the kernel received the reply, on CLOCK_BOOTTIME.
    """

    target: str
    sent_ns: int
    at_ns: int


class PingerSet:
    """The ICMP sockets for all ping nodes, behind one file descriptor."""

    def __init__(self, groups: Mapping[str, tuple[str, ...]], clock: LinkClock, *, ipv6: bool) -> None:
        """Prepare the sockets without opening them.

        Args:
            groups: The member addresses of each ping group, by name. A reply from any member counts for the group.
            clock: The clock for arrival times.
            ipv6: Whether any target is an IPv6 address. If not, no ICMPv6 socket is opened.
        """
        self._groups = dict(groups)
        self._ipv4_pinger = Pinger(clock)
        self._pingers = [self._ipv4_pinger, *([Pinger(clock, ipv6=True)] if ipv6 else [])]
        self._poll = select.epoll()

    def open(self) -> None:
        """Open the sockets. A temporary failure, such as IPv6 not being available yet, is retried by `send`.

        Raises:
            LinkError: This process may not open ICMP sockets (`ping-denied`).
        """
        for pinger in self._pingers:
            self._ensure_open(pinger)

    def close(self) -> None:
        for pinger in self._pingers:
            pinger.close()
        self._poll.close()

    def _ensure_open(self, pinger: Pinger) -> bool:
        if not pinger.closed:
            return True
        try:
            pinger.open()
        except LinkError as error:
            if error.code == "ping-denied":
                raise
            return False
        self._poll.register(pinger.fileno(), select.EPOLLIN)
        return True

    def fileno(self) -> int:
        """Return a descriptor that is readable while any socket has input."""
        return self._poll.fileno()

    def send(self, name: str, now_ns: int) -> None:
        """Ping every member of the ping group `name`. If there is no such group, `name` is an IP address."""
        for target in self._groups.get(name, (name,)):
            pinger = self._pingers[-1] if ":" in target else self._ipv4_pinger
            if self._ensure_open(pinger):
                pinger.send(target, now_ns, name)

    def drain(self) -> list[PingReply]:
        """Return the queued replies. Their `target` is the name that was passed to `send`."""
        return [reply for pinger in self._pingers if not pinger.closed for reply in pinger.drain()]


class Pinger:
    """One ICMP socket for all targets of an address family.

    It is an unprivileged ping socket if net.ipv4.ping_group_range allows that, and a raw socket otherwise.

    Attributes:
        sent: The number of requests sent.
        send_errors: The number of requests that the kernel refused.
        unmatched: The number of received packets that matched no outstanding request.
        raw: The socket is a raw socket.
        is_drained: The last `drain` left nothing unread.
    """

    def __init__(self, clock: LinkClock, *, ipv6: bool = False) -> None:
        self._ipv6 = ipv6
        self._request_type, self._reply_type = (128, 129) if ipv6 else (8, 0)
        self.sent = self.send_errors = self.unmatched = 0
        self.raw = False
        self.is_drained = True
        self._clock = clock
        self._sock: socket.socket | None = None
        self._ident = int.from_bytes(os.urandom(2), "big")
        self._sequence = 0
        self._floor_ns = 0
        self._outstanding: dict[bytes, tuple[str, str, int]] = {}  # cookie -> (name, address, sent_ns), oldest first

    def open(self) -> None:
        """Open the socket.

        Raises:
            LinkError: Permission was denied (`ping-denied`), or another error occurred (`ping-failed`).
        """
        try:
            sock = self._open_socket()
        except PermissionError as error:
            raise LinkError("ping-denied") from error
        except OSError as error:
            raise LinkError("ping-failed", error=describe_os_error(error)) from error
        enable_packet_metadata(sock)
        enlarge_send_buffer(sock)
        # Linux turns this on for ping sockets, so any user could bind the same identifier and take the replies.
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 0)
        self._sock = sock

    @property
    def closed(self) -> bool:
        return self._sock is None

    def _open_socket(self) -> socket.socket:
        flags = socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC
        family, protocol = socket.AF_INET, socket.IPPROTO_ICMP
        if self._ipv6:
            family, protocol = socket.AF_INET6, socket.IPPROTO_ICMPV6
        try:
            self.raw = False
            return socket.socket(family, socket.SOCK_DGRAM | flags, protocol)
        except PermissionError:
            self.raw = True
        sock = socket.socket(family, socket.SOCK_RAW | flags, protocol)
        if self._ipv6:
            blocked_types = (1 << 256) - 1 ^ 1 << self._reply_type
            sock.setsockopt(socket.IPPROTO_ICMPV6, _ICMPV6_FILTER, blocked_types.to_bytes(32, "little"))
        else:
            sock.setsockopt(_SOL_RAW, _ICMP_FILTER, struct.pack("=I", 0xFFFFFFFF ^ 1 << self._reply_type))
        return sock

    def fileno(self) -> int:
        """Return the descriptor of the open socket, for polling."""
        assert self._sock is not None, "the socket is not open"
        return self._sock.fileno()

    def close(self) -> None:
        if self._sock is not None:
            self._sock.close()
        self._sock = None
        self._outstanding.clear()

    def send(self, target: str, now_ns: int, name: str = "") -> bool:
        """Send one echo request.

        Args:
            target: An IP address. A link-local one includes its interface, as in fe80::1%eth0.
            now_ns: The current time, which becomes the reply's `sent_ns`.
            name: The value for the reply's `target`, if that should not be the address.

        Returns:
            False if the kernel refused the packet: no route, interface down or buffer full.
        """
        assert self._sock is not None, "the socket is not open"
        cookie = os.urandom(COOKIE_BYTES)
        self._sequence = self._sequence + 1 & 0xFFFF
        try:
            self._sock.sendto(
                _build_request(self._request_type, self._ident, self._sequence, cookie), self._to_sockaddr(target)
            )
        except OSError:
            self.send_errors += 1
            return False
        self.sent += 1
        if len(self._outstanding) >= MAX_OUTSTANDING:
            del self._outstanding[next(iter(self._outstanding))]
        self._outstanding[cookie] = name or target, target.partition("%")[0], now_ns
        return True

    def _to_sockaddr(self, target: str) -> tuple[str, int] | tuple[str, int, int, int]:
        """Return the address for `sendto`. Raise OSError if a link-local address's interface is missing."""
        if not self._ipv6:
            return target, 0
        ip, scoped, device = target.partition("%")
        return ip, 0, 0, socket.if_nametoindex(device) if scoped else 0

    def drain(self, limit: int = 1000) -> list[PingReply]:
        """Read at most `limit` packets, return the valid replies among them, and update `is_drained`."""
        assert self._sock is not None, "the socket is not open"
        floor_ns = self._clock.now_ns()
        replies: list[PingReply] = []
        self.is_drained = False
        for _ in range(limit):
            try:
                packet, ancillary, _, (source, *_) = self._sock.recvmsg(_MAX_PACKET_BYTES, ANCILLARY_BYTES)
            except BlockingIOError:
                self._floor_ns = floor_ns
                self.is_drained = True
                break
            except OSError:  # a pending socket error, which this call has cleared
                continue
            request = self._pop_request(packet, source.partition("%")[0])
            if request is None:
                self.unmatched += 1
            else:
                target, sent_ns = request
                # The conversion reads two clocks, so a stall between them could date the reply before its request.
                at_ns = parse_ancillary(ancillary).compute_arrival_ns(self._clock, max(self._floor_ns, sent_ns))
                replies.append(PingReply(target, sent_ns, at_ns))
        return replies

    def _pop_request(self, packet: bytes, source: str) -> tuple[str, int] | None:
        """Remove the request that a packet answers, and return its name and send time. Return None if none matches.

        Packets from a raw IPv4 socket start with the IP header.
        """
        icmp = packet[(packet[0] & 15) * 4 :] if self.raw and packet and not self._ipv6 else packet
        if len(icmp) != _ICMP.size + COOKIE_BYTES or icmp[0] != self._reply_type:
            return None
        cookie = icmp[_ICMP.size :]
        if self._outstanding.get(cookie, ("", ""))[1] != source:
            return None
        name, _, sent_ns = self._outstanding.pop(cookie)
        return name, sent_ns


def _build_request(kind: int, ident: int, sequence: int, cookie: bytes) -> bytes:
    """Build an echo request.

    The kernel replaces the identifier and checksum on an unprivileged socket, and the checksum on any ICMPv6 socket
    (RFC 3542, 3.1). Only a raw IPv4 socket sends the packet unchanged.
    """
    unchecksummed = _ICMP.pack(kind, 0, 0, ident, sequence) + cookie
    return _ICMP.pack(kind, 0, _compute_checksum(unchecksummed), ident, sequence) + cookie


def _compute_checksum(data: bytes) -> int:
    """Return the Internet checksum (RFC 1071) of an even number of bytes."""
    total: int = sum(struct.unpack(f"!{len(data) // 2}H", data))
    total = (total >> 16) + (total & 0xFFFF)
    return ~(total + (total >> 16)) & 0xFFFF
