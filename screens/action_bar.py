"""A clickable line, which the dashboard's header and its message row share."""

from __future__ import annotations

from collections.abc import Sequence

from textual import events, getters

from hbtui.views import header
from hbtui.views.rows import Cell
from hbtui.widgets.bar import Bar
from screens.base import BaseApp, UiAction


class ActionBar(Bar):
    """A line whose parts run an action when they are clicked."""

    ALLOW_SELECT = False

    app = getters.app(BaseApp)

    def __init__(self, *, id: str) -> None:
        super().__init__(id=id)
        self._parts: Sequence[tuple[Cell, UiAction | None]] = ()

    def show_parts(self, *parts: tuple[Cell, UiAction | None]) -> None:
        """Show (text, action) pairs side by side. Without any text, the line is hidden."""
        self._parts = parts
        line = tuple(run for runs, __ in parts for run in runs)
        self.show([line] if line else [])

    def on_click(self, event: events.Click) -> None:
        end = 0
        for runs, action in self._parts:
            end += header.line_width(runs)
            if event.x < end:
                if action is not None:
                    self.app.perform(action)
                return
