"""The footer: the most useful actions for the current selection."""

from __future__ import annotations

from textual import getters

from hbcore.messages.i18n import _
from hbtui.keymap import format_keys
from hbtui.views.footer import render_key_hints
from hbtui.widgets.bar import Bar
from screens.base import BaseApp


class Footer(Bar):
    app = getters.app(BaseApp)

    def __init__(self) -> None:
        super().__init__(id="footer")

    def paint(self) -> None:
        actions = sorted((item for item in self.app.list_offered_actions() if item.footer), key=lambda a: a.footer)
        hints = [(format_keys(item.id, item.keys, self.app.model.keymap)[0], _(item.label)) for item in actions]
        self.show([render_key_hints(hints, self.app.size.width, "text")])
