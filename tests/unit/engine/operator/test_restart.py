"""`hbctl group restart` on every topology, judged by the services that stop and start on the simulated hosts."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine import controller
from hbcore.engine.groups.blockers import SCRIPT_MISSING
from hbcore.engine.operator import restart
from hbcore.engine.operator.postconditions import PendingCommand
from hbcore.engine.policy import two_node
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import SECOND
from hbcore.model.events import WallClockRead
from hbcore.model.override import FencingOverride
from tests.support.engine.majority import DB, PROXY, MajoritySim, database_config, nodes_running
from tests.support.sim.cluster.daemon import UNIX_OFFSET_NS, AgentBehavior
from tests.support.sim.configs import build_cluster

every_topology = pytest.mark.parametrize(("nodes", "witnesses"), [(2, 0), (3, 1), (3, 0)])
GROUP = "mysqld0"


def request_restart(sim: MajoritySim, node: int, resource: str = "") -> PendingCommand:
    assert sim.node(node).run_command("group-restart", group=GROUP, resource=resource) == ""
    engine = sim.node(node).engine
    assert engine is not None
    return engine.pending_commands[max(engine.pending_commands)]


def record_changes(sim: MajoritySim, seconds: float) -> list[str]:
    """Advance the simulation, and return the starts ("+NAME") and stops ("-NAME") of services on node1."""
    changes, kernel = [], sim.node(1).kernel
    for _ in range(round(seconds * 100)):
        before = set(kernel.services)
        sim.run(0.01)
        changes += [f"{'-' if key in before else '+'}{key[1]}" for key in before ^ kernel.services]
    return changes


@every_topology
def test_restart_stops_and_starts_the_services_in_place(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    sim.checker.counts.clear()
    command = request_restart(sim, nodes)
    assert record_changes(sim, 1) == ["-proxy", "-mysqld", "+mysqld", "+proxy"] and command.done_ns
    command = request_restart(sim, 1, "proxy")
    assert record_changes(sim, 1) == ["-proxy", "+proxy"] and command.done_ns
    assert not any(sim.checker.counts[code] for code in ("group-stopped", "resource-failed", "moving"))


@every_topology
def test_restart_is_not_reported_as_done_before_the_services_run(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    sim.node(1).agents[PROXY] = AgentBehavior(failing=frozenset({"start"}))
    command = request_restart(sim, 2)
    sim.run(1.5)
    assert (bool(command.failed_ns), command.done_ns, nodes_running(sim)) == (True, 0, ["node2"])


def test_restart_stops_nothing_while_a_script_is_missing() -> None:
    sim = MajoritySim(database_config(2))
    engine = sim.node(1).engine
    assert engine is not None
    group = engine.state.groups[GROUP]
    group.environment = replace(group.environment, problem=SCRIPT_MISSING)
    command = request_restart(sim, 2)
    assert record_changes(sim, 1) == [] and command.failed_ns


@every_topology
def test_new_daemon_does_not_repeat_an_interrupted_restart(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    sim.node(1).disk_latency_ns = SECOND // 4
    sim.node(1).agents[PROXY] = AgentBehavior(start_ns=SECOND // 2)
    command = request_restart(sim, 2)
    assert record_changes(sim, 0.6) == ["-proxy", "-mysqld", "+mysqld"]
    sim.node(1).kill_daemon()
    assert record_changes(sim, 3) == ["+proxy"] and command.failed_ns


@every_topology
def test_request_is_void_after_the_owner_has_rebooted(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    sim.node(1).power_off()
    command = request_restart(sim, 2)
    sim.node(1).boot()
    sim.run(4)
    assert (len(nodes_running(sim, DB)), sim.checker.counts["restarting"], bool(command.failed_ns)) == (1, 0, True)


def test_owner_that_may_not_start_resources_stops_nothing() -> None:
    sim = MajoritySim(database_config(2))
    engine = sim.node(1).engine
    assert engine is not None
    engine.state.overrides.put(FencingOverride("node1", "node2", by_node="node2"), now_s=0)
    command = request_restart(sim, 1)
    assert record_changes(sim, 0.5) == [] and command.failed_ns


@pytest.mark.parametrize(("is_clean", "delay_s"), [(True, 2.0), (False, 2.6)])  # between two address probes
def test_owner_without_its_peer_restarts_at_any_time(is_clean: bool, delay_s: float) -> None:
    sim = MajoritySim(database_config(2))
    sim.node(2).request_shutdown() if is_clean else sim.node(2).power_off()
    sim.run(delay_s)
    command = request_restart(sim, 1)
    assert record_changes(sim, 2.5) == ["-proxy", "-mysqld", "+mysqld", "+proxy"] and command.done_ns


def test_owner_that_is_never_verified_gives_up_the_restart(monkeypatch: pytest.MonkeyPatch) -> None:
    sim = MajoritySim(database_config(2))
    monkeypatch.setattr(two_node, "_find_ownership_doubt", lambda *_: "ownership-unverified")
    monkeypatch.setattr(restart, "VERIFY_TIMEOUT_NS", SECOND)
    command = request_restart(sim, 1)
    assert record_changes(sim, 2) == [] and command.failed_ns


def test_plan_says_that_a_named_address_is_not_restarted() -> None:
    sim = MajoritySim(database_config(2))
    engine = sim.node(1).engine
    assert engine is not None
    for resource in engine.state.groups[GROUP].definition.resources:
        command = Command(CommandVerb("group-restart"), group=GROUP, resource=resource.name)
        (step,) = engine.plan(sim.node(1).now, command).steps
        assert (step.code == "plan-restart-after-address") == (resource.agent == "address")


def test_restart_needs_a_running_service() -> None:
    sim = MajoritySim(database_config(2, services=()))
    assert sim.node(1).run_command("group-restart", group=GROUP) == "nothing-to-restart"
    sim = MajoritySim(build_cluster(2, exclusive_groups=1))
    assert sim.node(1).run_command("group-stop", group=GROUP) == ""
    assert sim.node(1).run_command("group-restart", group=GROUP) == "restart-not-running"


@every_topology
def test_request_that_reaches_the_owner_much_later_is_void(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    sim.partition(2)
    command = request_restart(sim, 2)
    sim.run(1)
    sim.node(2).send_event(WallClockRead(UNIX_OFFSET_NS + sim.node(2).now + 3600 * SECOND))
    sim.world.network.heartbeats_cut.clear()
    assert record_changes(sim, 2) == [] and command.failed_ns


@every_topology
@pytest.mark.parametrize("relation", ["runs_with", "starts_after"])
def test_restart_leaves_dependent_groups_alone(nodes: int, witnesses: int, relation: str) -> None:
    config = build_cluster(nodes, witnesses=witnesses, groups=2, exclusive_groups=1)
    dependent, (base,) = config.groups[0], database_config(nodes, witnesses=witnesses).groups
    base = replace(base, resources=(config.groups[1].resources[0], *base.resources[1:]))
    sim = MajoritySim(replace(config, groups=(base, replace(dependent, **{relation: (GROUP,)}))))
    sim.run(2)
    sim.node(1).agents[DB] = AgentBehavior(start_ns=SECOND, stop_ns=SECOND)
    sim.checker.counts.clear()
    command = request_restart(sim, 2)
    sim.run(3)
    assert command.done_ns and sim.owners(dependent.name) and not sim.checker.counts["group-stopped"]


def test_restart_that_a_lease_expiry_cuts_short_is_not_done() -> None:
    sim = MajoritySim(database_config(2))
    machine = sim.node(1)
    machine.agents[PROXY] = AgentBehavior(failing=frozenset({"stop"}))
    command = request_restart(sim, 1)
    sim.run(0.5)
    assert machine.engine is not None
    controller.on_lease_expired(machine.engine.state, machine.engine.state.groups[GROUP], machine.now, machine.now)
    machine.agents.clear()
    assert "-mysqld" not in record_changes(sim, 1.5)
    assert (command.done_ns, bool(command.failed_ns)) == (0, True)
