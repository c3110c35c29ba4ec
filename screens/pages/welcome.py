"""The page shown when there is no local cluster: connect over SSH, start the demo, or create a cluster.

Each option is listed with its command. The page closes by itself as soon as a cluster responds.
"""

from __future__ import annotations

from collections.abc import Sequence

from textual.widgets import Input

from hbcore.api.client.public import parse_target
from hbcore.messages import format_message
from hbtui.state.model import AppModel
from hbtui.terminal.clipboard import copy_to_clipboard
from hbtui.views.rows import Column, Row, ViewContext, cell, paragraph_rows
from hbtui.widgets.live_table import LiveTable
from screens.view_types import InputView, TableView

INIT_COMMAND = "hbctl cluster setup"


class WelcomePage(InputView, TableView):
    """The welcome page. `hosts` are the host names known to SSH, which it offers as targets."""

    PLACEHOLDER_CODE = "tui-welcome-host"
    COLUMNS = (Column("", 26), Column("", 0))

    def __init__(self, model: AppModel, hosts: Sequence[str]) -> None:
        super().__init__(model, format_message("tui-welcome"), "tui-welcome")
        self.hosts = hosts

    def build_rows(self, view: ViewContext) -> list[Row]:
        def section_rows(code: str) -> list[Row]:
            gap = Row(f"gap:{code}", (((" ", "text"),),), is_note=True)
            return [gap, *paragraph_rows(code, format_message(code, socket=parse_target(None)), view, "text")]

        def option_row(key: str, title: str, command: str) -> Row:
            return Row(key, (cell(f"  {title}", "strong"), cell(command, "key")))

        return [
            *section_rows("tui-welcome-none"),
            *section_rows("tui-welcome-ssh"),
            *(option_row(f"host:{host}", host, f"hbtui {host}") for host in self.hosts),
            option_row("other:", format_message("tui-welcome-other"), "hbtui root@HOST"),
            *section_rows("tui-welcome-demo"),
            option_row("demo:", format_message("tui-welcome-try"), "hbtui --demo"),
            *section_rows("tui-welcome-new"),
            option_row("init:", format_message("tui-welcome-init"), INIT_COMMAND),
        ]

    def update_content(self) -> None:
        if self.model.status is not None and self.app.view is self:
            self.app.close_page()
        super().update_content()

    def on_live_table_opened(self, message: LiveTable.Opened) -> None:
        app = self.app
        kind, _, host = message.key.partition(":")
        match kind:
            case "host":
                app.switch_cluster([host])
            case "other":
                self.open_input()
            case "demo":
                app.launch_demo()
            case "init":
                copy_to_clipboard(self.app, INIT_COMMAND)

    def on_input_submitted(self, event: Input.Submitted) -> None:
        self.close_input()
        if event.value.strip():
            self.app.switch_cluster(event.value.split())

    def clipboard_text(self) -> str:
        index = self.table.cursor_index
        return "".join(text for text, _ in self.table.rows[index].cells[1]) if index >= 0 else INIT_COMMAND
