"""A manual move is a lasting preference, with the same rules on every topology."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.daemon.api.refusals import describe_refusal
from hbcore.engine.operator.pins import cancel_move, set_pin
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import SECOND
from hbcore.model.events import WallClockRead
from hbcore.model.override import PinOverride
from tests.support.engine.backend import get_engine
from tests.support.engine.majority import PROXY, MajoritySim, database_config, nodes_running
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.daemon import UNIX_OFFSET_NS, AgentBehavior
from tests.support.sim.configs import build_cluster

every_topology = pytest.mark.parametrize(("nodes", "witnesses"), [(2, 0), (3, 1), (3, 0)])
# A witness votes and stores pins like a server. It matters only if the group needs another place to run.
both_modes = pytest.mark.parametrize(("nodes", "witnesses"), [(2, 0), (3, 0)])
GROUP, HOUR_S = "httpd0", 3600


@cached_state
def move_to_node2(nodes: int, witnesses: int, *, failback: bool = True, duration_s: int = 0) -> MajoritySim:
    sim = MajoritySim(replace(build_cluster(nodes, witnesses=witnesses), auto_failback=failback))
    assert sim.node(1).run_command("group-move", "node2", GROUP, duration_s=duration_s) == ""
    sim.run(1.5)
    assert sim.owners() == ["node2"]
    return sim


def pinned_nodes(sim: MajoritySim) -> set[str]:
    return {machine.engine.state.pinned_node(GROUP) for machine in sim.world.machines if machine.engine is not None}


@both_modes
@pytest.mark.parametrize(("duration_s", "owner"), [(0, "node2"), (2 * HOUR_S, "node1")])
def test_move_ends_by_itself_only_with_a_duration(nodes: int, witnesses: int, duration_s: int, owner: str) -> None:
    sim = move_to_node2(nodes, witnesses, duration_s=duration_s)
    sim.node(1).send_event(WallClockRead(UNIX_OFFSET_NS + sim.node(1).now + 1000 * HOUR_S * SECOND))
    sim.run(2)
    assert sim.owners() == [owner]


@both_modes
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


@both_modes
def test_stopped_group_starts_on_its_pinned_node(nodes: int, witnesses: int) -> None:
    sim = move_to_node2(nodes, witnesses, failback=False)
    for verb in ("group-stop", "group-start"):
        assert sim.node(1).run_command(verb, group=GROUP) == ""
        sim.run(1.5)
    assert sim.owners() == ["node2"]


def run_until_finished(sim: MajoritySim, number: int) -> list[str]:
    """Return why the latest command on a node has failed."""
    sim.run(4)
    engine = sim.node(number).engine
    assert engine is not None
    pending = engine.pending_commands[max(engine.pending_commands)]
    return [unmet.code for unmet in pending.unmet if unmet.final]


@both_modes
@pytest.mark.parametrize(("cleared", "pinned"), [(False, "node2"), (True, "")])
def test_canceled_move_restores_the_earlier_pin(nodes: int, witnesses: int, cleared: bool, pinned: str) -> None:
    sim = move_to_node2(nodes, witnesses, failback=False, duration_s=HOUR_S)
    if cleared:
        assert sim.node(2).run_command("group-unpin", group=GROUP) == ""
    sim.node(1).power_off()
    assert sim.node(2).run_command("group-move", "node1", GROUP) == ""
    assert (run_until_finished(sim, 2), pinned_nodes(sim)) == (["command-superseded"], {pinned})
    sim.node(2).send_event(WallClockRead(UNIX_OFFSET_NS + sim.node(2).now + 1000 * HOUR_S * SECOND))
    sim.run(0.5)
    assert pinned_nodes(sim) == {""}, "the restored pin keeps its expiry"


@every_topology
def test_failed_move_restores_the_earlier_pin(nodes: int, witnesses: int) -> None:
    sim = move_to_node2(nodes, witnesses)
    sim.node(1).agents[GROUP, "httpd"] = AgentBehavior(failing=frozenset({"start"}))
    assert sim.node(2).run_command("group-move", "node1", GROUP) == ""
    assert (run_until_finished(sim, 2), pinned_nodes(sim), sim.owners()) == (
        ["start-failed-on-node"],
        {"node2"},
        ["node2"],
    )


@cached_state
def displace_from_node2(nodes: int, witnesses: int) -> MajoritySim:
    """Return a cluster without failback whose group is pinned to node2, but runs on node1."""
    sim = move_to_node2(nodes, witnesses, failback=False)
    for verb in ("standby", "online"):
        assert sim.node(1).run_command(verb, "node2") == ""
        sim.run(1)
    assert (sim.owners(), pinned_nodes(sim)) == (["node1"], {"node2"})
    return sim


@both_modes
def test_canceled_move_to_the_pinned_node_fails_and_is_not_resumed(nodes: int, witnesses: int) -> None:
    sim = displace_from_node2(nodes, witnesses)
    sim.node(2).power_off()
    assert sim.node(1).run_command("group-move", "node2", GROUP) == ""
    assert run_until_finished(sim, 1) == ["command-superseded"]
    owners = sim.owners()
    sim.node(2).boot()
    sim.run(3)
    assert (sim.owners(), pinned_nodes(sim)) == (owners, {"node2"})


def test_move_of_several_groups_fails_if_only_the_first_is_canceled() -> None:
    sim = MajoritySim(replace(build_cluster(2, groups=2), auto_failback=False))
    for verb in ("takeover", "standby", "online"):  # the groups end up on node1, and the first is pinned to node2
        assert sim.node(1).run_command(verb, "node2") == ""
        sim.run(1)
    assert sim.node(1).run_command("takeover", "node2") == ""
    engine = sim.node(1).engine
    assert engine is not None
    cancel_move(engine.state.overrides, GROUP, now_s=0, by_node="node1")
    assert run_until_finished(sim, 1) == ["command-superseded"]


def test_move_fails_if_its_target_cancels_it_without_a_failed_start() -> None:
    sim = MajoritySim(build_cluster(3))
    engine = sim.node(2).engine
    assert engine is not None
    assert sim.node(1).run_command("group-move", "node2", GROUP) == ""
    engine.state.groups[GROUP].network_lost_ns = sim.node(2).now
    assert run_until_finished(sim, 1) == ["command-superseded"]


def test_pin_ends_with_the_membership_of_its_node() -> None:
    sim = MajoritySim(build_cluster(2))
    for machine in sim.world.machines:
        assert machine.engine is not None
        set_pin(machine.engine.state.overrides, PinOverride(GROUP, "replaced", by="root"), now_s=0)
    sim.run(2)
    assert (sim.owners(), pinned_nodes(sim)) == (["node1"], {""})


@pytest.mark.parametrize("asked", [1, 2, 3])
def test_refusal_of_a_move_to_a_witness_does_not_suggest_waiting(asked: int) -> None:
    sim = move_to_node2(3, 1)
    engine, now_ns = get_engine(sim, asked), sim.node(asked).now
    plan = engine.plan(now_ns, Command(CommandVerb.MOVE, "node3", GROUP))
    assert "node3 is a witness" in describe_refusal(engine.state, plan.refused, plan.refused_args, now_ns).text
