"""The heartbeat payload, wire version 2: an echo for each other node, and a report that is parsed when it is new.

Owns its layout. Invariant: as wire's; in the report's bytes nothing changes from heartbeat to heartbeat unless there is
news, and equal bytes give the same object, so that whoever receives it sees at a glance that there is none. What always
changes, or is short, stands before it. Must not know signatures.

The payload is one msgpack array (`_Payload`). An echo has 15 bytes, a group 16 in the report and 2 outside (the age of
its control's last answer), a service 10.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from functools import lru_cache
from typing import Annotated

import msgspec
from msgspec import Meta

from hbcore.links.codec import fields
from hbcore.links.codec.fields import (
    MAX_RELEASE,
    U32,
    U64,
    Long,
    Nonce,
    Number,
    Release,
    WireRule,
    cap,
    clean,
    fitting,
    group_in,
    rule_in,
    what_of,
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

_AGE_MAX_MS = 65504.0  # the largest half-precision number
# Where an echo's age begins; an age whose first byte is this or more is infinite, no number, or below 0.
_AGE_AT, _NO_AGE = 13, 0x7C
_FEW = 4  # so many echoes are read at once; of more only the one that is asked for (Frame.echo)
_GROUP = struct.Struct(">IIHHI")  # crc32 of its name, digest, its bits (fields.what_of), epoch (high, low)
REPORTS_KEPT = 64  # the last one of each node, and some while operators' rules are on their way


class _Payload(msgspec.Struct, array_like=True, forbid_unknown_fields=True, frozen=True, gc=False):
    node: Annotated[int, Meta(ge=0, le=255)]
    incarnation: Long
    generation: Long
    seq: Long
    nonce: Nonce
    reads: Annotated[int, Meta(ge=1, le=255)]
    echoes: Annotated[bytes, Meta(max_length=(MAX_NODES - 1) * PACKED_ECHO.size)]
    control_ages_ms: Annotated[bytes, Meta(max_length=MAX_GROUPS * 2)]
    report: Annotated[bytes, Meta(max_length=MAX_BYTES)]


class _Report(msgspec.Struct, array_like=True, forbid_unknown_fields=True, frozen=True, gc=False):
    mode: NodeMode
    config: Number
    rules_digest: Number
    release: Release
    deadtime_ms: Number
    grace_ms: Number
    groups: Annotated[bytes, Meta(max_length=MAX_GROUPS * _GROUP.size)]
    services: Annotated[bytes, Meta(max_length=MAX_MACS * fields.INTERFACE_SIZE)]
    rules: Annotated[tuple[WireRule, ...], Meta(max_length=MAX_OVERRIDES)]
    alarm_flags: Annotated[int, Meta(ge=0, le=MAX_ALARM_FLAGS)]


_pack = msgspec.msgpack.Encoder().encode
_unpack = msgspec.msgpack.Decoder(_Payload).decode
_unpack_report = msgspec.msgpack.Decoder(_Report).decode


def write(beat: Heartbeat) -> Iterator[bytes]:
    """The beat's payloads, from the one with all rules to that without any."""
    frame, ages = beat.header, beat.ping_ages_ms
    assert len(ages) == len(beat.report.groups) <= MAX_GROUPS and 0 < frame.nonce <= U64, "a beat out of bounds"
    echoes = b"".join(map(_echo_out, frame.echoes))
    for rules in fitting(beat.report.overrides, frame.seq):
        report = _report_out(beat.report, rules)
        yield _pack(
            _Payload(
                frame.node,
                *frame.incarnation_key[:2],
                frame.seq,
                frame.nonce,
                frame.max_version,
                echoes,
                _ages_out(ages),
                report,
            )
        )


def read(payload: bytes, cluster: bytes) -> Heartbeat:
    """Raises ValueError where it is undecodable or out of bounds."""
    p = _unpack(payload)
    if p.nonce > U64 or len(p.echoes) % PACKED_ECHO.size:
        raise ValueError
    if max(p.echoes[_AGE_AT :: PACKED_ECHO.size], default=0) >= _NO_AGE:
        raise ValueError
    many = p.echoes if len(p.echoes) > _FEW * PACKED_ECHO.size else b""
    echoes = () if many else tuple(decode_echo(*one) for one in PACKED_ECHO.iter_unpack(p.echoes))
    if not all(echo.nonce for echo in echoes):
        raise ValueError
    report = _report_in(p.report)
    if len(p.control_ages_ms) != 2 * len(report.groups):
        raise ValueError
    ages = struct.unpack(f">{len(report.groups)}H", p.control_ages_ms)
    frame = HeartbeatHeader(cluster, p.node, p.incarnation, p.generation, p.seq, p.nonce, echoes, p.reads, many)
    return Heartbeat(frame, report, ages)


def _ages_out(ages_ms: tuple[int, ...]) -> bytes:
    return struct.pack(f">{len(ages_ms)}H", *ages_ms)


def _echo_out(echo: Echo) -> bytes:
    return PACKED_ECHO.pack(echo.node, echo.nonce, echo.seq & U32, min(_AGE_MAX_MS, echo.age_us / 1000))


@lru_cache(REPORTS_KEPT)
def _report_out(report: NodeReport, rules: tuple[WireRule, ...]) -> bytes:
    return _pack(
        _Report(
            mode=report.mode,
            config=report.config_digest,
            rules_digest=report.overrides_digest,
            release=clean(report.release, MAX_RELEASE),
            deadtime_ms=cap(report.deadtime_ms, U32),
            grace_ms=cap(report.grace_ms, U32),
            groups=b"".join(map(_group_out, report.groups)),
            services=fields.pack_interfaces(report.interfaces[:MAX_MACS]),
            rules=rules,
            alarm_flags=report.alarm_flags,
        )
    )


def _group_out(word: GroupReport) -> bytes:
    epoch = fields.pack_epoch(word)
    return _GROUP.pack(word.group, word.digest, what_of(word), epoch >> 32, epoch & U32)


@lru_cache(REPORTS_KEPT)
def _report_in(data: bytes) -> NodeReport:
    r = _unpack_report(data)
    if len(r.groups) % _GROUP.size:
        raise ValueError
    groups = _GROUP.iter_unpack(r.groups)
    return NodeReport(
        mode=r.mode,
        config_digest=r.config,
        overrides_digest=r.rules_digest,
        release=r.release,
        deadtime_ms=r.deadtime_ms,
        grace_ms=r.grace_ms,
        groups=tuple(group_in(name, digest, what, high << 32 | low) for name, digest, what, high, low in groups),
        interfaces=fields.unpack_interfaces(r.services),
        overrides=tuple(map(rule_in, r.rules)),
        alarm_flags=r.alarm_flags,
    )
