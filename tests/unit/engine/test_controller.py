"""The group lifecycle on every topology, and the exclusion of resources across configuration changes.

The real engine and pulse run in the simulator. The tests judge by the services that run on the simulated hosts.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.model.config import SECOND, ClusterConfig, ConfigVersion, GroupDef, Resource, ResourcePolicy
from hbcore.model.effects import GroupRecord, RecordStage, ResourceRecord
from hbcore.model.events import AlarmsChanged
from hbcore.model.heartbeat import AlarmFlag
from hbcore.model.timing import PROFILES
from tests.support.engine.majority import (
    DB,
    PROXY,
    MajoritySim,
    boot,
    cold_start,
    database_config,
    nodes_running,
    run_exclusively,
)
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import DEVICE, build_cluster, with_fence_devices, with_ping_node, with_timed_takeover

PAIR = pytest.param(2, 0, id="two nodes")
WITNESS = pytest.param(3, 1, id="two and a witness")
THREE = pytest.param(3, 0, id="three nodes")
every_topology = pytest.mark.parametrize(("nodes", "witnesses"), [PAIR, WITNESS, THREE])
both_policies = pytest.mark.parametrize(("nodes", "witnesses"), [PAIR, WITNESS])
with_majority = pytest.mark.parametrize(("nodes", "witnesses"), [WITNESS, THREE])
GROUP = "mysqld0"
WEB = ("httpd0", "httpd")
PAST_INITDEAD_S = 14
UNFENCED_TAKEOVER_S = 17.5


def reload(sim: MajoritySim, config: ClusterConfig, *numbers: int) -> None:
    """Load `config` on the given nodes, or on all, one after the other. The database is the same in any group."""
    sim.world.shared_services = {"mysqld": DB}
    versions = {machine.config.digest(): machine.config.version.number for machine in sim.world.machines}
    config = replace(config, version=ConfigVersion(versions.get(config.digest(), max(versions.values()) + 1)))
    for machine in map(sim.node, numbers) if numbers else sim.world.machines:
        assert machine.hot_restart(config) == ""
        run_exclusively(sim, 0.5)


def command(sim: MajoritySim, node: int, verb: str, target: str = "", group: str = GROUP) -> None:
    assert sim.node(node).run_command(verb, target, group) == ""
    run_exclusively(sim, 2)


def other_group(config: ClusterConfig) -> GroupDef:
    """Return a group that runs only the database, under another name and preferably on node2."""
    (group,) = config.groups
    prefer = (*group.prefer[1:], group.prefer[0])
    return replace(group, name="other", prefer=prefer, resources=(group.resources[1],))


def without_database(config: ClusterConfig) -> GroupDef:
    (group,) = config.groups
    return replace(group, resources=(group.resources[0], group.resources[2]))


@every_topology
def test_found_group_is_adopted_without_a_restart(nodes: int, witnesses: int) -> None:
    sim = cold_start(database_config(nodes, witnesses=witnesses))
    sim.checker.counts.clear()
    boot(sim, *range(1, nodes + 1))
    sim.node(2).kernel.services |= {DB, PROXY}
    run_exclusively(sim, 3)
    assert sim.owners(GROUP) == ["node2"]
    assert (sim.checker.counts["group-found"], sim.checker.counts["group-stopped"]) == (1, 0)


@every_topology
def test_takeover_is_logged_once(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(build_cluster(nodes, witnesses=witnesses))
    sim.node(1).power_off()
    sim.run(2)
    assert (sim.owners(), sim.checker.counts["taken-over"]) == (["node2"], 1)


@every_topology
def test_planned_move_is_not_a_takeover(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    command(sim, 1, "group-move", "node2")
    assert (nodes_running(sim), sim.checker.counts["taken-over"]) == (["node2"], 0)


@pytest.mark.system
@with_majority
def test_move_to_a_node_with_a_slower_disk_completes(nodes: int, witnesses: int) -> None:
    """The other nodes could claim and pass on the group several times before the target's vote is on its disk."""
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    sim.node(2).disk_latency_ns = 2 * SECOND
    command(sim, 1, "group-move", "node2")
    run_exclusively(sim, 12)
    assert (nodes_running(sim), sim.checker.counts["handed-over"]) == (["node2"], 0)


@every_topology
def test_shutdown_stops_the_database_before_it_starts_elsewhere(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    sim.node(1).agents[DB] = AgentBehavior(stop_ns=2 * SECOND)
    sim.node(1).request_shutdown()
    run_exclusively(sim, 4)
    assert (nodes_running(sim), sim.node(1).clean_exit) == (["node2"], True)


@both_policies
def test_expired_lease_resumes_without_a_restart(nodes: int, witnesses: int) -> None:
    """The owner is frozen for longer than its lease (1.8 s), but shorter than the deadtime (3 s)."""
    sim = MajoritySim(replace(with_ping_node(build_cluster(nodes, witnesses=witnesses)), timing=PROFILES["vm"]))
    sim.run(8)
    sim.checker.counts.clear()
    sim.node(1).freeze()
    sim.run(2)
    sim.node(1).thaw()
    sim.run(1)
    assert (sim.owners(), sim.checker.counts["lease-reacquired"]) == (["node1"], 1)
    sim.run(5)
    assert (sim.owners(), sim.checker.counts["group-stopped"]) == (["node1"], 0)


@with_majority
def test_owner_that_cannot_send_does_not_resume(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(build_cluster(nodes, witnesses=witnesses))
    sim.run(3)  # until pulse reports a steady state, in which the daemon assumes that the votes are fresh
    sim.world.network.heartbeats_cut |= {(DEVICE, 0, other) for other in (1, 2)}
    sim.run(2)
    assert (sim.owners(), sim.checker.counts["lease-reacquired"]) == (["node2"], 0)


@pytest.mark.system
@pytest.mark.parametrize(
    ("reloads", "keeps_proxy"),
    [(True, True), (True, False), (False, True)],
    ids=["reloads", "reloads and stops the proxy", "keeps the old configuration"],
)
def test_node_that_missed_a_split_does_not_complete_the_old_group(reloads: bool, keeps_proxy: bool) -> None:
    """node1 returns with its proxy running, and wins the contest for the group that used to contain the database."""
    config = with_fence_devices(database_config(2))
    remainder = without_database(config)
    remainder = remainder if keeps_proxy else replace(remainder, resources=remainder.resources[:1])
    split = replace(config, groups=(remainder, other_group(config)))
    sim = MajoritySim(config)
    sim.node(1).power_off()
    sim.partition(1)
    sim.run(8)
    command(sim, 2, "group-stop")
    reload(sim, split, 2)
    command(sim, 2, "group-start")
    assert nodes_running(sim) == ["node2"]
    stored = sim.node(1).kernel.stored
    sim.node(1).kernel.stored = replace(stored, groups=(replace(stored.groups[0], epoch=9),))
    sim.node(1).power_off()
    sim.node(1).boot()
    sim.node(1).kernel.services.add(PROXY)
    sim.node(1).kernel.write_record(GroupRecord(config.groups[0], (ResourceRecord("proxy", RecordStage.STARTED),)))
    run_exclusively(sim, 1)
    if reloads:
        reload(sim, split, 1)
    sim.world.network.heartbeats_cut.clear()
    run_exclusively(sim, PAST_INITDEAD_S)
    assert (nodes_running(sim), nodes_running(sim, PROXY)) == (["node2"], ["node1"] if keeps_proxy else [])


@pytest.mark.system
@every_topology
def test_renamed_group_does_not_start_while_the_owner_has_the_old_configuration(nodes: int, witnesses: int) -> None:
    config = with_fence_devices(database_config(nodes, witnesses=witnesses))
    sim = MajoritySim(config)
    reload(sim, replace(config, groups=(other_group(config),)), *range(2, nodes + 1))
    run_exclusively(sim, PAST_INITDEAD_S)
    assert nodes_running(sim) == ["node1"]


@pytest.mark.system
@with_majority
def test_group_that_gained_a_resource_does_not_start_while_a_server_has_the_old_configuration(
    nodes: int, witnesses: int
) -> None:
    config = database_config(nodes, witnesses=witnesses)
    other = other_group(config)
    cache = replace(other.resources[0], name="cache", kind="cache")
    sim = MajoritySim(replace(config, groups=(*config.groups, replace(other, resources=(cache,)))))
    command(sim, 2, "group-stop", group="other")
    edited = (without_database(config), replace(other, resources=(cache, *other.resources)))
    reload(sim, replace(config, groups=edited), 2, 3)
    sim.node(2).run_command("group-start", "", "other")
    run_exclusively(sim, 3)
    assert nodes_running(sim) == ["node1"]


@pytest.mark.system
@with_majority
@pytest.mark.parametrize("fencing", [False, True], ids=["unfenced", "fenced"])
def test_renamed_group_waits_until_the_lost_owner_is_off(nodes: int, witnesses: int, fencing: bool) -> None:
    config = database_config(nodes, witnesses=witnesses)
    sim = MajoritySim(config)
    sim.partition(1)
    run_exclusively(sim, 2)
    config = with_fence_devices(config) if fencing else config
    reload(sim, replace(config, groups=(other_group(config),)), 2, 3)
    run_exclusively(sim, PAST_INITDEAD_S)
    assert nodes_running(sim) == (["node2"] if fencing else ["node1"])


@pytest.mark.system
@with_majority
@pytest.mark.parametrize("fencing", [False, True], ids=["unfenced", "fenced"])
def test_cold_start_waits_until_a_server_that_was_never_heard_is_off(nodes: int, witnesses: int, fencing: bool) -> None:
    """The state of the majority is lost or rolled back, while the owner runs on behind a partition."""
    config = database_config(nodes, witnesses=witnesses)
    sim = cold_start(with_fence_devices(config) if fencing else config)
    sim.partition(1)
    boot(sim, 1, 2, 3)
    sim.node(1).kernel.services.add(DB)
    run_exclusively(sim, PAST_INITDEAD_S + 2)
    assert nodes_running(sim) == (["node2"] if fencing else ["node1"])


@pytest.mark.system
def test_rebooted_server_learns_from_its_peers_that_an_absent_server_runs_nothing() -> None:
    sim = MajoritySim(database_config(5))
    for number in (4, 1):
        sim.node(number).request_shutdown()
        run_exclusively(sim, 2)
    sim.node(1).power_off()
    boot(sim, 1)
    run_exclusively(sim, 2)
    command(sim, 1, "group-move", "node1")
    assert nodes_running(sim) == ["node1"]


def test_server_that_only_one_node_hears_is_not_presumed_idle() -> None:
    sim = cold_start(database_config(5))
    sim.world.network.heartbeats_cut |= {(DEVICE, *pair) for other in (2, 3, 4) for pair in ((0, other), (other, 0))}
    boot(sim, 1, 2, 3, 4, 5)
    sim.node(1).kernel.services.add(DB)
    run_exclusively(sim, 4)
    assert nodes_running(sim) == ["node1"]


def test_survivor_starts_its_resources_without_pauses_and_without_the_ping_node() -> None:
    sim = MajoritySim(with_timed_takeover(with_ping_node(database_config(2))))
    sim.world.network.has_neighbors = True
    sim.node(2).agents[DB] = AgentBehavior(start_ns=3 * SECOND)
    sim.node(1).power_off()
    run_exclusively(sim, UNFENCED_TAKEOVER_S + 2)
    sim.world.network.ping_down = True
    run_exclusively(sim, 1.5)
    assert nodes_running(sim, PROXY) == ["node2"]


def test_reload_and_blackout_do_not_make_a_lost_standby_block_the_group() -> None:
    config = database_config()
    sim = MajoritySim(config)
    sim.node(3).power_off()
    run_exclusively(sim, 2)
    reload(sim, config, 1, 2)
    sim.partition(1)
    run_exclusively(sim, 1)
    sim.world.network.heal()
    run_exclusively(sim, 1)
    command(sim, 1, "group-move", "node2")
    assert nodes_running(sim) == ["node2"]


def test_stored_vote_ends_when_a_newer_owner_is_heard() -> None:
    sim = MajoritySim(database_config())
    sim.node(3).power_off()
    command(sim, 1, "group-move", "node2")
    sim.node(1).request_shutdown()
    run_exclusively(sim, 1)
    boot(sim, 3)
    run_exclusively(sim, PAST_INITDEAD_S)
    command(sim, 2, "group-move", "node3")
    assert nodes_running(sim) == ["node3"]


@with_majority
def test_start_pauses_while_the_majority_is_lost(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    sim.node(2).agents[DB] = AgentBehavior(start_ns=3 * SECOND)
    command(sim, 1, "group-move", "node2")
    sim.partition(2)
    run_exclusively(sim, 3)
    assert (nodes_running(sim), nodes_running(sim, PROXY)) == (["node2"], [])
    sim.world.network.heal()
    run_exclusively(sim, 1)
    assert nodes_running(sim, PROXY) == ["node2"]


@every_topology
def test_failed_resource_is_restarted_by_an_owner_without_peers(nodes: int, witnesses: int) -> None:
    config = database_config(nodes, witnesses=witnesses)
    (group,) = config.groups
    resources = tuple(replace(resource, policy=ResourcePolicy(monitor_ns=SECOND)) for resource in group.resources)
    sim = MajoritySim(replace(config, groups=(replace(group, resources=resources),)))
    run_exclusively(sim, 2)  # a status is trusted only after it has reported "running"
    for machine in sim.node(1).peers:
        machine.power_off()
    sim.node(1).kill_services()
    run_exclusively(sim, 5)
    assert nodes_running(sim) == ["node1"]


def test_stray_address_on_a_witness_is_reported_as_a_conflict() -> None:
    config = database_config(3, witnesses=1)
    sim = MajoritySim(config)
    run_exclusively(sim, 3)
    assert sim.checker.counts["vip-conflict"] == 0
    sim.node(3).kernel.addresses.add(config.groups[0].addresses[0].ip)
    run_exclusively(sim, 3)
    assert (sim.checker.counts["vip-conflict"], nodes_running(sim)) == (1, ["node1"])


def monitored(group: GroupDef, seconds: int) -> GroupDef:
    policy = ResourcePolicy(monitor_ns=seconds * SECOND)
    return replace(group, resources=tuple(replace(resource, policy=policy) for resource in group.resources))


def extended(group: GroupDef) -> GroupDef:
    return replace(group, resources=(*group.resources, Resource(f"{group.name}-log", "script", f"{group.name}-log")))


@pytest.mark.system
@both_policies
def test_failed_database_is_restarted_while_a_peer_has_edited_two_groups(nodes: int, witnesses: int) -> None:
    """The edit only adds a resource to each group. node2 has loaded it, and runs the other group."""
    config = with_fence_devices(database_config(nodes, witnesses=witnesses))
    web = build_cluster(nodes, groups=2, witnesses=witnesses).groups[1]
    config = replace(config, groups=(monitored(config.groups[0], 1), web))
    sim = MajoritySim(config)
    run_exclusively(sim, 2)
    assert (nodes_running(sim), sim.owners(web.name)) == (["node1"], ["node2"])
    reload(sim, replace(config, groups=tuple(map(extended, config.groups))), 2)
    sim.node(1).kernel.services.discard(DB)
    run_exclusively(sim, 5)
    assert len(nodes_running(sim)) == 1


@pytest.mark.system
@with_majority
def test_move_to_a_node_whose_disk_rejects_writes_does_not_leave_the_group_stopped(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    sim.node(2).disk_full = True
    sim.node(1).run_command("group-move", "node2", GROUP)
    run_exclusively(sim, 10)
    assert len(nodes_running(sim)) == 1


@pytest.mark.system
def test_group_starts_although_the_disk_of_the_preferred_node_rejects_writes() -> None:
    config = with_fence_devices(database_config())
    sim = MajoritySim(replace(config, groups=(replace(config.groups[0], failback=True),)))
    run_exclusively(sim, 2)
    command(sim, 2, "group-stop")
    sim.node(1).disk_full = True
    command(sim, 2, "group-start")
    run_exclusively(sim, 10)
    assert len(nodes_running(sim)) == 1


@pytest.mark.system
def test_failover_passes_over_a_standby_whose_disk_rejects_writes() -> None:
    config = with_fence_devices(database_config(5))
    sim = MajoritySim(replace(config, groups=(replace(config.groups[0], failback=True),)))
    run_exclusively(sim, 3)
    sim.node(2).disk_full = True
    sim.node(1).power_off()
    sim.partition(1)
    run_exclusively(sim, 20)
    assert len(nodes_running(sim)) == 1


@pytest.mark.system
@with_majority
def test_outdated_non_exclusive_group_does_not_start_a_second_database(nodes: int, witnesses: int) -> None:
    """While node1 is off, the database is taken out of a non-exclusive group and given an exclusive one."""
    config = with_fence_devices(database_config(nodes, witnesses=witnesses))
    old = replace(config.groups[0], exclusive=False)
    config = replace(config, groups=(old,))
    exclusive = replace(old, name="other", exclusive=True, resources=old.resources[1:2])
    split = replace(config, groups=(replace(old, resources=old.resources[::2]), exclusive))
    sim = MajoritySim(config)
    sim.world.shared_services = {"mysqld": DB}
    sim.node(1).request_shutdown()
    run_exclusively(sim, 3)
    sim.node(1).power_off()
    command(sim, 2, "group-stop")
    reload(sim, split, *range(2, nodes + 1))
    run_exclusively(sim, 2)
    command(sim, 2, "group-start")
    assert nodes_running(sim) == ["node2"]
    sim.node(1).boot()
    run_exclusively(sim, 3)
    command(sim, 2, "group-stop")
    command(sim, 1, "group-start")
    run_exclusively(sim, PAST_INITDEAD_S)
    assert nodes_running(sim) == ["node2"]


@with_majority
def test_confirmation_is_refused_from_the_moment_that_initdead_expires(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    sim.partition(1)
    for number in (2, 3):
        sim.node(number).power_off()
        sim.node(number).boot()
    refusals = set()
    for _ in range(PAST_INITDEAD_S * 100):
        run_exclusively(sim, 0.01)
        refusals.add(sim.node(2).run_command("fence", "node1"))
    assert refusals - {"no-daemon"} == {"fence-node-awaited", "fence-probing", "fence-vip-responds"}
    assert nodes_running(sim) == ["node1"]


def sim_with_only_node1_eligible(nodes: int, witnesses: int) -> MajoritySim:
    """Return a cluster whose group is stopped and whose other servers are in standby."""
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    command(sim, 2, "group-stop")
    for number in range(2, nodes - witnesses + 1):
        sim.node(number).run_command("standby", f"node{number}")
    return sim


@with_majority
def test_only_eligible_node_starts_the_group_once_its_disk_recovers(nodes: int, witnesses: int) -> None:
    sim = sim_with_only_node1_eligible(nodes, witnesses)
    sim.node(1).disk_full = True
    command(sim, 2, "group-start")
    assert nodes_running(sim) == []
    sim.node(1).disk_full = False
    run_exclusively(sim, 3)
    assert nodes_running(sim) == ["node1"]


@pytest.mark.system
def test_group_starts_although_the_disk_of_the_preferred_node_hangs() -> None:
    config = database_config(3)
    sim = MajoritySim(replace(config, groups=(replace(config.groups[0], failback=True),)))
    command(sim, 2, "group-stop")
    sim.node(1).disk_latency_ns = 3600 * SECOND
    command(sim, 2, "group-start")
    daemon = sim.node(1).daemon
    assert daemon is not None
    daemon.send_events(AlarmsChanged(AlarmFlag.DISK_HANGS))
    run_exclusively(sim, 3)
    assert nodes_running(sim) == ["node2"]


@pytest.mark.system
def test_non_exclusive_group_fails_over_while_one_node_has_not_reloaded() -> None:
    """No group is exclusive, and the edit only adds a resource to each group."""
    config = build_cluster(3, groups=3)
    sim = MajoritySim(config)
    reload(sim, replace(config, groups=tuple(map(extended, config.groups))), 1, 2)
    sim.world.run(2)
    assert nodes_running(sim, WEB) == ["node1"]
    sim.node(1).power_off()
    sim.world.run(5)
    assert len(nodes_running(sim, WEB)) == 1


@pytest.mark.parametrize(
    ("nodes", "witnesses", "exclusive"), [(2, 0, False), (2, 0, True), (3, 1, True), (3, 0, False)]
)
def test_service_is_restarted_after_a_move_between_running_groups(nodes: int, witnesses: int, exclusive: bool) -> None:
    """All nodes have loaded the edit. The failed service is not the one that moved."""
    config = build_cluster(nodes, groups=2, witnesses=witnesses)
    first, second = (replace(monitored(group, 1), exclusive=exclusive) for group in config.groups)
    cache = Resource("cache", "script", "cache")
    sim = MajoritySim(replace(config, groups=(replace(first, resources=(*first.resources, cache)), second)))
    reload(sim, replace(config, groups=(first, replace(second, resources=(*second.resources, cache)))))
    sim.world.run(3)
    assert nodes_running(sim, WEB) == ["node1"]
    sim.node(1).kernel.services.discard(WEB)
    sim.world.run(5)
    assert len(nodes_running(sim, WEB)) == 1


@pytest.mark.system
def test_only_eligible_node_starts_the_group_on_a_very_slow_disk() -> None:
    """Each write takes 12 s. The alarm is raised as by the daemon: while the oldest pending write is 10 s old."""
    sim = sim_with_only_node1_eligible(nodes=3, witnesses=1)
    sim.world.run(2)
    machine = sim.node(1)
    machine.disk_latency_ns = 12 * SECOND
    assert sim.node(2).run_command("group-start", "", GROUP) == ""
    assert machine.engine is not None and machine.daemon is not None
    state, requested, hangs = machine.engine.state, dict[int, int](), False
    for tick in range(1500):
        sim.world.run(0.1)
        requested.setdefault(state.persist_seq, tick)
        overdue = any(seq > state.durable_seq and tick - at > 100 for seq, at in requested.items())
        if overdue != hangs:
            hangs = overdue
            machine.daemon.send_events(AlarmsChanged(AlarmFlag.DISK_HANGS if hangs else AlarmFlag(0)))
        if nodes_running(sim):
            break
    assert nodes_running(sim) == ["node1"]
