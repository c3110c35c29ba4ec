"""Check invariant M: a group with `failover: manual` changes nodes only by command, or if its node gives it up.

A node gives a group up by completing a stop that it has chosen, as in a planned move or a clean shutdown, or by passing
it on while it is stopped. The check follows the operations and the log, and knows nothing of reservations.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from hbcore.engine.groups.lifecycle import OwnershipLoss
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MANUAL_TAKEOVER
from hbcore.model.effects import Effect, LogEvent, RunOperation

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine

_FORCED_STOPS = frozenset({*OwnershipLoss, "abandoned"})


class ManualFailoverChecker:
    """The check of every start. It reports violations by calling `record_violation(invariant, group, text)`."""

    def __init__(self, record_violation: Callable[[str, str, str], None]) -> None:
        self._record_violation = record_violation
        self._owners: dict[str, str] = {}  # by group, the node that has started it last and has not given it up

    def on_command(self, command: Command) -> None:
        if command.verb is CommandVerb.START:
            self._owners.pop(command.group, None)

    def on_step(self, machine: SimMachine, effects: list[Effect]) -> None:
        for effect in effects:
            if type(effect) is not LogEvent:
                continue
            if effect.code == "maintenance-adopted":  # the operator has chosen where it runs
                self._owners[effect.about] = machine.name
            elif self._owners.get(effect.about) == machine.name and _gives_up(effect):
                del self._owners[effect.about]
        for effect in effects:
            if type(effect) is RunOperation and effect.operation == "start":
                self._check_start(machine, effect.group)

    def _check_start(self, machine: SimMachine, name: str) -> None:
        owner = self._owners.get(name, machine.name)
        self._owners[name] = machine.name
        manual = (group.name for group in machine.config.groups if group.takeover_delay_ns == MANUAL_TAKEOVER)
        if owner != machine.name and name in manual:
            self._record_violation("M", name, f"{machine.name} took {name} over from {owner} without a command")


def _gives_up(event: LogEvent) -> bool:
    return event.code in ("group-stopped", "handed-over") and dict(event.args)["why"] not in _FORCED_STOPS
