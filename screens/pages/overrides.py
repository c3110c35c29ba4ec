"""The list of manual overrides, with the author, time and reason of each.

Clearing an override opens the confirmation dialog first.
"""

from __future__ import annotations

from hbcore.messages import format_message
from hbtui.state.model import AppModel
from hbtui.views import overrides
from hbtui.views.rows import Column, Row, ViewContext
from hbtui.widgets.live_table import LiveTable
from screens.base import BaseApp, UiAction
from screens.view_types import TableView


def clear_override(app: BaseApp) -> None:
    entries = overrides.list_overrides(app.model.status) if app.model.status else []
    for entry in entries:
        if entry.key == app.view.selection:
            app.confirm(entry.clear_action)


class OverridesPage(TableView):
    ACTIONS = (
        UiAction("override.clear", "c,enter", "Clear", clear_override, "Overrides: clear the selected one", "cluster",
                 ("override",), mutates=True, requires="group unpin", footer=1),
    )  # fmt: skip

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, format_message("tui-overrides"), "tui-overrides-none")

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return overrides.build_columns(view.width)

    def build_rows(self, view: ViewContext) -> list[Row]:
        return overrides.build_rows(self.model.status, view) if self.model.status else []

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        self.app.perform(self.ACTIONS[0])
