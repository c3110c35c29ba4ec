"""Replay protection: authenticated heartbeats that do not echo a node's nonce must not disturb its real peer.

Two real pulse cores exchange heartbeats through function calls, and the tests inject handcrafted ones. They check how
each heartbeat is classified, and how long the cores wait for an accepted one.
"""

from __future__ import annotations

import random

import pytest

from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.effects import SendHeartbeat
from hbcore.engine.pulse.peer_session import HeartbeatClass, PeerSession
from hbcore.links.codec.envelope import encode
from hbcore.model.config import MS, SECOND, Timing
from hbcore.model.effects import PublishReport
from hbcore.model.heartbeat import Echo, Heartbeat, HeartbeatHeader, NodeMode, NodeReport
from hbcore.model.keys import AuthKey, AuthMethod

CLUSTER = b"webpair1"
TIMING = Timing()
STEP_NS = 10 * MS
KEY = AuthKey(1, AuthMethod.SHA1, b"0576e27920f46d92")


def make_core(index: int, incarnation: int, now_ns: int = 0) -> PulseCore:
    core = PulseCore(
        node_index=index,
        cluster=CLUSTER,
        incarnation=incarnation,
        generation=0,
        nonce=1000 + 7 * index + incarnation,
        timing=TIMING,
        ping_targets=(),
        now_ns=now_ns,
    )
    core.on_daemon_changed(now_ns)
    core.handle_daemon_message(now_ns, PublishReport(NodeReport(mode=NodeMode.ONLINE), False))
    return core


class Pair:
    """Two connected pulse cores. `proven_ns` holds the time at which each last accepted a heartbeat."""

    def __init__(self) -> None:
        self.now_ns = 0
        self.hearts = [make_core(0, 100), make_core(1, 100)]
        self.proven_ns = [0, 0]
        self.gap_ns = 0

    def run(self, for_ns: int) -> None:
        """Advance the time, and update `gap_ns`, the longest wait of either core for an accepted heartbeat."""
        end_ns = self.now_ns + for_ns
        while self.now_ns < end_ns:
            self.now_ns += STEP_NS
            for index in (0, 1):
                self.hearts[index].handle_daemon_message(
                    self.now_ns, PublishReport(NodeReport(mode=NodeMode.ONLINE), False)
                )  # keeps the daemon alive
                for effect in self.hearts[index].on_timer(self.now_ns):
                    if isinstance(effect, SendHeartbeat):
                        self.deliver(1 - index, effect.heartbeat)
            self.gap_ns = max(self.gap_ns, *(self.now_ns - at for at in self.proven_ns))

    def deliver(self, receiver: int, heartbeat: Heartbeat) -> None:
        kind, _ = self.hearts[receiver].receive_heartbeat("eth0", self.now_ns, heartbeat)
        if kind is HeartbeatClass.ACCEPTED:
            self.proven_ns[receiver] = self.now_ns


def forged_heartbeat(rng: random.Random, incarnation: int) -> Heartbeat:
    """Return a heartbeat that claims to be from node 0 or 1 and echoes a nonce that neither uses."""
    header = HeartbeatHeader(
        CLUSTER, rng.randrange(2), incarnation, 0, rng.randrange(2**63), 5, (Echo(0, 6, 0), Echo(1, 6, 0))
    )
    return Heartbeat(header, NodeReport(mode=NodeMode.ONLINE))


@pytest.mark.parametrize("incarnation", [1, 99, 100, 101, 2**63 - 1])
def test_forged_heartbeats_do_not_interrupt_contact_between_two_nodes(incarnation: int) -> None:
    pair, rng = Pair(), random.Random(694)
    pair.run(SECOND)
    pair.gap_ns = 0
    for _ in range(300):
        for receiver in (0, 1):
            heartbeat = forged_heartbeat(rng, incarnation)
            kind, forwarded = pair.hearts[receiver].receive_heartbeat("eth0", pair.now_ns, heartbeat)
            assert (
                kind is (HeartbeatClass.OWN if heartbeat.header.node == receiver else HeartbeatClass.UNPROVEN)
                and forwarded is None
            )
        pair.run(STEP_NS)
    assert pair.gap_ns <= TIMING.keepalive_ns + STEP_NS, "no heartbeat may echo a forged sender while the peer is heard"


def test_rebooted_node_is_accepted_while_its_old_heartbeats_are_replayed() -> None:
    """Replayed heartbeats compete with those of the new incarnation, which must win."""
    pair = Pair()
    pair.run(SECOND)
    replayed = Heartbeat(
        HeartbeatHeader(CLUSTER, 1, 100, 0, 5, 1107, (Echo(0, 4711, 0),)), NodeReport(mode=NodeMode.ONLINE)
    )  # echoes an outdated nonce
    pair.hearts[0] = make_core(0, 200, pair.now_ns)  # both nodes restart
    pair.hearts[1] = make_core(1, 200, pair.now_ns)
    start_ns = pair.now_ns
    for _ in range(100):
        pair.run(STEP_NS)
        pair.hearts[0].receive_heartbeat("eth0", pair.now_ns, replayed)
    assert min(pair.proven_ns) - start_ns > 500 * MS
    pair.gap_ns = 0
    for _ in range(100):
        pair.run(STEP_NS)
        pair.hearts[0].receive_heartbeat("eth0", pair.now_ns, replayed)
    assert pair.gap_ns <= TIMING.keepalive_ns + STEP_NS, "replays must have no effect once the peer is accepted"


def test_running_incarnation_is_echoed_in_turn_with_a_dead_one() -> None:
    def build(incarnation: int, seq: int) -> Heartbeat:
        return Heartbeat(HeartbeatHeader(CLUSTER, 1, incarnation, 0, seq, incarnation), NodeReport())

    session = PeerSession(TIMING)
    session.receive_unproven(build(100, 5), SECOND)
    nonces = []
    for seq in range(1, 5):
        now_ns = SECOND + seq * TIMING.keepalive_ns
        session.receive_unproven(build(200, seq), now_ns)
        echo = session.build_echo(1, now_ns, seq)
        assert echo is not None
        nonces.append(echo.nonce)
    assert nonces == [100, 200, 100, 200]


def test_replay_flood_does_not_prevent_contact_after_a_reboot() -> None:
    """Both nodes have rebooted, so neither knows the other. Heartbeats of ten earlier incarnations are replayed."""
    pair = Pair()
    pair.run(SECOND)
    pair.hearts = [make_core(n, 200, pair.now_ns) for n in (0, 1)]
    start_ns = pair.now_ns
    while min(pair.proven_ns) <= start_ns:
        for incarnation in range(100, 110):
            for receiver in (0, 1):
                header = HeartbeatHeader(
                    CLUSTER, 1 - receiver, incarnation, 0, 5, 1000 + incarnation, (Echo(receiver, 4711, 0),)
                )
                replayed = Heartbeat(header, NodeReport(mode=NodeMode.ONLINE))
                pair.hearts[receiver].receive_heartbeat("eth0", pair.now_ns, replayed)
        pair.run(STEP_NS)
        assert pair.now_ns - start_ns < 5 * SECOND


@pytest.mark.parametrize("seed", range(4))
def test_random_heartbeats_with_a_valid_nonce_are_classified_without_errors(seed: int) -> None:
    """The heartbeats that the core sends in response must also fit into one packet."""
    rng = random.Random(seed)
    pair = Pair()
    pair.run(SECOND)
    core = pair.hearts[0]
    for _ in range(5000):
        now = pair.now_ns = pair.now_ns + rng.choice([1, STEP_NS, SECOND])
        echo = Echo(
            rng.choice([0, 0, 0, 1, 255]),
            rng.choice([core.nonce, core.nonce, 0, 7]),
            rng.choice([0, 1, 10, rng.randrange(2**63)]),
            rng.randrange(2**32),
        )
        header = HeartbeatHeader(
            CLUSTER,
            rng.randrange(2),
            rng.choice([0, 99, 100, 101, rng.randrange(2**63)]),
            rng.choice([0, 1, 2**62]),
            rng.choice([0, 1, 50, rng.randrange(2**63)]),
            rng.randrange(1, 2**64),
            (echo,),
            rng.choice([1, 2, 255]),
        )
        kind, forwarded = core.receive_heartbeat(
            rng.choice(["eth0", "eth1"]), now, Heartbeat(header, NodeReport(mode=rng.choice(list(NodeMode))))
        )
        assert kind in set(HeartbeatClass)
        assert (forwarded is not None) == (kind in (HeartbeatClass.ACCEPTED, HeartbeatClass.REPEAT))
        assert kind not in (HeartbeatClass.ACCEPTED, HeartbeatClass.REPEAT) or (echo.node, echo.nonce) == (
            0,
            core.nonce,
        )
        for effect in core.on_timer(now):
            if isinstance(effect, SendHeartbeat):
                assert len(encode(effect.heartbeat, KEY)) < 1400


@pytest.mark.system
def test_random_header_fields_do_not_crash_pulse() -> None:
    """With a leaked key or `crc`, an attacker controls every field, and can send 65 heartbeats with sequence 0."""
    for seed in range(200):
        rng = random.Random(seed)
        core, now_ns, incarnations = make_core(0, 100), SECOND, rng.choice([1, 3, 500])
        for _ in range(150):
            now_ns += rng.choice([0, MS, 60 * MS])
            incarnation = rng.randrange(incarnations) + 1
            header = HeartbeatHeader(
                CLUSTER,
                rng.choice([0, 1, 1, 2]),
                incarnation,
                0,
                rng.choice([0, 0, 1, 2**63 - 1]),
                incarnation,
                (Echo(0, rng.choice([0, core.nonce]), rng.choice([0, 1, 2**63 - 1])),),
            )
            core.receive_heartbeat(
                rng.choice(["eth0", "eth1"]), now_ns, Heartbeat(header, NodeReport(mode=NodeMode.ONLINE))
            )
            core.on_timer(now_ns)
        core.export_state()
