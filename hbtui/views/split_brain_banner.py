"""Render the banner that appears on every screen while a group runs on two nodes.

The first line shows the problem, its duration and the key that opens the details; only the problem text is ever
truncated. The second line shows which nodes run which groups. An acknowledgment is added to the banner but never hides
it. After a group has run on two nodes, a notice remains until the user has seen the alarms page.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from rich.cells import cell_len, set_cell_size

from hbcore.api.client.public import Contradiction, NodeView, find_acknowledgment, find_partitions
from hbcore.api.schema.status import Alarm
from hbcore.messages import format_message
from hbcore.messages.i18n import first_sentence
from hbcore.messages.text_width import pad
from hbtui.data.node_views import DualRun
from hbtui.views import formatting
from hbtui.views.glyphs import Glyphs
from hbtui.views.header import truncate
from hbtui.views.rows import Cell

ALARM_CODES = ("split-brain-exclusive", "split-brain-non-exclusive")
TWO_LINE_MIN_HEIGHT = 24  # the banner has a second line only in terminals at least this high
MAX_GROUP_NAMES = 3  # per partition


def render_active(
    conflicts: Sequence[Alarm],
    contradictions: Sequence[Contradiction],
    views: Sequence[NodeView],
    glyphs: Glyphs,
    now: float,
    width: int,
    height: int,
) -> list[Cell]:
    """Return the banner for the most severe split-brain alarm, or an empty list if there is none.

    `now` is in Unix seconds, on the same clock as the alarms. `width` and `height` are the size of the terminal.
    """
    if not conflicts:
        return []
    worst = conflicts[0]
    short_names = formatting.build_short_names([view.node for view in views])
    more = f" +{len(conflicts) - 1}" if len(conflicts) > 1 else ""
    suffix = f"{more}  {formatting.format_duration(now - worst.since)}  {format_message('tui-banner-key')} "
    text = formatting.shorten_node_names(worst.text, short_names)
    max_width = width - cell_len(suffix) - 4
    text = text if cell_len(text) <= max_width else first_sentence(text)
    lines = [_render_line(pad(truncate(text, max(2, max_width), glyphs), max_width) + suffix, "alarm", glyphs, width)]
    if height >= TWO_LINE_MIN_HEIGHT:
        acknowledged = []
        if (ack := find_acknowledgment(worst, [view.status for view in views])) is not None:
            acknowledged.append(format_message("tui-banner-acknowledged", by=ack.by))
        for with_votes in (True, False):
            text = " | ".join(
                [*_describe_partitions(views, contradictions, short_names, with_votes=with_votes), *acknowledged]
            )
            if cell_len(text) <= width - 4:
                break
        lines.append(_render_line(text, "alarm", glyphs, width))
    return lines


def render_resolved(dual_run: DualRun, short_names: Mapping[str, str], glyphs: Glyphs, width: int) -> list[Cell]:
    """Return the notice that a group ran on two nodes, so that possible conflicting writes are not overlooked."""
    nodes = format_message("tui-and").join(short_names.get(node, node) for node in dual_run.nodes)
    duration = formatting.format_duration(dual_run.until - dual_run.since)
    text = format_message("tui-banner-resolved", group=dual_run.group.display_name, nodes=nodes, duration=duration)
    return [_render_line(text, "warn", glyphs, width)]


def _describe_partitions(
    views: Sequence[NodeView],
    contradictions: Sequence[Contradiction],
    short_names: Mapping[str, str],
    *,
    with_votes: bool,
) -> Iterator[str]:
    partitions = find_partitions(views, contradictions)
    for partition in partitions if len(partitions) > 1 else []:
        active_per_node = [view.active_since for view in views if view.node in partition.nodes]
        display_names = {g.name: g.display_name for view in views for g in view.status.groups}
        names = sorted({display_names[name] for active in active_per_node for name in active})
        more = f", +{len(names) - MAX_GROUP_NAMES}" if len(names) > MAX_GROUP_NAMES else ""
        yield format_message(
            "tui-banner-runs",
            nodes=", ".join(short_names.get(node, node) for node in partition.nodes),
            votes=format_message("tui-banner-votes", votes=partition.votes, expected=partition.expected_votes)
            if partition.votes and with_votes
            else "",
            groups=", ".join(names[:MAX_GROUP_NAMES]) + more or format_message("tui-banner-nothing"),
        )


def _render_line(text: str, tone: str, glyphs: Glyphs, width: int) -> Cell:
    text = set_cell_size(truncate(text, max(2, width - 4), glyphs), max(0, width - 4))
    return ((f" {glyphs.banner} ", "bad" if tone == "alarm" else tone), (text, tone))
