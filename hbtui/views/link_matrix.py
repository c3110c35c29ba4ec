"""Build the network tab's node-by-node matrix of link states.

Each row shows only what that node itself reports. Without its status, the row has question marks, never another node's
view of the same links.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hbcore.api.schema.status import ClusterStatus, LinkStatus
from hbtui.data.latency_history import LatencyHistory, SampleSeries, link_key
from hbtui.views import formatting
from hbtui.views.glyphs import LINK_STYLES, Glyphs, get_state_style
from hbtui.views.rows import Cell, Column, Row, ViewContext, best_link, cell, get_thresholds
from hbtui.views.sparkline import render_sparkline

StatusByNode = Mapping[str, ClusterStatus]  # each node's own status, by node name
LATENCY_WIDTH = 8  # cells
NAME_WIDTH = 14
MIN_SPARKLINE_WIDTH, MAX_SPARKLINE_WIDTH = 6, 12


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
    column_width = max_links + 1 + LATENCY_WIDTH + _fit_sparklines(statuses, width)
    if short_names and NAME_WIDTH + len(short_names) * (column_width + 1) <= width:
        node_columns = [Column(name[: column_width - 1], column_width) for name in short_names]
        return (Column("RECEIVER", NAME_WIDTH), *node_columns[:-1], Column(node_columns[-1].title, 0))
    header = "".join(str(number % 10).ljust(max_links) for number in range(1, len(short_names) + 1))
    return (Column("RECEIVER", NAME_WIDTH), Column(header, 0))


def _fit_sparklines(statuses: StatusByNode, width: int) -> int:
    """Return the width of the sparkline in each cell of the matrix, or 0 if there is no room for one."""
    node_count = max(1, len(collect_node_names(statuses)))
    spare = (width - NAME_WIDTH) // node_count - (_max_links_per_peer(statuses) + 1 + LATENCY_WIDTH) - 2
    return min(spare, MAX_SPARKLINE_WIDTH) if spare >= MIN_SPARKLINE_WIDTH else 0


def _max_links_per_peer(statuses: StatusByNode) -> int:
    """Return the most heartbeat links that any node has to one peer, at least 1. Only eight peers are sampled."""
    counts = [
        sum(link.peer == node.name for link in status.links)
        for status in statuses.values()
        for node in status.nodes[:8]
    ]
    return max([1, *counts])


def build_rows(statuses: StatusByNode, latencies: LatencyHistory, view: ViewContext) -> list[Row]:
    """Return a row for each node, matching the columns of `build_columns`."""
    short_names = collect_node_names(statuses)
    show_latency = len(build_columns(statuses, view.width)) > 2 or len(short_names) < 2
    max_links = _max_links_per_peer(statuses)
    sparkline_width = _fit_sparklines(statuses, view.width)
    rows = []
    for number, (node, short_name) in enumerate(short_names.items(), 1):
        status = statuses.get(node)
        links: dict[str, list[LinkStatus]] = {}
        for link in status.links if status else ():
            links.setdefault(link.peer, []).append(link)
        marks = {peer: _render_link_marks(node, peer, links.get(peer, []), status, view.glyphs) for peer in short_names}
        if not show_latency:
            line = tuple(run for runs in marks.values() for run in (*runs, (" " * (max_links - len(runs)), "text")))
            rows.append(Row(f"node:{node}", (((f"{number:>2} {short_name}", "strong"),), line)))
            continue
        series = latencies.for_node(node)
        cells: list[Cell] = [((short_name, "strong"),)]
        for peer in short_names:
            latency = _render_latency(links.get(peer, []), series, status, sparkline_width, view)
            cells.append((*marks[peer], *latency))
        rows.append(Row(f"node:{node}", tuple(cells)))
    return rows


def _render_latency(
    links: Sequence[LinkStatus],
    series: Mapping[str, SampleSeries],
    status: ClusterStatus | None,
    sparkline_width: int,
    view: ViewContext,
) -> Cell:
    """Return the round-trip time of the best of the links to one peer and, if there is room, its history."""
    best = best_link(links)
    rtt_ms = best.rtt_ms if best else None
    rtt = formatting.format_latency(rtt_ms) if links else ""
    text = (f" {rtt:<{LATENCY_WIDTH}}", "text")
    samples = series.get(link_key(best)) if best and sparkline_width else None
    if not samples or not status:
        return (text,)
    return text, *render_sparkline(samples.recent(view.now, sparkline_width), view.glyphs, *get_thresholds(status))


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
