"""Command plans and pending commands in two-node mode. test_commands.py checks that the plans come true.

The plans for each cluster state are compared with tests/data/plans.txt, which holds message codes, not text, and omits
plans that are the same as in the state "at home". To regenerate it, run the following and review `git diff`:

    python -m tests.unit.engine.operator.test_planner
"""

from __future__ import annotations

import pytest
from msgspec.structs import asdict

from hbcore.engine.operator.planner import MAX_PENDING_COMMANDS
from hbcore.engine.operator.postconditions import Unmet
from hbcore.model.commands import Command, CommandPlan, CommandVerb, PlanStep
from hbcore.model.config import SECOND
from hbcore.model.events import Actor, CommandReceived, GroupEnvironment, InterfacesRead
from hbcore.model.heartbeat import InterfaceInfo
from hbcore.model.override import CleanupOverride, MovedOverride, Override, OverrideBase, PinOverride, Tombstone
from tests.support.engine.plan_states import (
    STATES,
    A,
    B,
    plan_all_commands,
    run_commands,
    running_groups,
    sim_in_state,
    two_groups,
)
from tests.support.engine.two_nodes import NAMES, PING, TwoNodeSim
from tests.support.paths import ROOT

GOLDEN_FILE = ROOT / "tests/data/plans.txt"


def format_plan(sim: TwoNodeSim, plan: CommandPlan) -> list[str]:
    """Return every field of a plan as compact lines."""

    def format_args(pairs: tuple[tuple[str, str], ...]) -> str:
        return "".join(f" {name}={value}" for name, value in pairs)

    if plan.refused:
        assert (plan.steps, plan.overrides, plan.expected, plan.level) == ((), (), (), 0)
        return [f"refused {plan.refused}{format_args(plan.refused_args)}"]
    lines = []
    for step in plan.steps:
        outage = f" {step.outage_ns // 1_000_000} ms" if step.outage_ns >= 0 else ""
        route = f" {step.node}" + (f" > {step.to}" if step.to else "")
        lines.append(f"{step.kind} {step.subject}{route}{outage} {step.code}{format_args(step.args)}".rstrip())
    lines += [f"warns {code}{format_args(pairs)}" for code, pairs in plan.warnings]
    for override in plan.overrides:
        hours = f" for {(override.expires_s - now_s(sim)) / 3600:.1f} h" if override.expires_s else ""
        lines.append(f"{format_override(override)}{hours}")
    lines += [f"expects {group} on {node or 'none'}" for group, node in plan.expected]
    return [*lines, f"level {plan.level}"]


def format_override(override: Override) -> str:
    """Format an override's kind and subject, and those of its own fields that are set."""
    words = [override.kind.__name__, override.subject]
    if isinstance(override, Tombstone):
        return " ".join(["removes", *words])
    own = {name: value for name, value in asdict(override).items() if name not in OverrideBase.__struct_fields__}
    return " ".join(["sets", *words, *(f"{name}={value}" for name, value in own.items() if value)])


def now_s(sim: TwoNodeSim) -> int:
    engine = sim.nodes[1].engine or sim.nodes[0].engine
    assert engine is not None
    return engine.state.unix_s(sim.world.machines[1].now)


def format_state_plans(state: str) -> str:
    """Format the plans of each running node in `state`, omitting those that are the same in the state "at home"."""
    lines = []
    baseline, sim = sim_in_state("at home"), sim_in_state(state)
    for number in [n for n in (0, 1) if sim.nodes[n].engine is not None]:
        lines.append(f"== {state}, asked on {NAMES[number]}")
        baseline_plans = {
            text: format_plan(baseline, plan) for text, plan in plan_all_commands(baseline, number).items()
        }
        for text, plan in plan_all_commands(sim, number).items():
            if state == "at home" or format_plan(sim, plan) != baseline_plans[text]:
                lines += [text, *(f"    {line}" for line in format_plan(sim, plan))]
        lines.append("")
    return "\n".join(lines)


@pytest.mark.parametrize("state", STATES)
def test_plans_match_the_golden_file(state: str) -> None:
    text = format_state_plans(state)
    assert text in GOLDEN_FILE.read_text(), text


def test_failed_command_reports_its_unmet_condition_and_old_commands_are_evicted() -> None:
    sim = two_groups()
    sim.nodes[1].fails = {"start httpd"}
    sim.command(0, "group-move", B, "web")
    sim.run(1)
    engine = sim.nodes[0].engine
    assert engine is not None
    (pending,) = engine.pending_commands.values()
    assert pending.unmet == [Unmet("start-failed-on-node", (("group", "web"), ("node", B)), final=True)]
    assert not pending.done_ns
    sim.nodes[1].fails = set()
    machine = sim.world.machines[0]
    for number in range(2 * MAX_PENDING_COMMANDS):
        verb = "group-start" if number % 2 else "group-stop"
        plan = engine.plan(machine.now, Command(CommandVerb(verb), "", "job"))
        engine.step(machine.now, CommandReceived(number, plan, Actor(7)))
        assert not plan.refused and len(engine.pending_commands) <= MAX_PENDING_COMMANDS
    assert set(engine.pending_commands) >= {2 * MAX_PENDING_COMMANDS - 1} and 0 not in engine.pending_commands
    last = engine.pending_commands[2 * MAX_PENDING_COMMANDS - 1]
    assert last.plan.expected == (("job", B),) and last.started_ns == machine.now


@pytest.mark.parametrize(
    ("asked", "order", "group", "there", "missing"),
    [
        (0, ("group-move", "", "web"), "web", {1}, "not-started-on-node"),
        (1, ("group-move", "", "web"), "web", {1}, "not-started-on-node"),
        (0, ("group-stop", "", "web"), "web", set(), "not-stopped-yet"),
        (1, ("group-stop", "", "web"), "web", set(), "not-stopped-yet"),
        (0, ("group-stop", "", "job"), "job", set(), "not-stopped-yet"),
    ],
)
def test_command_completes_soon_after_it_takes_effect(
    asked: int, order: tuple[str, ...], group: str, there: set[int], missing: str
) -> None:
    sim = two_groups()
    engine = sim.nodes[asked].engine
    assert engine is not None
    sim.command(asked, *order)
    sim.run(0.003)
    (pending,) = engine.pending_commands.values()
    assert missing in [unmet.code for unmet in pending.unmet]
    effective_ns = 0
    while not pending.done_ns and sim.now < pending.started_ns + 5 * SECOND:
        if effective_ns == 0 and {n for n, groups in enumerate(running_groups(sim)) if group in groups} == there:
            effective_ns = sim.now
        sim.run(0.001)
    assert 0 < effective_ns <= pending.done_ns < effective_ns + SECOND // 2 and not pending.unmet


def test_only_the_fence_command_confirms_a_lost_peer_as_off() -> None:
    sim = sim_in_state("node1 off")
    engine = sim.nodes[1].engine
    assert engine is not None and engine.state.peer.confirmation is None
    for command, fenced in (
        (("group-stop", "", "job"), False),
        (("group-start", "", "job"), False),
        (("fence", A), True),
    ):
        assert not sim.command(1, *command).refused
        sim.run(0.1)
        assert bool(engine.state.peer.confirmation) is fenced
    logged = [(event.code, event.about) for event in sim.nodes[1].log_events if event.code.startswith("asked-")]
    assert logged == [("asked-group-stop", "job"), ("asked-group-start", "job"), ("asked-fence", A)]


def test_scoped_standby_only_pins_the_groups_in_scope() -> None:
    sim = two_groups()
    sim.command(0, "standby", A, "", "local")
    sim.run(3)
    engine = sim.nodes[0].engine
    assert engine is not None
    assert [(r.subject, r.content) for r in engine.state.overrides.all() if r.kind is PinOverride] == [("web", (B,))]


def test_stop_completes_if_the_owner_dies_before_confirming_it() -> None:
    sim = two_groups()
    sim.command(1, "group-stop", "", "web")
    sim.power_off(0)
    sim.run(12)  # until a probe has found the address free
    engine = sim.nodes[1].engine
    assert engine is not None
    (pending,) = engine.pending_commands.values()
    assert pending.plan.expected == (("web", ""),) and pending.done_ns and not pending.unmet


def test_cleanup_plan_reports_the_blocker_that_remains() -> None:
    sim = sim_in_state("web fails on node1")
    machine = sim.world.machines[0]
    environments = [
        GroupEnvironment(name, "eth0", machine.base_ip, PING, "script-missing-here") for name in ("web", "job")
    ]
    machine.send_event(InterfacesRead((InterfaceInfo(machine.mac, machine.base_ip),), tuple(environments)))
    assert machine.engine is not None
    plan = machine.engine.plan(machine.now, Command(CommandVerb.CLEANUP, "", "web"))
    assert [(step.kind, step.code) for step in plan.steps][-1] == ("blocked", "script-missing-here")
    assert not plan.expected


def test_online_plan_expects_all_preferred_groups_to_return() -> None:
    sim = two_groups(preferred=A)
    run_commands(("standby", A))(sim)
    assert running_groups(sim) == (set(), {"web", "job"})
    assert sim.command(0, "online", A).expected == (("web", A), ("job", A))


@pytest.mark.parametrize("what", ["plan-failures-cleared", "plan-failback-resumed"])
def test_cleanup_plan_without_a_move_lists_what_it_resets(what: str) -> None:
    sim = two_groups()
    engine = sim.nodes[0].engine
    assert engine is not None
    group = engine.state.groups["web"]
    if what == "plan-failures-cleared":
        group.lifecycle.resources[0].failures = 1
    else:
        group.failback.manual = True
    plan = engine.plan(sim.world.machines[0].now, Command(CommandVerb.CLEANUP, "", "web"))
    assert plan.steps == (PlanStep("override", "web", A, "", -1, what),)


def test_cleanup_resets_failure_and_stop_failure_counts() -> None:
    sim = sim_in_state("web fails on node1")
    engine = sim.nodes[0].engine
    assert engine is not None
    resources = engine.state.groups["web"].lifecycle.resources
    resources[-1].failures = resources[-1].stop_failures = 2
    sim.command(0, "cleanup", "", "web")
    assert [(m.failures, m.stop_failures) for m in resources] == [(0, 0)] * len(resources)


def test_cleanup_resets_failures_on_both_nodes_and_keeps_the_pin() -> None:
    sim = two_groups()
    run_commands(("group-move", "", "web"))(sim)
    engines = [machine.engine for machine in sim.world.machines]
    assert all(engines)
    groups = [engine.state.groups["web"] for engine in engines if engine]
    for group in groups:
        group.lifecycle.resources[-1].failures = 3
    assert not sim.command(0, "cleanup", "", "web").refused
    sim.run(3)
    assert [group.lifecycle.resources[-1].failures for group in groups] == [0, 0]
    assert running_groups(sim) == (set(), {"web", "job"})
    assert [
        (type(override), override.content)
        for override in engines[1].state.overrides.all()  # type: ignore[union-attr]
        if override.subject == "web"
    ] == [
        (CleanupOverride, CleanupOverride("web").content),
        (MovedOverride, ("1",)),
        (PinOverride, (B,)),
    ]


def test_move_records_the_user_reason_and_expiry_in_its_pin() -> None:
    sim = two_groups()
    engine = sim.nodes[0].engine
    assert engine is not None
    now = sim.world.machines[0].now
    command = Command(CommandVerb("group-move"), B, "web", duration_s=7200)
    actor = Actor(1000, name="", reason="a test")
    plan = engine.plan(now, command)
    assert plan.expected == (("web", B),) and engine.step(now, CommandReceived(1, plan, actor))
    (override,) = [r for r in engine.state.overrides.all() if isinstance(r, PinOverride)]
    assert (override.subject, override.node, override.by, override.reason) == ("web", B, "1000", "a test")
    assert override.expires_s - engine.state.unix_s(now) == 7200
    assert engine.plan(now, Command(CommandVerb("online"), B)).refused == "not-standby" and list(
        engine.pending_commands
    ) == [1]


if __name__ == "__main__":
    GOLDEN_FILE.write_text("\n".join(map(format_state_plans, STATES)))
