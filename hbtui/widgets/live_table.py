"""A table that repaints only the lines that changed.

It uses Textual's Line API, and writes 0.8 kB to the terminal per update where Textual's DataTable writes 17 kB.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache

from rich.segment import Segment
from textual import events
from textual.binding import Binding
from textual.geometry import Offset, Size
from textual.message import Message
from textual.reactive import reactive
from textual.strip import Strip

from hbcore.messages.i18n import _
from hbtui.views.glyphs import UNICODE, Glyphs
from hbtui.views.rows import Cell, Column, Row
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.line_view import LineView

GUTTER_WIDTH = 2  # for the marker of the selected row, and a space
MIN_FLEXIBLE_WIDTH = 12  # the gaps between columns are narrowed before the flexible column gets less than this
RIGHT_BUTTON = 3
_JUMP_ROWS = 1_000_000


@lru_cache(maxsize=64)
def fit_columns(columns: tuple[Column, ...], width: int) -> tuple[list[int], int]:
    """Return the width of each column and of the gaps, in cells. The column of width 0 gets the remaining space."""
    fixed = sum(column.width for column in columns)
    gaps = len(columns) - 1
    flexible = MIN_FLEXIBLE_WIDTH if any(not column.width for column in columns) else 0
    gap = 2 if fixed + 2 * gaps + flexible <= width else 1
    return [column.width or max(4, width - fixed - gap * gaps) for column in columns], gap


class LiveTable(LineView):
    """A scrollable table of keyed rows with a cursor, which is marked with ">" and highlighted while it has the focus.

    The cursor stays on its row's key when rows are inserted, removed or reordered. With `follow_top`, a cursor on the
    first row stays on the first row instead, so that the events pane follows the newest event.

    Attributes:
        toggle_width: A click on this many cells at the start of a row posts `Toggled`.
        follow_cursor: Whether to scroll to the selected row when it changes its place.
    """

    BINDINGS = [
        Binding("up,k", "move(-1)", "Up", show=False, id="table.up"),
        Binding("down,j", "move(1)", "Down", show=False, id="table.down"),
        Binding("pageup", "page(-1)", "Page up", show=False, id="table.pageup"),
        Binding("pagedown", "page(1)", "Page down", show=False, id="table.pagedown"),
        Binding("home,g", f"move(-{_JUMP_ROWS})", "First", show=False, id="table.first"),
        Binding("end,G", f"move({_JUMP_ROWS})", "Last", show=False, id="table.last"),
        Binding("enter", "open", "Open", show=False, id="table.open"),
    ]

    empty_text = reactive("", layout=True)  # shown while there are no rows; it may be an error of several lines

    class RowMessage(Message):
        """The base of the messages about one row."""

        def __init__(self, table: LiveTable, key: str) -> None:
            super().__init__()
            self.table = table
            self.key = key

    class Highlighted(RowMessage):
        """Posted when the cursor moves to another row. `key` is "" if it is on no row."""

    class Opened(RowMessage):
        """Posted when the user presses Enter on a row or double-clicks it."""

    class Toggled(RowMessage):
        """Posted when the user clicks the fold arrow of a row; see `toggle_width`."""

    class MenuRequested(RowMessage):
        """Posted after a right-click has selected a row. `screen_offset` is the position of the mouse pointer."""

        def __init__(self, table: LiveTable, key: str, screen_offset: Offset) -> None:
            super().__init__(table, key)
            self.screen_offset = screen_offset

    class EdgeReached(Message):
        """Posted when the user tries to move above the first row (`direction` -1) or below the last (1)."""

        def __init__(self, table: LiveTable, direction: int) -> None:
            super().__init__()
            self.table = table
            self.direction = direction

    def __init__(
        self, title: str, glyphs: Glyphs = UNICODE, *, follow_top: bool = False, id: str | None = None
    ) -> None:
        super().__init__(title, glyphs, id=id)
        self.follow_top = follow_top
        self.columns: tuple[Column, ...] = ()
        self.rows: list[Row] = []
        self.cursor_key = ""
        self.header_height = 1  # 0 while the header is hidden
        self.toggle_width = 0
        self.follow_cursor = False
        self._cursor_visible = True
        self._index_by_key: dict[str, int] = {}

    @property
    def text_width(self) -> int:
        """The width of a row in cells, excluding the marker and any scrollbar."""
        return max(0, super().text_width - GUTTER_WIDTH)

    # -- Data ----------------------------------------------------------------------------------------------------------

    def show(self, columns: tuple[Column, ...], rows: list[Row]) -> None:
        """Replace the contents. If the columns and row count are unchanged, repaint only the rows that differ."""
        if rows is self.rows and columns == self.columns:
            return
        old_rows = self.rows
        old_index = self.cursor_index
        at_top = self.follow_top and (not old_rows or old_index == self._nearest_selectable(0, 1))
        self.rows = rows
        self._index_by_key = {row.key: index for index, row in enumerate(rows)}
        if at_top:
            self._set_cursor(self._nearest_selectable(0, 1), scroll=False)
        elif self.cursor_key not in self._index_by_key:
            self._set_cursor(self._nearest_selectable(old_index, 1), scroll=False)
        elif self.cursor_index != old_index and self.follow_cursor and self._cursor_visible:
            self.call_after_refresh(self.on_resize)
        if columns != self.columns or len(old_rows) != len(rows):
            self.columns = columns
            self._update_virtual_size()
            self.refresh(layout=self.styles.is_auto_height and len(old_rows) != len(rows))
            return
        for index, (old_row, new_row) in enumerate(zip(old_rows, rows, strict=True)):
            if old_row is not new_row and old_row != new_row:
                self._refresh_row(index)

    def set_header_visible(self, visible: bool) -> None:
        if self.header_height != int(visible):
            self.header_height = int(visible)
            self._update_virtual_size()
            self.refresh()

    def _update_virtual_size(self) -> None:
        self.virtual_size = Size(0, len(self.rows) + self.header_height)

    # -- Cursor --------------------------------------------------------------------------------------------------------

    @property
    def cursor_index(self) -> int:
        return self._index_by_key.get(self.cursor_key, -1)

    def select(self, key: str) -> None:
        if key in self._index_by_key:
            self._set_cursor(self._index_by_key[key])

    def set_cursor_visible(self, visible: bool) -> None:
        """Show or hide the cursor, so that several tables can share one selection."""
        if visible != self._cursor_visible:
            self._cursor_visible = visible
            self._refresh_row(self.cursor_index)

    def _nearest_selectable(self, index: int, direction: int) -> int:
        """Return the index of the selectable row nearest to `index`, searching in `direction` first, or -1."""
        if not self.rows:
            return -1
        last = len(self.rows) - 1
        index = max(0, min(index, last))
        ahead, behind = range(index, last + 1), range(index, -1, -1)
        for candidates in (ahead, behind) if direction > 0 else (behind, ahead):
            for candidate in candidates:
                if not self.rows[candidate].is_note:
                    return candidate
        return -1

    def _set_cursor(self, index: int, scroll: bool = True) -> None:
        key = self.rows[index].key if 0 <= index < len(self.rows) else ""
        if key == self.cursor_key:
            return
        self._refresh_row(self.cursor_index)
        self.cursor_key = key
        self._refresh_row(index)
        if scroll and key:
            self._scroll_into_view(index)
        self.post_message(self.Highlighted(self, key))

    def _scroll_into_view(self, index: int) -> None:
        height = self.size.height - self.header_height
        top = self.scroll_offset.y
        if height <= 0:
            return
        if index < top:
            self.scroll_to(y=index, animate=False, force=True, immediate=True)
        elif index >= top + height:
            self.scroll_to(y=index - height + 1, animate=False, force=True, immediate=True)

    def action_move(self, delta: int) -> None:
        index = self._nearest_selectable(self.cursor_index + delta, delta)
        if index == self.cursor_index:
            self.post_message(self.EdgeReached(self, 1 if delta > 0 else -1))
        self._set_cursor(index)

    def action_page(self, direction: int) -> None:
        self.action_move(direction * max(1, self.size.height - 2))

    def action_open(self) -> None:
        if self.cursor_key:
            self.post_message(self.Opened(self, self.cursor_key))

    def on_click(self, event: events.Click) -> None:
        offset = event.get_content_offset(self)
        if offset is None or offset.y < self.header_height:
            return
        index = self.scroll_offset.y + offset.y - self.header_height
        if index >= len(self.rows) or self.rows[index].is_note:
            return
        self._set_cursor(index)
        if event.button == RIGHT_BUTTON:
            self.post_message(self.MenuRequested(self, self.cursor_key, event.screen_offset))
        elif self.toggle_width and offset.x < GUTTER_WIDTH + self.toggle_width:
            self.post_message(self.Toggled(self, self.cursor_key))
        elif event.chain > 1:
            self.action_open()

    def on_resize(self) -> None:
        if self.cursor_key and self._cursor_visible:
            self._scroll_into_view(self.cursor_index)

    def on_focus(self) -> None:
        self._refresh_row(self.cursor_index)

    def on_blur(self) -> None:
        self._refresh_row(self.cursor_index)

    # -- Painting ------------------------------------------------------------------------------------------------------

    def get_content_height(self, container: Size, viewport: Size, width: int) -> int:
        return (len(self.rows) or len(self._wrap_empty_text(width - GUTTER_WIDTH))) + self.header_height

    def _wrap_empty_text(self, width: int) -> list[Cell]:
        return wrap_runs(((self.empty_text, "muted"),), max(MIN_FLEXIBLE_WIDTH, width))

    def _refresh_row(self, index: int) -> None:
        if index >= 0 and index >= self.scroll_offset.y:
            self.refresh_view_line(index + self.header_height - self.scroll_offset.y)

    def render_line(self, y: int) -> Strip:
        width = self.text_width
        self.lines_painted += 1
        if y < self.header_height:
            return self._build_row_strip([((_(column.title), "muted"),) for column in self.columns], width, False)
        index = y - self.header_height + self.scroll_offset.y
        if index < len(self.rows):
            row = self.rows[index]
            if row.is_note:
                return self._build_note_strip(row.cells[0], width)
            return self._build_row_strip(row.cells, width, row.key == self.cursor_key and self._cursor_visible)
        if not self.rows and self.empty_text and index < len(lines := self._wrap_empty_text(width)):
            return self._build_note_strip(lines[index], width)
        return self.build_blank_strip(width + GUTTER_WIDTH)

    def _build_note_strip(self, runs: Cell, width: int) -> Strip:
        return self.build_padded_strip(((" " * GUTTER_WIDTH, "text"), *runs), width + GUTTER_WIDTH)

    def _build_row_strip(self, cells: Sequence[Cell], width: int, selected: bool) -> Strip:
        cursor = selected and (self.has_focus or not self.can_focus)
        plain = self.resolve_style("text", cursor)
        sizes, gap_width = fit_columns(self.columns, width)
        gap = Segment(" " * gap_width, plain)
        segments = [Segment("> ", self.resolve_style("title", cursor)) if selected else Segment("  ", plain)]
        for column, size, runs in zip(self.columns, sizes, cells, strict=True):
            strip = self.build_strip(runs, size, cursor)
            padding = [Segment(" " * (size - strip.cell_length), plain)]
            segments += [*padding, *strip, gap] if column.align_right else [*strip, *padding, gap]
        return Strip(segments[:-1]).adjust_cell_length(width + GUTTER_WIDTH, plain).simplify()
