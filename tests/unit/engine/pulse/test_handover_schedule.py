"""Leases survive a change of the node list, however long the daemons take to exit."""

from __future__ import annotations

import pytest

from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.effects import SendHeartbeat
from hbcore.engine.pulse.handover_schedule import LEAD_NS, MAX_WAIT_NS
from hbcore.model.config import MS, NEVER, SECOND
from hbcore.model.effects import PublishReport
from hbcore.model.heartbeat import NodeMode, NodeReport
from hbcore.model.timing import PROFILES

TIMING = PROFILES["standard"]
START = 1000 * SECOND
FIRST_EXIT = START + SECOND


def start_cores(count: int) -> list[PulseCore]:
    cores = []
    for index in range(count):
        core = PulseCore(
            node_index=index,
            cluster=b"cluster!",
            incarnation=1,
            generation=0,
            nonce=index + 1,
            timing=TIMING,
            ping_targets=(),
            now_ns=START,
            resumed=True,
            node_count=count,
        )
        core.handle_daemon_message(START, PublishReport(NodeReport(NodeMode.ONLINE)))
        cores.append(core)
    return cores


def hand_over(cores: list[PulseCore], exits_ns: list[int], *, with_peers: bool = True) -> dict[PulseCore, int]:
    """Exchange heartbeats while the daemons exit at the given times. Return when each core has handed over."""
    done: dict[PulseCore, int] = {}
    for now in range(START, FIRST_EXIT + 3 * SECOND, MS):
        for core, exit_ns in zip(cores, exits_ns, strict=True):
            if core in done:
                continue
            if now <= exit_ns:
                core.on_daemon_changed(now)
            for effect in core.on_timer(now):
                if isinstance(effect, SendHeartbeat):
                    for peer in set(cores) - {core, *done}:
                        peer.receive_heartbeat("eth0", now, effect.heartbeat)
            if now >= exit_ns and core.poll_handover(now, with_peers=with_peers):
                done[core] = now
    return done


@pytest.mark.parametrize("count", [2, 3])
def test_nodes_hand_over_together_and_with_fresh_echoes(count: int) -> None:
    cores = start_cores(count)
    done = hand_over(cores, [FIRST_EXIT + index * 730 * MS for index in range(count)])
    assert max(done.values()) - min(done.values()) <= 2 * MS
    for core in cores:
        assert all(done[core] - peer.echo_ns < TIMING.keepalive_ns // 2 for peer in core.peers.values())


@pytest.mark.parametrize(("with_peers", "wait_ns"), [(True, MAX_WAIT_NS), (False, LEAD_NS)])
def test_wait_for_a_peer_that_does_not_hand_over_is_bounded(with_peers: bool, wait_ns: int) -> None:
    cores = start_cores(2)
    assert hand_over(cores, [FIRST_EXIT, NEVER], with_peers=with_peers) == {cores[0]: FIRST_EXIT + wait_ns}


@pytest.mark.parametrize(
    ("announced", "exit_ns", "expected"), [(1, NEVER, True), (2, NEVER, False), (1, FIRST_EXIT, False)]
)
def test_only_a_peer_that_has_withdrawn_its_readiness_would_be_stranded(
    announced: int, exit_ns: int, expected: bool
) -> None:
    core, peer = start_cores(2)
    peer.handle_daemon_message(START, PublishReport(NodeReport(NodeMode.ONLINE, config_digest=announced)))
    due_ns = hand_over([core, peer], [FIRST_EXIT, exit_ns])[core]
    assert core.handover.would_strand_peer(core.peers.values(), 2, due_ns) is expected
