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


class Page(Screen[None]):
    """`STEERS`: the model's selection is what this page shows, so the dashboard's keys that change it work here.
    `REFRESH_S`: how long after an answer `ask` begins anew, 0 for pages that need no more than the status.
    `CHANGING`: actions of this page that change the cluster.
    """

    STEERS: ClassVar[bool] = False
    REFRESH_S: ClassVar[float] = 0.0
    CHANGING: ClassVar[tuple[str, ...]] = ()

    def __init__(self, model: AppModel) -> None:
        super().__init__()
        self.model = model
        self.trouble = ""  # why there is no answer
        self.built = False

    def compose(self) -> ComposeResult:
        self.top, self.footer = Bar(id="top"), Bar(id="footer")
        yield self.top
        yield from self.body()
        yield self.footer

    def body(self) -> ComposeResult:
        raise NotImplementedError

    @property
    def pane(self) -> LineView:
        """The one that has the focus at first."""
        return self.query(LineView).first()

    def on_mount(self) -> None:
        self.set_class(self.model.glyphs.ascii, "-ascii")
        self.built = True
        self.pane.focus()
        self.call_after_refresh(self.paint)
        self.set_interval(0.25, self.tick)
        if self.REFRESH_S:
            self.keep_asking()

    def on_resize(self) -> None:
        self.call_after_refresh(self.paint)

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        return self.model.can_act if action in self.CHANGING else True

    # --- asking ---

    @work(exclusive=True, group="page", exit_on_error=False)
    async def keep_asking(self) -> None:
        """Called again, it asks anew at once."""
        while True:
            try:
                await self.ask(self.model.get_client(self.model.source.target))
                self.trouble = ""
            except ControlError as error:
                self.trouble = str(error)
            self.paint()
            await asyncio.sleep(self.REFRESH_S)

    async def ask(self, client: ApiClient) -> None:
        """What the status does not have. Raises ControlError."""

    # --- painting ---

    def tick(self) -> None:
        model = self.model
        sources = list(model.store.sources.values())
        line = header.render_top_line(
            sources, model.source, model.clock(), time.time(), model.glyphs, self.size.width, model.split_brain_alarms()
        )
        self.top.show([line])
        for pane in self.query(LineView):
            pane.set_stale(model.status is not None and model.stale)

    def paint(self) -> None:
        if self.built:
            self.tick()
            self.fill()
            self.footer.show([self.keys()])

    def keys(self) -> Cell:
        """The line at the bottom."""
        return render_footer(self, self.model.keymap, self.size.width, screen_only=not self.STEERS)

    def fill(self) -> None:
        raise NotImplementedError

    def back(self) -> bool:
        """False where there was nothing to leave."""
        self.dismiss()
        return True

    def reading(self) -> str:
        """What `y` copies."""
        raise NotImplementedError


class TextPage(Page):
    def __init__(self, model: AppModel, title: str) -> None:
        super().__init__(model)
        self.pane_title = title

    def body(self) -> ComposeResult:
        self.text = TextPane(self.pane_title, self.model.glyphs, id="page")
        yield self.text

    def fill(self) -> None:
        self.text.show(self.lines(self.model.build_view(self.text.text_width)))

    def lines(self, view: ViewContext) -> detail.Lines:
        raise NotImplementedError

    def reading(self) -> str:
        return self.pane_title


class TablePage(Page):
    """`empty`: code of what stands there where there are no rows. Columns without any title have no line of titles."""

    COLUMNS: tuple[Column, ...] = ()

    def __init__(self, model: AppModel, title: str, empty: str) -> None:
        super().__init__(model)
        self.pane_title = title
        self.empty = empty

    def body(self) -> ComposeResult:
        self.table = LiveTable(self.pane_title, self.model.glyphs, id="page")
        yield self.table

    def fill(self) -> None:
        view = self.model.build_view(self.table.text_width)
        columns = self.columns(view)
        self.table.empty_text = self.trouble or format_message(self.empty)
        self.table.set_header_visible(any(column.title for column in columns))
        self.table.show(columns, self.rows(view))

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        able = super().check_action(action, parameters)
        return None if able and action in self.CHANGING and not self.table.cursor_key else able

    def columns(self, view: ViewContext) -> tuple[Column, ...]:
        return self.COLUMNS

    def rows(self, view: ViewContext) -> list[Row]:
        raise NotImplementedError

    def on_live_table_highlighted(self, message: LiveTable.Highlighted) -> None:
        """What the keys at the bottom do may depend on the row."""
        self.refresh_bindings()
        self.paint()

    def reading(self) -> str:
        at = self.table.cursor_index
        return self.table.rows[at].text if at >= 0 else self.pane_title


class ChoicePage(TablePage):
    """A table, and below it what there is to say of the chosen row. `second`: the title of that."""

    def __init__(self, model: AppModel, title: str, empty: str, second: str) -> None:
        super().__init__(model, title, empty)
        self.second = second

    def body(self) -> ComposeResult:
        yield from super().body()
        self.text = TextPane(self.second, self.model.glyphs, id="below")
        yield self.text

    def fill(self) -> None:
        super().fill()
        self.text.show(self.below(self.model.build_view(self.text.text_width)))

    def below(self, view: ViewContext) -> detail.Lines:
        raise NotImplementedError


class FieldPage(Page):
    """What a page has, too, on which one may type a line; it comes before the page's other base. `FIELD`: code of what
    stands in the empty field.
    """

    FIELD: ClassVar[str]
    LONGEST: ClassVar[int] = 100

    def body(self) -> ComposeResult:
        yield from super().body()
        self.field = Input(id="filter", placeholder=format_message(self.FIELD), max_length=self.LONGEST)
        self.field.display = False
        yield self.field

    def open_field(self) -> None:
        self.field.value, self.field.display = "", True
        self.field.focus()

    def close_field(self) -> None:
        self.field.display = False
        discard_typeahead(self)
        self.pane.focus()

    def back(self) -> bool:
        if self.field.display:
            self.close_field()
            return True
        return super().back()


class ObjectPage(TextPage):
    """One object and its events (Enter on a row where the detail pane has no room). `key`: KIND:NAME, the row's."""

    STEERS = True

    def __init__(self, model: AppModel, key: str) -> None:
        super().__init__(model, key.replace(":", " ", 1))
        self.key = key

    def lines(self, view: ViewContext) -> detail.Lines:
        status = self.model.status
        return detail.render_page(status, self.model.events, self.key, view) if status is not None else []

    def reading(self) -> str:
        return self.key.partition(":")[2]
