"""The log of what this window ran: the `hbctl` line of each command, to copy, and how it ended.

Must not know how a command is logged, nor what takes it back (hbtui.state.command_log).
"""

from __future__ import annotations

from hbcore.api.client.public import ApiClient
from hbcore.messages import format_message
from hbcore.messages.time_format import format_time
from hbtui.state import command_log
from hbtui.state.model import AppModel
from hbtui.views.rows import Column, Row, ViewContext, cell, note_rows
from screens.base import TablePage


class RanPage(TablePage):
    REFRESH_S = 1.0
    COLUMNS = (Column("TIME", 8), Column("COMMAND", 0))

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, format_message("tui-ran"), "tui-ran-none")

    async def ask(self, client: ApiClient) -> None:
        """How those ended whose dialog was left before their end. Each node knows its own."""
        for one in self.model.log.entries:
            if one.in_progress and one.target in self.model.store.sources:
                one.result = await self.model.get_client(one.target).wait_settled(one.ticket, 0.0)

    def rows(self, view: ViewContext) -> list[Row]:
        """The newest first."""
        found: list[Row] = []
        for number, one in reversed(list(enumerate(self.model.log.entries))):
            text, tone = command_log.describe_result(one)
            text += f'   "{one.reason}"' if one.reason else ""
            found.append(Row(f"ran:{number}", (cell(format_time(one.at), "muted"), cell(one.command, "strong"))))
            found += note_rows(f"end:{number}", text, tone == "bad", view)
        return found

    def reading(self) -> str:
        """The command alone."""
        _, _, number = self.table.cursor_key.partition(":")
        return self.model.log.entries[int(number)].command if number else self.pane_title
