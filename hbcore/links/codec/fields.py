"""Field encodings shared by the heartbeat payloads: bounded values, group state bits, overrides and service interfaces.

Decoding returns values within the limits of `hbcore.model.heartbeat` or raises ValueError. A service interface is a
10-byte record, and an IPv6 address takes several. A decoded interface has a unicast MAC address, and either a complete
IP address or none.
"""

from __future__ import annotations

import re
import struct
import zlib
from collections.abc import Iterator, Sequence
from socket import AF_INET, AF_INET6, inet_ntop, inet_pton
from typing import Annotated

import msgspec
from msgspec import Meta

from hbcore.model.config import ConfigVersion
from hbcore.model.heartbeat import (
    MAX_CONFIG_VERSION,
    MAX_MACS,
    MAX_NAME,
    MAX_NODES,
    MAX_OVERRIDES,
    MAX_REASON,
    NAME_PATTERN,
    UNSAFE_CHARS,
    Connectivity,
    GroupReport,
    GroupRunState,
    InterfaceInfo,
    NodeReport,
    OwnershipState,
    Proposal,
    is_valid_name,
)
from hbcore.model.override import KINDS, Override, OverrideBase, Procedure, Tombstone

U16, U32, U48, U63, U64 = (2**bits - 1 for bits in (16, 32, 48, 63, 64))
MAX_RELEASE_CHARS = 24
_MAX_UNIX_S = 253402300799  # the end of the year 9999, which is the limit of `datetime`

_SAFE_TEXT_PATTERN = rf"\A[^{UNSAFE_CHARS}]*\Z"
_UNSAFE_CHAR = re.compile(f"[{UNSAFE_CHARS}]")

Uint32 = Annotated[int, Meta(ge=0, le=U32)]
Uint63 = Annotated[int, Meta(ge=0, le=U63)]
Nonce = Annotated[int, Meta(ge=1)]  # 0 means that nothing was received yet; msgpack itself limits it to 2**64 - 1
_UnixSeconds = Annotated[int, Meta(ge=0, le=_MAX_UNIX_S)]
_Name = Annotated[str, Meta(max_length=MAX_NAME, pattern=NAME_PATTERN)]
_Subject = Annotated[str, Meta(min_length=1, max_length=MAX_NAME, pattern=NAME_PATTERN)]
_Author = Annotated[str, Meta(max_length=MAX_NAME, pattern=_SAFE_TEXT_PATTERN)]
_Reason = Annotated[str, Meta(max_length=MAX_REASON, pattern=_SAFE_TEXT_PATTERN)]
Release = Annotated[str, Meta(max_length=MAX_RELEASE_CHARS, pattern=_SAFE_TEXT_PATTERN)]

# Masks for the result of `pack_group_bits`.
_OWNERSHIP, _CONNECTIVITY, _STATE, _FAILED, _READY, _VOTE, _ARMED = (
    0x0003,
    0x000C,
    0x0070,
    0x0080,
    0x0100,
    0x7E00,
    0x8000,
)
_STAYS_UP = 7  # the value of the state field for STARTING with `GroupReport.stays_up`
# The low bits of the result of `pack_epoch`. They are not the high bits, because a serial link sends it as a varint.
_LOCATED, _UNHEALTHY, _FROZEN, _UNCHECKED = 0x1, 0x2, 0x4, 0x8
_REPLICAS_PROTECTED, _REPLICAS_BLOCKED, _REPLICAS_CONNECTED = 0x10, 0x20, 0x40
_STRAY, _UNRESOLVED = 0x80, 0x100
_HOLDERS_SILENT = 0x200
_EPOCH_SHIFT = 10
# These are rarely set, so as the highest bits they do not lengthen the usual varint.
_FAULTY = 1 << 47
_HOME_UNSAVED = 1 << 46
_IN_OUTAGE = 1 << 45
_MAX_EPOCH = (_IN_OUTAGE - 1) >> _EPOCH_SHIFT

# The low bits of the number from `pack_config_version`.
_HAS_PROPOSAL, _PROPOSAL_READY = 0x1, 0x2
_VERSION_SHIFT = 2
_HANDING_OVER = 1 << 31  # rarely set, so as the highest bit it does not lengthen a serial link's usual varint

_INTERFACE = struct.Struct(">6s4s")  # MAC, IPv4 address; 0.0.0.0 = none
INTERFACE_BYTES = _INTERFACE.size
_NO_IP = bytes(4)
# The first bytes of the four records that hold an IPv6 address. They have the group bit set, unlike a unicast MAC.
_IPV6_MARKERS = b"\x03\x07\x0b\x0f"
_IPV6_CHUNK_BYTES = 5  # address bytes per record


_KindTag = Annotated[str, Meta(pattern=rf"\A({'|'.join(KINDS)})\Z")]
# The fields of each kind that not all overrides have.
_OWN_FIELDS = {
    tag: tuple(name for name in kind.__struct_fields__ if name not in OverrideBase.__struct_fields__)
    for tag, kind in KINDS.items()
}
_OwnValues = Annotated[tuple[_Name | Uint63 | bool, ...], Meta(max_length=max(map(len, _OWN_FIELDS.values())))]


class WireOverride(msgspec.Struct, array_like=True, forbid_unknown_fields=True, frozen=True, gc=False):
    """An `Override` as sent in heartbeats, with the limits that msgspec enforces while decoding."""

    tag: _KindTag
    subject: _Subject
    values: _OwnValues | None  # those of `_OWN_FIELDS`; None for a tombstone
    version: Uint63
    at_s: _UnixSeconds
    expires_s: _UnixSeconds
    by: _Author
    by_node: _Name
    reason: _Reason
    procedure: Procedure


def clamp(value: int, maximum: int) -> int:
    """Limit `value` to the range 0..maximum."""
    return max(0, min(value, maximum))


def sanitize_text(text: str, max_chars: int) -> str:
    """Replace characters that are unsafe for a terminal with "?", and truncate to `max_chars`."""
    return _UNSAFE_CHAR.sub("?", text)[:max_chars]


def is_valid_release(release: str) -> bool:
    """True if a product version is within the length limit and safe to print on a terminal."""
    return len(release) <= MAX_RELEASE_CHARS and not _UNSAFE_CHAR.search(release)


def pack_group_bits(report: GroupReport) -> int:
    """Pack a group's ownership, connectivity, run state, flags and vote into 16 bits."""
    state = _STAYS_UP if report.stays_up else report.state
    bits = report.ownership | report.connectivity << 2 | state << 4 | _FAILED * report.failed | _READY * report.ready
    return bits | report.vote << 9 | _ARMED * report.armed


def pack_epoch(report: GroupReport) -> int:
    """Pack a group's ownership epoch and the flags that do not fit into `pack_group_bits` into 48 bits."""
    flags = _LOCATED * report.located | _UNHEALTHY * report.unhealthy | _FROZEN * report.frozen
    flags |= _UNCHECKED * report.unchecked | _REPLICAS_PROTECTED * report.replicas_protected
    flags |= _REPLICAS_BLOCKED * report.replicas_blocked
    flags |= _REPLICAS_CONNECTED * report.replicas_connected
    flags |= _STRAY * report.stray | _UNRESOLVED * report.unresolved
    flags |= _HOLDERS_SILENT * report.holders_silent | _FAULTY * report.faulty
    flags |= _HOME_UNSAVED * report.home_unsaved | _IN_OUTAGE * report.in_outage
    return clamp(report.epoch, _MAX_EPOCH) << _EPOCH_SHIFT | flags


def pack_config_version(report: NodeReport) -> tuple[int, bytes]:
    """Return the version's number and three flags in 32 bits, and the digests of the version and the proposal."""
    bits = clamp(report.config_version.number, MAX_CONFIG_VERSION) << _VERSION_SHIFT
    bits |= _HANDING_OVER * report.is_handing_over
    digests = report.config_version.digest.to_bytes(4, "big")
    if report.proposal.digest:
        bits |= _HAS_PROPOSAL | _PROPOSAL_READY * report.proposal.is_ready
        digests += report.proposal.digest.to_bytes(4, "big")
    return bits, digests


def count_digest_bytes(bits: int) -> int:
    """Return the length of the digests that belong to a number from `pack_config_version`."""
    return 8 if bits & _HAS_PROPOSAL else 4


def is_handing_over(bits: int) -> bool:
    """Decode `NodeReport.is_handing_over` from a number from `pack_config_version`."""
    return bool(bits & _HANDING_OVER)


def decode_config_version(bits: int, digests: bytes) -> tuple[ConfigVersion, Proposal]:
    """Decode the result of `pack_config_version`. Raise ValueError if the digests have the wrong length."""
    if len(digests) != count_digest_bytes(bits):
        raise ValueError
    version = ConfigVersion((bits >> _VERSION_SHIFT) & MAX_CONFIG_VERSION, int.from_bytes(digests[:4], "big"))
    proposed = int.from_bytes(digests[4:], "big")
    return version, Proposal(proposed, bool(proposed and bits & _PROPOSAL_READY))


def iter_override_subsets(overrides: tuple[Override, ...], seq: int) -> Iterator[tuple[WireOverride, ...]]:
    """Yield progressively smaller subsets of the overrides (standby, pins and so on), ending with an empty one.

    The caller sends the first that fits into a heartbeat. The order rotates with `seq`, so that every override is sent
    eventually even if they never fit together. The last non-empty subset is a single override without its reason.
    """
    if not overrides:
        yield ()
        return
    encoded = tuple(map(encode_override, overrides[:MAX_OVERRIDES]))
    rotation = zlib.crc32(seq.to_bytes(8, "big")) % len(encoded)
    encoded = encoded[rotation:] + encoded[:rotation]
    yield from (encoded[:count] for count in range(len(encoded), 0, -1))
    yield (msgspec.structs.replace(encoded[0], reason=""),)
    yield ()


def encode_override(override: Override) -> WireOverride:
    """Convert an override to its wire form, clamping its times and sanitizing its free text."""
    tag = override.kind.get_tag()
    values = None if isinstance(override, Tombstone) else tuple(getattr(override, name) for name in _OWN_FIELDS[tag])
    names = (value for value in (override.by_node, *(values or ())) if isinstance(value, str) and value)
    assert is_valid_name(override.subject) and all(map(is_valid_name, names)), "invalid name"
    return WireOverride(
        tag=tag,
        subject=override.subject,
        values=values,
        version=override.version,
        at_s=clamp(override.at_s, _MAX_UNIX_S),
        expires_s=clamp(override.expires_s, _MAX_UNIX_S),
        by=sanitize_text(override.by, MAX_NAME),
        by_node=override.by_node,
        reason=sanitize_text(override.reason, MAX_REASON),
        procedure=override.procedure,
    )


def decode_group(group: int, digest: int, bits: int, packed_epoch: int) -> GroupReport:
    """Decode a group report from the results of `pack_group_bits` and `pack_epoch`.

    Raises:
        ValueError: The vote is out of range.
    """
    vote = (bits & _VOTE) >> 9
    if vote > MAX_NODES:
        raise ValueError
    state = (bits & _STATE) >> 4
    return GroupReport(
        group=group,
        ownership=OwnershipState(bits & _OWNERSHIP),
        epoch=(packed_epoch >> _EPOCH_SHIFT) & _MAX_EPOCH,
        digest=digest,
        failed=bool(bits & _FAILED),
        state=GroupRunState.STARTING if state == _STAYS_UP else GroupRunState(state),
        stays_up=state == _STAYS_UP,
        ready=bool(bits & _READY),
        connectivity=Connectivity((bits & _CONNECTIVITY) >> 2),
        vote=vote,
        armed=bool(bits & _ARMED),
        located=bool(packed_epoch & _LOCATED),
        unhealthy=bool(packed_epoch & _UNHEALTHY),
        frozen=bool(packed_epoch & _FROZEN),
        unchecked=bool(packed_epoch & _UNCHECKED),
        replicas_protected=bool(packed_epoch & _REPLICAS_PROTECTED),
        replicas_blocked=bool(packed_epoch & _REPLICAS_BLOCKED),
        replicas_connected=bool(packed_epoch & _REPLICAS_CONNECTED),
        stray=bool(packed_epoch & _STRAY),
        unresolved=bool(packed_epoch & _UNRESOLVED),
        holders_silent=bool(packed_epoch & _HOLDERS_SILENT),
        faulty=bool(packed_epoch & _FAULTY),
        home_unsaved=bool(packed_epoch & _HOME_UNSAVED),
        in_outage=bool(packed_epoch & _IN_OUTAGE),
    )


def decode_override(override: WireOverride) -> Override:
    """Convert an override from its wire form. Raise ValueError if its values do not match the fields of its kind."""
    common = {name: getattr(override, name) for name in OverrideBase.__struct_fields__}
    if override.values is None:
        return Tombstone(removed_tag=override.tag, **common)
    own = dict(zip(_OWN_FIELDS[override.tag], override.values, strict=True))
    return msgspec.convert(common | own, KINDS[override.tag])


def pack_interfaces(interfaces: Sequence[InterfaceInfo]) -> bytes:
    """Encode service interfaces as at most MAX_MACS records.

    An IPv6 base address needs four extra records. If they do not fit, its interface is sent without an address.
    """
    assert all(len(s.mac) == 6 and not s.mac[0] & 1 for s in interfaces), "an interface must have a unicast MAC"
    free_records = MAX_MACS - len(interfaces)
    records = []
    for interface in interfaces:
        ipv6 = ":" in interface.ip
        records.append(
            _INTERFACE.pack(interface.mac, _NO_IP if ipv6 or not interface.ip else inet_pton(AF_INET, interface.ip))
        )
        if ipv6 and free_records >= len(_IPV6_MARKERS):
            free_records -= len(_IPV6_MARKERS)
            records += _pack_ipv6(interface.ip)
    return b"".join(records)


def _pack_ipv6(ip: str) -> list[bytes]:
    """Encode an IPv6 address as four records that follow its interface. The MAC's group bit marks them."""
    padded = inet_pton(AF_INET6, ip).ljust(len(_IPV6_MARKERS) * _IPV6_CHUNK_BYTES, b"\0")
    chunks = [padded[offset : offset + _IPV6_CHUNK_BYTES] for offset in range(0, len(padded), _IPV6_CHUNK_BYTES)]
    return [
        _INTERFACE.pack(bytes([marker]) + chunk, _NO_IP) for marker, chunk in zip(_IPV6_MARKERS, chunks, strict=True)
    ]


def unpack_interfaces(data: bytes) -> tuple[InterfaceInfo, ...]:
    """Decode the result of `pack_interfaces`.

    Raises:
        ValueError: A record is truncated or has a multicast MAC address, or the records of an IPv6 address are
            malformed or do not follow an interface.
    """
    if len(data) % INTERFACE_BYTES:
        raise ValueError
    interfaces: list[InterfaceInfo] = []
    ipv6_bytes = b""
    for mac, ip in _INTERFACE.iter_unpack(data):
        if mac[0] & 1:
            if (
                ip != _NO_IP
                or not interfaces
                or interfaces[-1].ip
                or mac[0] != _IPV6_MARKERS[len(ipv6_bytes) // _IPV6_CHUNK_BYTES]
            ):
                raise ValueError
            ipv6_bytes += mac[1:]
            if len(ipv6_bytes) == len(_IPV6_MARKERS) * _IPV6_CHUNK_BYTES:
                if any(ipv6_bytes[16:]):
                    raise ValueError
                interfaces[-1] = InterfaceInfo(interfaces[-1].mac, inet_ntop(AF_INET6, ipv6_bytes[:16]))
                ipv6_bytes = b""
        elif ipv6_bytes:
            raise ValueError
        else:
            interfaces.append(InterfaceInfo(mac, "" if ip == _NO_IP else inet_ntop(AF_INET, ip)))
    if ipv6_bytes:
        raise ValueError
    return tuple(interfaces)
