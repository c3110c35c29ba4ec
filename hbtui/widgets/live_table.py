"""A table that repaints only the lines that changed.

It uses Textual's Line API, and writes 0.8 kB to the terminal per update where Textual's DataTable writes 17 kB.
"""

from __future__ import annotations

from collections.abc import Sequence

from rich.segment import Segment
from textual import events
from textual.binding import Binding
from textual.geometry import Size
from textual.message import Message
from textual.reactive import reactive
from textual.strip import Strip

from hbcore.messages.i18n import _
from hbtui.views.glyphs import UNICODE, Glyphs
from hbtui.views.rows import Cell, Column, Row
from hbtui.widgets.line_view import LineView

COLUMN_GAP = 1
_JUMP_ROWS = 1_000_000


def fit_columns(columns: Sequence[Column], width: int) -> list[int]:
    """Return each column's width in cells. The column of width 0 gets the remaining space."""
    fixed = sum(column.width for column in columns) + COLUMN_GAP * (len(columns) - 1)
    return [column.width or max(4, width - fixed) for column in columns]


class LiveTable(LineView):
    """A scrollable table of keyed rows with a cursor.

    The cursor stays on its row's key when rows are inserted, removed or reordered. With `follow_top`, a cursor on the
    first row stays on the first row instead, so that the events pane follows the newest event.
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

    empty_text = reactive("")  # shown while there are no rows; a change repaints the table

    class Highlighted(Message):
        """Posted when the cursor moves to another row. `key` is "" if it is on no row."""

        def __init__(self, table: LiveTable, key: str) -> None:
            super().__init__()
            self.table = table
            self.key = key

    class Opened(Message):
        """Posted when the user presses Enter on a row or double-clicks it."""

        def __init__(self, table: LiveTable, key: str) -> None:
            super().__init__()
            self.table = table
            self.key = key

    def __init__(
        self, title: str, glyphs: Glyphs = UNICODE, *, follow_top: bool = False, id: str | None = None
    ) -> None:
        super().__init__(title, glyphs, id=id)
        self.follow_top = follow_top
        self.columns: tuple[Column, ...] = ()
        self.rows: list[Row] = []
        self.cursor_key = ""
        self.header_height = 1  # 0 while the header is hidden
        self._index_by_key: dict[str, int] = {}

    # -- Data ----------------------------------------------------------------------------------------------------------

    def show(self, columns: tuple[Column, ...], rows: list[Row]) -> None:
        """Replace the contents. If the columns and row count are unchanged, repaint only the rows that differ."""
        old_rows, old_index = self.rows, self.cursor_index
        at_top = self.follow_top and (not old_rows or old_index == self._nearest_selectable(0, 1))
        self.rows = rows
        self._index_by_key = {row.key: index for index, row in enumerate(rows)}
        if at_top:
            self._set_cursor(self._nearest_selectable(0, 1), scroll=False)
        elif self.cursor_key not in self._index_by_key:
            self._set_cursor(self._nearest_selectable(old_index, 1), scroll=False)
        if columns != self.columns or len(old_rows) != len(rows):
            self.columns = columns
            self._update_virtual_size()
            self.refresh(layout=self.styles.is_auto_height)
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
        height, top = self.size.height - self.header_height, self.scroll_offset.y
        if index < top:
            self.scroll_to(y=index, animate=False, force=True)
        elif index >= top + height:
            self.scroll_to(y=index - height + 1, animate=False, force=True)

    def action_move(self, delta: int) -> None:
        if self.rows:
            self._set_cursor(self._nearest_selectable(self.cursor_index + delta, delta))

    def action_page(self, direction: int) -> None:
        self.action_move(direction * max(1, self.size.height - 2))

    def action_open(self) -> None:
        if self.cursor_key:
            self.post_message(self.Opened(self, self.cursor_key))

    def on_click(self, event: events.Click) -> None:
        offset = event.get_content_offset(self)
        index = self.scroll_offset.y + offset.y - self.header_height if offset else -1
        if 0 <= index < len(self.rows) and not self.rows[index].is_note:
            self._set_cursor(index)
            if event.chain > 1:
                self.action_open()

    def on_focus(self) -> None:
        self._refresh_row(self.cursor_index)

    def on_blur(self) -> None:
        self._refresh_row(self.cursor_index)

    # -- Painting ------------------------------------------------------------------------------------------------------

    def get_content_height(self, container: Size, viewport: Size, width: int) -> int:
        return len(self.rows) + self.header_height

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
            cursor = row.key == self.cursor_key and self.has_focus
            return (
                self.build_padded_strip(row.cells[0], width)
                if row.is_note
                else self._build_row_strip(row.cells, width, cursor)
            )
        if not self.rows and y == self.header_height and self.empty_text:
            return self.build_padded_strip(((self.empty_text, "muted"),), width)
        return self.build_blank_strip(width)

    def _build_row_strip(self, cells: Sequence[Cell], width: int, cursor: bool) -> Strip:
        plain = self.resolve_style("text", cursor)
        gap = Segment(" " * COLUMN_GAP, plain)
        segments: list[Segment] = []
        for column, size, runs in zip(self.columns, fit_columns(self.columns, width), cells, strict=True):
            strip = self.build_strip(runs, size, cursor)
            padding = [Segment(" " * (size - strip.cell_length), plain)]
            segments += [*padding, *strip, gap] if column.align_right else [*strip, *padding, gap]
        return Strip(segments[:-1]).adjust_cell_length(width, plain).simplify()
