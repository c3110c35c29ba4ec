"""The risks tab."""

from __future__ import annotations

from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.views.rows import Row, ViewContext
from screens.view_types import TableView


class RisksTab(TableView):
    ID = "risks"

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, "", "tui-no-events")

    def get_label(self) -> str:
        return _("Risks")

    def build_rows(self, view: ViewContext) -> list[Row]:
        return []
