"""Faults of a resource that coincide with a start, a stop or a takeover, on a simulated cluster owned by node1."""

from __future__ import annotations

import pytest

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.model.config import SECOND
from hbcore.model.heartbeat import GroupRunState
from tests.support.engine.majority import DB, PROXY, MajoritySim, database_config, nodes_running
from tests.support.sim.cluster.daemon import AgentBehavior

GROUP = "mysqld0"


def get_group(sim: MajoritySim, number: int, name: str = GROUP) -> Group:
    engine = sim.node(number).engine
    assert engine is not None
    return engine.state.groups[name]


@pytest.mark.parametrize("service", [DB, PROXY])
def test_agent_that_vanishes_just_before_a_takeover_blocks_no_other_node(service: tuple[str, str]) -> None:
    sim = MajoritySim(database_config(3))
    sim.run(2)
    sim.node(1).agents[DB] = AgentBehavior(stop_ns=SECOND // 5)
    assert sim.node(1).run_command("standby", "node1") == ""
    for _ in range(5000):
        if get_group(sim, 2).phase is GroupPhase.STARTING:
            break
        sim.world.run(0.001)
    assert get_group(sim, 2).phase is GroupPhase.STARTING and not sim.node(2).kernel.services
    sim.node(2).agents[service] = AgentBehavior(is_missing=True)
    sim.run(15)
    assert nodes_running(sim) == nodes_running(sim, PROXY) == ["node3"]


def test_deleted_address_is_restored_while_a_service_is_starting() -> None:
    config = database_config(2)
    (ip,) = (address.ip for address in config.groups[0].addresses)
    sim = MajoritySim(config)
    sim.run(2)
    sim.node(1).agents[DB] = AgentBehavior(start_ns=8 * SECOND)
    assert sim.node(1).run_command("group-restart", "", GROUP) == ""
    sim.run(2)
    address, database, _ = get_group(sim, 1).lifecycle.resources
    assert address.is_started and database.is_busy
    sim.node(1).remove_address(ip)
    sim.run(2)
    assert address.is_started and database.is_busy
    sim.run(8)
    assert get_group(sim, 1).lifecycle.is_serving


def test_group_is_monitored_after_a_restart_although_its_standby_fails_to_probe_and_stop_it() -> None:
    sim = MajoritySim(database_config(2))
    sim.run(2)
    sim.node(2).agents[PROXY] = AgentBehavior(failing=frozenset({"status", "stop"}))
    sim.node(2).kill_daemon()
    sim.run(15)
    sim.node(1).agents[PROXY] = AgentBehavior(failing=frozenset({"status"}))
    sim.node(1).kill_daemon()
    sim.run(5)
    _, database, _ = get_group(sim, 1).lifecycle.resources
    assert nodes_running(sim) == ["node1"] and not database.failures
    assert get_group(sim, 1).phase is GroupPhase.FOUND, "it cannot be adopted"
    sim.node(1).kernel.services.discard(DB)
    sim.run(25)
    assert database.failures


def test_end_of_maintenance_names_a_resource_whose_probe_fails() -> None:
    sim = MajoritySim(database_config(2))
    assert sim.node(1).run_command("maintenance-on", "", GROUP) == ""
    sim.run(2)
    sim.node(1).agents[DB] = AgentBehavior(failing=frozenset({"status"}))
    sim.world.run(6)
    assert "probe-failed" not in +sim.checker.counts
    assert sim.node(1).run_command("maintenance-off", "", GROUP) == ""
    sim.world.run(2)
    assert sim.checker.counts["maintenance-adopted"] == sim.checker.counts["probe-failed"] == 1


def test_standby_without_agents_finishes_its_probe_at_once() -> None:
    sim = MajoritySim(database_config(2))
    sim.run(2)
    for service in (DB, PROXY):
        sim.node(2).agents[service] = AgentBehavior(is_missing=True)
    sim.node(2).kill_daemon()
    sim.run(1)
    assert get_group(sim, 2).lifecycle.run_state is GroupRunState.STOPPED
