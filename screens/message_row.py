"""The row that shows the latest message, such as the outcome of a command or why a key did nothing."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec import Struct
from textual.screen import Screen

from hbcore.messages.i18n import _
from hbcore.messages.text_width import display_width
from hbtui.views import header
from hbtui.views.rows import Cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.bar import Bar
from screens.action_bar import ActionBar
from screens.base import UiAction


class ShownMessage(Struct, frozen=True):
    """A message on screen.

    Attributes:
        text: The message. Its line breaks are shown as spaces.
        tone: The name of its style.
        expires_at: When it disappears, in monotonic seconds.
        screens: The dialogs that it concerns. The topmost one that is still open shows it, or else the dashboard.
        offers_undo: It is the outcome of the command that the undo key would revert.
    """

    text: str
    tone: str
    expires_at: float
    screens: Sequence[Screen[Any]]
    offers_undo: bool = False

    @property
    def line(self) -> str:
        return " ".join(self.text.split())


class MessageRow(ActionBar):
    """The dashboard's message. If it does not fit on one line, it ends with the key of the log, which has all of it."""

    DEFAULT_CSS = "MessageRow { background: $surface; }"

    def show_message(self, message: ShownMessage | None) -> None:
        if message is None:
            self.show_parts()
            return
        hints = [self._build_hint("ui.undo", _("Undo"))] if message.offers_undo else []
        width = self.app.size.width - 2 - sum(header.line_width(runs) for runs, __ in hints)
        if display_width(message.line) > width:
            hints.append(self._build_hint("ui.log", _("Log")))
            width -= header.line_width(hints[-1][0])
        text = header.truncate(message.line, max(2, width), self.app.model.glyphs)
        self.show_parts((((f" {text}", message.tone),), None), *hints)

    def _build_hint(self, action_id: str, label: str) -> tuple[Cell, UiAction]:
        action = self.app.get_action(action_id)
        return ((f"  {action.format_key(self.app)}", "key"), (f" {label}", "text")), action


class DialogMessageRow(Bar):
    """The message below a dialog. It is wrapped, because the log cannot be opened from there."""

    DEFAULT_CSS = "DialogMessageRow { split: bottom; max-height: 50%; background: $surface; }"

    def show_message(self, message: ShownMessage | None) -> None:
        if message is None:
            self.show([])
        else:
            self.show(wrap_runs(((" ", "text"), (message.line, message.tone)), max(20, self.app.size.width - 1)))
