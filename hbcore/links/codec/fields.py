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
from enum import StrEnum
from socket import AF_INET, AF_INET6, inet_ntop, inet_pton
from typing import Annotated

import msgspec
from msgspec import Meta

from hbcore.model.heartbeat import (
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
    Override,
    OwnershipState,
    is_valid_name,
)

U16, U32, U48, U63, U64 = (2**bits - 1 for bits in (16, 32, 48, 63, 64))
MAX_RELEASE = 24
_LAST_SECOND = 253402300799  # end of the year 9999: the last that datetime can show

_PLAIN = rf"\A[^{UNSAFE_CHARS}]*\Z"
_hidden = re.compile(f"[{UNSAFE_CHARS}]")

Number = Annotated[int, Meta(ge=0, le=U32)]
Long = Annotated[int, Meta(ge=0, le=U63)]
Nonce = Annotated[int, Meta(ge=1)]  # 0 means "never heard"; msgpack itself ends at 2**64 - 1
_Second = Annotated[int, Meta(ge=0, le=_LAST_SECOND)]
_Name = Annotated[str, Meta(max_length=MAX_NAME, pattern=NAME_PATTERN)]
_Subject = Annotated[str, Meta(min_length=1, max_length=MAX_NAME, pattern=NAME_PATTERN)]
_By = Annotated[str, Meta(max_length=MAX_NAME, pattern=_PLAIN)]
_Reason = Annotated[str, Meta(max_length=MAX_REASON, pattern=_PLAIN)]
Release = Annotated[str, Meta(max_length=MAX_RELEASE, pattern=_PLAIN)]

# What a group's word says in bits
_STAND, _CONTROL, _STATE, _FAILED, _READY, _VOTE, _ARMED = 0x0003, 0x000C, 0x0070, 0x0080, 0x0100, 0x7E00, 0x8000
_LOCATED = 1 << 47  # in the epoch field

_SERVICE = struct.Struct(">6s4s")  # MAC, IPv4 address; 0.0.0.0 = none
INTERFACE_SIZE = _SERVICE.size
_NO_IP = bytes(4)
_SIX = b"\x03\x07\x0b\x0f"  # first bytes of four records that spell an IPv6 address; no machine's MAC begins so
_PIECE = 5  # bytes of it in each


class _Kind(StrEnum):
    MODE = "mode"
    RUN = "run"
    PIN = "pin"
    CLEAR = "clear"
    FORCED = "forced"
    OFF = "off"  # of a node: the incarnation that is proved to be over
    RESERVED = "reserved"
    FENCING = "fencing"


_VALUES = {  # the other kinds take a node name, an incarnation or ""
    _Kind.MODE: ("", "online", "standby"),
    _Kind.RUN: ("", "started", "stopped"),
    _Kind.CLEAR: ("", "cleared"),
}


class WireRule(msgspec.Struct, array_like=True, forbid_unknown_fields=True, frozen=True, gc=False):
    kind: _Kind
    subject: _Subject
    value: _Name
    version: Long
    at_s: _Second
    expires_s: _Second
    by: _By
    reason: _Reason


def cap(value: int, most: int) -> int:
    return max(0, min(value, most))


def clean(text: str, most: int) -> str:
    return _hidden.sub("?", text)[:most]


def clean_enough(release: str) -> bool:
    """Short, and nothing a terminal must never be sent."""
    return len(release) <= MAX_RELEASE and not _hidden.search(release)


def what_of(word: GroupReport) -> int:
    """All that a group's word says in bits."""
    bits = word.ownership | word.connectivity << 2 | word.state << 4 | _FAILED * word.failed | _READY * word.ready
    return bits | word.vote << 9 | _ARMED * word.armed


def pack_epoch(report: GroupReport) -> int:
    """Return a 48-bit number: the `located` flag, followed by the epoch."""
    return _LOCATED * report.located | cap(report.epoch, _LOCATED - 1)


def fitting(rules: tuple[Override, ...], seq: int) -> Iterator[tuple[WireRule, ...]]:
    """Choices of these rules, from all to none: the first that fits is sent.

    Which rule comes first changes with seq, so that of rules that never fit together each has its turn.
    """
    if not rules:
        yield ()
        return
    out = tuple(map(rule_out, rules[:MAX_OVERRIDES]))
    turn = zlib.crc32(seq.to_bytes(8, "big")) % len(out)
    out = out[turn:] + out[:turn]
    yield from (out[:count] for count in range(len(out), 0, -1))
    yield (msgspec.structs.replace(out[0], reason=""),)
    yield ()


def rule_out(rule: Override) -> WireRule:
    assert is_valid_name(rule.subject) and (not rule.value or is_valid_name(rule.value)), "a bad name"
    kind = _Kind(rule.kind)
    assert kind not in _VALUES or rule.value in _VALUES[kind], "a rule without meaning"
    return WireRule(
        kind=kind,
        subject=rule.subject,
        value=rule.value,
        version=rule.version,
        at_s=cap(rule.at_s, _LAST_SECOND),
        expires_s=cap(rule.expires_s, _LAST_SECOND),
        by=clean(rule.by, MAX_NAME),
        reason=clean(rule.reason, MAX_REASON),
    )


def group_in(group: int, digest: int, what: int, packed_epoch: int) -> GroupReport:
    """Decode a group report from the results of `what_of` and `pack_epoch`. Raises ValueError."""
    vote = (what & _VOTE) >> 9
    if vote > MAX_NODES:
        raise ValueError
    return GroupReport(
        group=group,
        ownership=OwnershipState(what & _STAND),
        epoch=packed_epoch & (_LOCATED - 1),
        digest=digest,
        failed=bool(what & _FAILED),
        state=GroupRunState((what & _STATE) >> 4),  # a ValueError for the one number without a meaning
        ready=bool(what & _READY),
        connectivity=Connectivity((what & _CONTROL) >> 2),
        vote=vote,
        armed=bool(what & _ARMED),
        located=bool(packed_epoch & _LOCATED),
    )


def rule_in(rule: WireRule) -> Override:
    if rule.kind in _VALUES and rule.value not in _VALUES[rule.kind]:
        raise ValueError
    return Override(
        kind=rule.kind.value,
        subject=rule.subject,
        value=rule.value,
        version=rule.version,
        at_s=rule.at_s,
        expires_s=rule.expires_s,
        by=rule.by,
        reason=rule.reason,
    )


def pack_interfaces(services: Sequence[InterfaceInfo]) -> bytes:
    """A base address of IPv6 goes where there is room for it, else its interface goes without."""
    assert all(len(s.mac) == 6 and not s.mac[0] & 1 for s in services), "a service has the MAC of one machine"
    room = MAX_MACS - len(services)
    out = []
    for service in services:
        six = ":" in service.ip
        out.append(_SERVICE.pack(service.mac, _NO_IP if six or not service.ip else inet_pton(AF_INET, service.ip)))
        if six and room >= len(_SIX):
            room -= len(_SIX)
            out += _six_out(service.ip)
    return b"".join(out)


def _six_out(ip: str) -> list[bytes]:
    """Encode an IPv6 address as four records that follow its interface. The MAC's group bit marks them."""
    spelled = inet_pton(AF_INET6, ip).ljust(len(_SIX) * _PIECE, b"\0")
    pieces = [spelled[at : at + _PIECE] for at in range(0, len(spelled), _PIECE)]
    return [_SERVICE.pack(bytes([first]) + piece, _NO_IP) for first, piece in zip(_SIX, pieces, strict=True)]


def unpack_interfaces(data: bytes) -> tuple[InterfaceInfo, ...]:
    """Raises ValueError. Records of an IPv6 address that are not whole, or follow no service, are as wrong as a MAC of
    many machines.
    """
    if len(data) % INTERFACE_SIZE:
        raise ValueError
    found: list[InterfaceInfo] = []
    spelled = b""
    for mac, ip in _SERVICE.iter_unpack(data):
        if mac[0] & 1:
            if ip != _NO_IP or not found or found[-1].ip or mac[0] != _SIX[len(spelled) // _PIECE]:
                raise ValueError
            spelled += mac[1:]
            if len(spelled) == len(_SIX) * _PIECE:
                if any(spelled[16:]):
                    raise ValueError
                found[-1] = InterfaceInfo(found[-1].mac, inet_ntop(AF_INET6, spelled[:16]))
                spelled = b""
        elif spelled:
            raise ValueError
        else:
            found.append(InterfaceInfo(mac, "" if ip == _NO_IP else inet_ntop(AF_INET, ip)))
    if spelled:
        raise ValueError
    return tuple(found)
