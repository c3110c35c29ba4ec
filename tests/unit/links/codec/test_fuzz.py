"""100,000 damaged datagrams, half of them damaged before they were signed with the right key: one class each, no crash.

The bounds are written down here a second time, by hand, so that a bound lost in `wire` shows.
"""

from __future__ import annotations

import random
from collections import Counter
from ipaddress import ip_address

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
from tests.support.links.fuzz import CLUSTER, corrupt_bytes, corrupt_fields, random_heartbeat, unauthenticated_datagram

DATAGRAMS = 100_000
KEYS = (
    AuthKey(1, AuthMethod.CRC),
    AuthKey(2, AuthMethod.SHA1, b"0576e27920f46d92"),
    AuthKey(3, AuthMethod.MD5, b"o"),
    AuthKey(4, AuthMethod.SHA256, b"k"),
)
RING = Keyring(2, KEYS)


def in_bounds(beat: Heartbeat) -> bool:
    f, w = beat.header, beat.report
    return (
        f.cluster == CLUSTER
        and 0 <= f.node < 2
        and all(0 <= n < 2**63 for n in (f.incarnation, f.generation, f.seq))
        and 0 < f.nonce < 2**64
        and 0 < f.max_version < 256
        and len(f.echoes) < 32
        and all(
            0 < e.nonce < 2**64 and 0 <= e.node < 256 and 0 <= e.seq < 2**63 and 0 <= e.age_us < 2**32 for e in f.echoes
        )
        and isinstance(w.mode, NodeMode)
        and 0 <= w.config_digest < 2**32
        and 0 <= w.overrides_digest < 2**32
        and len(w.release) <= 24
        and w.release.isprintable()
        and len(w.groups) <= 64
        and len(w.groups) == len(beat.ping_ages_ms)
        and all(0 <= age < 2**16 for age in beat.ping_ages_ms)
        and len(w.interfaces) <= 8
        and len(w.overrides) <= 16
        and all(
            isinstance(g.ownership, OwnershipState)
            and isinstance(g.state, GroupRunState)
            and isinstance(g.connectivity, Connectivity)
            and 0 <= g.epoch < 2**63
            and all(0 <= n < 2**32 for n in (g.group, g.digest))
            and {type(g.failed), type(g.ready)} == {bool}
            for g in w.groups
        )
        and all(len(s.mac) == 6 and not s.mac[0] & 1 and (not s.ip or ip_address(s.ip)) for s in w.interfaces)
        and all(
            r.value in {"mode": {"", "online", "standby"}, "run": {"", "started", "stopped"}}.get(r.kind, {r.value})
            and r.kind in {"mode", "run", "pin"}
            and 0 < len(r.subject) <= 64
            and len(r.value) <= 64
            and len(r.by) <= 64
            and len(r.reason) <= 120
            and "\n" not in r.subject + r.value + r.by + r.reason
            and "\x1b" not in r.subject + r.value + r.by + r.reason
            and 0 <= r.version < 2**63
            and all(0 <= n <= 253402300799 for n in (r.at_s, r.expires_s))
            for r in w.overrides
        )
    )


@pytest.mark.system
def test_one_class_for_each_of_a_hundred_thousand() -> None:
    rng = random.Random(694)
    pool = [(encode(random_heartbeat(rng), key), key) for key in KEYS for _ in range(100)]
    classes: Counter[str] = Counter()
    for n in range(DATAGRAMS):
        good, key = rng.choice(pool)
        rightly = n % 2 == 0
        if rightly:
            payload = good[len(good) - int.from_bytes(good[6:8], "big") :]
            payload = corrupt_fields(payload, rng) if rng.random() < 0.5 else corrupt_bytes(payload, rng)
            data = sign_payload(payload, CLUSTER if rng.random() < 0.98 else b"another1", key, good[4])
        else:
            data = unauthenticated_datagram(good, key, rng)
        got = decode(data, RING, CLUSTER, 2)
        if isinstance(got, Heartbeat):
            assert in_bounds(got)
            # without the key nothing gets through but what was sent before (and crc is no key)
            assert rightly or data == good or RING.find(data[5]) == KEYS[0]
            classes["beat, rightly signed" if rightly else "beat, not"] += 1
        else:
            assert isinstance(got, RejectReason)
            classes[got] += 1
    print(dict(classes))
    assert classes.total() == DATAGRAMS
    assert all(classes[reject] > 100 for reject in RejectReason)  # each class was met, and often
    assert classes["beat, rightly signed"] > 1000  # and the damage was not so heavy that bounds were never asked
