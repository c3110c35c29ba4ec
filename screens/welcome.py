"""The first start, with no cluster here: the ways to one, each with its command.

Owns the offer. Invariant: it leaves by itself once a cluster answers. Must not know how connections are made: the app
goes where it is told.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol, cast

from textual.widgets import Input

from hbcore.api.client.public import parse_target
from hbcore.messages import format_message
from hbtui.state.model import AppModel
from hbtui.terminal.clipboard import copy_to_clipboard
from hbtui.views.rows import Column, Row, ViewContext, cell, paragraph_rows
from hbtui.widgets.live_table import LiveTable
from screens.base import FieldPage, TablePage

INIT = "hbctl init"


class Going(Protocol):
    """What it needs of the app."""

    def go_to(self, targets: Sequence[str]) -> None: ...

    def begin_demo(self) -> None: ...


class Welcome(FieldPage, TablePage):
    """`hosts`: those that SSH knows by name."""

    FIELD = "tui-welcome-host"
    COLUMNS = (Column("", 26), Column("", 0))

    def __init__(self, model: AppModel, hosts: Sequence[str]) -> None:
        super().__init__(model, format_message("tui-welcome"), "tui-welcome")
        self.hosts = hosts

    def rows(self, view: ViewContext) -> list[Row]:
        def notes(code: str) -> list[Row]:
            gap = Row(f"gap:{code}", (((" ", "text"),),), is_note=True)
            return [gap, *paragraph_rows(code, format_message(code, socket=parse_target(None)), view, "text")]

        def line(key: str, title: str, command: str) -> Row:
            return Row(key, (cell(f"  {title}", "strong"), cell(command, "key")))

        return [
            *notes("tui-welcome-none"),
            *notes("tui-welcome-ssh"),
            *(line(f"host:{host}", host, f"hbtui {host}") for host in self.hosts),
            line("other:", format_message("tui-welcome-other"), "hbtui root@HOST"),
            *notes("tui-welcome-demo"),
            line("demo:", format_message("tui-welcome-try"), "hbtui --demo"),
            *notes("tui-welcome-new"),
            line("init:", format_message("tui-welcome-init"), INIT),
        ]

    def fill(self) -> None:
        if self.model.status is not None and self.is_current:
            self.dismiss()
        super().fill()

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        app = cast(Going, self.app)
        kind, _, host = message.key.partition(":")
        match kind:
            case "host":
                app.go_to([host])
            case "other":
                self.open_field()
            case "demo":
                app.begin_demo()
            case "init":
                copy_to_clipboard(self.app, INIT)

    def on_input_submitted(self, event: Input.Submitted) -> None:
        self.close_field()
        if event.value.strip():
            cast(Going, self.app).go_to(event.value.split())

    def reading(self) -> str:
        at = self.table.cursor_index
        return "".join(text for text, _ in self.table.rows[at].cells[1]) if at >= 0 else INIT
