"""The log of this TUI session: its commands as `hbctl` command lines with their results, and its messages in full."""

from __future__ import annotations

from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_time
from hbtui.state import command_log
from hbtui.state.model import AppModel
from hbtui.views.rows import Column, Row, ViewContext, cell, note_rows
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.live_table import fit_columns
from screens.view_types import TableView


class CommandLogPage(TableView):
    COLUMNS = (Column("TIME", 8), Column("COMMAND", 0), Column("RESULT", 10))

    def __init__(self, model: AppModel) -> None:
        super().__init__(model, format_message("tui-command-log"), "tui-command-log-empty")

    def build_rows(self, view: ViewContext) -> list[Row]:
        """Return the rows of the log, newest first."""
        blocks: list[tuple[float, list[Row]]] = []
        for index, entry in enumerate(self.model.log.entries):
            text, tone = command_log.describe_result(entry)
            is_problem = tone in ("bad", "warn")
            label = _("Error" if tone == "bad" else "Warning")
            result = cell(label if is_problem else text, tone)
            sent_at = cell(format_time(entry.at), "muted")
            rows = [Row(f"ran:{index}", (sent_at, cell(entry.command, "strong"), result))]
            rows += note_rows(f"end:{index}", text if is_problem else "", True, view)
            rows += note_rows(f"why:{index}", entry.reason, False, view)
            blocks.append((entry.at, rows))
        text_width = fit_columns(self.COLUMNS, view.width)[0][1]
        for index, message in enumerate(self.model.log.messages):
            rows = []
            # Each line can be selected, so that the cursor can scroll through a message that exceeds the screen.
            for number, line in enumerate(wrap_runs(cell(" ".join(message.text.split()), message.tone), text_width)):
                shown_at = cell("" if number else format_time(message.at), "muted")
                rows.append(Row(f"message:{index}/{number}", (shown_at, line, ())))
            blocks.append((message.at, rows))
        blocks.sort(key=lambda block: block[0])
        return [row for __, rows in reversed(blocks) for row in rows]

    def clipboard_text(self) -> str:
        """Return the selected message or command, without its time or result."""
        kind, __, index = self.table.cursor_key.partition(":")
        if kind == "message":
            return self.model.log.messages[int(index.partition("/")[0])].text
        return self.model.log.entries[int(index)].command if index else self.pane_title
