"""Measure how long groups are not active on any node. No invariant depends on these measurements."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec import Struct, field

if TYPE_CHECKING:
    from tests.support.sim.cluster.world import SimWorld


class SimOutage(Struct, frozen=True):
    """A period in which a previously active group was not active on any node, or DRBD blocked its I/O.

    Attributes:
        unplanned: A machine or the network had a fault when it began.
        unresolved: It still lasted at the final repair, so it might never have ended by itself.
    """

    group: str
    duration_ns: int
    unplanned: bool
    unresolved: bool = False


class OutageTracker(Struct):
    """A record of outages. `recorded` has those that have ended and, after `close_unresolved`, the others."""

    recorded: list[SimOutage] = field(default_factory=list)
    _ongoing: dict[str, tuple[int, bool]] = field(default_factory=dict)  # by group: (start time, unplanned)
    _served: set[str] = field(default_factory=set)

    def measure(self, world: SimWorld) -> None:
        """Sample which groups are active. The interval between calls is the resolution of the measurement."""
        for group in world.config.groups:
            name = group.name
            if not all(_is_io_blocked(world, index, name) for index in world.active_nodes(name)):
                self._served.add(name)
                if name in self._ongoing:
                    since_ns, unplanned = self._ongoing.pop(name)
                    self.recorded.append(SimOutage(name, world.now - since_ns, unplanned))
            elif name in self._served and name not in self._ongoing:
                self._ongoing[name] = (world.now, _has_fault(world))

    def close_unresolved(self, world: SimWorld) -> None:
        """Record the ongoing outages as unresolved. Call it just before the final repair."""
        self.recorded += [
            SimOutage(name, world.now - since_ns, unplanned, True)
            for name, (since_ns, unplanned) in self._ongoing.items()
        ]
        self._ongoing.clear()


def _is_io_blocked(world: SimWorld, index: int, group: str) -> bool:
    return any(one.volume.group == group and one.is_io_blocked for one in world.machines[index].replicas.values())


def _has_fault(world: SimWorld) -> bool:
    all_running = all(
        machine.awake and not machine.pulse_suspended and machine.engine is not None for machine in world.machines
    )
    healthy = all_running and all(world.network.is_on_lan(machine.index) for machine in world.machines)
    return not healthy or world.network.partitioned or not all(volume.has_path for volume in world.volumes.values())
