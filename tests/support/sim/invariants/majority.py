"""Check the invariants of a cluster that decides ownership by majority.

A group is active on at most one node (S1), and starts only on a node that has won the vote (S2).
`majority_scenario.repair_and_verify` checks that each group has an owner after the final repair (L1).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hbcore.engine.engine import Engine
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.pulse.effects import LeaseRenewal
from hbcore.model.config import SECOND
from hbcore.model.effects import Effect, LogEvent, RunOperation, StoredState
from tests.support.sim.invariants.checker import InvariantChecker
from tests.support.sim.invariants.ordering import OrderingChecker

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine


class MajorityChecker(InvariantChecker):
    """The invariant checks for a cluster that votes. Only a recent pause excuses a second owner.

    Attributes:
        downtimes: (group, duration in nanoseconds) for each finished period in which a group was not active.
    """

    def __init__(self) -> None:
        super().__init__(check_accuracy=False)
        self.ordering = NullOrderingChecker(self._record_violation)
        self.unserved_since_ns: dict[str, int] = {}  # by group
        self.downtimes: list[tuple[str, int]] = []
        self._last_owner: dict[str, int] = {}  # by group, the index of its latest owner

    def check_single_owner(self, machine: SimMachine, group: str) -> None:
        """Check that the group is active on at most one machine (S1), ignoring those that were paused recently.

        A pause stops the kernel's clock, so the lease runs for its remaining time after the machine resumes (protection
        gap H5).
        """
        lease = machine.lease
        owners = [
            owner
            for owner in self.world.active_nodes(group)
            if self.world.now - self._paused_ns.get(owner, -SECOND) > lease.lease_ns + lease.token_ns
        ]
        if len(owners) > 1:
            names = ", ".join(self.world.machines[index].name for index in owners)
            self._record_violation("S1", group, f"{group} is active on {names}")

    def observe(self) -> None:
        world = self.world
        for machine in world.machines:
            if machine.paused:
                self._paused_ns[machine.index] = world.now
        for group in world.config.groups:
            owners = world.active_nodes(group.name)
            if len(owners) > 1:
                self.check_single_owner(world.machines[owners[0]], group.name)
            if owners and self._last_owner.setdefault(group.name, owners[0]) != owners[0]:
                self._last_owner[group.name] = owners[0]
                self.count("takeovers")
            if owners and (since_ns := self.unserved_since_ns.pop(group.name, 0)):
                self.downtimes.append((group.name, world.now - since_ns))
            elif not owners:
                self.unserved_since_ns.setdefault(group.name, world.now)

    def on_gate_updated(self, machine: SimMachine, renewal: LeaseRenewal) -> None:
        self.check_single_owner(machine, renewal.group)
        if renewal.open_gate:
            self.check_addresses()

    def on_step(self, machine: SimMachine, engine: Engine, effects: list[Effect]) -> None:
        for effect in effects:
            if type(effect) is RunOperation and effect.operation == "start":
                group = engine.state.groups[effect.group]
                self.count("starts")
                if not group.is_owner and group.phase is not GroupPhase.STOPPING:
                    self._record_violation("S2", group.name, f"{machine.name} started {group.name} without a majority")

    def on_log_event(self, machine: SimMachine, event: LogEvent) -> None:
        self.count(event.code)

    def on_persisted(self, machine: SimMachine, old: StoredState, new: StoredState) -> None:
        pass


class NullOrderingChecker(OrderingChecker):
    """An `OrderingChecker` without the disk and gate checks, which apply only to two-node mode."""

    def on_gate_updated(self, machine: SimMachine, renewal: LeaseRenewal) -> None:
        pass

    def on_step(self, machine: SimMachine, engine: Engine, effects: list[Effect]) -> None:
        pass
