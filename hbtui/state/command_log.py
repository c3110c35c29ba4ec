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

MOST = 500
FILES = ("undo",)  # words behind `hbctl group` that take back the last change of the files

Back = Action | tuple[str, ...]  # an order, or words that change the files


class Ran(Struct):
    """`at`: unix seconds. `target`: the node that was asked. `back`: what is left to do to take it back, in order."""

    at: float
    target: str
    command: str
    reason: str = ""
    refused: str = ""
    ticket: int = 0
    settled: SettleResult | None = None
    back: list[Back] = field(default_factory=list)

    @property
    def under_way(self) -> bool:
        return bool(self.ticket) and (self.settled is None or not self.settled.done)


class Log(Struct):
    """The newest last."""

    entries: list[Ran] = field(default_factory=list)

    def ordered(self, at: float, target: str, action: Action, outcome: ActionResponse) -> None:
        plan = outcome.plan
        refused = plan.refused.text if plan.refused else ""
        back = orders(plan.undo) if outcome.accepted else []
        self._add(Ran(at, target, plan.command, action.reason, refused, outcome.ticket, back=back))

    def changed(self, at: float, target: str, command: str, refused: str) -> None:
        """A change of the files. Only the last one can be taken back."""
        if not refused:
            for one in self.entries:
                one.back = [step for step in one.back if isinstance(step, Action)]
        self._add(Ran(at, target, command, refused=refused, back=[] if refused else [FILES]))

    def _add(self, one: Ran) -> None:
        self.entries.append(one)
        del self.entries[:-MOST]

    @property
    def last(self) -> Ran | None:
        """What would be taken back next."""
        return next((one for one in reversed(self.entries) if one.back), None)

    def leave(self) -> None:
        """Another cluster: what was done in the former one is not taken back in this one."""
        for one in self.entries:
            one.back = []

    def took_back(self, one: Ran, sent: bool) -> None:
        """The first step of `back` was carried out, or there was nothing left of it to take back. What was `sent` for
        that leaves nothing to take back itself: the next one is older.
        """
        one.back = one.back[1:]
        if sent:
            self.entries[-1].back = []


def orders(undo: str) -> list[Back]:
    """The orders that the lines of Plan.undo stand for; none where one of them is of a kind that is not known here."""
    found = [_order(shlex.split(line)[1:]) for line in undo.split(" && ") if line]
    return [] if None in found else [one for one in found if one is not None]


def _order(words: Sequence[str]) -> Action | None:
    match words:
        case ["standby" | "online" as verb, node]:
            return Action(verb=verb, node=node)
        case ["maintenance", "on" | "off" as way, *node]:
            return Action(verb=f"maintenance-{way}", node=node[0] if node else None)
        case ["group", act, group, *node]:
            return Action(verb=f"group-{act}", group=group, node=node[0] if node else None)
    return None


def ending(one: Ran) -> tuple[str, str]:
    """How it ended, in words, with its tone."""
    if one.refused:
        return format_message("tui-ran-refused", why=one.refused), "bad"
    if one.under_way:
        return format_message("tui-ran-under-way"), "busy"
    if one.settled is not None and not one.settled.ok:
        return "; ".join(said.text for said in one.settled.said) or format_message("tui-ran-not-as-planned"), "warn"
    return format_message("tui-ran-done"), "ok"
