"""The compact heartbeat format for serial links, which may carry only 2,000 bytes per second.

As in `envelope`, `decode` returns either a `Heartbeat` within the limits or a `RejectReason` for any input, and parses
the body only after verifying its signature. Every heartbeat contains all that a decision needs, so a lost frame has no
lasting effect. The layout, with sizes in bytes:

    version and key id 1 | signature 8 (crc: 4) | body

The signature covers a prefix specific to this format, the cluster ID, the first byte and the body. The cluster ID is
not sent: a frame from another cluster simply has a bad signature. An HMAC truncated to 64 bits is sufficient, because
each guess takes 20 ms on the line (NIST SP 800-107, 5.3.3).

The body consists of fixed-size fields, varints, the product version, the alarm flags, the configuration version and the
groups. Every eighth frame is extended with the service interfaces and one of the overrides that the peer lacks.
"""

from __future__ import annotations

import hmac
import struct
import zlib

import msgspec
from msgspec import Struct

from hbcore.links.codec import fields
from hbcore.links.codec.envelope import RejectReason, compute_digest
from hbcore.links.codec.fields import (
    MAX_RELEASE_CHARS,
    U16,
    U32,
    U48,
    U63,
    WireOverride,
    clamp,
    decode_group,
    decode_override,
    encode_override,
    is_valid_release,
    pack_group_bits,
    sanitize_text,
)
from hbcore.model.heartbeat import (
    MAX_ALARM_FLAGS,
    MAX_GROUPS,
    MAX_MACS,
    VERSION,
    Echo,
    Heartbeat,
    HeartbeatHeader,
    NodeMode,
    NodeReport,
)
from hbcore.model.keys import AuthKey, AuthMethod, Keyring

_VERSION_BITS = VERSION % 16  # the frame has four bits for it
MAX_FRAME_BYTES = 1600  # 64 groups, 8 service interfaces, every number at its limit, and room for an override
_SIGNATURE_PREFIX = b"\x89hbs"  # differs from `envelope.MAGIC`, so a signature is valid in only one format
_SIGNATURE_BYTES = 8
# The varint of the largest ping age has spare bits. It carries some of the epoch's flags, which keeps a group within
# `serial_timing.GROUP_BYTES`.
_AGE_FLAG_BITS = 3
_MAX_AGE_AND_FLAGS = ((U16 + 1) << _AGE_FLAG_BITS) - 1
_FIXED_FIELDS = struct.Struct(">BQQII")  # node and mode, nonce, echoed nonce, config digest, overrides digest
_GROUP = struct.Struct(">IIH")  # CRC-32 of the name, digest of the definition, `pack_group_bits`
_NO_ECHO = Echo(0, 0, 0)
_unpack_override = msgspec.msgpack.Decoder(WireOverride).decode


def encode(heartbeat: Heartbeat, key: AuthKey, *, extended: bool) -> bytes:
    """Return the signed frame for a heartbeat, before byte stuffing.

    With `extended`, the frame also has the service interfaces and, if it fits, one override.
    """
    header = heartbeat.header
    report = heartbeat.report
    assert header.node < 32 and key.id < 16, "heartbeat field out of range"
    echo = header.echoes[0] if header.echoes else _NO_ECHO
    head = bytes([_VERSION_BITS << 4 | key.id])
    release = sanitize_text(report.release, MAX_RELEASE_CHARS).encode()
    numbers = (
        header.incarnation,
        header.generation,
        header.seq,
        echo.seq,
        clamp(echo.age_us, U32),
        header.max_version,
        _pack_duration(report.deadtime_ms),
        _pack_duration(report.grace_ms),
        _pack_duration(report.fence_delay_ms),
        len(release),
    )
    body = _FIXED_FIELDS.pack(
        header.node << 3 | report.mode, header.nonce, echo.nonce, report.config_digest, report.overrides_digest
    )
    version_bits, digests = fields.pack_config_version(report)
    body += (
        b"".join(map(_pack_varint, numbers))
        + release
        + _pack_varint(report.alarm_flags)
        + _pack_varint(version_bits)
        + digests
        + _pack_varint(len(report.groups))
    )
    for group, age_ms in zip(report.groups, heartbeat.ping_ages_ms, strict=True):
        body += _GROUP.pack(group.group, group.digest, pack_group_bits(group))
        epoch, flags = divmod(fields.pack_epoch(group), 1 << _AGE_FLAG_BITS)
        body += _pack_varint(age_ms << _AGE_FLAG_BITS | flags) + _pack_varint(epoch)
    if extended:
        body = _extend_body(body, heartbeat)
    return head + _sign(key, header.cluster, head + body) + body


def _extend_body(body: bytes, heartbeat: Heartbeat) -> bytes:
    """Append the service interfaces and, if it fits, one override, which is selected by the sequence number."""
    interfaces = fields.pack_interfaces(heartbeat.report.interfaces[:MAX_MACS])
    with_interfaces = body + bytes([len(interfaces)]) + interfaces
    if not heartbeat.report.overrides:
        return with_interfaces
    index = zlib.crc32(heartbeat.header.seq.to_bytes(8, "big")) % len(heartbeat.report.overrides)
    full = with_interfaces + msgspec.msgpack.encode(encode_override(heartbeat.report.overrides[index]))
    return full if len(full) <= MAX_FRAME_BYTES - 1 - _SIGNATURE_BYTES else with_interfaces


def decode(data: bytes, keyring: Keyring, cluster: bytes, node_count: int) -> Heartbeat | RejectReason:
    """Return the heartbeat in an unstuffed frame, or the reason for rejecting it.

    The arguments are as for `envelope.decode`.
    """
    if len(data) > MAX_FRAME_BYTES:
        return RejectReason.OVERSIZED
    if not data:
        return RejectReason.BAD_MAGIC
    body = _verify_frame(data, keyring, cluster)
    if data[0] >> 4 != _VERSION_BITS:
        is_noise = isinstance(body, RejectReason)
        return RejectReason.BAD_MAGIC if is_noise else RejectReason.VERSION
    if isinstance(body, RejectReason):
        return body
    try:
        heartbeat = _read_heartbeat(_FrameReader(body), cluster)
    except (ValueError, IndexError, struct.error):
        return RejectReason.MALFORMED
    return heartbeat if heartbeat.header.node < node_count else RejectReason.UNKNOWN_NODE


def _verify_frame(data: bytes, keyring: Keyring, cluster: bytes) -> bytes | RejectReason:
    """Verify the signature of a frame of any wire version. Return its body, or why it is rejected."""
    key = keyring.find(data[0] & 15)
    if key is None:
        return RejectReason.UNKNOWN_KEY
    start = 1 + _get_signature_length(key)
    if len(data) < start + _FIXED_FIELDS.size:
        return RejectReason.TRUNCATED
    body = data[start:]
    if not hmac.compare_digest(data[1:start], _sign(key, cluster, data[:1] + body)):
        return RejectReason.BAD_SIGNATURE
    return body


def _get_signature_length(key: AuthKey) -> int:
    return 4 if key.method is AuthMethod.CRC else _SIGNATURE_BYTES


def _sign(key: AuthKey, cluster: bytes, data: bytes) -> bytes:
    return compute_digest(key, _SIGNATURE_PREFIX + cluster + data)[: _get_signature_length(key)]


def _pack_varint(value: int) -> bytes:
    """Encode an unsigned integer as LEB128: seven bits per byte, lowest first; the high bit means more follow."""
    out = bytearray()
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def _pack_duration(duration_ms: int) -> int:
    """Return a duration in seconds if it is a whole number of them, or else in milliseconds with the lowest bit set.

    That keeps the usual timers within `serial_timing.FRAME_BYTES`.
    """
    duration_ms = clamp(duration_ms, U32)
    if duration_ms % 1000:
        return duration_ms << 1 | 1
    return duration_ms // 1000 << 1


class _FrameReader(Struct):
    """A sequential reader of a frame's body. Truncated or invalid data raises IndexError or ValueError."""

    data: bytes
    offset: int = 0

    def read_varint(self, maximum: int) -> int:
        value = shift = 0
        while True:
            byte = self.data[self.offset]
            self.offset += 1
            value |= (byte & 0x7F) << shift
            if value > maximum or shift > 63:
                raise ValueError
            if byte < 0x80:
                return value
            shift += 7

    def read_duration_ms(self) -> int:
        value, is_in_ms = divmod(self.read_varint(U32 << 1 | 1), 2)
        duration_ms = value if is_in_ms else value * 1000
        if duration_ms > U32:
            raise ValueError
        return duration_ms

    def read_bytes(self, length: int) -> bytes:
        chunk = self.data[self.offset : self.offset + length]
        if len(chunk) != length:
            raise ValueError
        self.offset += length
        return chunk

    @property
    def has_more(self) -> bool:
        return self.offset < len(self.data)


def _read_heartbeat(reader: _FrameReader, cluster: bytes) -> Heartbeat:
    node_and_mode, nonce, echo_nonce, config_digest, overrides_digest = _FIXED_FIELDS.unpack(
        reader.read_bytes(_FIXED_FIELDS.size)
    )
    incarnation, generation, seq, echo_seq = (reader.read_varint(U63) for _ in range(4))
    echo_age_us = reader.read_varint(U32)
    max_version = reader.read_varint(255)
    deadtime_ms = reader.read_duration_ms()
    grace_ms = reader.read_duration_ms()
    fence_delay_ms = reader.read_duration_ms()
    release = reader.read_bytes(reader.read_varint(MAX_RELEASE_CHARS * 4)).decode()
    if not nonce or not max_version or not is_valid_release(release):
        raise ValueError
    alarm_flags = reader.read_varint(MAX_ALARM_FLAGS)
    version_bits = reader.read_varint(U32)
    digests = reader.read_bytes(fields.count_digest_bytes(version_bits))
    config_version, proposal = fields.decode_config_version(version_bits, digests)
    groups = []
    ages_ms = []
    for _ in range(reader.read_varint(MAX_GROUPS)):
        group, digest, bits = _GROUP.unpack(reader.read_bytes(_GROUP.size))
        age_ms, flags = divmod(reader.read_varint(_MAX_AGE_AND_FLAGS), 1 << _AGE_FLAG_BITS)
        packed_epoch = reader.read_varint(U48 >> _AGE_FLAG_BITS) << _AGE_FLAG_BITS | flags
        ages_ms.append(age_ms)
        groups.append(decode_group(group, digest, bits, packed_epoch))
    interfaces = reader.read_bytes(reader.read_varint(MAX_MACS * fields.INTERFACE_BYTES)) if reader.has_more else b""
    overrides = (decode_override(_unpack_override(reader.data[reader.offset :])),) if reader.has_more else ()
    node = node_and_mode >> 3
    peer = 0 if node else 1
    echoes = (Echo(peer, echo_nonce, echo_seq, echo_age_us),) if echo_nonce else ()
    return Heartbeat(
        HeartbeatHeader(cluster, node, incarnation, generation, seq, nonce, echoes, max_version),
        NodeReport(
            mode=NodeMode(node_and_mode & 7),
            config_digest=config_digest,
            groups=tuple(groups),
            interfaces=fields.unpack_interfaces(interfaces),
            overrides_digest=overrides_digest,
            overrides=overrides,
            release=release,
            alarm_flags=alarm_flags,
            deadtime_ms=deadtime_ms,
            grace_ms=grace_ms,
            fence_delay_ms=fence_delay_ms,
            config_version=config_version,
            proposal=proposal,
            is_handing_over=fields.is_handing_over(version_bits),
        ),
        tuple(ages_ms),
    )
