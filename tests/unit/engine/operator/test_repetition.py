"""A repeated command succeeds only once its postcondition holds, on two simulated nodes."""

from __future__ import annotations

import pytest

from hbcore.engine.operator import planner
from hbcore.engine.operator.repetition import Repetition, find_repetition
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import SECOND
from hbcore.model.events import Actor, CommandReceived, WallClockRead
from hbcore.model.override import PinOverride
from tests.support.engine.plan_states import A, B, parse_command, running_groups, sim_in_state, two_groups
from tests.support.engine.two_nodes import TwoNodeSim


def plan_on(sim: TwoNodeSim, number: int, command: Command) -> tuple[CommandPlan, Repetition | None]:
    """Plan a command as the daemon does."""
    machine = sim.world.machines[number]
    assert machine.engine is not None
    plan = planner.pin_in_place(machine.engine.state, machine.engine.plan(machine.now, command), machine.now)
    return plan, find_repetition(machine.engine.state, plan, machine.now)


def execute(sim: TwoNodeSim, number: int, command: Command) -> None:
    plan, repetition = plan_on(sim, number, command)
    assert repetition is None and not plan.refused
    machine = sim.world.machines[number]
    machine.send_event(CommandReceived(machine.now, plan, Actor(0)))


def find_unmet(sim: TwoNodeSim, number: int, repetition: Repetition | None) -> set[str]:
    machine = sim.world.machines[number]
    assert repetition is not None and machine.engine is not None
    machine.engine.state.extend_steady_state(machine.now)
    return {unmet.code for unmet in repetition.find_unmet(machine.engine.state, machine.now)}


@pytest.mark.system
def test_every_command_can_be_repeated_on_either_node() -> None:
    sim = two_groups()
    lines = "standby node1, online node1, takeover node2, unpin web, move web node2, unpin web, stop web, start web"
    commands = list(map(parse_command, lines.split(", ")))
    for scope in (("", ""), (B, ""), ("", "web")):
        commands += [Command(CommandVerb.MAINTENANCE_ON, *scope), Command(CommandVerb.MAINTENANCE_OFF, *scope)]
    for command in commands:
        execute(sim, 0, command)
        sim.run(3)
        for number in (0, 1):
            assert find_unmet(sim, number, plan_on(sim, number, command)[1]) == set(), command


@pytest.mark.parametrize("line", ["standby node1", "stop web"])
def test_repetition_waits_for_the_first_attempt(line: str) -> None:
    sim = two_groups()
    sim.nodes[0].stop_ns = sim.nodes[1].start_ns = SECOND
    execute(sim, 1, parse_command(line))
    sim.run(0.5)
    _, repetition = plan_on(sim, 1, parse_command(line))
    assert find_unmet(sim, 1, repetition)
    sim.until(lambda: not find_unmet(sim, 1, repetition), 10)
    assert running_groups(sim) == (set(), {"job"} if line == "stop web" else {"job", "web"})


def test_repeated_stop_does_not_succeed_while_the_owner_has_missed_it() -> None:
    sim = sim_in_state("heartbeats cut, web stopped by node2")
    assert "stop-unconfirmed" in find_unmet(sim, 1, plan_on(sim, 1, parse_command("stop web"))[1])


def test_repeated_command_fails_if_the_first_was_not_saved() -> None:
    sim = two_groups(preferred=A)
    sim.world.machines[0].disk_full = True
    execute(sim, 0, parse_command("standby node2"))
    sim.run(1)
    assert "command-save-failed" in find_unmet(sim, 0, plan_on(sim, 0, parse_command("standby node2"))[1])


def test_real_refusal_is_no_repetition() -> None:
    plan, repetition = plan_on(sim_in_state("node1 off"), 1, parse_command("standby node2"))
    assert plan.refused and repetition is None


def test_confirmation_that_a_node_is_off_can_be_repeated() -> None:
    sim = sim_in_state("node1 off")
    execute(sim, 1, parse_command("fence node1"))
    sim.run(3)
    assert find_unmet(sim, 1, plan_on(sim, 1, parse_command("fence node1"))[1]) == set()


def test_move_to_the_node_that_took_over_keeps_the_group_there() -> None:
    sim = sim_in_state("node1 in standby")
    execute(sim, 0, parse_command("move web node2"))
    sim.run(1)
    execute(sim, 0, parse_command("online node1"))
    sim.run(10)
    assert running_groups(sim) == (set(), {"web", "job"})


def expire_overrides(sim: TwoNodeSim) -> None:
    machine = sim.world.machines[0]
    assert machine.engine is not None
    machine.send_event(WallClockRead((machine.engine.state.unix_s(machine.now) + 3600) * SECOND))
    sim.run(3)


def test_repetition_succeeds_after_a_node_has_removed_the_pin() -> None:
    sim = two_groups()
    execute(sim, 0, Command(CommandVerb.MOVE, B, "web", duration_s=60))
    sim.run(2)
    expire_overrides(sim)
    assert running_groups(sim) == ({"web"}, {"job"}), "the pin has expired"
    for line in ("unpin web", "cleanup web", "move web node1", "takeover node1 local"):
        assert find_unmet(sim, 0, plan_on(sim, 0, parse_command(line))[1]) == set(), line


@pytest.mark.parametrize("start_s", [0, 20], ids=["started", "starting"])
def test_repeated_temporary_move_extends_the_pin_and_undo_restores_it(start_s: int) -> None:
    sim, move = two_groups(), Command(CommandVerb.MOVE, B, "web", duration_s=600)
    sim.nodes[1].start_ns = start_s * SECOND

    def read_expiry() -> int:
        engine = sim.world.machines[1].engine
        assert engine is not None
        pin = engine.state.overrides.get(PinOverride, "web")
        assert pin is not None and pin.node == B
        return pin.expires_s

    execute(sim, 0, move)
    sim.run(5)
    first = read_expiry()
    machine = sim.world.machines[0]
    assert machine.engine is not None
    changes = planner.record_changes(machine.engine.state, plan_on(sim, 0, move)[0], machine.now)
    execute(sim, 0, move)
    sim.run(1)
    assert read_expiry() == pytest.approx(first + 5, abs=1)
    execute(sim, 0, Command(CommandVerb.UNDO, restore=changes))
    sim.run(1)
    assert read_expiry() == first


def test_takeover_makes_a_temporary_takeover_permanent() -> None:
    sim = two_groups()
    execute(sim, 0, Command(CommandVerb.TAKEOVER, B, duration_s=60))
    sim.run(2)
    execute(sim, 0, parse_command("takeover node2"))
    sim.run(1)
    expire_overrides(sim)
    assert running_groups(sim) == (set(), {"web", "job"})


@pytest.mark.parametrize("number", [0, 1], ids=["owner", "standby"])
def test_cleanup_resets_a_fail_count_that_heartbeats_omit(number: int) -> None:
    sim = two_groups()
    machine, peer = sim.world.machines[number], sim.world.machines[1 - number].engine
    assert peer is not None
    resource = peer.state.groups["web"].lifecycle.resources[-1]
    resource.failures = 1
    plan, _ = plan_on(sim, number, Command(CommandVerb.CLEANUP, group="web"))
    assert planner.revise_cleanup(plan, {peer.state.node_name: False}).refused
    machine.send_event(
        CommandReceived(machine.now, planner.revise_cleanup(plan, {peer.state.node_name: True}), Actor(0))
    )
    sim.run(1)
    assert resource.failures == 0
