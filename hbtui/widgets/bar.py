"""A widget for fixed lines of styled text, such as the header, alarms, demo bar and footer."""

from __future__ import annotations

from collections.abc import Sequence

from textual.content import Content
from textual.widgets import Static

from hbtui import theme
from hbtui.views.rows import Cell


def build_content(runs: Cell, ansi: bool) -> Content:
    """Convert text runs to Textual content without parsing markup. `ansi` is true for an ANSI theme."""
    return Content.assemble(*((text, theme.get_style(tone, ansi)) for text, tone in runs))


class Bar(Static):
    """One or more lines of styled text; hidden while it has none."""

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id, markup=False)
        self.lines: list[Cell] = []
        self.display = False

    def show(self, lines: Sequence[Cell]) -> None:
        """Replace the lines, and repaint only if they changed."""
        if list(lines) == self.lines:
            return
        layout = len(lines) != len(self.lines) or self.styles.text_wrap == "wrap"  # the height may change
        self.lines = list(lines)
        self.display = bool(lines)
        ansi = self.app.current_theme.ansi
        self.update(Content("\n").join(build_content(runs, ansi) for runs in self.lines), layout=layout)
