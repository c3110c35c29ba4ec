"""A beat as small as can be, for lines that carry two thousand bytes a second.

Owns that second wire format. Invariant: as `envelope`'s, whatever the bytes, `decode` returns a `Beat` within bounds or
one `Reject`, and never raises; nothing of the body is parsed before its signature is found right; every beat says all
that a decision needs, so one that is lost leaves nothing behind. Must not know devices, nor how frames are cut.

    version and key id 1 | signature 8 (crc: 4) | body

Signed is a mark of this format, the cluster (which is not sent: who is at the other end of a line is of this cluster,
or its signature is wrong), head and body. 64 bits of an HMAC are enough where a guess takes 20 ms (NIST SP 800-107,
5.3.3). The body: fixed fields, then numbers of seven bits a byte, the release, the groups; and with every eighth frame
(`rich`) the service interfaces and one of the rules the peer lacks.
"""

from __future__ import annotations

import hmac
import struct
import zlib

import msgspec
from msgspec import Struct

from hbcore.links.codec import fields
from hbcore.links.codec.envelope import Reject, digest_of
from hbcore.links.codec.fields import (
    MAX_RELEASE,
    U16,
    U32,
    U48,
    U63,
    WireRule,
    cap,
    clean,
    clean_enough,
    group_in,
    rule_in,
    rule_out,
    what_of,
)
from hbcore.model.heartbeat import (
    MAX_ALARM_FLAGS,
    MAX_GROUPS,
    MAX_MACS,
    Echo,
    Heartbeat,
    HeartbeatHeader,
    NodeMode,
    NodeReport,
)
from hbcore.model.keys import AuthKey, AuthMethod, Keyring

VERSION = 1
MAX_FRAME = 1600  # 64 groups and 8 services with every number at its bound, and room for a rule
_MARK = b"\x89hbs"  # what is signed for a line is no datagram (wire.MAGIC), and the other way round
_SIGNATURE = 8  # bytes
_FIXED = struct.Struct(">BQQII")  # node and mode, nonce, your nonce, configuration, digest of all rules
_GROUP = struct.Struct(">IIH")  # crc32 of its name, digest of its definition, what it says in bits
_NOBODY = Echo(0, 0, 0)
_rule = msgspec.msgpack.Decoder(WireRule).decode


def encode(beat: Heartbeat, key: AuthKey, *, rich: bool) -> bytes:
    """The frame for `beat`, signed with `key`. `rich`: with what need not be said all the time, where there is room."""
    frame, words = beat.header, beat.report
    assert frame.node < 32 and key.id < 16, "a beat out of bounds"
    echo = frame.echoes[0] if frame.echoes else _NOBODY
    head = bytes([VERSION << 4 | key.id])
    release = clean(words.release, MAX_RELEASE).encode()
    numbers = (
        frame.incarnation, frame.generation, frame.seq, echo.seq, cap(echo.age_us, U32), frame.max_version,
        cap(words.deadtime_ms, U32), cap(words.grace_ms, U32), len(release),
    )  # fmt: skip
    body = _FIXED.pack(
        frame.node << 3 | words.mode, frame.nonce, echo.nonce, words.config_digest, words.overrides_digest
    )
    body += b"".join(map(_number, numbers)) + release + _number(words.alarm_flags) + _number(len(words.groups))
    for word, age_ms in zip(words.groups, beat.ping_ages_ms, strict=True):
        body += _GROUP.pack(word.group, word.digest, what_of(word))
        body += _number(age_ms) + _number(fields.pack_epoch(word))
    if rich:
        body = _enriched(body, beat)
    return head + _signature(key, frame.cluster, head + body) + body


def _enriched(body: bytes, beat: Heartbeat) -> bytes:
    """With the services, and a rule that changes with seq; or as much of that as fits."""
    macs = fields.pack_interfaces(beat.report.interfaces[:MAX_MACS])
    with_macs = body + bytes([len(macs)]) + macs
    if not beat.report.overrides:
        return with_macs
    turn = zlib.crc32(beat.header.seq.to_bytes(8, "big")) % len(beat.report.overrides)
    full = with_macs + msgspec.msgpack.encode(rule_out(beat.report.overrides[turn]))
    return full if len(full) <= MAX_FRAME - 1 - _SIGNATURE else with_macs


def decode(data: bytes, keyring: Keyring, cluster: bytes, nodes: int) -> Heartbeat | Reject:
    """The beat in a frame, or the one reason why there is none. `nodes` is how many the configuration has."""
    if len(data) > MAX_FRAME:
        return Reject.OVERSIZED
    if not data or data[0] >> 4 != VERSION:
        return Reject.NOT_OURS  # noise, most likely
    key = keyring.find(data[0] & 15)
    if key is None:
        return Reject.UNKNOWN_KEY
    start = 1 + _length(key)
    if len(data) < start + _FIXED.size:
        return Reject.TRUNCATED
    body = data[start:]
    if not hmac.compare_digest(data[1:start], _signature(key, cluster, data[:1] + body)):
        return Reject.BAD_SIGNATURE
    try:
        beat = _beat(_Reader(body), cluster)
    except (ValueError, IndexError, struct.error):
        return Reject.MALFORMED
    return beat if beat.header.node < nodes else Reject.UNKNOWN_NODE


def _length(key: AuthKey) -> int:
    return 4 if key.method is AuthMethod.CRC else _SIGNATURE


def _signature(key: AuthKey, cluster: bytes, signed: bytes) -> bytes:
    return digest_of(key, _MARK + cluster + signed)[: _length(key)]


def _number(value: int) -> bytes:
    """Seven bits a byte, the lowest first; the eighth says that more follow."""
    out = bytearray()
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


class _Reader(Struct):
    """Reads a body from left to right. Raises IndexError, ValueError and struct.error."""

    data: bytes
    at: int = 0

    def number(self, most: int) -> int:
        value = shift = 0
        while True:
            byte = self.data[self.at]
            self.at += 1
            value |= (byte & 0x7F) << shift
            if value > most or shift > 63:
                raise ValueError
            if byte < 0x80:
                return value
            shift += 7

    def piece(self, length: int) -> bytes:
        piece = self.data[self.at : self.at + length]
        if len(piece) != length:
            raise ValueError
        self.at += length
        return piece

    @property
    def more(self) -> bool:
        return self.at < len(self.data)


def _beat(reader: _Reader, cluster: bytes) -> Heartbeat:
    who, nonce, your_nonce, config, rules_digest = _FIXED.unpack(reader.piece(_FIXED.size))
    incarnation, generation, seq, echo_seq = (reader.number(U63) for _ in range(4))
    echo_age_us, reads, deadtime_ms, grace_ms = (reader.number(most) for most in (U32, 255, U32, U32))
    release = reader.piece(reader.number(MAX_RELEASE * 4)).decode()
    if not nonce or not reads or not clean_enough(release):
        raise ValueError
    alarm_flags = reader.number(MAX_ALARM_FLAGS)
    groups, ages_ms = [], []
    for _ in range(reader.number(MAX_GROUPS)):
        group, digest, what = _GROUP.unpack(reader.piece(_GROUP.size))
        ages_ms.append(reader.number(U16))
        groups.append(group_in(group, digest, what, reader.number(U48)))
    macs = reader.piece(reader.number(MAX_MACS * fields.INTERFACE_SIZE)) if reader.more else b""
    rules = (rule_in(_rule(reader.data[reader.at :])),) if reader.more else ()
    node = who >> 3
    echoes = (Echo(0 if node else 1, your_nonce, echo_seq, echo_age_us),) if your_nonce else ()
    return Heartbeat(
        HeartbeatHeader(cluster, node, incarnation, generation, seq, nonce, echoes, reads),
        NodeReport(
            mode=NodeMode(who & 7),
            config_digest=config,
            groups=tuple(groups),
            interfaces=fields.unpack_interfaces(macs),
            overrides_digest=rules_digest,
            overrides=rules,
            release=release,
            alarm_flags=alarm_flags,
            deadtime_ms=deadtime_ms,
            grace_ms=grace_ms,
        ),
        tuple(ages_ms),
    )
