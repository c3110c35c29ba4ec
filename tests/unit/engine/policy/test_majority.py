"""A majority decides: each rule of decision 21, played by three nodes or more with the real engine and pulse's core."""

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
from hbcore.sim.cluster.daemon import AgentBehavior
from hbcore.sim.cluster.machine import SimMachine
from hbcore.sim.majority_scenario import (
    build_cluster,
    with_constraint,
    with_fence_devices,
    with_ping_node,
    with_takeover_delay,
    with_watchdog,
)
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


def test_all_vote_for_the_home_node_and_it_runs_the_group() -> None:
    play = MajoritySim(build_cluster(5))
    assert (play.owners(), set(play.votes())) == (["node1"], {"node1"})


def test_power_loss_is_answered_within_a_deadtime_and_some_milliseconds() -> None:
    play = MajoritySim(build_cluster(3))
    play.node(1).power_off()
    play.run(2)
    ((_, gap_ns),) = play.checker.downtimes
    assert (play.owners(), play.votes()) == (["node2"], ["off", "node2", "node2"])
    assert gap_ns <= 620 * MS
    play.node(1).boot()
    play.run(4)
    assert play.owners() == ["node1"], "home again"


@pytest.mark.parametrize("alone", [1, 2])
def test_a_minority_runs_nothing(alone: int) -> None:
    """Where the owner is alone it is silent before the others start; where another one is, nothing happens."""
    play = MajoritySim(build_cluster(3))
    play.partition(alone)
    play.run(3)
    assert play.owners() == (["node2"] if alone == 1 else ["node1"])
    assert play.checker.downtimes == [] if alone == 2 else len(play.checker.downtimes) == 1


def test_without_a_majority_nothing_runs_and_with_one_it_starts_by_itself() -> None:
    play = MajoritySim(build_cluster(5))
    for number in (3, 4, 5):
        play.node(number).power_off()
    play.run(3)
    assert play.owners() == []
    play.node(3).boot()
    play.run(2)
    assert play.owners() == ["node1"]


def test_one_that_found_its_service_running_and_has_no_majority_can_be_stopped() -> None:
    play = MajoritySim(build_cluster(3))
    play.partition(1)
    play.node(1).kill_pulse()
    play.run(2)
    assert play.node(1).kernel.services
    play.node(1).request_shutdown()
    play.run(1)
    assert (play.node(1).clean_exit, play.node(1).kernel.services) == (True, set())


def test_a_witness_votes_and_never_runs_a_group() -> None:
    play = MajoritySim(build_cluster(3, witnesses=1))
    play.node(1).power_off()
    play.run(2)
    assert play.owners() == ["node2"]
    play.node(2).power_off()
    play.run(3)
    assert play.owners() == []


def test_without_the_witness_nothing_moves() -> None:
    play = MajoritySim(build_cluster(3, witnesses=1))
    play.node(3).power_off()
    play.run(3)
    assert (play.owners(), play.checker.downtimes) == (["node1"], [])


def test_who_is_cut_off_from_the_clients_hands_the_group_over_and_has_it_back() -> None:
    """The heartbeats still arrive by another way."""
    play = MajoritySim(with_ping_node(build_cluster(4, witnesses=1)))
    play.world.network.pings_cut |= {0, 1}
    play.run(2)
    assert play.owners() == ["node3"], "node2 would be the next one, but is cut off, too"
    assert all(gap_ns <= 150 * MS for _, gap_ns in play.checker.downtimes)
    play.world.network.pings_cut.clear()
    play.run(4)
    assert play.owners() == ["node1"]


def test_where_nobody_reaches_the_ping_node_nothing_moves() -> None:
    play = MajoritySim(with_ping_node(build_cluster(3)))
    for silent_s in (0.2, 0.4, 0.7, 3.0):
        play.world.network.ping_down = True
        play.run(silent_s)
        play.world.network.ping_down = False
        play.run(1)
    assert (play.owners(), play.checker.downtimes) == (["node1"], [])


def test_one_that_is_cut_off_runs_the_group_where_no_other_can() -> None:
    play = MajoritySim(with_ping_node(build_cluster(3)))
    for node in ("node2", "node3"):
        assert play.node(1).run_command("standby", node) == ""
    play.world.network.pings_cut.add(0)
    play.run(3)
    assert (play.owners(), play.checker.downtimes) == (["node1"], [])


def test_an_address_that_no_kernel_silences_expires_before_it_is_taken_over() -> None:
    config = build_cluster(3)
    play = MajoritySim(replace(config, groups=tuple(replace(group, guard=GuardMode.OFF) for group in config.groups)))
    play.node(1).freeze()
    play.run(5)
    assert play.votes()[1:] == ["node1"] * 2
    play.world.run(2)  # the judge does not know that addresses expire
    assert play.votes()[1:] == ["node2"] * 2


@pytest.mark.timeout(20)
def test_pulse_sleeps_while_its_daemon_hangs_and_the_others_are_lost() -> None:
    """It looked without a pause who is late, and used a whole processor."""
    play = MajoritySim(build_cluster(3))
    node = play.node(3)
    node.hang_daemon()
    assert node.pulse is not None
    heart = node.pulse.core
    while heart.daemon.is_presumed_alive(node.now):
        play.run(0.05)
    play.node(1).power_off()
    play.node(2).power_off()
    play.run(1)
    assert heart.next_deadline(node.now) > node.now


def test_standby_moves_the_group_and_the_node_still_votes() -> None:
    play = MajoritySim(build_cluster(3))
    assert play.node(1).run_command("standby", "node1") == ""
    play.run(2)
    assert (play.owners(), play.votes()) == (["node2"], ["node2"] * 3)
    assert all(gap_ns <= 150 * MS for _, gap_ns in play.checker.downtimes)
    play.node(2).power_off()
    play.run(2)
    assert play.owners() == ["node3"], "a node in standby takes nothing, but its vote makes the majority"


def test_an_operator_moves_a_group_to_any_node() -> None:
    play = MajoritySim(build_cluster(4))
    assert play.node(2).run_command("group-move", "node4", "httpd0") == ""
    play.run(2)
    assert play.owners() == ["node4"]
    assert play.node(3).run_command("group-clear", "", "httpd0") == ""
    play.run(3)
    assert play.owners() == ["node1"]


def test_a_heavy_group_waits_until_its_silent_owner_is_proved_to_be_off() -> None:
    play = MajoritySim(build_cluster(3, heavy=1))
    play.node(1).power_off()
    play.run(5)
    assert (play.owners("mysqld0"), play.votes("mysqld0")) == ([], ["off", "node1", "node1"])
    assert play.node(3).run_command("fence", "node1") == ""
    play.run(2)
    assert play.owners("mysqld0") == ["node2"]


def test_a_heavy_group_is_taken_when_its_owner_is_back_without_it() -> None:
    play = MajoritySim(build_cluster(3, heavy=1))
    play.node(1).power_off()
    play.run(2)
    play.node(1).boot()
    play.run(3)
    assert len(play.owners("mysqld0")) == 1


def test_a_heavy_group_runs_on_without_a_majority() -> None:
    play = MajoritySim(build_cluster(3, heavy=1))
    play.partition(1)
    play.run(5)
    assert (play.owners("mysqld0"), play.checker.downtimes) == (["node1"], [])


@pytest.mark.parametrize("kill", [SimMachine.kill_daemon, SimMachine.kill_pulse])
def test_a_heavy_group_without_a_majority_survives_its_managers(kill: Callable[[SimMachine], None]) -> None:
    play = MajoritySim(build_cluster(3, heavy=1))
    play.partition(1)
    play.run(1)
    kill(play.node(1))
    play.run(4)
    assert (play.owners("mysqld0"), play.votes("mysqld0"), play.checker.downtimes) == (["node1"], ["node1"] * 3, [])


def test_the_owners_daemon_is_replaced_and_no_client_notices() -> None:
    play = MajoritySim(build_cluster(3))
    play.node(1).kill_daemon()
    play.run(3)
    assert (play.owners(), play.checker.downtimes) == (["node1"], [])


def test_the_vote_for_a_heavy_group_outlives_a_restart_of_the_voters() -> None:
    play = MajoritySim(build_cluster(3, heavy=1))
    play.partition(1)
    for number in (2, 3):
        play.node(number).power_off()
        play.run(0.2)
        play.node(number).boot()
    play.run(5)
    assert (play.owners("mysqld0"), play.votes("mysqld0")) == (["node1"], ["node1"] * 3)


def test_after_its_start_a_node_gives_no_vote_for_a_deadtime() -> None:
    """It may have given one in its life before, and somebody may still count that."""
    play = MajoritySim(build_cluster(3))
    play.node(3).kill_hbcored()
    play.run(0.1)
    play.node(3).start_hbcored()
    pulse = play.node(3).pulse
    assert pulse is not None
    while play.node(3).now < pulse.started_ns + 490 * MS:
        play.run(0.01)
        assert play.votes()[2] in ("off", "")
    play.run(0.3)
    assert play.votes()[2] == "node1"


# -- probing and adoption ----------------------------------------------------------------------------------------------

STATUS = frozenset({"status"})
BROKEN_PROBES = [
    pytest.param(AgentBehavior(failing=STATUS), id="fails"),
    pytest.param(AgentBehavior(hanging=STATUS), id="hangs"),
]


@pytest.mark.parametrize("agent", BROKEN_PROBES)
def test_witness_without_the_service_votes(agent: AgentBehavior) -> None:
    play = MajoritySim(
        build_cluster(3, witnesses=1), lambda play: play.node(3).agents.update({("httpd0", "httpd"): agent})
    )
    play.node(1).power_off()
    play.run(2)
    assert play.owners() == ["node2"]


def test_witness_leaves_its_own_service_alone() -> None:
    play = cold_start(database_config(witnesses=1))
    play.node(3).kernel.services.add(PROXY)
    boot(play, 1, 2, 3)
    run_exclusively(play, 3)
    assert (nodes_running(play), nodes_running(play, PROXY)) == (["node1"], ["node1", "node3"])


def test_owner_reconfigured_as_witness_stops_the_group_first() -> None:
    play = MajoritySim(database_config())
    (group,) = play.world.config.groups
    config = replace(play.world.config, witnesses=("node1",), groups=(replace(group, prefer=("node2", "node3")),))
    for machine in play.world.machines:
        machine.kill_hbcored()
        machine.config = config
        machine.start_hbcored()
    run_exclusively(play, 4)
    assert nodes_running(play) == ["node2"]


@pytest.mark.parametrize("partitioned", [False, True])
@pytest.mark.parametrize("daemon_restarts", [False, True])
def test_rebooted_owner_starts_nothing_on_its_stored_vote(partitioned: bool, daemon_restarts: bool) -> None:
    play = MajoritySim(database_config())
    play.node(1).power_off()
    play.run(1)
    assert play.node(3).run_command("fence", "node1") == ""
    play.run(2)
    if partitioned:
        play.partition(1)
    play.node(1).kernel.services.add(PROXY)
    boot(play, 1)
    if daemon_restarts:
        run_exclusively(play, 1)
        play.node(1).kill_daemon()
    run_exclusively(play, 3)
    play.world.network.heal()
    run_exclusively(play, 2)
    assert (nodes_running(play), nodes_running(play, PROXY)) == (["node2"], ["node2"])


@pytest.mark.parametrize("watchdog", [False, True])
def test_group_found_running_stops_before_it_starts_elsewhere(watchdog: bool) -> None:
    config = database_config()
    config = replace(config, groups=(replace(config.groups[0], failback=True),))
    play = cold_start(with_watchdog(config) if watchdog else config)
    play.node(2).agents[DB] = AgentBehavior(stop_ns=3 * SECOND)
    play.node(2).kernel.services.add(DB)
    boot(play, 1, 3)
    run_exclusively(play, 2)
    boot(play, 2)
    run_exclusively(play, 11)
    assert nodes_running(play) == ["node1"]


@pytest.mark.parametrize("nodes", [(1, 2), (1, 2, 3)])
def test_two_nodes_that_find_resources_running_agree_on_one_owner(nodes: tuple[int, ...]) -> None:
    play = cold_start(with_fence_devices(database_config()))
    play.node(1).kernel.services.add(PROXY)
    play.node(2).kernel.services.add(DB)
    play.node(2).agents[DB] = AgentBehavior(stop_ns=3 * SECOND)
    boot(play, *nodes)
    run_exclusively(play, 14)
    assert len(nodes_running(play)) == 1
    assert nodes_running(play, PROXY) == nodes_running(play)


@pytest.mark.parametrize("fault", ["stop fails", "partition"])
def test_group_found_running_blocks_a_start_until_its_node_is_off(fault: str) -> None:
    play = cold_start(database_config())
    play.node(2).kernel.services.add(DB)
    play.node(2).agents[DB] = (
        AgentBehavior(failing=frozenset({"stop"})) if fault == "stop fails" else AgentBehavior(stop_ns=60 * SECOND)
    )
    boot(play, 1, 2, 3)
    run_exclusively(play, 2)
    assert play.node(1).run_command("standby", "node2") == ""
    run_exclusively(play, 1)
    if fault == "partition":
        play.partition(2)
    run_exclusively(play, 13)
    play.node(2).power_off()
    run_exclusively(play, 2)
    assert nodes_running(play) == []
    assert play.node(3).run_command("fence", "node2") == ""
    run_exclusively(play, 2)
    assert nodes_running(play) == ["node1"]


def test_owner_that_lost_its_state_keeps_the_group() -> None:
    play = MajoritySim(database_config())
    assert play.node(1).run_command("group-move", "node2", "mysqld0") == ""
    play.run(1)
    assert play.node(1).run_command("group-clear", "", "mysqld0") == ""
    play.run(1)
    play.checker.downtimes.clear()
    play.node(2).kill_hbcored()
    play.node(2).kernel.stored = StoredState()
    play.node(2).start_hbcored()
    play.run(4)
    assert (nodes_running(play), play.votes("mysqld0"), play.checker.downtimes) == (["node2"], ["node2"] * 3, [])


@pytest.mark.parametrize("partitioned", [False, True])
@pytest.mark.parametrize("kill", [SimMachine.kill_daemon, SimMachine.kill_pulse])
def test_restarted_owner_obeys_a_stop_command(kill: Callable[[SimMachine], None], partitioned: bool) -> None:
    play = MajoritySim(database_config())
    if partitioned:
        play.partition(1)
    kill(play.node(1))
    play.run(2)
    engine = play.node(1).engine
    assert engine is not None
    assert (nodes_running(play), engine.state.groups["mysqld0"].is_owner) == (["node1"], True)
    assert play.node(1).run_command("group-stop", "", "mysqld0") == ""
    play.run(0.5)
    assert nodes_running(play) == []


def test_found_resource_does_not_override_a_manual_takeover() -> None:
    play = MajoritySim(with_takeover_delay(database_config(5)))
    play.node(1).power_off()
    play.run(3)
    assert play.node(3).run_command("fence", "node1") == ""
    play.node(2).power_off()
    play.node(2).kernel.services.add(PROXY)
    boot(play, 2)
    run_exclusively(play, 4)
    assert (nodes_running(play), nodes_running(play, PROXY)) == ([], [])


@pytest.mark.parametrize("agent", BROKEN_PROBES)
def test_inconclusive_probe_blocks_an_exclusive_group(agent: AgentBehavior) -> None:
    play = cold_start(database_config())
    play.node(2).kernel.services.add(DB)
    play.node(2).agents[DB] = agent
    boot(play, 1, 2, 3)
    run_exclusively(play, 14)
    play.partition(2)
    run_exclusively(play, 2)
    assert play.node(3).run_command("fence", "node2") == "fence-answers"
    play.node(2).power_off()
    run_exclusively(play, 1)
    assert play.node(3).run_command("fence", "node2") == ""
    run_exclusively(play, 2)
    assert nodes_running(play) == ["node1"]


@pytest.mark.parametrize("watchdog", [False, True])
def test_found_resource_does_not_override_an_inconclusive_probe(watchdog: bool) -> None:
    play = MajoritySim(with_watchdog(database_config()) if watchdog else database_config())
    for machine in play.world.machines:
        machine.power_off()
    play.node(1).kernel.services.add(PROXY)
    play.node(2).kernel.services.add(DB)
    play.node(2).agents[DB] = AgentBehavior(failing=STATUS)
    boot(play, 2, 3)
    run_exclusively(play, 1)
    boot(play, 1)
    run_exclusively(play, 3)
    assert database_state(play, 1) is not GroupRunState.STARTED


def test_hot_restart_does_not_override_an_inconclusive_probe() -> None:
    play = cold_start(database_config())
    play.node(2).kernel.services.add(DB)
    play.node(2).agents[DB] = AgentBehavior(failing=STATUS)
    boot(play, 1, 2, 3)
    run_exclusively(play, 2)
    play.partition(2)
    run_exclusively(play, 1)
    assert play.node(1).hot_restart(play.node(1).config) == ""
    run_exclusively(play, 2)


def test_added_group_waits_until_every_live_server_has_probed_it() -> None:
    config = database_config()
    play = cold_start(config)
    for machine in play.world.machines:
        machine.config = replace(config, groups=())
        machine.boot()
    play.node(3).kernel.services.add(DB)
    for machine in play.world.machines:
        run_exclusively(play, 2)
        assert machine.hot_restart(config) == ""
    run_exclusively(play, 2)
    assert (nodes_running(play), nodes_running(play, PROXY)) == (["node3"], ["node3"])


def test_node_lost_while_probing_is_fenced_with_the_owner() -> None:
    play = MajoritySim(with_fence_devices(database_config(5)))
    play.node(5).agents[DB] = AgentBehavior(hanging=STATUS)
    play.node(5).kill_daemon()
    play.run(1)
    play.node(5).power_off()
    play.run(1)
    play.node(5).agents.clear()
    play.node(1).power_off()
    run_exclusively(play, 9)
    assert nodes_running(play) == ["node2"]


def test_returning_owner_with_an_old_epoch_does_not_evict_its_successor() -> None:
    play = MajoritySim(database_config())
    for verb in ("group-stop", "group-start"):  # raises node1's epoch
        assert play.node(1).run_command(verb, "", "mysqld0") == ""
        play.run(1.5)
    for machine in play.world.machines:
        machine.power_off()
    boot(play, 2, 3)
    play.run(13)
    assert play.node(2).run_command("fence", "node1") == ""
    play.run(2)
    play.node(1).kernel.services.add(PROXY)
    boot(play, 1)
    for _ in range(20):
        play.world.run(0.1)
        assert nodes_running(play) == ["node2"]


@pytest.mark.parametrize("kind", RELATIONS)
def test_constraint_on_a_deleted_group_is_dropped_at_reload(kind: str) -> None:
    play = MajoritySim(with_constraint(build_cluster(3, 2), kind))
    remaining = build_cluster(3, 2).groups[1]
    assert play.node(3).hot_restart(replace(play.world.config, groups=(remaining,))) == ""
    play.run(1)
    assert len(play.owners(remaining.name)) == 1


@pytest.mark.parametrize("operation", ["status", "stop"])
def test_planned_move_is_refused_unless_a_third_node_is_known_to_be_stopped(operation: str) -> None:
    play = MajoritySim(database_config())
    play.node(3).kernel.services.add(PROXY)
    play.node(3).agents[PROXY] = AgentBehavior(failing=frozenset({operation}))
    play.node(3).kill_daemon()
    run_exclusively(play, 2)
    assert play.node(1).run_command("group-move", "node2", "mysqld0") != ""
    run_exclusively(play, 1)
    assert (nodes_running(play), play.checker.downtimes) == (["node1"], [])


def test_what_if_counts_only_nodes_that_can_vote_for_the_group() -> None:
    play = MajoritySim(
        build_cluster(3), lambda play: play.node(3).agents.update({("httpd0", "httpd"): AgentBehavior(failing=STATUS)})
    )
    engine = play.node(2).engine
    assert engine is not None
    assert [line.kind for line in engine.plan(play.node(2).now, Command(CommandVerb.IF_OFF, "node1")).steps] == ["stop"]


# -- whose votes count -------------------------------------------------------------------------------------------------

WEB = 7


def _voter(vote: int, echo_ns: int) -> PeerSession:
    voter = PeerSession(build_cluster(3).timing)
    voter.votes, voter.votes_echo_ns = {WEB: vote}, echo_ns
    return voter


def _claims(elections: Elections, claims: bool, sent_ns: int) -> None:
    elections.update_claims(
        NodeReport(groups=(GroupReport(WEB, OwnershipState.CLAIMS, 0, vote=1 if claims else 0),)), sent_ns
    )


def test_a_vote_counts_from_when_i_sent_what_it_echoes() -> None:
    elections = Elections(0, 5)
    _claims(elections, True, 100)
    voters = [_voter(1, 500), _voter(1, 300), _voter(1, 400), _voter(2, 600)]
    assert elections.majority_confirmed_ns(WEB, voters) == 400, "three of five, I included"
    assert elections.majority_confirmed_ns(WEB, voters[:1]) == 0


def test_a_vote_for_an_earlier_claim_does_not_count() -> None:
    """The voter may have let go since, and voted for another one: it heard that I gave up."""
    elections = Elections(0, 3)
    _claims(elections, True, 100)
    assert elections.majority_confirmed_ns(WEB, [_voter(1, 150), _voter(0, 150)]) == 150
    _claims(elections, False, 200)
    _claims(elections, True, 300)
    assert elections.majority_confirmed_ns(WEB, [_voter(1, 150), _voter(0, 150)]) == 0
    assert elections.majority_confirmed_ns(WEB, [_voter(1, 301), _voter(0, 150)]) == 301


def test_a_claim_after_a_restart_is_younger_than_what_the_former_pulse_sent() -> None:
    """Else votes for a claim that was given up before the restart would count for the new one."""
    play = MajoritySim(build_cluster(3))
    former = play.node(1).pulse
    assert former is not None
    state = former.core.export_state()
    config = play.world.config
    successor = PulseCore(
        node_index=0,
        cluster=config.cluster_id,
        incarnation=0,
        generation=0,
        nonce=9,
        timing=config.timing,
        ping_targets=(),
        now_ns=play.node(1).now,
        node_count=3,
    )
    successor.restore_state(state, play.node(1).now)
    claims = NodeReport(groups=(GroupReport(WEB, OwnershipState.CLAIMS, 0, vote=1),))
    successor.handle_daemon_message(play.node(1).now, PublishReport(claims))
    assert successor._elections.claims[WEB].since_ns > max(state.send_times.values())


def test_majority_is_reported_again_after_an_expiry_and_to_a_new_daemon() -> None:
    elections, lease_ns = Elections(0, 3), 300 * MS
    _claims(elections, True, 0)
    voters = [_voter(1, SECOND)]
    assert elections.take_new_wins(SECOND + 1, lease_ns, voters) == [WEB]
    assert elections.take_new_wins(SECOND + 2, lease_ns, voters) == []
    elections.on_lease_expired(WEB, SECOND + 3)
    assert elections.take_new_wins(SECOND + 4, lease_ns, voters) == [WEB]
    elections.reset_reported()
    assert elections.take_new_wins(SECOND + 5, lease_ns, voters) == [WEB]
    elections.reset_reported()
    assert elections.take_new_wins(SECOND + lease_ns, lease_ns, voters) == [], "the votes are too old"


def test_a_group_that_stays_away_and_one_that_goes_home() -> None:
    config = build_cluster(3, 2)
    stays, goes = config.groups
    play = MajoritySim(replace(config, groups=(replace(stays, failback=False, prefer=goes.prefer), goes)))
    play.node(2).power_off()
    play.run(2)
    assert (play.owners("httpd0"), play.owners("httpd1")) == (["node3"], ["node3"])
    play.node(2).boot()
    play.run(4)
    assert (play.owners("httpd0"), play.owners("httpd1")) == (["node3"], ["node2"])
