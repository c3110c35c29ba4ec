"""The frame of the TUI: the header, the tab bar, the current view and the footer.

The header updates on a timer, so that stale data shows its age even when no updates arrive. No view can scroll it away
or cover it. The rows for incidents are always there, and other rows appear below the view, so that no table moves.
Without an incident, they show what the failure of the selected node would do.
"""

from __future__ import annotations

import time
from collections.abc import Awaitable, Sequence

from textual import events, getters
from textual.app import ComposeResult
from textual.containers import Container
from textual.screen import Screen

from hbcore.api.client.public import NextAction
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.data.node_views import IncidentEntry
from hbtui.keymap import format_keys
from hbtui.state.history_cursor import render_timeline
from hbtui.state.model import AppModel
from hbtui.terminal.typeahead import discard_typeahead
from hbtui.views import forecast, header, headline
from hbtui.views.preview import format_title
from hbtui.views.rows import Cell
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.bar import Bar
from screens.action_bar import ActionBar
from screens.base import BaseApp, UiAction, View
from screens.demo_bar import DemoBar
from screens.filter_bar import FilterBar
from screens.footer import Footer
from screens.message_row import MessageRow

TINY_WIDTH, TINY_HEIGHT = 40, 10  # a smaller terminal shows only a summary


class Dashboard(Screen[None]):
    """The default screen. A tab is mounted when it is first shown.

    Attributes:
        tabs: The tabs by ID, in the order of the tab bar.
        tab: The current tab.
        page: The page that covers it, if any.
    """

    DEFAULT_CSS = """
    Dashboard { overflow: hidden; }
    Dashboard > #top { background: $panel; }
    Dashboard > #tabs { background: $surface; }
    Dashboard.-tiny > * { visibility: hidden; }
    Dashboard.-tiny > #top, Dashboard.-tiny > #body { visibility: visible; }
    Dashboard.-tiny > #top { margin-bottom: 10; }
    """
    AUTO_FOCUS = ""

    app = getters.app(BaseApp)

    def __init__(self, model: AppModel, tabs: Sequence[View]) -> None:
        super().__init__()
        self.model = model
        self.tabs = {tab.ID: tab for tab in tabs}
        self.tab = tabs[0]
        self.page: View | None = None
        self.filter_bar = FilterBar()
        self._tab_filters: dict[View, str] = {}  # the row filters of the tabs that are not shown
        self._known_incidents: set[tuple[str, str]] | None = None  # None until there is a status
        self._header_state: object = None
        self._forecast_selection = ""  # the row of the overview for which the header was painted
        self._painted_stale = False

    @property
    def view(self) -> View:
        return self.page or self.tab

    def compose(self) -> ComposeResult:
        self.top_bar, self.tab_bar, self.notice_bar = Bar(id="top"), ActionBar(id="tabs"), Bar(id="notice")
        self.alarm_bar, self.banner_bar = ActionBar(id="alarms"), ActionBar(id="banner")
        self.explanation_bar = Bar(id="explanation")
        self.message_row = MessageRow(id="message")
        self.body, self.demo_bar, self.footer = Container(self.tab, id="body"), DemoBar(), Footer()
        yield from (self.top_bar, self.tab_bar, self.alarm_bar, self.explanation_bar)
        yield self.notice_bar
        yield self.body
        yield self.banner_bar
        yield self.message_row
        yield self.filter_bar
        yield self.demo_bar
        yield self.footer

    def on_mount(self) -> None:
        self.set_class(self.model.glyphs.ascii, "-ascii")
        self.tab.activate()
        self.call_after_refresh(self.paint)

    # -- Switching views -----------------------------------------------------------------------------------------------

    def show_view(self, tab: View, page: View | None = None) -> None:
        """Make `tab` the current tab, and show it or the `page` that covers it. Any previous page is removed."""
        if self.app.return_code is not None:  # queued keys are still handled after a signal, but nothing can be mounted
            return
        old_view = self.view
        old_page = self.page
        self.tab = tab
        self.page = page
        if self.view is old_view:
            return
        if old_page is None:
            self._tab_filters[old_view] = self.model.filter_text
        self.filter_bar.show(self._tab_filters.pop(self.view, ""))
        old_view.deactivate()
        # Textual would pass the focus of a hidden table on to the next one, which would change the view's selection.
        self.set_focus(None)
        old_view.display = False
        if old_page is not None:
            old_page.remove()
            discard_typeahead(self)
        self.view.display = True
        self.call_next(self._activate, self.view, None if self.view.parent else self.body.mount(self.view))

    async def _activate(self, view: View, mounting: Awaitable[None] | None) -> None:
        if mounting is not None:
            await mounting
        if view is self.view and view.is_attached:
            view.activate()
            self.paint()

    def clear_filters(self) -> None:
        self._tab_filters.clear()
        self.filter_bar.show("")

    # -- Selection -----------------------------------------------------------------------------------------------------

    def on_live_table_highlighted(self) -> None:
        self._follow_selection()

    def on_descendant_focus(self) -> None:
        self._follow_selection()

    def _follow_selection(self) -> None:
        self.footer.paint()
        if self._can_paint and self.model.overview_selection != self._forecast_selection:
            self._paint_notices(headline.select_incidents(self.model.incidents.entries))

    def on_key(self, event: events.Key) -> None:
        """Warn about a non-ASCII key, which suggests that an input method is intercepting the letter keys."""
        if event.character and event.character.isprintable() and not event.character.isascii():
            self.notify(format_message("tui-ime"), severity="warning")

    # -- Painting ------------------------------------------------------------------------------------------------------

    def on_resize(self) -> None:
        self.call_after_refresh(self.paint)

    @property
    def _can_paint(self) -> bool:
        """False during startup and shutdown, when updates may arrive while there are no widgets."""
        return self.is_mounted and self.is_attached and self in self.app.screen_stack

    def tick(self) -> None:
        """Repaint what changes without a new status: the clock, the age of the data, and whether that is stale."""
        if not self._can_paint:
            return
        if self.model.stale != self._painted_stale:
            self.paint()
            return
        if self._get_header_state() != self._header_state:
            self.paint_header()
        self.demo_bar.paint()

    def _get_header_state(self) -> object:
        # This runs on every tick, and needs no merged view.
        source = self.model.selected_source if self.model.history_point is None else self.model.source
        return int(time.time() // 60), source.target, header.describe_freshness(source, self.model.clock())

    def paint(self) -> None:
        if self._can_paint:
            self._painted_stale = self.model.stale
            self.view.paint()  # it may change the selection, on which the header depends
            self.paint_header()
            self.demo_bar.paint()
            self.footer.paint()

    def paint_header(self) -> None:
        model, (width, height) = self.model, self.size
        now = model.clock()
        source = model.source
        incidents = model.incidents
        entries = headline.select_incidents(incidents.entries)
        self._header_state = self._get_header_state()
        self._announce_new_incidents(entries)
        alarms = incidents.conflicts
        tiny = 0 < width < TINY_WIDTH or 0 < height < TINY_HEIGHT
        self.set_class(tiny, "-tiny")
        if tiny:
            self.top_bar.show(wrap_runs(header.render_tiny_line(source, now, alarms), width)[:height])
            return
        if model.history_point is None:
            unhealthy, key = self.app.other_clusters.list_unhealthy(), self._find_action("ui.clusters")[1]
            others = header.render_other_clusters(unhealthy, key, model.glyphs, width)
            self.top_bar.show([header.render_top_line(source, now, time.time(), model.glyphs, width, alarms, others)])
        else:
            health, __ = header.describe_health(model.live_source, now, model.live_incidents.conflicts)
            self.top_bar.show([header.render_history_line(model.history_point.status, health, time.time(), width)])
        self._paint_tabs()
        self._paint_notices(entries)

    def _find_action(self, action_id: str) -> tuple[UiAction, str]:
        """Return an action and the display name of its primary key."""
        action = self.app.get_action(action_id)
        return action, "".join(format_keys(action.id, action.keys, self.model.keymap)[:1])

    def _paint_tabs(self) -> None:
        source = self.model.source
        tabs = [
            tab for tab in self.tabs.values() if tab is self.tab or (source.supports(tab.REQUIRES) and tab.is_relevant)
        ]
        actions = [self._find_action(f"tab.{tab.ID}") for tab in tabs]
        labels = [(key, tab.get_label()) for tab, (__, key) in zip(tabs, actions, strict=True)]
        texts = header.render_tabs(labels, tabs.index(self.tab), self.size.width, covered=self.page is not None)
        self.tab_bar.show_parts(*zip(texts, (action for action, __ in actions), strict=True))

    def _paint_notices(self, entries: Sequence[IncidentEntry]) -> None:
        """Paint the incident or the forecast, a maintenance or roll, and the timeline or the connection's state."""
        model = self.model
        source = self.model.source
        width = self.size.width
        self._forecast_selection = model.overview_selection
        title_action, alarms_key = self._find_action("ui.alarm")
        banner_action, overrides_key = self._find_action("ui.overrides")
        alarm: Cell = ()
        explanation: list[Cell] = []
        banner: Cell = ()
        if (status := source.status) is None:
            lines = wrap_runs(self._describe_connection(), width - 1)
        else:
            if model.stale:
                alarm = headline.render_stale(source.reason, status, model.glyphs, width)
            elif entries:
                now = status.at + max(0.0, source.age(model.clock()))
                alarm = headline.render_title(entries, alarms_key, model.glyphs, now, width)
                explanation = self._explain(entries[0], status, now)
                if all(entry.is_repaired for entry in entries):
                    explanation = self._render_forecast(status, self._explanation_height)
            elif predicted := self._render_forecast(status, 1 + self._explanation_height):
                alarm, *explanation = predicted
                title_action = self.app.get_action("node.simulate_loss")
            elif not model.incidents.entries:
                alarm = ((f" {format_message('tui-no-incidents')}", "muted"),)
            banner = header.render_maintenance_line(status, overrides_key, model.glyphs, width)
            # A page has its own use for the space, and the history does not record when a roll ends.
            if not banner and self.page is None and not model.stale and model.history_point is None:
                banner_action, roll_key = self._find_action("cluster.roll")
                banner = header.render_roll_line(status, roll_key, model.glyphs, width)
            lines = render_timeline(model.history_point, model.glyphs, width) if model.history_point is not None else []
            explanation = headline.pad_explanation(explanation, self._explanation_height, model.glyphs, width)
            alarm = alarm or ((" ", "text"),)
        self.alarm_bar.show_parts((alarm, title_action))
        self.explanation_bar.show(explanation)
        self.banner_bar.show_parts((banner, banner_action))
        self.notice_bar.show(lines)

    @property
    def _explanation_height(self) -> int:
        return 0 if self.view.EXPLAINS_INCIDENTS else headline.count_explanation_lines(self.size.height)

    def _explain(self, entry: IncidentEntry, status: ClusterStatus, now: float) -> list[Cell]:
        """Return the lines below the title of an incident. `now` is in Unix seconds."""
        height = self._explanation_height
        if not height or not headline.needs_explanation(entry, now):
            return []
        hints = self._list_hints(entry.incident.action)
        return headline.render_explanation(entry.incident, hints, status, self.model.glyphs, self.size.width, height)

    def _render_forecast(self, status: ClusterStatus, height: int) -> list[Cell]:
        """Return at most `height` lines on the failure of the selected node or group; none if there is no forecast."""
        predicted = self.app.outlook.get_forecast() if height and not self.view.EXPLAINS_INCIDENTS else None
        if predicted is None:
            return []
        hints = []
        if self.view.ID == "overview" and self.view.selection == self.model.overview_selection:
            action, key = self._find_action("group.test" if predicted.group else "node.test")
            group = predicted.find_group_to_test(status)
            may_test = self.model.read_only_reason() is None and self.model.find_admin_blocker() is None
            if group is not None and may_test and self.model.source.supports(action.requires):
                hints.append((key, format_message("tui-forecast-test", group=group.display_name)))
            hints.append((self._find_action("node.simulate_loss")[1], _("Details")))
        keys = headline.render_keys([hint for hint in hints if hint[0]], self.size.width // 4, self.model.glyphs)
        return forecast.render_forecast(predicted, status, keys, self.model.glyphs, self.size.width, height)

    def _list_hints(self, step: NextAction) -> list[tuple[str, str]]:
        """Return the key and the label of each action that takes the next step of an incident."""
        labels = {}
        if step.view:
            views = {"logs": _("Logs"), "events": _("Events"), "links": _("Network"), "fencing": _("Fencing")}
            labels["incident.inspect"] = (views | {"roll": _("Roll")})[step.view]
        if step.action is not None and self.model.read_only_reason() is None:
            labels["incident.fix"] = format_title(step.action, self.model)
        return [(key, label) for action_id, label in labels.items() if (key := self._find_action(action_id)[1])]

    def _describe_connection(self) -> Cell:
        """Return why there is no status yet."""
        source = self.model.source
        demo = self.app.shown_demo
        target = source.target or _("the local daemon")
        if source.reason:
            return (" ", "text"), (format_message("tui-no-daemon", target=target, reason=source.reason), "warn")
        if demo is not None:
            starting = format_message("tui-demo-starting"), "busy"
            return (" ", "text"), starting if demo.exit_reason is None else (demo.exit_reason, "bad")
        return (" ", "text"), (format_message("tui-waiting", target=target), "muted")

    def _announce_new_incidents(self, entries: Sequence[IncidentEntry]) -> None:
        """Ring the bell for an incident that appears or becomes critical while the user is watching.

        The app rings for split brain.
        """
        if self.model.history_point is not None:
            return
        alarming = [entry.incident for entry in entries if entry.incident.alarms and not entry.is_conflict]
        current = {(incident.key, "") for incident in alarming}
        current |= {(incident.key, incident.state) for incident in alarming if incident.state == "critical"}
        if self._known_incidents is not None and current - self._known_incidents:
            self.app.bell()
        self._known_incidents = current if self.model.status is not None else None
