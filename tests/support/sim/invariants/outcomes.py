"""Check invariant C: a command that meets an obstacle has its documented outcome.

A move whose start has failed on the target is not attempted again (docs/reference/hbctl.md). A maintenance does not
end while a server is up without hbcored, because the service may be running there (docs/reference/maintenance.md).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from hbcore.engine.groups.lifecycle import FAILURE_BACKOFF_NS
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.effects import LogEvent
from tests.support.sim.invariants.history import WorldHistory

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine


class OutcomeChecker:
    """The failed starts since the latest move, and the servers that a maintenance has to wait for."""

    def __init__(self, history: WorldHistory, record_violation: Callable[[str, str, str], None]) -> None:
        self._history = history
        self._record_violation = record_violation
        self._targets: dict[str, str] = {}  # of the moves that have begun, by group
        self._failed_ns: dict[str, int] = {}  # by group, when its start failed on that target
        self._unprobed: set[str] = set()  # the servers that have had no hbcored since the maintenance was requested
        self._presumed_off: set[str] = set()  # the nodes that have been fenced or confirmed off at any time

    @property
    def is_waiting(self) -> bool:
        """True until the target of a failed move has been eligible again for a while."""
        now_ns = self._history.world.now
        return any(now_ns - failed_ns < 2 * FAILURE_BACKOFF_NS for failed_ns in self._failed_ns.values())

    def on_command(self, machine: SimMachine, command: Command) -> None:
        if command.verb in (CommandVerb.MOVE, CommandVerb.TAKEOVER, CommandVerb.UNDO):
            self._targets.clear()
            self._failed_ns.clear()
        elif command.verb is CommandVerb.FENCE:
            self.on_fence(command.node)
        elif command.verb is CommandVerb.MAINTENANCE_ON:
            stopped = {peer.name for peer in machine.peers if peer.clean_exit}
            self._unprobed = stopped.intersection(machine.config.resource_nodes)

    def on_fence(self, node: str) -> None:
        self._presumed_off.add(node)

    def on_new_daemon(self, machine: SimMachine) -> None:
        self._unprobed.discard(machine.name)

    def on_log_event(self, machine: SimMachine, event: LogEvent) -> None:
        if event.code == "start-failed":
            group = dict(event.args)["group"]
            if self._targets.get(group) == machine.name:
                self._failed_ns[group] = machine.world.now
        elif event.code == "moving" and ("why", "pinned") in event.args:
            self._check_move(machine, event.about, dict(event.args)["to"])
        elif event.code == "maintenance-adopted":
            for peer in machine.peers:
                if peer.powered and peer.name in self._unprobed - self._presumed_off:
                    self._record_violation("C", event.about, f"a maintenance has ended without a probe of {peer.name}")

    def _check_move(self, machine: SimMachine, group: str, node: str) -> None:
        target = next(peer for peer in machine.peers if peer.name == node)
        failed_ns = self._failed_ns.pop(group, 0)
        # A target that has crashed since may not have been able to cancel the move.
        if self._targets.get(group) == node and 0 < self._history.nodes[target].started_ns < failed_ns:
            self._record_violation("C", group, f"{machine.name} repeats the failed move of {group} to {node}")
        self._targets[group] = node
