"""Health states and alerts of simulated clusters, compared with what is actually running."""

from __future__ import annotations

import pytest

from hbcore.alerts.notifications import Notification
from hbcore.api.analysis.alarms import GROUP_DOWN
from hbcore.api.analysis.health import ClusterHealth, evaluate_health
from hbcore.api.analysis.incidents import list_incidents
from hbcore.model.config import SECOND, ClusterConfig
from tests.sim.scenarios import lifecycle_scenario, random_cluster
from tests.support.daemon.incidents import IncidentCollector, list_codes
from tests.support.sim import scenario
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster, with_constraint, with_fence_devices, with_ping_node
from tests.support.sim.health_observer import HealthObserver, status_of
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.run import run_plan


def boot_cluster(config: ClusterConfig) -> SimWorld:
    world = SimWorld(
        config, MajorityChecker(), seed=1, ppm=(0.0,) * len(config.nodes), offset_ns=(0,) * len(config.nodes)
    )
    HealthObserver(world)
    for machine in world.machines:
        machine.boot()
    return world


def start_healthy_cluster(config: ClusterConfig) -> SimWorld:
    world = boot_cluster(config)
    world.run(5)
    assert [result.state for result in health_by_node(world)] == ["ok"] * len(config.nodes)
    return world


def health_by_node(world: SimWorld) -> list[ClusterHealth]:
    return [evaluate_health(status) for machine in world.machines if (status := status_of(machine))]


def problem_codes(result: ClusterHealth) -> set[tuple[str, str]]:
    return {(problem.code, problem.subject) for problem in result.problems}


def collect_alerts(world: SimWorld, seconds: int, planned: tuple[str, ...] = (), sender: int = 0) -> list[Notification]:
    """Run the cluster and return the alerts that the machine with index `sender` sends during that time."""
    collector, sent = IncidentCollector(planned), list[Notification]()
    for _ in range(seconds):
        world.run(1)
        if status := status_of(world.machines[sender]):
            sent += [incident for _, incident in collector.observe(status, 1)]
    return sent


def test_failed_witness_disk_is_a_warning_on_every_node() -> None:
    world = start_healthy_cluster(with_fence_devices(build_cluster(3, witnesses=1, exclusive_groups=1)))
    world.machines[2].disk_full = True
    world.run(2)
    assert [(r.state, problem_codes(r)) for r in health_by_node(world)] == [("warning", {("alarm-disk", "node3")})] * 3
    assert [list_codes(incident)[0] for incident in collect_alerts(world, 8)] == ["alarm-disk"]
    world.machines[2].disk_full = False
    world.run(2)
    assert [result.state for result in health_by_node(world)] == ["ok"] * 3


def test_lost_standby_is_a_warning_and_lost_owner_is_critical() -> None:
    world = start_healthy_cluster(build_cluster(3, witnesses=1, exclusive_groups=1))
    assert health_by_node(world)[0].manual_failover == ["mysqld0"], "without fencing, an operator confirms a takeover"
    world.machines[1].power_off()
    world.run(2)
    for result in health_by_node(world):
        assert result.state == "warning" and ("failover-no-standby", "mysqld0") in problem_codes(result)
    world.machines[1].boot()
    world.run(5)
    world.machines[0].power_off()
    world.run(2)
    assert [result.state for result in health_by_node(world)] == ["critical"] * 2


@pytest.mark.system
@pytest.mark.parametrize(("nodes", "witnesses"), [(2, 0), (3, 1), (3, 0)])
def test_lost_owner_stays_lost_after_a_local_stall(nodes: int, witnesses: int) -> None:
    world = boot_cluster(build_cluster(nodes, witnesses=witnesses, exclusive_groups=1))
    owner, observer = world.machines[:2]
    world.run(5)
    owner.power_off()
    world.run(2)
    before = health_by_node(world)[0]
    observer.hang_daemon()
    world.run(2)
    observer.resume_daemon()
    world.run(0.1)
    after = health_by_node(world)[0]
    assert after.state == "critical"
    assert problem_codes(after) == problem_codes(before)
    owner.boot()
    world.run(5)
    assert health_by_node(world)[0].state == "ok"


def test_owner_that_fell_silent_during_a_local_stall_is_unknown() -> None:
    world = start_healthy_cluster(build_cluster(3, exclusive_groups=1))
    owner, observer = world.machines[:2]
    observer.freeze()
    owner.power_off()
    world.run(2)
    observer.thaw()
    world.run(0.2)
    status = status_of(observer)
    assert status is not None
    assert [node.state for node in status.nodes] == ["unknown", "online", "online"]
    assert status.groups[0].state == "unknown"
    assert "incident-node-unknown" in {incident.cause.code for incident in list_incidents(status, [])}
    assert observer.run_command("fence", owner.name) == "fence-after-stall"


def test_witness_ignores_ping_nodes() -> None:
    world = start_healthy_cluster(with_ping_node(build_cluster(3, witnesses=1)))
    world.network.pings_cut.add(2)
    world.run(world.config.timing.deadping_ns / SECOND + 2)
    assert [result.state for result in health_by_node(world)] == ["ok"] * 3
    world.network.pings_cut.add(1)
    world.run(world.config.timing.deadping_ns / SECOND + 2)
    assert ("peer-alarm-ping", "node2") in problem_codes(health_by_node(world)[0])


@pytest.mark.system
def test_group_that_runs_nowhere_sends_an_alert_without_any_alarm() -> None:
    world = start_healthy_cluster(build_cluster(3, witnesses=1, exclusive_groups=1))
    assert world.machines[0].run_command("standby", "node2") == ""
    world.run(1)
    world.machines[0].request_shutdown()
    (incident,) = collect_alerts(world, 30, planned=("node2",), sender=1)
    assert world.active_nodes("mysqld0") == []
    assert (incident.key, list_codes(incident)) == ("group mysqld0", [GROUP_DOWN, "health-standby"])


@pytest.mark.system
def test_slow_start_and_planned_move_send_no_alert() -> None:
    world = boot_cluster(with_constraint(build_cluster(3, groups=2, exclusive_groups=2), "starts_after"))
    for machine in world.machines:
        machine.agents["mysqld0", "mysqld"] = AgentBehavior(start_ns=25 * SECOND)
    assert collect_alerts(world, 32) == [] and world.active_nodes("mysqld1")
    world.machines[0].run_command("group-move", "node3", "mysqld0")
    assert collect_alerts(world, 32) == [] and world.active_nodes("mysqld0") == [2]


@pytest.mark.system
@pytest.mark.parametrize("mode", ["two-node", "majority", "lifecycle"])
def test_health_is_not_ok_while_a_service_is_down_or_duplicated(mode: str) -> None:
    observers: list[HealthObserver] = []

    def attach_observer(world: SimWorld) -> None:
        observers.append(HealthObserver(world))

    if mode == "majority":
        random_cluster.run_seed(0, attach_observer)
    elif mode == "lifecycle":
        lifecycle_scenario.run_seed(0, attach_observer)
    else:
        run_plan(scenario.draw_plan(0), on_start=attach_observer)
    (observer,) = observers
    assert observer.violations == []
    assert observer.counts["ok"] and observer.counts["faulty"], observer.counts


def test_failed_start_is_attributed_to_the_peer_on_which_it_failed() -> None:
    """The best-ranked peer is in standby, and its start has not failed."""
    config = build_cluster(3, 1)
    (group,) = config.groups
    world = start_healthy_cluster(config)
    node1, node2, node3 = world.machines
    for machine in (node2, node3):
        machine.agents[group.name, group.resources[-1].name] = AgentBehavior(failing=frozenset({"start"}))
    assert node1.run_command("standby", node1.name) == ""
    world.run(5)
    status = status_of(node3)
    assert status is not None
    (reason,) = (reason for reason in status.groups[0].reasons if reason.code == "why-start-failed-peer")
    assert node2.name in reason.text
    assert node1.name not in reason.text


def test_waiting_failback_names_the_node_to_which_the_group_would_move() -> None:
    """The preferred node is in standby, and the start has failed on the next one."""
    config = build_cluster(3, 1)
    (group,) = config.groups
    world = start_healthy_cluster(config)
    node1, node2, node3 = world.machines
    node2.agents[group.name, group.resources[-1].name] = AgentBehavior(failing=frozenset({"start"}))
    assert node1.run_command("standby", node1.name) == ""
    world.run(15)
    status = status_of(node3)
    assert status is not None
    (reason,) = status.groups[0].reasons
    assert reason.code == "why-failback-failed-earlier"
    assert node2.name in reason.text
    assert node1.name not in reason.text
