"""Who hears whom: a row for each node, a column for each other one, and in a cell each link from one to the other.

Owns that table, and the lines of one node's links with both ends. Invariant: a row is what that node itself says; where
it has said nothing there is a question mark, never another node's guess. Pure. Must not know widgets.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hbcore.api.schema import ClusterStatus, LinkStatus
from hbcore.messages import format_message
from hbcore.messages.text_width import pad
from hbtui.state.latency_history import Curves
from hbtui.views import formatting
from hbtui.views.detail import Lines
from hbtui.views.glyphs import LINK, PING, Glyphs, Look, look
from hbtui.views.rows import Cell, Column, Row, View, best_link, cell, link_key, times_of
from hbtui.views.sparkline import CELLS, spark

Views = Mapping[str, ClusterStatus]  # by node, what it says itself
LATENCY = 8  # cells
NAME = 14


def names(views: Views) -> dict[str, str]:
    """All nodes that any of them knows, with their short names."""
    return formatting.build_short_names(
        list(dict.fromkeys(one.name for status in views.values() for one in status.nodes))
    )


def columns(views: Views, width: int) -> tuple[Column, ...]:
    """With latencies where these have room; else a mark for each link, under the last figure of the node's number."""
    short = list(names(views).values())
    marks = _most_links(views)
    roomy = marks + 1 + LATENCY
    if short and NAME + len(short) * (roomy + 1) <= width:
        heads = [Column(name[: roomy - 1], roomy) for name in short]
        return (Column("HEARS", NAME), *heads[:-1], Column(heads[-1].title, 0))
    head = "".join(str(number % 10).ljust(marks) for number in range(1, len(short) + 1))
    return (Column("HEARS", NAME), Column(head, 0))


def _most_links(views: Views) -> int:
    """Between any two nodes."""
    counts = [sum(link.peer == node.name for link in one.links) for one in views.values() for node in one.nodes[:8]]
    return max([1, *counts])


def rows(views: Views, view: View) -> list[Row]:
    short = names(views)
    roomy = len(columns(views, view.width)) > 2 or len(short) < 2
    found = []
    for number, (node, called) in enumerate(short.items(), 1):
        status = views.get(node)
        links: dict[str, list[LinkStatus]] = {}
        for link in status.links if status else ():
            links.setdefault(link.peer, []).append(link)
        cells = [_cell(node, other, links.get(other, []), status, view.glyphs) for other in short]
        name: Cell = ((called if roomy else f"{number:>2} {called}", "strong"),)
        if roomy:
            latencies = [formatting.latency(_rtt(links.get(other, []))) if other in links else "" for other in short]
            each = [(*marks, (f" {rtt}", "text")) for marks, rtt in zip(cells, latencies, strict=True)]
            found.append(Row(f"node:{node}", (name, *each)))
        else:
            wide = _most_links(views)
            line = tuple(run for marks in cells for run in (*marks, (" " * (wide - len(marks)), "text")))
            found.append(Row(f"node:{node}", (name, line)))
    return found


def _rtt(links: Sequence[LinkStatus]) -> float | None:
    best = best_link(links)
    return best.rtt_ms if best is not None else None


def _cell(node: str, other: str, links: Sequence[LinkStatus], status: ClusterStatus | None, glyphs: Glyphs) -> Cell:
    """A mark for each link."""
    if node == other:
        return cell(glyphs.dot, "muted")
    if status is None:
        return cell("?", "muted")
    return tuple((glyphs[shown.glyph], shown.tone) for link in links if (shown := look(LINK, link.state)))


def of_node(views: Views, node: str, curves: Curves, view: View) -> Lines:
    """Each link of `node` with its latencies, and what the other end says where that is something else."""
    status = views.get(node)
    if status is None:
        return [((format_message("tui-links-unasked", node=node), "muted"),)]
    short, times, mine = names(views), times_of(status), curves.of(node)
    cells = max(8, min(CELLS, view.width - 44))

    def line(shown: Look, name: str, rtt_ms: float | None, key: str) -> Cell:
        history = mine.get(key)
        mark, word = (view.glyphs[shown.glyph] + " ", shown.tone), (pad(shown.word, 8), shown.tone)
        curve = spark(history.cells(view.now, cells), view.glyphs, *times) if history else ()
        return (mark, (f"{name:<21} ", "strong"), word, (f"{formatting.latency(rtt_ms):>8}  ", "text"), *curve)

    lines: Lines = []
    for link in status.links:
        name = f"{short[link.peer]:<10} {link.name}"
        lines.append(line(look(LINK, link.state), name, link.rtt_ms, link_key(link)))
        if link.reason:
            lines.append(((f"    {formatting.shorten_node_names(link.reason, short)}", "warn"),))
        there = views.get(link.peer)
        other = next((one for one in there.links if (one.peer, one.name) == (node, link.name)), None) if there else None
        if other is not None and other.state != link.state:
            said = format_message("tui-links-other", node=short[link.peer], word=look(LINK, other.state).word)
            lines.append(((f"    {said}", "warn"),))
    lines += [line(look(PING, ping.state), ping.name, ping.rtt_ms, f"ping:{ping.name}") for ping in status.pings]
    return lines
