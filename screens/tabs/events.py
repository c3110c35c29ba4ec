"""The events tab: the events of all nodes, newest first, and the full text of the selected one."""

from __future__ import annotations

from collections.abc import Iterable

from hbcore.api.client.public import SEVERITIES
from hbcore.api.schema.events import ClusterEvent
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.views import detail, events, failover
from hbtui.views.rows import Column, Row, ViewContext
from hbtui.widgets.live_table import LiveTable
from screens.base import BaseApp, UiAction
from screens.view_types import TableDetailView


def open_history(app: BaseApp) -> None:
    if (event := app.get_view(EventsTab).selected_event) is not None:
        app.show_history(event.at)


class EventsTab(TableDetailView):
    """The event log.

    Attributes:
        min_severity: The index in `SEVERITIES` of the least severe events that are listed.
        related_only: List only the events about the object that is selected in the overview.
    """

    ID = "events"
    DEFAULT_CSS = """
    EventsTab > LiveTable#page { height: 1fr; max-height: 100%; }
    EventsTab > TextPane#below { height: 50%; max-height: 12; }
    """
    ACTIONS = (
        UiAction("events.history", "enter", "Show in history", open_history,
                 "Show the cluster as it was at this event", "history", ("event",), requires="history", footer=1),
        UiAction("events.severity", "v", "Severity", lambda app: app.get_view(EventsTab).cycle_severity(),
                 "List all events, warnings and errors, or only errors", "navigation", footer=2),
        UiAction("events.related", "o", "Only selection", lambda app: app.get_view(EventsTab).toggle_related(),
                 "List only the events about the node or group selected in the overview", "navigation", footer=3,
                 when=lambda app: bool(app.model.overview_selection)),
    )  # fmt: skip

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, "", "tui-no-events", "")
        self.min_severity = 0
        self.related_only = False
        self._events: list[ClusterEvent] = []  # one for each row
        self._rows: list[Row] = []
        self._rows_key: object = None

    def get_label(self) -> str:
        return _("Events")

    def on_mount(self) -> None:
        self.table.follow_top = True

    @property
    def selected_event(self) -> ClusterEvent | None:
        index = self.table.cursor_index
        return self._events[index] if index >= 0 else None

    def cycle_severity(self) -> None:
        self.min_severity = (self.min_severity + 1) % len(SEVERITIES)
        self.app.repaint()

    def toggle_related(self) -> None:
        self.related_only = not self.related_only
        self.app.repaint()

    def go_back(self) -> bool:
        restricted = self.related_only or self.min_severity > 0
        self.min_severity = 0
        self.related_only = False
        self.paint()
        return restricted

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        message.stop()
        if self.ACTIONS[0] in self.app.list_offered_actions():
            self.app.perform(self.ACTIONS[0])

    def update_content(self) -> None:
        model = self.model
        status = self.model.status
        scope = [format_message(f"tui-events-{SEVERITIES[self.min_severity]}")]
        if self.related_only and status is not None:
            scope.append(format_message("tui-about", name=events.get_object_name(status, model.overview_selection)))
        self.table.set_title(" ".join(scope))
        self.empty_code = "tui-no-such-events" if self.related_only or self.min_severity else "tui-no-events"
        super().update_content()

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return events.build_columns(view.width, self.model.node_names)

    def build_rows(self, view: ViewContext) -> list[Row]:
        model = self.model
        status = self.model.status
        subject = model.overview_selection if self.related_only else ""
        now = status.at if status is not None else 0.0
        key = (
            model.events_version,
            now // 3600,
            model.node_names,
            view.width,
            model.filter_text,
            self.min_severity,
            subject,
        )
        if key != self._rows_key:
            listed: Iterable[ClusterEvent] = reversed(model.events)
            if subject and status is not None:
                listed = events.select_related(listed, status, subject)
            self._events = [
                event
                for event in listed
                if SEVERITIES.index(event.severity) >= self.min_severity
                and (view.row_filter is None or view.row_filter(events.build_fields(event)))
            ]
            self._rows_key, self._rows = key, events.build_rows(self._events, model.node_names, now, view.width)
        return self._rows

    def filter_rows(self, rows: list[Row], view: ViewContext) -> list[Row]:
        return rows  # `build_rows` filters by the fields of each event

    def build_detail(self, view: ViewContext) -> detail.Lines:
        event = self.selected_event
        status = self.model.status
        if event is not None and status is not None and (item := failover.find_by_event(self.model.failovers, event)):
            return failover.render_steps(item, status, view)
        return detail.render_event(event, view) if event is not None else []
