"""How long groups had no owner in a run.

Owns that measure. Invariant: it only looks, and judges nothing. Must not know why nobody owned a group.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec import Struct, field

if TYPE_CHECKING:
    from hbcore.sim.cluster.world import SimWorld


class SimOutage(Struct, frozen=True):
    """A group that had an owner had none for so long. `unplanned`: a machine, or its network, was in trouble.

    `open`: it had none yet when all was healed, so it may have lasted for ever.
    """

    group: str
    duration_ns: int
    unplanned: bool
    unresolved: bool = False


class OutageTracker(Struct):
    """`found`: those that ended, and at the end those that did not."""

    recorded: list[SimOutage] = field(default_factory=list)
    _ongoing: dict[str, tuple[int, bool]] = field(default_factory=dict)  # group: since when, and was there trouble
    _served: set[str] = field(default_factory=set)

    def measure(self, world: SimWorld) -> None:
        """Called often."""
        for group in world.config.groups:
            name = group.name
            if world.active_nodes(name):
                self._served.add(name)
                if name in self._ongoing:
                    since_ns, unplanned = self._ongoing.pop(name)
                    self.recorded.append(SimOutage(name, world.now - since_ns, unplanned))
            elif name in self._served and name not in self._ongoing:
                self._ongoing[name] = (world.now, _has_fault(world))

    def close_unresolved(self, world: SimWorld) -> None:
        """What is not over now was not ended by the nodes."""
        self.recorded += [
            SimOutage(name, world.now - since_ns, unplanned, True)
            for name, (since_ns, unplanned) in self._ongoing.items()
        ]
        self._ongoing.clear()


def _has_fault(world: SimWorld) -> bool:
    all_running = all(
        machine.awake and not machine.pulse_suspended and machine.engine is not None for machine in world.machines
    )
    healthy = all_running and all(world.network.is_on_lan(machine.index) for machine in world.machines)
    return not healthy or world.network.partitioned
