"""Ping nodes: ICMP echo of both families, non-blocking.

Owns the ICMP sockets and the requests that are out. Invariant: an `Answer` is to one request of this process, came from
the address that was asked, and counts once; when that was is our own memory's word, found by a random cookie in the
payload, so that no forged, repeated or stale answer can pass for a fresh one.
Must not know what an answer proves, nor names: whom a name stands for, the caller says at its start.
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
    parse_ancillary,
)

COOKIE_BYTES = 16  # bytes: not to be guessed
MAX_OUTSTANDING = 1024  # requests remembered, of all targets together; 32 s of 8 targets at 4 a second
_ICMP = struct.Struct("!BBHHH")  # type, code, checksum, identifier, sequence
_MAX_PACKET_BYTES = 256  # bytes read of a packet; our own answers have at most 60 + 8 + 16
_SOL_RAW, _ICMP_FILTER, _ICMPV6_FILTER = 255, 1, 1  # linux/icmp.h, icmpv6.h: a bit mask of the types to leave out


class PingReply(Struct, frozen=True):
    """`at_ns`: when the kernel received it; both times of CLOCK_BOOTTIME."""

    target: str
    sent_ns: int
    at_ns: int


class PingerSet:
    """All ping nodes of this node. `groups`: name -> addresses that are asked as one, for whom any of them answers.
    `six`: there is one of IPv6 among all; else no socket of that family is opened.
    """

    def __init__(self, groups: Mapping[str, tuple[str, ...]], clock: LinkClock, *, ipv6: bool) -> None:
        self._groups = dict(groups)
        self._ipv4_pinger = Pinger(clock)
        self._pingers = [self._ipv4_pinger, *([Pinger(clock, ipv6=True)] if ipv6 else [])]
        self._poll = select.epoll()

    def open(self) -> None:
        """Raises LinkError: ping-denied. What else fails (no IPv6 yet) is tried again with each question."""
        for pinger in self._pingers:
            self._ensure_open(pinger)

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
        """For the caller's poll."""
        return self._poll.fileno()

    def send(self, name: str, now_ns: int) -> None:
        """Ask whom the name stands for: a group, or one address."""
        for target in self._groups.get(name, (name,)):
            pinger = self._pingers[-1] if ":" in target else self._ipv4_pinger
            if self._ensure_open(pinger):
                pinger.send(target, now_ns, name)

    def drain(self) -> list[PingReply]:
        """All queued answers; `target` is the name that was asked."""
        return [reply for pinger in self._pingers if not pinger.closed for reply in pinger.drain()]


class Pinger:
    """One ICMP socket for all ping nodes of a family: unprivileged where net.ipv4.ping_group_range lets us, else a raw
    one.

    `sent`, `unsent` (refused by the kernel), `strays` (answers to no request of ours) only grow.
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
        self._outstanding: dict[bytes, tuple[str, str, int]] = {}  # cookie -> name, address, when; oldest first

    def open(self) -> None:
        """Raises LinkError: ping-denied, ping-failed."""
        try:
            sock = self._open_socket()
        except PermissionError as error:
            raise LinkError("ping-denied") from error
        except OSError as error:
            raise LinkError("ping-failed", error=describe_os_error(error)) from error
        enable_packet_metadata(sock)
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
        """For the caller's poll; the same until `close`."""
        assert self._sock is not None, "open first"
        return self._sock.fileno()

    def close(self) -> None:
        if self._sock is not None:
            self._sock.close()
        self._sock = None
        self._outstanding.clear()

    def send(self, target: str, now_ns: int, name: str = "") -> bool:
        """Ask `target`, an address; a link-local one with its device (fe80::1%eth0). `name`: whom its answer speaks
        for. False where the kernel refused: no route, device down, buffer full.
        """
        assert self._sock is not None, "open first"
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
        """Raises OSError where the device of a link-local address is not there."""
        ip, scoped, device = target.partition("%")
        return (ip, 0, 0, socket.if_nametoindex(device) if scoped else 0) if self._ipv6 else (target, 0)

    def drain(self, limit: int = 1000) -> list[PingReply]:
        """All queued answers to requests of ours. At most `most` packets are read; `dry` tells whether that was all."""
        assert self._sock is not None, "open first"
        floor_ns = self._clock.now_ns()
        replies: list[PingReply] = []
        self.is_drained = False
        for _ in range(limit):
            try:
                packet, ancillary, _, (source, *_) = self._sock.recvmsg(_MAX_PACKET_BYTES, ANCILLARY_BYTES)
            except BlockingIOError:
                self._floor_ns, self.is_drained = floor_ns, True
                break
            except OSError:  # an error left on the socket: reading took it away
                continue
            request = self._pop_request(packet, source.partition("%")[0])
            if request is None:
                self.unmatched += 1
            else:
                replies.append(
                    PingReply(*request, parse_ancillary(ancillary).compute_arrival_ns(self._clock, self._floor_ns))
                )
        return replies

    def _pop_request(self, packet: bytes, source: str) -> tuple[str, int] | None:
        """The request, forgotten herewith, that a packet answers. A raw socket of IPv4 delivers the IP header too."""
        icmp = packet[(packet[0] & 15) * 4 :] if self.raw and packet and not self._ipv6 else packet
        if len(icmp) != _ICMP.size + COOKIE_BYTES or icmp[0] != self._reply_type:
            return None
        cookie = icmp[_ICMP.size :]
        if self._outstanding.get(cookie, ("", ""))[1] != source:
            return None
        name, _, sent_ns = self._outstanding.pop(cookie)
        return name, sent_ns


def _build_request(kind: int, ident: int, sequence: int, cookie: bytes) -> bytes:
    """An unprivileged socket puts its own identifier and the checksum in, one of IPv6 the checksum (RFC 3542, 3.1); a
    raw one of IPv4 sends ours.
    """
    unchecksummed = _ICMP.pack(kind, 0, 0, ident, sequence) + cookie
    return _ICMP.pack(kind, 0, _compute_checksum(unchecksummed), ident, sequence) + cookie


def _compute_checksum(data: bytes) -> int:
    """The Internet checksum (RFC 1071) of an even number of bytes."""
    total: int = sum(struct.unpack(f"!{len(data) // 2}H", data))
    total = (total >> 16) + (total & 0xFFFF)
    return ~(total + (total >> 16)) & 0xFFFF
