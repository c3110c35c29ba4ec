"""A simulated cluster of any size, and a database group to run on it."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from hbcore.model.config import ClusterConfig, Resource
from hbcore.model.effects import StoredState
from hbcore.model.heartbeat import GroupRunState
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import DEVICE, build_cluster
from tests.support.sim.invariants.majority import MajorityChecker

DB, PROXY = ("mysqld0", "mysqld"), ("mysqld0", "proxy")


class MajoritySim:
    """A simulated cluster whose nodes have booted and settled. Nodes are numbered from 1.

    `prepare` is called before the nodes boot. Without it, the boot is simulated once per configuration.
    """

    def __init__(self, config: ClusterConfig, prepare: Callable[[MajoritySim], object] | None = None) -> None:
        self.checker: MajorityChecker
        self.world: SimWorld
        if prepare is None:
            booted = _boot_cluster(config)
            self.checker = booted.checker
            self.world = booted.world
            return
        self.checker = MajorityChecker()
        self.world = SimWorld(config, self.checker)
        prepare(self)
        for machine in self.world.machines:
            machine.boot()
        self.run(2)
        self.checker.downtimes.clear()

    def run(self, seconds: float) -> None:
        for _ in range(round(seconds * 100)):
            self.world.run(0.01)
            self.checker.observe()
        assert self.checker.violations == []

    def node(self, number: int) -> SimMachine:
        return self.world.machines[number - 1]

    def owners(self, group: str = "httpd0") -> list[str]:
        return [self.world.machines[n].name for n in self.world.active_nodes(group)]

    def votes(self, group: str = "httpd0") -> list[str]:
        return [m.engine.state.groups[group].election.vote if m.engine else "off" for m in self.world.machines]

    def partition(self, *side: int) -> None:
        """Cut the heartbeats between these nodes and all others, in both directions."""
        indexes = {number - 1 for number in side}
        machines = self.world.machines
        self.world.network.heartbeats_cut |= {
            (DEVICE, a.index, b.index)
            for a in machines
            for b in a.peers
            if (a.index in indexes) != (b.index in indexes)
        }


@cached_state
def _boot_cluster(config: ClusterConfig) -> MajoritySim:
    return MajoritySim(config, prepare=lambda _: None)


def database_config(
    nodes: int = 3, *, witnesses: int = 0, services: tuple[str, ...] = ("mysqld", "proxy")
) -> ClusterConfig:
    """Return a cluster with one exclusive group: an address and these services, without automatic failback."""
    config = build_cluster(nodes, witnesses=witnesses, exclusive_groups=1)
    (group,) = config.groups
    resources = (group.resources[0], *(Resource(name, "script", name) for name in services))
    return replace(config, groups=(replace(group, resources=resources, failback=False),))


def nodes_running(sim: MajoritySim, service: tuple[str, str] = DB) -> list[str]:
    return [machine.name for machine in sim.world.machines if service in machine.kernel.services]


def database_state(sim: MajoritySim, node: int) -> GroupRunState:
    engine = sim.node(node).engine
    assert engine is not None
    return engine.state.groups["mysqld0"].lifecycle.run_state


def run_exclusively(sim: MajoritySim, seconds: float) -> None:
    """Advance the simulation and check that the database never runs twice; other resources of the group may."""
    for _ in range(round(seconds * 100)):
        sim.world.run(0.01)
        assert len(nodes_running(sim)) <= 1


def cold_start(config: ClusterConfig) -> MajoritySim:
    """Return a cluster whose nodes have all just been powered off and have lost their state."""
    sim = MajoritySim(config)
    for machine in sim.world.machines:
        machine.power_off()
        machine.kernel.stored = StoredState()
    return sim


def boot(sim: MajoritySim, *numbers: int) -> None:
    for number in numbers:
        sim.node(number).boot()
