"""Majority voting (docs/design/quorum.md#votes) with three or more nodes.

The real engine and pulse core run in the simulator, and the tests check owners, votes and downtime. The tests of vote
counting call `Elections` directly.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.elections import Elections
from hbcore.engine.pulse.peer_session import PeerSession
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, RELATIONS, SECOND, GuardMode
from hbcore.model.effects import PublishReport, StoredState
from hbcore.model.heartbeat import GroupReport, GroupRunState, NodeReport, OwnershipState
from tests.support.engine.majority import (
    DB,
    PROXY,
    MajoritySim,
    boot,
    cold_start,
    database_config,
    database_state,
    nodes_running,
    run_exclusively,
)
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.configs import (
    build_cluster,
    with_constraint,
    with_fence_devices,
    with_ping_node,
    with_takeover_delay,
    with_watchdog,
)


def test_all_nodes_vote_for_the_preferred_node() -> None:
    sim = MajoritySim(build_cluster(5))
    assert (sim.owners(), set(sim.votes())) == (["node1"], {"node1"})


def test_failover_after_power_loss_takes_little_more_than_a_deadtime() -> None:
    sim = MajoritySim(build_cluster(3))
    sim.node(1).power_off()
    sim.run(2)
    ((_, gap_ns),) = sim.checker.downtimes
    assert (sim.owners(), sim.votes()) == (["node2"], ["off", "node2", "node2"])
    assert gap_ns <= 620 * MS
    sim.node(1).boot()
    sim.run(4)
    assert sim.owners() == ["node1"], "the group must fail back"


@pytest.mark.parametrize("alone", [1, 2])
def test_minority_partition_runs_nothing(alone: int) -> None:
    """An isolated owner falls silent before the majority starts the group. Isolating another node changes nothing."""
    sim = MajoritySim(build_cluster(3))
    sim.partition(alone)
    sim.run(3)
    assert sim.owners() == (["node2"] if alone == 1 else ["node1"])
    assert sim.checker.downtimes == [] if alone == 2 else len(sim.checker.downtimes) == 1


def test_group_stops_without_quorum_and_starts_when_quorum_returns() -> None:
    sim = MajoritySim(build_cluster(5))
    for number in (3, 4, 5):
        sim.node(number).power_off()
    sim.run(3)
    assert sim.owners() == []
    sim.node(3).boot()
    sim.run(2)
    assert sim.owners() == ["node1"]


def test_node_without_quorum_stops_a_found_service_at_shutdown() -> None:
    sim = MajoritySim(build_cluster(3))
    sim.partition(1)
    sim.node(1).kill_pulse()
    sim.run(2)
    assert sim.node(1).kernel.services
    sim.node(1).request_shutdown()
    sim.run(1)
    assert (sim.node(1).clean_exit, sim.node(1).kernel.services) == (True, set())


def test_witness_votes_but_never_runs_a_group() -> None:
    sim = MajoritySim(build_cluster(3, witnesses=1))
    sim.node(1).power_off()
    sim.run(2)
    assert sim.owners() == ["node2"]
    sim.node(2).power_off()
    sim.run(3)
    assert sim.owners() == []


def test_witness_loss_moves_nothing() -> None:
    sim = MajoritySim(build_cluster(3, witnesses=1))
    sim.node(3).power_off()
    sim.run(3)
    assert (sim.owners(), sim.checker.downtimes) == (["node1"], [])


@pytest.mark.system
def test_owner_that_loses_the_ping_node_hands_over_and_later_fails_back() -> None:
    """The heartbeats still arrive."""
    sim = MajoritySim(with_ping_node(build_cluster(4, witnesses=1)))
    sim.world.network.pings_cut |= {0, 1}
    sim.run(2)
    assert sim.owners() == ["node3"], "node2 is next in preference, but has lost the ping node too"
    assert all(gap_ns <= 150 * MS for _, gap_ns in sim.checker.downtimes)
    sim.world.network.pings_cut.clear()
    sim.run(4)
    assert sim.owners() == ["node1"]


def test_ping_node_outage_on_all_nodes_moves_nothing() -> None:
    sim = MajoritySim(with_ping_node(build_cluster(3)))
    for silent_s in (0.2, 0.4, 0.7, 3.0):
        sim.world.network.ping_down = True
        sim.run(silent_s)
        sim.world.network.ping_down = False
        sim.run(1)
    assert (sim.owners(), sim.checker.downtimes) == (["node1"], [])


def test_owner_without_connectivity_keeps_the_group_if_no_other_node_is_eligible() -> None:
    sim = MajoritySim(with_ping_node(build_cluster(3)))
    for node in ("node2", "node3"):
        assert sim.node(1).run_command("standby", node) == ""
    sim.world.network.pings_cut.add(0)
    sim.run(3)
    assert (sim.owners(), sim.checker.downtimes) == (["node1"], [])


def test_takeover_of_an_unguarded_address_waits_for_its_lifetime_to_expire() -> None:
    config = build_cluster(3)
    sim = MajoritySim(replace(config, groups=tuple(replace(group, guard=GuardMode.OFF) for group in config.groups)))
    sim.node(1).freeze()
    sim.run(5)
    assert sim.votes()[1:] == ["node1"] * 2
    sim.world.run(2)  # the invariant checker does not model address expiry
    assert sim.votes()[1:] == ["node2"] * 2


def test_pulse_sleeps_while_its_daemon_hangs_and_its_peers_are_lost() -> None:
    """A deadline in the past would make pulse spin and use a whole CPU."""
    sim = MajoritySim(build_cluster(3))
    node = sim.node(3)
    node.hang_daemon()
    assert node.pulse is not None
    core = node.pulse.core
    while core.daemon.was_alive:
        sim.world.advance(sim.world.now + SECOND)
    # No further heartbeat is delivered, because the peers' reaction would end the steady state too.
    later_ns = node.now
    for _ in range(20):
        later_ns = core.next_deadline(later_ns)
        core.on_timer(later_ns)
        assert core.next_deadline(later_ns) > later_ns


def test_standby_moves_the_group_and_the_node_still_votes() -> None:
    sim = MajoritySim(build_cluster(3))
    assert sim.node(1).run_command("standby", "node1") == ""
    sim.run(2)
    assert (sim.owners(), sim.votes()) == (["node2"], ["node2"] * 3)
    assert all(gap_ns <= 150 * MS for _, gap_ns in sim.checker.downtimes)
    sim.node(2).power_off()
    sim.run(2)
    assert sim.owners() == ["node3"], "a node in standby takes nothing over, but its vote completes the majority"


def test_group_can_be_moved_to_any_node_and_returns_after_unpin() -> None:
    sim = MajoritySim(build_cluster(4))
    assert sim.node(2).run_command("group-move", "node4", "httpd0") == ""
    sim.run(2)
    assert sim.owners() == ["node4"]
    assert sim.node(3).run_command("group-unpin", "", "httpd0") == ""
    sim.run(3)
    assert sim.owners() == ["node1"]


def test_exclusive_group_waits_until_its_lost_owner_is_confirmed_off() -> None:
    sim = MajoritySim(build_cluster(3, exclusive_groups=1))
    sim.node(1).power_off()
    sim.run(5)
    assert (sim.owners("mysqld0"), sim.votes("mysqld0")) == ([], ["off", "node1", "node1"])
    assert sim.node(3).run_command("fence", "node1") == ""
    sim.run(2)
    assert sim.owners("mysqld0") == ["node2"]


def test_exclusive_group_starts_when_its_owner_returns_from_a_reboot() -> None:
    sim = MajoritySim(build_cluster(3, exclusive_groups=1))
    sim.node(1).power_off()
    sim.run(2)
    sim.node(1).boot()
    sim.run(3)
    assert len(sim.owners("mysqld0")) == 1


def test_exclusive_group_keeps_running_without_quorum() -> None:
    sim = MajoritySim(build_cluster(3, exclusive_groups=1))
    sim.partition(1)
    sim.run(5)
    assert (sim.owners("mysqld0"), sim.checker.downtimes) == (["node1"], [])


@pytest.mark.parametrize("kill", [SimMachine.kill_daemon, SimMachine.kill_pulse])
def test_exclusive_group_without_quorum_survives_a_daemon_or_pulse_crash(kill: Callable[[SimMachine], None]) -> None:
    sim = MajoritySim(build_cluster(3, exclusive_groups=1))
    sim.partition(1)
    sim.run(1)
    kill(sim.node(1))
    sim.run(4)
    assert (sim.owners("mysqld0"), sim.votes("mysqld0"), sim.checker.downtimes) == (["node1"], ["node1"] * 3, [])


def test_daemon_crash_on_the_owner_causes_no_downtime() -> None:
    sim = MajoritySim(build_cluster(3))
    sim.node(1).kill_daemon()
    sim.run(3)
    assert (sim.owners(), sim.checker.downtimes) == (["node1"], [])


def test_vote_for_an_exclusive_group_survives_a_reboot_of_the_voters() -> None:
    sim = MajoritySim(build_cluster(3, exclusive_groups=1))
    sim.partition(1)
    for number in (2, 3):
        sim.node(number).power_off()
        sim.run(0.2)
        sim.node(number).boot()
    sim.run(5)
    assert (sim.owners("mysqld0"), sim.votes("mysqld0")) == (["node1"], ["node1"] * 3)


def test_restarted_node_does_not_vote_for_a_deadtime() -> None:
    """Another node may still be counting a vote from before the restart."""
    sim = MajoritySim(build_cluster(3))
    sim.node(3).kill_hbcored()
    sim.run(0.1)
    sim.node(3).start_hbcored()
    pulse = sim.node(3).pulse
    assert pulse is not None
    while sim.node(3).now < pulse.started_ns + 490 * MS:
        sim.run(0.01)
        assert sim.votes()[2] in ("off", "")
    sim.run(0.3)
    assert sim.votes()[2] == "node1"


# -- Probing and adoption ----------------------------------------------------------------------------------------------

STATUS = frozenset({"status"})
BROKEN_PROBES = [
    pytest.param(AgentBehavior(failing=STATUS | {"stop"}), id="fails"),
    pytest.param(AgentBehavior(hanging=STATUS), id="hangs"),
]


@pytest.mark.parametrize("agent", BROKEN_PROBES)
def test_witness_without_the_service_votes(agent: AgentBehavior) -> None:
    sim = MajoritySim(
        build_cluster(3, witnesses=1), lambda sim: sim.node(3).agents.update({("httpd0", "httpd"): agent})
    )
    sim.node(1).power_off()
    sim.run(2)
    assert sim.owners() == ["node2"]


def test_witness_leaves_its_own_service_alone() -> None:
    sim = cold_start(database_config(witnesses=1))
    sim.node(3).kernel.services.add(PROXY)
    boot(sim, 1, 2, 3)
    run_exclusively(sim, 3)
    assert (nodes_running(sim), nodes_running(sim, PROXY)) == (["node1"], ["node1", "node3"])


def test_owner_reconfigured_as_witness_stops_the_group_first() -> None:
    sim = MajoritySim(database_config())
    (group,) = sim.world.config.groups
    config = replace(sim.world.config, witnesses=("node1",), groups=(replace(group, prefer=("node2", "node3")),))
    for machine in sim.world.machines:
        machine.kill_hbcored()
        machine.config = config
        machine.start_hbcored()
    run_exclusively(sim, 4)
    assert nodes_running(sim) == ["node2"]


@pytest.mark.parametrize("partitioned", [False, True])
@pytest.mark.parametrize("daemon_restarts", [False, True])
def test_rebooted_owner_starts_nothing_on_its_stored_vote(partitioned: bool, daemon_restarts: bool) -> None:
    sim = MajoritySim(database_config())
    sim.node(1).power_off()
    sim.run(1)
    assert sim.node(3).run_command("fence", "node1") == ""
    sim.run(2)
    if partitioned:
        sim.partition(1)
    sim.node(1).kernel.services.add(PROXY)
    boot(sim, 1)
    if daemon_restarts:
        run_exclusively(sim, 1)
        sim.node(1).kill_daemon()
    run_exclusively(sim, 3)
    sim.world.network.heal()
    run_exclusively(sim, 2)
    assert (nodes_running(sim), nodes_running(sim, PROXY)) == (["node2"], ["node2"])


@pytest.mark.system
@pytest.mark.parametrize("watchdog", [False, True])
def test_group_found_running_stops_before_it_starts_elsewhere(watchdog: bool) -> None:
    config = database_config()
    config = replace(config, groups=(replace(config.groups[0], failback=True),))
    sim = cold_start(with_watchdog(config) if watchdog else config)
    sim.node(2).agents[DB] = AgentBehavior(stop_ns=3 * SECOND)
    sim.node(2).kernel.services.add(DB)
    boot(sim, 1, 3)
    run_exclusively(sim, 2)
    boot(sim, 2)
    run_exclusively(sim, 11)
    assert nodes_running(sim) == ["node1"]


@pytest.mark.parametrize("nodes", [(1, 2), (1, 2, 3)])
def test_two_nodes_that_find_resources_running_agree_on_one_owner(nodes: tuple[int, ...]) -> None:
    sim = cold_start(with_fence_devices(database_config()))
    sim.node(1).kernel.services.add(PROXY)
    sim.node(2).kernel.services.add(DB)
    sim.node(2).agents[DB] = AgentBehavior(stop_ns=3 * SECOND)
    boot(sim, *nodes)
    run_exclusively(sim, 14)
    assert len(nodes_running(sim)) == 1
    assert nodes_running(sim, PROXY) == nodes_running(sim)


@pytest.mark.system
@pytest.mark.parametrize("fault", ["stop fails", "partition"])
def test_group_found_running_blocks_a_start_until_its_node_is_off(fault: str) -> None:
    sim = cold_start(database_config())
    sim.node(2).kernel.services.add(DB)
    sim.node(2).agents[DB] = (
        AgentBehavior(failing=frozenset({"stop"})) if fault == "stop fails" else AgentBehavior(stop_ns=60 * SECOND)
    )
    boot(sim, 1, 2, 3)
    run_exclusively(sim, 2)
    assert sim.node(1).run_command("standby", "node2") == ""
    run_exclusively(sim, 1)
    if fault == "partition":
        sim.partition(2)
    run_exclusively(sim, 13)
    sim.node(2).power_off()
    run_exclusively(sim, 2)
    assert nodes_running(sim) == []
    assert sim.node(3).run_command("fence", "node2") == ""
    run_exclusively(sim, 2)
    assert nodes_running(sim) == ["node1"]


def test_owner_that_lost_its_state_keeps_the_group() -> None:
    sim = MajoritySim(database_config())
    assert sim.node(1).run_command("group-move", "node2", "mysqld0") == ""
    sim.run(1)
    assert sim.node(1).run_command("group-unpin", "", "mysqld0") == ""
    sim.run(1)
    sim.checker.downtimes.clear()
    sim.node(2).kill_hbcored()
    sim.node(2).kernel.stored = StoredState()
    sim.node(2).start_hbcored()
    sim.run(4)
    assert (nodes_running(sim), sim.votes("mysqld0"), sim.checker.downtimes) == (["node2"], ["node2"] * 3, [])


@pytest.mark.parametrize("partitioned", [False, True])
@pytest.mark.parametrize("kill", [SimMachine.kill_daemon, SimMachine.kill_pulse])
def test_restarted_owner_obeys_a_stop_command(kill: Callable[[SimMachine], None], partitioned: bool) -> None:
    sim = MajoritySim(database_config())
    if partitioned:
        sim.partition(1)
    kill(sim.node(1))
    sim.run(2)
    engine = sim.node(1).engine
    assert engine is not None
    assert (nodes_running(sim), engine.state.groups["mysqld0"].is_owner) == (["node1"], True)
    assert sim.node(1).run_command("group-stop", "", "mysqld0") == ""
    sim.run(0.5)
    assert nodes_running(sim) == []


@pytest.mark.system
def test_found_resource_does_not_override_a_manual_takeover() -> None:
    sim = MajoritySim(with_takeover_delay(database_config(5)))
    sim.node(1).power_off()
    sim.run(3)
    assert sim.node(3).run_command("fence", "node1") == ""
    sim.node(2).power_off()
    sim.node(2).kernel.services.add(PROXY)
    boot(sim, 2)
    run_exclusively(sim, 4)
    assert (nodes_running(sim), nodes_running(sim, PROXY)) == ([], [])


@pytest.mark.system
@pytest.mark.parametrize("agent", BROKEN_PROBES)
def test_inconclusive_probe_blocks_an_exclusive_group(agent: AgentBehavior) -> None:
    sim = cold_start(database_config())
    sim.node(2).kernel.services.add(DB)
    sim.node(2).agents[DB] = agent
    boot(sim, 1, 2, 3)
    run_exclusively(sim, 14)
    sim.partition(2)
    run_exclusively(sim, 2)
    assert sim.node(3).run_command("fence", "node2") == "fence-vip-responds"
    sim.node(2).power_off()
    run_exclusively(sim, 1)
    assert sim.node(3).run_command("fence", "node2") == ""
    run_exclusively(sim, 2)
    assert nodes_running(sim) == ["node1"]


@pytest.mark.parametrize("watchdog", [False, True])
def test_found_resource_does_not_override_an_inconclusive_probe(watchdog: bool) -> None:
    sim = MajoritySim(with_watchdog(database_config()) if watchdog else database_config())
    for machine in sim.world.machines:
        machine.power_off()
    sim.node(1).kernel.services.add(PROXY)
    sim.node(2).kernel.services.add(DB)
    sim.node(2).agents[DB] = AgentBehavior(failing=STATUS | {"stop"})
    boot(sim, 2, 3)
    run_exclusively(sim, 1)
    boot(sim, 1)
    run_exclusively(sim, 3)
    assert database_state(sim, 1) is not GroupRunState.STARTED


def test_hot_restart_does_not_override_an_inconclusive_probe() -> None:
    sim = cold_start(database_config())
    sim.node(2).kernel.services.add(DB)
    sim.node(2).agents[DB] = AgentBehavior(failing=STATUS | {"stop"})
    boot(sim, 1, 2, 3)
    run_exclusively(sim, 2)
    sim.partition(2)
    run_exclusively(sim, 1)
    assert sim.node(1).hot_restart(sim.node(1).config) == ""
    run_exclusively(sim, 2)


def test_added_group_waits_until_every_live_server_has_probed_it() -> None:
    config = database_config()
    sim = cold_start(config)
    for machine in sim.world.machines:
        machine.config = replace(config, groups=())
        machine.boot()
    sim.node(3).kernel.services.add(DB)
    for machine in sim.world.machines:
        run_exclusively(sim, 2)
        assert machine.hot_restart(config) == ""
    run_exclusively(sim, 2)
    assert (nodes_running(sim), nodes_running(sim, PROXY)) == (["node3"], ["node3"])


def add_database(sim: MajoritySim, preferred: str, order: tuple[int, ...]) -> None:
    """Boot the nodes without groups, then load the database group on one after the other."""
    config = database_config()
    prefer = tuple(sorted(config.groups[0].prefer, key=lambda node: node != preferred))
    for machine in sim.world.machines:
        machine.config = replace(config, groups=())
        machine.boot()
    for number in order:
        run_exclusively(sim, 2)
        assert sim.node(number).hot_restart(replace(config, groups=(replace(config.groups[0], prefer=prefer),))) == ""


@pytest.mark.parametrize("order", [(1, 2, 3), (3, 1, 2), (2, 3, 1)])
def test_added_group_starts_on_its_preferred_node_whichever_node_loads_it_last(order: tuple[int, ...]) -> None:
    sim = cold_start(database_config())
    sim.node(2).disk_latency_ns = 600 * MS  # its claim is announced later than the usual head start
    add_database(sim, "node2", order)
    run_exclusively(sim, 4)
    assert nodes_running(sim) == ["node2"]


def test_added_group_starts_elsewhere_if_its_preferred_node_does_not_become_ready() -> None:
    sim = cold_start(database_config())
    sim.node(2).disk_full = True
    add_database(sim, "node2", (1, 2, 3))
    run_exclusively(sim, 7)
    assert nodes_running(sim) == ["node1"]


@pytest.mark.system
def test_node_lost_while_probing_is_fenced_with_the_owner() -> None:
    sim = MajoritySim(with_fence_devices(database_config(5)))
    sim.node(5).agents[DB] = AgentBehavior(hanging=STATUS)
    sim.node(5).kill_daemon()
    sim.run(1)
    sim.node(5).power_off()
    sim.run(1)
    sim.node(5).agents.clear()
    sim.node(1).power_off()
    run_exclusively(sim, 9)
    assert nodes_running(sim) == ["node2"]


def test_returning_owner_with_an_old_epoch_does_not_evict_its_successor() -> None:
    sim = MajoritySim(database_config())
    for verb in ("group-stop", "group-start"):  # raises node1's epoch
        assert sim.node(1).run_command(verb, "", "mysqld0") == ""
        sim.run(1.5)
    for machine in sim.world.machines:
        machine.power_off()
    boot(sim, 2, 3)
    sim.run(13)
    assert sim.node(2).run_command("fence", "node1") == ""
    sim.run(2)
    sim.node(1).kernel.services.add(PROXY)
    boot(sim, 1)
    for _ in range(20):
        sim.world.run(0.1)
        assert nodes_running(sim) == ["node2"]


@pytest.mark.parametrize("kind", RELATIONS)
def test_constraint_on_a_deleted_group_is_dropped_at_reload(kind: str) -> None:
    sim = MajoritySim(with_constraint(build_cluster(3, 2), kind))
    remaining = build_cluster(3, 2).groups[1]
    assert sim.node(3).hot_restart(replace(sim.world.config, groups=(remaining,))) == ""
    sim.run(1)
    assert len(sim.owners(remaining.name)) == 1


@pytest.mark.parametrize("operation", ["status", "stop"])
def test_planned_move_is_refused_unless_a_third_node_is_known_to_be_stopped(operation: str) -> None:
    sim = MajoritySim(database_config())
    sim.node(3).kernel.services.add(PROXY)
    sim.node(3).agents[PROXY] = AgentBehavior(failing=frozenset({operation, "stop"}))
    sim.node(3).kill_daemon()
    run_exclusively(sim, 2)
    assert sim.node(1).run_command("group-move", "node2", "mysqld0") != ""
    run_exclusively(sim, 1)
    assert (nodes_running(sim), sim.checker.downtimes) == (["node1"], [])


def test_what_if_counts_only_nodes_that_can_vote_for_the_group() -> None:
    sim = MajoritySim(
        build_cluster(3), lambda sim: sim.node(3).agents.update({("httpd0", "httpd"): AgentBehavior(hanging=STATUS)})
    )
    engine = sim.node(2).engine
    assert engine is not None
    assert [step.kind for step in engine.plan(sim.node(2).now, Command(CommandVerb.IF_OFF, "node1")).steps] == ["stop"]


# -- Vote counting -----------------------------------------------------------------------------------------------------

WEB = 7


def _voter(vote: int, echo_ns: int) -> PeerSession:
    voter = PeerSession(build_cluster(3).timing)
    voter.votes, voter.votes_echo_ns = {WEB: vote}, echo_ns
    return voter


def _set_claiming(elections: Elections, claiming: bool, sent_ns: int) -> None:
    elections.update_claims(
        NodeReport(groups=(GroupReport(WEB, OwnershipState.CLAIMS, 0, vote=1 if claiming else 0),)), sent_ns
    )


def test_vote_counts_from_the_send_time_of_the_echoed_heartbeat() -> None:
    elections = Elections(0, 5)
    _set_claiming(elections, True, 100)
    voters = [_voter(1, 500), _voter(1, 300), _voter(1, 400), _voter(2, 600)]
    assert elections.majority_confirmed_ns(WEB, voters) == 400, "three of five votes, including this node's"
    assert elections.majority_confirmed_ns(WEB, voters[:1]) == 0


def test_vote_for_an_earlier_claim_does_not_count() -> None:
    """The voter may have seen the claim withdrawn, and voted for another node since."""
    elections = Elections(0, 3)
    _set_claiming(elections, True, 100)
    assert elections.majority_confirmed_ns(WEB, [_voter(1, 150), _voter(0, 150)]) == 150
    _set_claiming(elections, False, 200)
    _set_claiming(elections, True, 300)
    assert elections.majority_confirmed_ns(WEB, [_voter(1, 150), _voter(0, 150)]) == 0
    assert elections.majority_confirmed_ns(WEB, [_voter(1, 301), _voter(0, 150)]) == 301


def test_claim_after_a_hot_restart_is_newer_than_every_earlier_heartbeat() -> None:
    """Otherwise votes for a claim that was withdrawn before the restart would count for the new one."""
    sim = MajoritySim(build_cluster(3))
    predecessor = sim.node(1).pulse
    assert predecessor is not None
    state = predecessor.core.export_state()
    config = sim.world.config
    successor = PulseCore(
        node_index=0,
        cluster=config.cluster_id,
        incarnation=0,
        generation=0,
        nonce=9,
        timing=config.timing,
        ping_targets=(),
        now_ns=sim.node(1).now,
        node_count=3,
    )
    successor.restore_state(state, sim.node(1).now)
    report = NodeReport(groups=(GroupReport(WEB, OwnershipState.CLAIMS, 0, vote=1),))
    successor.handle_daemon_message(sim.node(1).now, PublishReport(report))
    assert successor._elections.claims[WEB].since_ns > max(state.send_times.values())


def test_majority_is_reported_again_after_an_expiry_and_to_a_new_daemon() -> None:
    elections, lease_ns = Elections(0, 3), 300 * MS
    _set_claiming(elections, True, 0)
    voters = [_voter(1, SECOND)]
    assert elections.take_new_wins(SECOND + 1, lease_ns, voters) == [WEB]
    assert elections.take_new_wins(SECOND + 2, lease_ns, voters) == []
    elections.on_lease_expired(WEB, SECOND + 3)
    assert elections.take_new_wins(SECOND + 4, lease_ns, voters) == [WEB]
    elections.reset_reported()
    assert elections.take_new_wins(SECOND + 5, lease_ns, voters) == [WEB]
    elections.reset_reported()
    assert elections.take_new_wins(SECOND + lease_ns, lease_ns, voters) == [], "the votes are too old"


def test_failback_setting_applies_per_group() -> None:
    config = build_cluster(3, 2)
    without_failback, with_failback = config.groups
    sim = MajoritySim(
        replace(config, groups=(replace(without_failback, failback=False, prefer=with_failback.prefer), with_failback))
    )
    sim.node(2).power_off()
    sim.run(2)
    assert (sim.owners("httpd0"), sim.owners("httpd1")) == (["node3"], ["node3"])
    sim.node(2).boot()
    sim.run(4)
    assert (sim.owners("httpd0"), sim.owners("httpd1")) == (["node3"], ["node2"])


def test_group_that_is_started_right_after_its_stop_stays_on_its_preferred_node() -> None:
    sim = MajoritySim(build_cluster(3))
    assert sim.node(1).run_command("group-stop", "", "httpd0") == ""
    while not sim.checker.counts["group-stopped"]:
        sim.run(0.01)
    assert sim.node(1).run_command("group-start", "", "httpd0") == ""
    sim.run(2)
    assert sim.owners() == ["node1"]
    assert not sim.checker.counts["moving"]
    assert not sim.checker.counts["handed-over"]


@pytest.mark.parametrize(("commanded", "slowest"), [(1, 1), (1, 2), (1, 3), (2, 3), (3, 2)])
def test_started_database_runs_on_its_preferred_node_whichever_probe_ends_last(commanded: int, slowest: int) -> None:
    sim = MajoritySim(database_config())
    name = sim.node(1).config.groups[0].name
    assert sim.node(1).run_command("group-stop", "", name) == ""
    run_exclusively(sim, 2)
    sim.node(1).disk_latency_ns = 200 * MS  # it would lose against a simultaneous claim
    sim.node(slowest).agents[DB] = AgentBehavior(status_ns=2 * SECOND)
    starts = sim.checker.counts["group-started"]
    assert sim.node(commanded).run_command("group-start", "", name) == ""
    run_exclusively(sim, 4)
    assert nodes_running(sim) == ["node1"]
    assert sim.checker.counts["group-started"] == starts + 1
