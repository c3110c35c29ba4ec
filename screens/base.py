"""Base classes for the full-screen pages other than the dashboard.

A page consists of a header, one or more panes and a footer. The header always shows the age of the data, and the footer
shows the page's own key bindings under the current keymap.

A subclass declares its keys in `BINDINGS` and provides its content with `build_lines` (`TextPage`), or with
`build_columns` and `build_rows` (`TablePage`), plus `build_detail` (`TableDetailPage`). To show data that is not part
of the cluster status, it implements `fetch` and sets `POLL_INTERVAL_S`.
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
    """A full-screen page with a header, a footer and optional polling.

    Attributes:
        SHOWS_SELECTION: The page shows the model's selection, so the dashboard's keys that act on it work here too.
        POLL_INTERVAL_S: The delay between the end of one `fetch` and the start of the next; 0 disables polling.
        MUTATING_ACTIONS: The page's actions that change the cluster. They are disabled unless the model allows changes.
    """

    SHOWS_SELECTION: ClassVar[bool] = False
    POLL_INTERVAL_S: ClassVar[float] = 0.0
    MUTATING_ACTIONS: ClassVar[tuple[str, ...]] = ()

    def __init__(self, model: AppModel) -> None:
        super().__init__()
        self.model = model
        self.error = ""  # the error of the last fetch, or ""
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
        """The pane that has the initial focus."""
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

    # -- Polling -------------------------------------------------------------------------------------------------------

    @work(exclusive=True, group="page", exit_on_error=False)
    async def start_polling(self) -> None:
        """Call `fetch` and repaint in a loop. Calling this again restarts the loop with an immediate fetch."""
        while True:
            try:
                await self.fetch(self.model.get_client(self.model.source.target))
                self.error = ""
            except ControlError as error:
                self.error = str(error)
            self.paint()
            await asyncio.sleep(self.POLL_INTERVAL_S)

    async def fetch(self, client: ApiClient) -> None:
        """Load the page's data that is not part of the status. A `ControlError` is stored in `error`."""

    # -- Painting ------------------------------------------------------------------------------------------------------

    def tick(self) -> None:
        """Update the header, and mark the panes as stale if the data is out of date."""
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
        """Return the key hints for the footer."""
        return render_footer(self, self.model.keymap, self.size.width, screen_only=not self.SHOWS_SELECTION)

    def update_content(self) -> None:
        raise NotImplementedError

    def go_back(self) -> bool:
        """Go back one level, by default by closing the page. Return False if there is no level to go back to."""
        self.dismiss()
        return True

    def clipboard_text(self) -> str:
        """Return the text that the copy key (`y`) puts on the clipboard."""
        raise NotImplementedError


class TextPage(BasePage):
    """A page with a single text pane."""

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
    """A page with a single table.

    `empty_code` is the code of the message shown when there are no rows. The header row is hidden if no column has a
    title.
    """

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
        """Refresh the bindings and the footer, which may depend on the selected row."""
        self.refresh_bindings()
        self.paint()

    def clipboard_text(self) -> str:
        index = self.table.cursor_index
        return self.table.rows[index].text if index >= 0 else self.pane_title


class TableDetailPage(TablePage):
    """A page with a table and, below it, a pane with details of the selected row."""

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
    """A mixin that adds a one-line input field to a page. List it before the page's other base class.

    `PLACEHOLDER_CODE` is the code of the message shown in the empty field.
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
    """A page with the details and events of one object, identified by its row key (KIND:NAME).

    Enter on a dashboard row opens it when there is no room for the detail pane.
    """

    SHOWS_SELECTION = True

    def __init__(self, model: AppModel, key: str) -> None:
        super().__init__(model, key.replace(":", " ", 1))
        self.key = key

    def build_lines(self, view: ViewContext) -> detail.Lines:
        status = self.model.status
        if status is None:
            return []
        return detail.render_page(self.model.add_peer_checks(status), self.model.events, self.key, view)

    def clipboard_text(self) -> str:
        return self.key.partition(":")[2]
