"""The overview tab: nodes, groups and the latest events, with the details of the selection in a wide terminal."""

from __future__ import annotations

from collections.abc import Callable

from textual import events as textual_events
from textual.app import ComposeResult
from textual.containers import Vertical

from hbcore.api.schema.status import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.views import events, failover, overview
from hbtui.views.rows import Cell, Row
from hbtui.widgets.live_table import GUTTER_WIDTH, LiveTable
from screens.base import BaseApp, UiAction, View
from screens.detail_pane import DetailPane
from screens.pages.detail import DetailPage

DETAIL_MIN_WIDTH = 120  # of the terminal
DETAIL_WIDTH = 37
TABLES_FULL_WIDTH = 102  # with all columns; the detail pane takes half of any further width
LATEST_EVENTS = 60  # the events tab has them all
# All groups start expanded if that leaves this many lines of the terminal for the frame, alarms and events.
EXPAND_ALL_SPARE_LINES = 14
GROUP = ("group", "resource")


def _fold(expand: bool | None) -> Callable[[BaseApp], None]:
    return lambda app: app.get_view(OverviewTab).set_expanded(expand)


class OverviewTab(View):
    """The nodes and groups, through which the cursor moves as through one list.

    Attributes:
        active_table: The table that has the selection. It keeps it while the detail pane or the filter has the focus.
    """

    ID = "overview"
    FILTERABLE = True
    DEFAULT_CSS = """
    OverviewTab { layout: horizontal; }
    OverviewTab > #tables { width: 1fr; }
    OverviewTab > #detail { border-left: solid $border-blurred; }
    OverviewTab > #detail:focus { border-left: solid $primary; }
    OverviewTab.-ascii > #detail { border-left: ascii $border-blurred; }
    OverviewTab.-ascii > #detail:focus { border-left: ascii $primary; }
    """
    ACTIONS = (
        UiAction("overview.details", "enter", "Details", lambda app: app.get_view(OverviewTab).open_details(),
                 "Show details, events and script output", "navigation", ("node", *GROUP, "event"), footer=7),
        UiAction("ui.fold", "o", "Expand or collapse", _fold(None), "Show or hide the resources of the group",
                 "navigation", GROUP),
        UiAction("ui.expand", "right", "Expand", _fold(True), "Show the resources of the group", "navigation", GROUP,
                 when=lambda app: not app.get_view(OverviewTab).is_expanded),
        UiAction("ui.collapse", "left", "Collapse", _fold(False), "Hide the resources of the group", "navigation",
                 GROUP, when=lambda app: app.get_view(OverviewTab).is_expanded),
    )  # fmt: skip

    def __init__(self, model: AppModel) -> None:
        super().__init__(model)
        self.nodes = self.active_table = LiveTable("", model.glyphs, id="nodes")
        self.groups = LiveTable("", model.glyphs, id="groups").add_class("-ruled")
        self.groups.toggle_width = 2
        self.nodes.follow_cursor = self.groups.follow_cursor = True
        self.events = LiveTable("", model.glyphs, follow_top=True, id="events").add_class("-ruled")
        self.events.header_height = 0
        self.detail = DetailPane(model, "", max_events=0)  # they are below the tables
        self._group_table = overview.GroupTable()
        self._expanded: set[str] = set()
        self._events_key: object = None

    def get_label(self) -> str:
        return _("Overview")

    def compose(self) -> ComposeResult:
        yield Vertical(self.nodes, self.groups, self.events, id="tables")
        yield self.detail

    # -- Selection -----------------------------------------------------------------------------------------------------

    @property
    def selection(self) -> str:
        return self.active_table.cursor_key

    def take_focus(self) -> None:
        self._set_active_table(self.active_table, focus=True)

    def select(self, key: str) -> None:
        """Move the cursor to a node, group or resource, expanding its group if necessary."""
        kind, __, name = key.partition(":")
        if kind == "resource":
            self.model.expanded_groups[name.partition("/")[0]] = True
        self.paint()
        table = self.groups if kind in GROUP else self.nodes
        table.select(key)
        self._set_active_table(table, focus=True)

    def _set_active_table(self, table: LiveTable, *, focus: bool) -> None:
        self.active_table = table
        for other in (self.nodes, self.groups, self.events):
            other.set_cursor_visible(other is table)
        if focus and self.is_active:
            self.screen.set_focus(table, scroll_visible=False)
        self._show_selection()

    @property
    def is_active(self) -> bool:
        return self.app.view is self

    def _show_selection(self) -> None:
        if self.active_table is not self.events:
            self.model.overview_selection = self.selection
        if self.detail.display:
            self.detail.show_object(self.selection)

    def on_descendant_focus(self, event: textual_events.DescendantFocus) -> None:
        if isinstance(event.widget, LiveTable) and event.widget.has_focus and event.widget is not self.active_table:
            self._set_active_table(event.widget, focus=False)

    def on_live_table_highlighted(self) -> None:
        self._show_selection()

    def on_live_table_edge_reached(self, message: LiveTable.EdgeReached) -> None:
        tables = [table for table in (self.nodes, self.groups, self.events) if table.display]
        index = tables.index(message.table) + message.direction
        if 0 <= index < len(tables) and (table := tables[index]) is not self.events and table.rows:
            table.select(table.rows[0 if message.direction > 0 else -1].key)
            self._set_active_table(table, focus=True)

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        message.stop()
        self.open_details()

    def open_details(self) -> None:
        self.app.open_page(DetailPage(self.model, self.selection))

    def clipboard_text(self) -> str:
        table = self.active_table
        return table.rows[table.cursor_index].text if table.cursor_key else ""

    # -- The tree of resources -----------------------------------------------------------------------------------------

    @property
    def _selected_group(self) -> str:
        kind, __, name = self.groups.cursor_key.partition(":")
        return name.partition("/")[0] if kind == "resource" else name

    @property
    def is_expanded(self) -> bool:
        """True if the resources of the selected group are shown."""
        return self._selected_group in self._expanded

    def set_expanded(self, expand: bool | None) -> None:
        """Expand or collapse the selected group. None toggles it."""
        group = self._selected_group
        self.model.expanded_groups[group] = not self.is_expanded if expand is None else expand
        self.groups.select(f"group:{group}")
        self.app.repaint()

    def on_live_table_toggled(self, message: LiveTable.Toggled) -> None:
        if message.key.startswith("group:"):
            self.set_expanded(None)

    # -- Painting ------------------------------------------------------------------------------------------------------

    def update_content(self) -> None:
        status = self.model.status
        width = self.app.size.width
        self.set_class(self.model.glyphs.ascii, "-ascii")
        self.detail.display = width >= DETAIL_MIN_WIDTH and status is not None
        detail_width = DETAIL_WIDTH + max(0, width - DETAIL_WIDTH - TABLES_FULL_WIDTH) // 2
        if self.detail.display:
            self.detail.styles.width = detail_width
        if status is None:
            for table in (self.nodes, self.groups, self.events):
                table.show((), [])
            self.groups.display = self.events.display = False
            self._events_key = None
        else:
            self._update_tables(status, width - detail_width * self.detail.display)
        listed = [table for table in (self.nodes, self.groups, self.events) if table.display and table.cursor_key]
        if self.active_table not in listed or (self.model.filter_text and self.active_table is self.events):
            first = next((table for table in listed if table is not self.events), self.nodes)
            self._set_active_table(first, focus=self.screen.focused in (None, self.active_table))
        self._show_selection()

    def _update_tables(self, status: ClusterStatus, width: int) -> None:
        model = self.model
        height = self.size.height or self.app.size.height - 4
        view = model.build_view(width - GUTTER_WIDTH - 1)  # without the marker and the scrollbar
        node_columns, node_rows = overview.build_node_table(status, view)
        matches = overview.filter_groups(status.groups, view.row_filter)
        group_lines = overview.count_group_lines(status, matches)
        failover_lines = failover.render_summary(model.failovers, status, view)
        nodes_height, max_groups_height = overview.split_height(
            height, len(node_rows), group_lines, len(failover_lines)
        )
        all_rows = len(status.nodes) + sum(1 + len(group.resources) for group in status.groups)
        self._expanded = overview.select_expanded(
            [group for group in status.groups if group.name in matches],
            model.expanded_groups,
            max_groups_height - 2 - group_lines,
            expand_all=all_rows + EXPAND_ALL_SPARE_LINES <= self.app.size.height,
        )
        get_past = self.app.outlook.get_recent_past if model.live_source.supports("history") else None
        group_columns, group_rows = self._group_table.build(
            status, view, matches, self._expanded, get_past, model.outages
        )
        if 2 + len(group_rows) > max_groups_height:
            group_rows = overview.list_problems_first(group_rows, status)
        if 1 + len(node_rows) > nodes_height:
            node_rows = overview.list_problems_first(node_rows, status)
        groups_height = min(max_groups_height, 2 + max(1, len(group_rows)))
        self.nodes.styles.height = nodes_height
        self.groups.styles.height = groups_height
        self.groups.display = True
        self.events.display = height - nodes_height - groups_height >= overview.MIN_EVENTS_HEIGHT
        self.nodes.show(node_columns, node_rows)
        self.groups.show(group_columns, group_rows)
        self.groups.empty_text = self.describe_empty("tui-no-groups")
        self._update_events(failover_lines, status.at)

    def _update_events(self, failover_lines: list[Cell], now: float) -> None:
        model = self.model
        if (key := (model.events_version, now // 3600, model.node_names, failover_lines)) != self._events_key:
            self._events_key = key
            rows = [Row(f"failover:{index}", (line,), is_note=True) for index, line in enumerate(failover_lines)]
            latest = model.events[-LATEST_EVENTS:]
            pinned = {  # the lines above show the last failover of each group while it is recent
                event.subject: event
                for event in latest
                if failover_lines and event.code == failover.SUMMARY_EVENT and event.at > now - failover.RECENT_S
            }
            latest = [event for event in latest if pinned.get(event.subject) is not event]
            rows += events.build_rows(reversed(latest), model.node_names, now, 0)
            self.events.show(events.build_columns(0, model.node_names), rows)
            self.events.empty_text = format_message("tui-no-events")
