"""A dialog for picking one item from a list, such as a theme or an action."""

from __future__ import annotations

from collections.abc import Sequence

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Vertical
from textual.content import Content
from textual.screen import ModalScreen

from hbcore.messages.i18n import _
from hbtui.views.glyphs import Glyphs
from hbtui.views.rows import Column, Row
from hbtui.widgets.key_line import KeyHint, KeyLine
from hbtui.widgets.live_table import LiveTable

FRAME_HEIGHT = 3  # the border and the key line


class PickerTable(LiveTable):
    """A table in which a single click opens a row."""

    def on_click(self, event: events.Click) -> None:
        event.prevent_default()
        offset = event.get_content_offset(self)
        if offset is None or offset.y < self.header_height or event.chain > 1:
            return
        index = self.scroll_offset.y + offset.y - self.header_height
        if index < len(self.rows) and not self.rows[index].is_note:
            self.select(self.rows[index].key)
            self.action_open()


class PickerDialog(ModalScreen[str]):
    """A modal list, dismissed with the key of the chosen row, or with "" by Esc or a click outside it."""

    DEFAULT_CSS = "PickerDialog #picker { width: 40; max-width: 100%; max-height: 100%; padding: 0 1; }"
    BINDINGS = [Binding("escape,q", "leave", show=False)]

    def __init__(
        self, title: str, columns: tuple[Column, ...], rows: list[Row], glyphs: Glyphs, selected: str = ""
    ) -> None:
        super().__init__()
        # Read by `TypeaheadApp.pop_screen`: keys typed after a choice are meant for the screen that it opens.
        self.keeps_typeahead = True
        self.columns = columns
        self.rows = rows
        self.selected = selected
        self.table = PickerTable("", glyphs, id="list")
        self.frame = Vertical(id="picker", classes="dialog")
        self.frame.border_title = Content(title)
        self.set_class(glyphs.ascii, "-ascii")

    def compose(self) -> ComposeResult:
        with self.frame:
            yield self.table
            yield KeyLine(*self.list_hints())

    def list_hints(self) -> Sequence[KeyHint]:
        return KeyHint("Enter", _("Select"), self.table.action_open), KeyHint("Esc", _("Close"), self.action_leave)

    def on_mount(self) -> None:
        self.table.set_header_visible(any(column.title for column in self.columns))
        self.table.show(self.columns, self.rows)
        if self.selected:
            self.call_after_refresh(self.table.select, self.selected)  # it can scroll only once it has a size
        self.frame.styles.height = len(self.rows) + self.table.header_height + FRAME_HEIGHT

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        message.stop()
        self.choose(message.key)

    def choose(self, key: str) -> None:
        if self.app.screen is self:
            self.dismiss(key)

    def on_click(self, event: events.Click) -> None:
        if event.chain == 1 and not self.frame.region.contains_point(event.screen_offset):
            self.action_leave()

    def action_leave(self) -> None:
        self.keeps_typeahead = False
        if self.app.screen is self:
            self.dismiss("")
