"""Render the log page: its lines, the bar of nodes and the summary of the cause."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from itertools import groupby

from rich.cells import cell_len, set_cell_size

from hbcore.api.client.public import Failure, LogLine, Rank
from hbcore.api.schema.agents import JournalExcerpt
from hbcore.api.schema.status import GroupStatus
from hbcore.messages import format_message
from hbcore.messages.time_format import format_date, format_time
from hbtui.views.glyphs import Glyphs
from hbtui.views.rows import Cell
from hbtui.views.wrap import wrap_runs

CLUSTER_SOURCE = ""  # the source of the lines that the cluster itself contributes
WIDE_WIDTH = 110  # from here on, there is room for a column of sources
SOURCE_WIDTH = 14
_TONES = {Rank.NONE: "text", Rank.ROUTINE: "warn", Rank.OUTCOME: "warn"}


class LogSearch:
    """Words that a line must contain, in any case; `!word` excludes. They are no patterns, since logs have brackets."""

    def __init__(self, text: str) -> None:
        words = text.lower().split()
        self._excluded = [word[1:] for word in words if word.startswith("!") and len(word) > 1]
        self._required = [word for word in words if not word.startswith("!") or len(word) == 1]
        self._pattern = re.compile(f"({'|'.join(map(re.escape, self._required))})", re.IGNORECASE)

    def matches(self, line: LogLine) -> bool:
        text = f"{line.source} {line.text}".lower()
        return all(word in text for word in self._required) and not any(word in text for word in self._excluded)

    def highlight(self, text: str, tone: str) -> Cell:
        parts = self._pattern.split(text) if self._required else [text]
        return tuple((part, "warn-badge" if index % 2 else tone) for index, part in enumerate(parts) if part)


def _wrap(runs: Cell, width: int) -> list[Cell]:
    """Wrap without a label, and join the words again. Each run costs an escape sequence, and a log has many words."""
    return [
        tuple(("".join(text for text, __ in words), tone) for tone, words in groupby(row, key=lambda run: run[1]))
        for row in wrap_runs((("", "text"), *runs), width)
    ]


def format_moment(at: float, now: float) -> str:
    """Return the time of day, after the month and the day unless they are today's. Both arguments are Unix times."""
    date = format_date(at)
    return format_time(at) if date == format_date(now) else f"{date[5:]} {format_time(at)}"


def render_line(
    line: LogLine, width: int, glyphs: Glyphs, search: LogSearch, now: float, *, first_at: float, is_cause: bool
) -> list[Cell]:
    """Return the rows of a line. Its text is wrapped beside the time, and the cause has a mark on each row.

    `first_at` is the time of the oldest line. If that needs a date, the other times leave room for one.
    """
    is_own = line.source == CLUSTER_SOURCE
    label = f"{format_moment(line.at, now):>{len(format_moment(first_at, now))}} "
    text = search.highlight(line.text, "calm" if is_own else _TONES.get(line.rank, "bad" if is_cause else "error"))
    source = format_message("tui-logs-cluster") if is_own else line.source
    if width >= WIDE_WIDTH:
        is_long = cell_len(source) > SOURCE_WIDTH
        label += f"{set_cell_size(source, SOURCE_WIDTH - is_long)}{glyphs.ellipsis * is_long} "
    indent = cell_len(label)
    rows = _wrap(text, max(10, width - indent - 3))
    marks = [(f"{glyphs.bad} ", "bad"), (f"{glyphs.bar} ", "bad")] if is_cause else [("  ", "text")] * 2
    return [
        ((" ", "text"), marks[bool(index)], (" " * indent if index else label, "muted"), *row)
        for index, row in enumerate(rows)
    ]


def is_open(failure: Failure, group: GroupStatus) -> bool:
    """True if a failure lasts, or if it has been neither overcome nor cleaned up."""
    is_on_record = group.is_down or any(resource.failcount for resource in group.resources)
    return math.isinf(failure.until) or (is_on_record and not failure.is_over)


def render_nodes(
    names: Mapping[str, str], shown: str, group: GroupStatus, failures: Sequence[Failure], glyphs: Glyphs, now: float
) -> list[Cell]:
    """Return a label for each node in `names`, which has their short names."""
    by_node = {failure.node: failure for failure in failures}
    labels: list[Cell] = []
    for node, name in names.items():
        label: Cell = ((" ", "text"), (f" {name} ", "badge" if node == shown else "strong"))
        if (failure := by_node.get(node)) is not None:
            code = "tui-logs-node-recovered" if failure.is_over else "tui-logs-node-failed"
            text = format_message(code, time=format_moment(failure.at, now))
            label += ((f" {glyphs.bad} {text}", "error") if is_open(failure, group) else (f" {text}", "warn"),)
        if group.is_active_on(node):
            separator = "" if failure is None else f" {glyphs.dot}"
            label += ((f"{separator} {format_message('tui-logs-node-active')}", "ok"),)
        labels.append((*label, (" ", "text")))
    return labels


def render_cause(cause: LogLine | None, failure: Failure, glyphs: Glyphs, now: float, width: int) -> list[Cell]:
    """Return the rows that keep the cause in view wherever the user scrolls."""
    if cause is None:
        return [((f"  {format_message('tui-logs-no-cause', time=format_moment(failure.at, now))}", "muted"),)]
    label = f" {format_message('tui-logs-cause')} "
    indent = cell_len(label) + 2
    first, *rest = _wrap(((" ".join(cause.text.split()), "strong"),), max(10, width - indent - 2))
    rows = [
        ((" ", "text"), (label, "warn-badge" if failure.is_over else "alarm"), (" ", "text"), *first),
        *(((" " * indent, "text"), *row) for row in rest),
    ]
    return rows if len(rows) <= 2 else [rows[0], (*rows[1], (glyphs.ellipsis, "muted"))]


def describe_sources(excerpts: Sequence[JournalExcerpt], width: int, glyphs: Glyphs) -> str:
    """Name the files and journals that were read, in at most `width` cells. Directories are the first to be dropped."""
    paths = [file.path for excerpt in excerpts for file in excerpt.files or () if file.error is None]
    units = [excerpt.unit.removesuffix(".service") for excerpt in excerpts if excerpt.unit and excerpt.error is None]
    journals = [format_message("tui-logs-journal", unit=unit) for unit in units]
    for files in (paths, [path.rpartition("/")[2] for path in paths]):
        if cell_len(text := ", ".join([*files, *journals])) <= width:
            return text
    return set_cell_size(text, width - 1) + glyphs.ellipsis if width > 1 else ""
