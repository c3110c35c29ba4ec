"""Base classes for the common kinds of view.

A subclass provides its content with `build_columns` and `build_rows` (`TableView`), plus `build_detail`
(`TableDetailView`).
"""

from __future__ import annotations

from typing import ClassVar

from textual.app import ComposeResult
from textual.widgets import Input

from hbcore.messages import format_message
from hbtui.data.filter import FIELDS
from hbtui.state.model import AppModel
from hbtui.terminal.typeahead import discard_typeahead
from hbtui.views import detail
from hbtui.views.rows import Column, Row, ViewContext
from hbtui.widgets.line_view import LineView
from hbtui.widgets.live_table import LiveTable
from hbtui.widgets.text_pane import TextPane
from screens.base import View


class TableView(View):
    """A view with a single table.

    `empty_code` is the code of the message shown when there are no rows. The header row is hidden if no column has a
    title.
    """

    FILTERABLE = True
    COLUMNS: tuple[Column, ...] = ()

    def __init__(self, model: AppModel, title: str, empty_code: str) -> None:
        super().__init__(model)
        self.pane_title = title
        self.empty_code = empty_code

    def compose(self) -> ComposeResult:
        self.table = LiveTable(self.pane_title, self.model.glyphs, id="page")
        yield self.table

    def update_content(self) -> None:
        view = self.model.build_view(self.table.text_width)
        columns = self.build_columns(view)
        self.table.empty_text = self.error or self.describe_empty(self.empty_code)
        self.table.set_header_visible(any(column.title for column in columns))
        self.table.show(columns, self.filter_rows(self.build_rows(view), view))

    @property
    def selection(self) -> str:
        return self.table.cursor_key if self.is_mounted else ""

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return self.COLUMNS

    def build_rows(self, view: ViewContext) -> list[Row]:
        raise NotImplementedError

    def filter_rows(self, rows: list[Row], view: ViewContext) -> list[Row]:
        """Return the rows whose text matches the row filter, or all rows if there is none."""
        if view.row_filter is None:
            return rows
        return [row for row in rows if not row.is_note and view.row_filter(dict.fromkeys(FIELDS, row.text))]

    def on_live_table_highlighted(self, message: LiveTable.Highlighted) -> None:
        """Repaint, because the content may depend on the selected row."""
        self.paint()

    def clipboard_text(self) -> str:
        index = self.table.cursor_index
        return self.table.rows[index].text if index >= 0 else self.pane_title


class TableDetailView(TableView):
    """A view with a table and, below it, a pane with details of the selected row."""

    DEFAULT_CSS = "TableDetailView > #page { height: auto; max-height: 50%; }"

    def __init__(self, model: AppModel, title: str, empty_code: str, detail_title: str) -> None:
        super().__init__(model, title, empty_code)
        self.detail_title = detail_title

    def compose(self) -> ComposeResult:
        yield from super().compose()
        self.detail_pane = TextPane(self.detail_title, self.model.glyphs, id="below").add_class("-ruled")
        yield self.detail_pane

    def update_content(self) -> None:
        super().update_content()
        self.detail_pane.show(self.build_detail(self.model.build_view(self.detail_pane.text_width)))

    def build_detail(self, view: ViewContext) -> detail.Lines:
        raise NotImplementedError


class InputView(View):
    """A mixin that adds a one-line input field to a view. List it before the view's other base class.

    `PLACEHOLDER_CODE` is the code of the message shown in the empty field.
    """

    PLACEHOLDER_CODE: ClassVar[str]
    MAX_INPUT_LENGTH: ClassVar[int] = 100

    def compose(self) -> ComposeResult:
        yield from super().compose()
        self.input = Input(
            id="filter", placeholder=format_message(self.PLACEHOLDER_CODE), max_length=self.MAX_INPUT_LENGTH
        )
        self.input.display = False
        yield self.input

    def open_input(self) -> None:
        self.input.value = ""
        self.input.display = True
        self.input.focus()

    def close_input(self) -> None:
        self.input.display = False
        discard_typeahead(self)
        self.query(LineView).first().focus()

    def go_back(self) -> bool:
        if self.input.display:
            self.close_input()
            return True
        return super().go_back()
