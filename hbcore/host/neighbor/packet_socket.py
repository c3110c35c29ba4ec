"""A packet socket for ARP or NDP on one interface, with its BPF filter and multicast memberships.

Reads never block and are limited per wakeup. Each packet is delivered with the time at which the kernel received it.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import socket
import struct
from collections.abc import Callable, Collection

from hbcore.host import bpf, clock
from hbcore.host.neighbor.arp_frames import SNAPLEN_BYTES, NeighborPacket
from hbcore.host.neighbor.protocol import NeighborCodec

_SO_RCVBUFFORCE, _SO_TIMESTAMPNS = 33, 35  # asm-generic/socket.h
# Enough for the replies of a host with 1,000 addresses while this process is not scheduled.
_RECEIVE_BUFFER_BYTES = 2 << 20
_TIMESPEC = struct.Struct("@ll")
_ANCILLARY_BYTES = socket.CMSG_SPACE(_TIMESPEC.size)
_PACKET_OUTGOING = 4
_SOL_PACKET, _IGNORE_OUTGOING = 263, 23  # linux/if_packet.h; since Linux 4.20
_BATCH_FRAMES = 64
_MAX_DRAIN_BATCHES = 64  # `drain` reads at most this many batches of _BATCH_FRAMES
_DEVICE_GONE_ERRNOS = (errno.ENXIO, errno.ENODEV, errno.EBADF)

# Called with the socket, the packet, its receive time in nanoseconds and the interface's current MAC address.
PacketHandler = Callable[["PacketSocket", NeighborPacket, int, bytes], None]


class PacketSocket:
    """A packet socket on `device` that passes received packets to `on_packet` in the running event loop.

    Nothing is received until `listen` is called. The constructor raises OSError if the socket cannot be opened.
    """

    def __init__(self, device: str, codec: NeighborCodec, on_packet: PacketHandler) -> None:
        self.device = device
        self.codec = codec
        self._member_socks: list[socket.socket] = []  # these hold the multicast memberships while they are open
        self._joined: dict[str, socket.socket] = {}  # the member socket for each group
        self._filter_ips: frozenset[str] = frozenset()
        self._stale = False
        self._on_packet = on_packet
        self._empty_ns = clock.now_ns()
        self._sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC, 0)
        try:
            self._sock.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
            with contextlib.suppress(PermissionError):  # root in a container keeps the default size
                self._sock.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _RECEIVE_BUFFER_BYTES)
            with contextlib.suppress(OSError):
                self._sock.setsockopt(_SOL_PACKET, _IGNORE_OUTGOING, 1)
            bpf.attach(self._sock, codec.build_filter(()))
            self._sock.bind((device, codec.ETHERTYPE))
            self._ifindex = socket.if_nametoindex(device)
            asyncio.get_running_loop().add_reader(self._sock, self._read_batch)
        except OSError:
            self._sock.close()
            raise

    @property
    def is_stale(self) -> bool:
        """True if the interface was removed or renamed, so that a new socket is needed for this name."""
        try:
            return self._stale or self._sock.getsockname()[0] != self.device
        except OSError:
            return True

    @property
    def mac(self) -> bytes:
        """The interface's current MAC address, or zeros if unknown. A bond may change it on failover."""
        try:
            return bytes(self._sock.getsockname()[4])
        except OSError:
            return b"\0" * 6

    def listen(self, ips: Collection[str]) -> None:
        """Set the filter and the multicast memberships to receive the packets about these addresses."""
        if self._filter_ips != frozenset(ips):
            bpf.attach(self._sock, self.codec.build_filter(ips))
            self._filter_ips = frozenset(ips)
        self._sync_groups(self.codec.get_multicast_groups(ips))

    def is_listening(self, ips: Collection[str]) -> bool:
        return self._filter_ips.issuperset(ips)

    def send(self, frame: bytes) -> int:
        """Send a frame. Return 0, or the errno on failure."""
        try:
            self._sock.send(frame)
        except OSError as error:
            self._stale = self._stale or error.errno in _DEVICE_GONE_ERRNOS
            return error.errno or errno.EIO
        return 0

    def drain(self) -> None:
        """Process the queued frames now, up to a limit."""
        for _ in range(_MAX_DRAIN_BATCHES):
            if not self._read_batch():
                return

    def close(self) -> None:
        asyncio.get_running_loop().remove_reader(self._sock)
        self._sock.close()
        for member in self._member_socks:
            member.close()

    def _sync_groups(self, groups: frozenset[str]) -> None:
        """Join exactly these multicast groups, so that the NIC and the switches deliver their solicitations.

        Errors are ignored, because there are no solicitations if IPv6 is disabled. The next call tries again.
        """
        with contextlib.suppress(OSError):
            for group in self._joined.keys() - groups:
                self._joined.pop(group).setsockopt(
                    socket.IPPROTO_IPV6, socket.IPV6_LEAVE_GROUP, self._pack_membership(group)
                )
            for group in groups - self._joined.keys():
                self._joined[group] = self._join_group(self._pack_membership(group))

    def _join_group(self, group: bytes) -> socket.socket:
        """Join a group and return the member socket. One socket holds about 300 groups (net.core.optmem_max)."""
        for sock in self._member_socks:
            try:
                sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, group)
            except OSError as error:
                if error.errno != errno.ENOMEM:
                    raise
            else:
                return sock
        self._member_socks.append(socket.socket(socket.AF_INET6, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC))
        self._member_socks[-1].setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, group)
        return self._member_socks[-1]

    def _pack_membership(self, group: str) -> bytes:
        return struct.pack("@16sI", socket.inet_pton(socket.AF_INET6, group), self._ifindex)

    def _read_batch(self) -> bool:
        """Process up to _BATCH_FRAMES frames. Return True if more may be queued."""
        mac = self.mac
        for _ in range(_BATCH_FRAMES):
            floor_ns = self._empty_ns
            try:
                frame, ancillary, _, sender = self._sock.recvmsg(SNAPLEN_BYTES, _ANCILLARY_BYTES)
            except (BlockingIOError, InterruptedError):
                self._empty_ns = clock.now_ns()
                return False
            except OSError as error:  # ENETDOWN is reported once; reception resumes when the interface is up
                self._stale = self._stale or error.errno in _DEVICE_GONE_ERRNOS
                return False
            packet = self.codec.parse_frame(frame) if sender[2] != _PACKET_OUTGOING else None
            if packet is not None:
                self._on_packet(self, packet, _parse_receive_time(ancillary, floor_ns), mac)
        return True


def _parse_receive_time(ancillary: list[tuple[int, int, bytes]], floor_ns: int) -> int:
    for level, kind, data in ancillary:
        if (level, kind) == (socket.SOL_SOCKET, _SO_TIMESTAMPNS) and len(data) >= _TIMESPEC.size:
            seconds, nanoseconds = _TIMESPEC.unpack_from(data)
            return clock.to_boottime_ns(seconds * 1_000_000_000 + nanoseconds, floor_ns)
    return clock.now_ns()
