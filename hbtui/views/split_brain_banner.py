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
from hbtui.state.node_views import AlarmEntry, DualRun
from hbtui.views import formatting
from hbtui.views.glyphs import Glyphs
from hbtui.views.rows import Cell

TWO_LINE_MIN_HEIGHT = 24  # lines of a terminal on which the band has two
MAX_GROUP_NAMES = 3  # groups that are named for a side


def render_active(
    entries: Sequence[AlarmEntry], contradictions: Sequence[Contradiction], views: Sequence[NodeView], glyphs: Glyphs, now: float,
    width: int, height: int,
) -> list[Cell]:  # fmt: skip
    """`now`: unix seconds by the clock of the alarms. Nothing where the nodes agree."""
    conflicts = [entry for entry in entries if entry.from_comparison]
    if not conflicts:
        return []
    worst = conflicts[0]
    tone = "alarm" if worst.alarm.severity == "critical" else "warn"
    short_names = formatting.build_short_names([view.node for view in views])
    more = f" +{len(conflicts) - 1}" if len(conflicts) > 1 else ""
    suffix = f"{more}  {formatting.format_duration(now - worst.alarm.since)}  {format_message('tui-band-key')} "
    text = formatting.shorten_node_names(worst.alarm.text, short_names)
    max_width = width - cell_len(suffix) - 4
    text = text if cell_len(text) <= max_width else first_sentence(text)
    text = text if cell_len(text) <= max_width else set_cell_size(text, max(0, max_width))
    lines = [_render_line(text + suffix, tone, glyphs, width)]
    if height >= TWO_LINE_MIN_HEIGHT and tone == "alarm":
        acknowledged = (
            [format_message("tui-band-seen", by=worst.acknowledgment.by)] if worst.acknowledgment is not None else []
        )
        lines.append(
            _render_line(
                " | ".join([*_describe_partitions(views, contradictions, short_names), *acknowledged]),
                tone,
                glyphs,
                width,
            )
        )
    return lines


def render_resolved(dual_run: DualRun, short_names: Mapping[str, str], glyphs: Glyphs, width: int) -> list[Cell]:
    """Once the nodes agree again: nobody may overlook that data was written twice."""
    nodes = format_message("tui-both").join(short_names.get(node, node) for node in dual_run.nodes)
    duration = formatting.format_duration(dual_run.until - dual_run.since)
    text = format_message("tui-band-over", group=dual_run.group.display_name, nodes=nodes, span=duration)
    return [_render_line(text, "warn", glyphs, width)]


def _describe_partitions(
    views: Sequence[NodeView], contradictions: Sequence[Contradiction], short_names: Mapping[str, str]
) -> Iterator[str]:
    partitions = find_partitions(views, contradictions)
    for partition in partitions if len(partitions) > 1 else []:
        active_per_node = [view.active_since for view in views if view.node in partition.nodes]
        display_names = {g.name: g.display_name for view in views for g in view.status.groups}
        names = sorted({display_names[name] for active in active_per_node for name in active})
        more = f", +{len(names) - MAX_GROUP_NAMES}" if len(names) > MAX_GROUP_NAMES else ""
        yield format_message(
            "tui-band-runs", nodes=", ".join(short_names.get(node, node) for node in partition.nodes),
            votes=format_message("tui-band-votes", votes=partition.votes, expected=partition.expected_votes) if partition.votes else "",
            groups=", ".join(names[:MAX_GROUP_NAMES]) + more or format_message("tui-band-nothing"),
        )  # fmt: skip


def _render_line(text: str, tone: str, glyphs: Glyphs, width: int) -> Cell:
    return ((f" {glyphs.banner} ", "bad" if tone == "alarm" else tone), (set_cell_size(text, max(0, width - 4)), tone))
