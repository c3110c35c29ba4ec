"""A dialog for picking one item from a short list, such as the target of a move or an action in the key help."""

from __future__ import annotations

from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import Vertical
from textual.content import Content
from textual.screen import ModalScreen

from hbtui.views.glyphs import Glyphs
from hbtui.views.rows import Cell, Column, Row
from hbtui.widgets.bar import Bar
from hbtui.widgets.live_table import LiveTable


class PickerDialog(ModalScreen[str]):
    """A modal list, dismissed with the key of the chosen row, or with "" if it is canceled."""

    BINDINGS = [Binding("escape,q,question_mark,f1", "leave", "Close", id="picker.close")]

    def __init__(self, title: str, columns: tuple[Column, ...], rows: list[Row], glyphs: Glyphs, hint: Cell) -> None:
        super().__init__()
        # Read by `TypeaheadApp.pop_screen`: keys typed after a choice are meant for the screen that it opens.
        self.keeps_typeahead = True
        self.list_title = title
        self.columns = columns
        self.rows = rows
        self.glyphs = glyphs
        self.hint = hint

    def compose(self) -> ComposeResult:
        with Vertical(id="dialog") as dialog:
            dialog.border_title = Content(self.list_title)
            yield LiveTable("", self.glyphs, id="list")
            yield Bar(id="hint")

    def on_mount(self) -> None:
        self.set_class(self.glyphs.ascii, "-ascii")
        table = self.query_one(LiveTable)
        table.show(self.columns, self.rows)
        table.focus()
        self.query_one("#hint", Bar).show([self.hint])

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        self.dismiss(message.key)

    def action_leave(self) -> None:
        self.keeps_typeahead = False
        self.dismiss("")
