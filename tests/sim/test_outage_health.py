"""Every node reports CRITICAL from the unplanned loss of a group until it serves again, but not for a planned move."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.model.config import MS, SECOND
from tests.support.engine.majority import DB, MajoritySim, boot, database_config, nodes_running
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import build_cluster, with_constraint, with_fence_devices, with_takeover_delay
from tests.support.sim.health_observer import status_of

START_S = 3


@pytest.fixture(
    params=[(2, 0), pytest.param((3, 1), marks=pytest.mark.system), pytest.param((3, 0), marks=pytest.mark.slow)],
    ids=["pair", "witness", "three"],
)
def sim(request: pytest.FixtureRequest) -> MajoritySim:
    """A cluster with fencing whose database runs on node1, and takes START_S to start again."""
    nodes, witnesses = request.param
    sim = MajoritySim(with_fence_devices(database_config(nodes, witnesses=witnesses, services=("mysqld",))))
    slow_down(sim, START_S)
    return sim


def slow_down(sim: MajoritySim, start_s: int) -> None:
    for machine in sim.world.machines:
        machine.agents[DB] = AgentBehavior(start_ns=start_s * SECOND)
        machine.disk_latency_ns = 100 * MS


def ask_all(sim: MajoritySim) -> set[str]:
    """Return the health states of the nodes that have been running for long enough to hear their peers."""
    machines = (m for m in sim.world.machines if m.pulse is not None and m.now - m.pulse.started_ns > SECOND)
    return {evaluate_health(status).state for machine in machines if (status := status_of(machine))}


def watch(sim: MajoritySim, node: str, service: tuple[str, str] = DB) -> set[str]:
    """Return every health state that a node reports until the service runs on `node`."""
    states = set[str]()
    for _ in range(300):
        if nodes_running(sim, service) == [node]:
            return states
        states |= ask_all(sim)
        sim.run(0.1)
    pytest.fail(f"{service} did not start on {node}")


def assert_critical_until_served(sim: MajoritySim, node: str) -> None:
    assert watch(sim, node) == {"critical"}
    sim.run(2)
    assert "critical" not in ask_all(sim)


def test_failover_is_critical_and_the_move_back_is_not(sim: MajoritySim) -> None:
    slow_down(sim, 6)
    sim.node(1).power_off()
    sim.world.schedule(7 * SECOND, sim.node(1).boot)  # during the start
    sim.run(1)
    assert_critical_until_served(sim, "node2")
    slow_down(sim, 1)
    assert sim.node(2).run_command("standby", "node2") == ""
    assert watch(sim, "node1") <= {"ok", "warning"}


@pytest.mark.parametrize("restarts_daemon", [False, True])
def test_local_recovery_is_critical(sim: MajoritySim, restarts_daemon: bool) -> None:
    if restarts_daemon and len(sim.world.machines) == 2:  # no peer remembers the outage then
        sim.node(2).request_shutdown()
    sim.node(1).kill_services()
    for _ in range(30):  # until a monitor has noticed
        sim.run(0.5)
        if "critical" in ask_all(sim):
            break
    sim.run(0.1)
    if restarts_daemon:
        sim.node(1).kill_daemon()
    assert_critical_until_served(sim, "node1")


def test_recovery_of_a_service_that_died_with_the_daemon_is_critical(sim: MajoritySim) -> None:
    sim.node(1).kill_services()
    sim.node(1).kill_daemon()
    sim.run(2)
    assert_critical_until_served(sim, "node1")


def test_start_after_a_blackout_is_critical(sim: MajoritySim) -> None:
    for machine in sim.world.machines:
        machine.power_off()
    boot(sim, *range(1, len(sim.world.machines) + 1))
    assert_critical_until_served(sim, "node1")


def test_clean_reboot_of_the_owner_is_not_critical(sim: MajoritySim) -> None:
    sim.node(1).request_shutdown()
    sim.run(1)
    sim.node(1).power_off()
    sim.node(1).boot()
    assert watch(sim, "node2") == {"warning"}


def test_planned_move_is_critical_once_its_stop_has_failed(sim: MajoritySim) -> None:
    sim.node(1).agents[DB] = AgentBehavior(failing=frozenset({"stop"}))
    assert sim.node(1).run_command("standby", "node1") == ""
    sim.run(1)
    assert ask_all(sim) == {"critical"}


def test_requested_restart_is_not_critical(sim: MajoritySim) -> None:
    assert sim.node(1).run_command("group-restart", "", DB[0]) == ""
    sim.run(1)
    assert watch(sim, "node1") == {"warning"}


@pytest.mark.system
@pytest.mark.parametrize("nodes", [2, 3])
def test_planned_move_of_manual_groups_with_a_dependency_is_not_critical(nodes: int) -> None:
    config = with_takeover_delay(build_cluster(nodes, groups=2, exclusive_groups=2))
    config = with_constraint(with_constraint(config, "runs_with"), "starts_after")
    sim = MajoritySim(replace(config, groups=tuple(replace(group, failback=False) for group in config.groups)))
    slow_down(sim, 7)
    assert sim.node(1).run_command("standby", "node1") == ""
    assert watch(sim, "node2", ("mysqld1", "mysqld")) <= {"ok", "warning"}
