"""Render lines of key hints."""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.messages import text_width
from hbtui.views.rows import Cell
from hbtui.views.sparkline import TextRun


def _hint_width(key: str, label: str) -> int:
    return len(key) + text_width.display_width(label) + 3


def render_key_hints(hints: Sequence[tuple[str, str]], width: int, tone: str) -> Cell:
    """Format (key, label) pairs as one line, with narrower gaps if it would exceed `width` cells."""
    gap = " " if sum(_hint_width(key, label) for key, label in hints) <= width else ""
    runs: list[TextRun] = []
    for key, label in hints:
        runs += [(f" {key}", "key"), (f" {label}{gap}", tone)]
    return tuple(runs)
