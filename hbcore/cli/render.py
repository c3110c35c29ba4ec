"""Format tables, plans and events as compact text for hbctl. `status_text` builds on this.

A state is always spelled out; color only reinforces it.
"""

from __future__ import annotations

import contextlib
import itertools
import os
from collections.abc import Iterable, Mapping, Sequence
from ipaddress import ip_address
from typing import TextIO

from hbcore.api.analysis.outages import format_expected_downtime
from hbcore.api.schema.actions import ActionPlan, PlannedEffect
from hbcore.api.schema.base import ActorInfo, Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import display_width, pad, wrap_text
from hbcore.messages.time_format import format_datetime
from hbcore.messages.time_format import format_duration as format_duration  # re-exported

MIN_COLLAPSED_ADDRESSES = 6  # this many consecutive addresses are collapsed into one line
_COLOR_CLASSES = {
    "good": ("32", {"online", "started", "up", "full", "ok", "self", "two-way", "address", "passing", "in-sync"}),
    "warn": (
        "33",
        {
            "standby",
            "maintenance",
            "joining",
            "late",
            "starting",
            "stopping",
            "two-node",
            "warning",
            "resyncing",
            "degraded",
            "disconnected",
        },
    ),
    "bad": (
        "31",
        {
            "offline",
            "unreachable",
            "unclean",
            "fencing",
            "failed",
            "failing",
            "blocked",
            "unknown",
            "down",
            "one-way",
            "none",
            "lost",
            "critical",
            "io-suspended",
            "split-brain",
        },
    ),
}
_STATE_COLORS = {state: color for color, states in _COLOR_CLASSES.values() for state in states}

Row = Sequence[str]


class StateLabel(str):
    """A table cell that holds a state or similar keyword. Unlike a name, it is translated for display."""

    __slots__ = ()


class Colorizer:
    """A callable that colors state names on a terminal, unless NO_COLOR is set or TERM is dumb."""

    def __init__(self, stream: TextIO) -> None:
        self.enabled = stream.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM", "dumb") != "dumb"

    def __call__(self, state: str, padded: str | None = None) -> str:
        """Return the state name wrapped in its ANSI color. If `padded` is given, that text is colored instead."""
        text = state if padded is None else padded
        color = _STATE_COLORS.get(state)
        return f"\x1b[{color}m{text}\x1b[0m" if self.enabled and color else text


def format_ms(value: float | None) -> str:
    """Format a duration in milliseconds, switching to larger units from one second. None becomes "-"."""
    if value is None:
        return "-"
    if 0 < value < 0.1:
        return "<0.1 ms"
    return f"{value:.1f} ms" if value < 1000 else format_duration(value / 1000)


def format_table(rows: Iterable[Row], colorize: Colorizer, indent: str = "  ") -> list[str]:
    """Align `rows` in columns and return the lines, without empty columns or trailing padding."""
    grid = [list(row) for row in rows]
    widths: list[int] = []
    for row in grid:
        for column, cell in enumerate(row):
            if column == len(widths):
                widths.append(0)
            widths[column] = max(widths[column], display_width(_translate_cell(cell)))
    lines = []
    for row in grid:
        last = max((column for column, cell in enumerate(row) if cell), default=0)
        columns = [(cell, widths[c] if c < last else 0) for c, cell in enumerate(row[: last + 1]) if widths[c]]
        cells = [colorize(cell, pad(_translate_cell(cell), cell_width)) for cell, cell_width in columns]
        lines.append(indent + "  ".join(cells))
    return lines


def format_titled_table(titles: Row, rows: Sequence[Row], colorize: Colorizer, indent: str = "") -> list[str]:
    """Return a line with the column titles, and one for each row.

    A column without any value is left out, and other empty cells are shown as "-", so that awk can split the lines.
    """
    used = [column for column in range(len(titles)) if not rows or any(row[column] for row in rows)]
    return format_table(([row[column] or "-" for column in used] for row in (titles, *rows)), colorize, indent)


def add_notes(table: Iterable[str], notes: Iterable[str | None]) -> list[str]:
    """Return the lines of a table, each followed by its note if it has one. Sentences do not belong in cells."""
    lines = []
    for line, note in zip(table, notes, strict=True):
        lines += [line, f"    {note}"] if note else [line]
    return lines


def _translate_cell(cell: str) -> str:
    return translate_state(cell) if isinstance(cell, StateLabel) else cell


def translate_state(state: str) -> str:
    """Translate a state name into the user's language."""
    return _(state)


def format_address_count(count: int) -> str:
    return format_message("show-addresses", count=count)


def format_range(names: Iterable[str]) -> str:
    first, *__, last = names
    return format_message("show-first-to-last", first=first, last=last)


def format_plan(plan: ActionPlan, colorize: Colorizer, display_names: Mapping[str, str] | None = None) -> list[str]:
    """Format an action's plan with its effects and warnings, or the reason why it is refused."""
    if plan.refusal is not None:
        return [format_message("show-refused", text=plan.refusal.text)]
    if plan.unchanged is not None:
        return [format_message("show-unchanged", text=plan.unchanged.text)]
    command = "hbctl undo" if plan.action == "undo" else plan.command  # an encoded ID means nothing to a reader
    lines = [
        format_message("show-plan", command=command or plan.action),
        *format_effects(plan.effects, colorize, display_names),
    ]
    if not plan.effects:
        lines.append("  " + format_message("show-nothing"))
    lines += [format_message("show-warning", text=warning.text) for warning in plan.warnings]
    return lines


def format_effects(
    effects: Sequence[PlannedEffect], colorize: Colorizer, display_names: Mapping[str, str] | None = None
) -> list[str]:
    """Format planned effects as a table, with each explanation below its row.

    Long runs of address stops are collapsed into one line.
    """
    entries: list[tuple[Row, Message | None]] = []
    for key, members in itertools.groupby(
        effects, lambda e: (e.kind, e.node, e.to) if _is_plain_address_stop(e, display_names or {}) else None
    ):
        batch = list(members)
        if key is None or len(batch) < MIN_COLLAPSED_ADDRESSES:
            entries += [(_build_effect_row(effect, display_names or {}), effect.message) for effect in batch]
        else:
            kind, __, location, outage = _build_effect_row(batch[0], {})
            names = format_range(effect.subject for effect in batch)
            entries.append(((kind, names, location, format_address_count(len(batch)), outage), None))
    table = iter(format_table([row for row, __ in entries if row], colorize))
    lines = []
    for row, reason in entries:
        if row:
            lines.append(next(table))
        if reason:
            indent = "    " if row else "  "
            lines.append(indent + reason.text)
    return lines


def _is_plain_address_stop(effect: PlannedEffect, display_names: Mapping[str, str]) -> bool:
    """True if the planned effect only stops an IP address resource, with no explanation to display."""
    subject = effect.subject if effect.group else effect.display_subject(display_names)
    with contextlib.suppress(ValueError):
        return effect.kind == "stop" and effect.message is None and bool(ip_address(subject))
    return False


def _build_effect_row(effect: PlannedEffect, display_names: Mapping[str, str]) -> Row:
    """Return the cells of an effect; none for a change of mode that its explanation describes in full."""
    if effect.kind == "mode" and effect.message is not None and effect.subject in effect.message.text:
        return ()
    nodes = (effect.node,) if effect.in_place_operation else (effect.node, effect.to)
    location = " -> ".join(name for name in nodes if name and name != effect.subject)
    downtime = format_expected_downtime(effect)
    outage = format_message("show-outage", time=downtime) if downtime else ""
    return (
        StateLabel(effect.in_place_operation or effect.kind),
        effect.display_subject(display_names),
        StateLabel(location) if effect.kind == "mode" else location,
        outage,
    )


def wrap_lines(lines: Iterable[str], max_width: int) -> list[str]:
    """Wrap lines wider than `max_width` terminal cells with a hanging indent. A width of 0 disables wrapping."""
    wrapped: list[str] = []
    for line in lines:
        indent = " " * (len(line) - len(line.lstrip()) + 4)
        wrapped += wrap_text(line, max_width, indent) if max_width and display_width(line) > max_width else [line]
    return wrapped


def format_event(event: ClusterEvent, node_width: int = 0) -> str:
    """Format an event as one line, with the node name padded to `node_width`."""
    mark = {"info": " ", "warning": "!", "error": "x"}[event.severity]
    return f"{format_datetime(event.at)} {mark} {event.node:<{node_width}}  {event.text}{format_actor(event.actor)}"


def format_actor(actor: ActorInfo | None) -> str:
    """Return a suffix that names the user who caused an event and their reason, or "" if there is no actor.

    The tool and the SSH client address are in parentheses, because the client reports them itself.
    """
    if actor is None:
        return ""
    user = actor.name or (f"uid {actor.uid}" if actor.uid is not None else "?")
    origin = ", ".join(part for part in (actor.tool, actor.ssh.partition(" ")[0]) if part)
    return (
        f"  {format_message('show-by', user=user)}{f' ({origin})' if origin else ''}"
        f"{f': {actor.reason}' if actor.reason else ''}"
    )
