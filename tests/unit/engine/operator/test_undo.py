"""Undo restores the overrides and placement that a command has changed, on two simulated nodes."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.errors import ControlError
from hbcore.api.undo_id import CONFIG_PREFIX, UndoRecord, decode_record, encode_record
from hbcore.engine.engine import Engine
from hbcore.engine.operator import pins, planner
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.events import Actor, CommandReceived
from hbcore.model.override import Procedure
from hbcore.model.undo import Setting, SettingKind, StateChange
from tests.support.engine.plan_states import A, B, parse_command, running_groups, two_groups
from tests.support.engine.two_nodes import TwoNodeSim
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import build_cluster
from tests.support.sim.placement_cases import PlacementCase


def get_engine(sim: TwoNodeSim, number: int) -> Engine:
    engine = sim.world.machines[number].engine
    assert engine is not None
    return engine


def plan_on(sim: TwoNodeSim, number: int, command: Command) -> CommandPlan:
    return get_engine(sim, number).plan(sim.world.machines[number].now, command)


def execute(sim: TwoNodeSim, command: Command, number: int = 0, *, succeeds: bool = True) -> Command:
    """Run a command to its end, and return the command that undoes it."""
    machine, plan = sim.world.machines[number], plan_on(sim, number, command)
    assert not plan.refused, plan
    command_id = machine.now
    changes = planner.record_changes(get_engine(sim, number).state, plan, machine.now)
    machine.send_event(CommandReceived(command_id, plan, Actor(0, reason=command.verb)))
    sim.run(5)
    pending = get_engine(sim, number).pending_commands[command_id]
    assert pending.done_ns if succeeds else pending.failed_ns, pending.unmet
    return Command(CommandVerb.UNDO, restore=decode_record(encode_record(UndoRecord(changes))).changes)


def read_state(sim: TwoNodeSim) -> object:
    return running_groups(sim), [
        planner.read_settings(get_engine(sim, n).state, sim.world.machines[n].now) for n in (0, 1)
    ]


@pytest.mark.system
def test_commands_are_undone_in_reverse_order_through_the_other_node() -> None:
    sim = two_groups()
    commands = [
        Command(CommandVerb.MOVE, A, "job", duration_s=3600),
        *map(parse_command, ["takeover node2", "unpin web", "standby node1", "online node1", "stop web", "start web"]),
        Command(CommandVerb.MAINTENANCE_ON, group="job"),
        Command(CommandVerb.MAINTENANCE_OFF),
        parse_command("move web node2"),
        Command(CommandVerb.MAINTENANCE_ON, A),
        parse_command("unpin web"),
        Command(CommandVerb.MAINTENANCE_OFF, A),
    ]
    history = [(read_state(sim), execute(sim, command)) for command in commands]
    for state, undo in reversed(history):
        execute(sim, undo, 1)
        assert read_state(sim) == state, undo
        assert plan_on(sim, 0, undo).refused == "undo-already"


def test_group_whose_failback_is_held_returns_without_a_pin_and_stays() -> None:
    sim = two_groups()
    execute(sim, parse_command("standby node1"))
    get_engine(sim, 1).state.groups["web"].failback.hold()
    sim.command(1, "online", A)
    sim.run(5)
    before = read_state(sim)
    assert running_groups(sim) == (set(), {"job", "web"})
    execute(sim, execute(sim, parse_command("move web node1"), 1))
    sim.run(10)
    assert read_state(sim) == before


def test_group_does_not_return_to_a_node_from_which_it_would_fail_back() -> None:
    sim = two_groups()
    execute(sim, parse_command("standby node1"))
    undo = execute(sim, parse_command("stop web"))
    execute(sim, parse_command("online node1"))
    execute(sim, undo)
    assert running_groups(sim) == ({"web"}, {"job"})
    *_, pending = get_engine(sim, 0).pending_commands.values()
    assert pending.plan.expected == (("web", A),)


def test_only_a_later_change_of_the_same_things_refuses_it() -> None:
    sim = two_groups()
    undo = execute(sim, parse_command("move web node2"))
    execute(sim, parse_command("stop job"))
    assert not plan_on(sim, 1, undo).refused
    for later in (parse_command("stop web"), Command(CommandVerb.MOVE, A, "web")):
        undo_later = execute(sim, later)
        assert plan_on(sim, 1, undo).refused == "undo-changed"
        execute(sim, undo_later)


def test_failed_move_leaves_nothing_to_undo_and_a_restart_has_no_undo() -> None:
    sim = two_groups()
    assert not execute(sim, Command(CommandVerb.RESTART, group="web")).restore
    sim.nodes[1].fails = {"start httpd"}
    undo = execute(sim, parse_command("move web node2"), succeeds=False)
    assert plan_on(sim, 0, undo).refused == "undo-already"


def test_forged_record_is_refused() -> None:
    sim = two_groups()
    pin = StateChange(SettingKind.PIN, "web", Setting(B))
    for change in (
        replace(pin, before=Setting("elsewhere")),
        replace(pin, subject="unknown"),
        replace(pin, kind=SettingKind.BAN),
        replace(pin, kind=SettingKind.STOPPED),
    ):
        assert plan_on(sim, 0, Command(CommandVerb.UNDO, restore=(change,))).refused in ("undo-invalid", "undo-changed")
    valid = encode_record(UndoRecord((pin,)))
    for undo_id in ("", "a", "aé", valid[:-4], encode_record(UndoRecord((pin,)), CONFIG_PREFIX)):
        with pytest.raises(ControlError):
            decode_record(undo_id)


def test_move_to_the_node_of_an_unfinished_undo_leaves_a_lasting_pin() -> None:
    sim = two_groups()
    machine, state = sim.world.machines[0], get_engine(sim, 0).state
    pins.begin_return(state.overrides, "web", A, now_s=state.unix_s(machine.now), held=False)
    plan = planner.pin_in_place(state, plan_on(sim, 0, Command(CommandVerb.MOVE, A, "web")), machine.now)
    assert not plan.refused
    machine.send_event(CommandReceived(1, plan, Actor(0)))
    sim.run(2)
    assert state.pinned_node("web") == A


def test_failed_undo_leaves_no_pin_on_a_colocated_group() -> None:
    config = build_cluster(2, 2)
    primary, dependent = (replace(group, prefer=config.nodes, failback=False) for group in config.groups)
    case = PlacementCase(0, replace(config, groups=(primary, replace(dependent, runs_with=(primary.name,)))))
    first, second = case.world.machines
    case.execute(Command(CommandVerb.MOVE, second.name, primary.name), first)
    first.agents[primary.name, primary.resources[-1].name] = AgentBehavior(failing=frozenset({"start"}))
    case.undo()
    assert set(case.locate().values()) == {second.name}
    assert first.engine is not None and not first.engine.state.pinned_node(dependent.name)


def test_temporary_pin_is_removed_although_a_third_node_hears_nobody() -> None:
    case = PlacementCase(0, replace(build_cluster(3), auto_failback=False))
    first, second, _ = case.world.machines
    (group,) = case.config.groups
    location = StateChange(SettingKind.LOCATION, group.name, Setting(second.name), Setting(first.name))
    case.world.network.heartbeats_cut |= {(case.config.links[0].device, source, 2) for source in (0, 1)}
    case.settle(3)
    case.execute(Command(CommandVerb.UNDO, restore=(location,)), first)
    assert case.locate() == {group.name: second.name}
    assert first.engine is not None and not first.engine.state.pinned_node(group.name)


def test_start_that_another_group_was_waiting_for_offers_no_undo() -> None:
    config = build_cluster(3, 2)
    first, second = config.groups
    case = PlacementCase(0, replace(config, groups=(first, replace(second, starts_after=(first.name,)))))
    machine = case.world.machines[0]

    def is_start_undoable() -> bool:
        assert machine.engine is not None
        plan = machine.engine.plan(machine.now, Command(CommandVerb.START, group=first.name))
        return bool(planner.record_changes(machine.engine.state, plan, machine.now))

    for group in (second, first):
        case.execute(Command(CommandVerb.STOP, group=group.name), machine)
    assert is_start_undoable()
    case.execute(Command(CommandVerb.START, group=second.name), machine)
    assert not is_start_undoable()


def test_undo_does_not_put_an_unreachable_node_in_standby() -> None:
    sim = two_groups()
    execute(sim, parse_command("standby node2"))
    execute(sim, parse_command("stop job"))
    undo = execute(sim, parse_command("online node2"))
    sim.world.machines[1].power_off()
    sim.run(2)
    assert plan_on(sim, 0, undo).refused == "no-two-way-heartbeat"


def test_undo_of_a_start_restores_a_suspension_that_an_operator_can_make_permanent() -> None:
    sim = two_groups()
    stop = Command(CommandVerb.STOP, group="web")
    execute(sim, replace(stop, procedure=Procedure.CLUSTER_STOP))
    execute(sim, execute(sim, Command(CommandVerb.START, group="web")))
    assert [step.code for step in plan_on(sim, 1, stop).steps] == ["plan-stop-kept"]
    execute(sim, stop, 1)
    assert plan_on(sim, 0, stop).refused == "already-stopped"
