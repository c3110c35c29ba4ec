"""A simulated cluster with majority quorum."""

from __future__ import annotations

from collections.abc import Callable

from hbcore.model.config import ClusterConfig
from hbcore.sim.cluster.machine import Machine
from hbcore.sim.cluster.world import World
from hbcore.sim.invariants.majority import Majority
from hbcore.sim.majority_scenario import DEVICE


class Play:
    """All nodes are on, and have settled."""

    def __init__(self, config: ClusterConfig, prepare: Callable[[Play], object] = lambda _: None) -> None:
        self.judge = Majority()
        self.world = World(config, self.judge)
        prepare(self)
        for machine in self.world.machines:
            machine.boot()
        self.run(2)
        self.judge.gaps.clear()

    def run(self, seconds: float) -> None:
        for _ in range(round(seconds * 100)):
            self.world.run(0.01)
            self.judge.look()
        assert self.judge.broken == []

    def node(self, number: int) -> Machine:
        return self.world.machines[number - 1]

    def owners(self, group: str = "httpd0") -> list[str]:
        return [self.world.machines[n].name for n in self.world.owners(group)]

    def votes(self, group: str = "httpd0") -> list[str]:
        return [m.engine.state.groups[group].ballot.vote if m.engine else "off" for m in self.world.machines]

    def part(self, *side: int) -> None:
        """These nodes and the others do not hear each other."""
        ours = {number - 1 for number in side}
        machines = self.world.machines
        self.world.network.beats_cut |= {
            (DEVICE, a.number, b.number) for a in machines for b in a.others if (a.number in ours) != (b.number in ours)
        }
