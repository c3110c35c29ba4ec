"""Socket helpers for the UDP links and the ping sockets.

This module has the constants that Python's `socket` lacks, queries for local addresses, receive timestamps and other
ancillary data, and `LinkError`.
"""

from __future__ import annotations

import fcntl
import os
import socket
import struct
from array import array
from collections.abc import Iterable
from typing import Protocol

from msgspec import Struct

# From include/uapi/asm-generic/socket.h and linux/in.h. Valid on x86, arm, riscv, power and s390, but not on alpha,
# parisc, sparc or mips.
SO_SNDBUFFORCE = 32
SO_RCVBUFFORCE = 33
SO_RXQ_OVFL = 40
SO_TIMESTAMPNS = 64  # SO_TIMESTAMPNS_NEW: two 64-bit fields on every architecture, since Linux 5.1
IP_PKTINFO = 8
IP_MULTICAST_ALL = 49
IP_UNICAST_IF = 50
IPV6_MULTICAST_ALL = 29
IPV6_PKTINFO = 50
IPV6_UNICAST_IF = 76
DEVICE_CHECK_INTERVAL_NS = 250_000_000  # how often `send` checks for missing or replaced devices
ADDRESS_POLL_INTERVAL_NS = 1_000_000_000  # how often `send` refreshes this host's addresses
TC_PRIO_INTERACTIVE = 6  # linux/pkt_sched.h: queued ahead of bulk traffic; 7 would need CAP_NET_ADMIN
# A limit, not an allocation. The kernel doubles it, which gives each of 32 nodes five times the default of
# unres_qlen_bytes (arp(7)).
SEND_BUFFER_BYTES = 16 << 20

_SIOCGIFCONF, _SIOCGIFADDR, _SIOCGIFBRDADDR, _SIOCGIFNETMASK = 0x8912, 0x8915, 0x8919, 0x891B  # linux/sockios.h
_TIMESPEC = struct.Struct("=qq")
_PKTINFO = struct.Struct("=i4s4s")
_PKTINFO6 = struct.Struct("=16sI")
_U32 = struct.Struct("=I")
# in_pktinfo of IPv4 is smaller
ANCILLARY_BYTES = sum(map(socket.CMSG_SPACE, (_TIMESPEC.size, _PKTINFO6.size, _U32.size)))


class LinkClock(Protocol):
    """A source of CLOCK_BOOTTIME nanoseconds, such as the module `hbcore.host.clock`."""

    def now_ns(self) -> int: ...

    def to_boottime_ns(self, realtime_ns: int, floor_ns: int = 0) -> int:
        """Convert a CLOCK_REALTIME receive timestamp to CLOCK_BOOTTIME, clamped to floor_ns..now."""
        ...


class LinkError(Exception):
    """A link or ping socket is unusable.

    Attributes:
        code: A message code for `hbcore.messages.format_message`.
        details: The arguments of that message.
    """

    def __init__(self, code: str, **details: str) -> None:
        super().__init__(code, details)
        self.code = code
        self.details = details


def describe_os_error(error: OSError) -> str:
    """Return the system's description of an error, for use as a message argument."""
    return os.strerror(error.errno) if error.errno else str(error)


def list_local_addresses() -> set[str]:
    """Return this host's current IP addresses, including secondary ones.

    The first 1024 IPv4 addresses are read with SIOCGIFCONF, and IPv6 addresses from /proc.
    """
    entry_bytes = 16 + max(16, 3 * struct.calcsize("P"))  # struct ifreq: a name, and a union as large as struct ifmap
    buffer = array("B", bytes(1024 * entry_bytes))
    address, _ = buffer.buffer_info()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as sock:
        used, _ = struct.unpack("iP", fcntl.ioctl(sock, _SIOCGIFCONF, struct.pack("iP", len(buffer), address)))
    return {
        socket.inet_ntoa(buffer[offset + 20 : offset + 24]) for offset in range(0, used, entry_bytes)
    } | _list_local_ipv6()


def _list_local_ipv6() -> set[str]:
    try:
        with open("/proc/self/net/if_inet6", encoding="ascii") as lines:
            hex_addresses = [line.split(maxsplit=1)[0] for line in lines]
    except OSError:  # the kernel has no IPv6
        return set()
    return {socket.inet_ntop(socket.AF_INET6, bytes.fromhex(text)) for text in hex_addresses}


def get_broadcast_address(device: str) -> str:
    """Return an interface's broadcast address, or "" if it has no IPv4 address.

    If no broadcast address is configured, the last address of the interface's subnet is used.
    """
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as sock:

        def query(request: int) -> int:
            ifreq = fcntl.ioctl(sock, request, struct.pack("16s16x8x", device.encode()))
            return int.from_bytes(ifreq[20:24], "big")

        try:
            address = query(_SIOCGIFBRDADDR) or query(_SIOCGIFADDR) | ~query(_SIOCGIFNETMASK) & 0xFFFFFFFF
        except OSError:
            return ""
    return socket.inet_ntoa(address.to_bytes(4, "big"))


def build_source_option(ip: str) -> tuple[int, int, bytes]:
    """Return the ancillary data for `sendmsg` that selects an IPv4 source address."""
    return socket.IPPROTO_IP, IP_PKTINFO, _PKTINFO.pack(0, socket.inet_aton(ip), bytes(4))


def enable_packet_metadata(sock: socket.socket) -> None:
    """Make the kernel attach the arrival time and the socket's drop count to received packets."""
    sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    sock.setsockopt(socket.SOL_SOCKET, SO_RXQ_OVFL, 1)


def enlarge_send_buffer(sock: socket.socket) -> None:
    """Keep the packets for hosts that are off from blocking those for the socket's other destinations.

    A packet counts against the send buffer during the three seconds in which it waits for ARP or Neighbor Discovery.
    By default, the queue of one such host can fill the whole buffer.
    """
    try:
        sock.setsockopt(socket.SOL_SOCKET, SO_SNDBUFFORCE, SEND_BUFFER_BYTES)
    except PermissionError:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SEND_BUFFER_BYTES)  # capped at net.core.wmem_max


class PacketMetadata(Struct):
    """The ancillary data of one received packet.

    Attributes:
        realtime_ns: The arrival time on CLOCK_REALTIME, or None if the packet has no timestamp.
        ifindex: The index of the receiving interface.
        destination: The packed destination address in the IP header.
        local: The packed local address that received it (ip(7), `ipi_spec_dst`). For IPv6, it equals `destination`, or
            is empty for multicast.
        dropped: The number of packets dropped on this socket since it was opened, modulo 2**32.
    """

    realtime_ns: int | None = None
    ifindex: int = 0
    destination: bytes = b""
    local: bytes = b""
    dropped: int = 0

    def compute_arrival_ns(self, clock: LinkClock, floor_ns: int) -> int:
        """Return the arrival time on CLOCK_BOOTTIME, or the current time if there is no timestamp.

        `floor_ns` is a time at which the packet had not yet arrived. It limits the error if the wall clock is stepped.
        """
        return clock.now_ns() if self.realtime_ns is None else clock.to_boottime_ns(self.realtime_ns, floor_ns)


def parse_ancillary(ancillary: Iterable[tuple[int, int, bytes]]) -> PacketMetadata:
    """Parse the ancillary data returned by `socket.recvmsg`, ignoring unknown items."""
    metadata = PacketMetadata()
    for level, kind, data in ancillary:
        if (level, kind) == (socket.SOL_SOCKET, SO_TIMESTAMPNS):
            seconds, nanoseconds = _TIMESPEC.unpack(data)
            metadata.realtime_ns = seconds * 1_000_000_000 + nanoseconds
        elif (level, kind) == (socket.SOL_SOCKET, SO_RXQ_OVFL):
            (metadata.dropped,) = _U32.unpack(data)
        elif (level, kind) == (socket.IPPROTO_IP, IP_PKTINFO):
            metadata.ifindex, metadata.local, metadata.destination = _PKTINFO.unpack(data)
        elif (level, kind) == (socket.IPPROTO_IPV6, IPV6_PKTINFO):
            metadata.destination, metadata.ifindex = _PKTINFO6.unpack(data)
            metadata.local = b"" if metadata.destination[0] == 0xFF else metadata.destination
    return metadata
