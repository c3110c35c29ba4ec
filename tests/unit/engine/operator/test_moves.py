"""A manual move is a lasting preference, with the same rules on every topology."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import SECOND
from hbcore.model.events import WallClockRead
from hbcore.sim.cluster.daemon import UNIX_OFFSET_NS, AgentBehavior
from hbcore.sim.majority_scenario import build_cluster
from tests.support.engine.majority import PROXY, MajoritySim, database_config, nodes_running

every_topology = pytest.mark.parametrize(("nodes", "witnesses"), [(2, 0), (3, 1), (3, 0)])
GROUP, HOUR_S = "httpd0", 3600


def move_to_node2(nodes: int, witnesses: int, *, failback: bool = True, duration_s: int = 0) -> MajoritySim:
    sim = MajoritySim(replace(build_cluster(nodes, witnesses=witnesses), auto_failback=failback))
    assert sim.node(1).run_command("group-move", "node2", GROUP, duration_s=duration_s) == ""
    sim.run(1.5)
    assert sim.owners() == ["node2"]
    return sim


def pinned_nodes(sim: MajoritySim) -> set[str]:
    return {machine.engine.state.pinned_node(GROUP) for machine in sim.world.machines if machine.engine is not None}


@every_topology
@pytest.mark.parametrize(("duration_s", "owner"), [(0, "node2"), (2 * HOUR_S, "node1")])
def test_move_ends_by_itself_only_with_a_duration(nodes: int, witnesses: int, duration_s: int, owner: str) -> None:
    sim = move_to_node2(nodes, witnesses, duration_s=duration_s)
    sim.node(1).send_event(WallClockRead(UNIX_OFFSET_NS + sim.node(1).now + 1000 * HOUR_S * SECOND))
    sim.run(2)
    assert sim.owners() == [owner]


@every_topology
@pytest.mark.parametrize(("failback", "owner"), [(True, "node2"), (False, "node1")])
def test_failback_policy_applies_after_a_failover(nodes: int, witnesses: int, failback: bool, owner: str) -> None:
    sim = move_to_node2(nodes, witnesses, failback=failback)
    sim.node(2).power_off()
    sim.run(2)
    assert sim.owners() == ["node1"]
    sim.node(2).boot()
    sim.run(4)
    assert (sim.owners(), pinned_nodes(sim)) == ([owner], {"node2"})
    if not failback:
        assert sim.node(1).run_command("group-move", "node2", GROUP) == ""
        sim.run(1.5)
        assert sim.owners() == ["node2"]


@every_topology
def test_move_is_canceled_if_its_target_is_lost_first(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(build_cluster(nodes, witnesses=witnesses))
    sim.node(2).power_off()
    assert sim.node(1).run_command("group-move", "node2", GROUP) == ""
    sim.run(4)
    assert (len(sim.owners()), pinned_nodes(sim)) == (1, {""})


@pytest.mark.parametrize(("failback", "warnings"), [(True, ["move-expires"]), (False, [])])
def test_preview_warns_of_the_move_back_when_the_pin_expires(failback: bool, warnings: list[str]) -> None:
    machine = MajoritySim(replace(build_cluster(2), auto_failback=failback)).node(1)
    assert machine.engine is not None
    plan = machine.engine.plan(machine.now, Command(CommandVerb.MOVE, "node2", GROUP, duration_s=HOUR_S))
    assert [code for code, _ in plan.warnings] == warnings


@every_topology
def test_move_is_canceled_if_its_target_enters_standby_first(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    sim.node(1).agents[PROXY] = AgentBehavior(stop_ns=SECOND)
    assert sim.node(1).run_command("group-move", "node2", "mysqld0") == ""
    sim.run(0.3)
    assert sim.node(1).run_command("standby", "node2") == ""
    sim.run(3)
    (location,) = nodes_running(sim)
    assert sim.node(1).run_command("online", "node2") == ""
    sim.run(3)
    assert nodes_running(sim) == [location] != ["node2"]


@every_topology
def test_stopped_group_starts_on_its_pinned_node(nodes: int, witnesses: int) -> None:
    sim = move_to_node2(nodes, witnesses, failback=False)
    for verb in ("group-stop", "group-start"):
        assert sim.node(1).run_command(verb, group=GROUP) == ""
        sim.run(1.5)
    assert sim.owners() == ["node2"]
