"""Check invariant W: a node monitors the services that it runs as their owner, unless it is acting on them.

A missing monitor otherwise shows only if the service happens to die in that time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.model.config import SECOND
from tests.support.sim.invariants.history import WorldHistory, has_working_disk, is_responsive
from tests.support.sim.invariants.liveness import is_serving

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine

MARGIN_NS = 10 * SECOND  # for a new daemon to hear its peers and get its first check results


class MonitoringChecker:
    """The time since each group's latest operation. `is_waiting` is True while a monitor is overdue."""

    def __init__(self, history: WorldHistory, record_violation: Callable[[str, str, str], None]) -> None:
        self._history = history
        self._record_violation = record_violation
        self._idle_since_ns: dict[tuple[SimMachine, str], int] = {}
        self.is_waiting = False

    def on_operation(self, machine: SimMachine, group: str) -> None:
        self._idle_since_ns.pop((machine, group), None)

    def sample(self) -> None:
        world = self._history.world
        previous = self._idle_since_ns
        self._idle_since_ns = {}
        self.is_waiting = False
        for machine in world.machines:
            for group, interval_ns in self._iter_monitored(machine):
                since_ns = self._idle_since_ns[machine, group] = previous.get((machine, group), world.now)
                overdue_ns = world.now - since_ns - interval_ns
                self.is_waiting |= overdue_ns > 0
                if overdue_ns > MARGIN_NS:
                    self._record_violation("W", group, f"{machine.name} neither monitors nor stops {group}")

    def _iter_monitored(self, machine: SimMachine) -> Iterator[tuple[str, int]]:
        """Yield the name and the longest monitor interval of each group that the machine must monitor now."""
        node = self._history.nodes[machine]
        if machine.engine is None or not is_responsive(machine) or not has_working_disk(machine):
            return
        groups = machine.engine.state.groups
        # A group may have to wait for the stop of another.
        if node.is_in_transition or any(group.phase is GroupPhase.BLOCKED for group in groups.values()):
            return
        shared = machine.world.shared_services
        for name, group in groups.items():
            if node.is_busy(name) or not self._is_free_to_act(machine, group):
                continue
            intervals_ns = [
                one.policy.monitor_ns
                for one in group.definition.resources
                if shared.get(one.name, (name, one.name)) in machine.kernel.services and one.is_monitored
            ]
            if intervals_ns:
                yield name, max(intervals_ns)

    def _is_free_to_act(self, machine: SimMachine, group: Group) -> bool:
        """True if the machine owns the group, and need not wait for an agent, a check, a peer or another group."""
        definition = group.definition
        if not group.is_owner or group.name not in machine.kernel.records:
            return False
        if machine.lacks_agent(definition) or machine.checker_down:
            return False
        if group.ownership.verified and is_serving(machine, definition):
            return True
        if definition.related_groups or definition.drbd_resources or self._history.has_unresolved_fence():
            return False
        return _is_survivor_of_pair(machine) and self._history.nodes[machine].met.issuperset(machine.config.nodes)


def _is_survivor_of_pair(machine: SimMachine) -> bool:
    """True if the machine is connected, and its only peer is off or has shut down."""
    if machine.config.uses_majority or not machine.world.network.can_ping(machine.index):
        return False
    return all(not peer.powered or peer.clean_exit for peer in machine.peers)
