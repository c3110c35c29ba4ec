"""The footer: the most useful actions for the current selection and view."""

from __future__ import annotations

from functools import partial

from textual import getters

from hbcore.messages.text_width import display_width
from hbtui.widgets.key_line import KeyHint, KeyLine
from screens.base import BaseApp

MAX_SUBJECT_WIDTH = 20
ESSENTIAL_IDS = ("ui.back", "ui.menu", "ui.help")  # they lead to everything that does not fit


class Footer(KeyLine):
    """The enabled actions that have a footer position. The action menu also lists the disabled ones, with reasons."""

    DEFAULT_CSS = "Footer { dock: bottom; padding-left: 1; background: $panel; }"

    app = getters.app(BaseApp)

    def __init__(self) -> None:
        super().__init__(id="footer")

    def paint(self) -> None:
        app = self.app
        actions = [action for action in app.list_offered_actions() if action.is_in_footer(app)]
        hints = [
            KeyHint(
                key,
                action.format_label(app),
                partial(app.perform, action),
                essential=action.id in ESSENTIAL_IDS,
            )
            for action in sorted(actions, key=lambda action: action.footer)
            if (key := action.format_key(app))
        ]
        subject = app.model.selection_name if any(action.kinds for action in actions) else ""
        self.show(hints, f"{subject}: " if 0 < display_width(subject) <= MAX_SUBJECT_WIDTH else "")
