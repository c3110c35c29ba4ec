"""The bytes of a beat: how it is signed, checked and refused.

Owns the envelope. Invariant: whatever the bytes, `decode` returns a `Beat` within the bounds
of hbcore/model/heartbeat.py or exactly one `Reject`, and never raises; nothing of the payload is parsed before its
signature is found right. Must not know sockets, the clock, or what a beat means (replays, echoes, one's own copies are
the PulseCore's to judge).

Layout, big endian; the digest has 4, 16, 20 or 32 bytes by the key's method and covers everything but itself:

    magic 4 | version 1 | key id 1 | payload length 2 | cluster 8 | digest | payload

udp_payload.py defines the payload. The longest beat there can be without rules (64 groups, 8 services, every
number at its bound, sha256) has 1398 bytes and always fits; only operators' rules may have to wait. In the tutorial's
cluster (one group, one service interface, sha1) a beat has 132 bytes when young and 136 after years; each further group
adds 18, sha256 adds 12.
"""

from __future__ import annotations

import hmac
import struct
import zlib
from enum import StrEnum
from functools import lru_cache

from hbcore.links.codec import udp_payload
from hbcore.model.heartbeat import MAX_BYTES, VERSION, Heartbeat
from hbcore.model.keys import AuthKey, AuthMethod, Keyring


class RejectReason(StrEnum):
    """Why a datagram is no beat of ours: the classes that pulse counts."""

    LEGACY_HEARTBEAT = "old-heartbeat"  # heartbeat 2 or 3 on this port: no forgery
    TRUNCATED = "truncated"  # shorter than its own header says
    OVERSIZED = "oversized"  # longer than its own header says, or than any beat
    BAD_MAGIC = "not-ours"  # another magic
    VERSION = "version"  # a wire version we do not read
    UNKNOWN_KEY = "unknown-key"
    BAD_SIGNATURE = "bad-signature"
    FOREIGN_CLUSTER = "foreign-cluster"  # signed with our key, by another cluster
    MALFORMED = "malformed"  # signed right, but undecodable or out of bounds
    UNKNOWN_NODE = "unknown-node"  # signed right, but no node of this configuration


MAGIC = b"\x89hbc"  # not text, so never the start of an old heartbeat's message
_LEGACY_PREFIXES = (b"###", b">>>")  # the two envelopes of heartbeat 2 and 3
_HEADER = struct.Struct(">4sBBH8s")


def encode(heartbeat: Heartbeat, key: AuthKey) -> bytes:
    """The datagram for `beat`, signed with `key`; at most MAX_BYTES long.

    Ages are capped and a person's free text is cleaned here. Where the rules do not fit, as many as do go now, the
    others with later beats; a rule that would not fit even alone goes without its reason.
    """
    payload = next(p for p in udp_payload.encode_candidates(heartbeat) if compute_datagram_size(p, key) <= MAX_BYTES)
    return sign_payload(payload, heartbeat.header.cluster, key, VERSION)


def sign_payload(payload: bytes, cluster: bytes, key: AuthKey, version: int, magic: bytes = MAGIC) -> bytes:
    """Header, digest and payload as one datagram."""
    assert len(cluster) == 8, "a cluster id has 8 bytes"
    header = _HEADER.pack(magic, version, key.id, len(payload), cluster)
    return header + compute_digest(key, header + payload) + payload


def decode(data: bytes, keyring: Keyring, cluster: bytes, node_count: int) -> Heartbeat | RejectReason:
    """The beat in a datagram, or the one reason why there is none. `nodes` is how many the configuration has."""
    payload = verify_datagram(data, keyring, cluster, MAGIC, VERSION)
    if isinstance(payload, RejectReason):
        return payload
    try:
        heartbeat = udp_payload.decode(payload, cluster)
    except ValueError:  # msgspec's errors and UnicodeDecodeError are ValueErrors, and so are ours
        return RejectReason.MALFORMED
    return heartbeat if heartbeat.header.node < node_count else RejectReason.UNKNOWN_NODE


def verify_datagram(data: bytes, keyring: Keyring, cluster: bytes, magic: bytes, version: int) -> bytes | RejectReason:
    """Verify a datagram's magic, version, signature and cluster, and return its payload."""
    if data.startswith(_LEGACY_PREFIXES):
        return RejectReason.LEGACY_HEARTBEAT
    if len(data) > MAX_BYTES:
        return RejectReason.OVERSIZED
    if data[:4] != magic[: len(data)]:
        return RejectReason.BAD_MAGIC
    if len(data) < _HEADER.size:
        return RejectReason.TRUNCATED
    _, sender_version, key_id, length, sender_cluster = _HEADER.unpack_from(data)
    if sender_version != version:
        return RejectReason.VERSION
    key = keyring.find(key_id)
    if key is None:
        return RejectReason.UNKNOWN_KEY
    start = _HEADER.size + DIGEST_BYTES[key.method]
    if len(data) != start + length:
        return RejectReason.TRUNCATED if len(data) < start + length else RejectReason.OVERSIZED
    header, digest, payload = data[: _HEADER.size], data[_HEADER.size : start], data[start:]
    if not hmac.compare_digest(digest, compute_digest(key, header + payload)):
        return RejectReason.BAD_SIGNATURE
    return payload if sender_cluster == cluster else RejectReason.FOREIGN_CLUSTER


def peek_cluster_id(data: bytes) -> bytes:
    """The cluster that a datagram says it is of, true or not; b"" where it is too short to say so."""
    return data[8 : _HEADER.size]


# -- signatures --------------------------------------------------------------------------------------------------------

DIGEST_BYTES = {AuthMethod.CRC: 4, AuthMethod.MD5: 16, AuthMethod.SHA1: 20, AuthMethod.SHA256: 32}


def compute_digest(key: AuthKey, data: bytes) -> bytes:
    if key.method is AuthMethod.CRC:
        return zlib.crc32(data).to_bytes(4, "big")
    mac = _get_hmac(key).copy()
    mac.update(data)
    return mac.digest()


@lru_cache(maxsize=8)  # making one is most of the work where the processor has just woken up
def _get_hmac(key: AuthKey) -> hmac.HMAC:
    return hmac.new(key.secret, digestmod=key.method.value)


def compute_datagram_size(payload: bytes, key: AuthKey) -> int:
    return _HEADER.size + DIGEST_BYTES[key.method] + len(payload)
