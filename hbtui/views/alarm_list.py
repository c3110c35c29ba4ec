"""Render the alarms page: the incidents with their alarms, each node's view, and the recovery options.

If a node's view is unavailable, the page shows the reason and never guesses.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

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
from hbtui.views.rows import Cell, Column, Row, ViewContext, cell, seconds_since

Lines = list[Cell]
COLUMNS = (Column("INCIDENT", 0), Column("AGE", 6))  # 80 columns leave no room for more beside the longest title


def build_rows(
    status: ClusterStatus, entries: Sequence[IncidentEntry], options: Mapping[str, RecoveryOption], view: ViewContext
) -> list[Row]:
    """Return the conflicts between nodes, their recovery options and the other incidents. `options` is by row key."""
    short_names = formatting.build_short_names([node.name for node in status.nodes])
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
    return _shorten_names(lines, status)


def _shorten_names(lines: Iterable[Cell], status: ClusterStatus) -> Lines:
    short_names = formatting.build_short_names([node.name for node in status.nodes])
    return [tuple((formatting.shorten_node_names(text, short_names), tone) for text, tone in line) for line in lines]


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
    for detail in incident.details:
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
    short_names = formatting.build_short_names([node.name for node in status.nodes])
    views, contradictions = node_views.by_node(store), node_views.contradictions
    confirmed = [item for item in contradictions if item.confirmed]
    explanation: Lines = []
    if isinstance(selected, IncidentEntry) and selected.is_conflict:  # the nodes' views matter most, so they come first
        lines = _shorten_names(_render_heading(selected, view), status)
        explanation = [(), *_shorten_names(_render_explanation(selected.incident, view), status)]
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
    names = [node.name for node in status.nodes]
    partitions = find_partitions(list(views.values()), contradictions)
    letters = {node: chr(ord("A") + number) for number, partition in enumerate(partitions) for node in partition.nodes}
    titles = {node: format_message("tui-node-view-title", node=short_names.get(node, node)) for node in names}
    title_width = max(cell_len(text) for text in titles.values())
    widths = {node: max(7, cell_len(short_names.get(node, node))) for node in names}
    header = [(" " * (title_width + 2), "muted")]
    header += [(short_names.get(node, node).ljust(widths[node] + 2), "muted") for node in names]
    has_sides, has_votes = len(partitions) > 1, status.quorum.mode != "two-node"
    if has_sides or has_votes:
        header.append((pad(format_message("tui-node-view-side" if has_sides else "tui-node-view-votes"), 7), "muted"))
    lines: Lines = [(*header, (format_message("tui-node-view-header"), "muted"))]
    conflicting_groups = {
        contradiction.group
        for contradiction in contradictions
        if contradiction.confirmed and contradiction.kind == "owners"
    }
    for node in names:
        runs = [(pad(titles[node], title_width + 2), "strong")]
        view = views.get(node)
        if view is None:
            reason = errors.get(node, "")
            lines.append(
                (
                    *runs,
                    (
                        format_message(
                            "tui-node-view-no-data", reason=formatting.shorten_node_names(reason, short_names) or "-"
                        ),
                        "muted",
                    ),
                )
            )
            continue
        age = formatting.format_age(now - view.received_at)
        active_groups = {
            group.name: group.display_name for group in view.status.groups if group.name in view.active_since
        }
        if _is_overdue(view, now):
            runs.append((format_message("tui-node-view-stale", age=age), "warn"))
            if active_groups:
                text = format_message("tui-node-view-last-groups", groups=" ".join(active_groups.values()))
                runs.append((f" ({text})", "muted" if conflicting_groups.isdisjoint(active_groups) else "bad"))
            lines.append(tuple(runs))
            continue
        for other in names:
            tone, label = (
                ("muted", "self") if other == node else CONTACT_STYLES.get(view.contact.get(other, ""), ("muted", "-"))
            )
            runs.append((pad(_(label), widths[other] + 2), tone))
        quorum = view.status.quorum
        partition_label = f"{letters.get(node, '-')} " if has_sides else ""
        votes = f"{quorum.votes}/{quorum.expected}" if has_votes else ""
        if has_sides or has_votes:
            runs.append((f"{partition_label}{votes}".ljust(7), "muted" if quorum.quorate else "bad"))
        runs.append((age.ljust(7), "muted"))
        group_runs = [
            (f"{display_name} ", "bad" if name in conflicting_groups else "text")
            for name, display_name in active_groups.items()
        ]
        lines.append((*runs, *(group_runs or [("-", "muted")])))
    stale_nodes = [node for node in names if node not in views or _is_overdue(views[node], now)]
    lost_nodes = [node for node in stale_nodes if any(view.contact.get(node) == "lost" for view in views.values())]
    return [
        *lines,
        *(((format_message("tui-node-view-hint", node=short_names.get(node, node)), "warn"),) for node in lost_nodes),
    ]


def _is_overdue(view: NodeView, now: float) -> bool:
    return now - view.received_at >= STALE_AFTER_S + view.interval_s - 1.0
