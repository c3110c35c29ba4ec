"""The reasons why a group cannot run on a node, as one engine with scripted peers sees them."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.blockers import DISK_LOCKED, NETWORK_PROBLEMS, SBD_STOPPED, Blocker
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy import eligibility, replication
from hbcore.model.commands import CommandVerb
from hbcore.model.config import SECOND, AllFail, CheckDef, CheckKind, ClusterConfig, Resource
from hbcore.model.effects import Shutdown
from hbcore.model.events import AlarmsChanged, CheckChanged, ReplicaChanged, ShutdownRequested
from hbcore.model.heartbeat import AlarmFlag, Connectivity, GroupRunState, NodeMode, OwnershipState
from hbcore.model.replication import DiskState, ReplicaState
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
from tests.support.sim.configs import DEVICE, build_cluster, with_constraint, with_ping_node
from tests.support.sim.scenario import with_drbd

PAIR = replace(build_cluster(2, exclusive_groups=1), timing=TIMING)
UNREPLICATED = replace(build_cluster(3, witnesses=1, exclusive_groups=1), timing=TIMING)
REPLICATED = replace(UNREPLICATED, groups=(with_drbd(UNREPLICATED.groups[0], "r0"),))
IN_SYNC = ReplicaChanged("r0", ReplicaState(DiskState.UP_TO_DATE, DiskState.UP_TO_DATE, connected=True, protected=True))
OUTDATED = ReplicaChanged("r0", ReplicaState(DiskState.OUTDATED, protected=True))


def with_dependent(config: ClusterConfig, *kinds: str, **changes: Any) -> ClusterConfig:
    """Add the group `app`, which has these constraints on the existing one."""
    (primary,) = config.groups
    app = replace(primary, name="app", resources=(Resource("app", "script", "app"),))
    return with_group(with_constraint(replace(config, groups=(primary, app)), "runs_with", *kinds), **changes)


# -- Faults of a dependent ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("changes", "faulty"),
    [
        ({}, False),
        ({"problem": DISK_LOCKED}, False),
        ({"problem": SBD_STOPPED}, True),
        ({"no_carrier": (DEVICE,)}, True),
    ],
    ids=["healthy", "only a start would fail", "host problem", "no carrier"],
)
def test_running_dependent_reports_a_fault_of_its_host(changes: dict[str, Any], faulty: bool) -> None:
    cluster = elected_owner(with_dependent(WEB))
    cluster.inspect_host(**changes)
    assert cluster.published.faulty is faulty


def test_dependent_reports_a_fault_if_only_its_peers_reach_the_ping_node() -> None:
    cluster = voter(with_ping_node(with_dependent(WEB)))
    assert not cluster.published.faulty
    cluster.ping_answers = False
    cluster.run(1400)
    assert cluster.published.faulty


def test_dependent_reports_a_fault_if_its_replica_is_outdated() -> None:
    config = with_dependent(UNREPLICATED)
    cluster = voter(with_group(config, resources=with_drbd(config.groups[-1], "r0").resources), OUTDATED)
    assert cluster.published.faulty


def test_dependent_reports_a_fault_if_a_mandatory_check_fails() -> None:
    config = with_dependent(WEB, checks=(CheckDef("http", CheckKind.TCP, "localhost:80"),), all_fail=AllFail.STOP)
    assert voter(config, CheckChanged("app", "http", False)).published.faulty


# -- Constraints and maintenance ---------------------------------------------------------------------------------------


def test_ordered_dependent_waits_while_an_edit_adds_a_service_to_its_primary() -> None:
    config = with_dependent(WEB, "starts_after")
    cluster = elected_owner(config)
    primary, app = config.groups
    edited = replace(primary, resources=(*primary.resources, Resource("proxy", "script", "proxy")))
    cluster.hanging.add("status")
    cluster.load(replace(config, groups=(edited, app)))
    assert cluster.engine.state.running_node("httpd0", cluster.now) == "node1"
    assert cluster.blocker() == Blocker.AFTER


def test_ordered_dependent_can_run_on_the_peer_that_runs_its_primary() -> None:
    assert voter(with_dependent(WEB, "starts_after")).blocker("node1") == ""


def test_dependent_is_not_started_or_moved_away_from_a_primary_in_maintenance() -> None:
    running = elected_owner(with_dependent(WEB))
    running.command(CommandVerb.MAINTENANCE_ON, group="httpd0")
    assert running.blocker("node2") == Blocker.TOGETHER
    stopped = voter(with_dependent(WEB))
    stopped.command(CommandVerb.MAINTENANCE_ON, group="httpd0")
    assert stopped.blocker() == Blocker.TOGETHER


def test_running_dependent_stays_if_the_recorded_owner_of_its_frozen_primary_is_another_node() -> None:
    cluster = ScriptedCluster(with_dependent(WEB))
    cluster.running.add("app")
    cluster.start()
    cluster.report_running("node2", group="httpd0")
    cluster.run(100)
    assert cluster.blocker() == Blocker.TOGETHER
    cluster.command(CommandVerb.MAINTENANCE_ON, group="httpd0")
    assert cluster.blocker() == ""


def test_group_is_blocked_by_a_frozen_peer_before_the_maintenance_command_arrives() -> None:
    cluster = voter(WEB)
    cluster.report("node3", frozen=True)
    cluster.run(100)
    assert cluster.blocker() == Blocker.MAINTENANCE


def test_frozen_instance_is_blocked_but_one_that_has_yet_to_freeze_is_not() -> None:
    cluster = elected_owner(DATABASE)
    cluster.command(CommandVerb.MAINTENANCE_ON, group="mysqld0")
    assert cluster.blocker() == ""
    cluster.report(frozen=True)
    cluster.run(100)
    assert cluster.blocker() == Blocker.MAINTENANCE


def test_node_cannot_start_a_group_whose_thaw_it_has_failed_to_store() -> None:
    cluster = voter(WEB)
    hung_disk = AlarmsChanged(AlarmFlag.DISK_HANGS)
    cluster.command(CommandVerb.MAINTENANCE_ON, group="httpd0")
    cluster.report(**IDLE, frozen=True)
    cluster.run(100)
    cluster.disk_hangs = True
    cluster.command(CommandVerb.MAINTENANCE_OFF, group="httpd0")
    cluster.run(100)
    cluster.report(frozen=False)
    cluster.run(100)
    assert (cluster.group.frozen, cluster.blocker()) == (False, ""), "the write may only be slow"
    cluster.step(hung_disk)
    assert cluster.blocker() == Blocker.MAINTENANCE


def test_hung_disk_alone_does_not_block_a_non_exclusive_group() -> None:
    assert voter(WEB, AlarmsChanged(AlarmFlag.DISK_HANGS)).published.ready


# -- Edits -------------------------------------------------------------------------------------------------------------


def test_outdated_node_keeps_its_group_but_acquires_none() -> None:
    owner, standby = elected_owner(WEB), voter(WEB)
    for cluster in (owner, standby):
        cluster.peers["node3"].load(with_new_service(WEB))
        cluster.run(100)
    assert (owner.blocker(), standby.blocker()) == ("", Blocker.CONFIG_DIFFERS)


def test_peer_with_another_definition_cannot_take_a_running_group() -> None:
    cluster = elected_owner(WEB)
    cluster.peers["node3"].load(with_new_service(WEB))
    cluster.run(100)
    assert (cluster.blocker("node2"), cluster.blocker("node3")) == ("", Blocker.CONFIG_DIFFERS)


def test_owner_remains_ready_while_it_stops_a_resource_that_an_edit_removes() -> None:
    cluster = elected_owner(with_new_service(WEB))
    cluster.hanging.add("stop")
    cluster.load(WEB)
    assert (cluster.group.is_applied, cluster.published.ready) == (False, True)


def test_running_group_does_not_move_while_an_added_replica_has_not_been_read() -> None:
    cluster = elected_owner(UNREPLICATED)
    for peer in cluster.peers.values():
        peer.load(REPLICATED)
    cluster.load(REPLICATED)
    assert cluster.group.lifecycle.has_deferred
    assert cluster.blocker() == ""


# -- Exclusive groups --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("config", "ready"), [(DATABASE, False), (WEB, True)], ids=["exclusive", "non-exclusive"])
def test_only_an_exclusive_group_waits_for_the_probe_of_a_third_node(config: ClusterConfig, ready: bool) -> None:
    cluster = voter(config)
    cluster.report("node3", state=GroupRunState.UNKNOWN)
    cluster.run(100)
    assert cluster.published.ready is ready


def test_owner_is_not_blocked_by_the_probe_of_another_node() -> None:
    cluster = elected_owner(DATABASE)
    cluster.report("node3", state=GroupRunState.UNKNOWN)
    cluster.run(100)
    assert cluster.blocker() == ""


def test_owner_does_not_count_as_a_stray_copy_on_a_node_that_has_not_voted_yet() -> None:
    cluster = ScriptedCluster(DATABASE, "node2").start()
    cluster.report_running("node1")
    cluster.run(100)
    assert (cluster.vote, cluster.blocker()) == ("", "")


@pytest.mark.parametrize(("device", "blocker"), [(DEVICE, Blocker.HOST_NOT_INSPECTED), ("", "")])
def test_confirmation_by_an_operator_is_checked_by_a_probe_if_the_group_has_an_interface(
    device: str, blocker: str
) -> None:
    cluster = voter(DATABASE)
    cluster.silence("node1")
    cluster.run(1000)
    cluster.command(CommandVerb.FENCE, "node1")
    assert (cluster.vote, cluster.blocker()) == ("", "")
    cluster.restart()
    cluster.inspect_host(device=device)
    assert cluster.blocker() == blocker


# -- A pair that starts alone ------------------------------------------------------------------------------------------


def start_alone(config: ClusterConfig) -> ScriptedCluster:
    cluster = ScriptedCluster(config).start()
    cluster.silence()
    return cluster


@pytest.mark.parametrize("exclusive", [True, False])
def test_only_an_exclusive_group_waits_for_a_peer_that_is_still_unheard_after_initdead(exclusive: bool) -> None:
    cluster = start_alone(with_group(PAIR, exclusive=exclusive))
    cluster.run(900)
    assert cluster.blocker() == ""
    cluster.run(100)
    assert cluster.blocker() == (Blocker.STARTED_ALONE if exclusive else "")


def test_group_that_ran_through_a_crash_of_hbcored_does_not_wait_for_the_peer() -> None:
    cluster = ScriptedCluster(PAIR).start()
    cluster.report(ownership=OwnershipState.RELEASED, epoch=4)
    cluster.run(600)
    assert cluster.group.phase is GroupPhase.RUNNING
    cluster.silence()
    cluster.restart(keeps_pulse=False)
    cluster.run(2500)
    assert (cluster.group.is_owner, cluster.group.phase) == (True, GroupPhase.RUNNING)
    cluster.command(CommandVerb.STOP, group="mysqld0")
    cluster.command(CommandVerb.START, group="mysqld0")
    assert cluster.blocker() == "", "its owner may also start it again"


# -- Connectivity ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("config", "changes", "blocker"),
    [
        pytest.param(WEB, {}, Blocker.CUT_OFF, id="majority"),
        pytest.param(WEB, {"ready": False}, "", id="no other node could run it"),
        pytest.param(replace(build_cluster(2), timing=TIMING), {}, "", id="pair, left to its table"),
    ],
)
def test_node_is_cut_off_a_deadtime_after_only_its_peers_reach_the_ping_node(
    config: ClusterConfig, changes: dict[str, Any], blocker: str
) -> None:
    cluster = ScriptedCluster(with_ping_node(config), "node2").start()
    cluster.report_running("node1")
    cluster.report(**changes)
    cluster.run(100)
    cluster.ping_answers = False
    cluster.run(600)
    assert cluster.blocker() == ""
    cluster.run(300)
    assert cluster.blocker() == blocker


def test_exclusive_group_stays_on_a_node_without_ping_replies_for_the_grace_period() -> None:
    cluster = elected_owner(with_ping_node(DATABASE))
    cluster.ping_answers = False
    cluster.run(900)
    assert cluster.group.phase is GroupPhase.RUNNING
    cluster.run(200)
    assert cluster.running == set()


@pytest.mark.parametrize(("ping_answers", "blocker"), [(True, Blocker.PEER_ISOLATED), (False, "")])
def test_peer_without_ping_replies_is_isolated_only_if_this_node_gets_them(ping_answers: bool, blocker: str) -> None:
    cluster = voter(with_ping_node(WEB))
    cluster.ping_answers = ping_answers
    cluster.report(connectivity=Connectivity.FAILED)
    cluster.run(400)
    assert cluster.blocker("node3") == blocker


@pytest.mark.parametrize(
    "fault", [{"no_carrier": (DEVICE,)}, *({"problem": code} for code in sorted(NETWORK_PROBLEMS))]
)
@pytest.mark.parametrize(("config", "moves"), [(WEB, True), (DATABASE, False)], ids=["non-exclusive", "exclusive"])
def test_only_an_exclusive_group_waits_for_its_network_to_return(
    config: ClusterConfig, moves: bool, fault: dict[str, object]
) -> None:
    cluster = elected_owner(config)
    cluster.run(1000)  # the peers must have been eligible for a while
    cluster.inspect_host(**fault)
    cluster.run(300)
    assert (cluster.running == set()) is moves
    cluster.run(800)
    assert cluster.running == set()


# -- Standby -----------------------------------------------------------------------------------------------------------


def test_peer_is_in_standby_before_it_has_heard_of_the_command() -> None:
    cluster = elected_owner(REPLICATED, IN_SYNC)
    cluster.command(CommandVerb.STANDBY, "node2")
    assert cluster.blocker("node2") == Blocker.PEER_STANDBY


@pytest.mark.parametrize(("ready", "blocker"), [(False, Blocker.PEER_STANDBY), (True, "")])
def test_peer_in_standby_is_eligible_if_it_has_the_only_current_copy(ready: bool, blocker: str) -> None:
    cluster = voter(REPLICATED, IN_SYNC)
    cluster.peers["node1"].mode = NodeMode.STANDBY
    cluster.report("node1", ready=ready)
    cluster.run(100)
    assert cluster.blocker("node1") == blocker


def test_standby_does_not_apply_to_the_only_current_copy() -> None:
    cluster = voter(REPLICATED, IN_SYNC)
    cluster.command(CommandVerb.STANDBY, "node2")
    assert cluster.blocker() == Blocker.STANDBY_HERE
    cluster.step(ReplicaChanged("r0", replace(IN_SYNC.state, peer_disk=DiskState.INCONSISTENT)))
    assert cluster.blocker() == ""


def test_standby_is_the_only_blocker_of_a_peer_in_standby() -> None:
    """A preview of `hbctl online` ignores it, and must not find the peer unready instead."""
    cluster = voter(WEB)
    cluster.peers["node3"].mode = NodeMode.STANDBY
    cluster.report("node3", ready=False)
    cluster.run(100)
    state = cluster.engine.state
    assert eligibility.find_blocker(state, "node3", cluster.group, cluster.now, (Blocker.PEER_STANDBY,)) == ""


# -- DRBD --------------------------------------------------------------------------------------------------------------


def test_outdated_replica_is_not_the_reason_why_a_stopped_group_is_down() -> None:
    cluster = ScriptedCluster(REPLICATED).start(OUTDATED)
    cluster.report(ready=False)
    cluster.run(100)
    state = cluster.engine.state
    assert eligibility.find_replica_obstacle(state, cluster.group, cluster.now) == (Blocker.REPLICA_STALE, "node1")
    cluster.command(CommandVerb.STOP, group="mysqld0")
    assert eligibility.find_replica_obstacle(state, cluster.group, cluster.now) is None


def test_replica_of_a_version_that_this_node_lacks_is_not_the_reason_why_a_group_is_down() -> None:
    cluster = ScriptedCluster(UNREPLICATED).start()
    cluster.peers["node2"].load(REPLICATED)
    cluster.report("node2", ready=False, replicas_blocked=True)
    cluster.run(100)
    assert eligibility.find_replica_obstacle(cluster.engine.state, cluster.group, cluster.now) is None


@pytest.mark.parametrize("reason", ["started", "timeout", "disconnected", "unready"])
def test_shutdown_waits_only_while_the_peer_is_about_to_promote_its_replica(reason: str) -> None:
    cluster = elected_owner(REPLICATED, IN_SYNC)
    cluster.step(ShutdownRequested())
    cluster.run(100)
    assert cluster.running == set()
    assert Shutdown(True) not in cluster.effects
    if reason == "started":
        cluster.report_running("node2", 2)
    elif reason == "timeout":
        cluster.pause(replication.HANDOVER_WAIT_NS // SECOND)
    elif reason == "disconnected":
        cluster.step(ReplicaChanged("r0", ReplicaState(DiskState.UP_TO_DATE, protected=True)))
    else:
        cluster.report("node2", ready=False)
    cluster.run(100)
    assert Shutdown(True) in cluster.effects
