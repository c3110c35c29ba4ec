"""A scrollable pane of styled text."""

from __future__ import annotations

from itertools import zip_longest

from textual import events
from textual.binding import Binding
from textual.geometry import Size
from textual.strip import Strip

from hbtui.views.glyphs import UNICODE, Glyphs
from hbtui.views.rows import Cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.line_view import LineView


class TextPane(LineView):
    """A pane that wraps long lines instead of truncating them, and repaints only the lines that changed."""

    DEFAULT_CSS = "TextPane { padding: 0 0 0 1; }"
    BINDINGS = [
        Binding("up,k", "scroll_up", "Up", show=False, id="text.up"),
        Binding("down,j", "scroll_down", "Down", show=False, id="text.down"),
        Binding("home,g", "scroll_home", "Top", show=False, id="text.top"),
        Binding("end,G", "scroll_end", "End", show=False, id="text.end"),
    ]

    def __init__(self, title: str, glyphs: Glyphs = UNICODE, *, id: str | None = None) -> None:
        super().__init__(title, glyphs, id=id)
        self._source: list[Cell] = []
        self._wrapped: list[Cell] = []
        self._width = 0

    def show(self, lines: list[Cell]) -> None:
        if lines != self._source or self._width != self.text_width:
            self._source = lines
            self._wrap()

    def on_resize(self, event: events.Resize) -> None:
        self._wrap()

    def _wrap(self) -> None:
        self._width = self.text_width
        old_lines = self._wrapped
        # Until the first layout, there is no width. Wrapping then would paint one frame with a letter on each line.
        self._wrapped = [line for runs in self._source for line in wrap_runs(runs, self._width)] if self._width else []
        # A change of the virtual size costs a layout of the whole screen, so it is avoided while the text fits.
        fits = len(self._wrapped) <= self.size.height and not self.styles.is_auto_height
        self.virtual_size = Size(0, 0 if fits else len(self._wrapped))
        for index, (old_line, new_line) in enumerate(zip_longest(old_lines, self._wrapped)):
            if old_line != new_line:
                self.refresh_view_line(index - self.scroll_offset.y)

    def render_line(self, y: int) -> Strip:
        self.lines_painted += 1
        index = y + self.scroll_offset.y
        if index < len(self._wrapped):
            return self.build_padded_strip(self._wrapped[index], self.text_width)
        return self.build_blank_strip(self.text_width)
