"""The base class of the table and text panes."""

from __future__ import annotations

from rich.cells import cell_len, set_cell_size
from rich.segment import Segment
from rich.style import Style as RichStyle
from textual.content import Content
from textual.geometry import Region
from textual.scroll_view import ScrollView
from textual.scrollbar import ScrollBarRender
from textual.strip import Strip
from textual.style import Style

from hbtui import theme
from hbtui.views.glyphs import UNICODE, Glyphs
from hbtui.views.rows import Cell


class PlainScrollBar(ScrollBarRender):
    """A scrollbar drawn in whole cells, because Textual's partial blocks are not ASCII."""

    VERTICAL_BARS = [" "] * 8


class LineView(ScrollView, can_focus=True):
    """A scrollable pane that paints text runs line by line and caches the style of each tone.

    A pane has no border. It has a thin rule above it if it has a title or the class "-ruled". Text is never parsed as
    markup, and a truncated line ends in an ellipsis. While `stale` is set, all text is gray and the empty area is
    hatched.
    """

    SCOPED_CSS = False  # the class "-ascii" is on the screen
    DEFAULT_CSS = """
    LineView {
        height: 1fr; overflow-x: hidden; background: transparent;
        border-title-color: $foreground; border-title-style: bold;
        scrollbar-size-vertical: 1; scrollbar-color: $border-blurred; scrollbar-background: transparent;
        scrollbar-background-hover: transparent; scrollbar-background-active: transparent;
    }
    LineView:focus { border-title-color: $primary; }
    LineView.-titled, LineView.-ruled { border-top: solid $border-blurred; }
    .-ascii LineView.-titled, .-ascii LineView.-ruled { border-top: ascii $border-blurred; }
    """

    def __init__(self, title: str, glyphs: Glyphs = UNICODE, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self.glyphs = glyphs
        self.stale = False
        self.lines_painted = 0  # read by tests
        self._tone_styles: dict[tuple[str, bool], RichStyle] = {}
        self._title = ""
        self.set_title(title)

    @property
    def text_width(self) -> int:
        """The width of a line in cells, excluding any scrollbar."""
        return self.scrollable_content_region.width

    def set_title(self, text: str) -> None:
        """Set the border title as plain text, and only if it changed, since Textual then repaints the whole widget."""
        if text != self._title:
            self._title = text
            self.border_title = Content(f"{text} " if text else "")  # apart from the rule
            self.set_class(bool(text), "-titled")

    def on_mount(self) -> None:
        self.vertical_scrollbar.renderer = PlainScrollBar  # type: ignore[misc]

    def set_stale(self, stale: bool) -> None:
        if stale != self.stale:
            self.stale = stale
            self.refresh()

    def notify_style_update(self) -> None:
        self._tone_styles.clear()
        super().notify_style_update()

    def refresh_view_line(self, line: int) -> None:
        """Repaint one line, counted from the top of the visible area."""
        if not self.size:  # a hidden pane has no size, but Textual reuses its cached lines when it is shown again
            self.refresh()
        elif 0 <= line < self.size.height:
            self.refresh(Region(0, line, self.size.width, 1))

    def resolve_style(self, tone: str, cursor: bool = False) -> RichStyle:
        resolved = self._tone_styles.get((tone, cursor))
        if resolved is None:
            ansi = self.app.current_theme.ansi
            definition = theme.get_cursor_style(tone, ansi) if cursor else theme.get_style(tone, ansi)
            style = self.visual_style + Style.parse(definition.strip()) if definition else self.visual_style
            resolved = self._tone_styles[(tone, cursor)] = style.rich_style
        return resolved

    def build_strip(self, runs: Cell, width: int, cursor: bool = False) -> Strip:
        """Convert (text, style name) pairs to one line for Textual to paint, truncated to `width` cells.

        With `cursor`, the line is highlighted as the cursor row.
        """
        segments = []
        remaining = width
        for text, tone in runs:
            size = cell_len(text)
            if size > remaining:
                text = set_cell_size(text, max(0, remaining - 1)) + self.glyphs.ellipsis
                size = remaining
            segments.append(Segment(text, self.resolve_style("muted" if self.stale else tone, cursor)))
            remaining -= size
            if remaining <= 0:
                break
        return Strip(segments, width - remaining)

    def build_padded_strip(self, runs: Cell, width: int) -> Strip:
        return self.build_strip(runs, width).adjust_cell_length(width, self.resolve_style("text"))

    def build_blank_strip(self, width: int) -> Strip:
        if not self.stale:
            return Strip.blank(width, self.resolve_style("text"))
        return Strip(
            [Segment(set_cell_size((self.glyphs.hatch + " ") * (width // 2 + 1), width), self.resolve_style("faint"))],
            width,
        )
