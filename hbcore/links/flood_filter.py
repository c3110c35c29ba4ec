"""Drop UDP floods in the kernel, so that an unauthenticated host cannot keep pulse busy.

Python needs 40 us per datagram, and the kernel far less than 1 us. During a flood, a socket filter passes all datagrams
from the sources of accepted heartbeats, and a random one in SAMPLE_ONE_IN of the others. The sample lets a peer with a
new address get through, and shows what the flood consists of.

The filter is classic BPF (socket(7), SO_ATTACH_FILTER). The special offsets are those of linux/filter.h.
"""

from __future__ import annotations

import socket
import struct
from array import array
from collections.abc import Collection
from contextlib import suppress

from hbcore.model.config import SECOND

FLOOD_DATAGRAMS_PER_S = 500  # rejected datagrams per second that count as a flood
FILTER_DURATION_NS = 60 * SECOND
SAMPLE_ONE_IN = 32
MAX_TRUSTED_SOURCES = 16

_SO_ATTACH_FILTER, _SO_DETACH_FILTER = 26, 27  # asm-generic/socket.h
_LOAD, _AND, _JEQ, _RET = 0x20, 0x54, 0x15, 0x06
_NET_OFFSET, _RANDOM = 0xFFF00000, 0xFFFFF000 + 56  # SKF_NET_OFF; SKF_AD_OFF + SKF_AD_RANDOM
_SOURCE_OFFSETS = {4: 12, 16: 20}  # by address length: offset of the source's last four bytes in the IP header


class FloodDetector:
    """The state that decides when the flood filter is active and which sources it exempts.

    Attributes:
        allowlist: The exempt source addresses while the filter is active, otherwise None.
    """

    def __init__(self) -> None:
        self.allowlist: frozenset[str] | None = None
        self._trusted: dict[str, None] = {}
        self._count = 0
        self._window_started_ns = self._filter_until_ns = 0

    def trust(self, source: str) -> None:
        """Exempt the source of an accepted heartbeat. Only the MAX_TRUSTED_SOURCES most recent ones are kept.

        A valid signature alone is not enough, because anyone can replay a recorded heartbeat.
        """
        self._trusted.pop(source, None)
        self._trusted[source] = None
        while len(self._trusted) > MAX_TRUSTED_SOURCES:
            del self._trusted[next(iter(self._trusted))]

    def is_trusted(self, source: str) -> bool:
        return source in self._trusted

    def update(self, now_ns: int, rejected: int) -> bool:
        """Count the datagrams rejected since the last call, and return True if `allowlist` has changed."""
        self._count += rejected
        if now_ns - self._window_started_ns >= SECOND:
            if self._count >= FLOOD_DATAGRAMS_PER_S:
                self._filter_until_ns = now_ns + FILTER_DURATION_NS
            self._count, self._window_started_ns = 0, now_ns
        allowlist = frozenset(self._trusted) if now_ns < self._filter_until_ns else None
        changed, self.allowlist = allowlist != self.allowlist, allowlist
        return changed


def set_filter(sock: socket.socket, allowlist: Collection[str] | None) -> None:
    """Attach the flood filter to a socket, or detach it if `allowlist` is None. Errors are ignored."""
    with suppress(OSError):
        if allowlist is None:
            sock.setsockopt(socket.SOL_SOCKET, _SO_DETACH_FILTER, 0)
            return
        program = array("B", _build_program(allowlist, sock.family))
        address, length = program.buffer_info()
        sock.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", length // 8, address))


def _build_program(allowlist: Collection[str], family: int) -> bytes:
    """Assemble the BPF program. It compares only the last four bytes of an IPv6 source address."""
    packed = [socket.inet_pton(family, ip) for ip in allowlist if (":" in ip) is (family == socket.AF_INET6)]
    length = 16 if family == socket.AF_INET6 else 4
    program = [(_LOAD, 0, 0, _NET_OFFSET + _SOURCE_OFFSETS[length])]
    program += [(_JEQ, len(packed) - n + 3, 0, int.from_bytes(address[-4:], "big")) for n, address in enumerate(packed)]
    program += [
        (_LOAD, 0, 0, _RANDOM),
        (_AND, 0, 0, SAMPLE_ONE_IN - 1),
        (_JEQ, 1, 0, 0),
        (_RET, 0, 0, 0),
        (_RET, 0, 0, 0xFFFF),
    ]
    return b"".join(struct.pack("=HBBI", *instruction) for instruction in program)
