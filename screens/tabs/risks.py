"""The risks tab."""

from __future__ import annotations

from hbcore.api.client.public import list_open_risks
from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.views.rows import Row, ViewContext
from screens.view_types import TableView


class RisksTab(TableView):
    ID = "risks"

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, "", "tui-no-events")

    def get_label(self) -> str:
        count = len(list_open_risks(status)) if (status := self.model.status) else 0
        return f"{_('Risks')} ({count})" if count else _("Risks")

    def build_rows(self, view: ViewContext) -> list[Row]:
        return []
