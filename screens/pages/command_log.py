"""The log of the commands run from this TUI session, each with its equivalent `hbctl` command and its result."""

from __future__ import annotations

from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_time
from hbtui.state import command_log
from hbtui.state.model import AppModel
from hbtui.views.rows import Column, Row, ViewContext, cell, note_rows
from screens.view_types import TableView


class CommandLogPage(TableView):
    COLUMNS = (Column("TIME", 8), Column("COMMAND", 0), Column("RESULT", 10))

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, format_message("tui-command-log"), "tui-command-log-empty")

    def build_rows(self, view: ViewContext) -> list[Row]:
        """Return the rows of the log, newest first."""
        rows: list[Row] = []
        for index, entry in reversed(list(enumerate(self.model.log.entries))):
            text, tone = command_log.describe_result(entry)
            is_problem = tone in ("bad", "warn")
            label = _("Error" if tone == "bad" else "Warning")
            result = cell(label if is_problem else text, tone)
            sent_at = cell(format_time(entry.at), "muted")
            rows.append(Row(f"ran:{index}", (sent_at, cell(entry.command, "strong"), result)))
            rows += note_rows(f"end:{index}", text if is_problem else "", True, view)
            rows += note_rows(f"why:{index}", entry.reason, False, view)
        return rows

    def clipboard_text(self) -> str:
        """Return the selected entry's command, without its time or result."""
        index = self.table.cursor_key.partition(":")[2]
        return self.model.log.entries[int(index)].command if index else self.pane_title
