"""What must hold in a cluster where a majority decides, read from the world's truth.

Owns these invariants: one owner for each light group at any time; a start only after a majority voted; and, once all is
mended, one owner. Invariant: it only looks. Must not know how faults are made.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hbcore.engine.engine import Engine
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.pulse.effects import LeaseRenewal
from hbcore.model.config import SECOND
from hbcore.model.effects import Effect, LogEvent, RunOperation, StoredState
from hbcore.sim.invariants.checker import Judge
from hbcore.sim.invariants.ordering import Order

if TYPE_CHECKING:
    from hbcore.sim.cluster.machine import Machine


class Majority(Judge):
    """`broken` as the judge's of two nodes; nothing excuses two owners here but a kernel that cannot guard."""

    def __init__(self) -> None:
        super().__init__(accurate=False)
        self.order = Unordered(self._break)
        self.away: dict[str, int] = {}  # by group: since when nobody serves it
        self.gaps: list[tuple[str, int]] = []
        self._last: dict[str, int] = {}  # by group: the machine that had it last

    def answers(self, machine: Machine, group: str) -> None:
        """The clock of a paused machine's kernel stood still: its lease goes on for the rest of its time (hole H5)."""
        lease = machine.lease
        owners = [
            owner for owner in self.world.owners(group)
            if self.world.now - self._paused.get(owner, -SECOND) > lease.lease_ns + lease.token_ns
        ]  # fmt: skip
        if len(owners) > 1:
            names = ", ".join(self.world.machines[n].name for n in owners)
            self._break("S1", group, f"{names} run {group}")

    def look(self) -> None:
        self._paused |= {machine.number: self.world.now for machine in self.world.machines if machine.paused}
        for group in self.world.config.groups:
            owners = self.world.owners(group.name)
            if len(owners) > 1:
                self.answers(self.world.machines[owners[0]], group.name)
            if owners and self._last.setdefault(group.name, owners[0]) != owners[0]:
                self._last[group.name] = owners[0]
                self.count("takeovers")
            if owners and (since := self.away.pop(group.name, 0)):
                self.gaps.append((group.name, self.world.now - since))
            elif not owners:
                self.away.setdefault(group.name, self.world.now)

    def measure(self) -> None:
        self.look()
        self.outages.measure(self.world)

    def gate(self, machine: Machine, renew: LeaseRenewal) -> None:
        self.answers(machine, renew.group)

    def stepped(self, machine: Machine, engine: Engine, effects: list[Effect]) -> None:
        for effect in effects:
            if type(effect) is RunOperation and effect.operation == "start":
                group = engine.state.groups[effect.group]
                self.count("starts")
                if not group.is_owner and group.phase is not GroupPhase.STOPPING:
                    self._break("S2", group.name, f"{machine.name} starts it without a majority")

    def noted(self, machine: Machine, note: LogEvent) -> None:
        self.count(note.code)

    def persisted(self, machine: Machine, old: StoredState, new: StoredState) -> None:
        pass


class Unordered(Order):
    """The order of disk, word and start of two nodes alone is not asked for."""

    def gate(self, machine: Machine, renew: LeaseRenewal) -> None:
        pass

    def stepped(self, machine: Machine, engine: Engine, effects: list[Effect]) -> None:
        pass
