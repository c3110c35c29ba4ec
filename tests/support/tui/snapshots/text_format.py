"""Convert a screen to the text of its snapshot, or to ANSI sequences for viewing.

Each row is followed by the parts of it that have a meaningful style, such as `warning[44s]`. The styles are the theme's
colors in `COLORS`, and `highlight` for the cursor, a focused field or a button. Whatever a dialog dims is left out, so
that a change to the dashboard does not change the snapshots of all dialogs.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby
from typing import Any

from rich.color import ColorSystem
from rich.segment import Segment
from rich.style import Style
from textual.app import App
from textual.color import Color
from textual.geometry import Region
from textual.strip import Strip

COLORS = ("success", "warning", "error", "primary", "secondary")
BACKGROUNDS = ("background", "surface", "panel")
MAX_QUOTED = 16  # characters of a styled part; enough to find it in its row
TOLERANCE = 2  # Textual rounds a theme's colors when it derives their shades


class _Palette:
    def __init__(self, app: App[Any]) -> None:
        self._colors = {name: Color.parse(app.theme_variables[name]).rgb for name in (*COLORS, *BACKGROUNDS)}
        self._names: dict[Style | None, str] = {None: ""}

    def _find_name(self, color: Any, names: tuple[str, ...]) -> str:
        def is_near(name: str) -> bool:
            return all(abs(a - b) <= TOLERANCE for a, b in zip(self._colors[name], color.get_truecolor(), strict=True))

        return next(filter(is_near, names), "") if color is not None else ""

    def describe(self, segment: Segment) -> str:
        if (style := segment.style) not in self._names and style is not None:
            is_highlighted = style.reverse or (style.bgcolor and not self._find_name(style.bgcolor, BACKGROUNDS))
            names = self._find_name(style.color, COLORS), "highlight" if is_highlighted else ""
            self._names[style] = "+".join(filter(None, names))
        return self._names[style]


def _list_shown_regions(app: App[Any]) -> list[Region]:
    screen = app.screen
    if screen.styles.background.a == 1:
        return [screen.region]
    return [widget.region for widget in screen.displayed_children if widget.visible]


def _iter_notes(strip: Strip, palette: _Palette) -> Iterator[str]:
    for name, segments in groupby(strip, palette.describe):
        text = " ".join("".join(segment.text for segment in segments).strip(" │─╭╮╰╯").split())
        if name and text:
            yield f"{name}[{text[:MAX_QUOTED].rstrip()}]"


def format_snapshot(app: App[Any]) -> str:
    """Return the rows of the top screen, each with its notes."""
    palette, regions, lines = _Palette(app), _list_shown_regions(app), []
    for y, strip in enumerate(app.screen._compositor.render_strips()):
        if not (spans := [region.column_span for region in regions if y in region.line_range]):
            lines.append("")
            continue
        start, end = min(span[0] for span in spans), max(span[1] for span in spans)
        shown = strip.crop(start, end)
        line = " " * start + shown.text + " " * (strip.cell_length - end)
        notes = " ".join(_iter_notes(shown, palette))
        lines.append(f"{line} ¦ {notes}" if notes else line.rstrip())
    return "\n".join(lines) + "\n"


def format_ansi(app: App[Any], color_system: ColorSystem) -> str:
    """Return the top screen as a terminal would receive it."""

    def render(segment: Segment) -> str:
        if (style := segment.style) is None:
            return segment.text
        style = Style.parse(str(style))
        style._ansi = None  # cached regardless of the color system
        return style.render(segment.text, color_system=color_system)

    return "".join("".join(map(render, strip)) + "\n" for strip in app.screen._compositor.render_strips())
