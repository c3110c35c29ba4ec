"""A line of clickable key hints, for the footer and for dialogs."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from msgspec import Struct
from textual import events
from textual.content import Content
from textual.widget import Widget

from hbcore.messages.text_width import display_width
from hbtui.widgets.bar import build_content

GAP = "  "


class KeyHint(Struct, frozen=True):
    """One entry of a key line.

    Attributes:
        key: The key's display name, such as "Esc".
        label: What the key does, already translated.
        run: Called when the hint is clicked.
        enabled: False dims the hint. A click still calls `run`, which may explain why it is disabled.
        essential: Whether it is kept when the line is too narrow for all hints.
    """

    key: str
    label: str
    run: Callable[[], object] | None = None
    enabled: bool = True
    essential: bool = False

    @property
    def width(self) -> int:
        return display_width(f"{self.key} {self.label}")


class KeyLine(Widget):
    """Key hints on one line: "web: m Move  R Restart". If they do not fit, the last inessential ones are left out."""

    ALLOW_SELECT = False
    DEFAULT_CSS = "KeyLine { width: 1fr; height: 1; text-wrap: nowrap; text-overflow: clip; }"

    def __init__(self, *hints: KeyHint, id: str | None = None) -> None:
        super().__init__(id=id)
        self.hints: Sequence[KeyHint] = hints
        self.prefix = ""

    def show(self, hints: Sequence[KeyHint], prefix: str = "") -> None:
        """Replace the hints and the text before them. The line is repainted only if it looks different."""
        old = self._describe()
        self.hints = hints
        self.prefix = prefix
        if self._describe() != old:
            self.refresh()

    def _describe(self) -> tuple[object, ...]:
        return self.prefix, *((hint.key, hint.label, hint.enabled) for hint in self.hints)

    def _place_hints(self) -> Iterator[tuple[int, KeyHint]]:
        """Yield the hints that fit, each with its first column."""
        hints = list(self.hints)
        column = display_width(self.prefix)
        for hint in reversed(self.hints):
            if not hint.essential and column + sum(h.width + len(GAP) for h in hints) - len(GAP) > self.size.width:
                hints.remove(hint)
        for hint in hints:
            yield column, hint
            column += hint.width + len(GAP)

    def render(self) -> Content:
        runs = [(self.prefix, "strong")]
        for _, hint in self._place_hints():
            key_tone, label_tone = ("key", "text") if hint.enabled else ("muted", "muted")
            runs += [(hint.key, key_tone), (f" {hint.label}{GAP}", label_tone)]
        return build_content(tuple(runs), self.app.current_theme.ansi)

    def on_click(self, event: events.Click) -> None:
        if (offset := event.get_content_offset(self)) is None:
            return
        for column, hint in self._place_hints():
            if column <= offset.x < column + hint.width and hint.run is not None:
                event.stop()
                hint.run()
                return
