"""The line in which the user types a row filter. It stays visible for as long as the filter applies."""

from __future__ import annotations

from textual import getters
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Horizontal
from textual.widgets import Input, Label

from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.terminal.typeahead import discard_typeahead
from screens.base import BaseApp

MAX_FILTER_LENGTH = 200


class FilterBar(Horizontal):
    """Edits `AppModel.filter_text`, which belongs to the view that is shown."""

    DEFAULT_CSS = """
    FilterBar { height: 1; background: $surface; }
    FilterBar > Label { padding: 0 1; color: $primary; text-style: bold; }
    FilterBar > Input { width: 1fr; }
    """
    BINDINGS = [Binding("up,down", "leave", show=False)]

    app = getters.app(BaseApp)

    def __init__(self) -> None:
        super().__init__()
        self.display = False
        self.input = Input(max_length=MAX_FILTER_LENGTH, compact=True, select_on_focus=False)

    def compose(self) -> ComposeResult:
        yield Label("/")
        yield self.input

    def show(self, text: str) -> None:
        """Apply a filter, or remove it if `text` is empty, without moving the focus."""
        self.app.model.filter_text = self.input.value = text
        self.display = bool(text)

    def open(self) -> None:
        code = self.app.view.FILTER_HINT_CODE
        rows_hint = _("words  !word  state:failed  node:node2  prefer:node1  moved:yes")
        self.input.placeholder = format_message(code) if code else rows_hint
        self.display = True
        self.input.cursor_position = len(self.input.value)
        self.screen.set_focus(self.input)

    def clear(self) -> None:
        self.show("")
        self.action_leave()

    def action_leave(self) -> None:
        """Return the focus to the view. Keys that were typed for the filter must not run actions there."""
        self.display = bool(self.input.value)
        discard_typeahead(self)
        self.app.view.take_focus()
        self.app.repaint()

    def on_input_changed(self, event: Input.Changed) -> None:
        event.stop()
        if self.input.value != self.app.model.filter_text:
            self.app.model.filter_text = self.input.value
            self.app.repaint()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        event.stop()
        self.action_leave()
