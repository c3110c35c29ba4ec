"""The events tab."""

from __future__ import annotations

from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.views.rows import Row, ViewContext
from screens.view_types import TableView


class EventsTab(TableView):
    ID = "events"

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, "", "tui-no-events")

    def get_label(self) -> str:
        return _("Events")

    def build_rows(self, view: ViewContext) -> list[Row]:
        return []
