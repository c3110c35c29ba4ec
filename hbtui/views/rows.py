"""Define the table types, and the helpers that the builders of rows share.

A row's key identifies the same object for as long as the object exists. Equal input produces equal rows, so a table can
find what changed by comparing them.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from hbcore.api.client.public import parse_duration_ns
from hbcore.api.schema.status import ClusterStatus, GroupStatus, LinkStatus
from hbcore.messages.short_names import shorten_node_names
from hbtui.data.filter import RowFilter
from hbtui.views.glyphs import (
    Glyphs,
)
from hbtui.views.sparkline import TextRun
from hbtui.views.wrap import wrap_runs

Cell = tuple[TextRun, ...]
EMPTY_CELL: Cell = ()
Thresholds = tuple[float, float]  # the cluster's warntime and deadtime, in milliseconds


class Row(Struct, frozen=True):
    """A table row.

    Attributes:
        key: The row's identity, as "kind:name".
        cells: One cell per column, or a single cell for a note.
        is_note: Whether it is a line of text that spans the table and cannot be selected.
    """

    key: str
    cells: tuple[Cell, ...]
    is_note: bool = False

    @property
    def text(self) -> str:
        return " ".join("".join(text for text, __ in cell) for cell in self.cells)


class Column(Struct, frozen=True):
    """A table column. `width` is in cells; 0 takes the remaining space."""

    title: str
    width: int
    align_right: bool = False


class ViewContext(Struct, frozen=True):
    """Everything besides the status that rendering depends on.

    Attributes:
        glyphs: The glyph set.
        now: The current time, in monotonic seconds.
        lag: The age of the status, in seconds.
        width: The available width, in cells.
        row_filter: The active row filter, if any.
    """

    glyphs: Glyphs
    now: float = 0.0
    lag: float = 0.0
    width: int = 76
    row_filter: RowFilter | None = None


def cell(text: str, tone: str = "text") -> Cell:
    return ((text, tone),)


def get_timing_ms(status: ClusterStatus, option: str, default: float) -> float:
    """Return a timing option from the status in milliseconds, or `default` if it is missing or invalid."""
    for setting in status.settings:
        if setting.option == option:
            return (parse_duration_ns(setting.value) or 0) / 1e6 or default
    return default


def get_thresholds(status: ClusterStatus) -> Thresholds:
    return get_timing_ms(status, "warntime", 250.0), get_timing_ms(status, "deadtime", 500.0)


def best_link(links: Iterable[LinkStatus]) -> LinkStatus | None:
    """Return the fastest link that is not down, or None. Its latency is shown as the node's latency."""
    usable = [link for link in links if link.state != "down"]
    return min(usable, key=lambda link: link.rtt_ms if link.rtt_ms is not None else 1e9, default=None)


def seconds_since(status: ClusterStatus, view: ViewContext, since: float | None) -> float | None:
    """Return the seconds elapsed since a Unix time on the reporting node's clock, or None if `since` is None."""
    return None if since is None else max(0.0, status.at + view.lag - since)


def note_rows(key: str, text: str, is_problem: bool, view: ViewContext) -> list[Row]:
    """Return unselectable table rows that show a problem in full, or the first two lines of any other message."""
    if not text:
        return []
    runs: Cell = (("    ", "text"), (text, "warn" if is_problem else "muted"))
    lines = wrap_runs(runs, max(20, view.width))[: None if is_problem else 2]
    return [Row(f"{key}/{index}", (line,), is_note=True) for index, line in enumerate(lines)]


def paragraph_rows(key: str, text: str, view: ViewContext, tone: str = "muted") -> list[Row]:
    """Return unselectable table rows that show a whole message, wrapped to the width of the view."""
    lines = wrap_runs(((text, tone),), max(20, view.width))
    return [Row(f"{key}/{index}", (line,), is_note=True) for index, line in enumerate(lines)]


def is_displaced(group: GroupStatus) -> bool:
    """True if the group is running on a node other than its preferred node. A leader's group has none."""
    return bool(group.node and group.prefer and group.node != group.prefer[0]) and not group.follows_leader


def shorten_names(lines: Iterable[Cell], status: ClusterStatus) -> list[Cell]:
    """Replace the names of the cluster's nodes with their short forms."""
    short_names = status.short_names
    return [tuple((shorten_node_names(text, short_names), tone) for text, tone in line) for line in lines]
