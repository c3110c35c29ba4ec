"""For which groups a node fences a peer, and when it spares it (docs/design/fencing.md#causes).

Unless stated otherwise, node1 runs the database and node2 is under test.
"""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.blockers import Obstacle
from hbcore.engine.policy.fence_causes import FenceCause
from hbcore.model.commands import CommandVerb
from hbcore.model.config import MANUAL_TAKEOVER, MS, SECOND, ClusterConfig
from hbcore.model.effects import CancelFence
from hbcore.model.events import ExclusionRequested, OperationOutcome, ReplicaChanged
from hbcore.model.heartbeat import Connectivity, GroupRunState, OwnershipState
from hbcore.model.replication import DiskState, ReplicaState
from tests.support.engine.fenced_cluster import (
    DATABASE,
    DEADTIME_MS,
    GRACE_MS,
    UNTRUSTING_PAIR,
    build_fenced_cluster,
    fail_probe_and_stop,
    run_until_blocked,
    settle,
)
from tests.support.engine.scripted_cluster import IDLE, ScriptedCluster, with_new_service
from tests.support.sim.configs import with_constraint, with_ping_node
from tests.support.sim.scenario import with_drbd

PAIR = build_fenced_cluster(2)
THREE = build_fenced_cluster(3)
FIVE = build_fenced_cluster(5)
VIP = PAIR.groups[0].resources[0].name


def with_first_group(config: ClusterConfig, **changes: Any) -> ClusterConfig:
    first, *others = config.groups
    return replace(config, groups=(replace(first, **changes), *others))


def add_service(cluster: ScriptedCluster) -> None:
    """Add a service to the group on all nodes, none of which knows yet where it runs."""
    config = with_new_service(cluster.config)
    cluster.load(config)
    for peer in cluster.peers.values():
        peer.load(config)
    cluster.report(located=False)


def report_unresolved(cluster: ScriptedCluster, node: str) -> None:
    """Let a peer report that its probe has failed, and so has the stop that followed."""
    cluster.report(node, state=GroupRunState.UNKNOWN, unresolved=True, ready=False)


# -- A silent or deaf peer ---------------------------------------------------------------------------------------------


def test_only_the_lost_node_that_may_run_the_group_is_fenced() -> None:
    cluster = settle(FIVE, "node2")
    cluster.silence("node1", "node5")
    cluster.run(GRACE_MS)
    assert cluster.fenced == ["node1"]


def test_no_node_is_fenced_if_another_that_may_run_the_group_has_no_device() -> None:
    cluster = settle(replace(FIVE, fencing=FIVE.fencing[:-1]), "node2")
    cluster.report("node5", state=GroupRunState.UNKNOWN)
    cluster.run(1000)
    cluster.silence("node1", "node5")
    cluster.run(GRACE_MS + 1000)
    assert cluster.fenced == []


def test_elected_node_is_fenced_although_it_had_not_reported_its_start() -> None:
    cluster = settle(THREE, "node2")
    cluster.report("node1", ownership=OwnershipState.CLAIMS, state=GroupRunState.STOPPED)
    cluster.run(1000)
    cluster.silence("node1")
    cluster.run(GRACE_MS)
    assert cluster.fenced == ["node1"]


@pytest.mark.parametrize(("loses_quorum", "fenced"), [(True, ["node2"]), (False, [])])
def test_candidate_without_votes_fences_a_lost_server_that_may_have_been_elected(
    loses_quorum: bool, fenced: list[str]
) -> None:
    """Node2 last reported the group as stopped, and the witness node5 is lost too. The voters get a deadtime."""
    cluster = settle(build_fenced_cluster(5, witnesses=2), "node1")
    cluster.command(CommandVerb.STOP, group=DATABASE)
    cluster.report(vote="", located=False)
    cluster.run(1000)
    cluster.silence("node2", "node5")
    cluster.peers["node3"].is_silent = loses_quorum
    cluster.run(DEADTIME_MS)
    cluster.peers["node3"].is_silent = False
    cluster.run(GRACE_MS + 1000)
    cluster.command(CommandVerb.START, group=DATABASE)
    cluster.run(DEADTIME_MS - 1000)
    assert cluster.engine.state.groups[DATABASE].election.vote == "node1"
    assert cluster.fenced == []
    cluster.run(2000)
    assert cluster.fenced == fenced


def test_owner_fences_a_lost_server_that_has_not_probed_a_new_service() -> None:
    cluster = settle(THREE, "node1")
    cluster.silence("node2")
    cluster.run(GRACE_MS)
    assert cluster.fenced == []
    add_service(cluster)
    cluster.run(1000)
    assert cluster.fenced == ["node2"]


@pytest.mark.parametrize(
    ("config", "is_running", "fenced"),
    [
        pytest.param(replace(PAIR, trusts_arp=False), False, ["node2"], id="start vetoed"),
        pytest.param(replace(PAIR, trusts_arp=False), True, [], id="running"),
        pytest.param(PAIR, False, [], id="trusted ARP"),
    ],
)
def test_owner_fences_a_lost_peer_only_if_an_untrusted_reply_prevents_its_start(
    config: ClusterConfig, is_running: bool, fenced: list[str]
) -> None:
    cluster = settle(config, "node1")
    if not is_running:
        cluster.command(CommandVerb.STOP, group=DATABASE)
        cluster.run(DEADTIME_MS)  # the peer learns of the stop
    cluster.silence("node2")
    cluster.peers["node2"].answers_for = {VIP}
    cluster.run(GRACE_MS)
    if not is_running:
        cluster.command(CommandVerb.START, group=DATABASE)
    cluster.run(2 * GRACE_MS + 1000)  # neither node runs a group, so the next turn of node1 is turn 2
    assert cluster.fenced == fenced


@pytest.mark.parametrize(("loses_pings", "fenced"), [(False, ["node1"]), (True, [])])
def test_deaf_owner_is_fenced_only_by_a_node_with_stable_connectivity(loses_pings: bool, fenced: list[str]) -> None:
    """Two lost pings do not restart the grace period."""
    cluster = settle(with_ping_node(PAIR), "node2")
    cluster.peers["node1"].deaf_to = {"node2"}
    cluster.report("node1", connectivity=Connectivity.FAILED)
    cluster.run(GRACE_MS - 3000)
    cluster.ping_answers = not loses_pings
    cluster.run(2000)
    cluster.ping_answers = True
    cluster.run(1000)
    assert cluster.fenced == fenced


# -- A failed stop -----------------------------------------------------------------------------------------------------


def start_with_unstoppable_copy(config: ClusterConfig, name: str) -> ScriptedCluster:
    cluster = settle(config, name)
    cluster.outcomes["stop", DATABASE] = OperationOutcome.FAILED
    cluster.reboot(running=[DATABASE])
    run_until_blocked(cluster)
    return cluster


def test_node_that_cannot_stop_its_own_copy_does_not_fence_a_lost_owner() -> None:
    cluster = start_with_unstoppable_copy(THREE, "node2")
    cluster.silence("node1")
    cluster.run(GRACE_MS + 1000)
    assert (cluster.fenced, cluster.obstacle) == ([], Obstacle.STOPPING)


@pytest.mark.parametrize(("name", "owner", "fenced"), [("node1", "node2", ["node2"]), ("node2", "node1", [])])
def test_of_two_nodes_that_cannot_stop_the_first_fences_the_second(name: str, owner: str, fenced: list[str]) -> None:
    cluster = start_with_unstoppable_copy(with_first_group(PAIR, prefer=(owner, name)), name)
    cluster.report(owner, state=GroupRunState.BLOCKED)
    cluster.run(1000)
    assert cluster.fenced == fenced


def test_node_whose_own_probe_has_failed_does_not_fence_for_a_failed_stop() -> None:
    cluster = settle(with_first_group(PAIR, prefer=("node2", "node1")), "node1")
    fail_probe_and_stop(cluster)
    cluster.report("node2", state=GroupRunState.BLOCKED)
    cluster.run(1000)
    assert cluster.fenced == []


def test_failed_stop_of_a_non_exclusive_group_causes_no_fencing() -> None:
    cluster = settle(UNTRUSTING_PAIR, "node2")
    cluster.report("node1", state=GroupRunState.BLOCKED)
    cluster.run(1000)
    assert cluster.fenced == []


def test_failed_stop_on_a_peer_without_contact_does_not_bypass_the_grace_period() -> None:
    cluster = settle(PAIR, "node2")
    cluster.peers["node1"].deaf_to = {"node2"}
    cluster.run(GRACE_MS - 1000)
    cluster.report("node1", state=GroupRunState.BLOCKED)
    cluster.run(1000)
    assert FenceCause.STOP_FAILED not in cluster.codes


@pytest.mark.parametrize(
    ("has_failed_here", "has_failed_there", "is_deferred"),
    [(True, True, True), (True, False, False), (False, True, False)],
)
def test_fencing_waits_for_the_failure_timeout_if_the_service_has_failed_on_both_nodes(
    has_failed_here: bool, has_failed_there: bool, is_deferred: bool
) -> None:
    address, service = THREE.groups[0].resources
    service = replace(service, policy=replace(service.policy, failure_timeout_ns=2 * GRACE_MS * MS))
    cluster = settle(with_first_group(THREE, resources=(address, service)), "node1")
    if has_failed_here:
        cluster.outcomes["start", DATABASE] = OperationOutcome.FAILED
        cluster.command(CommandVerb.RESTART, group=DATABASE)
        cluster.run(1000)
        assert "start-failed" in cluster.codes
    else:
        cluster.command(CommandVerb.MOVE, "node2", DATABASE)
    cluster.report(vote="node2")
    cluster.report("node2", ownership=OwnershipState.HOLDS, state=GroupRunState.STARTED, epoch=9)
    cluster.reboot()
    cluster.run(GRACE_MS + 1000)
    cluster.report("node2", state=GroupRunState.BLOCKED, failed=has_failed_there)
    cluster.run(1000)
    assert cluster.fenced == ([] if is_deferred else ["node2"])
    cluster.run(GRACE_MS)
    assert cluster.fenced == ["node2"]


def test_failed_probe_and_stop_on_a_peer_cause_fencing_if_a_start_waits() -> None:
    cluster = settle(THREE, "node2")
    cluster.report(**IDLE)
    report_unresolved(cluster, "node3")
    cluster.run(DEADTIME_MS + 1000)
    assert cluster.fenced == ["node3"]


def test_failed_probe_and_stop_on_a_standby_cause_fencing_only_once_an_edit_waits() -> None:
    cluster = settle(THREE, "node1")
    report_unresolved(cluster, "node3")
    cluster.run(1000)
    assert cluster.fenced == []
    add_service(cluster)
    cluster.run(1000)
    assert cluster.fenced == ["node3"]


# -- Dependents --------------------------------------------------------------------------------------------------------


def build_colocated(owner: str = "node1", *kinds: str) -> ClusterConfig:
    """Return three nodes on which the second database runs with the first, on `owner`."""
    config = with_constraint(build_fenced_cluster(3, databases=2), "runs_with", *kinds)
    prefer = tuple(sorted(config.nodes, key=lambda node: node != owner))
    return replace(config, groups=tuple(replace(group, prefer=prefer) for group in config.groups))


def fail_stop_of_dependent(cluster: ScriptedCluster, node: str = "node1") -> None:
    cluster.report(node, state=GroupRunState.BLOCKED)
    cluster.run(1000)


def test_node_is_fenced_for_a_dependent_whose_primary_would_follow() -> None:
    cluster = settle(build_colocated(), "node2")
    fail_stop_of_dependent(cluster)
    assert cluster.fenced == ["node1"]


def test_node_is_not_fenced_for_a_dependent_whose_primary_runs_on_a_third_node() -> None:
    cluster = settle(with_first_group(build_colocated(), prefer=("node3", "node2", "node1")), "node2")
    fail_stop_of_dependent(cluster)
    assert cluster.fenced == []


def test_node_is_not_fenced_for_a_dependent_whose_primary_is_blocked_here() -> None:
    cluster = start_with_unstoppable_copy(build_colocated("node2"), "node1")
    fail_stop_of_dependent(cluster, "node2")
    assert cluster.fenced == []


def test_node_is_not_fenced_for_a_dependent_whose_primary_has_manual_failover() -> None:
    """The operator has made this node the primary's home, so that nothing else keeps it from running here."""
    cluster = settle(with_first_group(build_colocated(), takeover_delay_ns=MANUAL_TAKEOVER), "node2")
    cluster.command(CommandVerb.MOVE, "node2", DATABASE)
    fail_stop_of_dependent(cluster)
    assert cluster.fenced == []


def test_node_is_not_fenced_for_a_dependent_that_holds_up_the_stop_that_an_operator_has_requested() -> None:
    cluster = settle(build_colocated("node1", "starts_after"), "node2")
    cluster.command(CommandVerb.STOP, group=DATABASE)
    cluster.report("node1", group=DATABASE, state=GroupRunState.BLOCKED)
    fail_stop_of_dependent(cluster)
    assert cluster.fenced == []


def test_deaf_node_is_not_fenced_for_a_running_dependent_before_its_primary_has_moved() -> None:
    cluster = settle(with_first_group(build_colocated(), exclusive=False), "node2")
    cluster.peers["node1"].deaf_to = {"node2", "node3"}
    cluster.run(GRACE_MS + 1000)
    assert cluster.fenced == []


# -- DRBD --------------------------------------------------------------------------------------------------------------

REPLICATED = replace(PAIR, groups=(with_drbd(PAIR.groups[0], "r0"),))
DISCONNECTED = ReplicaState(DiskState.UP_TO_DATE, protected=True)
CONNECTED = replace(DISCONNECTED, peer_disk=DiskState.UP_TO_DATE, connected=True)


def start_replicated() -> ScriptedCluster:
    cluster = settle(REPLICATED, "node2")
    cluster.step(ReplicaChanged("r0", replace(CONNECTED, peer_primary=True)))
    cluster.run(1000)
    return cluster


def test_reconnection_of_drbd_does_not_make_a_heard_peer_count_as_booting() -> None:
    cluster = start_replicated()
    cluster.report("node1", state=GroupRunState.BLOCKED)
    cluster.run(1000)
    cluster.step(ReplicaChanged("r0", DISCONNECTED))
    cluster.now += SECOND // 2
    cluster.step(ReplicaChanged("r0", CONNECTED))
    assert cluster.fenced == ["node1"]
    assert CancelFence("node1") not in cluster.effects


def test_reload_does_not_spend_the_proof_of_a_power_fence() -> None:
    cluster = start_replicated()
    cluster.silence("node1")
    cluster.step(ReplicaChanged("r0", DISCONNECTED))
    cluster.run(GRACE_MS)
    cluster.finish_fence()
    cluster.load(REPLICATED)
    cluster.run(DEADTIME_MS + 1000)
    cluster.step(ExclusionRequested("r0", "1"))
    assert "replica-peer-off" in cluster.codes


def test_handler_on_the_standby_does_not_fence_an_owner_whose_host_answers() -> None:
    """An administrator has promoted the replica by hand."""
    cluster = start_replicated()
    cluster.silence("node1")
    cluster.peers["node1"].answers_for = set(cluster.engine.state.peer_base_ips)
    cluster.step(ReplicaChanged("r0", replace(DISCONNECTED, primary=True, suspended=True)))
    cluster.step(ExclusionRequested("r0", "1"))
    cluster.run(GRACE_MS)
    assert (cluster.fenced, cluster.obstacle) == ([], Obstacle.FENCING_WITHHELD)


# -- The first turn in a pair ------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("config", "peer_config", "fenced"),
    [
        pytest.param(UNTRUSTING_PAIR, UNTRUSTING_PAIR, ["node1"], id="same configuration"),
        pytest.param(UNTRUSTING_PAIR, replace(UNTRUSTING_PAIR, trusts_arp=True), [], id="peer trusts ARP"),
        pytest.param(PAIR, replace(PAIR, trusts_arp=False), ["node1"], id="only exclusive groups count"),
    ],
)
def test_first_turn_requires_that_both_nodes_count_the_same_groups(
    config: ClusterConfig, peer_config: ClusterConfig, fenced: list[str]
) -> None:
    cluster = settle(config, "node2")
    cluster.peers["node1"].config = peer_config
    cluster.run(1000)
    cluster.silence("node1")
    cluster.run(GRACE_MS + 1000)
    assert cluster.fenced == fenced


def test_node_that_its_peer_has_never_heard_skips_the_first_turn() -> None:
    cluster = ScriptedCluster(PAIR, "node2").start()
    cluster.report("node1", ownership=OwnershipState.HOLDS, state=GroupRunState.STARTED, epoch=1)
    cluster.peers["node1"].deaf_to = {"node2"}
    cluster.run(1000)
    cluster.silence("node1")
    cluster.run(GRACE_MS + 1000)
    assert (cluster.fenced, cluster.obstacle) == ([], Obstacle.FENCING)


@pytest.mark.parametrize(("name", "peer", "fenced"), [("node1", "node2", ["node2"]), ("node2", "node1", [])])
def test_node_with_more_databases_has_the_first_turn(name: str, peer: str, fenced: list[str]) -> None:
    cluster = settle(build_fenced_cluster(2, databases=3), name)
    cluster.silence(peer)
    cluster.run(GRACE_MS)
    assert cluster.fenced == fenced
