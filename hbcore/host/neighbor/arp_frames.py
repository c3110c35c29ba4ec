"""Encode and parse ARP frames for IPv4 over Ethernet (RFC 826), and build socket filters for them.

`NeighborPacket` and the BPF compiler are shared with `ndp`, the IPv6 counterpart of this module. There is no I/O here.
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
SNAPLEN_BYTES = 128  # the rest of a frame is not needed

UNMARKED = b"\0" * 6
_ARP = struct.Struct("!6s6sHHHBBH6s4s6s4s")
_MIN_FRAME_BYTES = 60
_SENDER_OFFSET, _TARGET_OFFSET = 28, 38
_MAX_RANGES = 60  # a BPF jump spans at most 255 instructions, and each range takes two per offset
_LOAD, _LOAD_BYTE, _JEQ, _JGT, _JGE, _RET = 0x20, 0x30, 0x15, 0x25, 0x35, 0x06
_ACCEPT, _REJECT = -1, -2


class NeighborPacket(Struct, frozen=True):
    """A parsed ARP or NDP packet.

    Attributes:
        op: REQUEST or REPLY.
        sender_mac: The sender's MAC address according to the payload.
        sender_ip: The requester's address or, in a reply, the address that is at `sender_mac`.
        target_ip: The address to resolve or, in a reply, the recipient.
        frame_mac: The source address in the Ethernet header.
        mark: Six bytes that identify requests from the nodes of one cluster. Other hosts send zeros or arbitrary data.
    """

    op: int
    sender_mac: bytes
    sender_ip: str
    target_ip: str
    frame_mac: bytes
    mark: bytes = UNMARKED


def build_request(mac: bytes, source: str, ip: str, to_mac: bytes | None = None, mark: bytes = UNMARKED) -> bytes:
    """Build a request for `ip` from the address `source`. It is broadcast unless `to_mac` is given."""
    return build_frame(REQUEST, mac, source, ip, to_mac or BROADCAST, mark)


def build_announcements(mac: bytes, ip: str, *, router: bool = False) -> list[bytes]:
    """Build a gratuitous ARP request and reply for `ip`, because some devices honor only one of the two."""
    return [build_frame(op, mac, ip, ip) for op in (REQUEST, REPLY)]


def build_frame(
    op: int, mac: bytes, sender: str, target: str, to_mac: bytes = BROADCAST, mark: bytes = UNMARKED
) -> bytes:
    """Build an ARP frame.

    In a reply, the target hardware address is `to_mac`. In a request, that field is unused (RFC 826) and carries
    `mark`.
    """
    target_mac = to_mac if op == REPLY else mark
    packed = _ARP.pack(
        to_mac, mac, ETHERTYPE, 1, 0x0800, 6, 4, op, mac, inet_aton(sender), target_mac, inet_aton(target)
    )
    return packed.ljust(_MIN_FRAME_BYTES, b"\0")


def parse_frame(frame: bytes) -> NeighborPacket | None:
    """Parse an ARP request or reply for IPv4 over Ethernet. Return None for anything else; never raise."""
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
    """Build a BPF filter for frames whose sender or target is in `ips`. With many, nearby addresses also pass."""
    return compile_bpf((), map(inet_aton, ips), (_SENDER_OFFSET, _TARGET_OFFSET))


def get_multicast_groups(ips: Collection[str]) -> frozenset[str]:
    """Return no multicast groups, because ARP requests are broadcast."""
    return frozenset()


def compile_bpf(
    byte_matches: Collection[tuple[int, bytes]], words: Iterable[bytes], word_offsets: Collection[int]
) -> bytes:
    """Compile a classic BPF program that accepts frames by their contents.

    Args:
        byte_matches: Pairs of an offset and the byte values allowed there. All pairs must match.
        words: 4-byte values, one of which must appear in the frame. If they form more than `_MAX_RANGES` ranges, some
            values between them are accepted too.
        word_offsets: The offsets at which such a value may appear.

    Returns:
        An array of struct sock_filter {u16 code, u8 jt, u8 jf, u32 k}, for SO_ATTACH_FILTER.
    """
    # Each entry is (opcode, target if true, target if false, operand). A target of None is the next instruction.
    program: list[tuple[int, int | None, int | None, int]] = []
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


def merge_ranges(numbers: Collection[int]) -> list[tuple[int, int]]:
    """Return (first, last) for each run of consecutive numbers, in order.

    If there are more than `_MAX_RANGES` runs, the closest ones are merged.
    """
    ordered = sorted(numbers)
    gaps = sorted(
        (low - high, index) for index, (high, low) in enumerate(itertools.pairwise(ordered), 1) if low - high > 1
    )
    cuts = [0, *sorted(index for _, index in gaps[-(_MAX_RANGES - 1) :]), len(ordered)]
    return [(ordered[begin], ordered[end - 1]) for begin, end in itertools.pairwise(cuts)] if ordered else []
