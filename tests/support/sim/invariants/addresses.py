"""Check invariant A: an address answers on at most one node, whichever groups and versions have put it there.

A duplicate is excused if it begins during a protection gap (docs/design/index.md#protection-gaps) or shortly after one.
For a non-exclusive group, forced quorum on one of the two nodes counts as such a gap (docs/reference/quorum.md). An
exclusive group of a pair has no gaps, unless it has `unfenced_disk: accept`.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import combinations
from typing import TYPE_CHECKING

from hbcore.model.config import SECOND
from tests.support.sim.invariants.liveness import waits_for_proof

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine
    from tests.support.sim.cluster.world import SimWorld

AFTERMATH_NS = 3 * SECOND  # in addition to two deadtimes


def find_holder(machine: SimMachine, ip: str) -> str:
    """Return the group whose gate applies to the address on this machine."""
    for name, record in machine.kernel.records.items():
        recorded = {entry.name for entry in record.resources}
        if any(one.address and one.address.ip == ip and one.name in recorded for one in record.definition.resources):
            return name
    return machine.world.group_of.get(ip, "")


def _is_exclusive(machine: SimMachine, ip: str) -> bool:
    holder = find_holder(machine, ip)
    return any(group.exclusive for group in machine.config.groups if group.name == holder)


def _is_answering(machine: SimMachine, ip: str) -> bool:
    return not machine.paused and machine.kernel.is_answering(find_holder(machine, ip), ip, machine.now)


class AddressChecker:
    """The check of all addresses. It reports violations by calling `record_violation(invariant, group, text)`."""

    def __init__(self, world: SimWorld, record_violation: Callable[[str, str, str], None]) -> None:
        self._world = world
        self._record_violation = record_violation
        self._gap_seen_ns = 0
        self._forced_seen_ns = dict.fromkeys(world.machines, 0)
        self._duplicates: set[tuple[str, str, str]] = set()  # (node, node, address) at the latest check

    def check(self) -> None:
        """Call this whenever an address is added or a gate opens, and periodically."""
        world = self._world
        if self._is_pair_in_gap():
            self._gap_seen_ns = world.now
        for machine in world.machines:
            if machine.engine is not None and machine.engine.state.quorum_forced:
                self._forced_seen_ns[machine] = world.now
        previous = self._duplicates
        self._duplicates = set()
        for first, second in combinations([one for one in world.machines if one.kernel.addresses], 2):
            for ip in sorted(first.kernel.addresses & second.kernel.addresses):
                if not _is_answering(first, ip) or not _is_answering(second, ip):
                    continue
                self._duplicates.add((first.name, second.name, ip))
                if (first.name, second.name, ip) not in previous and not self._is_excused(first, second, ip):
                    self._record_violation("A", find_holder(first, ip), f"{first.name} and {second.name} have {ip}")

    def _is_pair_in_gap(self) -> bool:
        world = self._world
        network = world.network
        if len(world.machines) != 2 or not network.partitioned:
            return False
        if not network.has_ping_node or (network.can_ping(0) and network.can_ping(1)):
            return True  # H3 and H2
        return not world.config.fencing and any(  # H1
            find_holder(machine, ip) not in machine.kernel.gated_groups
            for machine in world.machines
            if not network.is_on_lan(machine.index)
            for ip in machine.kernel.addresses
        )

    def _is_excused(self, first: SimMachine, second: SimMachine, ip: str) -> bool:
        world = self._world
        group = find_holder(first, ip)
        if any(overlap.group == group and not overlap.until_ns for overlap in world.checker.overlaps):
            return True  # S1 judges its cause and its end
        if all(waits_for_proof(one.config, find_holder(one, ip)) for one in (first, second)):
            return False
        gap_ns = max(self._gap_seen_ns, first.resumed_ns, second.resumed_ns)  # a pause is gap H5
        if not _is_exclusive(first, ip) and not _is_exclusive(second, ip):
            gap_ns = max(gap_ns, self._forced_seen_ns[first], self._forced_seen_ns[second])
        return world.now - gap_ns <= AFTERMATH_NS + 2 * first.lease.deadtime_ns
