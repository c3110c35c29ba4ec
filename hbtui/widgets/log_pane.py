"""A pane for a long log, with a cursor line."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Sequence

from textual import events
from textual.binding import Binding
from textual.message import Message
from textual.strip import Strip

from hbcore.api.client.public import LogLine
from hbtui.views.glyphs import Glyphs
from hbtui.views.rows import Cell
from hbtui.widgets.line_view import LineView

WHEEL_LINES = 3


class LogPane(LineView):
    """Shows lines that may each take several rows. Only the visible ones are wrapped, so their number costs nothing.

    The cursor stays on its line when lines are added or filtered. While `is_following`, it moves to each new last line.

    Attributes:
        lines: The lines, oldest first.
        cursor: The index of the selected line.
        empty_rows: What is shown if there are no lines.
    """

    BINDINGS = [
        Binding("up,k", "move(-1)", show=False),
        Binding("down,j", "move(1)", show=False),
        Binding("pageup", "page(-1)", show=False),
        Binding("pagedown", "page(1)", show=False),
        Binding("home,g", "top", show=False),
        Binding("end,G", "follow", show=False),
    ]

    class Moved(Message):
        """Posted when the user has moved the cursor."""

    def __init__(self, glyphs: Glyphs, render: Callable[[LogLine, int], list[Cell]]) -> None:
        """Create an empty pane. `render` returns the rows of a line for a width in cells."""
        super().__init__("", glyphs, id="page")
        self.lines: Sequence[LogLine] = []
        self.cursor = 0
        self.is_following = True
        self.empty_rows: list[Cell] = []
        self._render_rows = render
        self._top = 0  # the index of the first visible line
        self._rows: list[tuple[int, Cell]] = []  # the visible rows, with the index of their line
        self._painted_cursor: int | None = None
        self._must_center = False

    @property
    def selected(self) -> LogLine | None:
        return self.lines[self.cursor] if self.lines else None

    def show(self, lines: Sequence[LogLine]) -> None:
        if lines is not self.lines:
            selected, offset = self.selected, self.cursor - self._top
            self.lines = lines
            self.cursor = max(0, len(lines) - 1) if self.is_following or selected is None else self._locate(selected)
            self._top = max(0, self.cursor - offset)
        self._lay_out()

    def jump_to(self, line: LogLine) -> None:
        """Select a line, and show it with what precedes and follows it."""
        self.cursor, self.is_following, self._must_center = self._locate(line), False, True
        self._lay_out()

    def _locate(self, line: LogLine) -> int:
        """Return the index of a line or, if it is not shown, of the nearest later one."""
        first = bisect_left(self.lines, line.at, key=lambda item: item.at)
        equal = None
        for index in range(first, len(self.lines)):
            if self.lines[index] is line:
                return index
            if self.lines[index].at != line.at:
                break
            if equal is None and self.lines[index] == line:  # the log was loaded again
                equal = index
        return max(0, min(first, len(self.lines) - 1)) if equal is None else equal

    # -- Keys and mouse ------------------------------------------------------------------------------------------------

    def action_move(self, delta: int) -> None:
        self.cursor = max(0, min(self.cursor + delta, len(self.lines) - 1))
        self.is_following = self.cursor >= len(self.lines) - 1
        self._lay_out()
        self.post_message(self.Moved())

    def action_page(self, direction: int) -> None:
        step = direction * max(1, len({index for index, __ in self._rows}) - 1)
        self._top = max(0, self._top + step)
        self.action_move(step)

    def action_top(self) -> None:
        self.action_move(-len(self.lines))

    def action_follow(self) -> None:
        self.action_move(len(self.lines))

    def on_mouse_scroll_up(self) -> None:
        self._top = max(0, self._top - WHEEL_LINES)
        self.action_move(-WHEEL_LINES)

    def on_mouse_scroll_down(self) -> None:
        self._top += WHEEL_LINES
        self.action_move(WHEEL_LINES)

    def on_click(self, event: events.Click) -> None:
        if self.lines and 0 <= event.y < len(self._rows):
            self.action_move(self._rows[event.y][0] - self.cursor)

    # -- Painting ------------------------------------------------------------------------------------------------------

    def on_resize(self) -> None:
        self._lay_out()

    def _lay_out(self) -> None:
        """Choose the visible rows, and repaint if they have changed."""
        width, height = self.text_width, self.size.height
        if not width or not height:
            return
        rendered: dict[int, list[Cell]] = {}

        def render(index: int) -> list[Cell]:
            if index not in rendered:
                rendered[index] = self._render_rows(self.lines[index], width)
            return rendered[index]

        def find_top(last: int, rows: int) -> int:
            """Return the first line from which `last` ends within this many rows."""
            rows -= len(render(last))
            while last > 0 and (rows := rows - len(render(last - 1))) >= 0:
                last -= 1
            return last

        rows = [(-1, row) for row in self.empty_rows]
        if self.lines:
            if self._must_center:
                self._top, self._must_center = find_top(self.cursor, height // 2 + 1), False
            # No rows stay empty at the bottom, and the selected line is visible as a whole.
            self._top = min(self._top, self.cursor, find_top(len(self.lines) - 1, height))
            self._top = max(self._top, find_top(self.cursor, height))
            rows = []
            for index in range(self._top, min(len(self.lines), self._top + height)):
                if len(rows) < height:
                    rows += [(index, row) for row in render(index)]
            if self._top and len(rows) < height:  # the end of the line above fills the rest
                rows[:0] = [(self._top - 1, row) for row in render(self._top - 1)[len(rows) - height :]]
        painted = self._rows, self._painted_cursor
        self._rows, self._painted_cursor = rows[:height], None if self.is_following else self.cursor
        if painted != (self._rows, self._painted_cursor):
            self.refresh()

    def render_line(self, y: int) -> Strip:
        self.lines_painted += 1
        width = self.text_width
        if y >= len(self._rows):
            return self.build_blank_strip(width)
        index, row = self._rows[y]
        is_cursor = index == self._painted_cursor
        return self.build_strip(row, width, is_cursor).adjust_cell_length(width, self.resolve_style("text", is_cursor))
