"""Check invariant M: a group with `failover: manual` changes nodes only on a command.

Each change needs a command of its own, whose preview named the new node. If the last owner is absent, only a move that
names the node counts, or `drbd promote`. One that fences the owner counts only once that has succeeded. The check
follows the previews, the operations and the log, and knows nothing of homes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import TYPE_CHECKING

from hbcore.engine.policy.two_node_table import PeerState
from hbcore.model.commands import CommandPlan, CommandVerb
from hbcore.model.effects import Effect, LogEvent, RunOperation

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
        self._deferred: dict[tuple[str, str], str] = {}  # by issuing node and group, the target that awaits a fence

    def on_plan(self, machine: SimMachine, plan: CommandPlan) -> None:
        command = plan.command
        if command.verb not in _MOVING_VERBS:
            return
        is_explicit = command.verb is CommandVerb.DRBD_PROMOTE or (
            command.verb is CommandVerb.MOVE and bool(command.node) and not command.duration_s
        )
        for name, node in plan.expected:
            if plan.fenced_home and name == command.group:
                self._deferred[machine.name, name] = node
            elif (is_explicit and name == command.group) or not self._is_owner_absent(machine, name):
                self._approvals[name, node] += 1

    def _is_owner_absent(self, machine: SimMachine, name: str) -> bool:
        """True if the machine has lost the group's last owner, and no earlier command has taken the group from that."""
        assert machine.engine is not None
        peer = machine.engine.state.peers.get(self._owners.get(name, ""))
        is_taken = any(count for (group, _), count in self._approvals.items() if group == name)
        return peer is not None and not is_taken and peer.state(machine.now) is not PeerState.TWO_WAY

    def on_step(self, machine: SimMachine, effects: list[Effect]) -> None:
        for effect in effects:
            if type(effect) is LogEvent and effect.code == "maintenance-adopted":  # the operator has chosen the node
                self._approvals[effect.about, machine.name] += 1
            elif type(effect) is LogEvent and effect.code == "fenced":
                for key in [key for key in self._deferred if key[0] == machine.name]:
                    self._approvals[key[1], self._deferred.pop(key)] += 1
            elif type(effect) is LogEvent and effect.code == "failover-abandoned":
                self._deferred.pop((machine.name, effect.about), None)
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
