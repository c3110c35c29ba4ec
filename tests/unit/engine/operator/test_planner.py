"""What an operator is shown before an order, in every state of two nodes that matters (test_commands.py: it
comes true).

    python -m tests.unit.engine.operator.test_planner

rewrites tests/data/plans.txt; review `git diff` before you commit it.

In that file an answer that is the same as at home is left out. Must not know sentences.
"""

from __future__ import annotations

import pytest

from hbcore.engine.operator.overrides import PIN_DURATION_S
from hbcore.engine.operator.planner import MAX_PENDING_COMMANDS
from hbcore.engine.operator.postconditions import Unmet
from hbcore.model.commands import Command, CommandPlan, CommandVerb, PlanStep
from hbcore.model.config import SECOND
from hbcore.model.events import Actor, CommandReceived, GroupEnvironment, InterfacesRead
from hbcore.model.heartbeat import InterfaceInfo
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

FILE = ROOT / "tests/data/plans.txt"


def shown(duo: TwoNodeSim, plan: CommandPlan) -> list[str]:
    """All of a plan, in short."""

    def args(pairs: tuple[tuple[str, str], ...]) -> str:
        return "".join(f" {name}={value}" for name, value in pairs)

    if plan.refused:
        assert (plan.steps, plan.overrides, plan.expected, plan.level, plan.undo) == ((), (), (), 0, "")
        return [f"refused {plan.refused}{args(plan.refused_args)}"]
    lines = []
    for line in plan.steps:
        ms = f" {line.outage_ns // 1_000_000} ms" if line.outage_ns >= 0 else ""
        way = f" {line.node}" + (f" > {line.to}" if line.to else "")
        lines.append(f"{line.kind} {line.subject}{way}{ms} {line.code}{args(line.args)}".rstrip())
    lines += [f"warns {code}{args(pairs)}" for code, pairs in plan.warnings]
    for kind, subject, value, expires_s in plan.overrides:
        hours = f" for {(expires_s - now_s(duo)) / 3600:.1f} h" if expires_s else ""
        lines.append(f"sets {kind} {subject} '{value}'{hours}")
    lines += [f"expects {group} on {node or 'none'}" for group, node in plan.expected]
    return [*lines, f"level {plan.level}" + (f", undo: {plan.undo}" if plan.undo else "")]


def now_s(duo: TwoNodeSim) -> int:
    engine = duo.nodes[1].engine or duo.nodes[0].engine
    assert engine is not None
    return engine.state.unix_s(duo.world.machines[1].now)


def told(state: str) -> str:
    """Of each node that runs: what it answers, but what it answers at home as well."""
    out = []
    home, duo = sim_in_state("at home"), sim_in_state(state)
    for number in [n for n in (0, 1) if duo.nodes[n].engine is not None]:
        out.append(f"== {state}, asked on {NAMES[number]}")
        known = {text: shown(home, plan) for text, plan in plan_all_commands(home, number).items()}
        for text, plan in plan_all_commands(duo, number).items():
            if state == "at home" or shown(duo, plan) != known[text]:
                out += [text, *(f"    {line}" for line in shown(duo, plan))]
        out.append("")
    return "\n".join(out)


@pytest.mark.parametrize("state", STATES)
def test_a_plan_is_shown_as_it_was_read(state: str) -> None:
    text = told(state)
    assert text in FILE.read_text(), text


def test_an_order_that_cannot_be_met_says_what_is_missing_and_old_tickets_are_forgotten() -> None:
    duo = two_groups()
    duo.nodes[1].fails = {"start httpd"}
    duo.command(0, "group-move", B, "web")
    duo.run(1)
    engine = duo.nodes[0].engine
    assert engine is not None
    (ticket,) = engine.pending_commands.values()
    assert ticket.unmet == [Unmet("failed-there", (("group", "web"), ("node", B)), final=True)]
    assert not ticket.done_ns
    duo.nodes[1].fails = set()
    machine = duo.world.machines[0]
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
        (0, ("group-move", "", "web"), "web", {1}, "not-there-yet"),
        (1, ("group-move", "", "web"), "web", {1}, "not-there-yet"),
        (0, ("group-stop", "", "web"), "web", set(), "not-stopped-yet"),
        (1, ("group-stop", "", "web"), "web", set(), "not-stopped-yet"),
        (0, ("group-stop", "", "job"), "job", set(), "not-stopped-yet"),
    ],
)
def test_an_order_is_done_when_it_is_so(
    asked: int, order: tuple[str, ...], group: str, there: set[int], missing: str
) -> None:
    duo = two_groups()
    engine = duo.nodes[asked].engine
    assert engine is not None
    duo.command(asked, *order)
    duo.run(0.003)
    (ticket,) = engine.pending_commands.values()
    assert missing in [unmet.code for unmet in ticket.unmet]
    so_ns = 0
    while not ticket.done_ns and duo.now < ticket.started_ns + 5 * SECOND:
        if so_ns == 0 and {n for n, groups in enumerate(running_groups(duo)) if group in groups} == there:
            so_ns = duo.now
        duo.run(0.001)
    assert 0 < so_ns <= ticket.done_ns < so_ns + SECOND // 2 and not ticket.unmet


def test_the_word_that_a_node_is_off_is_kept_for_the_life_that_was_lost() -> None:
    duo = sim_in_state("node1 off")
    engine = duo.nodes[1].engine
    assert engine is not None and not engine.state.peer.fenced
    for order, fenced in (
        (("group-stop", "", "job"), False),
        (("group-start", "", "job"), False),
        (("fence", A), True),
    ):
        assert not duo.command(1, *order).refused
        duo.run(0.1)
        assert engine.state.peer.fenced is fenced
    about = [(note.code, note.about) for note in duo.nodes[1].log_events if note.code.startswith("asked-")]
    assert about == [("asked-group-stop", "job"), ("asked-group-start", "job"), ("asked-fence", A)]


def test_an_order_with_a_scope_does_that_and_no_more() -> None:
    duo = two_groups()
    duo.command(0, "standby", A, "", "local")
    duo.run(3)
    engine = duo.nodes[0].engine
    assert engine is not None
    assert [(r.kind, r.subject, r.value) for r in engine.state.overrides.all()] == [("pin", "web", B)]


def test_nobody_waits_for_the_word_of_a_node_that_died_before_it_stopped() -> None:
    duo = two_groups()
    duo.command(1, "group-stop", "", "web")
    duo.power_off(0)
    duo.run(12)  # until a probe has found the address free
    engine = duo.nodes[1].engine
    assert engine is not None
    (ticket,) = engine.pending_commands.values()
    assert ticket.plan.expected == (("web", ""),) and ticket.done_ns and not ticket.unmet


def test_what_is_forgotten_or_lifted_does_not_hide_what_is_in_the_way_behind_it() -> None:
    duo = sim_in_state("web fails on node1")
    machine = duo.world.machines[0]
    told = [GroupEnvironment(name, "eth0", machine.base_ip, PING, "script-missing-here") for name in ("web", "job")]
    machine.send_event(InterfacesRead((InterfaceInfo(machine.mac, machine.base_ip),), tuple(told)))
    assert machine.engine is not None
    plan = machine.engine.plan(machine.now, Command(CommandVerb("group-clear"), "", "web"))
    assert [(line.kind, line.code) for line in plan.steps][-1] == ("blocked", "script-missing-here")
    assert not plan.expected


def test_all_groups_of_who_comes_back_from_standby_are_expected_there() -> None:
    duo = two_groups(preferred=A)
    run_commands(("standby", A))(duo)
    assert running_groups(duo) == (set(), {"web", "job"})
    assert duo.command(0, "online", A).expected == (("web", A), ("job", A))


@pytest.mark.parametrize("what", ["failures-go", "failback-again"])
def test_a_clear_says_what_it_forgets_where_that_is_all(what: str) -> None:
    duo = two_groups()
    engine = duo.nodes[0].engine
    assert engine is not None
    group = engine.state.groups["web"]
    if what == "failures-go":
        group.lifecycle.resources[0].failures = 1
    else:
        group.failback.manual = True
    plan = engine.plan(duo.world.machines[0].now, Command(CommandVerb("group-clear"), "", "web"))
    assert plan.steps == (PlanStep("rule", "web", A, "", -1, what),)


def test_a_clear_forgets_failures_and_tries_alike() -> None:
    duo = sim_in_state("web fails on node1")
    engine = duo.nodes[0].engine
    assert engine is not None
    members = engine.state.groups["web"].lifecycle.resources
    members[-1].failures = members[-1].stop_failures = 2
    duo.command(0, "group-clear", "", "web")
    assert [(m.failures, m.stop_failures) for m in members] == [(0, 0)] * len(members)


def test_a_cleanup_forgets_on_both_nodes_and_leaves_the_group_where_it_was_moved() -> None:
    duo = two_groups()
    run_commands(("group-move", "", "web"))(duo)
    engines = [machine.engine for machine in duo.world.machines]
    assert all(engines)
    groups = [engine.state.groups["web"] for engine in engines if engine]
    for group in groups:
        group.lifecycle.resources[-1].failures = 3
    assert not duo.command(0, "cleanup", "", "web").refused
    duo.run(3)
    assert [group.lifecycle.resources[-1].failures for group in groups] == [0, 0]
    assert running_groups(duo) == (set(), {"web", "job"})
    assert [(rule.kind, rule.value) for rule in engines[1].state.overrides.all() if rule.subject == "web"] == [  # type: ignore[union-attr]
        ("clear", "cleared"), ("pin", B),
    ]  # fmt: skip


def test_an_order_writes_who_gave_it_and_for_how_long() -> None:
    duo = two_groups()
    engine = duo.nodes[0].engine
    assert engine is not None
    now = duo.world.machines[0].now
    order = Command(CommandVerb("group-move"), B, "web")
    actor = Actor(1000, name="", reason="a test")
    plan = engine.plan(now, order)
    assert plan.expected == (("web", B),) and engine.step(now, CommandReceived(1, plan, actor))
    (rule,) = [r for r in engine.state.overrides.all() if r.kind == "pin" and r.value]
    assert (rule.subject, rule.value, rule.by, rule.reason) == ("web", B, "1000", "a test")
    assert rule.expires_s - engine.state.unix_s(now) == PIN_DURATION_S == 8 * 3600
    assert engine.plan(now, Command(CommandVerb("online"), B)).refused == "not-standby" and list(
        engine.pending_commands
    ) == [1]


if __name__ == "__main__":
    FILE.write_text("\n".join(map(told, STATES)))
