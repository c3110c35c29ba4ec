"""Format statuses, plans, events and diffs as compact text for hbctl.

A state is always spelled out; color only reinforces it. Ages are computed from the reporting node's clock, so they are
correct even if the local clock is wrong.
"""

from __future__ import annotations

import contextlib
import itertools
import os
from collections.abc import Iterable, Mapping, Sequence
from ipaddress import ip_address
from typing import TextIO

from hbcore.api.analysis.health import MAX_STATUS_AGE_S, evaluate_health
from hbcore.api.analysis.split_brain_advice import find_acknowledgment, format_acknowledgment
from hbcore.api.schema import (
    ActionPlan,
    ActorInfo,
    Alarm,
    ClusterEvent,
    ClusterStatus,
    GroupStatus,
    Message,
    PlannedEffect,
    ResourceStatus,
)
from hbcore.messages import format_exclusivity, format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import display_width, pad, wrap_text
from hbcore.messages.time_format import format_datetime, format_iso_datetime, format_time
from hbcore.messages.time_format import format_duration as format_duration  # re-exported

MIN_COLLAPSED_ADDRESSES = 6  # this many consecutive addresses are collapsed into one line
_COLOR_CLASSES = {
    "good": ("32", {"online", "started", "up", "full", "ok", "self", "two-way", "address", "passing"}),
    "warn": ("33", {"standby", "maintenance", "joining", "late", "starting", "stopping", "two-node", "warning"}),
    "bad": (
        "31",
        {
            "offline",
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


def _add_notes(table: Iterable[str], notes: Iterable[str | None]) -> list[str]:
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


def format_status(status: ClusterStatus, colorize: Colorizer, age_s: float | None) -> list[str]:
    """Return the lines of `hbctl status`.

    Args:
        status: The status to show.
        colorize: Colors the state names.
        age_s: The age of the status, or None if it comes from a host with another clock. The header then shows its
            timestamp instead.
    """
    age = format_message("show-age", age=format_duration(age_s)) if age_s is not None else format_time(status.at)
    lines = [
        format_message("show-cluster", cluster=status.cluster, node=status.node, age=age, software=status.software)
    ]
    lines += _format_health(status, colorize, age_s)
    quorum, level = status.quorum, status.protection.level
    lines.append(
        format_message(
            "show-quorum", votes=quorum.votes, expected=quorum.expected, level=format_message(f"level-{level}")
        )
    )
    if status.pending:
        lines.append(format_message("show-pending", count=status.pending))
    names = status.display_names
    alarms = [
        (
            StateLabel(a.severity),
            format_duration(status.at - a.since),
            names.get(a.subject, a.subject),
            a.text,
            _format_ack(a, status),
        )
        for a in status.all_alarms
    ]
    lines += _format_section("show-alarms", format_table(alarms, colorize))
    nodes = [
        (
            n.name,
            StateLabel(n.state),
            StateLabel(n.contact),
            _format_connectivity(n.connectivity),
            _format_failures(n.failures),
        )
        for n in status.nodes
    ]
    lines += _format_section(
        "show-nodes", _add_notes(format_table(nodes, colorize), (_format_reasons(n.reasons) for n in status.nodes))
    )
    links = [
        (
            link.name,
            link.media,
            link.peer,
            StateLabel(link.state),
            format_ms(link.rtt_ms),
            _format_heartbeat_age(link.age_ms),
        )
        for link in status.links
    ]
    lines += _format_section(
        "show-links", _add_notes(format_table(links, colorize), (link.reason for link in status.links))
    )
    lines += _format_section(
        "show-pings", format_table([(p.name, StateLabel(p.state), format_ms(p.rtt_ms)) for p in status.pings], colorize)
    )
    fence_devices = [(p.node, p.agent, _format_last_check(p.checked_at, status)) for p in status.fence_devices]
    lines += _format_section(
        "show-fence-devices", _add_notes(format_table(fence_devices, colorize), (p.error for p in status.fence_devices))
    )
    lines += _format_section("show-groups", _format_groups(status, colorize))
    lines += _format_section("show-checks", _format_checks(status, colorize))
    overrides = [
        (
            names.get(r.group, r.group),
            StateLabel(r.kind),
            r.node,
            format_message("show-by", user=r.by) if r.by else "",
            _format_expiry(r.expires),
            r.reason,
        )
        for r in status.location_overrides
    ]
    lines += _format_section(
        "show-overrides", format_table([[cell or "" for cell in row] for row in overrides], colorize)
    )
    defaults = [
        (
            v.option,
            v.value,
            format_message("show-profile", name=v.profile) if v.profile else "",
            format_message("show-heartbeat-default", value=v.heartbeat_default) if v.heartbeat_default else "",
        )
        for v in status.settings
        if v.source == "default"
    ]
    lines += _format_section(
        "show-gaps", format_table([(gap.code, gap.text) for gap in status.protection.gaps], colorize)
    )
    lines += _format_section("show-defaults", format_table(defaults, colorize))
    return lines


def _format_health(status: ClusterStatus, colorize: Colorizer, age_s: float | None) -> list[str]:
    """Return the health state, and the problems that are not listed as alarms."""
    result = evaluate_health(status, stale=age_s is not None and age_s > MAX_STATUS_AGE_S)
    alarms = {alarm.text for alarm in status.all_alarms}
    notes = [problem.text for problem in result.problems if problem.text not in alarms]
    if result.manual_failover:
        notes.append(format_message("health-manual", groups=", ".join(result.manual_failover)))
    state = colorize(result.state, format_message(f"tui-health-{result.state}"))
    return [format_message("show-health", state=state), *(f"  {note}" for note in notes)]


def _format_ack(alarm: Alarm, status: ClusterStatus) -> str:
    ack = find_acknowledgment(alarm, [status])
    return format_acknowledgment(ack) if ack is not None else ""


def _format_section(code: str, lines: list[str]) -> list[str]:
    """Return `lines` under the heading with the message code `code`, or nothing if there are no lines."""
    return [format_message(code), *lines] if lines else []


def _format_groups(status: ClusterStatus, colorize: Colorizer) -> list[str]:
    """Format each group followed by its resources, with the columns aligned across all groups."""
    headers = format_table([_build_group_row(group, status) for group in status.groups], colorize)
    alarms = [alarm.text for alarm in status.alarms]
    rows = [_build_resource_rows(group.resources, status) for group in status.groups]
    resource_lines = iter(format_table(itertools.chain(*rows), colorize, "    "))
    lines = []
    for header, group, group_rows in zip(headers, status.groups, rows, strict=True):
        lines += [header, *itertools.islice(resource_lines, len(group_rows))]
        stop_explained = any("stopped-by-operator" in reason.code for reason in group.reasons)
        notes = (
            [format_message("show-stopped-by-operator")]
            if group.target_state == "stopped" and not stop_explained
            else []
        )
        notes += [format_message("show-why", text=reason.text) for reason in group.reasons if reason.text not in alarms]
        notes += [f"{item.name}: {_format_reasons(item.reasons)}" for item in group.resources if item.reasons]
        if group.exclusive_reason is not None:
            exclusivity = format_exclusivity(group.exclusive)
            notes.append(format_message("show-exclusivity", exclusivity=exclusivity, text=group.exclusive_reason.text))
        # Cluster-wide protection gaps have their own section.
        notes += [
            format_message("show-gap", code=gap.code, text=gap.text)
            for gap in group.protection.gaps
            if gap not in status.protection.gaps
        ]
        lines += [f"    {note}" for note in notes]
    return lines


def _format_checks(status: ClusterStatus, colorize: Colorizer) -> list[str]:
    """Format each health check on each node, followed by its last output."""
    checks = [(group, check) for group in status.groups for check in status.list_group_checks(group)]
    rows = [
        (
            f"{group.display_name}/{check.resource}" if check.resource else group.display_name,
            check.name or format_message("show-check-all"),
            check.node,
            StateLabel(check.state),
            _format_age(check.since, status),
            _format_last_check(check.checked_at, status) if check.name else "",
        )
        for group, check in checks
    ]
    return _add_notes(format_table(rows, colorize), (check.output for __, check in checks))


def _format_last_check(at: float | None, status: ClusterStatus) -> str:
    return (
        format_message("show-fence-unchecked")
        if at is None
        else format_message("show-fence-checked", age=format_duration(max(0.0, status.at - at)))
    )


def _build_group_row(group: GroupStatus, status: ClusterStatus) -> Row:
    location = format_message("show-on", node=", ".join(group.nodes)) if group.nodes else ""
    preference = (
        format_message("show-preferred", nodes=format_message("show-preferred-separator").join(group.prefer))
        if group.prefer
        else ""
    )
    return group.display_name, StateLabel(group.state), location, _format_age(group.since, status), preference


def _build_resource_rows(items: Sequence[ResourceStatus], status: ClusterStatus) -> list[Row]:
    """Return one row per resource, but collapse long runs of addresses with the same state and no problems."""
    rows: list[Row] = []
    for state, members in itertools.groupby(
        items, lambda r: r.state if r.agent == "address" and not r.reasons else None
    ):
        batch = list(members)
        if state is None or len(batch) < MIN_COLLAPSED_ADDRESSES or any(item.failcount for item in batch):
            rows += [_build_resource_row(item, status) for item in batch]
            continue
        since = _format_age(min(item.since or 0.0 for item in batch), status)
        rows.append(
            (
                _format_range(item.name for item in batch),
                StateLabel(state),
                _format_address_count(len(batch)),
                "",
                since,
            )
        )
    return rows


def _format_address_count(count: int) -> str:
    return format_message("show-addresses", count=count)


def _format_range(names: Iterable[str]) -> str:
    first, *__, last = names
    return format_message("show-first-to-last", first=first, last=last)


def _build_resource_row(item: ResourceStatus, status: ClusterStatus) -> Row:
    failures = _format_failures(item.failcount)
    return (
        item.name,
        StateLabel(item.state),
        item.agent,
        item.detail,
        _format_age(item.since, status),
        failures,
    )


def _format_age(at: float | None, status: ClusterStatus) -> str:
    return format_duration(status.at - at) if at else ""


def _format_reasons(reasons: list[Message]) -> str:
    return "; ".join(reason.text for reason in reasons)


def _format_expiry(expires: str | None) -> str:
    return format_message("show-until", time=format_iso_datetime(expires)) if expires else ""


def _format_connectivity(state: str) -> str:
    return format_message(f"show-control-{state}") if state != "none" else ""


def _format_failures(count: int) -> str:
    return format_message("show-failures", count=count) if count else ""


def _format_heartbeat_age(age_ms: float | None) -> str:
    return format_message("show-last-heartbeat", age=format_ms(age_ms)) if age_ms is not None else ""


def format_plan(plan: ActionPlan, colorize: Colorizer, display_names: Mapping[str, str] | None = None) -> list[str]:
    """Format an action's plan with its effects, warnings and undo command, or the reason why it is refused."""
    if plan.refusal is not None:
        return [format_message("show-refused", text=plan.refusal.text)]
    lines = [
        format_message("show-plan", command=plan.command or plan.action),
        *format_effects(plan.effects, colorize, display_names),
    ]
    if not plan.effects:
        lines.append("  " + format_message("show-nothing"))
    lines += [format_message("show-warning", text=warning.text) for warning in plan.warnings]
    if plan.undo:
        lines.append(format_message("show-undo", command=plan.undo))
    return lines


def format_effects(
    effects: Sequence[PlannedEffect], colorize: Colorizer, display_names: Mapping[str, str] | None = None
) -> list[str]:
    """Format planned effects as a table, with each explanation below its row.

    Long runs of address stops are collapsed into one line.
    """
    entries: list[tuple[Row, Message | None]] = []
    for key, members in itertools.groupby(
        effects, lambda e: (e.kind, e.node, e.to) if _is_plain_address_stop(e) else None
    ):
        batch = list(members)
        if key is None or len(batch) < MIN_COLLAPSED_ADDRESSES:
            entries += [(_build_effect_row(effect, display_names or {}), effect.message) for effect in batch]
        else:
            kind, __, location, outage = _build_effect_row(batch[0], {})
            names = _format_range(effect.subject for effect in batch)
            entries.append(((kind, names, location, _format_address_count(len(batch)), outage), None))
    table = format_table([row for row, __ in entries], colorize)
    return _add_notes(table, (reason.text if reason else None for __, reason in entries))


def _is_plain_address_stop(effect: PlannedEffect) -> bool:
    """True if the planned effect only stops an IP address resource, with no explanation to display."""
    with contextlib.suppress(ValueError):
        return effect.kind == "stop" and effect.message is None and bool(ip_address(effect.subject))
    return False


def _build_effect_row(effect: PlannedEffect, display_names: Mapping[str, str]) -> Row:
    is_restart = effect.kind == "move" and effect.node == effect.to
    nodes = (effect.node,) if is_restart else (effect.node, effect.to)
    location = " -> ".join(name for name in nodes if name and name != effect.subject)
    outage = format_message("show-outage", time=format_ms(effect.outage_ms)) if effect.outage_ms is not None else ""
    return (
        StateLabel("restart" if is_restart else effect.kind),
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
