"""The dashboard: nodes, groups, details, protection and events on one screen.

It chooses the panes that fit the terminal and paints them from the model. The header updates on a timer, so that stale
data shows its age even when no updates arrive. The alarm banner cannot be scrolled away or covered by a pane. Keys that
change the cluster are handled by the app.
"""

from __future__ import annotations

import time

from textual import events
from textual.app import ComposeResult
from textual.containers import Container
from textual.screen import Screen
from textual.widgets import Input

from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_time
from hbtui.demo import Demo
from hbtui.state.history_cursor import render_timeline
from hbtui.state.model import AppModel
from hbtui.terminal.typeahead import discard_typeahead
from hbtui.views import formatting, header, rows
from hbtui.views.detail import render_detail, render_protection
from hbtui.views.footer import render_footer
from hbtui.views.glyphs import PROTECTION_TONES
from hbtui.widgets.bar import Bar
from hbtui.widgets.line_view import LineView
from hbtui.widgets.live_table import LiveTable
from hbtui.widgets.text_pane import TextPane

PANES = {1: "nodes", 2: "groups", 3: "detail", 4: "events", 5: "protection"}
TITLES = {
    "nodes": "1 Nodes",
    "groups": "2 Groups",
    "detail": "3 Detail",
    "events": "4 Events",
    "protection": "5 Protection",
}
WIDE_MIN_WIDTH, TALL_MIN_HEIGHT = 110, 30
SMALL_WIDTH, SMALL_HEIGHT = 60, 16  # a smaller terminal shows one pane at a time
TINY_WIDTH, TINY_HEIGHT = 40, 10  # a smaller terminal shows a single line


def pane_title(pane: str) -> str:
    number, __, label = TITLES[pane].partition(" ")
    return f"{number} {_(label)}"


class Dashboard(Screen[None]):
    def __init__(self, model: AppModel, demo: Demo | None = None) -> None:
        super().__init__()
        self.model = model
        self.demo = demo
        self.zoomed_pane = ""
        self.bottom_pane = "events"  # the pane shown at the bottom when detail, events and protection do not all fit
        self.alarm_count = 0
        self.painted_second = 0  # the wall-clock second of the last tick
        self.events_cache_key: tuple[object, ...] = ()  # avoids rebuilding 2,000 event rows every second
        self.widgets_ready = False  # updates may arrive before the widgets are mounted

    # -- Composition ---------------------------------------------------------------------------------------------------

    def compose(self) -> ComposeResult:
        glyphs = self.model.glyphs
        self.bars = {name: Bar(id=name) for name in ("top", "line", "alarms", "demo", "footer")}
        self.tables = {
            name: LiveTable(pane_title(name), glyphs, follow_top=name == "events", id=name)
            for name in ("nodes", "groups", "events")
        }
        self.text_panes = {name: TextPane(pane_title(name), glyphs, id=name) for name in ("detail", "protection")}
        self.filter_input = Input(
            id="filter", placeholder=_("words  !word  state:failed  node:node2  prefer:node1  moved:yes")
        )
        yield self.bars["top"]
        yield self.bars["line"]
        yield self.bars["alarms"]
        with Container(id="body"):
            with Container(id="upper"):
                yield self.tables["nodes"]
                yield self.tables["groups"]
            with Container(id="lower"):
                yield self.text_panes["detail"]
                yield self.text_panes["protection"]
            yield self.tables["events"]
        yield self.filter_input
        yield self.bars["demo"]
        yield self.bars["footer"]

    def on_mount(self) -> None:
        self.set_class(self.model.glyphs.ascii, "-ascii")
        self.filter_input.display = False
        self.tables["nodes"].focus()
        self.widgets_ready = True
        self.update_layout()
        self.paint()
        self.set_interval(0.25, self.tick)

    def get_pane(self, name: str) -> LineView:
        return self.tables[name] if name in self.tables else self.text_panes[name]

    # -- Layout --------------------------------------------------------------------------------------------------------

    def on_resize(self) -> None:
        if self.widgets_ready:
            self.update_layout()
            self.call_after_refresh(self.paint)

    @property
    def is_wide(self) -> bool:
        return self.size.width >= WIDE_MIN_WIDTH

    @property
    def fits_all_panes(self) -> bool:
        """True if there is room for a separate row with the detail and protection panes."""
        return self.is_wide and self.size.height >= TALL_MIN_HEIGHT

    def visible_panes(self) -> list[str]:
        width, height = self.size
        if width < TINY_WIDTH or height < TINY_HEIGHT:
            return []
        if self.zoomed_pane:
            return [self.zoomed_pane]
        if width < SMALL_WIDTH or height < SMALL_HEIGHT:
            focused = self.focused_pane()
            return [focused or "groups"]
        if self.fits_all_panes:
            return list(PANES.values())
        return ["nodes", "groups", self.bottom_pane]

    def update_layout(self) -> None:
        """Show the panes that fit, and set the CSS classes by which the style sheet sizes them."""
        visible = self.visible_panes()
        for name in PANES.values():
            self.get_pane(name).display = name in visible
        self.query_one("#upper").display = any(n in visible for n in ("nodes", "groups"))
        self.query_one("#lower").display = any(n in visible for n in ("detail", "protection"))
        self.query_one("#body").display = bool(visible)
        self.tables["events"].set_header_visible(self.fits_all_panes or self.zoomed_pane == "events")
        self.set_class(self.is_wide, "-wide")
        self.set_class(self.fits_all_panes, "-roomy")
        self.set_class(len(visible) == 1, "-single")
        focused = self.focused_pane()
        if visible and focused and focused not in visible:
            self.get_pane(visible[0]).focus()

    def focused_pane(self) -> str:
        focused = self.focused
        return focused.id or "" if isinstance(focused, LineView) else ""

    def focus_pane(self, number: int) -> None:
        name = PANES[number]
        if self.zoomed_pane:
            self.zoomed_pane = name
        if name in ("detail", "events", "protection"):
            self.bottom_pane = name
        small = len(self.visible_panes()) == 1 and not self.zoomed_pane
        if small:
            self.get_pane(name).display = True
        self.get_pane(name).focus()
        if small:
            self.call_after_refresh(self.update_layout)
        self.update_layout()
        self.call_after_refresh(self.paint)

    def cycle_pane(self, direction: int) -> None:
        order = list(PANES.values())
        if not self.fits_all_panes and not self.zoomed_pane and len(self.visible_panes()) > 1:
            order = self.visible_panes()
        focused = self.focused_pane()
        index = order.index(focused) if focused in order else 0
        name = order[(index + direction) % len(order)]
        self.focus_pane(next(number for number, pane in PANES.items() if pane == name))

    def toggle_zoom(self) -> None:
        self.zoomed_pane = "" if self.zoomed_pane else self.focused_pane() or "groups"
        self.update_layout()
        self.call_after_refresh(self.paint)

    def go_back(self) -> bool:
        """Handle Esc by undoing one change to the dashboard's view, or return False if there is none.

        Successive calls clear the row filter, show the events of all objects again, leave the zoomed pane, and switch
        the bottom pane back to the events.
        """
        if self.model.filter_text or self.filter_input.display:
            self.set_filter("")
            self.close_filter()
        elif self.model.event_subject is not None:
            self.model.event_subject = None
        elif self.zoomed_pane:
            self.toggle_zoom()
        elif not self.fits_all_panes and self.bottom_pane != "events":
            self.focus_pane(4)
        else:
            return False
        self.paint()
        return True

    # -- Filter --------------------------------------------------------------------------------------------------------

    def open_filter(self) -> None:
        field = self.filter_input
        field.display = True
        field.value = self.model.filter_text
        field.focus()

    def close_filter(self) -> None:
        field = self.filter_input
        had_focus = field.has_focus
        field.display = False
        discard_typeahead(self)
        if had_focus:
            self.get_pane(self.visible_panes()[0] if self.visible_panes() else "nodes").focus()

    def set_filter(self, text: str) -> None:
        self.model.filter_text = text
        self.paint()

    def on_input_changed(self, event: Input.Changed) -> None:
        self.set_filter(event.value)

    def on_input_submitted(self, event: Input.Submitted) -> None:
        self.close_filter()
        self.paint()

    def on_key(self, event: events.Key) -> None:
        """Warn about a non-ASCII key, which suggests that an input method is intercepting the letter keys."""
        if event.character and event.character.isprintable() and not event.character.isascii():
            self.notify(format_message("tui-ime"), severity="warning", markup=False)

    # -- Selection -----------------------------------------------------------------------------------------------------

    def on_live_table_highlighted(self, message: LiveTable.Highlighted) -> None:
        if message.table.has_focus and message.key:
            self.select(message.key)

    def on_descendant_focus(self) -> None:
        self.sync_selection()
        self.paint_footer()

    def sync_selection(self) -> None:
        """Update the model's selection from the table cursor, without waiting for the `Highlighted` message."""
        if isinstance(self.focused, LiveTable) and self.focused.cursor_key:
            self.select(self.focused.cursor_key)

    def select(self, key: str) -> None:
        if key != self.model.selection:
            self.model.selection = key
            self.paint_detail()
            self.refresh_bindings()
            self.paint_footer()

    # -- Painting ------------------------------------------------------------------------------------------------------

    def tick(self) -> None:
        """Update the clock and the age of the data, and the whole header if the data is missing or stale.

        Runs four times a second.
        """
        source, second = self.model.source, int(time.time())
        if self.model.status is None or self.model.stale:
            self.paint_header()
        elif (
            second != self.painted_second
            or source.phase != "live"
            or source.age(self.model.clock()) >= header.SHOW_AGE_AFTER_S
        ):
            self.paint_top()
        self.painted_second = second
        if self.demo is not None:
            self.bars["demo"].show(self.demo.render_bar(self.size.width))

    def paint(self) -> None:
        if not self.widgets_ready:
            return
        self.paint_header()
        self.paint_tables()
        self.paint_detail()
        self.paint_footer()

    def paint_top(self) -> None:
        model, width = self.model, self.size.width
        now, source = model.clock(), model.source
        top = header.render_top_line(
            list(model.store.sources.values()),
            source,
            now,
            time.time(),
            model.glyphs,
            width,
            model.split_brain_alarms(),
        )
        if width < TINY_WIDTH or self.size.height < TINY_HEIGHT:
            top = header.render_tiny_line(source, now, model.split_brain_alarms())
        self.bars["top"].show([top])

    def paint_header(self) -> None:
        self.paint_top()
        model, width = self.model, self.size.width
        now, source, status = model.clock(), model.source, model.status
        stale = status is not None and model.stale
        if status is not None:
            tiny = not self.visible_panes()
            line = header.render_status_line(status, model.glyphs, width)
            line = tuple((text, "muted") for text, __ in line) if stale else line
            timeline_lines = (
                render_timeline(model.history_point, model.glyphs, width) if model.history_point is not None else []
            )
            self.bars["line"].show([] if tiny else [line, *timeline_lines])
            max_alarms = 2 if self.size.height >= TALL_MIN_HEIGHT else 1
            alarm_lines = header.render_alarm_lines(status, model.glyphs, max(0.0, source.age(now)), max_alarms, width)
            self.bars["alarms"].show([] if tiny else alarm_lines)
            if len(status.all_alarms) > self.alarm_count:
                self.app.bell()
            self.alarm_count = len(status.all_alarms)
        elif self.demo is not None and not source.reason:
            self.bars["line"].show([((" ", "text"), self.demo.notice or (format_message("tui-demo-starting"), "busy"))])
            self.bars["alarms"].show([])
        else:
            message = format_message(
                "tui-no-daemon", target=source.target or _("the local daemon"), reason=source.reason
            )
            if not source.reason:
                message = format_message("tui-waiting", target=source.target or _("the local daemon"))
            self.bars["line"].show([((" " + message, "warn" if source.reason else "muted"),)])
            self.bars["alarms"].show([])
        for name in PANES.values():
            self.get_pane(name).set_stale(stale)

    def paint_tables(self) -> None:
        model, status = self.model, self.model.status
        nodes, groups, events = self.tables["nodes"], self.tables["groups"], self.tables["events"]
        empty = format_message("tui-no-matches", filter=model.filter_text) if model.filter_text else ""
        if status is not None:
            view = model.build_view(nodes.text_width)
            nodes.show(rows.node_columns(view.width), rows.node_rows(status, view))
            view = model.build_view(groups.text_width)
            short_names = formatting.build_short_names([node.name for node in status.nodes])
            groups.show(rows.group_columns(view.width, short_names.values()), rows.group_rows(status, view))
            online = sum(node.state == "online" for node in status.nodes)
            nodes.set_title(f"{pane_title('nodes')} {online}/{len(status.nodes)}")
            started = sum(group.state == "started" for group in status.groups)
            groups.set_title(f"{pane_title('groups')} {started}/{len(status.groups)}")
        nodes.empty_text, groups.empty_text = empty, empty or (format_message("tui-no-groups") if status else "")
        names = [node.name for node in status.nodes] if status else []
        view = model.build_view(events.text_width)
        events.empty_text = empty or format_message("tui-no-events")
        history_at = model.history_point.status.at if model.history_point is not None else None
        cache_key = (history_at, model.store.event_count, view.width, model.filter_text, model.event_subject, names)
        if cache_key != self.events_cache_key:
            self.events_cache_key = cache_key
            event_rows = rows.event_rows(reversed(model.events), view, names, model.event_subject)
            events.show(rows.event_columns(view.width), event_rows)
        subject_label = f" {format_message('tui-about', name=model.event_subject)}" if model.event_subject else ""
        filter_label = f"  (/ {model.filter_text})" if model.filter_text else ""
        other_panes = "" if self.fits_all_panes else f"   {pane_title('detail')}  {pane_title('protection')}"
        events.set_title(f"{pane_title('events')}{subject_label}{filter_label}{other_panes}")

    def paint_detail(self) -> None:
        model, status = self.model, self.model.status
        if status is None:
            return
        pane = self.text_panes["detail"]
        if pane.display:
            status = model.add_peer_checks(status)
            pane.show(render_detail(status, model.events, model.selection, model.build_view(pane.text_width)))
            kind, __, name = model.selection.partition(":")
            pane.set_title(f"{pane_title('detail')}: {_(kind)} {name}" if name else pane_title("detail"))
        pane = self.text_panes["protection"]
        pane.set_title(f"{pane_title('protection')}: {header.describe_protection(status)}")
        pane.set_class(PROTECTION_TONES.get(status.protection.level) == "bad", "-bad")
        if pane.display:
            pane.show(render_protection(status, model.build_view(pane.text_width)))

    def paint_footer(self) -> None:
        if self.widgets_ready:
            self.bars["footer"].show(
                [render_footer(self, self.model.keymap, self.size.width)] if self.visible_panes() else []
            )

    def clipboard_text(self) -> str:
        """Return the focused row as text, or the current time if there is none.

        The copy key (`y`) uses this when the selection has no command.
        """
        focused = self.focused
        if isinstance(focused, LiveTable) and focused.cursor_index >= 0:
            return focused.rows[focused.cursor_index].text
        return format_time(time.time())
