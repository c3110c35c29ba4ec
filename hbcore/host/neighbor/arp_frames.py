"""ARP frames as bytes, and the kernel filter that lets only the interesting ones through. Pure.

Owns the 42 bytes of ARP over Ethernet for IPv4 (RFC 826), and the words for what such a frame says, into which `ndp`
reads those of IPv6 as well: the two modules are two spellings of one thing. Invariant: `read` gives None for everything
else, and never raises. Must not know sockets.
"""

from __future__ import annotations

import itertools
import struct
from collections.abc import Collection, Iterable
from socket import inet_aton, inet_ntoa

from msgspec import Struct

ETHERTYPE = 0x0806
BROADCAST = b"\xff" * 6
REQUEST, REPLY = 1, 2
ANY = ANYONE = "0.0.0.0"
SNAP = 128  # bytes worth reading of a frame

UNMARKED = b"\0" * 6
_ARP = struct.Struct("!6s6sHHHBBH6s4s6s4s")
_MIN_FRAME = 60
_SENDER_AT, _TARGET_AT = 28, 38
_MAX_RANGES = 60  # a jump of the kernel's filter reaches 255 instructions; a range takes two for each place
_LOAD, _LOAD_BYTE, _EQUAL, _GREATER, _AT_LEAST, _GIVE = 0x20, 0x30, 0x15, 0x25, 0x35, 0x06
_ACCEPT, _REJECT = -1, -2


class Spoken(Struct, frozen=True):
    """What a frame says. A request asks who has `target`; a reply says that `sender` is at `source`, to `target`.

    `source` is the MAC that the payload claims, `frame_source` that of the frame around it. `mark`: 6 bytes that nodes
    of one cluster put into their requests, where others have zeros, or what nobody reads.
    """

    op: int
    source: bytes
    sender: str
    target: str
    frame_source: bytes
    mark: bytes = UNMARKED


def ask(mac: bytes, source: str, ip: str, to: bytes | None = None, mark: bytes = UNMARKED) -> bytes:
    """Who has `ip`? To everybody, or to one machine."""
    return build(REQUEST, mac, source, ip, to or BROADCAST, mark)


def tell(mac: bytes, ip: str, *, router: bool = False) -> list[bytes]:
    """`ip` is here: both forms of gratuitous ARP, for some listen to one of them only."""
    return [build(op, mac, ip, ip) for op in (REQUEST, REPLY)]


def build(op: int, mac: bytes, sender: str, target: str, to: bytes = BROADCAST, mark: bytes = UNMARKED) -> bytes:
    """One frame. A reply names its receiver in the payload, too; in a request that field means nothing (RFC 826), and
    has the mark.
    """
    named = to if op == REPLY else mark
    packed = _ARP.pack(to, mac, ETHERTYPE, 1, 0x0800, 6, 4, op, mac, inet_aton(sender), named, inet_aton(target))
    return packed.ljust(_MIN_FRAME, b"\0")


def read(frame: bytes) -> Spoken | None:
    if len(frame) < _ARP.size:
        return None
    _, source, ethertype, hardware, protocol, hlen, plen, op, mac, sender, named, target = _ARP.unpack_from(frame)
    if (ethertype, hardware, protocol, hlen, plen) != (ETHERTYPE, 1, 0x0800, 6, 4) or op not in (REQUEST, REPLY):
        return None
    return Spoken(op, mac, inet_ntoa(sender), inet_ntoa(target), source, named if op == REQUEST else UNMARKED)


def only_about(ips: Collection[str]) -> bytes:
    """The filter for frames whose sender or target address is one of `ips`, or near them where those are many."""
    return passing((), map(inet_aton, ips), (_SENDER_AT, _TARGET_AT))


def groups(ips: Collection[str]) -> frozenset[str]:
    """The multicast groups in which others are asked for these addresses: none, everybody is asked."""
    return frozenset()


def passing(bytes_at: Collection[tuple[int, bytes]], words: Iterable[bytes], places: Collection[int]) -> bytes:
    """Classic BPF: frames with one of the values at each of `bytes_at`, and one of `words` (4 bytes) in one of
    `places`, or one between two of them, where they make more than _MAX_RANGES ranges.

    An array of struct sock_filter {u16 code, u8 jt, u8 jf, u32 k}, for SO_ATTACH_FILTER.
    """
    rows: list[tuple[int, int | None, int | None, int]] = []  # code, where to if true and if false (None: on), value
    for at, values in bytes_at:
        rows.append((_LOAD_BYTE, None, None, at))
        behind = len(rows) + len(values)
        rows += [(_EQUAL, behind, None, value) for value in values[:-1]] + [(_EQUAL, behind, _REJECT, values[-1])]
    wanted = ranges({int.from_bytes(word, "big") for word in words})
    for at in places:
        rows.append((_LOAD, None, None, at))
        behind = len(rows) + 2 * len(wanted)
        for low, high in wanted:
            rows += [(_GREATER, len(rows) + 2, None, high), (_AT_LEAST, _ACCEPT, behind, low)]
    rows += [(_GIVE, None, None, 0), (_GIVE, None, None, SNAP)]

    def jump(here: int, to: int | None) -> int:
        return 0 if to is None else to % len(rows) - here - 1

    packed = [struct.pack("=HBBI", code, jump(n, yes), jump(n, no), k) for n, (code, yes, no, k) in enumerate(rows)]
    return b"".join(packed)


def ranges(numbers: Collection[int], most: int = _MAX_RANGES) -> list[tuple[int, int]]:
    """First and last of each run of `numbers`, in order; where there are more than `most`, the nearest ones are one."""
    every = sorted(numbers)
    gaps = sorted((low - high, at) for at, (high, low) in enumerate(itertools.pairwise(every), 1) if low - high > 1)
    cuts = [0, *sorted(at for _, at in gaps[-(most - 1) :]), len(every)]
    return [(every[begin], every[end - 1]) for begin, end in itertools.pairwise(cuts)] if every else []
