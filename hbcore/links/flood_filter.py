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

MANY = 500  # strange datagrams in a second
SIFTED_NS = 60 * SECOND
PART = 32
MOST_KNOWN = 16

_SO_ATTACH_FILTER, _SO_DETACH_FILTER = 26, 27  # asm-generic/socket.h
_LOAD, _AND, _EQUAL, _GIVE = 0x20, 0x54, 0x15, 0x06
_NET, _RANDOM = 0xFFF00000, 0xFFFFF000 + 56  # SKF_NET_OFF; SKF_AD_OFF + SKF_AD_RANDOM
_SOURCE = {4: 12, 16: 20}  # by the length of an address: where its last four bytes are in the header


class Strangers:
    """`sifted`: the addresses from which all is read, None while nothing is sifted."""

    def __init__(self) -> None:
        self.sifted: frozenset[str] | None = None
        self._known: dict[str, None] = {}
        self._count = 0
        self._second_ns = self._until_ns = 0

    def trust(self, source: str) -> None:
        """A heartbeat from there counted. That it was signed is not enough: anybody can send a recorded one."""
        self._known.pop(source, None)
        self._known[source] = None
        while len(self._known) > MOST_KNOWN:
            del self._known[next(iter(self._known))]

    def came(self, now_ns: int, strange: int) -> bool:
        """`strange`: how many datagrams did not count since the last call. Whether `sifted` changed."""
        self._count += strange
        if now_ns - self._second_ns >= SECOND:
            if self._count >= MANY:
                self._until_ns = now_ns + SIFTED_NS
            self._count, self._second_ns = 0, now_ns
        wanted = frozenset(self._known) if now_ns < self._until_ns else None
        changed, self.sifted = wanted != self.sifted, wanted
        return changed


def sift(sock: socket.socket, known: Collection[str] | None) -> None:
    """From now on; None: no more. A kernel that refuses leaves all as it is."""
    with suppress(OSError):
        if known is None:
            sock.setsockopt(socket.SOL_SOCKET, _SO_DETACH_FILTER, 0)
            return
        program = array("B", _program(known, sock.family))
        address, length = program.buffer_info()
        sock.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", length // 8, address))


def _program(known: Collection[str], family: int) -> bytes:
    packed = [socket.inet_pton(family, ip) for ip in known if (":" in ip) is (family == socket.AF_INET6)]
    length = 16 if family == socket.AF_INET6 else 4
    rows = [(_LOAD, 0, 0, _NET + _SOURCE[length])]
    rows += [(_EQUAL, len(packed) - n + 3, 0, int.from_bytes(one[-4:], "big")) for n, one in enumerate(packed)]
    rows += [(_LOAD, 0, 0, _RANDOM), (_AND, 0, 0, PART - 1), (_EQUAL, 1, 0, 0), (_GIVE, 0, 0, 0), (_GIVE, 0, 0, 0xFFFF)]
    return b"".join(struct.pack("=HBBI", *row) for row in rows)
