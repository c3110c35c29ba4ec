"""What this window ran: each command with its end, and what takes it back.

Owns that log and the reading of the `hbctl` lines that planners name as `undo`. Invariant: it is only a log; to take
something back is a new order with its own plan. Must not know widgets, nor how requests travel.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from msgspec import Struct, field

from hbcore.api.schema import Action, ActionResponse, SettleResult
from hbcore.messages import format_message

MAX_ENTRIES = 500
CONFIG_UNDO_ARGS = ("undo",)  # words behind `hbctl group` that take back the last change of the files

UndoStep = Action | tuple[str, ...]  # an order, or words that change the files


class CommandLogEntry(Struct):
    """`at`: unix seconds. `target`: the node that was asked. `back`: what is left to do to take it back, in order."""

    at: float
    target: str
    command: str
    reason: str = ""
    refusal: str = ""
    ticket: int = 0
    result: SettleResult | None = None
    undo_steps: list[UndoStep] = field(default_factory=list)

    @property
    def in_progress(self) -> bool:
        return bool(self.ticket) and (self.result is None or not self.result.done)


class CommandLog(Struct):
    """The newest last."""

    entries: list[CommandLogEntry] = field(default_factory=list)

    def record_action(self, at: float, target: str, action: Action, outcome: ActionResponse) -> None:
        plan = outcome.plan
        refusal = plan.refused.text if plan.refused else ""
        undo_steps = parse_undo(plan.undo) if outcome.accepted else []
        self._add(
            CommandLogEntry(at, target, plan.command, action.reason, refusal, outcome.ticket, undo_steps=undo_steps)
        )

    def record_config_change(self, at: float, target: str, command: str, refusal: str) -> None:
        """A change of the files. Only the last one can be taken back."""
        if not refusal:
            for entry in self.entries:
                entry.undo_steps = [step for step in entry.undo_steps if isinstance(step, Action)]
        self._add(
            CommandLogEntry(at, target, command, refusal=refusal, undo_steps=[] if refusal else [CONFIG_UNDO_ARGS])
        )

    def _add(self, entry: CommandLogEntry) -> None:
        self.entries.append(entry)
        del self.entries[:-MAX_ENTRIES]

    @property
    def last_undoable(self) -> CommandLogEntry | None:
        """What would be taken back next."""
        return next((entry for entry in reversed(self.entries) if entry.undo_steps), None)

    def clear_undo(self) -> None:
        """Another cluster: what was done in the former one is not taken back in this one."""
        for entry in self.entries:
            entry.undo_steps = []

    def finish_undo_step(self, entry: CommandLogEntry, sent: bool) -> None:
        """The first step of `back` was carried out, or there was nothing left of it to take back. What was `sent` for
        that leaves nothing to take back itself: the next one is older.
        """
        entry.undo_steps = entry.undo_steps[1:]
        if sent:
            self.entries[-1].undo_steps = []


def parse_undo(undo: str) -> list[UndoStep]:
    """The orders that the lines of Plan.undo stand for; none where one of them is of a kind that is not known here."""
    actions = [_parse_action(shlex.split(line)[1:]) for line in undo.split(" && ") if line]
    return [] if None in actions else [action for action in actions if action is not None]


def _parse_action(args: Sequence[str]) -> Action | None:
    match args:
        case ["standby" | "online" as verb, node]:
            return Action(verb=verb, node=node)
        case ["maintenance", "on" | "off" as mode, *node]:
            return Action(verb=f"maintenance-{mode}", node=node[0] if node else None)
        case ["group", subcommand, group, *node]:
            return Action(verb=f"group-{subcommand}", group=group, node=node[0] if node else None)
    return None


def describe_result(entry: CommandLogEntry) -> tuple[str, str]:
    """How it ended, in words, with its tone."""
    if entry.refusal:
        return format_message("tui-ran-refused", why=entry.refusal), "bad"
    if entry.in_progress:
        return format_message("tui-ran-under-way"), "busy"
    if entry.result is not None and not entry.result.ok:
        return "; ".join(message.text for message in entry.result.said) or format_message(
            "tui-ran-not-as-planned"
        ), "warn"
    return format_message("tui-ran-done"), "ok"
