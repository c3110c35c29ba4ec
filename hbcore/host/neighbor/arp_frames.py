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
UNSPECIFIED_IP = UNSPECIFIED_REPLY_IP = "0.0.0.0"
SNAPLEN_BYTES = 128  # bytes worth reading of a frame

UNMARKED = b"\0" * 6
_ARP = struct.Struct("!6s6sHHHBBH6s4s6s4s")
_MIN_FRAME_BYTES = 60
_SENDER_OFFSET, _TARGET_OFFSET = 28, 38
_MAX_RANGES = 60  # a jump of the kernel's filter reaches 255 instructions; a range takes two for each place
_LOAD, _LOAD_BYTE, _JEQ, _JGT, _JGE, _RET = 0x20, 0x30, 0x15, 0x25, 0x35, 0x06
_ACCEPT, _REJECT = -1, -2


class NeighborPacket(Struct, frozen=True):
    """What a frame says. A request asks who has `target`; a reply says that `sender` is at `source`, to `target`.

    `source` is the MAC that the payload claims, `frame_source` that of the frame around it. `mark`: 6 bytes that nodes
    of one cluster put into their requests, where others have zeros, or what nobody reads.
    """

    op: int
    sender_mac: bytes
    sender_ip: str
    target_ip: str
    frame_mac: bytes
    mark: bytes = UNMARKED


def build_request(mac: bytes, source: str, ip: str, to_mac: bytes | None = None, mark: bytes = UNMARKED) -> bytes:
    """Who has `ip`? To everybody, or to one machine."""
    return build_frame(REQUEST, mac, source, ip, to_mac or BROADCAST, mark)


def build_announcements(mac: bytes, ip: str, *, router: bool = False) -> list[bytes]:
    """`ip` is here: both forms of gratuitous ARP, for some listen to one of them only."""
    return [build_frame(op, mac, ip, ip) for op in (REQUEST, REPLY)]


def build_frame(
    op: int, mac: bytes, sender: str, target: str, to_mac: bytes = BROADCAST, mark: bytes = UNMARKED
) -> bytes:
    """One frame. A reply names its receiver in the payload, too; in a request that field means nothing (RFC 826), and
    has the mark.
    """
    target_mac = to_mac if op == REPLY else mark
    packed = _ARP.pack(
        to_mac, mac, ETHERTYPE, 1, 0x0800, 6, 4, op, mac, inet_aton(sender), target_mac, inet_aton(target)
    )
    return packed.ljust(_MIN_FRAME_BYTES, b"\0")


def parse_frame(frame: bytes) -> NeighborPacket | None:
    if len(frame) < _ARP.size:
        return None
    _, frame_mac, ethertype, hardware, protocol, hlen, plen, op, mac, sender, target_mac, target = _ARP.unpack_from(
        frame
    )
    if (ethertype, hardware, protocol, hlen, plen) != (ETHERTYPE, 1, 0x0800, 6, 4) or op not in (REQUEST, REPLY):
        return None
    return NeighborPacket(
        op, mac, inet_ntoa(sender), inet_ntoa(target), frame_mac, target_mac if op == REQUEST else UNMARKED
    )


def build_filter(ips: Collection[str]) -> bytes:
    """The filter for frames whose sender or target address is one of `ips`, or near them where those are many."""
    return compile_bpf((), map(inet_aton, ips), (_SENDER_OFFSET, _TARGET_OFFSET))


def get_multicast_groups(ips: Collection[str]) -> frozenset[str]:
    """The multicast groups in which others are asked for these addresses: none, everybody is asked."""
    return frozenset()


def compile_bpf(
    byte_matches: Collection[tuple[int, bytes]], words: Iterable[bytes], word_offsets: Collection[int]
) -> bytes:
    """Classic BPF: frames with one of the values at each of `bytes_at`, and one of `words` (4 bytes) in one of
    `places`, or one between two of them, where they make more than _MAX_RANGES ranges.

    An array of struct sock_filter {u16 code, u8 jt, u8 jf, u32 k}, for SO_ATTACH_FILTER.
    """
    program: list[tuple[int, int | None, int | None, int]] = []  # code, where to if true and if false (None: on), value
    for offset, values in byte_matches:
        program.append((_LOAD_BYTE, None, None, offset))
        next_block = len(program) + len(values)
        program += [(_JEQ, next_block, None, value) for value in values[:-1]] + [
            (_JEQ, next_block, _REJECT, values[-1])
        ]
    word_ranges = merge_ranges({int.from_bytes(word, "big") for word in words})
    for offset in word_offsets:
        program.append((_LOAD, None, None, offset))
        next_block = len(program) + 2 * len(word_ranges)
        for low, high in word_ranges:
            program += [(_JGT, len(program) + 2, None, high), (_JGE, _ACCEPT, next_block, low)]
    program += [(_RET, None, None, 0), (_RET, None, None, SNAPLEN_BYTES)]

    def jump(index: int, target: int | None) -> int:
        return 0 if target is None else target % len(program) - index - 1

    packed = [
        struct.pack("=HBBI", code, jump(n, if_true), jump(n, if_false), k)
        for n, (code, if_true, if_false, k) in enumerate(program)
    ]
    return b"".join(packed)


def merge_ranges(numbers: Collection[int], max_ranges: int = _MAX_RANGES) -> list[tuple[int, int]]:
    """First and last of each run of `numbers`, in order; where there are more than `most`, the nearest ones are one."""
    ordered = sorted(numbers)
    gaps = sorted(
        (low - high, index) for index, (high, low) in enumerate(itertools.pairwise(ordered), 1) if low - high > 1
    )
    cuts = [0, *sorted(index for _, index in gaps[-(max_ranges - 1) :]), len(ordered)]
    return [(ordered[begin], ordered[end - 1]) for begin, end in itertools.pairwise(cuts)] if ordered else []
