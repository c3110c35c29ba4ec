"""The frame of the TUI: the header, the tab bar, the current view and the footer.

The header updates on a timer, so that stale data shows its age even when no updates arrive. No view can scroll it away
or cover it.
"""

from __future__ import annotations

import time
from collections.abc import Awaitable, Sequence

from textual import events, getters
from textual.app import ComposeResult
from textual.containers import Container
from textual.screen import Screen

from hbcore.messages import format_message
from hbtui.state.history_cursor import render_timeline
from hbtui.state.model import AppModel
from hbtui.terminal.typeahead import discard_typeahead
from hbtui.views import header
from hbtui.widgets.bar import Bar
from screens.base import BaseApp, View
from screens.demo_bar import DemoBar
from screens.footer import Footer


class Dashboard(Screen[None]):
    """The default screen. A tab is mounted when it is first shown.

    Attributes:
        tabs: The tabs by ID, in the order of the tab bar.
        tab: The current tab.
        page: The page that covers it, if any.
    """

    DEFAULT_CSS = "Dashboard #top { background: $panel; height: 1; }"

    app = getters.app(BaseApp)

    def __init__(self, model: AppModel, tabs: Sequence[View]) -> None:
        super().__init__()
        self.model = model
        self.tabs = {tab.ID: tab for tab in tabs}
        self.tab = tabs[0]
        self.page: View | None = None

    @property
    def view(self) -> View:
        return self.page or self.tab

    def compose(self) -> ComposeResult:
        self.bars = {name: Bar(id=name) for name in ("top", "tabs", "alarms")}
        self.body, self.demo_bar, self.footer = Container(self.tab, id="body"), DemoBar(), Footer()
        yield from self.bars.values()
        yield self.body
        yield self.demo_bar
        yield self.footer

    def on_mount(self) -> None:
        self.set_class(self.model.glyphs.ascii, "-ascii")
        self.tab.activate()
        self.call_after_refresh(self.paint)
        self.set_interval(0.25, self.tick)

    # -- Switching views -----------------------------------------------------------------------------------------------

    def show_view(self, tab: View, page: View | None = None) -> None:
        """Make `tab` the current tab, and show it or the `page` that covers it. Any previous page is removed."""
        old_view, old_page = self.view, self.page
        self.tab, self.page = tab, page
        if self.view is old_view:
            return
        old_view.deactivate()
        old_view.display = False
        if old_page is not None:
            old_page.remove()
            discard_typeahead(self)
        self.view.display = True
        self.call_next(self._activate, self.view, None if self.view.parent else self.body.mount(self.view))

    async def _activate(self, view: View, mounting: Awaitable[None] | None) -> None:
        if mounting is not None:
            await mounting
        if view is self.view:
            view.activate()
            self.paint()

    # -- Selection -----------------------------------------------------------------------------------------------------

    def on_live_table_highlighted(self) -> None:
        self.footer.paint()

    def on_descendant_focus(self) -> None:
        self.footer.paint()

    def on_key(self, event: events.Key) -> None:
        """Warn about a non-ASCII key, which suggests that an input method is intercepting the letter keys."""
        if event.character and event.character.isprintable() and not event.character.isascii():
            self.notify(format_message("tui-ime"), severity="warning", markup=False)

    # -- Painting ------------------------------------------------------------------------------------------------------

    def on_resize(self) -> None:
        self.call_after_refresh(self.paint)

    def tick(self) -> None:
        self.paint_header()
        self.demo_bar.paint()

    def paint(self) -> None:
        if self.is_mounted:
            self.tick()
            self.view.paint()
            self.footer.paint()

    def paint_header(self) -> None:
        model, width = self.model, self.size.width
        now, source, status = model.clock(), model.source, model.status
        sources = list(model.store.sources.values())
        top = header.render_top_line(sources, source, now, time.time(), model.glyphs, width, model.split_brain_alarms())
        self.bars["top"].show([top])
        labels = [
            (f" {number} {tab.get_label()} ", "badge" if tab is self.view else "muted")
            for number, tab in enumerate(self.tabs.values(), 1)
            if source.supports(tab.REQUIRES)
        ]
        self.bars["tabs"].show([tuple(labels)])
        lines = render_timeline(model.history_point, model.glyphs, width) if model.history_point is not None else []
        if status is not None:
            lines += header.render_alarm_lines(status, model.glyphs, max(0.0, source.age(now)), 1, width)
        elif source.reason:
            lines.append(((" " + format_message("tui-no-daemon", target=source.target, reason=source.reason), "warn"),))
        self.bars["alarms"].show(lines)
