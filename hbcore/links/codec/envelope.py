"""The signed envelope of UDP datagrams, and the encoding and decoding of UDP heartbeats.

For any input, `decode` returns either a `Heartbeat` within the limits of `hbcore.model.heartbeat` or a `RejectReason`;
it never raises. The payload is parsed only after its signature has been verified. Detecting replays, checking echoes
and recognizing this node's own heartbeats is left to `PulseCore`.

The layout is big-endian, with sizes in bytes:

    magic 4 | version 1 | key id 1 | payload length 2 | cluster 8 | digest | payload

The digest covers all other fields. It has 4, 16, 20 or 32 bytes, depending on the key's method. `udp_payload` defines
the payload. The envelope is the same in every wire version, so that a node can authenticate what it cannot read.

The largest heartbeat without overrides (64 groups, 8 service interfaces, every number at its limit, sha256) has 1418
bytes and always fits, so only overrides are ever deferred. In the tutorial's cluster (one group, one service interface,
sha1), a heartbeat has 146 bytes after startup and 150 after years. Each further group adds 18, and sha256 adds 12.
"""

from __future__ import annotations

import hmac
import struct
import zlib
from enum import StrEnum
from functools import lru_cache

from msgspec.structs import replace

from hbcore.links.codec import udp_payload
from hbcore.model.heartbeat import MAX_BYTES, VERSION, Heartbeat
from hbcore.model.keys import AuthKey, AuthMethod, Keyring


class RejectReason(StrEnum):
    """Why a datagram or serial frame was rejected. Pulse keeps a counter for each reason."""

    LEGACY_HEARTBEAT = "legacy-heartbeat"  # heartbeat 2 or 3 uses this port; not a forgery
    TRUNCATED = "truncated"  # shorter than the length in its header
    OVERSIZED = "oversized"  # longer than the length in its header, or than any heartbeat
    BAD_MAGIC = "bad-magic"
    VERSION = "version"  # valid signature, but another wire version
    UNKNOWN_KEY = "unknown-key"
    BAD_SIGNATURE = "bad-signature"
    FOREIGN_CLUSTER = "foreign-cluster"  # valid signature, but another cluster's ID
    MALFORMED = "malformed"  # valid signature, but undecodable or out of bounds
    UNKNOWN_NODE = "unknown-node"  # valid signature, but the sender is not a configured node

    @property
    def is_unreadable(self) -> bool:
        """True if a node of this cluster has signed the input, but in a format that this version cannot decode."""
        return self in (RejectReason.VERSION, RejectReason.MALFORMED)


MAGIC = b"\x89hbc"  # not text, so it cannot be confused with a message of heartbeat 2 or 3
_LEGACY_PREFIXES = (b"###", b">>>")  # the two envelopes of heartbeat 2 and 3
_HEADER = struct.Struct(">4sBBH8s")
SMALL_MTU_BYTES = 1232  # the UDP payload of IPv6's minimum MTU (RFC 8200, section 5), which tunnels also carry


def encode(heartbeat: Heartbeat, key: AuthKey) -> bytes:
    """Return the signed datagram for a heartbeat, at most MAX_BYTES long.

    Ages are capped and free text is sanitized. Overrides that do not fit are left for later heartbeats. An override
    that does not fit even on its own is sent without its reason.
    """
    limit = _choose_size_limit(heartbeat, key)
    for payload in udp_payload.encode_candidates(heartbeat):
        if compute_datagram_size(payload, key) <= limit:
            return sign_payload(payload, heartbeat.header.cluster, key, VERSION)
    raise AssertionError("a heartbeat without overrides always fits")


def _choose_size_limit(heartbeat: Heartbeat, key: AuthKey) -> int:
    """Return the size in bytes up to which overrides may fill the datagram.

    They are repeated until the peers have them, so a path that silently drops large packets would lose every heartbeat
    after an operator's command. Only a cluster with many groups or nodes needs the full size to deliver them promptly.
    """
    if not heartbeat.report.overrides:
        return MAX_BYTES
    (bare,) = udp_payload.encode_candidates(replace(heartbeat, report=replace(heartbeat.report, overrides=())))
    return SMALL_MTU_BYTES if compute_datagram_size(bare, key) <= SMALL_MTU_BYTES // 2 else MAX_BYTES


def sign_payload(payload: bytes, cluster: bytes, key: AuthKey, version: int, magic: bytes = MAGIC) -> bytes:
    """Return a datagram that consists of the header, the digest and `payload`."""
    assert len(cluster) == 8, "the cluster ID must be 8 bytes"
    header = _HEADER.pack(magic, version, key.id, len(payload), cluster)
    return header + compute_digest(key, header + payload) + payload


def decode(data: bytes, keyring: Keyring, cluster: bytes, node_count: int) -> Heartbeat | RejectReason:
    """Return the heartbeat in a datagram, or the reason for rejecting it.

    Args:
        data: The datagram as received.
        keyring: The keys that are accepted.
        cluster: This cluster's 8-byte ID.
        node_count: The number of configured nodes. The sender's node number must be lower.
    """
    payload = verify_datagram(data, keyring, cluster, MAGIC)
    if isinstance(payload, RejectReason):
        return payload
    try:
        heartbeat = udp_payload.decode(payload, cluster)
    except ValueError:  # includes msgspec's errors and UnicodeDecodeError
        return RejectReason.MALFORMED
    return heartbeat if heartbeat.header.node < node_count else RejectReason.UNKNOWN_NODE


def verify_datagram(data: bytes, keyring: Keyring, cluster: bytes, magic: bytes) -> bytes | RejectReason:
    """Verify a datagram's magic, signature, cluster and version. Return its payload, or why it is rejected."""
    if data.startswith(_LEGACY_PREFIXES):
        return RejectReason.LEGACY_HEARTBEAT
    if len(data) > MAX_BYTES:
        return RejectReason.OVERSIZED
    if data[:4] != magic[: len(data)]:
        return RejectReason.BAD_MAGIC
    if len(data) < _HEADER.size:
        return RejectReason.TRUNCATED
    _, sender_version, key_id, length, sender_cluster = _HEADER.unpack_from(data)
    key = keyring.find(key_id)
    if key is None:
        return RejectReason.UNKNOWN_KEY
    start = _HEADER.size + DIGEST_BYTES[key.method]
    if len(data) != start + length:
        return RejectReason.TRUNCATED if len(data) < start + length else RejectReason.OVERSIZED
    header = data[: _HEADER.size]
    digest = data[_HEADER.size : start]
    payload = data[start:]
    if not hmac.compare_digest(digest, compute_digest(key, header + payload)):
        return RejectReason.BAD_SIGNATURE
    if sender_cluster != cluster:
        return RejectReason.FOREIGN_CLUSTER
    return payload if sender_version == VERSION else RejectReason.VERSION


def peek_cluster_id(data: bytes) -> bytes:
    """Return the unauthenticated cluster ID in a datagram's header; fewer than 8 bytes if it is truncated."""
    return data[8 : _HEADER.size]


# -- Signatures --------------------------------------------------------------------------------------------------------

DIGEST_BYTES = {AuthMethod.CRC: 4, AuthMethod.MD5: 16, AuthMethod.SHA1: 20, AuthMethod.SHA256: 32}


def compute_digest(key: AuthKey, data: bytes) -> bytes:
    """Return the HMAC of `data`, or its unkeyed CRC-32 if the key's method is `crc`."""
    if key.method is AuthMethod.CRC:
        return zlib.crc32(data).to_bytes(4, "big")
    mac = _get_hmac(key).copy()
    mac.update(data)
    return mac.digest()


@lru_cache(maxsize=8)  # creating an HMAC object dominates the cost on a CPU that has just left an idle state
def _get_hmac(key: AuthKey) -> hmac.HMAC:
    return hmac.new(key.secret, digestmod=key.method.value)


def compute_datagram_size(payload: bytes, key: AuthKey) -> int:
    """Return the size in bytes of `payload` after signing it with `key`."""
    return _HEADER.size + DIGEST_BYTES[key.method] + len(payload)
