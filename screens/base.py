"""How every full screen beside the dashboard is built: the header, one pane or more, and the keys that work here.

Owns that frame, and the asking of a node again and again for what the status does not have. Invariant: the age of the
data is on every screen, and the keys at the bottom are the screen's own bindings, as they are mapped now.
Must not know how data arrives, nor what a page shows.

A page says what it is in `lines` (TextPage) or in `columns` and `rows` (TablePage; ChoicePage has `below`, too), and
its keys in BINDINGS.
"""

from __future__ import annotations

import asyncio
import time
from typing import ClassVar

from textual import work
from textual.app import ComposeResult
from textual.screen import Screen
from textual.widgets import Input

from hbcore.api.client.public import ApiClient, ControlError
from hbcore.messages import format_message
from hbtui.state.model import AppModel
from hbtui.terminal.typeahead import discard_typeahead
from hbtui.views import detail, header
from hbtui.views.footer import render_footer
from hbtui.views.rows import Cell, Column, Row, ViewContext
from hbtui.widgets.bar import Bar
from hbtui.widgets.line_view import LineView
from hbtui.widgets.live_table import LiveTable
from hbtui.widgets.text_pane import TextPane


class BasePage(Screen[None]):
    """`STEERS`: the model's selection is what this page shows, so the dashboard's keys that change it work here.
    `REFRESH_S`: how long after an answer `ask` begins anew, 0 for pages that need no more than the status.
    `CHANGING`: actions of this page that change the cluster.
    """

    SHOWS_SELECTION: ClassVar[bool] = False
    POLL_INTERVAL_S: ClassVar[float] = 0.0
    MUTATING_ACTIONS: ClassVar[tuple[str, ...]] = ()

    def __init__(self, model: AppModel) -> None:
        super().__init__()
        self.model = model
        self.error = ""  # why there is no answer
        self.widgets_ready = False

    def compose(self) -> ComposeResult:
        self.top_bar, self.footer = Bar(id="top"), Bar(id="footer")
        yield self.top_bar
        yield from self.compose_body()
        yield self.footer

    def compose_body(self) -> ComposeResult:
        raise NotImplementedError

    @property
    def main_pane(self) -> LineView:
        """The one that has the focus at first."""
        return self.query(LineView).first()

    def on_mount(self) -> None:
        self.set_class(self.model.glyphs.ascii, "-ascii")
        self.widgets_ready = True
        self.main_pane.focus()
        self.call_after_refresh(self.paint)
        self.set_interval(0.25, self.tick)
        if self.POLL_INTERVAL_S:
            self.start_polling()

    def on_resize(self) -> None:
        self.call_after_refresh(self.paint)

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        return self.model.can_act if action in self.MUTATING_ACTIONS else True

    # --- asking ---

    @work(exclusive=True, group="page", exit_on_error=False)
    async def start_polling(self) -> None:
        """Called again, it asks anew at once."""
        while True:
            try:
                await self.fetch(self.model.get_client(self.model.source.target))
                self.error = ""
            except ControlError as error:
                self.error = str(error)
            self.paint()
            await asyncio.sleep(self.POLL_INTERVAL_S)

    async def fetch(self, client: ApiClient) -> None:
        """What the status does not have. Raises ControlError."""

    # --- painting ---

    def tick(self) -> None:
        model = self.model
        sources = list(model.store.sources.values())
        line = header.render_top_line(
            sources, model.source, model.clock(), time.time(), model.glyphs, self.size.width, model.split_brain_alarms()
        )
        self.top_bar.show([line])
        for pane in self.query(LineView):
            pane.set_stale(model.status is not None and model.stale)

    def paint(self) -> None:
        if self.widgets_ready:
            self.tick()
            self.update_content()
            self.footer.show([self.render_keys()])

    def render_keys(self) -> Cell:
        """The line at the bottom."""
        return render_footer(self, self.model.keymap, self.size.width, screen_only=not self.SHOWS_SELECTION)

    def update_content(self) -> None:
        raise NotImplementedError

    def go_back(self) -> bool:
        """False where there was nothing to leave."""
        self.dismiss()
        return True

    def clipboard_text(self) -> str:
        """What `y` copies."""
        raise NotImplementedError


class TextPage(BasePage):
    def __init__(self, model: AppModel, title: str) -> None:
        super().__init__(model)
        self.pane_title = title

    def compose_body(self) -> ComposeResult:
        self.text_pane = TextPane(self.pane_title, self.model.glyphs, id="page")
        yield self.text_pane

    def update_content(self) -> None:
        self.text_pane.show(self.build_lines(self.model.build_view(self.text_pane.text_width)))

    def build_lines(self, view: ViewContext) -> detail.Lines:
        raise NotImplementedError

    def clipboard_text(self) -> str:
        return self.pane_title


class TablePage(BasePage):
    """`empty`: code of what stands there where there are no rows. Columns without any title have no line of titles."""

    COLUMNS: tuple[Column, ...] = ()

    def __init__(self, model: AppModel, title: str, empty_code: str) -> None:
        super().__init__(model)
        self.pane_title = title
        self.empty_code = empty_code

    def compose_body(self) -> ComposeResult:
        self.table = LiveTable(self.pane_title, self.model.glyphs, id="page")
        yield self.table

    def update_content(self) -> None:
        view = self.model.build_view(self.table.text_width)
        columns = self.build_columns(view)
        self.table.empty_text = self.error or format_message(self.empty_code)
        self.table.set_header_visible(any(column.title for column in columns))
        self.table.show(columns, self.build_rows(view))

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        enabled = super().check_action(action, parameters)
        return None if enabled and action in self.MUTATING_ACTIONS and not self.table.cursor_key else enabled

    def build_columns(self, view: ViewContext) -> tuple[Column, ...]:
        return self.COLUMNS

    def build_rows(self, view: ViewContext) -> list[Row]:
        raise NotImplementedError

    def on_live_table_highlighted(self, message: LiveTable.Highlighted) -> None:
        """What the keys at the bottom do may depend on the row."""
        self.refresh_bindings()
        self.paint()

    def clipboard_text(self) -> str:
        index = self.table.cursor_index
        return self.table.rows[index].text if index >= 0 else self.pane_title


class TableDetailPage(TablePage):
    """A table, and below it what there is to say of the chosen row. `second`: the title of that."""

    def __init__(self, model: AppModel, title: str, empty_code: str, detail_title: str) -> None:
        super().__init__(model, title, empty_code)
        self.detail_title = detail_title

    def compose_body(self) -> ComposeResult:
        yield from super().compose_body()
        self.detail_pane = TextPane(self.detail_title, self.model.glyphs, id="below")
        yield self.detail_pane

    def update_content(self) -> None:
        super().update_content()
        self.detail_pane.show(self.build_detail(self.model.build_view(self.detail_pane.text_width)))

    def build_detail(self, view: ViewContext) -> detail.Lines:
        raise NotImplementedError


class InputPage(BasePage):
    """What a page has, too, on which one may type a line; it comes before the page's other base. `FIELD`: code of what
    stands in the empty field.
    """

    PLACEHOLDER_CODE: ClassVar[str]
    MAX_INPUT_LENGTH: ClassVar[int] = 100

    def compose_body(self) -> ComposeResult:
        yield from super().compose_body()
        self.input = Input(
            id="filter", placeholder=format_message(self.PLACEHOLDER_CODE), max_length=self.MAX_INPUT_LENGTH
        )
        self.input.display = False
        yield self.input

    def open_input(self) -> None:
        self.input.value, self.input.display = "", True
        self.input.focus()

    def close_input(self) -> None:
        self.input.display = False
        discard_typeahead(self)
        self.main_pane.focus()

    def go_back(self) -> bool:
        if self.input.display:
            self.close_input()
            return True
        return super().go_back()


class DetailPage(TextPage):
    """One object and its events (Enter on a row where the detail pane has no room). `key`: KIND:NAME, the row's."""

    SHOWS_SELECTION = True

    def __init__(self, model: AppModel, key: str) -> None:
        super().__init__(model, key.replace(":", " ", 1))
        self.key = key

    def build_lines(self, view: ViewContext) -> detail.Lines:
        status = self.model.status
        return detail.render_page(status, self.model.events, self.key, view) if status is not None else []

    def clipboard_text(self) -> str:
        return self.key.partition(":")[2]
