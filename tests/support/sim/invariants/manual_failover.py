"""Check invariant M: a group with `failover: manual` changes nodes only on a command.

Each change needs a command of its own, whose preview named the new node. The check follows the previews, the operations
and the log, and knows nothing of homes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import TYPE_CHECKING

from hbcore.model.commands import CommandPlan, CommandVerb
from hbcore.model.effects import Effect, LogEvent, RunOperation
from hbcore.model.override import CleanupOverride, StopOverride

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine

_MOVING_VERBS = (
    CommandVerb.MOVE,
    CommandVerb.TAKEOVER,
    CommandVerb.STANDBY,
    CommandVerb.UNDO,
    CommandVerb.DRBD_PROMOTE,
)


class ManualFailoverChecker:
    """The check of every start. It reports violations by calling `record_violation(invariant, group, text)`."""

    def __init__(self, record_violation: Callable[[str, str, str], None]) -> None:
        self._record_violation = record_violation
        self._owners: dict[str, str] = {}  # by group, the node that has started it last
        self._approvals: Counter[tuple[str, str]] = Counter()  # the unused ones, by group and node

    def on_plan(self, plan: CommandPlan) -> None:
        is_plain_start = any(override.kind in (StopOverride, CleanupOverride) for override in plan.overrides)
        for name, node in plan.expected:
            is_failover = plan.command.verb is CommandVerb.START and name == plan.command.group and not is_plain_start
            if is_failover or plan.command.verb in _MOVING_VERBS:
                self._approvals[name, node] += 1

    def on_step(self, machine: SimMachine, effects: list[Effect]) -> None:
        for effect in effects:
            if type(effect) is LogEvent and effect.code == "maintenance-adopted":  # the operator has chosen the node
                self._approvals[effect.about, machine.name] += 1
            elif type(effect) is LogEvent and ("why", "group-removed") in effect.args:
                self._owners.pop(effect.about, None)
            elif type(effect) is RunOperation and effect.operation == "start":
                self._check_start(machine, effect.group)

    def _check_start(self, machine: SimMachine, name: str) -> None:
        owner = self._owners.get(name, machine.name)
        self._owners[name] = machine.name
        if owner == machine.name:
            return
        if self._approvals[name, machine.name]:
            self._approvals[name, machine.name] -= 1
        elif any(group.name == name and group.has_manual_failover for group in machine.config.groups):
            self._record_violation("M", name, f"{machine.name} took {name} over from {owner} without a command")
