"""The band over every screen while the nodes contradict each other.

Owns its words: what is wrong and since when, and the key; then who runs what. Once they agree again it says that until
somebody has read it. Invariant: it says the same on every screen, the key always fits, and an acknowledgement is added
to it but never takes it away. Pure. Must not know widgets.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from rich.cells import cell_len, set_cell_size

from hbcore.api.client.public import Contradiction, NodeView, find_partitions
from hbcore.messages import format_message
from hbcore.messages.i18n import first_sentence
from hbtui.state.node_views import Known, RanTwice
from hbtui.views import formatting
from hbtui.views.glyphs import Glyphs
from hbtui.views.rows import Cell

TALL = 24  # lines of a terminal on which the band has two
MOST = 3  # groups that are named for a side


def lines(
    known: Sequence[Known], found: Sequence[Contradiction], views: Sequence[NodeView], glyphs: Glyphs, now: float,
    width: int, height: int,
) -> list[Cell]:  # fmt: skip
    """`now`: unix seconds by the clock of the alarms. Nothing where the nodes agree."""
    ours = [one for one in known if one.ours]
    if not ours:
        return []
    worst = ours[0]
    tone = "alarm" if worst.alarm.severity == "critical" else "warn"
    short = formatting.build_short_names([view.node for view in views])
    more = f" +{len(ours) - 1}" if len(ours) > 1 else ""
    end = f"{more}  {formatting.duration(now - worst.alarm.since)}  {format_message('tui-band-key')} "
    text = formatting.shorten_node_names(worst.alarm.text, short)
    room = width - cell_len(end) - 4
    text = text if cell_len(text) <= room else first_sentence(text)
    text = text if cell_len(text) <= room else set_cell_size(text, max(0, room))
    out = [_line(text + end, tone, glyphs, width)]
    if height >= TALL and tone == "alarm":
        seen = [format_message("tui-band-seen", by=worst.seen.by)] if worst.seen is not None else []
        out.append(_line(" | ".join([*_sides(views, found, short), *seen]), tone, glyphs, width))
    return out


def over(twice: RanTwice, short: Mapping[str, str], glyphs: Glyphs, width: int) -> list[Cell]:
    """Once the nodes agree again: nobody may overlook that data was written twice."""
    nodes = format_message("tui-both").join(short.get(node, node) for node in twice.nodes)
    span = formatting.duration(twice.until - twice.since)
    text = format_message("tui-band-over", group=twice.group.called, nodes=nodes, span=span)
    return [_line(text, "warn", glyphs, width)]


def _sides(views: Sequence[NodeView], found: Sequence[Contradiction], short: Mapping[str, str]) -> Iterator[str]:
    parts = find_partitions(views, found)
    for part in parts if len(parts) > 1 else []:
        held = [view.active_since for view in views if view.node in part.nodes]
        groups = {g.name: g.called for view in views for g in view.status.groups}
        names = sorted({groups[name] for one in held for name in one})
        rest = f", +{len(names) - MOST}" if len(names) > MOST else ""
        yield format_message(
            "tui-band-runs", nodes=", ".join(short.get(node, node) for node in part.nodes),
            votes=format_message("tui-band-votes", votes=part.votes, expected=part.expected_votes) if part.votes else "",
            groups=", ".join(names[:MOST]) + rest or format_message("tui-band-nothing"),
        )  # fmt: skip


def _line(text: str, tone: str, glyphs: Glyphs, width: int) -> Cell:
    return ((f" {glyphs.band} ", "bad" if tone == "alarm" else tone), (set_cell_size(text, max(0, width - 4)), tone))
