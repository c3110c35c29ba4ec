"""Check invariant M: a group with `failover: manual` changes nodes only by command, or if its node gives it up.

A node gives a group up by completing a stop that it has chosen, as in a planned move or a clean shutdown, or by passing
it on while it is stopped. An owner that has lost power may have data that no other node has. Until it has served again,
it gives the group up only at an operator's request, and not because a start has failed.

The check follows the operations and the log, and knows nothing of reservations.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.lifecycle import OwnershipLoss
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MANUAL_TAKEOVER
from hbcore.model.effects import Effect, LogEvent, RunOperation

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine

_FORCED_STOPS = frozenset({*OwnershipLoss, "abandoned", Blocker.OMITTED})
_REQUESTED_STOPS = frozenset({"pinned", "group-removed", Blocker.STOPPED, Blocker.STANDBY_HERE})


class ManualFailoverChecker:
    """The check of every start. It reports violations by calling `record_violation(invariant, group, text)`."""

    def __init__(self, record_violation: Callable[[str, str, str], None]) -> None:
        self._record_violation = record_violation
        self._owners: dict[str, str] = {}  # by group, the node that has started it last and has not given it up
        self._served: dict[str, str] = {}  # by group, the node on which a start has last succeeded
        self._recovering: set[str] = set()  # the groups that have not served since their owner lost power
        self._standby: set[str] = set()

    def on_command(self, machine: SimMachine, command: Command) -> None:
        if command.verb is CommandVerb.START:
            self._release(command.group)
        elif command.verb is CommandVerb.STANDBY:
            self._standby.add(command.node or machine.name)
        elif command.verb is CommandVerb.ONLINE:
            self._standby.discard(command.node or machine.name)

    def on_power_off(self, machine: SimMachine) -> None:
        self._recovering.update(name for name in _list_manual_groups(machine) if self._served.get(name) == machine.name)

    def on_step(self, machine: SimMachine, effects: list[Effect]) -> None:
        for effect in effects:
            if type(effect) is not LogEvent:
                continue
            if effect.code == "maintenance-adopted":  # the operator has chosen where it runs
                self._owners[effect.about] = machine.name
            elif effect.code == "group-started":
                self._served[effect.about] = machine.name
                self._recovering.discard(effect.about)
            elif self._owners.get(effect.about) == machine.name and self._gives_up(machine, effect):
                self._release(effect.about)
        for effect in effects:
            if type(effect) is RunOperation and effect.operation == "start":
                self._check_start(machine, effect.group)

    def _check_start(self, machine: SimMachine, name: str) -> None:
        owner = self._owners.get(name, machine.name)
        self._owners[name] = machine.name
        if owner != machine.name and name in _list_manual_groups(machine):
            self._record_violation("M", name, f"{machine.name} took {name} over from {owner} without a command")

    def _gives_up(self, machine: SimMachine, event: LogEvent) -> bool:
        if event.code not in ("group-stopped", "handed-over"):
            return False
        reason = dict(event.args)["why"]
        is_requested = reason in _REQUESTED_STOPS or machine.name in self._standby
        return reason not in _FORCED_STOPS and (is_requested or event.about not in self._recovering)

    def _release(self, name: str) -> None:
        self._owners.pop(name, None)
        self._served.pop(name, None)
        self._recovering.discard(name)


def _list_manual_groups(machine: SimMachine) -> list[str]:
    return [group.name for group in machine.config.groups if group.takeover_delay_ns == MANUAL_TAKEOVER]
