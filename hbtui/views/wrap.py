"""Word wrapping for styled text."""

from __future__ import annotations

from rich.cells import cell_len, chop_cells

from hbcore.messages.text_width import split_tokens
from hbtui.views.sparkline import TextRun

MAX_INDENT = 12


def wrap_runs(runs: tuple[TextRun, ...], width: int) -> list[tuple[TextRun, ...]]:
    """Wrap text runs into lines of at most `width` cells, splitting long words instead of truncating them.

    A short first run is treated as a label, and continuation lines are indented by its width.
    """
    label_width = cell_len(runs[0][0]) if runs else 0
    has_label = len(runs) > 1 and 0 < label_width <= MAX_INDENT and label_width * 3 <= width
    paragraph = _Paragraph(width, indent=label_width if has_label else 0)
    if has_label:
        paragraph.add_token(*runs[0])
        runs = runs[1:]
    for text, tone in runs:
        for token in split_tokens(text):
            paragraph.add_token(token, tone)
    return [tuple(line) for line in paragraph.lines]


class _Paragraph:
    """Lines that are being filled. All but the first begin with `indent` spaces."""

    def __init__(self, width: int, indent: int) -> None:
        self.lines: list[list[TextRun]] = [[]]
        self._width = width
        self._indent = indent
        self._used = 0  # cells of the last line

    def add_token(self, token: str, tone: str) -> None:
        """Append a word or whitespace. Whitespace at a line break is dropped, and a word that is too long is split."""
        size = cell_len(token)
        if self._needs_break(size):
            self._start_line()
            if token.isspace():
                return
        if self._used + size <= self._width:
            self._append(token, tone, size)
            return
        for chunk in chop_cells(token, max(1, self._width - self._indent)):
            if self._needs_break(cell_len(chunk)):
                self._start_line()
            self._append(chunk, tone, cell_len(chunk))

    def _needs_break(self, size: int) -> bool:
        return self._used + size > self._width and self._used > self._indent

    def _start_line(self) -> None:
        self.lines.append([(" " * self._indent, "text")] if self._indent else [])
        self._used = self._indent

    def _append(self, text: str, tone: str, size: int) -> None:
        self.lines[-1].append((text, tone))
        self._used += size
