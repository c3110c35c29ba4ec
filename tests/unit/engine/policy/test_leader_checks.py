"""A group that follows another service's leader (`CheckDef.leader`). The real engine runs in the simulator."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import MS, AllFail, CheckDef, CheckKind
from tests.support.engine.majority import MajoritySim
from tests.support.sim.configs import build_cluster
from tests.support.sim.health_observer import status_of

GROUP = "httpd0"
LEADER = CheckDef("leader", CheckKind.TCP, "127.0.0.1:1", 200 * MS, 200 * MS, rise=1, fall=1, leader=True)
ALIVE = replace(LEADER, name="alive", leader=False)
MOVE_S = 0.3  # one interval, and the move


def elect(sim: MajoritySim, *leaders: int, broken: tuple[int, ...] = ()) -> None:
    for number, machine in enumerate(sim.world.machines, 1):
        machine.failing_checks = {ALIVE.name} if number in broken else set()
        machine.failing_checks |= set() if number in leaders else {LEADER.name}


def start(nodes: int, leader: int) -> MajoritySim:
    config = build_cluster(nodes)
    group = replace(config.groups[0], checks=(LEADER, ALIVE), all_fail=AllFail.STOP, failback=True)
    return MajoritySim(replace(config, groups=(group,)), lambda sim: elect(sim, leader))


def health_of(sim: MajoritySim) -> set[tuple[str, ...]]:
    """Return the distinct verdicts of the nodes, each followed by the codes of its problems."""
    statuses = [status_of(machine) for machine in sim.world.machines]
    results = [evaluate_health(status) for status in statuses if status is not None]
    return {(result.state, *sorted({problem.code for problem in result.problems})) for result in results}


def plan(sim: MajoritySim, verb: CommandVerb, node: str) -> CommandPlan:
    machine = sim.node(1)
    assert machine.engine is not None
    return machine.engine.plan(machine.now, Command(verb, node, GROUP))


@pytest.mark.system
@pytest.mark.parametrize("nodes", [2, 3])
def test_group_follows_each_election_and_followers_are_no_problem(nodes: int) -> None:
    sim = start(nodes, 2)
    for leader in (1, nodes, 1, 2, 1, 2):
        elect(sim)
        sim.run(MOVE_S)
        assert sim.owners() == []
        assert health_of(sim) == {("critical", "alarm-no-leader")}
        elect(sim, leader)
        sim.run(MOVE_S)
        assert sim.owners() == [f"node{leader}"]
        assert health_of(sim) == {("ok",)}


def test_broken_follower_is_a_warning() -> None:
    sim = start(3, 1)
    elect(sim, 1, broken=(3,))
    sim.run(MOVE_S)
    assert health_of(sim) == {("warning", "alarm-check-standby")}
    elect(sim, 1, broken=(2, 3))
    sim.run(MOVE_S)
    assert [step.code for step in plan(sim, CommandVerb.IF_OFF, "node1").steps] == ["no-node-left"]


def test_second_leader_is_critical_and_causes_no_failback() -> None:
    sim = start(3, 2)
    elect(sim, 1, 2)
    sim.run(MOVE_S)
    assert health_of(sim) == {("ok",)}
    sim.run(10)
    assert sim.owners() == ["node2"]
    assert health_of(sim) == {("critical", "alarm-several-leaders")}


def test_commands_do_not_overrule_the_election() -> None:
    sim = start(3, 1)
    assert plan(sim, CommandVerb.MOVE, "node2").refused == "cannot-move"
    assert plan(sim, CommandVerb.STANDBY, "node1").refused == "no-other-node"
    assert "standby-may-lead" in dict(plan(sim, CommandVerb.STANDBY, "node2").warnings)
    assert [step.code for step in plan(sim, CommandVerb.IF_OFF, "node1").steps] == ["plan-awaits-leader"]
    assert not plan(sim, CommandVerb.IF_OFF, "node2").steps
