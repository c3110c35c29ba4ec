"""When one node casts, keeps and withdraws its vote, and when it relies on those of its peers.

The peers are scripted, so that each rule can be shown alone. test_majority.py has the scenarios for whole clusters.
See docs/design/quorum.md#votes.
"""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.blockers import DISK_LOCKED, Blocker, Obstacle
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.model.commands import CommandVerb
from hbcore.model.config import CheckDef, CheckKind, ClusterConfig
from hbcore.model.events import AddressRemoved, CheckChanged, LeaseExpired
from hbcore.model.heartbeat import NOT_APPLIED, GroupRunState, NodeMode
from tests.support.engine.scripted_cluster import (
    DATABASE,
    IDLE,
    TIMING,
    WEB,
    ScriptedCluster,
    elected_owner,
    voter,
    with_group,
    with_new_service,
)
from tests.support.sim.configs import build_cluster, with_fence_devices, with_ping_node


def claimant(config: ClusterConfig) -> ScriptedCluster:
    """Return node1 when it has just voted for itself. Its peers have not voted."""
    cluster = ScriptedCluster(config).start()
    cluster.run(500)
    assert cluster.vote == "node1"
    return cluster


# -- Claiming ----------------------------------------------------------------------------------------------------------


def test_claim_is_withdrawn_when_the_node_can_no_longer_run_the_group() -> None:
    cluster = claimant(DATABASE)
    cluster.inspect_host(problem=DISK_LOCKED)
    assert (cluster.vote, cluster.group.phase) == ("", GroupPhase.IDLE)


def test_claimant_votes_for_a_higher_ranked_rival() -> None:
    cluster = ScriptedCluster(DATABASE, "node2").start()
    cluster.report("node1", ready=False, failed=True, state=GroupRunState.FAILED)
    cluster.run(600)
    assert cluster.vote == "node2"
    cluster.report("node1", ready=True, failed=False, state=GroupRunState.STOPPED, vote="node1")
    cluster.run(100)
    assert cluster.vote == "node1"


@pytest.mark.parametrize(
    ("config", "waited_s", "is_repeated"),
    [(WEB, 0, True), (DATABASE, 0, False), (DATABASE, 30, True)],
    ids=["non-exclusive", "exclusive", "exclusive after 30 s"],
)
def test_unanswered_claim_is_repeated_unless_the_votes_may_await_a_disk(
    config: ClusterConfig, waited_s: int, is_repeated: bool
) -> None:
    cluster = claimant(config)
    claimed_ns = cluster.group.election.since_ns
    cluster.pause(waited_s)
    cluster.run(400)
    assert cluster.vote == "node1"
    assert (cluster.group.election.since_ns > claimed_ns) is is_repeated


def test_claim_to_a_found_non_exclusive_group_yields_to_the_preferred_node() -> None:
    cluster = ScriptedCluster(WEB, "node2").start(running=True)
    cluster.run(900)
    assert cluster.vote == "node2", "a group that already runs does not give its preferred node the grace period"
    cluster.report("node1", vote="node1")
    cluster.run(100)
    assert (cluster.vote, cluster.running) == ("node1", set())


def test_claim_to_a_found_exclusive_group_does_not_yield_to_an_idle_node() -> None:
    cluster = ScriptedCluster(DATABASE, "node2").start(running=True)
    cluster.run(500)
    claimed_ns = cluster.group.election.since_ns
    cluster.report("node1", vote="node1")
    cluster.run(100)
    assert (cluster.vote, cluster.group.election.since_ns) == ("node2", claimed_ns)


@pytest.mark.parametrize(("running", "vote"), [(False, ""), (True, "node1")], ids=["stopped", "found running"])
def test_only_a_start_waits_for_the_overrides_of_new_peers(running: bool, vote: str) -> None:
    cluster = ScriptedCluster(WEB).start(running=running)
    for peer in cluster.peers.values():
        peer.has_same_overrides = False
    cluster.run(600)
    assert cluster.vote == vote


@pytest.mark.parametrize(("config", "vote"), [(WEB, "node2"), (DATABASE, "")], ids=["non-exclusive", "exclusive"])
def test_target_of_a_move_has_longer_to_claim_if_it_needs_its_disk(config: ClusterConfig, vote: str) -> None:
    cluster = voter(config)
    cluster.command(CommandVerb.MOVE, "node3", cluster.group.name)
    cluster.report(**IDLE)
    cluster.run(300)
    assert (cluster.vote, cluster.obstacle) == ("", Obstacle.LEFT_TO_PEER)
    cluster.run(200)
    assert cluster.vote == vote


@pytest.mark.parametrize(
    ("config", "has_same_overrides", "vote"),
    [(WEB, True, "node2"), (WEB, False, ""), (DATABASE, True, "")],
    ids=["unready", "may lack a start command", "may lack a probe result"],
)
def test_unready_preferred_node_has_a_head_start_only_if_its_report_may_be_outdated(
    config: ClusterConfig, has_same_overrides: bool, vote: str
) -> None:
    cluster = voter(config)
    cluster.report(**IDLE)
    cluster.report("node1", ready=False)
    cluster.peers["node1"].has_same_overrides = has_same_overrides
    cluster.run(100)
    assert cluster.vote == vote
    cluster.run(400)
    assert cluster.vote == "node2"


def test_head_start_of_the_preferred_node_begins_when_a_stopped_group_is_started() -> None:
    cluster = voter(WEB)
    cluster.command(CommandVerb.STOP, group="httpd0")
    cluster.report(**IDLE)
    cluster.run(500)
    cluster.command(CommandVerb.START, group="httpd0")
    cluster.run(200)
    assert (cluster.vote, cluster.obstacle) == ("", Obstacle.LEFT_TO_PEER)


def test_head_start_for_a_new_group_begins_when_the_host_has_been_inspected() -> None:
    cluster = ScriptedCluster(WEB, "node2").start()
    cluster.inspect_host(problem=Blocker.HOST_NOT_INSPECTED)
    cluster.run(1600)
    cluster.inspect_host()
    assert (cluster.vote, cluster.obstacle) == ("", Obstacle.LEFT_TO_PEER)


@pytest.mark.parametrize(
    ("passing", "is_peer_healthy", "claims"),
    [(True, False, True), (True, True, False), (None, False, False)],
    ids=["only healthy node", "healthy peer", "no result"],
)
def test_former_owner_claims_its_group_back_at_once_only_as_the_last_healthy_node(
    passing: bool | None, is_peer_healthy: bool, claims: bool
) -> None:
    config = with_group(WEB, checks=(CheckDef("http", CheckKind.TCP, "localhost:80"),))
    cluster = elected_owner(config, CheckChanged("httpd0", "http", True))
    cluster.pause(6)  # no first result is due anymore
    cluster.step(CheckChanged("httpd0", "http", passing))
    cluster.pause(6)
    cluster.run(100)
    cluster.command(CommandVerb.MOVE, "node2", cluster.group.name)
    cluster.report(vote="", unhealthy=not is_peer_healthy)
    cluster.run(100)
    assert cluster.running == set()
    cluster.command(CommandVerb.UNPIN, group=cluster.group.name)
    assert (cluster.vote == "node1") is claims


def test_former_owner_of_a_group_without_checks_leaves_it_to_its_peers_for_a_while() -> None:
    cluster = elected_owner(WEB)
    cluster.command(CommandVerb.MOVE, "node2", cluster.group.name)
    cluster.report(vote="", ready=False)
    cluster.run(100)
    cluster.command(CommandVerb.UNPIN, group=cluster.group.name)
    assert (cluster.vote, cluster.obstacle) == ("", Obstacle.LEFT_TO_PEER)


def test_former_owner_claims_its_group_back_at_once_when_its_standby_is_taken_back() -> None:
    cluster = elected_owner(WEB)
    cluster.command(CommandVerb.STANDBY, "node1")
    cluster.report(vote="", ready=False)
    cluster.run(100)
    assert cluster.running == set()
    cluster.command(CommandVerb.ONLINE, "node1")
    assert cluster.vote == "node1"


@pytest.mark.parametrize(
    ("config", "owner", "waits"),
    [
        pytest.param(WEB, {"armed": True}, True, id="guarded"),
        pytest.param(WEB, IDLE, False, id="stopped before the outage"),
        pytest.param(with_group(WEB, resources=WEB.groups[0].resources[1:]), {}, False, id="no address to guard"),
    ],
)
def test_new_majority_waits_a_deadtime_for_the_lost_owner_of_a_guarded_group(
    config: ClusterConfig, owner: dict[str, Any], waits: bool
) -> None:
    cluster = voter(config)
    cluster.report("node1", **owner)
    cluster.run(100)
    cluster.silence()
    cluster.run(600)
    cluster.peers["node3"].is_silent = False
    cluster.report("node3", vote="")
    cluster.run(400)
    assert cluster.vote == ("" if waits else "node2")
    cluster.run(200)
    assert cluster.vote == "node2"


# -- Voting for a peer -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("changes", "vote"),
    [({}, "node1"), ({"digest": NOT_APPLIED}, ""), ({"state": GroupRunState.UNKNOWN}, "")],
    ids=["stopped", "not applied", "probing"],
)
def test_outdated_node_votes_once_every_server_has_probed_the_new_version(changes: dict[str, Any], vote: str) -> None:
    cluster = ScriptedCluster(DATABASE, "node2").start()
    for peer in cluster.peers.values():
        peer.load(with_new_service(DATABASE))
    cluster.report("node1", vote="node1")
    cluster.report("node3", **changes)
    cluster.run(600)
    assert cluster.vote == vote


def test_outdated_node_withholds_its_vote_while_a_server_has_forced_quorum() -> None:
    """That server may start the group at any time."""
    forced = ScriptedCluster(DATABASE, "node3").start()
    forced.silence()
    forced.run(1200)
    forced.command(CommandVerb.FORCE_QUORUM)
    cluster = ScriptedCluster(DATABASE, "node2").start()
    cluster.engine.state.overrides.receive(forced.engine.state.overrides.all(), 0)
    for peer in cluster.peers.values():
        peer.load(with_new_service(DATABASE))
    cluster.report("node1", vote="node1")
    cluster.run(600)
    assert cluster.vote == ""


def test_vote_stays_with_a_peer_that_runs_an_exclusive_group_without_voting() -> None:
    cluster = voter(DATABASE)
    voted_ns = cluster.group.election.since_ns
    cluster.report("node1", vote="")  # it has lost its state, and abstains after its restart
    cluster.run(200)
    assert (cluster.vote, cluster.group.election.since_ns) == ("node1", voted_ns)


@pytest.mark.parametrize(
    ("epoch", "third_vote", "yields"),
    [(1, "node3", True), (2, "", True), (1, "", False)],
    ids=["elected", "later epoch", "neither"],
)
def test_found_exclusive_group_stops_for_a_stronger_holder(epoch: int, third_vote: str, yields: bool) -> None:
    cluster = elected_owner(DATABASE)
    cluster.restart(keeps_pulse=False)
    cluster.report_running("node3", epoch)
    cluster.report("node2", vote=third_vote)
    cluster.run(100)
    assert (cluster.running == set()) is yields


# -- Owning ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("changes", "yields"),
    [({}, True), ({"epoch": 1}, False), ({"stray": True}, False), (IDLE, False)],
    ids=["later epoch", "same epoch", "stray copy", "stopped"],
)
def test_owner_yields_only_to_a_peer_that_was_elected_later(changes: dict[str, Any], yields: bool) -> None:
    cluster = elected_owner(DATABASE)
    cluster.report_running("node2", 2)
    cluster.report("node2", **changes)
    cluster.run(100)
    assert (cluster.running == set()) is yields


def test_found_group_has_no_owner_before_an_election() -> None:
    cluster = ScriptedCluster(WEB).start(running=True)
    assert (cluster.group.phase, cluster.group.is_owner) == (GroupPhase.FOUND, False)


def test_restarted_owner_does_not_start_the_rest_of_an_exclusive_group_on_its_old_vote() -> None:
    cluster = elected_owner(DATABASE)
    cluster.running.remove("mysqld")
    cluster.restart()
    assert (cluster.group.phase, cluster.group.is_owner) == (GroupPhase.FOUND, False)


def test_stray_group_whose_lease_expires_stops_while_the_vote_is_for_its_owner() -> None:
    cluster = voter(WEB)
    cluster.running = {resource.name for resource in WEB.groups[0].resources}
    cluster.restart(LeaseExpired("httpd0", cluster.now))
    cluster.run(200)
    assert (cluster.running, cluster.vote) == (set(), "node1")


def test_running_group_needs_no_fresh_votes_to_be_adopted_after_a_daemon_restart() -> None:
    cluster = elected_owner(DATABASE)
    cluster.silence()
    cluster.run(300)
    cluster.restart()
    assert cluster.group.phase is GroupPhase.RUNNING


@pytest.mark.parametrize(("config", "restores"), [(WEB, False), (DATABASE, True)], ids=["non-exclusive", "exclusive"])
def test_owner_without_fresh_votes_restores_a_resource_only_of_an_exclusive_group(
    config: ClusterConfig, restores: bool
) -> None:
    cluster = elected_owner(config)
    cluster.silence()
    cluster.run(300)
    cluster.running.remove("192.168.100.100")
    cluster.step(AddressRemoved("192.168.100.100", cluster.now))
    assert ("192.168.100.100" in cluster.running) is restores


@pytest.mark.parametrize(
    ("restarts", "peer_state", "resumes"),
    [(True, GroupRunState.UNKNOWN, False), (True, GroupRunState.STOPPED, True), (False, GroupRunState.UNKNOWN, True)],
    ids=["found, peer probing", "found, peer stopped", "elected, peer probing"],
)
def test_expired_exclusive_group_that_was_only_found_resumes_after_every_probe(
    restarts: bool, peer_state: GroupRunState, resumes: bool
) -> None:
    cluster = elected_owner(replace(DATABASE, watchdog="/dev/watchdog"))
    expiry = LeaseExpired("mysqld0", cluster.now)
    if restarts:
        cluster.restart(expiry)
    else:
        cluster.step(expiry)
    assert cluster.group.phase is GroupPhase.SUSPENDED
    cluster.report("node3", state=peer_state)
    cluster.win()
    assert cluster.group.phase is (GroupPhase.RUNNING if resumes else GroupPhase.SUSPENDED)


PAIR = with_ping_node(replace(build_cluster(2, exclusive_groups=1), timing=TIMING, majority=True))


@pytest.mark.parametrize(
    ("config", "stops"),
    [
        pytest.param(PAIR, True, id="pair"),
        pytest.param(with_fence_devices(PAIR), False, id="fence device"),
        pytest.param(with_ping_node(DATABASE), False, id="three nodes"),
        pytest.param(with_group(PAIR, exclusive=False), False, id="non-exclusive, left to its lease"),
    ],
)
def test_isolated_owner_stops_only_if_its_peer_may_presume_that(config: ClusterConfig, stops: bool) -> None:
    cluster = elected_owner(config)
    cluster.silence()
    cluster.ping_answers = False
    cluster.run(1700)
    assert (cluster.running == set()) is stops


def test_isolated_owner_of_a_pair_keeps_its_group_under_forced_quorum() -> None:
    cluster = elected_owner(PAIR)
    cluster.silence()
    cluster.ping_answers = False
    cluster.run(600)
    cluster.command(CommandVerb.FORCE_QUORUM)
    cluster.run(1100)
    assert cluster.group.phase is GroupPhase.RUNNING


# -- Locating the resources of an exclusive group ----------------------------------------------------------------------


@pytest.mark.parametrize(("config", "located"), [(WEB, False), (DATABASE, True)], ids=["non-exclusive", "exclusive"])
def test_exclusive_group_is_located_once_every_server_has_probed_it(config: ClusterConfig, located: bool) -> None:
    assert claimant(config).published.located is located


@pytest.mark.parametrize("changes", [{"digest": 1}, {"frozen": True}], ids=["another definition", "frozen"])
def test_lost_server_is_not_accounted_for_if_its_last_probe_proved_nothing(changes: dict[str, Any]) -> None:
    cluster = ScriptedCluster(DATABASE).start()
    cluster.report("node3", **changes)
    cluster.run(100)
    cluster.silence("node3")
    cluster.run(500)
    assert not cluster.published.located


@pytest.mark.parametrize("proof", ["none", "peer", "departure", "confirmation"])
def test_group_is_not_located_until_an_absent_server_is_accounted_for(proof: str) -> None:
    cluster = ScriptedCluster(DATABASE).start()
    if proof == "departure":
        cluster.peers["node3"].mode = NodeMode.BYE
        cluster.run(100)
    cluster.silence("node3")
    cluster.report("node2", located=proof == "peer")
    cluster.run(1200)
    if proof == "confirmation":
        cluster.command(CommandVerb.FENCE, "node3")
    assert cluster.published.located is (proof != "none")


# -- Maintenance -------------------------------------------------------------------------------------------------------


def freeze(cluster: ScriptedCluster) -> ScriptedCluster:
    cluster.command(CommandVerb.MAINTENANCE_ON, group=cluster.group.name)
    cluster.report(frozen=True)
    cluster.run(100)
    assert cluster.group.frozen
    return cluster


def end_maintenance(cluster: ScriptedCluster) -> None:
    cluster.command(CommandVerb.MAINTENANCE_OFF, group=cluster.group.name)
    cluster.run(100)


def test_frozen_node_does_not_vouch_for_the_location_of_the_resources() -> None:
    cluster = voter(DATABASE)
    cluster.report(located=True)  # the peers have not frozen yet
    cluster.command(CommandVerb.MAINTENANCE_ON, group="mysqld0")
    cluster.run(100)
    assert (cluster.published.frozen, cluster.published.located) == (True, False)


def test_frozen_voter_keeps_its_vote() -> None:
    cluster = voter(DATABASE)
    voted_ns = cluster.group.election.since_ns
    freeze(cluster).run(100)
    assert (cluster.vote, cluster.group.election.since_ns) == ("node1", voted_ns)


def test_frozen_owner_keeps_its_vote_while_its_services_are_stopped_by_hand() -> None:
    cluster = freeze(elected_owner(DATABASE))
    cluster.running.clear()
    cluster.restart()
    assert (cluster.published.state, cluster.vote) == (GroupRunState.STOPPED, "node1")


def test_frozen_owner_keeps_its_vote_while_the_maintenance_ends() -> None:
    cluster = freeze(elected_owner(DATABASE))
    cluster.report("node3", state=GroupRunState.UNKNOWN)
    cluster.run(100)
    end_maintenance(cluster)
    assert (cluster.group.frozen, cluster.vote) == (True, "node1")


def test_former_owner_votes_for_the_node_to_which_the_services_were_moved_by_hand() -> None:
    cluster = freeze(elected_owner(DATABASE))
    cluster.running.clear()
    cluster.report_running("node2")
    end_maintenance(cluster)
    assert cluster.vote == "node2"


def test_node_that_runs_a_frozen_group_does_not_vote_for_another_instance() -> None:
    cluster = freeze(voter(DATABASE))
    cluster.report(**IDLE)
    cluster.running.add("mysqld")
    cluster.run(100)
    cluster.restart()
    cluster.report_running("node3")
    cluster.run(100)
    assert cluster.vote == ""


def test_restarted_node_abstains_in_maintenance_too() -> None:
    cluster = freeze(voter(WEB))
    cluster.restart(keeps_pulse=False)
    cluster.run(400)
    assert cluster.vote == ""
    cluster.run(100)
    assert cluster.vote == "node1"


def test_node_whose_stored_vote_is_for_a_removed_node_abstains_in_maintenance_too() -> None:
    cluster = freeze(voter(DATABASE))
    cluster.stored = replace(cluster.stored, groups=(replace(cluster.stored.groups[0], vote="node9"),))
    cluster.restart(keeps_pulse=False)
    cluster.run(600)
    assert cluster.vote == ""


def test_instance_that_was_moved_by_hand_is_adopted_only_after_an_election() -> None:
    cluster = freeze(voter(DATABASE))
    cluster.report(**IDLE)
    cluster.running = {resource.name for resource in DATABASE.groups[0].resources}
    end_maintenance(cluster)
    cluster.report(vote="node2")
    cluster.run(100)
    assert (cluster.vote, cluster.group.is_owner) == ("node2", False), "pulse has not counted the votes yet"
    cluster.win()
    assert cluster.group.is_owner


def test_frozen_instance_is_not_adopted_on_the_election_from_before_the_maintenance() -> None:
    cluster = freeze(elected_owner(DATABASE))
    cluster.report(vote="")
    cluster.run(100)
    end_maintenance(cluster)
    assert not cluster.group.is_owner
    cluster.report(vote="node1")
    cluster.run(100)
    assert cluster.group.is_owner


# -- After a stop ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("has_started", [True, False], ids=["successor has started", "successor has not"])
def test_former_owner_claims_at_once_only_after_its_handover_has_ended(has_started: bool) -> None:
    cluster = elected_owner(WEB)
    cluster.command(CommandVerb.MOVE, "node2", cluster.group.name)
    cluster.report(**IDLE)
    cluster.report_running("node2", epoch=2)
    cluster.report("node2", state=GroupRunState.STARTED if has_started else GroupRunState.STARTING)
    cluster.run(100)
    assert cluster.vote == "node2"
    cluster.report("node2", **IDLE)
    cluster.leave("node2")
    cluster.run(100)
    assert cluster.vote == ("node1" if has_started else "")


def test_group_that_is_started_during_its_stop_is_claimed_at_once() -> None:
    cluster = elected_owner(WEB)
    cluster.hanging.add("stop")
    cluster.command(CommandVerb.STOP, group=cluster.group.name)
    cluster.command(CommandVerb.START, group=cluster.group.name)
    cluster.finish_operations()
    assert not cluster.running
    cluster.report(**IDLE)
    cluster.run(200)
    assert cluster.vote == "node1"
