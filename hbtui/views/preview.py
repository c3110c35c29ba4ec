"""Render the preview of a command or configuration change: its impact first, then the equivalent command."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from hbcore.api.client.public import format_expected_downtime
from hbcore.api.schema.actions import Action, ActionPlan, PlannedEffect
from hbcore.api.schema.changes import DraftResult
from hbcore.api.schema.status import GroupStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import pad
from hbtui.views import impact, validation
from hbtui.views.overview import get_resource_label
from hbtui.views.rows import Cell
from hbtui.views.wrap import wrap_runs

LABEL_WIDTH = 11
MAX_COMMAND_LINES = 3
MAX_CHANGED_LINES = 4
_DIFF_TONES = {"+": "ok", "-": "bad"}


def format_title(action: Action, model: impact.NameSource) -> str:
    """Return what an action does, such as "Move web to node2"."""
    node = model.short_name(action.node or "")
    group = model.display_names.get(action.group or "", action.group or "")
    verb = "fence-off" if action.confirm_off else action.verb
    if action.resource and action.resource != group:
        group = f"{group}/{action.resource}"
    subject = group or node or format_message("tui-whole-cluster")
    return format_message(f"tui-title-{verb}", node=node, group=group, subject=subject)


def format_undo_title(command: str) -> str:
    """Return the title for undoing the change that an hbctl command line made."""
    return format_message("tui-undo-command", command=command.removeprefix("hbctl "))


def _render_row(label: str, text: str, tone: str, width: int) -> list[Cell]:
    return wrap_runs(((pad(label, LABEL_WIDTH), "muted"), (text, tone)), width)


def omit_instance_stops(effects: Sequence[PlannedEffect], groups: Sequence[GroupStatus]) -> list[PlannedEffect]:
    """Return the effects without the stops of clone instances that leave others running. A demotion is kept."""
    stops = [e for e in effects if e.kind == "stop" and (e.message is None or e.message.code != "pcmk-effect-demote")]
    surviving = {
        group.name
        for group in groups
        if group.instances and set(group.nodes) - {effect.node for effect in stops if effect.subject == group.name}
    }
    return [effect for effect in effects if effect.subject not in surviving or effect not in stops]


def render_downtime(preview: ActionPlan | DraftResult, model: impact.NameSource, width: int) -> list[Cell]:
    """Return the expected downtime. A change without a forecast has no such line, since it cannot promise none."""
    kinds = {
        effect.kind for effect in omit_instance_stops(preview.effects, model.status.groups if model.status else ())
    }
    moves = [effect for effect in preview.effects if effect.kind == "move"]
    only_stops = "stop" in kinds and kinds.isdisjoint(("start", "move"))
    if only_stops and isinstance(preview, DraftResult) and preview.unconfirmed is None:  # an offered stop is temporary
        text = format_message("tui-downtime-removed" if preview.deletes else "tui-downtime-final")
    elif "stop" in kinds or (isinstance(preview, DraftResult) and preview.stops):
        is_final = isinstance(preview, ActionPlan) and "start" not in kinds
        text = format_message("tui-downtime-stopped" if is_final else "tui-downtime-unknown")
    elif any(move.outage_ms is None for move in moves):
        text = format_message("tui-downtime-unknown")
    elif moves:
        longest = max(moves, key=lambda move: move.outage_ms or 0.0)
        text = format_message("tui-downtime", time=format_expected_downtime(longest))
    elif isinstance(preview, ActionPlan) and "blocked" not in kinds:
        return _render_row(_("Downtime"), format_message("tui-downtime-none"), "text", width)
    else:
        return []
    return _render_row(_("Downtime"), text, "warn", width)


def render_steps(
    preview: ActionPlan | DraftResult,
    model: impact.NameSource,
    width: int,
    max_lines: int | None,
    get_mark: Callable[[PlannedEffect], tuple[str, str]],
) -> list[Cell]:
    """Return the planned steps in at most `max_lines` lines. `get_mark` returns the progress mark of an effect."""
    indent = LABEL_WIDTH - 2  # the mark takes two cells
    effects = preview.effects
    lines = list[Cell]()
    new_names = preview.display_names if isinstance(preview, DraftResult) else None
    if max_lines is not None and len(effects) > max_lines // 2:  # what does not fit should be the least important
        effects = sorted(effects, key=lambda effect: (effect.kind != "blocked", effect.kind in ("keep", "override")))
    for effect in effects:
        lines += impact.render_effect(effect, model, width - indent, get_mark(effect), new_names)
        if effect.kind == "move" and (max_lines is None or sum(other.kind == "move" for other in effects) == 1):
            lines += _render_move_order(effect, model, width - indent)
    for step in preview.steps if isinstance(preview, DraftResult) else ():
        lines += wrap_runs((("  ", "text"), (step.text, "text")), width - indent)
    if max_lines is not None and len(lines) > max_lines:
        more = format_message("tui-plan-more", lines=len(lines) - max_lines + 1)
        lines = [*lines[: max_lines - 1], ((f"  {more}", "muted"),)]
    return [((pad("" if index else _("Steps"), indent), "muted"), *line) for index, line in enumerate(lines)]


def _render_move_order(effect: PlannedEffect, model: impact.NameSource, width: int) -> list[Cell]:
    groups = model.status.groups if model.status else ()
    names = [
        get_resource_label(resource)
        for group in groups
        if group.name == effect.subject and not group.instances
        for resource in group.resources
    ]
    if len(names) < 2 or not effect.node or effect.to in (None, effect.node):
        return []
    text = format_message(
        "tui-move-order",
        stops=", ".join(reversed(names)),
        source=model.short_name(effect.node),
        starts=", ".join(names),
        destination=model.short_name(effect.to or ""),
    )
    return wrap_runs((("  ", "text"), (text, "muted")), width)


def render_warnings(messages: Sequence[tuple[str, str]], model: impact.NameSource, width: int) -> list[Cell]:
    """Return a labeled paragraph for each (text, tone)."""
    labels = {"bad": _("Error"), "warn": _("Warning")}
    return [
        line
        for text, tone in messages
        for line in _render_row(labels.get(tone, _("Note")), model.shorten_names(text), tone, width)
    ]


def list_warnings(preview: ActionPlan | DraftResult, model: impact.NameSource) -> list[tuple[str, str]]:
    if isinstance(preview, DraftResult):
        hazards = [] if preview.hazard is None else [(preview.hazard.message.text, "warn")]
        return [*hazards, *validation.list_messages(preview, {**model.display_names, **preview.display_names})]
    return [(warning.text, "warn") for warning in preview.warnings]


def render_settings(draft: DraftResult, arrow: str, width: int) -> list[Cell]:
    """Return a line for each setting whose effective value changes."""
    texts = [f"{item.key} {item.old or _('none')} {arrow} {item.new or _('none')}" for item in draft.settings]
    return [
        line
        for index, text in enumerate(texts)
        for line in _render_row("" if index else _("Settings"), text, "strong", width)
    ]


def render_changed_files(draft: DraftResult, width: int) -> list[Cell]:
    """Return the number of added and removed lines in each file."""
    summaries = [
        f"{name} +{sum(line[:1] == '+' for line in diff)} -{sum(line[:1] == '-' for line in diff)}"
        for name, diff in draft.files.items()
    ]
    return _render_row(_("Files"), ", ".join(summaries), "text", width) if summaries else []


def render_changed_lines(draft: DraftResult, width: int) -> list[Cell]:
    """Return the first changed lines of each part of a CIB. Unlike a file, it has no name that the user would know."""
    rows = [
        (f"{name}: ", f"{line[0]} {line[1:].strip()}")
        for name, diff in draft.files.items()
        for line in diff
        if line[:1] in _DIFF_TONES
    ]
    lines = [
        line
        for name, text in rows
        for line in wrap_runs(((name, "muted"), (text, _DIFF_TONES[text[0]])), width - LABEL_WIDTH)
    ]
    if len(lines) > MAX_CHANGED_LINES:
        more = format_message("tui-plan-more", lines=len(lines) - MAX_CHANGED_LINES + 1)
        lines = [*lines[: MAX_CHANGED_LINES - 1], ((more, "muted"),)]
    return [((pad("" if index else _("Changes"), LABEL_WIDTH), "muted"), *line) for index, line in enumerate(lines)]


def render_diff(files: Mapping[str, Sequence[str]]) -> list[Cell]:
    """Return the unified diff of each file under its name. The lines are not wrapped."""
    lines: list[Cell] = []
    for name, diff in files.items():
        lines += [(), ((name, "strong"),)]
        lines += [((text, _DIFF_TONES.get(text[:1], "muted")),) for text in diff if not text.startswith("@@")]
    return lines


def render_command(command: str, width: int, *, in_full: bool) -> list[Cell]:
    lines = wrap_runs((("$ ", "muted"), (command, "text")), width) if command else []
    if not in_full and len(lines) > MAX_COMMAND_LINES:
        more = format_message("tui-plan-more", lines=len(lines) - MAX_COMMAND_LINES + 1)
        return [*lines[: MAX_COMMAND_LINES - 1], ((f"  {more}", "muted"),)]
    return lines
