"""Render the links page: a node-by-node matrix of link states, and the details of one node's links.

Each row shows only what that node itself reports. Without its status, the row has question marks, never another node's
view of the same links.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hbcore.api.schema import ClusterStatus, LinkStatus
from hbcore.messages import format_message
from hbcore.messages.text_width import pad
from hbtui.data.latency_history import MAX_BUCKETS, LatencyHistory, link_key
from hbtui.views import formatting
from hbtui.views.detail import Lines
from hbtui.views.glyphs import LINK_STYLES, PING_STYLES, Glyphs, StateStyle, get_state_style
from hbtui.views.rows import Cell, Column, Row, ViewContext, best_link, cell, get_thresholds
from hbtui.views.sparkline import render_sparkline

StatusByNode = Mapping[str, ClusterStatus]  # each node's own status, by node name
LATENCY_WIDTH = 8  # cells
NAME_WIDTH = 14


def collect_node_names(statuses: StatusByNode) -> dict[str, str]:
    """Return the short name of every node that appears in any status, by full name."""
    return formatting.build_short_names(
        list(dict.fromkeys(node.name for status in statuses.values() for node in status.nodes))
    )


def build_columns(statuses: StatusByNode, width: int) -> tuple[Column, ...]:
    """Return the columns of the matrix for a table that is `width` cells wide.

    If there is room for latencies, each node gets a column. Otherwise a single column holds all link marks, each node's
    under the last digit of its number.
    """
    short_names = list(collect_node_names(statuses).values())
    max_links = _max_links_per_peer(statuses)
    column_width = max_links + 1 + LATENCY_WIDTH
    if short_names and NAME_WIDTH + len(short_names) * (column_width + 1) <= width:
        node_columns = [Column(name[: column_width - 1], column_width) for name in short_names]
        return (Column("RECEIVER", NAME_WIDTH), *node_columns[:-1], Column(node_columns[-1].title, 0))
    header = "".join(str(number % 10).ljust(max_links) for number in range(1, len(short_names) + 1))
    return (Column("RECEIVER", NAME_WIDTH), Column(header, 0))


def _max_links_per_peer(statuses: StatusByNode) -> int:
    """Return the most heartbeat links that any node has to one peer, at least 1. Only eight peers are sampled."""
    counts = [
        sum(link.peer == node.name for link in status.links)
        for status in statuses.values()
        for node in status.nodes[:8]
    ]
    return max([1, *counts])


def build_rows(statuses: StatusByNode, view: ViewContext) -> list[Row]:
    """Return a row for each node, matching the columns of `build_columns`."""
    short_names = collect_node_names(statuses)
    show_latency = len(build_columns(statuses, view.width)) > 2 or len(short_names) < 2
    rows = []
    for number, (node, short_name) in enumerate(short_names.items(), 1):
        status = statuses.get(node)
        links: dict[str, list[LinkStatus]] = {}
        for link in status.links if status else ():
            links.setdefault(link.peer, []).append(link)
        cells = [_render_link_marks(node, peer, links.get(peer, []), status, view.glyphs) for peer in short_names]
        name: Cell = ((short_name if show_latency else f"{number:>2} {short_name}", "strong"),)
        if show_latency:
            latencies = [
                formatting.format_latency(_best_rtt_ms(links.get(peer, []))) if peer in links else ""
                for peer in short_names
            ]
            wide_cells = [(*marks, (f" {rtt}", "text")) for marks, rtt in zip(cells, latencies, strict=True)]
            rows.append(Row(f"node:{node}", (name, *wide_cells)))
        else:
            max_links = _max_links_per_peer(statuses)
            line = tuple(run for marks in cells for run in (*marks, (" " * (max_links - len(marks)), "text")))
            rows.append(Row(f"node:{node}", (name, line)))
    return rows


def _best_rtt_ms(links: Sequence[LinkStatus]) -> float | None:
    best = best_link(links)
    return best.rtt_ms if best is not None else None


def _render_link_marks(
    node: str, peer: str, links: Sequence[LinkStatus], status: ClusterStatus | None, glyphs: Glyphs
) -> Cell:
    """Return a state glyph for each link from `node` to `peer`."""
    if node == peer:
        return cell(glyphs.dot, "muted")
    if status is None:
        return cell("?", "muted")
    return tuple(
        (glyphs[style.glyph], style.tone) for link in links if (style := get_state_style(LINK_STYLES, link.state))
    )


def render_node_links(statuses: StatusByNode, node: str, latencies: LatencyHistory, view: ViewContext) -> Lines:
    """Return the state and latency of each link and ping node of `node`, noting where the peer disagrees."""
    status = statuses.get(node)
    if status is None:
        return [((format_message("tui-links-no-status", node=node), "muted"),)]
    short_names, thresholds, series_by_key = (
        collect_node_names(statuses),
        get_thresholds(status),
        latencies.for_node(node),
    )
    cell_count = max(8, min(MAX_BUCKETS, view.width - 44))

    def render_line(style: StateStyle, name: str, rtt_ms: float | None, key: str) -> Cell:
        series = series_by_key.get(key)
        mark, label = (view.glyphs[style.glyph] + " ", style.tone), (pad(style.label, 8), style.tone)
        sparkline = render_sparkline(series.recent(view.now, cell_count), view.glyphs, *thresholds) if series else ()
        return (
            mark,
            (f"{name:<21} ", "strong"),
            label,
            (f"{formatting.format_latency(rtt_ms):>8}  ", "text"),
            *sparkline,
        )

    lines: Lines = []
    for link in status.links:
        name = f"{short_names[link.peer]:<10} {link.name}"
        lines.append(render_line(get_state_style(LINK_STYLES, link.state), name, link.rtt_ms, link_key(link)))
        if link.reason:
            lines.append(((f"    {formatting.shorten_node_names(link.reason, short_names)}", "warn"),))
        peer_status = statuses.get(link.peer)
        peer_link = (
            next(
                (candidate for candidate in peer_status.links if (candidate.peer, candidate.name) == (node, link.name)),
                None,
            )
            if peer_status
            else None
        )
        if peer_link is not None and peer_link.state != link.state:
            text = format_message(
                "tui-links-peer-reports",
                node=short_names[link.peer],
                value=get_state_style(LINK_STYLES, peer_link.state).label,
            )
            lines.append(((f"    {text}", "warn"),))
    lines += [
        render_line(get_state_style(PING_STYLES, ping.state), ping.name, ping.rtt_ms, f"ping:{ping.name}")
        for ping in status.pings
    ]
    return lines
