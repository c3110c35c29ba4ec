"""A scrolling text whose lines wrap below their own indentation."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec import Struct
from textual.app import ComposeResult
from textual.containers import VerticalScroll
from textual.content import Content
from textual.widgets import Static

from hbcore.messages.text_width import display_width, wrap_text
from hbtui.views.glyphs import Tone
from hbtui.views.rows import Cell
from hbtui.widgets.bar import build_content
from hbtui.widgets.form import use_plain_scrollbar

MIN_TEXT_WIDTH = 20


class Line(Struct, frozen=True):
    """A paragraph: `text` in `tone`, wrapped to the right of `prefix`."""

    text: str = ""
    tone: Tone = "text"
    prefix: Cell = ()


def build_heading(text: str) -> Line:
    return Line(text.upper(), "muted")


def build_table(rows: Sequence[Sequence[tuple[str, Tone]]]) -> Iterator[Line]:
    """Yield a line per row, with aligned columns. Only the last column wraps."""
    widths = [max(display_width(text) for text, __ in column) + 2 for column in zip(*rows, strict=True)]
    for *cells, (last_text, last_tone) in rows:
        padded = ((text + " " * (widths[i] - display_width(text)), tone) for i, (text, tone) in enumerate(cells))
        yield Line(last_text, last_tone, tuple(padded))


def _remove_controls(text: str) -> str:
    return "".join(char if char.isprintable() else " " for char in text)


class Report(VerticalScroll):
    """The widget that shows `Line`s. Their text may come from any file or host."""

    DEFAULT_CSS = """
    Report { scrollbar-size-vertical: 1; scrollbar-gutter: stable; scrollbar-background: $background; }
    Report > Static { text-wrap: nowrap; text-overflow: clip; }
    """

    def __init__(self) -> None:
        super().__init__()
        self.lines: list[Line] = []
        self._text = Static(markup=False)

    def compose(self) -> ComposeResult:
        yield self._text

    def on_mount(self) -> None:
        use_plain_scrollbar(self)

    def show(self, lines: Iterable[Line]) -> None:
        self.lines = list(lines)
        self._paint()

    def on_resize(self) -> None:
        self._paint()

    def _paint(self) -> None:
        rows: list[Cell] = []
        for line in self.lines:
            prefix = tuple((_remove_controls(text), tone) for text, tone in line.prefix)
            indent = sum(display_width(text) for text, __ in prefix)
            width = max(MIN_TEXT_WIDTH, self.size.width - indent - 1)
            for part in wrap_text(_remove_controls(line.text), width) or [""]:
                rows.append((*prefix, (part, line.tone)))
                prefix = ((" " * indent, "text"),)
        self._text.update(Content("\n").join(build_content(row, self.app.current_theme.ansi) for row in rows))
