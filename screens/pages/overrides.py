"""The list of manual overrides, with the author, time and reason of each.

Clearing an override opens the plan dialog first.
"""

from __future__ import annotations

from textual.binding import Binding

from hbcore.messages import format_message
from hbtui.state.model import AppModel
from hbtui.views import overrides
from hbtui.views.rows import Column, Row, ViewContext
from hbtui.widgets.live_table import LiveTable
from screens.view_types import TableView


class OverridesPage(TableView):
    BINDINGS = [  # not Delete, which deletes a group on other screens
        Binding("c", "clear", "Clear", id="override.clear")
    ]

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, format_message("tui-overrides"), "tui-overrides-none")

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return overrides.build_columns(view.width)

    def build_rows(self, view: ViewContext) -> list[Row]:
        return overrides.build_rows(self.model.status, view) if self.model.status else []

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        if self.model.can_act:
            self.action_clear()

    def action_clear(self) -> None:
        entries = overrides.list_overrides(self.model.status) if self.model.status else []
        selected = next((entry for entry in entries if entry.key == self.table.cursor_key), None)
        if selected is not None:
            self.app.confirm(selected.clear_action)
