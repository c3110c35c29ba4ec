"""Fencing: when a node is powered off, and by which peer (docs/design/fencing.md).

The real engine runs in the simulator. The tests check the owners, the hosts' power and the number of fence actions.
"""

from __future__ import annotations

from itertools import combinations, product

import pytest
from msgspec.structs import replace

from hbcore.engine.controller import select_policy
from hbcore.engine.membership import off
from hbcore.engine.policy import fence_turns, fencing
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MANUAL_TAKEOVER, SECOND, ClusterConfig
from hbcore.model.events import Actor, CommandReceived, FenceFinished
from tests.sim.scenarios.membership_scenario import with_nodes
from tests.support.engine.backend import get_engine
from tests.support.engine.majority import DB, MajoritySim, database_config, nodes_running, run_exclusively
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import (
    DEVICE,
    build_cluster,
    with_fence_devices,
    with_ping_node,
    with_timed_takeover,
    with_watchdog,
)

THREE = with_fence_devices(build_cluster(3, 1, exclusive_groups=1))
DATABASE = "mysqld0"


def fence_count(sim: MajoritySim) -> int:
    return sim.checker.counts["fenced"]


def test_exclusive_group_fails_over_after_its_owner_is_fenced() -> None:
    sim = MajoritySim(THREE)
    sim.node(1).freeze()
    sim.run(7)
    assert (sim.owners(DATABASE), fence_count(sim)) == (["node2"], 1)


def test_node_that_a_majority_hears_is_not_fenced() -> None:
    """Only the link between two of the three nodes is cut."""
    sim = MajoritySim(THREE)
    sim.world.network.heartbeats_cut |= {("eth0", 0, 1), ("eth0", 1, 0)}
    sim.run(9)
    assert (sim.owners(DATABASE), fence_count(sim)) == (["node1"], 0)


def test_non_exclusive_group_fails_over_without_fencing() -> None:
    sim = MajoritySim(with_fence_devices(build_cluster(3)))
    sim.node(1).freeze()
    sim.run(7)
    assert (sim.owners(), fence_count(sim)) == (["node2"], 0)


def test_fence_result_counts_only_for_the_current_incarnation() -> None:
    sim = MajoritySim(THREE)
    sim.node(1).power_off()
    sim.run(1)
    engine = sim.node(2).engine
    assert engine is not None
    peer = engine.state.peers["node1"]
    fencing.on_fence_result(engine.state, FenceFinished("node1", peer.incarnation - 1), sim.node(2).now)
    assert not off.is_replicated(engine.state, peer)
    fencing.on_fence_result(engine.state, FenceFinished("node1", peer.incarnation), sim.node(2).now)
    assert off.is_replicated(engine.state, peer)


def test_partitioned_pair_fences_only_one_node() -> None:
    """Each node runs a database. The node whose name sorts last delays its fence action, and is fenced first."""
    pair = with_nodes(with_fence_devices(build_cluster(3, 2, exclusive_groups=2)), ("node1", "node2"))
    sim = MajoritySim(pair)
    sim.run(12)
    assert (sim.owners("mysqld0"), sim.owners("mysqld1")) == (["node1"], ["node2"])
    sim.partition(1)
    sim.world.network.pairs_cut.add("eth0")
    sim.run(6.4)
    assert (fence_count(sim), sim.node(1).powered, sim.node(2).powered) == (1, True, False)


@pytest.mark.slow
@pytest.mark.parametrize(("reloads", "interval_s"), [((1,), 0), ((2,), 0), ((1, 2), 0), ((2, 1), 10)])
@pytest.mark.parametrize("groups", [1, 2])
def test_reloads_during_a_partition_never_make_a_pair_fence_each_other(
    reloads: tuple[int, ...], interval_s: int, groups: int
) -> None:
    """The devices fail, so that both nodes can try. Their commands must be a whole turn apart."""
    pair = with_fence_devices(build_cluster(2, groups, exclusive_groups=groups))
    sim = MajoritySim(pair)
    sim.world.fence_devices_fail = True
    sim.world.network.pairs_cut.add("eth0")
    for number in reloads:
        assert sim.node(number).hot_restart(pair) == ""
        sim.world.run(interval_s)
    sim.world.run(48)
    attempts = [entry for entry in sim.world.log if entry.code == "fencing"]
    assert attempts
    for first, second in combinations(attempts, 2):
        assert first.node == second.node or second.at_ns - first.at_ns > 0.9 * pair.timing.fence_delay_ns


def list_seconds_of_turns(sim: MajoritySim, number: int) -> list[int]:
    """Return the seconds from now at which a node of a pair may fence, as far as it knows."""
    node, state = sim.node(number), get_engine(sim, number).state
    return [ahead for ahead in range(200) if fence_turns.is_own_turn(state, state.peer, node.now + ahead * SECOND)]


def with_timing(config: ClusterConfig, **seconds: int) -> ClusterConfig:
    timers = {f"{name}_ns": value * SECOND for name, value in seconds.items()}
    return replace(config, timing=replace(config.timing, **timers))


@pytest.mark.slow
@pytest.mark.parametrize("is_one_way", [False, True])
@pytest.mark.parametrize(
    ("old", "new", "reloads_before", "reloads_after"),
    [
        pytest.param({"grace": 15}, {}, {1: 17, 2: 2}, (), id="longer-grace-still-advertised"),
        pytest.param({"grace": 15}, {}, {2: 17}, (1,), id="grace-shortened-without-contact"),
        pytest.param({"fence_delay": 20}, {}, {2: 2}, (1,), id="delay-shortened-without-contact"),
        pytest.param({}, {"fence_delay": 15}, {}, (1,), id="delay-lengthened-without-contact"),
    ],
)
def test_pair_computes_the_same_turns_while_its_timing_changes(
    old: dict[str, int],
    new: dict[str, int],
    reloads_before: dict[int, int],
    reloads_after: tuple[int, ...],
    is_one_way: bool,
) -> None:
    pair = with_fence_devices(build_cluster(2, 2, exclusive_groups=2))
    sim = MajoritySim(with_timing(pair, **old))
    for number, wait_s in reloads_before.items():
        assert sim.node(number).hot_restart(with_timing(pair, **new)) == ""
        sim.world.run(wait_s)
    sim.world.network.heartbeats_cut |= {("eth0", 1, 0)} if is_one_way else {("eth0", 1, 0), ("eth0", 0, 1)}
    sim.world.run(1)
    for number in reloads_after:
        assert sim.node(number).hot_restart(with_timing(pair, **new)) == ""
    sim.world.run(2)
    first, second = (list_seconds_of_turns(sim, number) for number in (1, 2))
    assert min(abs(one - other) for one, other in product(first, second)) >= 7


@pytest.mark.slow
def test_late_heartbeat_with_a_stale_echo_moves_no_turn() -> None:
    """The advertised grace period drops while node2 receives nothing. One late heartbeat then reaches node2."""
    pair = with_fence_devices(build_cluster(2, 2, exclusive_groups=2))
    sim = MajoritySim(with_timing(pair, grace=15))
    sim.world.fence_devices_fail = True
    for number in (1, 2):
        assert sim.node(number).hot_restart(pair) == ""
    sim.world.run(13)
    to_first, to_second = ("eth0", 1, 0), ("eth0", 0, 1)
    for cut, seconds in (({to_second}, 3), ({to_first, to_second}, 0.5), ({to_first}, 0.1), ({to_first, to_second}, 1)):
        sim.world.network.heartbeats_cut = cut
        sim.world.run(seconds)
    assert [get_engine(sim, number).state.peer.turn_grace_ns for number in (1, 2)] == [15 * SECOND] * 2


@pytest.mark.system
def test_lost_pings_do_not_cancel_out_the_fence_delay() -> None:
    """The grace period of the node that has the first turn restarts, and ends just as the second turn begins."""
    sim = MajoritySim(with_ping_node(with_fence_devices(build_cluster(2, 2, exclusive_groups=2))))
    world = sim.world
    sim.partition(1)
    world.network.pairs_cut.add("eth0")
    for up_s, down_s in ((3, 2.5), (2, 2.1)):
        world.run(up_s)
        world.network.pings_cut.add(0)
        world.run(down_s)
        world.network.pings_cut.clear()
    world.run(7)
    assert sim.checker.counts["powered off by fencing"] == 1


@pytest.mark.system
@pytest.mark.parametrize("has_manual_group", [False, True])
def test_late_standby_does_not_fence_in_the_turn_of_an_owner_that_has_released_unheard(has_manual_group: bool) -> None:
    pair = with_ping_node(with_fence_devices(build_cluster(2, 2, exclusive_groups=2)))
    database, other = pair.groups
    manual = replace(other, prefer=database.prefer, takeover_delay_ns=MANUAL_TAKEOVER)
    sim = MajoritySim(replace(pair, groups=(database, manual) if has_manual_group else (database,)))
    world = sim.world
    assert sim.owners(DATABASE) == ["node1"]
    world.power_off_delay_ns = 5 * SECOND
    assert sim.node(1).run_command("group-move", "node2", DATABASE) == ""
    sim.partition(1)
    world.network.pairs_cut.add("eth0")
    world.network.pings_cut.add(1)
    world.run(24)
    world.network.pings_cut.clear()
    world.run(14)
    assert (sim.checker.counts["fencing"], sim.checker.violations) == (1, [])


@pytest.mark.system
def test_lost_standby_is_fenced_if_a_rebooted_witness_withholds_its_vote() -> None:
    sim = MajoritySim(with_watchdog(with_fence_devices(build_cluster(3, 1, witnesses=1, exclusive_groups=1))))
    sim.node(2).can_boot = False
    sim.node(2).power_off()
    sim.run(2)
    sim.node(3).power_off()
    sim.run(10)
    assert sim.owners(DATABASE) == []
    sim.node(3).boot()
    sim.run(20)
    assert (fence_count(sim), sim.owners(DATABASE)) == (1, ["node1"])


def with_fence_delay(config: ClusterConfig, seconds: int) -> ClusterConfig:
    return with_timing(config, grace=1, fence_delay=seconds)


@pytest.mark.parametrize("delays_s", [(1, 1), (3, 1), (1, 3)])
def test_longer_fence_delay_of_the_two_nodes_applies(delays_s: tuple[int, int]) -> None:
    """The lost node has the first turn. That its device would report "off" does not shorten the wait."""
    pair = with_fence_devices(build_cluster(2, 2, exclusive_groups=2))
    sim = MajoritySim(with_fence_delay(pair, 1))
    for machine, seconds in zip(sim.world.machines, delays_s, strict=True):
        assert machine.hot_restart(with_fence_delay(pair, seconds)) == ""
        sim.run(1)
    sim.node(1).power_off()
    sim.run(0.8 + max(delays_s))
    assert (sim.checker.counts["fencing"], sim.owners(DATABASE)) == (0, [])
    sim.run(2)
    assert (fence_count(sim), sim.owners(DATABASE)) == (1, ["node2"])


def test_failed_fence_is_retried_after_a_delay() -> None:
    sim = MajoritySim(THREE)
    sim.node(1).power_off()
    sim.run(5.2)
    engine, now = sim.node(2).engine, sim.node(2).now
    assert engine is not None
    fencing.on_fence_result(engine.state, FenceFinished("node1", 1, "no route"), now)
    assert engine.state.peers["node1"].fence_attempt.error == "no route"
    assert list(fencing.request_due_fences(engine.state, select_policy(engine.state), now)) == []
    engine.state.peers["node1"].fence_attempt.retry_ns = now
    assert [request.node for request in fencing.request_due_fences(engine.state, select_policy(engine.state), now)] == [
        "node1"
    ]


def test_earlier_power_query_does_not_delay_a_fence() -> None:
    pair = with_fence_delay(with_fence_devices(build_cluster(2)), 1)
    sim = MajoritySim(replace(pair, trusts_arp=False, timing=replace(pair.timing, initdead_ns=2 * SECOND)))
    sim.world.network.pairs_cut.add(DEVICE)
    sim.world.crash(sim.node(2), "pulse")
    sim.run(5)
    engine = sim.node(2).engine
    assert engine is not None and engine.state.peer.fence_attempt.error
    sim.world.network.pairs_cut.clear()
    sim.run(2)
    sim.node(1).power_off()
    sim.run(4)
    assert (fence_count(sim), sim.owners()) == (1, ["node2"])


def test_takeover_without_fence_devices_waits_for_the_watchdog_of_a_frozen_owner() -> None:
    sim = MajoritySim(with_watchdog(build_cluster(3, 1, exclusive_groups=1)))
    sim.node(1).freeze()
    sim.run(9)
    assert sim.owners(DATABASE) == ["node1"], "the database may still be running on node1"
    sim.partition(1)  # if it rejoined after the reset, it would get the database back without a takeover
    sim.run(16)
    assert sim.owners(DATABASE) == []
    sim.run(5)
    assert sim.owners(DATABASE) == ["node2"]
    assert sim.checker.counts["restarted by the watchdog"] == 1


def test_watchdog_that_may_be_paused_is_no_proof() -> None:
    sim = MajoritySim(with_watchdog(build_cluster(3, 1, exclusive_groups=1)))
    owner = sim.node(1)
    owner.may_be_paused = True
    assert owner.daemon is not None
    owner.daemon.inspect_host()
    sim.run(1)
    owner.pause()
    sim.run(35)
    assert not sim.node(2).kernel.services and not sim.node(3).kernel.services


@pytest.mark.system
def test_partitioned_owner_stops_its_database_and_avoids_a_watchdog_reset() -> None:
    sim = MajoritySim(with_watchdog(build_cluster(3, 1, exclusive_groups=1)))
    sim.partition(1)
    sim.run(7)
    assert sim.owners(DATABASE) == []
    sim.run(22)
    assert (sim.owners(DATABASE), sim.checker.counts["restarted by the watchdog"]) == (["node2"], 0)


def start_hanging_probe(sim: MajoritySim, number: int) -> None:
    sim.node(number).agents[DB] = AgentBehavior(hanging=frozenset({"status", "stop"}))
    sim.node(number).kill_daemon()


@pytest.mark.system
@pytest.mark.parametrize("nodes", [2, 3])
def test_slow_probe_does_not_trigger_the_watchdog(nodes: int) -> None:
    """That is, until the node is isolated: the database may be running there."""
    sim = MajoritySim(with_watchdog(with_timed_takeover(with_ping_node(database_config(nodes)))))
    start_hanging_probe(sim, 2)
    run_exclusively(sim, 13)
    assert (nodes_running(sim), sim.checker.counts["restarted by the watchdog"]) == (["node1"], 0)
    sim.world.network.interface_faults[1, DEVICE] = "silent"
    run_exclusively(sim, 16)
    assert (nodes_running(sim), sim.checker.counts["restarted by the watchdog"]) == (["node1"], 1)


def test_slow_probe_does_not_reset_the_survivor_of_a_pair() -> None:
    sim = MajoritySim(with_watchdog(with_timed_takeover(with_ping_node(database_config(2)))))
    start_hanging_probe(sim, 2)
    sim.node(1).power_off()
    run_exclusively(sim, 18)
    assert sim.checker.counts["restarted by the watchdog"] == 0


def test_hbcored_restart_does_not_trigger_the_watchdog() -> None:
    sim = MajoritySim(with_watchdog(build_cluster(3, 1, exclusive_groups=1)))
    sim.node(1).kill_pulse()
    sim.run(5)
    sim.node(1).kill_daemon()
    sim.run(12)
    assert (sim.owners(DATABASE), sim.checker.counts["restarted by the watchdog"]) == (["node1"], 0)


@pytest.mark.parametrize("nodes", [2, 3])
def test_operator_can_fence_a_live_node(nodes: int) -> None:
    """The node is fenced once, and its database starts elsewhere."""
    config = with_fence_devices(build_cluster(3, 1, exclusive_groups=1))
    sim = MajoritySim(config if nodes == 3 else with_nodes(config, ("node1", "node2")))
    engine, now = sim.node(2).engine, sim.node(2).now
    assert engine is not None
    plan = engine.plan(now, Command(CommandVerb.FENCE, "node1", device=True))
    assert [(step.kind, step.to) for step in plan.steps] == [("mode", ""), ("move", "node2")]
    daemon = sim.node(2).daemon
    assert daemon is not None
    daemon.send_events(CommandReceived(1, plan, Actor()))
    sim.run(4)
    assert (sim.owners(DATABASE), fence_count(sim)) == (["node2"], 1)


@pytest.mark.parametrize(
    ("agents", "code"),
    [
        (["fence_ipmilan"], "plan-power-off"),
        (["fence_scsi"], "plan-lock-out"),
        (["fence_ipmilan", "fence_mpath"], "plan-lock-out-or-power-off"),
    ],
)
def test_fence_preview_names_the_effect_of_the_devices(agents: list[str], code: str) -> None:
    devices = tuple(replace(THREE.fencing[0], node="node1", agent=agent) for agent in agents)
    node = MajoritySim(replace(build_cluster(3), fencing=devices)).node(2)
    assert node.engine is not None
    assert node.engine.plan(node.now, Command(CommandVerb.FENCE, "node1", device=True)).steps[0].code == code


def test_fence_command_is_refused_without_a_device() -> None:
    sim = MajoritySim(build_cluster(3))
    engine = sim.node(2).engine
    assert engine is not None
    plan = engine.plan(sim.node(2).now, Command(CommandVerb.FENCE, "node1", device=True))
    assert plan.refused == "fence-no-device"


@pytest.mark.system
def test_fenced_node_that_boots_into_a_partition_starts_nothing() -> None:
    pair = with_nodes(with_fence_devices(build_cluster(3, 1, exclusive_groups=1)), ("node1", "node2"))
    sim = MajoritySim(pair)
    sim.partition(1)
    sim.world.network.lan_cut = True
    sim.run(40)  # node1 is fenced and boots, and initdead expires
    assert (sim.owners(DATABASE), fence_count(sim), sim.node(1).powered) == (["node2"], 1, True)


def test_owner_that_stays_off_after_a_blackout_does_not_block_the_group() -> None:
    """No node has heard the owner since booting, but its fence device confirms that it is off."""
    sim = MajoritySim(THREE)
    for number in (1, 2, 3):
        sim.node(number).power_off()
    sim.run(1)
    for number in (2, 3):
        sim.node(number).boot()
    sim.run(20)
    assert (sim.owners(DATABASE), sim.node(1).powered) == (["node2"], False)


def test_operator_confirmation_unblocks_a_group_without_a_fence_device() -> None:
    """This works even though no node has heard the owner since booting."""
    sim = MajoritySim(build_cluster(3, 1, exclusive_groups=1))
    for number in (1, 2, 3):
        sim.node(number).power_off()
    sim.run(1)
    for number in (2, 3):
        sim.node(number).boot()
    sim.run(16)
    assert sim.owners(DATABASE) == []
    assert list_previewed_starts(sim, "node1") == {DATABASE: "node2"}
    assert sim.node(3).run_command("fence", "node1") == ""
    sim.run(2)
    assert sim.owners(DATABASE) == ["node2"]


def list_previewed_starts(sim: MajoritySim, lost_node: str) -> dict[str, str]:
    """Return the node of each group that node3's preview of `fence confirm` starts."""
    machine = sim.node(3)
    assert machine.daemon is not None
    plan = machine.daemon.engine.plan(machine.now, Command(CommandVerb.FENCE, node=lost_node))
    assert not plan.refused
    return {step.subject: step.node for step in plan.steps if step.kind == "start"}


@pytest.mark.system
def test_confirmation_previews_only_the_starts_that_it_causes() -> None:
    config = build_cluster(5, 2, exclusive_groups=1)
    first, second = sorted(config.groups, key=lambda group: not group.exclusive)
    sim = MajoritySim(replace(config, groups=(first, replace(second, starts_after=(first.name,)))))
    assert sim.owners(first.name) == ["node2"]
    sim.node(2).power_off()
    sim.run(2)
    sim.node(1).power_off()
    sim.run(6)  # the deadtime and the grace period
    assert not list_previewed_starts(sim, "node1")
    previewed = list_previewed_starts(sim, "node2")
    assert sim.node(3).run_command("fence", "node2") == ""
    sim.run(2)
    assert {name: [node] for name, node in previewed.items()} == {g.name: sim.owners(g.name) for g in (first, second)}


def test_split_brain_after_a_false_confirmation_ends_when_the_node_returns() -> None:
    sim = MajoritySim(build_cluster(3, 1, exclusive_groups=1))
    sim.world.network.interface_faults[0, "eth0"] = "silent"
    sim.run(2)
    sim.checker.counts.clear()
    assert sim.node(2).run_command("fence", "node1") == ""
    sim.world.run(3)
    assert sim.owners(DATABASE) == ["node1", "node2"], "a false confirmation causes a split brain"
    sim.world.network.heal()
    sim.world.run(1)
    assert len(sim.owners(DATABASE)) == 1
    sim.world.run(3)
    assert sim.checker.counts["confirm-off-revoked"] >= 1, (
        "the confirmation must be revoked, so that the next loss needs a new one"
    )


def test_node_that_left_cleanly_is_not_fenced_after_a_daemon_restart() -> None:
    pair = with_nodes(with_fence_devices(build_cluster(3, 1, exclusive_groups=1)), ("node1", "node2"))
    sim = MajoritySim(pair)
    sim.node(1).request_shutdown()
    sim.run(2)
    sim.node(2).kill_daemon()
    sim.run(8)
    assert (sim.owners(DATABASE), fence_count(sim)) == (["node2"], 0)


def test_manually_removed_owner_blocks_its_exclusive_group_until_cleared() -> None:
    """The other two nodes' configuration was edited while the owner kept running behind a partition."""
    sim = MajoritySim(THREE)
    sim.partition(1)
    remaining = with_nodes(THREE, ("node2", "node3"), majority=True)
    for number in (2, 3):
        sim.node(number).request_shutdown()
    sim.run(1)
    for number in (2, 3):
        sim.node(number).config = remaining
        sim.node(number).start_hbcored()
    sim.run(20)
    assert sim.owners(DATABASE) == ["node1"]
    sim.node(1).power_off()
    for number in (2, 3):
        assert sim.node(number).run_command("cleanup", "", DATABASE) == ""
    sim.run(2)
    assert sim.owners(DATABASE) == ["node2"]


@pytest.mark.system
def test_witness_is_not_reset_if_pulse_crashes_after_a_maintenance() -> None:
    sim = MajoritySim(with_watchdog(build_cluster(3, 1, witnesses=1, exclusive_groups=1)))
    for verb in ("maintenance-on", "maintenance-off"):
        assert sim.node(1).run_command(verb) == ""
        sim.run(2)
    sim.node(3).kill_pulse()
    sim.run(12)
    assert sim.checker.counts["restarted by the watchdog"] == 0


@pytest.mark.parametrize(("silent_s", "pause_s"), [(1, 5), (12, 12), (600, 30)])
def test_pause_after_a_failed_fence_grows_with_the_silence(silent_s: int, pause_s: int) -> None:
    sim = MajoritySim(THREE)
    sim.node(1).power_off()
    sim.run(1)
    engine = sim.node(2).engine
    assert engine is not None
    peer = engine.state.peers["node1"]
    now = peer.heard_ns + silent_s * SECOND
    fencing.on_fence_result(engine.state, FenceFinished("node1", 1, "no route"), now)
    assert peer.fence_attempt.retry_ns - now == pause_s * SECOND


def test_failed_fence_is_forgotten_when_the_node_returns() -> None:
    sim = MajoritySim(THREE)
    sim.node(1).power_off()
    sim.run(1)
    engine = sim.node(2).engine
    assert engine is not None
    fencing.on_fence_result(engine.state, FenceFinished("node1", 1, "no route"), sim.node(2).now)
    sim.node(1).boot()
    sim.run(1)
    attempt = engine.state.peers["node1"].fence_attempt
    assert (attempt.error, attempt.retry_ns) == ("", 0)
