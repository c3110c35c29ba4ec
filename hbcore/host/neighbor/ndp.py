"""Encode and parse IPv6 neighbor solicitations and advertisements over Ethernet (RFC 4861).

This is the IPv6 counterpart of `arp_frames`. There is no I/O here.
"""

from __future__ import annotations

import struct
from collections.abc import Collection
from socket import AF_INET6, inet_ntop, inet_pton

from hbcore.host.neighbor.arp_frames import REPLY, REQUEST, UNMARKED, NeighborPacket, compile_bpf

ETHERTYPE = 0x86DD
UNSPECIFIED_IP = "::"
ALL_NODES = UNSPECIFIED_REPLY_IP = "ff02::1"

_ICMP, _HOP_LIMIT = 58, 255  # a hop limit of 255 proves that no router forwarded the packet
_SOLICIT, _ADVERTISE = 135, 136
_ROUTER, _SOLICITED, _OVERRIDE = 0x80, 0x40, 0x20
_LINK_ADDRESS_OPTIONS = {_SOLICIT: 1, _ADVERTISE: 2}  # source and target link-layer address
_MARK_OPTION = 253  # experimental option (RFC 4727, 6); receivers ignore unknown options (RFC 4861, 4.6)
_ETHERNET = struct.Struct("!6s6sH")
_IP = struct.Struct("!IHBB16s16s")
_ND = struct.Struct("!BBHI16s")
_VERSION = 6 << 28
_NEXT_HEADER_OFFSET, _SENDER_OFFSET, _TYPE_OFFSET, _TARGET_OFFSET = 20, 22, 54, 62
_SOLICITED_NODE = inet_pton(AF_INET6, "ff02::1:ff00:0")[:13]


def build_request(mac: bytes, source: str, ip: str, to_mac: bytes | None = None, mark: bytes = UNMARKED) -> bytes:
    """Build a neighbor solicitation for `ip`, addressed to its solicited-node group or to `to_mac`.

    With UNSPECIFIED_IP as `source`, it has the form used by a host that has no address yet.
    """
    unicast = to_mac is not None and source != UNSPECIFIED_IP
    return _build_frame(_SOLICIT, 0, mac, source, ip, ip if unicast else _get_solicited_node_group(ip), to_mac, mark)


def build_announcements(mac: bytes, ip: str, *, router: bool = False) -> list[bytes]:
    """Build an unsolicited advertisement for `ip` that overrides the neighbors' cache entries."""
    return [build_advertisement(mac, ip, router=router)]


def build_advertisement(
    mac: bytes, ip: str, destination: str = ALL_NODES, to_mac: bytes | None = None, *, router: bool = False
) -> bytes:
    """Build a neighbor advertisement for `ip`, addressed to all nodes or, as a reply, to `destination`."""
    flags = _OVERRIDE | (_ROUTER if router else 0) | (_SOLICITED if destination != ALL_NODES else 0)
    return _build_frame(_ADVERTISE, flags, mac, ip, ip, destination, to_mac)


def parse_frame(frame: bytes) -> NeighborPacket | None:
    """Parse a neighbor solicitation or advertisement. Return None for anything else; never raise.

    A packet with a hop limit other than 255, a wrong checksum or a malformed option also yields None.
    """
    ip_offset = _ETHERNET.size
    nd_offset = _ETHERNET.size + _IP.size
    if len(frame) < nd_offset + _ND.size:
        return None
    _, frame_mac, ethertype = _ETHERNET.unpack_from(frame)
    version, length, next_header, hop_limit, source, destination = _IP.unpack_from(frame, ip_offset)
    body = frame[nd_offset : nd_offset + length]
    if (ethertype, version >> 28, next_header, hop_limit) != (ETHERTYPE, 6, _ICMP, _HOP_LIMIT):
        return None
    if len(body) < max(length, _ND.size) or _compute_checksum(source, destination, body):
        return None
    kind, code, _, _, nd_target = _ND.unpack_from(body)
    mac = _find_option(body, _LINK_ADDRESS_OPTIONS.get(kind, 0))
    if kind not in _LINK_ADDRESS_OPTIONS or code or nd_target[0] == 0xFF or mac is None:
        return None
    target_ip = inet_ntop(AF_INET6, nd_target)
    if kind == _SOLICIT:
        mark = _find_option(body, _MARK_OPTION) or UNMARKED
        return NeighborPacket(REQUEST, mac or frame_mac, inet_ntop(AF_INET6, source), target_ip, frame_mac, mark)
    return NeighborPacket(REPLY, mac or frame_mac, target_ip, inet_ntop(AF_INET6, destination), frame_mac)


def build_filter(ips: Collection[str]) -> bytes:
    """Build a BPF filter for frames whose source or target may be in `ips`. It compares only the last 32 bits."""
    words = [inet_pton(AF_INET6, ip)[12:] for ip in ips]
    byte_matches = ((_NEXT_HEADER_OFFSET, bytes([_ICMP])), (_TYPE_OFFSET, bytes(_LINK_ADDRESS_OPTIONS)))
    return compile_bpf(byte_matches, words, (_SENDER_OFFSET + 12, _TARGET_OFFSET + 12))


def get_multicast_groups(ips: Collection[str]) -> frozenset[str]:
    """Return the multicast groups that receive solicitations for these addresses."""
    return frozenset(map(_get_solicited_node_group, ips))


def _get_solicited_node_group(ip: str) -> str:
    return inet_ntop(AF_INET6, _SOLICITED_NODE + inet_pton(AF_INET6, ip)[13:])


def _build_frame(
    kind: int,
    flags: int,
    mac: bytes,
    source: str,
    nd_target: str,
    destination: str,
    to_mac: bytes | None,
    mark: bytes = UNMARKED,
) -> bytes:
    sender, receiver = inet_pton(AF_INET6, source), inet_pton(AF_INET6, destination)
    option = b"" if source == UNSPECIFIED_IP else bytes([_LINK_ADDRESS_OPTIONS[kind], 1]) + mac
    option += b"" if mark == UNMARKED else bytes([_MARK_OPTION, 1]) + mark
    rest = struct.pack("!I16s", flags << 24, inet_pton(AF_INET6, nd_target)) + option
    unchecksummed = struct.pack("!BBH", kind, 0, 0) + rest
    body = struct.pack("!BBH", kind, 0, _compute_checksum(sender, receiver, unchecksummed)) + rest
    ethernet = _ETHERNET.pack(to_mac or b"\x33\x33" + receiver[12:], mac, ETHERTYPE)
    return ethernet + _IP.pack(_VERSION, len(body), _ICMP, _HOP_LIMIT, sender, receiver) + body


def _compute_checksum(source: bytes, destination: bytes, body: bytes) -> int:
    """Return the ICMPv6 checksum, including the pseudo-header. It is 0 if `body` contains a correct checksum."""
    data = source + destination + struct.pack("!II", len(body), _ICMP) + body + b"\0" * (len(body) % 2)
    total: int = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF


def _find_option(body: bytes, kind: int) -> bytes | None:
    """Return the 6-byte value of an option, b"" if it is missing, or None if the options are malformed."""
    offset = _ND.size
    value = b""
    while offset < len(body):
        if offset + 8 > len(body) or not body[offset + 1]:
            return None
        if body[offset] == kind and body[offset + 1] == 1:
            value = body[offset + 2 : offset + 8]
        offset += body[offset + 1] * 8
    return value if offset == len(body) else None
