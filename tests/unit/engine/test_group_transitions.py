"""The controller's rules for each transition of a group, on one engine with scripted peers.

Most tests compare the situation for which a rule exists with one that differs from it in one respect.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.engine import controller
from hbcore.engine.groups.blockers import SCRIPT_MISSING, Blocker
from hbcore.engine.groups.lifecycle import STOP_RETRIES, GroupPhase, OwnershipLoss
from hbcore.engine.groups.resource_state import AGENT_UPDATE_NS, STATUS_RETRY_NS
from hbcore.engine.operator import pins
from hbcore.engine.operator.restart import REQUEST_LIFETIME_S
from hbcore.model.commands import CommandVerb
from hbcore.model.config import (
    MS,
    SECOND,
    AllFail,
    CheckDef,
    CheckKind,
    ClusterConfig,
    GuardMode,
    HookEvent,
    Resource,
    ResourcePolicy,
    Timing,
)
from hbcore.model.effects import RunHook
from hbcore.model.events import (
    AddressRemoved,
    CheckChanged,
    ElectionWon,
    GroupsAbandoned,
    GuardStatus,
    LeaseExpired,
    OperationOutcome,
    ProbeFinished,
    ProbeReply,
    ShutdownRequested,
    VersionDamaged,
    WallClockRead,
    WatchdogStatus,
)
from hbcore.model.heartbeat import GroupRunState, NodeMode, OwnershipState
from tests.support.engine.scripted_cluster import (
    TIMING,
    ScriptedCluster,
    elected_owner,
    voter,
    with_group,
    with_new_service,
)
from tests.support.engine.state_cache import cached_state
from tests.support.sim.configs import (
    DEVICE,
    build_cluster,
    with_constraint,
    with_fence_devices,
    with_hooks,
    with_ping_node,
    with_watchdog,
)

GROUP = "httpd0"
VIP = "192.168.100.100"
MONITOR_MS = 200
DEADTIME_MS = TIMING.deadtime_ns // MS
GRACE_MS = TIMING.grace_ns // MS
CHECK = CheckDef("web", CheckKind.TCP, "127.0.0.1:80", 200 * MS, 200 * MS)
SHARE = Resource("share", "script", "Filesystem", ("nas:/www", "/srv", "nfs"))


def script(name: str) -> Resource:
    return Resource(name, "script", name, policy=ResourcePolicy(monitor_ns=MONITOR_MS * MS))


def with_services(config: ClusterConfig, *services: Resource) -> ClusterConfig:
    return with_group(config, resources=(config.groups[-1].resources[0], *services))


def build_two_groups(*constraints: str) -> ClusterConfig:
    """Return a pair whose last group, with httpd, has these constraints to one with a disk. Both prefer node1."""
    config = replace(build_cluster(2, groups=2), timing=TIMING)
    first, second = config.groups
    first = replace(first, resources=(first.resources[0], replace(script("disk"), kind="Filesystem")))
    config = replace(config, groups=(first, replace(second, prefer=first.prefer)))
    return with_constraint(with_services(config, script("httpd")), *constraints)


WEB = with_services(replace(build_cluster(2), timing=TIMING), script("httpd"))
EXCLUSIVE = with_group(WEB, exclusive=True)
NO_FAILBACK = with_group(WEB, failback=False)
THREE = with_services(replace(build_cluster(3), timing=TIMING), script("httpd"))
THREE_EXCLUSIVE = with_group(THREE, exclusive=True)
WITH_WITNESS = replace(build_cluster(3, witnesses=1, exclusive_groups=1), timing=TIMING)
ORDERED = build_two_groups("runs_with", "starts_after")


def report_all(cluster: ScriptedCluster, **changes: Any) -> None:
    for group in cluster.config.groups:
        cluster.report(group=group.name, **changes)


def accept_release(cluster: ScriptedCluster, epoch: int = 4) -> None:
    """Let the peer of a pair release every group, and then see that this node has taken them."""
    report_all(cluster, ownership=OwnershipState.RELEASED, state=GroupRunState.STOPPED, epoch=epoch)
    cluster.run(cluster.interval_ms)
    report_all(cluster, ownership=OwnershipState.NONE)
    cluster.run(cluster.interval_ms)


@cached_state
def owner(config: ClusterConfig = WEB) -> ScriptedCluster:
    """Return node1 of a pair, which runs every group at epoch 4."""
    cluster = ScriptedCluster(config).start(GuardStatus(""))
    if cluster.group.definition.checks:
        cluster.step(CheckChanged(GROUP, CHECK.name, True))
    accept_release(cluster)
    cluster.run(DEADTIME_MS)
    assert cluster.group.phase is GroupPhase.RUNNING
    cluster.effects.clear()
    return cluster


@cached_state
def standby(config: ClusterConfig = WEB) -> ScriptedCluster:
    """Return node2 of a pair, whose peer runs every group at epoch 4."""
    cluster = ScriptedCluster(config, "node2").start()
    report_all(cluster, ownership=OwnershipState.HOLDS, state=GroupRunState.STARTED, epoch=4)
    cluster.run(DEADTIME_MS)
    cluster.effects.clear()
    return cluster


def stopped_owner(config: ClusterConfig = WEB) -> ScriptedCluster:
    cluster = owner(config)
    cluster.command(CommandVerb.STOP, group=cluster.group.name)
    cluster.run(100)
    assert cluster.group.is_owner and cluster.group.phase is GroupPhase.IDLE
    cluster.effects.clear()
    return cluster


def restart_alone(cluster: ScriptedCluster) -> None:
    """Restart hbcored in a pair whose other node has become silent, so that nothing confirms an ownership."""
    cluster.silence()
    cluster.restart(GuardStatus(""), keeps_pulse=False)


def run_until(cluster: ScriptedCluster, condition: Callable[[], object]) -> None:
    for __ in range(50):
        if condition():
            return
        cluster.run(100)
    raise AssertionError(cluster.codes)


def hear_peer(cluster: ScriptedCluster) -> None:
    cluster.peers["node2"].is_silent = False
    cluster.run(100)


def crash_service(cluster: ScriptedCluster, name: str = "httpd") -> None:
    """End a service, and wait for its monitor."""
    cluster.running.discard(name)
    cluster.run(MONITOR_MS)


def store_failure(cluster: ScriptedCluster) -> None:
    """Replace the daemon at the moment at which it has stored that the group has failed on this node."""
    cluster.stored = replace(cluster.stored, groups=(replace(cluster.stored.groups[0], failed=True),))
    cluster.restart()


def commit(cluster: ScriptedCluster, config: ClusterConfig) -> None:
    """Load a configuration on every node."""
    cluster.load(config)
    cluster.inspect_host()  # for the new resources
    for peer in cluster.peers.values():
        peer.load(config)


# -- Starting and recovering -------------------------------------------------------------------------------------------


def test_recovery_waits_while_the_peer_stops_a_copy() -> None:
    cluster = owner(EXCLUSIVE)
    cluster.report(state=GroupRunState.STOPPING)
    crash_service(cluster)
    assert (cluster.obstacle, cluster.resources_run("stop")) == (Blocker.ACTIVE_ELSEWHERE, [])


def test_lost_address_is_not_restored_while_the_peer_stops_a_copy() -> None:
    cluster = owner(EXCLUSIVE)
    cluster.report(state=GroupRunState.STOPPING)
    cluster.run(100)
    cluster.step(AddressRemoved(VIP, cluster.now))
    assert (cluster.obstacle, cluster.resources_run("start")) == (Blocker.ACTIVE_ELSEWHERE, [])


def test_probing_peer_delays_a_start_but_not_a_recovery() -> None:
    cluster = owner(EXCLUSIVE)
    cluster.report(state=GroupRunState.UNKNOWN)
    crash_service(cluster)
    assert cluster.resources_run("start") == ["httpd"]
    cluster.command(CommandVerb.STOP, group=GROUP)
    cluster.command(CommandVerb.START, group=GROUP)
    cluster.run(100)
    assert (cluster.obstacle, cluster.running) == (Blocker.UNPROBED, set())


def test_start_waits_for_the_peer_to_acknowledge_it_only_until_it_has_begun() -> None:
    cluster = stopped_owner(EXCLUSIVE)
    cluster.command(CommandVerb.START, group=GROUP)
    assert (cluster.obstacle, cluster.running) == (Blocker.UNPROBED, set())
    cluster.hanging.add("start")
    cluster.run(100)
    cluster.command(CommandVerb.STANDBY, "node2")  # the peer's overrides differ again
    cluster.finish_operations()
    assert cluster.running == {VIP, "httpd"}


def test_group_that_pulse_has_released_may_not_start_even_before_its_next_evaluation() -> None:
    cluster = owner()
    cluster.pause(1)  # no group is evaluated until pulse has drained its queue
    cluster.step(GroupsAbandoned(((GROUP, 5),)))
    assert not controller.can_start_resources(cluster.engine.state, cluster.group, cluster.now)


def test_group_that_failed_to_start_is_stopped_only_once() -> None:
    cluster = stopped_owner()
    cluster.report(ready=False)
    cluster.outcomes["start", "httpd"] = OperationOutcome.FAILED
    cluster.run(100)
    cluster.command(CommandVerb.START, group=GROUP)
    accept_release(cluster, epoch=6)
    assert (cluster.obstacle, cluster.codes.count("group-stopped")) == (Blocker.FAILED_HERE, 1)


@pytest.mark.parametrize("is_complete", [True, False])
def test_new_daemon_in_standby_adopts_a_complete_group_and_stops_any_other(is_complete: bool) -> None:
    cluster = owner()
    if not is_complete:
        cluster.running.discard("httpd")
    cluster.hanging.add("status")
    cluster.restart()
    cluster.run(100)
    cluster.command(CommandVerb.STANDBY, "node1")
    cluster.report(ready=False)
    cluster.run(100)
    cluster.finish_operations()
    assert cluster.group.phase is (GroupPhase.RUNNING if is_complete else GroupPhase.IDLE)


@pytest.mark.parametrize("problem", [SCRIPT_MISSING, Blocker.HOST_NOT_INSPECTED])
def test_new_daemon_in_standby_does_not_stop_a_complete_group_that_it_cannot_adopt_yet(problem: str) -> None:
    cluster = owner()
    cluster.report(ready=False)
    cluster.hanging.add("status")
    cluster.restart()
    cluster.run(100)
    cluster.command(CommandVerb.STANDBY, "node1")
    cluster.inspect_host(problem=problem)
    cluster.finish_operations()
    assert cluster.obstacle == Blocker.STANDBY_HERE
    cluster.inspect_host()
    assert cluster.group.phase is GroupPhase.RUNNING
    assert not cluster.resources_run("stop")


def test_new_daemon_does_not_adopt_a_group_whose_script_is_missing() -> None:
    cluster = owner()
    cluster.report(ready=False)
    restart_alone(cluster)
    cluster.inspect_host(problem=SCRIPT_MISSING)
    hear_peer(cluster)
    assert (cluster.group.phase, cluster.obstacle) == (GroupPhase.FOUND, SCRIPT_MISSING)


def test_new_daemon_stops_a_failed_group_that_no_peer_can_take() -> None:
    cluster = owner()
    cluster.report(ready=False)
    cluster.run(100)
    store_failure(cluster)
    cluster.run(100)
    assert (cluster.running, cluster.obstacle) == (set(), Blocker.FAILED_HERE)


@pytest.mark.parametrize(
    ("constraints", "mode", "is_ready", "is_unplanned"),
    [
        pytest.param((), NodeMode.ONLINE, True, True, id="the preferred node has recovered already"),
        pytest.param((), NodeMode.LEAVING, False, False, id="it shuts down"),
        pytest.param(("prefers_apart",), NodeMode.ONLINE, True, False, id="it runs a rival"),
        pytest.param(("prefers_apart",), NodeMode.ONLINE, False, True, id="it runs a rival and has a fault"),
    ],
)
def test_start_on_the_standby_counts_as_a_failover_unless_something_else_explains_it(
    constraints: tuple[str, ...], mode: NodeMode, is_ready: bool, is_unplanned: bool
) -> None:
    cluster = standby(with_group(build_two_groups(*constraints), failback=False))
    cluster.peers["node1"].mode = mode
    cluster.report(ownership=OwnershipState.RELEASED, state=GroupRunState.STOPPED, epoch=5, ready=is_ready)
    cluster.run(100)
    assert (cluster.group.phase, cluster.group.failback.unplanned) == (GroupPhase.RUNNING, is_unplanned)


def test_accepted_restart_proceeds_although_a_later_request_has_expired() -> None:
    cluster = owner()
    cluster.disk_hangs = True
    cluster.command(CommandVerb.RESTART, group=GROUP)
    cluster.command(CommandVerb.RESTART, group=GROUP)
    cluster.disk_hangs = False
    cluster.step(WallClockRead(cluster.now + 2 * REQUEST_LIFETIME_S * SECOND))
    cluster.run(100)
    assert cluster.resources_run("start") == ["httpd"]


# -- Edits -------------------------------------------------------------------------------------------------------------


def test_new_daemon_stops_only_the_failed_service_that_an_edit_removes() -> None:
    cluster = owner(with_new_service(WEB))
    cluster.report(ready=False)
    cluster.run(100)
    cluster.hanging.add("stop")
    commit(cluster, WEB)
    store_failure(cluster)
    cluster.run(100)
    assert (cluster.group.phase, cluster.resources_run("stop")) == (GroupPhase.FOUND, ["proxy"])


def test_incomplete_group_that_was_found_waits_for_the_probe_of_a_new_service() -> None:
    cluster = owner()
    cluster.running.discard(VIP)
    restart_alone(cluster)
    cluster.hanging.add("status")
    commit(cluster, with_new_service(WEB))
    hear_peer(cluster)
    assert (cluster.obstacle, cluster.resources_run("start")) == (Blocker.CHANGE_PENDING, [])


def test_group_stays_monitored_until_its_new_service_may_start() -> None:
    cluster = owner()
    cluster.hanging.add("status")
    commit(cluster, with_new_service(WEB))
    cluster.inspect_host(problem=Blocker.HOST_NOT_INSPECTED)
    cluster.finish_operations()
    cluster.run(100)
    assert (cluster.group.phase, cluster.resources_run("start")) == (GroupPhase.RUNNING, [])
    cluster.inspect_host()
    assert cluster.resources_run("start") == ["proxy"]


def test_services_that_are_added_during_a_start_are_probed_again_before_their_own() -> None:
    cluster = stopped_owner(EXCLUSIVE)
    cluster.hanging.add("start")
    cluster.command(CommandVerb.START, group=GROUP)
    cluster.run(100)
    commit(cluster, with_services(EXCLUSIVE, script("httpd"), script("disk"), script("db")))
    cluster.run(100)
    cluster.running.add("db")  # by hand, without its disk
    cluster.finish_operations()
    assert (cluster.resources_run("stop"), cluster.resources_run("start")[-2:]) == (["db"], ["disk", "db"])


def test_found_group_whose_removal_may_be_outdated_is_not_stopped() -> None:
    cluster = owner()
    restart_alone(cluster)
    cluster.step(VersionDamaged(2))
    cluster.engine.load_config(replace(WEB, groups=()), cluster.now)
    cluster.run(100)
    assert (cluster.group.phase, cluster.running) == (GroupPhase.FOUND, {VIP, "httpd"})


def test_removed_group_is_recovered_while_its_stop_waits_for_maintenance() -> None:
    cluster = owner()
    cluster.report(frozen=True)
    cluster.run(100)
    cluster.engine.load_config(replace(WEB, groups=()), cluster.now)
    crash_service(cluster)
    assert (cluster.resources_run("start"), cluster.running) == (["httpd"], {VIP, "httpd"})


def test_election_that_ends_after_the_removal_of_the_group_leaves_no_owner() -> None:
    cluster = ScriptedCluster(THREE).start()
    cluster.run(DEADTIME_MS)
    cluster.report("node3", state=GroupRunState.UNKNOWN)  # its probe keeps the group from being forgotten
    cluster.report("node2", vote="node1")
    cluster.run(100)
    cluster.engine.load_config(replace(THREE, groups=()), cluster.now)
    cluster.step(ElectionWon(cluster.group.wire_id, cluster.now), cluster.heartbeat("node2"))
    assert (cluster.group.is_owner, cluster.vote, cluster.group.ownership.epoch) == (False, "", 1)


# -- Maintenance -------------------------------------------------------------------------------------------------------


def freeze(cluster: ScriptedCluster) -> None:
    cluster.command(CommandVerb.MAINTENANCE_ON, group=GROUP)
    cluster.report(frozen=True)
    cluster.run(100)
    assert cluster.group.frozen


def test_group_starts_only_once_the_end_of_its_maintenance_is_on_disk() -> None:
    cluster = owner()
    freeze(cluster)
    cluster.running.clear()
    cluster.command(CommandVerb.MAINTENANCE_OFF, group=GROUP)
    cluster.disk_hangs = True
    cluster.run(100)
    cluster.report(frozen=False)
    accept_release(cluster, epoch=6)
    cluster.run(300)
    assert (cluster.group.is_owner, cluster.obstacle, cluster.running) == (True, Blocker.MAINTENANCE, set())


def test_adopted_group_is_not_managed_until_every_node_has_ended_its_maintenance() -> None:
    cluster = owner()
    freeze(cluster)
    cluster.command(CommandVerb.MAINTENANCE_OFF, group=GROUP)
    cluster.run(200)
    assert (cluster.group.phase, cluster.obstacle) == (GroupPhase.FOUND, Blocker.MAINTENANCE)
    cluster.report(frozen=False)
    cluster.run(100)
    assert cluster.group.lifecycle.is_serving


@pytest.mark.parametrize("is_complete", [True, False])
def test_new_daemon_starts_nothing_while_its_peer_is_in_maintenance(is_complete: bool) -> None:
    cluster = owner()
    cluster.report(frozen=True)
    cluster.run(100)
    if not is_complete:
        cluster.running.discard("httpd")
    cluster.restart()
    cluster.run(100)
    assert cluster.group.phase is (GroupPhase.RUNNING if is_complete else GroupPhase.FOUND)


@pytest.mark.parametrize("is_frozen", [False, True])
def test_new_daemon_gives_up_a_group_without_its_agent_unless_a_peer_is_in_maintenance(is_frozen: bool) -> None:
    slow = Timing(
        STATUS_RETRY_NS, 20 * SECOND, 60 * SECOND, 120 * SECOND, 60 * SECOND
    )  # for few steps in the long wait
    cluster = ScriptedCluster(replace(WEB, timing=slow)).start()
    accept_release(cluster)
    cluster.outcomes["status", "httpd"] = OperationOutcome.NOT_INSTALLED
    cluster.report(frozen=is_frozen)
    cluster.restart()
    cluster.run((AGENT_UPDATE_NS + STATUS_RETRY_NS) // MS)
    assert cluster.running == ({VIP, "httpd"} if is_frozen else set())


# -- Lease expiry ------------------------------------------------------------------------------------------------------


def expire_lease(cluster: ScriptedCluster) -> None:
    cluster.step(LeaseExpired(GROUP, cluster.now))


def test_suspended_group_resumes_only_after_its_address_is_removed() -> None:
    cluster = owner()
    cluster.hanging.add("stop")
    expire_lease(cluster)
    cluster.run(100)
    assert "lease-reacquired" not in cluster.codes
    cluster.finish_operations()
    cluster.run(100)
    assert cluster.group.phase is GroupPhase.RUNNING


def test_suspended_group_stops_at_once_if_the_peer_has_owned_it_since() -> None:
    cluster = owner()
    expire_lease(cluster)
    cluster.report(epoch=5)
    cluster.run(100)
    assert (cluster.running, cluster.group.is_owner) == (set(), False)


@pytest.mark.parametrize("situation", ["guarded", "unguarded", "stopped", "peer lost long ago"])
def test_suspended_service_outlasts_the_deadtime_only_if_it_may_resume(situation: str) -> None:
    cluster = owner(with_group(WEB, guard=GuardMode.OFF) if situation == "unguarded" else WEB)
    cluster.silence()
    if situation == "peer lost long ago":
        cluster.run(GRACE_MS)
    expire_lease(cluster)
    if situation == "stopped":
        cluster.command(CommandVerb.STOP, group=GROUP)
    cluster.run(DEADTIME_MS)
    assert cluster.running == ({"httpd"} if situation == "guarded" else set())


def test_peer_that_is_heard_briefly_neither_ends_nor_extends_the_grace_period() -> None:
    cluster = owner()
    cluster.silence()
    expire_lease(cluster)
    cluster.run(GRACE_MS - 300)
    cluster.step(replace(cluster.heartbeat("node2"), echo_sent_ns=0))
    cluster.run(200)
    assert cluster.running == {"httpd"}
    cluster.run(100)
    assert not cluster.running


@pytest.mark.parametrize(("vote", "running"), [("node1", {"httpd"}), ("", set())])
def test_suspended_service_stops_early_only_for_a_peer_that_does_not_vote_for_it(vote: str, running: set[str]) -> None:
    cluster = elected_owner(with_services(replace(build_cluster(4), timing=TIMING), script("httpd")), GuardStatus(""))
    cluster.silence("node3", "node4")
    cluster.report("node2", vote=vote)
    expire_lease(cluster)
    cluster.run(DEADTIME_MS)
    assert cluster.running == running


@pytest.mark.parametrize(("guard", "running"), [(GuardMode.OFF, {"httpd"}), (WEB.groups[0].guard, {VIP, "httpd"})])
def test_found_group_keeps_its_address_without_a_lease_only_if_it_is_guarded(
    guard: GuardMode, running: set[str]
) -> None:
    cluster = owner(with_group(WEB, guard=guard))
    restart_alone(cluster)
    expire_lease(cluster)
    assert cluster.running == running


def test_expiry_that_arrives_after_the_stop_is_not_reported() -> None:
    cluster = stopped_owner()
    expire_lease(cluster)
    assert cluster.codes == []


# -- Stray copies ------------------------------------------------------------------------------------------------------


def add_address(cluster: ScriptedCluster) -> None:
    cluster.running.add(VIP)
    cluster.inspect_host(has_address=True)


@pytest.mark.parametrize(
    ("config", "remaining"),
    [
        pytest.param(EXCLUSIVE, set(), id="exclusive"),
        pytest.param(WEB, {"httpd"}, id="not exclusive"),
        pytest.param(with_services(EXCLUSIVE, script("ldirectord")), {VIP, "httpd"}, id="director"),
    ],
)
def test_standby_removes_a_stray_address_every_time(config: ClusterConfig, remaining: set[str]) -> None:
    cluster = standby(config)
    for _ in range(3):
        cluster.running.add("httpd")
        add_address(cluster)
        cluster.run(100)
        assert cluster.running == remaining


def test_stray_address_is_probed_only_once_the_peer_holds_the_group() -> None:
    cluster = standby(EXCLUSIVE)
    cluster.silence()
    cluster.run(DEADTIME_MS)
    add_address(cluster)
    assert cluster.resources_run("status") == []
    cluster.peers["node1"].is_silent = False
    cluster.run(100)
    assert not cluster.running


def test_owner_of_a_stopped_group_removes_its_address_while_the_peer_still_claims_the_group() -> None:
    cluster = stopped_owner(EXCLUSIVE)
    cluster.report(ownership=OwnershipState.HOLDS, epoch=3)  # it has not yielded yet
    cluster.run(100)
    add_address(cluster)
    cluster.run(100)
    assert (cluster.running, cluster.resources_run("start")) == (set(), [])


def test_stray_address_that_a_start_has_adopted_causes_no_probe_later() -> None:
    cluster = stopped_owner(EXCLUSIVE)
    add_address(cluster)
    cluster.command(CommandVerb.START, group=GROUP)
    cluster.run(100)
    cluster.command(CommandVerb.MOVE, "node2", GROUP)
    cluster.effects.clear()
    cluster.report(ownership=OwnershipState.HOLDS, epoch=5)
    cluster.run(100)
    assert (cluster.group.is_owner, cluster.resources_run("status")) == (False, [])


def test_stray_address_does_not_interrupt_an_election() -> None:
    cluster = ScriptedCluster(THREE_EXCLUSIVE).start()
    cluster.run(DEADTIME_MS)
    add_address(cluster)
    assert cluster.group.phase is GroupPhase.CLAIMING


@pytest.mark.parametrize(
    ("config", "is_peer_stray", "copies"),
    [(EXCLUSIVE, False, ("httpd",)), (EXCLUSIVE, True, ()), (WEB, False, ())],
    ids=["exclusive", "both are stray", "not exclusive"],
)
def test_alarm_is_raised_only_for_a_copy_of_an_exclusive_group_that_the_cluster_runs(
    config: ClusterConfig, is_peer_stray: bool, copies: tuple[str, ...]
) -> None:
    cluster = ScriptedCluster(config, "node2").start(running=True)
    cluster.report(ownership=OwnershipState.HOLDS, state=GroupRunState.STARTED, epoch=4, stray=is_peer_stray)
    cluster.run(100)
    assert (cluster.running, cluster.group.lifecycle.stray_copies) == (set(), copies)


def test_copy_that_a_stored_vote_contradicts_raises_the_alarm_before_the_owner_is_heard() -> None:
    cluster = voter(THREE_EXCLUSIVE)
    cluster.running.add("httpd")
    cluster.restart(keeps_pulse=False)
    assert (cluster.running, cluster.group.lifecycle.stray_copies) == (set(), ("httpd",))


@pytest.mark.parametrize("is_stray", [True, False])
def test_inconclusive_probe_does_not_delay_the_stop_of_a_stray_copy(is_stray: bool) -> None:
    config = with_new_service(EXCLUSIVE)
    cluster = standby(config) if is_stray else owner(config)
    cluster.running.add("httpd")
    cluster.outcomes["status", "proxy"] = OperationOutcome.UNKNOWN
    cluster.restart()
    cluster.report(ownership=OwnershipState.HOLDS, state=GroupRunState.STARTED, epoch=5)
    cluster.run(100)
    assert ("httpd" not in cluster.running) is is_stray


def test_inconclusive_probe_does_not_delay_a_shutdown() -> None:
    cluster = owner()
    cluster.outcomes["status", "httpd"] = OperationOutcome.UNKNOWN
    cluster.restart()
    assert cluster.group.phase is GroupPhase.PROBING
    cluster.step(ShutdownRequested())
    assert not cluster.running


@pytest.mark.parametrize(
    ("config", "is_owner", "probes"),
    [(EXCLUSIVE, False, ["httpd"]), (EXCLUSIVE, True, []), (WEB, False, [])],
    ids=["exclusive", "owner", "not exclusive"],
)
def test_only_the_standby_of_an_exclusive_group_probes_it_when_its_stop_is_lifted(
    config: ClusterConfig, is_owner: bool, probes: list[str]
) -> None:
    cluster = owner(config) if is_owner else standby(config)
    cluster.command(CommandVerb.STOP, group=GROUP)
    cluster.report(state=GroupRunState.STOPPED)
    cluster.run(1100 if is_owner else 100)  # an owner trusts the status once that has confirmed the stop
    cluster.effects.clear()
    cluster.command(CommandVerb.START, group=GROUP)
    assert [name for name in cluster.resources_run("status") if name != VIP] == probes


def test_service_that_was_started_by_hand_in_a_stopped_group_counts_as_a_stray_copy() -> None:
    cluster = standby(EXCLUSIVE)
    cluster.command(CommandVerb.STOP, group=GROUP)
    cluster.report(state=GroupRunState.STOPPED)
    cluster.run(100)
    cluster.running.add("httpd")
    cluster.command(CommandVerb.START, group=GROUP)
    assert (cluster.running, cluster.group.lifecycle.stray_copies) == (set(), ("httpd",))


@pytest.mark.parametrize("has_failed", [True, False])
def test_part_of_a_group_that_starts_at_boot_is_stopped_if_the_group_had_failed_here(has_failed: bool) -> None:
    cluster = standby(EXCLUSIVE)
    cluster.stored = replace(cluster.stored, groups=(replace(cluster.stored.groups[0], failed=has_failed),))
    cluster.running.add("httpd")
    restart_alone(cluster)
    assert cluster.running == (set() if has_failed else {"httpd"})


def test_start_command_does_not_interrupt_the_stop_of_a_stray_copy() -> None:
    cluster = standby(with_new_service(EXCLUSIVE))
    cluster.command(CommandVerb.STOP, group=GROUP)
    cluster.running.add("httpd")
    cluster.hanging.add("stop")
    cluster.restart()
    cluster.command(CommandVerb.START, group=GROUP)
    assert cluster.group.phase is GroupPhase.STOPPING


def test_witness_runs_neither_probes_nor_hooks() -> None:
    cluster = ScriptedCluster(with_hooks(WITH_WITNESS), "node3").start()
    cluster.run(100)
    cluster.command(CommandVerb.STOP, group=cluster.group.name)
    cluster.command(CommandVerb.START, group=cluster.group.name)
    assert cluster.resources_run("status") == list_hooks(cluster) == []


@pytest.mark.parametrize(
    ("config", "is_kept"),
    [(WEB, False), (EXCLUSIVE, True), (with_services(WEB, script("ldirectord")), True)],
    ids=["not exclusive", "exclusive", "director"],
)
def test_owner_stops_for_its_address_on_the_peer_only_if_nothing_else_resolves_that(
    config: ClusterConfig, is_kept: bool
) -> None:
    cluster = owner(config)
    probe = cluster.group.address_probe
    run_until(cluster, lambda: probe.pending_id)
    reply = ProbeReply(VIP, cluster.engine.state.peer_macs[0], True)
    cluster.step(ProbeFinished(probe.pending_id, cluster.now, cluster.now + MS, (reply,)))
    assert (VIP in cluster.running, bool(cluster.group.conflict.mac)) == (is_kept, is_kept)


# -- Groups that are found without an owner ----------------------------------------------------------------------------


@pytest.mark.parametrize("exclusive", [True, False])
def test_found_copy_is_stopped_for_a_delayed_failover_only_if_it_is_exclusive(exclusive: bool) -> None:
    cluster = standby(with_group(WEB, exclusive=exclusive, takeover_delay_ns=60 * SECOND))
    cluster.running.add("httpd")
    restart_alone(cluster)
    cluster.run(TIMING.initdead_ns // MS + 100)
    assert ("httpd" not in cluster.running) is exclusive


def test_isolated_owner_of_a_found_group_stops_it_only_for_the_isolation() -> None:
    cluster = owner(with_ping_node(EXCLUSIVE))
    cluster.running.discard("httpd")
    cluster.ping_answers = False
    restart_alone(cluster)
    cluster.run(DEADTIME_MS)
    cluster.peers["node2"].mode = NodeMode.BYE
    cluster.step(cluster.heartbeat("node2"))
    cluster.command(CommandVerb.STOP, group=GROUP)
    cluster.run(GRACE_MS + DEADTIME_MS)
    assert (cluster.running, cluster.group.is_owner) == (set(), False)
    assert cluster.group.lifecycle.stop_reason[0] == OwnershipLoss.ISOLATED


# -- Ordered dependents ------------------------------------------------------------------------------------------------


def test_dependent_that_never_ran_here_repeats_its_probe_although_its_primary_is_down() -> None:
    cluster = standby(ORDERED)
    cluster.outcomes["status", "httpd"] = OperationOutcome.UNKNOWN
    cluster.restart()
    cluster.run(100)
    assert (cluster.group.phase, cluster.resources_run("stop")) == (GroupPhase.PROBING, [])


def test_found_dependent_stops_before_its_removed_primary_even_during_its_claim() -> None:
    cluster = owner(ORDERED)
    restart_alone(cluster)
    run_until(cluster, lambda: cluster.group.phase is GroupPhase.CLAIMING)
    cluster.load(replace(ORDERED, groups=(replace(ORDERED.groups[1], runs_with=(), starts_after=()),)))
    cluster.run(100)
    assert [name for name in cluster.resources_run("stop") if name in ("httpd", "disk")] == ["httpd", "disk"]


def test_stopped_primary_is_not_handed_over_while_its_dependent_is_blocked() -> None:
    cluster = ScriptedCluster(with_fence_devices(with_group(ORDERED, exclusive=True)))
    cluster.running.add("httpd")  # it has started at boot, without its disk
    cluster.outcomes["stop", "httpd"] = OperationOutcome.FAILED
    accept_release(cluster.start())
    cluster.run(GRACE_MS)
    primary = cluster.engine.state.groups[GROUP]
    cluster.command(CommandVerb.STANDBY, "node1")
    cluster.run(100)
    assert (primary.phase, primary.is_owner) == (GroupPhase.BLOCKED, True)
    assert cluster.codes.count("blocked-by-dependent") == 1


# -- Moves -------------------------------------------------------------------------------------------------------------


def pinned_node(cluster: ScriptedCluster) -> str:
    return cluster.engine.state.pinned_node(cluster.group.name)


def is_move_pending(cluster: ScriptedCluster) -> bool:
    return cluster.engine.state.is_move_pending(cluster.group)


def begin_return(cluster: ScriptedCluster, node: str, *, group: str = "", held: bool = False) -> None:
    """Set the temporary pin of an undo."""
    state = cluster.engine.state
    pins.begin_return(state.overrides, group or cluster.group.name, node, now_s=state.unix_s(cluster.now), held=held)
    cluster.run(100)


def test_move_is_complete_once_the_group_serves_even_if_the_peer_has_other_overrides() -> None:
    cluster = standby()
    cluster.command(CommandVerb.MOVE, "node2", GROUP)
    cluster.peers["node1"].has_same_overrides = False
    cluster.hanging.add("start")
    accept_release(cluster, epoch=5)
    assert is_move_pending(cluster)
    cluster.finish_operations()
    cluster.run(100)
    assert (pinned_node(cluster), is_move_pending(cluster)) == ("node2", False)


def test_temporary_pin_lasts_until_the_group_serves_and_the_peer_has_the_same_overrides() -> None:
    cluster = standby(NO_FAILBACK)
    begin_return(cluster, "node2")
    cluster.hanging.add("start")
    accept_release(cluster, epoch=5)
    cluster.peers["node1"].has_same_overrides = False
    cluster.run(100)
    cluster.finish_operations()
    cluster.run(100)
    assert (cluster.group.lifecycle.is_serving, pinned_node(cluster)) == (True, "node2")
    cluster.peers["node1"].has_same_overrides = True
    cluster.run(100)
    assert pinned_node(cluster) == ""


def test_temporary_pin_moves_the_group_away_from_its_owner() -> None:
    cluster = owner()
    begin_return(cluster, "node2")
    assert (cluster.running, pinned_node(cluster)) == (set(), "node2")


@pytest.mark.parametrize(
    ("config", "held", "is_suspended"), [(WEB, True, True), (WEB, False, False), (NO_FAILBACK, True, False)]
)
def test_return_suspends_only_an_automatic_failback_that_was_suspended_before(
    config: ClusterConfig, held: bool, is_suspended: bool
) -> None:
    cluster = standby(config)
    begin_return(cluster, "node2", held=held)
    cluster.hanging.add("stop")  # a failback may follow, whose release would end the suspension
    accept_release(cluster, epoch=5)
    assert (pinned_node(cluster), cluster.group.failback.manual) == ("", is_suspended)


@pytest.mark.parametrize("primary_returns", [True, False])
def test_dependent_keeps_its_temporary_pin_only_while_its_primary_is_to_move(primary_returns: bool) -> None:
    cluster = owner(build_two_groups("runs_with"))
    report_all(cluster, ready=False)
    if primary_returns:
        begin_return(cluster, "node2", group=GROUP)
    begin_return(cluster, "node2")
    assert pinned_node(cluster) == ("node2" if primary_returns else "")


def list_cancellations(cluster: ScriptedCluster) -> list[str]:
    return [code for code in cluster.codes if code in ("pin-removed", "move-canceled")]


@pytest.mark.parametrize(("moves", "code"), [(1, "pin-removed"), (2, "move-canceled")])
def test_target_with_a_fault_reports_the_removal_of_its_pin_unless_an_earlier_one_remains(
    moves: int, code: str
) -> None:
    cluster = standby()
    cluster.command(CommandVerb.MOVE, "node2", GROUP)
    if moves == 2:
        accept_release(cluster, epoch=5)
        cluster.report(ownership=OwnershipState.HOLDS, state=GroupRunState.STARTED, epoch=6)
        cluster.hanging.add("start")
        cluster.run(100)
        cluster.command(CommandVerb.MOVE, "node2", GROUP)
    cluster.inspect_host(problem=SCRIPT_MISSING)
    assert list_cancellations(cluster) == [code]


def test_target_that_enters_standby_during_its_start_cancels_the_move() -> None:
    cluster = standby()
    cluster.command(CommandVerb.MOVE, "node2", GROUP)
    cluster.hanging.add("start")
    accept_release(cluster, epoch=5)
    cluster.command(CommandVerb.STANDBY, "node2")
    assert list_cancellations(cluster) == ["move-canceled"]


def test_owner_with_a_fault_cancels_a_move_whose_target_is_lost() -> None:
    cluster = owner()
    cluster.hanging.add("stop")
    cluster.command(CommandVerb.MOVE, "node2", GROUP)
    cluster.inspect_host(problem=SCRIPT_MISSING)
    cluster.silence()
    cluster.run(DEADTIME_MS)
    assert list_cancellations(cluster) == ["move-canceled"]


@pytest.mark.parametrize(
    ("constraints", "problem", "has_declined"),
    [(("prefers_apart",), "", True), (("prefers_apart",), SCRIPT_MISSING, False), ((), "", False)],
    ids=["for a rival", "for a fault", "for a failback"],
)
def test_start_counts_as_declined_only_if_it_is_left_to_the_peer_for_a_rival(
    constraints: tuple[str, ...], problem: str, has_declined: bool
) -> None:
    cluster = standby(build_two_groups(*constraints))
    cluster.inspect_host(problem=problem)
    cluster.report(group=GROUP, ownership=OwnershipState.RELEASED, state=GroupRunState.STOPPED, epoch=5, ready=False)
    cluster.run(1100)  # a failback waits for a stable peer
    cluster.report(ownership=OwnershipState.RELEASED, state=GroupRunState.STOPPED, epoch=5)
    cluster.run(200)
    assert ("handed-over" in cluster.codes, cluster.group.ownership.declined_start) == (True, has_declined)
    cluster.report(ownership=OwnershipState.HOLDS, state=GroupRunState.STARTED, epoch=6)
    cluster.run(100)
    assert not cluster.group.ownership.declined_start


# -- Stopping ----------------------------------------------------------------------------------------------------------


def test_stop_of_a_stray_copy_does_not_delay_a_later_claim() -> None:
    cluster = voter(THREE_EXCLUSIVE)
    add_address(cluster)
    assert (cluster.running, cluster.group.election.hold_off_until_ns) == (set(), 0)


def test_standby_releases_nothing_when_it_shuts_down() -> None:
    cluster = standby()
    cluster.step(ShutdownRequested())
    assert (cluster.published.ownership, cluster.published.epoch) == (OwnershipState.NONE, 4)


def test_owner_that_shuts_down_releases_its_group_once_that_has_stopped() -> None:
    cluster = owner()
    cluster.hanging.add("stop")
    cluster.command(CommandVerb.STOP, group=GROUP)
    cluster.step(ShutdownRequested())
    assert cluster.group.is_owner
    cluster.finish_operations()
    assert cluster.published.ownership is OwnershipState.RELEASED


@pytest.mark.parametrize(
    ("config", "phase"),
    [
        pytest.param(with_fence_devices(EXCLUSIVE), GroupPhase.BLOCKED, id="exclusive"),
        pytest.param(with_fence_devices(WEB), GroupPhase.STOPPING, id="not exclusive"),
        pytest.param(EXCLUSIVE, GroupPhase.STOPPING, id="no fence device"),
    ],
)
def test_failed_stop_is_given_up_early_only_if_fencing_can_follow(config: ClusterConfig, phase: GroupPhase) -> None:
    cluster = owner(config)
    cluster.outcomes["stop", "httpd"] = OperationOutcome.FAILED
    cluster.command(CommandVerb.STOP, group=GROUP)
    cluster.run(GRACE_MS + 100)
    assert cluster.group.phase is phase


def test_wait_for_the_watchdog_is_logged_once() -> None:
    cluster = elected_owner(with_watchdog(THREE_EXCLUSIVE), WatchdogStatus(""))
    cluster.outcomes["stop", "httpd"] = OperationOutcome.FAILED
    cluster.command(CommandVerb.MOVE, "node2", GROUP)
    exhaust_stop_retries(cluster)
    cluster.run(200)
    assert cluster.codes.count("self-fencing") == 1


def exhaust_stop_retries(cluster: ScriptedCluster) -> None:
    cluster.run(STOP_RETRIES * 1000 + 100)
    assert cluster.group.phase is GroupPhase.BLOCKED


def fail_check(cluster: ScriptedCluster) -> None:
    cluster.step(CheckChanged(GROUP, CHECK.name, False))
    cluster.run(100)


def stop_with_share(verb: CommandVerb, failing: str) -> ScriptedCluster:
    """Return an owner that has failed once to stop a resource of a group with a check and a network share."""
    cluster = owner(with_group(with_services(WEB, SHARE, script("httpd")), checks=(CHECK,)))
    cluster.outcomes["stop", failing] = OperationOutcome.UNKNOWN
    cluster.command(verb, "node2" if verb is CommandVerb.MOVE else "", GROUP)
    return cluster


@pytest.mark.parametrize(
    ("verb", "failing", "is_left"),
    [(CommandVerb.MOVE, "share", True), (CommandVerb.STOP, "share", False), (CommandVerb.MOVE, "httpd", False)],
)
def test_share_is_left_behind_only_if_its_own_stop_holds_up_a_move(
    verb: CommandVerb, failing: str, is_left: bool
) -> None:
    cluster = stop_with_share(verb, failing)
    fail_check(cluster)
    assert ("share" not in [record.name for record in cluster.group.lifecycle.records]) is is_left


def test_share_is_not_left_behind_during_an_attempt_to_stop_it() -> None:
    cluster = stop_with_share(CommandVerb.MOVE, "share")
    cluster.hanging.add("stop")
    cluster.run(1000)
    fail_check(cluster)
    assert cluster.resources_run("stop") == ["httpd", "share", "share"]
    cluster.finish_operations()
    assert not cluster.group.is_owner


def test_share_is_not_left_behind_once_the_group_is_blocked() -> None:
    cluster = stop_with_share(CommandVerb.MOVE, "share")
    exhaust_stop_retries(cluster)
    fail_check(cluster)
    assert (cluster.group.phase, cluster.group.is_owner) == (GroupPhase.BLOCKED, True)


# -- Hooks -------------------------------------------------------------------------------------------------------------


def list_hooks(cluster: ScriptedCluster) -> list[str]:
    """Return the events whose hooks have begun or are waiting."""
    begun = [effect.hook.event for effect in cluster.effects if isinstance(effect, RunHook)]
    return [*begun, *cluster.group.hooks.waiting]


@pytest.mark.parametrize("fault", ["script", "start", "carrier", "check"])
def test_each_local_fault_runs_the_fault_hook(fault: str) -> None:
    cluster = standby(with_hooks(with_group(WEB, checks=(CHECK,), all_fail=AllFail.STOP)))
    cluster.step(CheckChanged(GROUP, CHECK.name, True))
    assert HookEvent.FAULT not in list_hooks(cluster)
    if fault == "script":
        cluster.inspect_host(problem=SCRIPT_MISSING)
    elif fault == "start":
        cluster.outcomes["start", "httpd"] = OperationOutcome.FAILED
        cluster.report(ready=False)
        accept_release(cluster, epoch=5)
    elif fault == "carrier":
        cluster.inspect_host(no_carrier=(DEVICE,))
    else:
        fail_check(cluster)
    assert list_hooks(cluster)[-1] == HookEvent.FAULT


def test_group_without_hooks_stores_no_state_for_them() -> None:
    cluster = ScriptedCluster(WEB).start()
    accept_release(cluster)
    assert cluster.stored.groups[0].hook_state == ""
