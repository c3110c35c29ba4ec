"""The page with the details of a node, group or resource, which Enter opens from the overview."""

from __future__ import annotations

from textual.app import ComposeResult

from hbcore.messages import format_message
from hbtui.state.model import AppModel
from hbtui.views.events import get_object_name
from screens.base import View
from screens.detail_pane import DetailPane

MAX_EVENTS = 20


class DetailPage(View):
    """Shows the object with the row key `key`, which stays selected, so that its actions work here too."""

    def __init__(self, model: AppModel, key: str) -> None:
        super().__init__(model)
        self.key = key
        self.object_name = get_object_name(model.status, key) if model.status is not None else ""

    def compose(self) -> ComposeResult:
        self.pane = DetailPane(self.model, format_message("tui-details-of", name=self.object_name), MAX_EVENTS)
        yield self.pane

    @property
    def selection(self) -> str:
        return self.key

    def update_content(self) -> None:
        self.pane.show_object(self.key)

    def clipboard_text(self) -> str:
        return self.object_name
