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
    indent = label_width if len(runs) > 1 and label_width <= MAX_INDENT and label_width * 3 <= width else 0
    lines: list[tuple[TextRun, ...]] = []
    line: list[TextRun] = []
    used = 0
    for index, (text, tone) in enumerate(runs):
        for token in [text] if index == 0 and indent else split_tokens(text):
            size = cell_len(token)
            if used + size > width and used > indent:
                lines.append(tuple(line))
                line, used = [(" " * indent, "text")] if indent else [], indent
                if token.isspace():
                    continue
            for chunk in chop_cells(token, max(1, width - indent)) if size > width - used else [token]:
                if used + cell_len(chunk) > width and used > indent:
                    lines.append(tuple(line))
                    line, used = [(" " * indent, "text")] if indent else [], indent
                line.append((chunk, tone))
                used += cell_len(chunk)
    lines.append(tuple(line))
    return lines
