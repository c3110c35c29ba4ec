"""The links page: which nodes receive heartbeats from which, over which link, and with what latency."""

from __future__ import annotations

from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.views import link_matrix
from hbtui.views.detail import Lines
from hbtui.views.rows import Column, Row, ViewContext
from screens.view_types import TableDetailView


class NetworkTab(TableDetailView):
    ID = "network"

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, format_message("tui-links"), "tui-links-none", "")

    def get_label(self) -> str:
        return _("Network")

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return link_matrix.build_columns(self.model.statuses_by_node(), view.width)

    def build_rows(self, view: ViewContext) -> list[Row]:
        return link_matrix.build_rows(self.model.statuses_by_node(), view)

    def build_detail(self, view: ViewContext) -> Lines:
        node = self.table.cursor_key.partition(":")[2]
        self.detail_pane.set_title(format_message("tui-links-of", node=self.model.short_name(node)))
        return (
            link_matrix.render_node_links(self.model.statuses_by_node(), node, self.model.store.latencies, view)
            if node
            else []
        )
