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
from hbcore.host.neighbor.arp_frames import SNAP, Spoken
from hbcore.host.neighbor.protocol import Spelling
from hbcore.host.net import bpf

_SO_RCVBUFFORCE, _SO_TIMESTAMPNS = 33, 35  # asm-generic/socket.h
_ROOM = 2 << 20  # the answers of a machine that has a thousand addresses, while this process has no turn
_TIMESPEC = struct.Struct("@ll")
_ANCILLARY = socket.CMSG_SPACE(_TIMESPEC.size)
_PACKET_OUTGOING = 4
_SOL_PACKET, _IGNORE_OUTGOING = 263, 23  # linux/if_packet.h; from Linux 4.20 on
_PER_WAKE = 64
_DRAIN_WAKES = 64  # draining reads at most this many times _PER_WAKE frames
_LOST = (errno.ENXIO, errno.ENODEV, errno.EBADF)

Heard = Callable[["Port", Spoken, int, bytes], None]  # on which port, what, when, and that card's MAC then


class Port:
    """Open on `device` from the start (raises OSError), hearing nothing until `listen`."""

    def __init__(self, device: str, spelling: Spelling, heard: Heard) -> None:
        self.device = device
        self.spelling = spelling
        self._members: list[socket.socket] = []  # in the multicast groups, as long as they are open
        self._joined: dict[str, socket.socket] = {}  # group -> which of them
        self._listening: frozenset[str] = frozenset()
        self._lost = False
        self._heard = heard
        self._empty_ns = clock.now_ns()
        self._sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC, 0)
        try:
            self._sock.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
            with contextlib.suppress(PermissionError):  # root of a container: what the system allows has to do
                self._sock.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _ROOM)
            with contextlib.suppress(OSError):
                self._sock.setsockopt(_SOL_PACKET, _IGNORE_OUTGOING, 1)
            bpf.attach(self._sock, spelling.only_about(()))
            self._sock.bind((device, spelling.ETHERTYPE))
            self._index = socket.if_nametoindex(device)
            asyncio.get_running_loop().add_reader(self._sock, self._readable)
        except OSError:
            self._sock.close()
            raise

    @property
    def lost(self) -> bool:
        """The interface is gone or has another name now; whatever has this name needs a new socket."""
        try:
            return self._lost or self._sock.getsockname()[0] != self.device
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
        if self._listening != frozenset(ips):
            bpf.attach(self._sock, self.spelling.only_about(ips))
            self._listening = frozenset(ips)
        self._join(self.spelling.groups(ips))

    def hears(self, ips: Collection[str]) -> bool:
        return self._listening.issuperset(ips)

    def send(self, frame: bytes) -> int:
        """0, or the errno where the frame did not leave."""
        try:
            self._sock.send(frame)
        except OSError as error:
            self._lost = self._lost or error.errno in _LOST
            return error.errno or errno.EIO
        return 0

    def drain(self) -> None:
        """Read all there is now."""
        for _ in range(_DRAIN_WAKES):
            if not self._readable():
                return

    def close(self) -> None:
        asyncio.get_running_loop().remove_reader(self._sock)
        self._sock.close()
        for member in self._members:
            member.close()

    def _join(self, groups: frozenset[str]) -> None:
        """Be in exactly these multicast groups, so that card and switches let through what is asked in them. Where IPv6
        is switched off nobody asks there; it is tried again each time.
        """
        with contextlib.suppress(OSError):
            for group in self._joined.keys() - groups:
                self._joined.pop(group).setsockopt(socket.IPPROTO_IPV6, socket.IPV6_LEAVE_GROUP, self._packed(group))
            for group in groups - self._joined.keys():
                self._joined[group] = self._member(self._packed(group))

    def _member(self, group: bytes) -> socket.socket:
        """A socket that is in this group now. One has room for some 300 (net.core.optmem_max)."""
        for one in self._members:
            try:
                one.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, group)
            except OSError as error:
                if error.errno != errno.ENOMEM:
                    raise
            else:
                return one
        self._members.append(socket.socket(socket.AF_INET6, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC))
        self._members[-1].setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, group)
        return self._members[-1]

    def _packed(self, group: str) -> bytes:
        return struct.pack("@16sI", socket.inet_pton(socket.AF_INET6, group), self._index)

    def _readable(self) -> bool:
        """Read up to a bound; whether there may be more."""
        mac = self.mac
        for _ in range(_PER_WAKE):
            floor = self._empty_ns
            try:
                frame, ancillary, _, sender = self._sock.recvmsg(SNAP, _ANCILLARY)
            except (BlockingIOError, InterruptedError):
                self._empty_ns = clock.now_ns()
                return False
            except OSError as error:  # ENETDOWN is told once per fall; the socket hears again when the card is up
                self._lost = self._lost or error.errno in _LOST
                return False
            spoken = self.spelling.read(frame) if sender[2] != _PACKET_OUTGOING else None
            if spoken is not None:
                self._heard(self, spoken, _stamp(ancillary, floor), mac)
        return True


def _stamp(ancillary: list[tuple[int, int, bytes]], floor_ns: int) -> int:
    for level, kind, data in ancillary:
        if (level, kind) == (socket.SOL_SOCKET, _SO_TIMESTAMPNS) and len(data) >= _TIMESPEC.size:
            seconds, nanoseconds = _TIMESPEC.unpack_from(data)
            return clock.received_ns(seconds * 1_000_000_000 + nanoseconds, floor_ns)
    return clock.now_ns()
