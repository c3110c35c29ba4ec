"""Drop UDP floods in the kernel, so that an unauthenticated host cannot keep pulse busy.

Python needs 40 us per datagram, and the kernel far less than 1 us. During a flood, a socket filter passes all datagrams
from the sources of accepted heartbeats, and a random one in SAMPLE_ONE_IN of the others. The sample lets a peer with a
new address get through, and shows what the flood consists of. A source is an address and a port, because any user
on a peer can send from its address. The port is learned rather than configured, because NAT may change it.

The filter is classic BPF (socket(7), SO_ATTACH_FILTER). The special offsets are those of linux/filter.h.
"""

from __future__ import annotations

import socket
import struct
from array import array
from collections.abc import Collection
from contextlib import suppress
from typing import NamedTuple

from hbcore.model.config import SECOND
from hbcore.model.heartbeat import MAX_NODES

FLOOD_DATAGRAMS_PER_S = 500  # rejected datagrams per second that count as a flood
FILTER_DURATION_NS = 60 * SECOND
SAMPLE_ONE_IN = 32
MAX_TRUSTED_SOURCES = 4 * MAX_NODES  # four links to every node

_SO_ATTACH_FILTER, _SO_DETACH_FILTER = 26, 27  # asm-generic/socket.h
_LOAD, _AND, _JEQ, _RET = 0x20, 0x54, 0x15, 0x06
_LOAD_16, _STORE, _RECALL = 0x28, 0x02, 0x60
_ADDRESS_SLOT, _PORT_SLOT = 0, 1  # in the scratch memory
_NET_OFFSET, _RANDOM = 0xFFF00000, 0xFFFFF000 + 56  # SKF_NET_OFF; SKF_AD_OFF + SKF_AD_RANDOM
_SOURCE_OFFSETS = {4: 12, 16: 20}  # by address length: offset of the source's last four bytes in the IP header


class UdpSource(NamedTuple):
    """The IP address and port from which a datagram was sent."""

    address: str
    port: int


class FloodDetector:
    """The state that decides when the flood filter is active and which sources it exempts.

    Attributes:
        allowlist: The exempt sources while the filter is active, otherwise None.
    """

    def __init__(self) -> None:
        self.allowlist: frozenset[UdpSource] | None = None
        self._trusted: dict[UdpSource, None] = {}
        self._count = 0
        self._window_started_ns = self._filter_until_ns = 0

    def trust(self, source: UdpSource) -> None:
        """Exempt the source of an accepted heartbeat. Only the MAX_TRUSTED_SOURCES most recent ones are kept.

        A valid signature alone is not enough, because anyone can replay a recorded heartbeat.
        """
        self._trusted.pop(source, None)
        self._trusted[source] = None
        while len(self._trusted) > MAX_TRUSTED_SOURCES:
            del self._trusted[next(iter(self._trusted))]

    def has_address(self, address: str) -> bool:
        """True if a trusted source has this address, with any port."""
        return any(source.address == address for source in self._trusted)

    def update(self, now_ns: int, rejected: int) -> bool:
        """Count the datagrams rejected since the last call, and return True if `allowlist` has changed."""
        self._count += rejected
        if now_ns - self._window_started_ns >= SECOND:
            if self._count >= FLOOD_DATAGRAMS_PER_S:
                self._filter_until_ns = now_ns + FILTER_DURATION_NS
            self._count = 0
            self._window_started_ns = now_ns
        allowlist = frozenset(self._trusted) if now_ns < self._filter_until_ns else None
        changed = allowlist != self.allowlist
        self.allowlist = allowlist
        return changed


def set_filter(sock: socket.socket, allowlist: Collection[UdpSource] | None) -> None:
    """Attach the flood filter to a socket, or detach it if `allowlist` is None. Errors are ignored."""
    with suppress(OSError):
        if allowlist is None:
            sock.setsockopt(socket.SOL_SOCKET, _SO_DETACH_FILTER, 0)
            return
        program = array("B", _build_program(allowlist, sock.family))
        address, length = program.buffer_info()
        sock.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", length // 8, address))


def _build_program(allowlist: Collection[UdpSource], family: int) -> bytes:
    """Assemble the BPF program. It compares only the last four bytes of an IPv6 source address."""
    length = 16 if family == socket.AF_INET6 else 4
    program = [
        (_LOAD, 0, 0, _NET_OFFSET + _SOURCE_OFFSETS[length]),
        (_STORE, 0, 0, _ADDRESS_SLOT),
        (_LOAD_16, 0, 0, 0),  # the UDP header starts with the source port
        (_STORE, 0, 0, _PORT_SLOT),
    ]
    for source in allowlist:
        if (":" in source.address) is (family == socket.AF_INET6):
            program += [
                (_RECALL, 0, 0, _ADDRESS_SLOT),
                (_JEQ, 0, 3, int.from_bytes(socket.inet_pton(family, source.address)[-4:], "big")),
                (_RECALL, 0, 0, _PORT_SLOT),
                (_JEQ, 0, 1, source.port),
                (_RET, 0, 0, 0xFFFF),
            ]
    program += [
        (_LOAD, 0, 0, _RANDOM),
        (_AND, 0, 0, SAMPLE_ONE_IN - 1),
        (_JEQ, 1, 0, 0),
        (_RET, 0, 0, 0),
        (_RET, 0, 0, 0xFFFF),
    ]
    return b"".join(struct.pack("=HBBI", *instruction) for instruction in program)
