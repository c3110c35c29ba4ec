"""A heart among strangers: beats with the right key that do not echo its nonce cost its real peer nothing.

Real hearts on both sides, joined by function calls; only the strangers' beats are made by hand.
"""

from __future__ import annotations

import random

import pytest

from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.effects import SendHeartbeat
from hbcore.engine.pulse.peer_session import HeartbeatClass
from hbcore.links.codec.envelope import encode
from hbcore.model.config import MS, SECOND, Timing
from hbcore.model.effects import PublishReport
from hbcore.model.heartbeat import Echo, Heartbeat, HeartbeatHeader, NodeMode, NodeReport
from hbcore.model.keys import AuthKey, AuthMethod

CLUSTER = b"webpair1"
TIMING = Timing()
STEP_NS = 10 * MS
KEY = AuthKey(1, AuthMethod.SHA1, b"0576e27920f46d92")


def heart(me: int, incarnation: int, now_ns: int = 0) -> PulseCore:
    made = PulseCore(
        node_index=me,
        cluster=CLUSTER,
        incarnation=incarnation,
        generation=0,
        nonce=1000 + 7 * me + incarnation,
        timing=TIMING,
        ping_targets=(),
        now_ns=now_ns,
    )
    made.on_daemon_changed(now_ns)
    made.handle_daemon_message(now_ns, PublishReport(NodeReport(mode=NodeMode.ONLINE), False))
    return made


class Pair:
    """Two hearts, and the latest time each was proven to the other."""

    def __init__(self) -> None:
        self.now_ns = 0
        self.hearts = [heart(0, 100), heart(1, 100)]
        self.proven_ns = [0, 0]
        self.gap_ns = 0

    def run(self, for_ns: int) -> None:
        """Lets time pass; `gap_ns` is the longest either had to wait for a beat that counts."""
        end = self.now_ns + for_ns
        while self.now_ns < end:
            self.now_ns += STEP_NS
            for me in (0, 1):
                self.hearts[me].handle_daemon_message(
                    self.now_ns, PublishReport(NodeReport(mode=NodeMode.ONLINE), False)
                )  # the daemon lives
                for effect in self.hearts[me].on_timer(self.now_ns):
                    if isinstance(effect, SendHeartbeat):
                        self.deliver(1 - me, effect.heartbeat)
            self.gap_ns = max(self.gap_ns, *(self.now_ns - at for at in self.proven_ns))

    def deliver(self, to: int, beat: Heartbeat) -> None:
        kind, _ = self.hearts[to].receive_heartbeat("eth0", self.now_ns, beat)
        if kind is HeartbeatClass.ACCEPTED:
            self.proven_ns[to] = self.now_ns


def stranger(rng: random.Random, incarnation: int) -> Heartbeat:
    """Says that it is node 0 or 1, and echoes nothing that anyone said."""
    frame = HeartbeatHeader(
        CLUSTER, rng.randrange(2), incarnation, 0, rng.randrange(2**63), 5, (Echo(0, 6, 0), Echo(1, 6, 0))
    )
    return Heartbeat(frame, NodeReport(mode=NodeMode.ONLINE))


@pytest.mark.parametrize("incarnation", [1, 99, 100, 101, 2**63 - 1])
def test_strangers_do_not_come_between_two_nodes(incarnation: int) -> None:
    pair, rng = Pair(), random.Random(694)
    pair.run(SECOND)
    pair.gap_ns = 0
    for _ in range(300):
        for to in (0, 1):
            beat = stranger(rng, incarnation)
            kind, tell = pair.hearts[to].receive_heartbeat("eth0", pair.now_ns, beat)
            assert kind is (HeartbeatClass.OWN if beat.header.node == to else HeartbeatClass.UNPROVEN) and tell is None
        pair.run(STEP_NS)
    assert pair.gap_ns <= TIMING.keepalive_ns + STEP_NS, "no beat goes to a stranger while the peer is heard"


def test_a_node_that_boots_is_heard_although_its_old_beats_are_replayed() -> None:
    """The recording and the new life speak in turn, at the same rate: the new one must win."""
    pair = Pair()
    pair.run(SECOND)
    old = Heartbeat(
        HeartbeatHeader(CLUSTER, 1, 100, 0, 5, 1107, (Echo(0, 4711, 0),)), NodeReport(mode=NodeMode.ONLINE)
    )  # echoes a nonce of long ago
    pair.hearts[0] = heart(0, 200, pair.now_ns)  # both start anew
    pair.hearts[1] = heart(1, 200, pair.now_ns)
    begun = pair.now_ns
    for _ in range(100):
        pair.run(STEP_NS)
        pair.hearts[0].receive_heartbeat("eth0", pair.now_ns, old)
    assert min(pair.proven_ns) - begun > 500 * MS
    pair.gap_ns = 0
    for _ in range(100):
        pair.run(STEP_NS)
        pair.hearts[0].receive_heartbeat("eth0", pair.now_ns, old)
    assert pair.gap_ns <= TIMING.keepalive_ns + STEP_NS, "once proven, the recording is nothing"


def test_recordings_sent_faster_than_heartbeats_keep_no_two_nodes_apart() -> None:
    """Both have booted, so neither knows the other; of each life before there is a recording."""
    pair = Pair()
    pair.run(SECOND)
    pair.hearts = [heart(n, 200, pair.now_ns) for n in (0, 1)]
    begun = pair.now_ns
    while min(pair.proven_ns) <= begun:
        for life in range(100, 110):
            for to in (0, 1):
                frame = HeartbeatHeader(CLUSTER, 1 - to, life, 0, 5, 1000 + life, (Echo(to, 4711, 0),))
                old = Heartbeat(frame, NodeReport(mode=NodeMode.ONLINE))
                pair.hearts[to].receive_heartbeat("eth0", pair.now_ns, old)
        pair.run(STEP_NS)
        assert pair.now_ns - begun < 5 * SECOND


@pytest.mark.parametrize("seed", range(4))
def test_whatever_is_well_formed_and_proven_breaks_no_heart(seed: int) -> None:
    """With key and nonce: counted in one class each, never an exception, and what it answers fits the wire."""
    rng = random.Random(seed)
    pair = Pair()
    pair.run(SECOND)
    me = pair.hearts[0]
    for _ in range(5000):
        now = pair.now_ns = pair.now_ns + rng.choice([1, STEP_NS, SECOND])
        echo = Echo(
            rng.choice([0, 0, 0, 1, 255]), rng.choice([me.nonce, me.nonce, 0, 7]),
            rng.choice([0, 1, 10, rng.randrange(2**63)]), rng.randrange(2**32),
        )  # fmt: skip
        frame = HeartbeatHeader(
            CLUSTER, rng.randrange(2), rng.choice([0, 99, 100, 101, rng.randrange(2**63)]), rng.choice([0, 1, 2**62]),
            rng.choice([0, 1, 50, rng.randrange(2**63)]), rng.randrange(1, 2**64), (echo,), rng.choice([1, 2, 255]),
        )  # fmt: skip
        kind, tell = me.receive_heartbeat(
            rng.choice(["eth0", "eth1"]), now, Heartbeat(frame, NodeReport(mode=rng.choice(list(NodeMode))))
        )
        assert kind in set(HeartbeatClass)
        assert (tell is not None) == (kind in (HeartbeatClass.ACCEPTED, HeartbeatClass.REPEAT))
        assert kind not in (HeartbeatClass.ACCEPTED, HeartbeatClass.REPEAT) or (echo.node, echo.nonce) == (0, me.nonce)
        for effect in me.on_timer(now):
            if isinstance(effect, SendHeartbeat):
                assert len(encode(effect.heartbeat, KEY)) < 1400


def test_no_beat_with_the_right_key_ends_pulse() -> None:
    """Where the key is known or crc, each field is a stranger's: 65 beats with sequence number 0 ended it once."""
    for seed in range(200):
        drawn = random.Random(seed)
        one, now_ns, lives = heart(0, 100), SECOND, drawn.choice([1, 3, 500])
        for _ in range(150):
            now_ns += drawn.choice([0, MS, 60 * MS])
            life = drawn.randrange(lives) + 1
            frame = HeartbeatHeader(
                CLUSTER, drawn.choice([0, 1, 1, 2]), life, 0, drawn.choice([0, 0, 1, 2**63 - 1]), life,
                (Echo(0, drawn.choice([0, one.nonce]), drawn.choice([0, 1, 2**63 - 1])),),
            )  # fmt: skip
            one.receive_heartbeat(
                drawn.choice(["eth0", "eth1"]), now_ns, Heartbeat(frame, NodeReport(mode=NodeMode.ONLINE))
            )
            one.on_timer(now_ns)
        one.export_state()
