"""The network tab: the heartbeat links and ping nodes, the matrix between the nodes, and their latencies."""

from __future__ import annotations

from textual.app import ComposeResult

from hbcore.api.schema.status import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.data.latency_history import LatencyHistory
from hbtui.state.model import AppModel
from hbtui.views import link_matrix, links
from hbtui.views.detail import Lines
from hbtui.views.link_matrix import StatusByNode
from hbtui.views.rows import cell
from hbtui.widgets.live_table import LiveTable
from hbtui.widgets.text_pane import TextPane
from screens.base import BaseApp, UiAction, View


def open_add_form(app: BaseApp) -> None:
    from screens.dialogs.link import build_link_dialog  # not needed for the first screen

    if (status := app.model.status) is not None:
        app.push_screen(build_link_dialog({node.name: app.model.short_name(node.name) for node in status.nodes}))


def remove_link(app: BaseApp) -> None:
    from screens.dialogs.link import build_remove_request

    status = app.model.status
    link = app.get_view(NetworkTab).selected_link
    if status is not None and link is not None:
        request = build_remove_request(link, links.match_links(link, status, app.model.statuses_by_node()))
        app.confirm(request, format_message("tui-link-remove", link=link.title))


def find_remove_blocker(app: BaseApp) -> str | None:
    if app.model.status is not None and len(links.list_links(app.model.status)) < 2:
        return format_message("tui-link-last")
    return app.model.find_admin_blocker()


class NetworkTab(View):
    """Two tables that share one cursor, and a pane with the details of the row under it."""

    ID = "network"
    DEFAULT_CSS = """
    NetworkTab > #links { height: auto; min-height: 2; max-height: 35%; }
    NetworkTab > #matrix { height: auto; max-height: 40%; }
    """
    ACTIONS = (
        UiAction("link.add", "a", "Add link", open_add_form, "Add a heartbeat link", "configuration",
                 mutates=True, requires="link add", footer=1, blocker=lambda app: app.model.find_admin_blocker()),
        UiAction("link.remove", "delete", "Remove", remove_link, "Remove the heartbeat link", "configuration",
                 ("media",), mutates=True, requires="link remove", footer=2, blocker=find_remove_blocker),
    )  # fmt: skip

    def __init__(self, model: AppModel) -> None:
        super().__init__(model)
        self.is_matrix_selected = False

    def get_label(self) -> str:
        return _("Network")

    def compose(self) -> ComposeResult:
        self.link_table = LiveTable("", self.model.glyphs, id="links")
        self.link_table.empty_text = format_message("tui-links-none")
        self.matrix = LiveTable(format_message("tui-link-matrix"), self.model.glyphs, id="matrix")
        self.detail_pane = TextPane("", self.model.glyphs, id="below").add_class("-ruled")
        yield from (self.link_table, self.matrix, self.detail_pane)

    # -- Selection -----------------------------------------------------------------------------------------------------

    @property
    def table(self) -> LiveTable:
        return self.matrix if self.is_matrix_selected else self.link_table

    @property
    def selection(self) -> str:
        return self.table.cursor_key if self.is_mounted else ""

    @property
    def selected_link(self) -> links.HeartbeatLink | None:
        configured = links.list_links(self.model.status) if self.model.status else []
        return next((link for link in configured if link.key == self.selection), None)

    def on_descendant_focus(self) -> None:
        if self.screen.focused in (self.link_table, self.matrix):
            self.is_matrix_selected = self.screen.focused is self.matrix
            self.paint()

    def on_live_table_highlighted(self) -> None:
        self.paint()

    def on_live_table_edge_reached(self, message: LiveTable.EdgeReached) -> None:
        (self.matrix if message.direction > 0 else self.link_table).focus()

    def clipboard_text(self) -> str:
        return "hbctl link list"

    # -- Painting ------------------------------------------------------------------------------------------------------

    def update_content(self) -> None:
        model = self.model
        status = self.model.status
        statuses = self.model.statuses_by_node()
        latencies = model.store.latencies if model.history_point is None else LatencyHistory()
        view = model.build_view(self.link_table.text_width)
        self.link_table.show(
            links.build_columns(view.width), links.build_rows(status, statuses, view) if status else []
        )
        view = model.build_view(self.matrix.text_width)
        self.matrix.show(
            link_matrix.build_columns(statuses, view.width), link_matrix.build_rows(statuses, latencies, view)
        )
        for table in (self.link_table, self.matrix):
            table.set_cursor_visible(table is self.table)
        title, lines = self.build_detail(status, statuses, latencies) if status else ("", [])
        self.detail_pane.set_title(title)
        self.detail_pane.show(lines)

    def build_detail(
        self, status: ClusterStatus, statuses: StatusByNode, latencies: LatencyHistory
    ) -> tuple[str, Lines]:
        """Return the title and the lines of the detail pane."""
        kind, __, name = self.selection.partition(":")
        note = ""
        if (link := self.selected_link) is not None:
            title = format_message("tui-link-title", link=link.title)
            paths = links.list_link_paths(link, status, statuses)
            if len(links.list_links(status)) == 1 and self.model.source.supports("link add"):
                note = format_message("tui-link-single")
        elif kind == "ping":
            title = format_message("tui-link-ping-title", name=name)
            paths = links.list_ping_paths(name, statuses)
        elif kind == "node":
            title = format_message("tui-links-of", node=self.model.short_name(name))
            paths = links.list_node_paths(statuses[name]) if name in statuses else []
            note = "" if name in statuses else format_message("tui-links-no-status", node=self.model.short_name(name))
        else:
            return "", []
        lines = links.render_paths(paths, statuses, latencies, self.model.build_view(self.detail_pane.text_width))
        return title, [*lines, cell(note, "muted")] if note else lines
