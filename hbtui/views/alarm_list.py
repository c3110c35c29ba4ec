"""Render the alarms page: the alarms and their acknowledgments, each node's view, and the recovery options.

If a node's view is unavailable, the page shows the reason and never guesses.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from rich.cells import cell_len

from hbcore.api.client.public import (
    Contradiction,
    NodeView,
    PeerPollState,
    RecoveryOption,
    find_partitions,
    format_acknowledgment,
    list_recovery_options,
    recommend_survivor,
)
from hbcore.api.schema import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import pad
from hbcore.messages.time_format import format_time
from hbtui.data.node_views import AlarmEntry, DualRun
from hbtui.data.store import STALE_AFTER_S
from hbtui.views import formatting
from hbtui.views.glyphs import CONTACT_STYLES, Glyphs
from hbtui.views.rows import Cell

Lines = list[Cell]


def list_options(views: Mapping[str, NodeView], contradictions: Sequence[Contradiction]) -> list[RecoveryOption]:
    """Return the split-brain recovery options, in the order in which the page numbers them."""
    return list_recovery_options(list(views.values()), contradictions)


def render_page(
    status: ClusterStatus,
    entries: Sequence[AlarmEntry],
    views: Mapping[str, NodeView],
    polled_peers: Mapping[str, PeerPollState],
    contradictions: Sequence[Contradiction],
    dual_run: DualRun | None,
    glyphs: Glyphs,
    now: float,
    lag: float,
    *,
    stale: bool = False,
) -> Lines:
    """Return the lines of the alarms page.

    Args:
        status: The displayed status.
        entries: All alarms, most severe first.
        views: Each node's own view, by node name.
        polled_peers: The polling state by node name, which explains missing views.
        contradictions: The current contradictions between the views.
        dual_run: The last time a group ran on two nodes, unless it has been dismissed.
        glyphs: The glyph set.
        now: The TUI's clock, in monotonic seconds.
        lag: The age of `status`, in seconds.
        stale: Whether `status` is too old to conclude that there are no alarms.
    """
    short_names = formatting.build_short_names([node.name for node in status.nodes])
    wall_time = status.at + lag
    lines: Lines = []
    for item in entries:
        if item.from_comparison:
            lines += _render_alarm(item, wall_time, short_names, glyphs)
    confirmed = [item for item in contradictions if item.confirmed]
    if dual_run is not None and not confirmed:
        nodes = format_message("tui-and").join(short_names.get(node, node) for node in dual_run.nodes)
        since, until = format_time(wall_time - now + dual_run.since), format_time(wall_time - now + dual_run.until)
        lines.append(
            (
                (
                    format_message(
                        "tui-split-brain-resolved",
                        group=dual_run.group.display_name,
                        nodes=nodes,
                        since=since,
                        until=until,
                    ),
                    "warn",
                ),
            )
        )
        if dual_run.group.exclusive:
            lines.append(((format_message("tui-split-brain-data"), "text"),))
    if confirmed:
        lines += [
            _blank_line(),
            *render_matrix(status, views, polled_peers, contradictions, short_names, now),
            _blank_line(),
        ]
        lines += _render_options(list(views.values()), contradictions, short_names)
        lines.append(_blank_line())
    else:
        lines += [
            *([_blank_line()] if lines else []),
            *render_matrix(status, views, polled_peers, contradictions, short_names, now),
            _blank_line(),
        ]
    node_alarms = [item for item in entries if not item.from_comparison]
    lines += (
        [((format_message("tui-alarms-of", node=short_names.get(status.node, status.node)), "title"),)]
        if node_alarms and confirmed
        else []
    )
    for item in node_alarms:
        lines += _render_alarm(item, wall_time, short_names, glyphs)
    if entries or dual_run is not None:
        return lines
    return [
        ((format_message("health-stale"), "warn") if stale else (format_message("tui-no-alarms"), "ok"),),
        _blank_line(),
        *lines,
    ]


def _blank_line() -> Cell:
    return (("", "text"),)


def _render_alarm(entry: AlarmEntry, now: float, short_names: Mapping[str, str], glyphs: Glyphs) -> Lines:
    alarm = entry.alarm
    tone = "bad" if alarm.severity == "critical" else "warn"
    age = formatting.format_duration(now - alarm.since)
    glyph = glyphs.bad if tone == "bad" else glyphs.warn
    text, time_text = (
        formatting.shorten_node_names(alarm.text, short_names),
        f"  {format_time(alarm.since)}  {format_message('tui-for', age=age)}",
    )
    lines: Lines = [((f"{glyph} ", tone), (text, tone), (time_text, "muted"))]
    if entry.acknowledgment is not None:
        lines.append((("  ", "text"), (f"{glyphs.ok} {format_acknowledgment(entry.acknowledgment)}", "calm")))
    return lines


def render_matrix(
    status: ClusterStatus,
    views: Mapping[str, NodeView],
    polled_peers: Mapping[str, PeerPollState],
    contradictions: Sequence[Contradiction],
    short_names: Mapping[str, str],
    now: float,
) -> Lines:
    """Return a table with a line per node: its contact with each peer, its votes, its view's age and its groups."""
    names = [node.name for node in status.nodes]
    partitions = find_partitions(list(views.values()), contradictions)
    letters = {node: chr(ord("A") + number) for number, partition in enumerate(partitions) for node in partition.nodes}
    titles = {node: format_message("tui-node-view-title", node=short_names.get(node, node)) for node in names}
    title_width = max(cell_len(text) for text in titles.values())
    widths = {node: max(7, cell_len(short_names.get(node, node))) for node in names}
    header = [(" " * (title_width + 2), "muted")]
    header += [(short_names.get(node, node).ljust(widths[node] + 2), "muted") for node in names]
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
            reason = polled_peers[node].error if node in polled_peers else ""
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
        stale = now - view.received_at >= STALE_AFTER_S
        for other in names:
            tone, label = (
                ("muted", "self") if other == node else CONTACT_STYLES.get(view.contact.get(other, ""), ("muted", "-"))
            )
            runs.append((pad(_(label), widths[other] + 2), "muted" if stale else tone))
        quorum = view.status.quorum
        partition_label = f"{letters.get(node, '-')} " if len(partitions) > 1 else ""
        votes = f"{quorum.votes}/{quorum.expected}" if quorum.mode != "two-node" else ""
        runs.append((f"{partition_label}{votes}".ljust(7), "muted" if stale or quorum.quorate else "bad"))
        runs.append((formatting.format_age(now - view.received_at).ljust(7), "warn" if stale else "muted"))
        active_groups = {
            group.name: group.display_name for group in view.status.groups if group.name in view.active_since
        }
        group_runs = [
            (f"{display_name} ", "bad" if name in conflicting_groups else "text")
            for name, display_name in active_groups.items()
        ]
        lines.append((*runs, *(group_runs or [("-", "muted")])))
    stale_nodes = [node for node in names if node not in views or now - views[node].received_at >= STALE_AFTER_S]
    lost_nodes = [node for node in stale_nodes if any(view.contact.get(node) == "lost" for view in views.values())]
    return [
        *lines,
        *(((format_message("tui-node-view-hint", node=short_names.get(node, node)), "warn"),) for node in lost_nodes),
    ]


def _render_options(
    views: Sequence[NodeView], contradictions: Sequence[Contradiction], short_names: Mapping[str, str]
) -> Lines:
    __, advice = recommend_survivor(views, contradictions)
    critical = any(
        contradiction.confirmed and contradiction.kind in ("owners", "cut") for contradiction in contradictions
    )
    lines: Lines = [((format_message("tui-recovery-options"), "title"),)]
    if critical:
        lines.append(((formatting.shorten_node_names(advice, short_names), "strong"),))
    for number, option in enumerate(list_recovery_options(views, contradictions), 1):
        lines.append(((f" {number} ", "key"), (formatting.shorten_node_names(option.title, short_names), "strong")))
        lines.append((("   ", "text"), (formatting.shorten_node_names(option.consequence, short_names), "text")))
        if option.command:
            lines.append((("   ", "text"), (formatting.shorten_node_names(option.command, short_names), "calm")))
    return lines
