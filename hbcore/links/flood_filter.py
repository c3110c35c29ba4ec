"""What others send to our port in floods is sifted by the kernel, so that nobody without our key sets our pace.

Owns when that begins and ends, and the filter: all from machines whose heartbeats count, and one in PART of the rest,
so that a peer which comes with another address is still heard, and what is sent can be told. A reader of Python spends
40 us on each datagram, the kernel far less than one. Must not know what a datagram means.
Format: classic BPF, socket(7) SO_ATTACH_FILTER; offsets and the random number as in linux/filter.h.
"""

from __future__ import annotations

import socket
import struct
from array import array
from collections.abc import Collection
from contextlib import suppress

from hbcore.model.config import SECOND

FLOOD_DATAGRAMS_PER_S = 500  # strange datagrams in a second
FILTER_DURATION_NS = 60 * SECOND
SAMPLE_ONE_IN = 32
MAX_TRUSTED_SOURCES = 16

_SO_ATTACH_FILTER, _SO_DETACH_FILTER = 26, 27  # asm-generic/socket.h
_LOAD, _AND, _JEQ, _RET = 0x20, 0x54, 0x15, 0x06
_NET_OFFSET, _RANDOM = 0xFFF00000, 0xFFFFF000 + 56  # SKF_NET_OFF; SKF_AD_OFF + SKF_AD_RANDOM
_SOURCE_OFFSETS = {4: 12, 16: 20}  # by the length of an address: where its last four bytes are in the header


class FloodDetector:
    """`sifted`: the addresses from which all is read, None while nothing is sifted."""

    def __init__(self) -> None:
        self.allowlist: frozenset[str] | None = None
        self._trusted: dict[str, None] = {}
        self._count = 0
        self._window_started_ns = self._filter_until_ns = 0

    def trust(self, source: str) -> None:
        """A heartbeat from there counted. That it was signed is not enough: anybody can send a recorded one."""
        self._trusted.pop(source, None)
        self._trusted[source] = None
        while len(self._trusted) > MAX_TRUSTED_SOURCES:
            del self._trusted[next(iter(self._trusted))]

    def update(self, now_ns: int, rejected: int) -> bool:
        """`strange`: how many datagrams did not count since the last call. Whether `sifted` changed."""
        self._count += rejected
        if now_ns - self._window_started_ns >= SECOND:
            if self._count >= FLOOD_DATAGRAMS_PER_S:
                self._filter_until_ns = now_ns + FILTER_DURATION_NS
            self._count, self._window_started_ns = 0, now_ns
        allowlist = frozenset(self._trusted) if now_ns < self._filter_until_ns else None
        changed, self.allowlist = allowlist != self.allowlist, allowlist
        return changed


def set_filter(sock: socket.socket, allowlist: Collection[str] | None) -> None:
    """From now on; None: no more. A kernel that refuses leaves all as it is."""
    with suppress(OSError):
        if allowlist is None:
            sock.setsockopt(socket.SOL_SOCKET, _SO_DETACH_FILTER, 0)
            return
        program = array("B", _build_program(allowlist, sock.family))
        address, length = program.buffer_info()
        sock.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", length // 8, address))


def _build_program(allowlist: Collection[str], family: int) -> bytes:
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
