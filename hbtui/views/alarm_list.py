"""Render the alarms page: the alarms and their acknowledgments, each node's view, and the recovery options.

If a node's view is unavailable, the page shows the reason and never guesses.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from rich.cells import cell_len

from hbcore.api.client.public import (
    Contradiction,
    NodeView,
    RecoveryOption,
    find_partitions,
    format_acknowledgment,
    recommend_survivor,
)
from hbcore.api.schema import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import pad
from hbcore.messages.time_format import format_time
from hbtui.data.merged_events import add_reporters
from hbtui.data.node_views import AlarmEntry, DualRun, NodeViewSet
from hbtui.data.store import STALE_AFTER_S, StatusStore
from hbtui.views import formatting
from hbtui.views.glyphs import CONTACT_STYLES
from hbtui.views.rows import Cell, Column, Row, ViewContext, cell, seconds_since

Lines = list[Cell]
MAX_NODE_WIDTH = 18


def get_alarm_key(entry: AlarmEntry) -> str:
    """Return a row key, which survives a change of the alarm's text."""
    return f"alarm:{entry.alarm.code}/{entry.alarm.subject}/{','.join(entry.nodes)}"


def _format_nodes(entry: AlarmEntry, nodes: Sequence[str]) -> str:
    short_names = formatting.build_short_names(nodes)
    text = ", ".join(short_names.get(node, node) for node in entry.nodes) or "-"
    is_long = cell_len(text) > MAX_NODE_WIDTH and len(entry.nodes) > 1
    return format_message("tui-nodes", count=len(entry.nodes)) if is_long else text


def build_columns(entries: Iterable[AlarmEntry], nodes: Sequence[str]) -> tuple[Column, ...]:
    node_width = min(MAX_NODE_WIDTH, max([5, *(cell_len(_format_nodes(entry, nodes)) for entry in entries)]))
    return Column("ALARM", 0), Column("NODE", node_width), Column("AGE", 6), Column("ACK", 4)


def build_rows(
    status: ClusterStatus, entries: Mapping[str, AlarmEntry], options: Mapping[str, RecoveryOption], view: ViewContext
) -> list[Row]:
    """Return the split-brain alarms, their recovery options and then the other alarms. The mappings are by row key."""
    nodes, glyphs = [node.name for node in status.nodes], view.glyphs
    short_names = formatting.build_short_names(nodes)

    def build_alarm_row(key: str, entry: AlarmEntry) -> Row:
        alarm = entry.alarm
        glyph, tone = (glyphs.bad, "bad") if alarm.severity == "critical" else (glyphs.warn, "warn")
        text = formatting.shorten_node_names(alarm.text, short_names)
        return Row(
            key,
            (
                ((f"{glyph} ", tone), (text, "text" if entry.acknowledgment else tone)),
                cell(_format_nodes(entry, nodes)),
                cell(formatting.format_duration(seconds_since(status, view, alarm.since)), "muted"),
                cell(glyphs.ok, "calm") if entry.acknowledgment else cell("-", "muted"),
            ),
        )

    rows = [build_alarm_row(key, entry) for key, entry in entries.items() if entry.from_comparison]
    others = [build_alarm_row(key, entry) for key, entry in entries.items() if not entry.from_comparison]
    if options:
        rows.append(Row("heading:options", (cell(format_message("tui-recovery-options"), "title"),), is_note=True))
        for key, option in options.items():
            title = (
                (f"{glyphs.collapsed} ", "key"),
                (formatting.shorten_node_names(option.title, short_names), "strong"),
            )
            rows.append(Row(key, (title, (), (), ())))
        if others:
            rows.append(Row("heading:others", (cell(format_message("tui-other-alarms"), "title"),), is_note=True))
    return [*rows, *others]


def render_selected(selected: AlarmEntry | RecoveryOption | None, status: ClusterStatus, view: ViewContext) -> Lines:
    """Return the full text of an alarm with its acknowledgment, or the consequence and command of an option."""
    lines: Lines = []
    if isinstance(selected, RecoveryOption):
        lines = [cell(selected.title, "strong"), cell(selected.consequence)]  # the table may have cut the title
        lines += [cell(f"$ {selected.command}", "calm")] if selected.command else []
    elif selected is not None:
        alarm = selected.alarm
        since = format_message("tui-alarm-since", at=format_time(alarm.since))
        lines = [cell(alarm.text), cell(add_reporters(since, selected.nodes) if selected.nodes else since, "muted")]
        if selected.acknowledgment is not None:
            lines.append(cell(f"{view.glyphs.ok} {format_acknowledgment(selected.acknowledgment)}", "calm"))
    short_names = formatting.build_short_names([node.name for node in status.nodes])
    return [tuple((formatting.shorten_node_names(text, short_names), tone) for text, tone in line) for line in lines]


def render_detail(
    selected: AlarmEntry | RecoveryOption | None,
    status: ClusterStatus,
    node_views: NodeViewSet,
    store: StatusStore,
    view: ViewContext,
) -> Lines:
    """Return the selected row in full, the advice for a split brain, and each node's view."""
    short_names = formatting.build_short_names([node.name for node in status.nodes])
    views, contradictions = node_views.by_node(store), node_views.contradictions
    confirmed = [item for item in contradictions if item.confirmed]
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
