"""The log of commands sent from this TUI, with their results and undo IDs, and of the messages that it has shown."""

from __future__ import annotations

from msgspec import Struct, field

from hbcore.api.schema.actions import Action, ActionResponse, SettleResult
from hbcore.messages import format_message

MAX_ENTRIES = 500


class CommandLogEntry(Struct):
    """One command and its outcome.

    Attributes:
        at: When it was sent, in Unix seconds.
        target: The target that it was sent to.
        command: The equivalent `hbctl` command line.
        reason: The reason that the user gave.
        refusal: Why it was refused, or "".
        command_id: The ID by which its completion is tracked, or 0.
        result: The latest report on its completion.
        undo_id: The ID that undoes it; "" if it cannot be undone, or no longer.
        caveat: What limits its success, or why its result is unknown.
    """

    at: float
    target: str
    command: str
    reason: str = ""
    refusal: str = ""
    command_id: int = 0
    result: SettleResult | None = None
    undo_id: str = ""
    caveat: str = ""

    @property
    def in_progress(self) -> bool:
        return bool(self.command_id) and (self.result is None or not self.result.done)


class LoggedMessage(Struct, frozen=True):
    """The full text of a message. `at` is in Unix seconds, and `tone` is the name of its style."""

    at: float
    text: str
    tone: str


class CommandLog(Struct):
    """The last `MAX_ENTRIES` commands and messages, oldest first."""

    entries: list[CommandLogEntry] = field(default_factory=list)
    messages: list[LoggedMessage] = field(default_factory=list)

    def record_message(self, at: float, text: str, tone: str) -> None:
        if self.messages and self.messages[-1].text == text:
            self.messages.pop()
        self.messages.append(LoggedMessage(at, text, tone))
        del self.messages[:-MAX_ENTRIES]

    def record_action(self, at: float, target: str, action: Action, outcome: ActionResponse) -> None:
        plan = outcome.plan
        refusal = plan.refusal.text if plan.refusal else ""
        undo_id = plan.undo_id if outcome.accepted else ""
        self._add(
            CommandLogEntry(at, target, plan.command, action.reason, refusal, outcome.command_id, undo_id=undo_id)
        )

    def record_config_change(
        self, at: float, target: str, command: str, refusal: str, reason: str = "", *, undo_id: str = ""
    ) -> None:
        """Log a configuration change. One that was written can be undone, even if it then failed."""
        self._add(CommandLogEntry(at, target, command, reason, refusal, undo_id=undo_id))

    def _add(self, entry: CommandLogEntry) -> None:
        self.entries.append(entry)
        del self.entries[:-MAX_ENTRIES]

    @property
    def last_undoable(self) -> CommandLogEntry | None:
        """The most recent entry that can be undone."""
        return next((entry for entry in reversed(self.entries) if entry.undo_id), None)

    def clear_undo(self) -> None:
        """Drop all undo IDs, so that they cannot be applied to a different cluster."""
        for entry in self.entries:
            entry.undo_id = ""


def describe_result(entry: CommandLogEntry) -> tuple[str, str]:
    """Return a command's outcome as (text, tone), where the tone is a style name such as "ok" or "bad"."""
    if entry.refusal:
        return format_message("tui-command-refused", reason=entry.refusal), "bad"
    if entry.caveat:
        return entry.caveat, "warn"
    if entry.in_progress:
        return format_message("tui-command-running"), "busy"
    if entry.result is not None and not entry.result.ok:
        return "; ".join(message.text for message in entry.result.messages) or format_message(
            "tui-command-not-as-planned"
        ), "warn"
    return format_message("tui-command-done"), "ok"
