"""The overview tab: nodes, groups and the latest events."""

from __future__ import annotations

from textual.app import ComposeResult

from hbcore.messages.i18n import _
from hbtui.views import rows
from hbtui.widgets.live_table import LiveTable
from screens.base import View


class OverviewTab(View):
    ID = "overview"

    def get_label(self) -> str:
        return _("Overview")

    def compose(self) -> ComposeResult:
        self.nodes, self.groups = (LiveTable("", self.model.glyphs, id=name) for name in ("nodes", "groups"))
        yield self.nodes
        yield self.groups

    @property
    def selection(self) -> str:
        return (self.groups if self.groups.has_focus else self.nodes).cursor_key if self.is_mounted else ""

    def select(self, key: str) -> None:
        table = self.nodes if key.startswith("node:") else self.groups
        table.select(key)
        table.focus()

    def update_content(self) -> None:
        if (status := self.model.status) is not None:
            view = self.model.build_view(self.nodes.text_width)
            self.nodes.show(rows.node_columns(view.width), rows.node_rows(status, view))
            self.groups.show(rows.group_columns(view.width, ()), rows.group_rows(status, view))

    def clipboard_text(self) -> str:
        return self.selection.partition(":")[2]
