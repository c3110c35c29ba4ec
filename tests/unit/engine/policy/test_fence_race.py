"""Whether a node of a pair fences the other, and in which turn (docs/design/fencing.md#turns).

The devices fail, so that both nodes get their turns. Unless stated otherwise, node1 runs the database.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.controller import find_obstacle
from hbcore.engine.groups.address_probe import AddressProbe
from hbcore.engine.groups.blockers import Obstacle
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.operator import planner
from hbcore.engine.policy import fence_causes, fence_turns
from hbcore.engine.policy.fence_causes import FenceCause
from hbcore.engine.state import EngineState
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, SECOND, ClusterConfig, Timing
from hbcore.model.events import CarrierChanged, ProbeFinished, ProbeReply
from tests.support.engine.majority import DB, MajoritySim
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.world import NetworkNoise
from tests.support.sim.configs import DEVICE, build_cluster, with_fence_devices, with_ping_node

GRACE_S = 2
DELAY_S = 2
# The lease is longer than a turn, so a node that counted from the end of the lease would be out of step.
TIMING = Timing(250 * MS, 600 * MS, SECOND, SECOND, SECOND, grace_ns=GRACE_S * SECOND, fence_delay_ns=DELAY_S * SECOND)
DATABASE = "mysqld0"


def build_fenced(nodes: int = 2, groups: int = 1) -> ClusterConfig:
    config = with_ping_node(with_fence_devices(build_cluster(nodes, groups, exclusive_groups=groups)))
    return replace(config, timing=TIMING)


PAIR = build_fenced()


@cached_state
def start(config: ClusterConfig = PAIR) -> MajoritySim:
    sim = MajoritySim(config)
    sim.world.run(1)
    assert sim.owners(DATABASE) == ["node1"]
    sim.world.fence_devices_fail = True
    return sim


def start_with_deaf_standby(config: ClusterConfig = PAIR) -> MajoritySim:
    sim = start(config)
    sim.world.network.heartbeats_cut.add((DEVICE, 0, 1))
    return sim


def get_state(sim: MajoritySim, number: int) -> EngineState:
    engine = sim.node(number).engine
    assert engine is not None
    return engine.state


def run_turns(sim: MajoritySim, last_turn: int) -> list[tuple[int, str, str]]:
    """Run from a fault until the end of a turn, and return the turn, node and cause of each attempt."""
    world = sim.world
    fault_ns = world.now
    world.run(GRACE_S + (last_turn + 0.4) * DELAY_S)
    attempts = []
    for entry in world.log:
        if entry.code in list(FenceCause):
            turn = ((entry.at_ns - fault_ns) / SECOND - GRACE_S) / DELAY_S
            assert turn == pytest.approx(round(turn), abs=0.2)
            attempts.append((round(turn), entry.node, entry.code))
    return attempts


def list_own_turns(state: EngineState, offset_ns: int = 0) -> list[int]:
    """Return in which of the turns -2 to 6 the node could fence a peer that fell silent, `offset_ns` into each."""
    first_ns = state.peer.two_way_ns + GRACE_S * SECOND + offset_ns
    delay_ns = state.peer.fence_delay_ns
    return [turn for turn in range(-2, 7) if fence_turns.is_own_turn(state, state.peer, first_ns + turn * delay_ns)]


def get_obstacle(sim: MajoritySim, number: int) -> str:
    state = get_state(sim, number)
    return find_obstacle(state, state.groups[DATABASE], sim.node(number).now)


@pytest.mark.parametrize("groups", [1, 2])
@pytest.mark.parametrize("has_ping_node", [True, False])
@pytest.mark.parametrize("paths", [[(0, 1)], [(1, 0)], [(0, 1), (1, 0)]], ids=["standby deaf", "owner deaf", "both"])
def test_lost_heartbeats_fence_no_host_that_answers(
    paths: list[tuple[int, int]], has_ping_node: bool, groups: int
) -> None:
    config = build_fenced(groups=groups)
    sim = start(config if has_ping_node else replace(config, pings=()))
    owners = [sim.owners(group.name) for group in config.groups]
    sim.world.network.heartbeats_cut.update((DEVICE, *path) for path in paths)
    assert run_turns(sim, 4) == []
    assert [sim.owners(group.name) for group in config.groups] == owners
    assert get_obstacle(sim, 2) == (Obstacle.FENCING_WITHHELD if (0, 1) in paths else Obstacle.ONE_WAY)


def test_hung_owner_is_fenced_in_the_first_turn_after_its_host_has_been_silent_for_the_grace_period() -> None:
    sim = start()
    sim.node(1).freeze()
    sim.world.schedule(3 * SECOND, sim.node(1).power_off)
    assert run_turns(sim, 2) == [(2, "node2", FenceCause.SILENT)]


def test_operator_can_fence_a_hung_owner() -> None:
    sim = start()
    sim.world.fence_devices_fail = False
    sim.node(1).freeze()
    assert run_turns(sim, 1) == []
    assert sim.node(2).run_command("fence", "node1", device=True) == ""
    sim.world.run(4)
    assert sim.owners(DATABASE) == ["node2"]


def test_plan_announces_no_fencing_of_a_host_that_answers() -> None:
    sim = start()
    assert sim.node(2).run_command("standby", "node2") == ""
    sim.world.run(1)
    sim.node(1).freeze()
    sim.world.run(4)
    plan = planner.plan_command(get_state(sim, 2), Command(CommandVerb.ONLINE, "node2"), sim.node(2).now)
    assert [step.code for step in plan.steps if step.subject != "node2"] == [Obstacle.FENCING_WITHHELD]
    assert not plan.expected


def test_delay_is_not_ended_in_vain_while_the_host_answers() -> None:
    sim = start(replace(PAIR, groups=(replace(PAIR.groups[0], takeover_delay_ns=60 * SECOND),)))
    sim.node(1).freeze()
    sim.world.run(4)
    assert sim.node(2).run_command(CommandVerb.MOVE, "node2", group=DATABASE) == "why-fencing-withheld"


def test_short_gap_in_the_replies_does_not_fence_a_host_whose_heartbeats_are_blocked() -> None:
    sim = start_with_deaf_standby()
    world, turn_ns = sim.world, (GRACE_S + 2 * DELAY_S) * SECOND
    world.schedule(turn_ns - SECOND, lambda: setattr(world.network, "lan_cut", True))
    world.schedule(turn_ns + 600 * MS, lambda: setattr(world.network, "lan_cut", False))
    assert run_turns(sim, 3) == []


def test_reply_from_a_cache_does_not_protect_a_host() -> None:
    mac = bytes(6)
    probe = AddressProbe((), SECOND, peer_base_ips=("10.0.0.1",))
    for at_ns, is_confirmed in ((SECOND, True), (2 * SECOND, False)):
        result = ProbeFinished(1, at_ns, at_ns + MS, (ProbeReply("10.0.0.1", mac, is_confirmed),))
        probe.record_round(result, (mac,), (), veto=True, expected=False)
    assert probe.peer_confirmed_ns == SECOND


def test_owner_that_falls_silent_after_a_failed_stop_is_fenced_although_its_host_answers() -> None:
    sim = start()
    sim.node(1).agents[DB] = AgentBehavior(failing=frozenset({"stop"}))
    sim.node(1).request_shutdown()
    sim.world.run(4 * GRACE_S)
    state = get_state(sim, 2)
    assert state.groups[DATABASE].address_probe.peer_host_answered
    assert [cause for _, cause in fence_causes.find_causes(state, state.peer, sim.node(2).now)] == [FenceCause.SILENT]


@pytest.mark.parametrize("delay_ms", range(0, 10_000, 1300))
@pytest.mark.parametrize("deadtime_s", [0.5, 3])
def test_confirmation_is_accepted_two_seconds_after_the_power_of_a_hung_owner_was_cut(
    deadtime_s: float, delay_ms: int
) -> None:
    deadtime_ns = int(deadtime_s * SECOND)
    timing = Timing(100 * MS, deadtime_ns // 2, deadtime_ns, deadtime_ns, deadtime_ns)
    sim = start(replace(PAIR, fencing=(), timing=timing))
    assert sim.node(2).run_command("standby", "node2") == ""  # so it may not take over
    sim.world.run(1)
    sim.node(1).freeze()
    sim.world.run(deadtime_s + 2 + delay_ms / 1000)
    assert sim.node(2).run_command("fence", "node1") == "fence-vip-responds"
    sim.node(1).power_off()
    sim.world.run(2)
    assert sim.node(2).run_command("fence", "node1") == ""


def test_standby_goes_first_after_a_power_loss() -> None:
    sim = start()
    sim.node(1).power_off()
    assert run_turns(sim, 0) == [(0, "node2", FenceCause.SILENT)]


@pytest.mark.parametrize(
    ("config", "device", "is_off", "restarts"),
    [
        pytest.param(PAIR, "eth1", True, False, id="direct cable to a crashed owner"),
        pytest.param(PAIR, "eth1", False, True, id="host answers"),
        pytest.param(PAIR, DEVICE, True, True, id="service interface"),
        pytest.param(replace(PAIR, trusts_arp=False), "eth1", True, True, id="untrusted ARP"),
        pytest.param(replace(PAIR, fencing=()), "eth1", True, True, id="no fencing"),
        pytest.param(build_fenced(nodes=3), "eth1", True, True, id="majority"),
    ],
)
def test_carrier_restarts_the_grace_period_unless_the_host_is_down(
    config: ClusterConfig, device: str, is_off: bool, restarts: bool
) -> None:
    sim = start_with_deaf_standby(config)
    if is_off:
        sim.node(1).power_off()
    sim.world.run(1.5)
    carrier_ns = sim.node(2).now
    sim.node(2).send_event(CarrierChanged(device, up=True))
    sim.world.run(0.1)
    assert (get_state(sim, 2).membership.observing_since_ns >= carrier_ns) is restarts


def test_standby_goes_first_if_the_owner_reports_that_it_receives_nothing() -> None:
    sim = start()
    sim.world.network.firewalled.add(0)
    assert run_turns(sim, 0) == [(0, "node2", FenceCause.DEAF)]


@pytest.mark.parametrize(
    ("config", "fencers"),
    [
        pytest.param(replace(PAIR, trusts_arp=False), ["node2"], id="untrusted ARP"),
        pytest.param(build_fenced(nodes=3), [], id="majority"),
    ],
)
def test_replies_protect_the_owner_only_if_trusted_in_a_pair(config: ClusterConfig, fencers: list[str]) -> None:
    assert run_turns(start_with_deaf_standby(config), 1) == [(0, node, FenceCause.SILENT) for node in fencers]


def test_nodes_of_a_partition_take_turns() -> None:
    sim = start(build_fenced(groups=2))
    sim.world.network.pairs_cut.add(DEVICE)
    assert run_turns(sim, 1) == [(0, "node1", FenceCause.SILENT), (1, "node2", FenceCause.SILENT)]


def test_stopped_database_does_not_count_in_a_race() -> None:
    sim = start(build_fenced(groups=2))
    assert sim.node(1).run_command("group-stop", group="mysqld1") == ""
    sim.world.run(2)
    assert get_state(sim, 2).groups["mysqld1"].is_owner
    sim.world.network.pairs_cut.add(DEVICE)
    assert run_turns(sim, 1) == [(0, "node2", FenceCause.SILENT)]


def test_standby_behind_a_congested_link_is_not_fenced() -> None:
    sim = start()
    sim.world.noises.append(NetworkNoise(delay_ms=400))  # the round trip exceeds the lease
    sim.world.run(GRACE_S + 1.5 * DELAY_S)
    assert not get_state(sim, 1).peer.is_in_contact(sim.node(1).now)
    assert not any(sim.checker.counts[cause] for cause in FenceCause)


def test_no_turn_belongs_to_both_nodes() -> None:
    sim = start()
    assert list_own_turns(get_state(sim, 1)) == [1, 4, 6]
    assert list_own_turns(get_state(sim, 2)) == [0, 2, 3, 5]


@pytest.mark.parametrize("held_count", [0, 1])
def test_node_that_wins_a_tie_goes_first(held_count: int) -> None:
    state = get_state(start(build_fenced(groups=1 + held_count)), 1)
    state.peer.fence_attempt.held_count = held_count
    assert list_own_turns(state) == [0, 2, 4, 6]


@pytest.mark.parametrize(("delay_s", "length_ms"), [(10, 2000), (1, 375)])
def test_turn_lasts_a_fifth_of_the_delay_and_longer_than_a_heartbeat_interval(delay_s: int, length_ms: int) -> None:
    state = get_state(start(replace(PAIR, timing=replace(TIMING, fence_delay_ns=delay_s * SECOND))), 1)
    assert list_own_turns(state, length_ms * MS) == [1, 4, 6]
    assert list_own_turns(state, (length_ms + 1) * MS) == []


def test_node_whose_count_the_peer_does_not_know_takes_only_later_turns() -> None:
    state = get_state(start(), 2)
    state.peer.fence_attempt.held_since_ns = state.peer.report_as_of_ns + 1
    assert list_own_turns(state) == [3, 5]


def test_delayed_takeover_waits_for_a_turn() -> None:
    """An owner whose release went unheard fences too, so an exception could power off both nodes."""
    sim = start(replace(PAIR, groups=(replace(PAIR.groups[0], takeover_delay_ns=7 * SECOND),)))
    sim.node(1).power_off()
    assert run_turns(sim, 3) == [(3, "node2", FenceCause.SILENT)]


def test_turns_count_from_the_first_heartbeat_if_contact_was_never_two_way() -> None:
    state = get_state(start(), 2)
    peer = state.peer
    peer.two_way_ns = peer.report_as_of_ns = 0
    assert list_own_turns(state, peer.heard_since_ns) == [3, 5]


@pytest.mark.parametrize("has_left", [True, False])
def test_no_race_with_a_peer_that_has_left_or_was_never_heard(has_left: bool) -> None:
    state = get_state(start(), 2)
    peer = state.peer
    assert fence_turns.is_race(peer, FenceCause.REPLICA)
    if has_left:
        peer.left = True
    else:
        peer.heard_ns = 0
    assert not fence_turns.is_race(peer, FenceCause.REPLICA)


@pytest.mark.parametrize("config", [PAIR, replace(PAIR, fencing=()), build_fenced(nodes=3)])
def test_grace_period_counts_from_a_one_way_fault_only_in_a_pair_with_fencing(config: ClusterConfig) -> None:
    sim = start(config)
    sim.world.network.firewalled.add(0)
    sim.world.run(2)
    peer = get_state(sim, 2).peers["node1"]
    assert (peer.unreachable_since_ns < peer.two_way_ns) is (config is PAIR)


def test_stop_that_an_outage_has_delayed_gets_the_grace_period() -> None:
    sim = start()
    world = sim.world
    sim.node(1).agents[DB] = AgentBehavior(failing=frozenset({"stop"}))
    world.network.switches_down.add(DEVICE)
    world.run(6)
    assert get_state(sim, 1).groups[DATABASE].phase is GroupPhase.BLOCKED
    world.network.heal()
    world.run(GRACE_S - 0.2)
    assert not sim.checker.counts[FenceCause.STOP_FAILED]
    world.run(1)
    assert sim.checker.counts[FenceCause.STOP_FAILED] == 1


def test_report_from_before_a_cleanup_fences_nobody() -> None:
    """The peer's daemon is busy, so its heartbeats still say "blocked" when the cleanup lets this node start."""
    sim = start()
    world = sim.world
    world.fence_devices_fail = False
    assert sim.node(2).run_command("standby", "node2") == ""  # so that the failed stop is not fenced at once
    sim.node(1).agents[DB] = AgentBehavior(failing=frozenset({"stop"}))
    assert sim.node(1).run_command("group-stop", group=DATABASE) == ""
    world.run(6)
    assert get_state(sim, 1).groups[DATABASE].phase is GroupPhase.BLOCKED
    del sim.node(1).agents[DB]
    sim.node(1).kernel.services.clear()
    sim.node(1).hang_daemon()
    world.schedule(SECOND, sim.node(1).resume_daemon)
    for verb, node, group in (("cleanup", "", DATABASE), ("online", "node2", ""), ("group-start", "", DATABASE)):
        assert sim.node(2).run_command(verb, node, group=group) == ""
    world.run(8)
    assert not sim.checker.counts[FenceCause.STOP_FAILED]
    assert len(sim.owners(DATABASE)) == 1
