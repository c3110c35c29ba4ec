"""Render the alarms page: the incidents with their alarms, each node's view, and the recovery options.

If a node's view is unavailable, the page shows the reason and never guesses.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence, Set

from msgspec import Struct
from rich.cells import cell_len

from hbcore.api.client.public import (
    Contradiction,
    Incident,
    NodeView,
    RecoveryOption,
    find_partitions,
    format_acknowledgment,
    recommend_survivor,
)
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import pad
from hbcore.messages.time_format import format_time
from hbtui.data.merged_events import add_reporters
from hbtui.data.node_views import DualRun, IncidentEntry, NodeViewSet
from hbtui.data.store import STALE_AFTER_S, StatusStore
from hbtui.views import formatting
from hbtui.views.glyphs import CONTACT_STYLES
from hbtui.views.headline import get_marker
from hbtui.views.rows import Cell, Column, Row, ViewContext, cell, seconds_since, shorten_names
from hbtui.views.sparkline import TextRun

Lines = list[Cell]
COLUMNS = (Column("INCIDENT", 0), Column("AGE", 6))  # 80 columns leave no room for more beside the longest title


def build_rows(
    status: ClusterStatus, entries: Sequence[IncidentEntry], options: Mapping[str, RecoveryOption], view: ViewContext
) -> list[Row]:
    """Return the conflicts between nodes, their recovery options and the other incidents. `options` is by row key."""
    short_names = status.short_names
    rows = [_build_incident_row(entry, status, view) for entry in entries if entry.is_conflict]
    others = [_build_incident_row(entry, status, view) for entry in entries if not entry.is_conflict]
    if options:
        rows.append(Row("heading:options", (cell(format_message("tui-recovery-options"), "title"),), is_note=True))
        for key, option in options.items():
            title = (
                (f"{view.glyphs.collapsed} ", "key"),
                (formatting.shorten_node_names(option.title, short_names), "strong"),
            )
            rows.append(Row(key, (title, ())))
        if others:
            rows.append(Row("heading:others", (cell(format_message("tui-other-alarms"), "title"),), is_note=True))
    return [*rows, *others]


def _build_incident_row(entry: IncidentEntry, status: ClusterStatus, view: ViewContext) -> Row:
    incident = entry.incident
    glyph, tone = get_marker(incident, view.glyphs)
    age_s = seconds_since(status, view, incident.since)
    title = cell(incident.title.text, tone)
    if entry.acknowledgment is not None:
        title = (f"{_('ACK')} ", "calm"), (incident.title.text, "text")
    return Row(
        entry.row_key,
        (
            ((f"{glyph} ", tone), *title),
            cell("-" if age_s is None else formatting.format_duration(age_s), "muted"),
        ),
    )


def render_selected(selected: IncidentEntry | RecoveryOption | None, status: ClusterStatus, view: ViewContext) -> Lines:
    """Return an incident in full, or the consequence and command of an option."""
    lines: Lines = []
    if isinstance(selected, RecoveryOption):
        lines = [cell(selected.title, "strong"), cell(selected.consequence)]  # the table may have cut the title
        lines += [cell(f"$ {selected.command}", "calm")] if selected.command else []
    elif selected is not None:
        lines = [*_render_heading(selected, view), *_render_explanation(selected.incident, view)]
    return shorten_names(lines, status)


def _render_heading(entry: IncidentEntry, view: ViewContext) -> Iterator[Cell]:
    incident = entry.incident
    since = "" if incident.since is None else format_message("tui-alarm-since", at=format_time(incident.since))
    yield (incident.title.text, "strong"), (f"  {since}", "muted")
    if entry.acknowledgment is not None:
        yield cell(f"{view.glyphs.ok} {format_acknowledgment(entry.acknowledgment)}", "calm")


def _render_explanation(incident: Incident, view: ViewContext) -> Iterator[Cell]:
    yield (f"{format_message('incident-label-impact')} ", "muted"), (incident.impact.text, "text")
    yield (f"{format_message('incident-label-next')} ", "muted"), (incident.action.text.text, "text")
    if incident.action.command:
        yield cell(f"$ {incident.action.command}", "calm")
    for step in incident.further_steps:
        yield (f"{format_message('incident-label-also')} ", "muted"), (step.text, "text")
    for detail in incident.key_details:
        reporters = {alarm.node for alarm in incident.alarms if alarm.node and alarm.text == detail.text}
        text = add_reporters(detail.text, list(reporters)) if reporters else detail.text
        yield (f"{view.glyphs.dot} ", "muted"), (text, "text")


def render_detail(
    selected: IncidentEntry | RecoveryOption | None,
    status: ClusterStatus,
    node_views: NodeViewSet,
    store: StatusStore,
    view: ViewContext,
) -> Lines:
    """Return the selected row in full, the advice for a split brain, and each node's view."""
    short_names = status.short_names
    views = node_views.by_node(store)
    contradictions = node_views.contradictions
    confirmed = [item for item in contradictions if item.confirmed]
    explanation: Lines = []
    if isinstance(selected, IncidentEntry) and selected.is_conflict:  # the nodes' views matter most, so they come first
        lines = shorten_names(_render_heading(selected, view), status)
        explanation = [(), *shorten_names(_render_explanation(selected.incident, view), status)]
    else:
        lines = render_selected(selected, status, view)
    if any(item.kind in ("owners", "cut") for item in confirmed):
        __, advice = recommend_survivor(list(views.values()), contradictions)
        lines.append(cell(formatting.shorten_node_names(advice, short_names), "strong"))
    if node_views.dual_run is not None and not confirmed:
        lines += _render_dual_run(node_views.dual_run, short_names, status.at + view.lag - view.now)
    errors = {source.node: source.reason for source in store.sources.values() if source.phase == "lost"}
    return [
        *lines,
        *([()] if lines else []),
        *render_matrix(status, views, errors, contradictions, short_names, view.now),
        *explanation,
    ]


def _render_dual_run(dual_run: DualRun, short_names: Mapping[str, str], clock_offset_s: float) -> Lines:
    """Return the notice of a resolved split brain. `clock_offset_s` converts the TUI's clock to Unix time."""
    text = format_message(
        "tui-split-brain-resolved",
        group=dual_run.group.display_name,
        nodes=format_message("tui-and").join(short_names.get(node, node) for node in dual_run.nodes),
        since=format_time(dual_run.since + clock_offset_s),
        until=format_time(dual_run.until + clock_offset_s),
    )
    return [cell(text, "warn"), *([cell(format_message("tui-split-brain-data"))] if dual_run.group.exclusive else [])]


class _MatrixLayout(Struct, frozen=True):
    """What all lines of the matrix have in common.

    Attributes:
        widths: The width of each node's column, including the gap after it.
        sides: The letter of each node's partition; empty unless there are several partitions.
        has_votes: The cluster uses majority voting.
        conflicting_groups: The groups that are confirmed to run twice.
    """

    widths: Mapping[str, int]
    sides: Mapping[str, str]
    has_votes: bool
    conflicting_groups: Set[str]


def render_matrix(
    status: ClusterStatus,
    views: Mapping[str, NodeView],
    errors: Mapping[str, str],
    contradictions: Sequence[Contradiction],
    short_names: Mapping[str, str],
    now: float,
) -> Lines:
    """Return a table with a line per node: its contact with each peer, its votes, its view's age and its groups.

    `errors` has the reason why a node is not connected.
    """
    names = {node.name: short_names.get(node.name, node.name) for node in status.nodes}
    partitions = find_partitions(list(views.values()), contradictions)
    letters = {node: chr(ord("A") + number) for number, partition in enumerate(partitions) for node in partition.nodes}
    layout = _MatrixLayout(
        widths={node: max(7, cell_len(name)) + 2 for node, name in names.items()},
        sides=letters if len(partitions) > 1 else {},
        has_votes=status.quorum.mode != "two-node",
        conflicting_groups={item.group for item in contradictions if item.confirmed and item.kind == "owners"},
    )
    titles = {node: format_message("tui-node-view-title", node=name) for node, name in names.items()}
    title_width = max(map(cell_len, titles.values())) + 2
    lines: Lines = [((" " * title_width, "muted"), *_render_matrix_header(names, layout))]
    hints: Lines = []
    for node, name in names.items():
        title = (pad(titles[node], title_width), "strong")
        view = views.get(node)
        if view is not None and not _is_overdue(view, now):
            lines.append((title, *_render_current_view(node, view, layout, now)))
            continue
        if view is None:
            reason = formatting.shorten_node_names(errors.get(node, ""), short_names) or "-"
            lines.append((title, (format_message("tui-node-view-no-data", reason=reason), "muted")))
        else:
            lines.append((title, *_render_overdue_view(view, layout, now)))
        is_lost = any(other.contact.get(node) == "lost" for other in views.values())
        if is_lost and not any(_has_fenced(other.status, node) for other in views.values()):
            hints.append(((format_message("tui-node-view-hint", node=name), "warn"),))
    return [*lines, *hints]


def _has_fenced(status: ClusterStatus, name: str) -> bool:
    """True if Pacemaker has fenced the node, so that nobody needs to check whether it still runs anything."""
    node = status.find_node(name)
    return node is not None and any(reason.code == "pcmk-node-fenced" for reason in node.reasons)


def _render_matrix_header(short_names: Mapping[str, str], layout: _MatrixLayout) -> Iterator[TextRun]:
    for node, width in layout.widths.items():
        yield short_names[node].ljust(width), "muted"
    if layout.sides or layout.has_votes:
        yield pad(format_message("tui-node-view-side" if layout.sides else "tui-node-view-votes"), 7), "muted"
    yield format_message("tui-node-view-header"), "muted"


def _render_current_view(node: str, view: NodeView, layout: _MatrixLayout, now: float) -> Iterator[TextRun]:
    for other, width in layout.widths.items():
        if other == node:
            tone, label = "muted", "self"
        else:
            tone, label = CONTACT_STYLES.get(view.contact.get(other, ""), ("muted", "-"))
        yield pad(_(label), width), tone
    if layout.sides or layout.has_votes:
        quorum = view.status.quorum
        side = f"{layout.sides.get(node, '-')} " if layout.sides else ""
        votes = f"{quorum.votes}/{quorum.expected}" if layout.has_votes else ""
        yield f"{side}{votes}".ljust(7), "muted" if quorum.quorate else "bad"
    yield formatting.format_age(now - view.received_at).ljust(7), "muted"
    groups = _collect_active_groups(view)
    for name, display_name in groups.items():
        yield f"{display_name} ", "bad" if name in layout.conflicting_groups else "text"
    if not groups:
        yield "-", "muted"


def _render_overdue_view(view: NodeView, layout: _MatrixLayout, now: float) -> Iterator[TextRun]:
    yield format_message("tui-node-view-stale", age=formatting.format_age(now - view.received_at)), "warn"
    if groups := _collect_active_groups(view):
        text = format_message("tui-node-view-last-groups", groups=" ".join(groups.values()))
        yield f" ({text})", "muted" if layout.conflicting_groups.isdisjoint(groups) else "bad"


def _collect_active_groups(view: NodeView) -> dict[str, str]:
    """Return the display names of the groups that the node runs, by name."""
    return {group.name: group.display_name for group in view.status.groups if group.name in view.active_since}


def _is_overdue(view: NodeView, now: float) -> bool:
    return now - view.received_at >= STALE_AFTER_S + view.interval_s - 1.0
