"""One packet socket on one interface, for ARP or for Neighbour Discovery.

Owns the socket, its kernel filter, the multicast groups it listens in, and its reading. Invariant: reads are bounded
per wake-up, carry the kernel's receive time, and never block. Must not know what the frames mean.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import socket
import struct
from collections.abc import Callable, Collection

from hbcore.host import clock
from hbcore.host.neighbor.arp_frames import SNAPLEN_BYTES, NeighborPacket
from hbcore.host.neighbor.protocol import NeighborCodec
from hbcore.host.net import bpf

_SO_RCVBUFFORCE, _SO_TIMESTAMPNS = 33, 35  # asm-generic/socket.h
_RECEIVE_BUFFER_BYTES = (
    2 << 20
)  # the answers of a machine that has a thousand addresses, while this process has no turn
_TIMESPEC = struct.Struct("@ll")
_ANCILLARY_BYTES = socket.CMSG_SPACE(_TIMESPEC.size)
_PACKET_OUTGOING = 4
_SOL_PACKET, _IGNORE_OUTGOING = 263, 23  # linux/if_packet.h; from Linux 4.20 on
_BATCH_FRAMES = 64
_MAX_DRAIN_BATCHES = 64  # draining reads at most this many times _PER_WAKE frames
_DEVICE_GONE_ERRNOS = (errno.ENXIO, errno.ENODEV, errno.EBADF)

PacketHandler = Callable[
    ["PacketSocket", NeighborPacket, int, bytes], None
]  # on which port, what, when, and that card's MAC then


class PacketSocket:
    """Open on `device` from the start (raises OSError), hearing nothing until `listen`."""

    def __init__(self, device: str, codec: NeighborCodec, on_packet: PacketHandler) -> None:
        self.device = device
        self.codec = codec
        self._member_socks: list[socket.socket] = []  # in the multicast groups, as long as they are open
        self._joined: dict[str, socket.socket] = {}  # group -> which of them
        self._filter_ips: frozenset[str] = frozenset()
        self._stale = False
        self._on_packet = on_packet
        self._empty_ns = clock.now_ns()
        self._sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC, 0)
        try:
            self._sock.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
            with contextlib.suppress(PermissionError):  # root of a container: what the system allows has to do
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
        """The interface is gone or has another name now; whatever has this name needs a new socket."""
        try:
            return self._stale or self._sock.getsockname()[0] != self.device
        except OSError:
            return True

    @property
    def mac(self) -> bytes:
        """As it is now: a bond changes it when it fails over."""
        try:
            return bytes(self._sock.getsockname()[4])
        except OSError:
            return b"\0" * 6

    def listen(self, ips: Collection[str]) -> None:
        """Hear what is said about these addresses only."""
        if self._filter_ips != frozenset(ips):
            bpf.attach(self._sock, self.codec.build_filter(ips))
            self._filter_ips = frozenset(ips)
        self._sync_groups(self.codec.get_multicast_groups(ips))

    def is_listening(self, ips: Collection[str]) -> bool:
        return self._filter_ips.issuperset(ips)

    def send(self, frame: bytes) -> int:
        """0, or the errno where the frame did not leave."""
        try:
            self._sock.send(frame)
        except OSError as error:
            self._stale = self._stale or error.errno in _DEVICE_GONE_ERRNOS
            return error.errno or errno.EIO
        return 0

    def drain(self) -> None:
        """Read all there is now."""
        for _ in range(_MAX_DRAIN_BATCHES):
            if not self._read_batch():
                return

    def close(self) -> None:
        asyncio.get_running_loop().remove_reader(self._sock)
        self._sock.close()
        for member in self._member_socks:
            member.close()

    def _sync_groups(self, groups: frozenset[str]) -> None:
        """Be in exactly these multicast groups, so that card and switches let through what is asked in them. Where IPv6
        is switched off nobody asks there; it is tried again each time.
        """
        with contextlib.suppress(OSError):
            for group in self._joined.keys() - groups:
                self._joined.pop(group).setsockopt(
                    socket.IPPROTO_IPV6, socket.IPV6_LEAVE_GROUP, self._pack_membership(group)
                )
            for group in groups - self._joined.keys():
                self._joined[group] = self._join_group(self._pack_membership(group))

    def _join_group(self, group: bytes) -> socket.socket:
        """A socket that is in this group now. One has room for some 300 (net.core.optmem_max)."""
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
        """Read up to a bound; whether there may be more."""
        mac = self.mac
        for _ in range(_BATCH_FRAMES):
            floor_ns = self._empty_ns
            try:
                frame, ancillary, _, sender = self._sock.recvmsg(SNAPLEN_BYTES, _ANCILLARY_BYTES)
            except (BlockingIOError, InterruptedError):
                self._empty_ns = clock.now_ns()
                return False
            except OSError as error:  # ENETDOWN is told once per fall; the socket hears again when the card is up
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
