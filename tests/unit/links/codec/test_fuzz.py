"""Fuzz the heartbeat decoder with 100,000 corrupted datagrams, half of them signed after the corruption.

Each must decode to a heartbeat within the limits or be rejected with a reason. `in_bounds` repeats the limits as
literals, so that the test fails if the codec loses one.
"""

from __future__ import annotations

import random
from collections import Counter
from ipaddress import ip_address

import msgspec
import pytest

from hbcore.links.codec.envelope import RejectReason, decode, encode, sign_payload
from hbcore.model.heartbeat import (
    Connectivity,
    GroupRunState,
    Heartbeat,
    NodeMode,
    OwnershipState,
)
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from hbcore.model.override import KINDS
from tests.support.links.fuzz import CLUSTER, corrupt_bytes, corrupt_fields, random_heartbeat, unauthenticated_datagram

DATAGRAMS = 100_000
KEYS = (
    AuthKey(1, AuthMethod.CRC),
    AuthKey(2, AuthMethod.SHA1, b"0576e27920f46d92"),
    AuthKey(3, AuthMethod.MD5, b"o"),
    AuthKey(4, AuthMethod.SHA256, b"k"),
)
KEYRING = Keyring(2, KEYS)


def in_bounds(heartbeat: Heartbeat) -> bool:
    header, report = heartbeat.header, heartbeat.report
    return (
        header.cluster == CLUSTER
        and 0 <= header.node < 2
        and all(0 <= n < 2**63 for n in (header.incarnation, header.generation, header.seq))
        and 0 < header.nonce < 2**64
        and 0 < header.max_version < 256
        and len(header.echoes) < 32
        and all(
            0 < echo.nonce < 2**64 and 0 <= echo.node < 256 and 0 <= echo.seq < 2**63 and 0 <= echo.age_us < 2**32
            for echo in header.echoes
        )
        and isinstance(report.mode, NodeMode)
        and 0 <= report.config_digest < 2**32
        and 0 <= report.overrides_digest < 2**32
        and len(report.release) <= 24
        and report.release.isprintable()
        and len(report.groups) <= 64
        and len(report.groups) == len(heartbeat.ping_ages_ms)
        and all(0 <= age < 2**16 for age in heartbeat.ping_ages_ms)
        and len(report.interfaces) <= 8
        and len(report.overrides) <= 16
        and all(
            isinstance(group.ownership, OwnershipState)
            and isinstance(group.state, GroupRunState)
            and isinstance(group.connectivity, Connectivity)
            and 0 <= group.epoch < 2**63
            and all(0 <= n < 2**32 for n in (group.group, group.digest))
            and {type(group.failed), type(group.ready)} == {bool}
            for group in report.groups
        )
        and all(
            len(interface.mac) == 6 and not interface.mac[0] & 1 and (not interface.ip or ip_address(interface.ip))
            for interface in report.interfaces
        )
        and all(
            override.kind in KINDS.values()
            and 0 < len(override.subject) <= 64
            and all(len(value) <= 64 for value in (override.by_node, *override.content))
            and len(override.by) <= 64
            and len(override.reason) <= 120
            and "\n" not in "".join(map(str, msgspec.structs.astuple(override)))
            and "\x1b" not in "".join(map(str, msgspec.structs.astuple(override)))
            and 0 <= override.version < 2**63
            and all(0 <= n <= 253402300799 for n in (override.at_s, override.expires_s))
            for override in report.overrides
        )
    )


@pytest.mark.system
def test_corrupted_datagrams_decode_within_limits_or_are_rejected() -> None:
    rng = random.Random(694)
    pool = [(encode(random_heartbeat(rng), key), key) for key in KEYS for _ in range(100)]
    outcomes: Counter[str] = Counter()
    for n in range(DATAGRAMS):
        valid, key = rng.choice(pool)
        signed = n % 2 == 0
        if signed:
            payload = valid[len(valid) - int.from_bytes(valid[6:8], "big") :]
            payload = corrupt_fields(payload, rng) if rng.random() < 0.5 else corrupt_bytes(payload, rng)
            version = valid[4] if rng.random() < 0.98 else valid[4] + 1
            data = sign_payload(payload, CLUSTER if rng.random() < 0.98 else b"another1", key, version)
        else:
            data = unauthenticated_datagram(valid, key, rng)
        decoded = decode(data, KEYRING, CLUSTER, 2)
        if isinstance(decoded, Heartbeat):
            assert in_bounds(decoded)
            # Without the key, only a replay is accepted. CRC does not authenticate.
            assert signed or data == valid or KEYRING.find(data[5]) == KEYS[0]
            outcomes["beat, rightly signed" if signed else "beat, not"] += 1
        else:
            assert isinstance(decoded, RejectReason)
            outcomes[decoded] += 1
    print(dict(outcomes))
    assert outcomes.total() == DATAGRAMS
    assert all(outcomes[reject] > 100 for reject in RejectReason)  # every reason occurred often
    assert outcomes["beat, rightly signed"] > 1000  # enough datagrams passed to exercise in_bounds
