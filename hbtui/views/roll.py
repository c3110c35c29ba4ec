"""Render the plan and the progress of a roll."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hbcore.api.client.public import (
    NodeProgress,
    RollProgress,
    describe_outcome,
    describe_turn,
    describe_work,
    format_expected_downtime,
)
from hbcore.api.requests.roll import RollLogEntry, RollPlan, RollRecord, RollTurn
from hbcore.api.schema.status import RollStep
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_datetime, format_time
from hbtui.views import formatting
from hbtui.views.glyphs import Glyphs, StatusTone
from hbtui.views.impact import NameSource
from hbtui.views.rows import Cell, Column, Row, cell

MAX_GROUP_NAMES = 4
_STATE_TONES: dict[str, StatusTone] = {"running": "busy", "stopped": "bad", "done": "ok", "abandoned": "warn"}


def build_columns(names: Sequence[str], *, is_live: bool) -> tuple[Column, ...]:
    node = Column("NODE", max([6, *map(len, names)]) + 3)
    if is_live:
        return node, Column("STEP", 18), Column("FOR", 6, align_right=True), Column("GROUPS", 0)
    return node, Column("LONGEST DOWNTIME", 18), Column("GROUPS", 0)


def list_steps(plan: RollPlan) -> list[RollStep]:
    """Return the steps of each turn."""
    work: dict[RollStep, object] = {"running": plan.options.run, "rebooting": plan.options.reboot}
    return ["checking", "evacuating", *(step for step in work if work[step]), "joining", "returning"]


def render_plan_row(number: int, turn: RollTurn, names: NameSource, glyphs: Glyphs) -> Row:
    cells = (
        _render_name(number, names.short_name(turn.node)),
        _render_downtime(turn),
        _render_groups(turn, names, glyphs),
    )
    return Row(f"turn:{turn.node}", cells)


def render_progress_row(
    number: int, node: NodeProgress, progress: RollProgress, names: NameSource, glyphs: Glyphs, now: float
) -> Row:
    """Return the row of a node. `now` is the cluster's Unix time."""
    is_working = progress.is_active and node.step not in ("waiting", "done") and not node.has_failed
    elapsed = formatting.format_duration(max(0.0, now - node.since)) if is_working and node.since else ""
    step = _render_step(node, list_steps(progress.record.plan), glyphs, is_working=is_working)
    # The summary has the reason for a failure.
    note = (
        cell(node.note.text, "warn") if node.note and not node.has_failed else _render_groups(node.turn, names, glyphs)
    )
    name = _render_name(number, names.short_name(node.turn.node))
    return Row(f"turn:{node.turn.node}", (name, step, cell(elapsed, "muted"), note))


def _render_downtime(turn: RollTurn) -> Cell:
    moves = [*turn.placed, *turn.moves]
    if turn.manual:
        return cell(format_message("roll-tui-whole-turn"), "warn")
    if not moves:
        return cell("-", "muted")
    if any(move.outage_ms is None for move in moves):
        return cell(_("unknown"), "muted")
    return cell(format_expected_downtime(max(moves, key=lambda move: move.outage_ms or 0.0)))


def _render_name(number: int, name: str) -> Cell:
    return (f"{number:<3}", "muted"), (name, "strong")


def _render_step(node: NodeProgress, steps: Sequence[RollStep], glyphs: Glyphs, *, is_working: bool) -> Cell:
    label = format_message(f"roll-label-{node.step or 'unknown'}")
    if node.step == "done":
        return cell(f"{glyphs.ok} {label}", "ok")
    if node.step == "waiting":
        return cell(f"{glyphs.dot} {label}", "muted")
    count = f" {steps.index(node.step) + 1}/{len(steps)}" if node.step in steps else ""
    if node.has_failed:
        return (f"{glyphs.bad} {label}", "bad"), (count, "muted")
    if node.step is None:
        return cell(f"{glyphs.unknown} {label}", "warn")
    mark = (f"{glyphs.busy} {label}", "busy") if is_working else (f"{glyphs.pause} {label}", "warn")
    return mark, (count, "muted")


def _render_groups(turn: RollTurn, names: NameSource, glyphs: Glyphs) -> Cell:
    """Summarize a turn in one line. The groups that are down come first."""
    titles = names.display_names
    runs = []
    if down := [titles.get(name, name) for name in (*turn.manual, *turn.dependents)]:
        text = format_message("roll-tui-down", groups=formatting.format_groups(down, MAX_GROUP_NAMES))
        runs.append((f"{text}   ", "warn"))
    moves = [*turn.placed, *turn.moves]
    for target in dict.fromkeys(move.to or "" for move in moves):
        moving = [titles.get(move.subject, move.subject) for move in moves if move.to == target]
        runs.append((formatting.format_groups(moving, MAX_GROUP_NAMES), "text"))
        runs.append((f" {glyphs.arrow} {names.short_name(target)}   ", "muted"))
    return tuple(runs) or cell(describe_turn(turn, titles)[0].text, "muted")


def render_turn(turn: RollTurn, groups: Mapping[str, str]) -> list[Cell]:
    return [
        cell(line.text, "warn" if line.code.startswith("roll-stop-") else "text")
        for line in describe_turn(turn, groups)
    ]


def render_summary(progress: RollProgress, glyphs: Glyphs) -> list[Cell]:
    """Return the state of a roll, what it does, and what it has left behind."""
    record = progress.record
    tone = _STATE_TONES[progress.state]
    outcome = describe_outcome(progress)
    text = format_message("roll-tui-stopped", reason=outcome.coded) if progress.failure else outcome.text
    options = record.plan.options
    reboot = format_message("roll-tui-then-reboot") if options.reboot else ""
    work = (("$ ", "muted"), (options.shown_command, "text"), (f"  {reboot}", "muted"))
    return [
        cell(f"{glyphs[tone]} {text}", tone),
        *(cell(f"{glyphs.warn} {message.text}", "warn") for message in progress.leftovers),
        work if options.run else cell(f"  {describe_work(record.plan).text}"),
    ]


def format_title(record: RollRecord) -> str:
    started = format_message("roll-tui-started", time=format_datetime(record.started_at), user=record.by or "root")
    return f"{started}: {record.reason}" if record.reason else started


def render_last_roll(progress: RollProgress, glyphs: Glyphs) -> Cell:
    tone = _STATE_TONES[progress.state]
    started = format_datetime(progress.record.started_at)
    text = format_message("roll-tui-last", time=started, outcome=describe_outcome(progress).coded)
    return (f"{glyphs[tone]} ", tone), (text, "muted")


def render_entry(entry: RollLogEntry, glyphs: Glyphs) -> Cell:
    at = (f"{format_time(entry.at)} ", "muted")
    if entry.message is None:
        return at, (f"{glyphs.bar} ", "muted"), (entry.output, "text")
    code = entry.message.code
    if code.startswith("roll-step-"):
        return at, (entry.message.text, "ok" if code == "roll-step-done" else "strong")
    tones = {
        "roll-action": "muted",
        "roll-returning-groups": "muted",
        "roll-waiting": "warn",
        "roll-output-cut": "warn",
    }
    return at, (entry.message.text, tones.get(code, "bad"))
