"""The payload of a UDP heartbeat: the sender's state report and one echo (acknowledgment) per peer.

The payload is one msgpack array (`_HeartbeatPayload`). Fields that are short or change with every heartbeat come first.
The report is nested as bytes, which change only when the sender's state does. Decoded reports are cached, so equal
bytes yield the same object and the receiver can detect an unchanged report cheaply. A field with a default may be
appended to the report within a wire version, because the decoder ignores elements that it does not know.

An echo takes 15 bytes and a service interface 10. A group takes 16 bytes in the report, and 2 outside it for the age of
the last reply from its ping target.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from functools import lru_cache
from itertools import starmap
from typing import Annotated

import msgspec
from msgspec import Meta

from hbcore.links.codec import fields
from hbcore.links.codec.fields import (
    MAX_RELEASE_CHARS,
    U32,
    U64,
    Nonce,
    Release,
    Uint32,
    Uint63,
    WireOverride,
    clamp,
    decode_group,
    decode_override,
    iter_override_subsets,
    pack_group_bits,
    sanitize_text,
)
from hbcore.model.heartbeat import (
    MAX_ALARM_FLAGS,
    MAX_BYTES,
    MAX_GROUPS,
    MAX_MACS,
    MAX_NODES,
    MAX_OVERRIDES,
    PACKED_ECHO,
    Echo,
    GroupReport,
    Heartbeat,
    HeartbeatHeader,
    NodeMode,
    NodeReport,
    decode_echo,
)

_MAX_AGE_MS = 65504.0  # the largest finite half-precision float
# The offset of the age in a packed echo. If its first byte is 0x7C or higher, the age is infinite, NaN or negative.
_AGE_OFFSET, _INVALID_AGE_BYTE = 13, 0x7C
_MAX_EAGER_ECHOES = 4  # with more echoes, each is decoded on demand (`HeartbeatHeader.find_echo`)
_GROUP = struct.Struct(">IIHHI")  # CRC-32 of the name, digest, `pack_group_bits`, `pack_epoch` (high, low)
REPORT_CACHE_SIZE = 64  # the latest report of each node, plus variants while overrides are being replicated


class _HeartbeatPayload(msgspec.Struct, array_like=True, forbid_unknown_fields=True, frozen=True, gc=False):
    node: Annotated[int, Meta(ge=0, le=255)]
    incarnation: Uint63
    generation: Uint63
    seq: Uint63
    nonce: Nonce
    max_version: Annotated[int, Meta(ge=1, le=255)]
    echoes: Annotated[bytes, Meta(max_length=(MAX_NODES - 1) * PACKED_ECHO.size)]
    ping_ages_ms: Annotated[bytes, Meta(max_length=MAX_GROUPS * 2)]
    report: Annotated[bytes, Meta(max_length=MAX_BYTES)]


class _ReportPayload(msgspec.Struct, array_like=True, frozen=True, gc=False):
    mode: NodeMode
    config_digest: Uint32
    overrides_digest: Uint32
    release: Release
    deadtime_ms: Uint32
    grace_ms: Uint32
    fence_delay_ms: Uint32
    groups: Annotated[bytes, Meta(max_length=MAX_GROUPS * _GROUP.size)]
    interfaces: Annotated[bytes, Meta(max_length=MAX_MACS * fields.INTERFACE_BYTES)]
    overrides: Annotated[tuple[WireOverride, ...], Meta(max_length=MAX_OVERRIDES)]
    alarm_flags: Annotated[int, Meta(ge=0, le=MAX_ALARM_FLAGS)]
    config_version: Annotated[bytes, Meta(max_length=12)]  # `pack_config_version`
    departures: Uint32
    deaf_node: Annotated[int, Meta(ge=0, le=MAX_NODES)] = 0


_pack = msgspec.msgpack.Encoder().encode
_unpack = msgspec.msgpack.Decoder(_HeartbeatPayload).decode
_unpack_report = msgspec.msgpack.Decoder(_ReportPayload).decode


def encode_candidates(heartbeat: Heartbeat) -> Iterator[bytes]:
    """Yield progressively smaller payloads for a heartbeat, each with fewer overrides (standby, pins and so on).

    The caller sends the first that fits into a datagram.
    """
    header = heartbeat.header
    ages = heartbeat.ping_ages_ms
    assert len(ages) == len(heartbeat.report.groups) <= MAX_GROUPS and 0 < header.nonce <= U64, (
        "heartbeat field out of range"
    )
    echoes = b"".join(map(_encode_echo, header.echoes))
    for overrides in iter_override_subsets(heartbeat.report.overrides, header.seq):
        report = _encode_report(heartbeat.report, overrides)
        yield _pack(
            _HeartbeatPayload(
                header.node,
                header.incarnation,
                header.generation,
                header.seq,
                header.nonce,
                header.max_version,
                echoes,
                _encode_ages(ages),
                report,
            )
        )


def decode(payload: bytes, cluster: bytes) -> Heartbeat:
    """Decode the payload of a verified datagram from the cluster with ID `cluster`.

    Raises:
        ValueError: The payload is malformed, or a field is out of bounds.
    """
    wire = _unpack(payload)
    if wire.nonce > U64 or len(wire.echoes) % PACKED_ECHO.size:
        raise ValueError
    if max(wire.echoes[_AGE_OFFSET :: PACKED_ECHO.size], default=0) >= _INVALID_AGE_BYTE:
        raise ValueError
    packed_echoes = wire.echoes if len(wire.echoes) > _MAX_EAGER_ECHOES * PACKED_ECHO.size else b""
    echoes = () if packed_echoes else tuple(starmap(decode_echo, PACKED_ECHO.iter_unpack(wire.echoes)))
    for echo in echoes:
        if not echo.nonce:
            raise ValueError
    report = _decode_report(wire.report)
    if len(wire.ping_ages_ms) != 2 * len(report.groups):
        raise ValueError
    ages = struct.unpack(f">{len(report.groups)}H", wire.ping_ages_ms)
    header = HeartbeatHeader(
        cluster,
        wire.node,
        wire.incarnation,
        wire.generation,
        wire.seq,
        wire.nonce,
        echoes,
        wire.max_version,
        packed_echoes,
    )
    return Heartbeat(header, report, ages)


def _encode_ages(ages_ms: tuple[int, ...]) -> bytes:
    return struct.pack(f">{len(ages_ms)}H", *ages_ms)


def _encode_echo(echo: Echo) -> bytes:
    return PACKED_ECHO.pack(echo.node, echo.nonce, echo.seq & U32, min(_MAX_AGE_MS, echo.age_us / 1000))


@lru_cache(REPORT_CACHE_SIZE)
def _encode_report(report: NodeReport, overrides: tuple[WireOverride, ...]) -> bytes:
    version_bits, digests = fields.pack_config_version(report)
    payload = _ReportPayload(
        mode=report.mode,
        config_digest=report.config_digest,
        overrides_digest=report.overrides_digest,
        release=sanitize_text(report.release, MAX_RELEASE_CHARS),
        deadtime_ms=clamp(report.deadtime_ms, U32),
        grace_ms=clamp(report.grace_ms, U32),
        fence_delay_ms=clamp(report.fence_delay_ms, U32),
        groups=b"".join(map(_encode_group, report.groups)),
        interfaces=fields.pack_interfaces(report.interfaces[:MAX_MACS]),
        overrides=overrides,
        alarm_flags=report.alarm_flags,
        config_version=version_bits.to_bytes(4, "big") + digests,
        departures=report.departures,
        deaf_node=report.deaf_node,
    )
    # The largest heartbeat of a pair has no room for the last field, and never needs it.
    return _pack(payload if report.deaf_node else msgspec.structs.astuple(payload)[:-1])


def _encode_group(report: GroupReport) -> bytes:
    epoch = fields.pack_epoch(report)
    return _GROUP.pack(report.group, report.digest, pack_group_bits(report), epoch >> 32, epoch & U32)


@lru_cache(REPORT_CACHE_SIZE)
def _decode_report(data: bytes) -> NodeReport:
    wire = _unpack_report(data)
    if len(wire.groups) % _GROUP.size:
        raise ValueError
    groups = _GROUP.iter_unpack(wire.groups)
    version_bits = int.from_bytes(wire.config_version[:4], "big")
    config_version, proposal = fields.decode_config_version(version_bits, wire.config_version[4:])
    return NodeReport(
        mode=wire.mode,
        config_digest=wire.config_digest,
        overrides_digest=wire.overrides_digest,
        release=wire.release,
        deadtime_ms=wire.deadtime_ms,
        grace_ms=wire.grace_ms,
        fence_delay_ms=wire.fence_delay_ms,
        groups=tuple(decode_group(name, digest, bits, high << 32 | low) for name, digest, bits, high, low in groups),
        interfaces=fields.unpack_interfaces(wire.interfaces),
        overrides=tuple(map(decode_override, wire.overrides)),
        alarm_flags=wire.alarm_flags,
        config_version=config_version,
        proposal=proposal,
        departures=wire.departures,
        deaf_node=wire.deaf_node,
        is_handing_over=fields.is_handing_over(version_bits),
    )
