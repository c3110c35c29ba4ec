"""Who hears whom, by which link, and how fast: a full screen.

Must not know what the table is made of (hbtui.views.link_matrix), nor how nodes are reached.
"""

from __future__ import annotations

from hbcore.messages import format_message
from hbtui.state.model import Model
from hbtui.views import link_matrix
from hbtui.views.detail import Lines
from hbtui.views.rows import Column, Row, View
from screens.base import ChoicePage


class Links(ChoicePage):
    def __init__(self, model: Model) -> None:
        super().__init__(model, format_message("tui-links"), "tui-links-none", "")

    def columns(self, view: View) -> tuple[Column, ...]:
        return link_matrix.columns(self.model.views(), view.width)

    def rows(self, view: View) -> list[Row]:
        return link_matrix.rows(self.model.views(), view)

    def below(self, view: View) -> Lines:
        node = self.table.cursor_key.partition(":")[2]
        self.text.entitle(format_message("tui-links-of", node=self.model.short(node)))
        return link_matrix.of_node(self.model.views(), node, self.model.store.curves, view) if node else []
