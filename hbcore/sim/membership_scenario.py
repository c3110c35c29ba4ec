"""Random plays of a cluster whose list of nodes changes while it runs, and while other things break.

Owns the course of such a run: from one list to its neighbour, each node in its own time. Invariant: a seed gives one
run, to the nanosecond. Must not know what is right (hbcore/sim/invariants/majority.py), nor when a node may go on with
another list (machine.succeed asks the engine).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from msgspec.structs import replace

from hbcore.model.config import MS, SECOND, ClusterConfig
from hbcore.sim.cluster.machine import Machine
from hbcore.sim.cluster.world import World
from hbcore.sim.invariants.majority import Majority
from hbcore.sim.majority_scenario import Played, cluster, heal, mended, on, strike, tell
from hbcore.sim.rng import Stream

STEPS = 3
STEP_NS, SETTLE_NS = 6 * SECOND, 10 * SECOND
AGAIN_NS = 100 * MS  # a node that may not go on with the new list yet
PATIENCE = 50  # so often it tries; then somebody stops and starts it


def among(config: ClusterConfig, nodes: Sequence[str], *, majority: bool = False) -> ClusterConfig:
    """The same cluster with these nodes alone."""
    groups = tuple(
        replace(group, prefer=tuple(node for node in group.prefer if node in nodes)) for group in config.groups
    )
    witness = tuple(node for node in config.witnesses if node in nodes)
    return replace(config, nodes=tuple(nodes), groups=groups, witnesses=witness, majority=majority)


def way(s: Stream, nodes: Sequence[str], runners: Sequence[str]) -> list[tuple[tuple[str, ...], bool]]:
    """Lists of nodes, each the neighbour of the one before, and whether two nodes need a majority there. Two of the
    nodes that may run groups always stay.
    """
    now = list(runners[:2]) if s.chance(0.5) else list(nodes[: int(s.between(3, len(nodes) + 1))])
    steps = [(tuple(now), False)]
    for _ in range(STEPS):
        free = [node for node in nodes if node not in now]
        spare = now[2:]
        add = bool(free) and (not spare or s.chance(0.6))
        if len(now) == 2 and add:
            steps.append((tuple(now), True))
        if add:
            now.append(s.pick(free))
        elif spare:
            now.remove(s.pick(spare))
        steps.append((tuple(now), len(now) == 2))
        if len(now) == 2 and s.chance(0.5):
            steps.append((tuple(now), False))
    return steps


class Change:
    """One list after the other."""

    def __init__(self, world: World, s: Stream, steps: Sequence[ClusterConfig]) -> None:
        self.world, self.steps, self._s = world, steps, s
        self.at = 0

    @property
    def config(self) -> ClusterConfig:
        return self.steps[self.at]

    def begin(self) -> None:
        """The next list, where every node has the present one, and each goes on with it in its own time."""
        if self.at + 1 == len(self.steps) or not self._settled():
            self.world.later(AGAIN_NS, self.begin)
            return
        old, self.at = set(self.config.nodes), self.at + 1
        new = set(self.config.nodes)
        for machine in self.world.machines:
            if machine.name in old - new:
                self._send_away(machine, self.config)
            elif machine.name in new - old:
                machine.config = self.config
                if not machine.powered:
                    machine.boot()
                elif machine.pulse is None:
                    machine.start_ours()
            elif machine.name in new:
                late = self._s.ns(0, 60) if self._s.chance(0.7) else self._s.ns(0, 3_000)
                self.world.later(late, partial(self._go_on, machine, self.config))
        self.world.later(AGAIN_NS, self.begin)

    def _send_away(self, machine: Machine, config: ClusterConfig) -> None:
        """Nobody takes a node out of the list that runs on: one that hangs is told to leave until it has, and one that
        starts again with its machine is told again.
        """
        if config is self.config:
            if machine.pulse is not None:
                machine.leave()
            self.world.later(AGAIN_NS, partial(self._send_away, machine, config))

    def _settled(self) -> bool:
        """Every node but a removed one runs by the present list."""
        listed = [machine for machine in self.world.machines if machine.name in self.config.nodes]
        return all(machine.config is self.config and machine.engine is not None for machine in listed)

    def _go_on(self, machine: Machine, config: ClusterConfig, tried: int = 0) -> None:
        if machine.config is config or config is not self.config:
            return
        gone = all(m.pulse is None or m.name in config.nodes for m in self.world.machines)
        if tried % PATIENCE == PATIENCE - 1 and gone:
            self.world.judge.count("stopped and started")
            machine.leave()
        if not config.uses_majority and not any(
            m.config.uses_majority for m in machine.others if m.name in config.nodes
        ):
            self.world.network.heal()  # without votes or a ping node, a partition is protection gap H3
        if machine.pulse is None and not machine.returning:
            machine.config = config  # it reads its files when it starts
            if machine.awake:
                machine.start_ours()
            return
        elif code := machine.succeed(config):
            self.world.judge.count(f"refused {code}")
        else:
            self.world.judge.count("went on")
        self.world.later(AGAIN_NS, partial(self._go_on, machine, config, tried + 1))


def play(seed: int, watch: Callable[[World], None] | None = None) -> Played:
    """One run: up to seven lists, and faults while a majority decides."""
    s = Stream(seed, "changes")
    count = int(s.between(3, 7))
    whole = cluster(count, int(s.between(1, 3)), 1 if s.chance(0.4) else 0, 1 if s.chance(0.4) else 0)
    steps = [among(whole, nodes, majority=strict) for nodes, strict in way(s, whole.nodes, whole.resource_nodes)]
    judge = Majority()
    ppm = tuple(s.between(-500, 500) for _ in whole.nodes)
    world = World(whole, judge, seed=seed, ppm=ppm, configs=(steps[0],) * count)
    if watch is not None:
        watch(world)
    for machine in world.machines:
        if machine.name in steps[0].nodes:
            world.later(s.ns(0, 300), machine.boot)
    change = Change(world, s, steps)
    world.later(3 * SECOND, change.begin)
    for number in range(int(s.between(0, 7))):
        own = Stream(seed, f"fault {number}")
        world.later(4 * SECOND + own.ns(0, 14_000), partial(_strike, change, own))
    on(world, STEP_NS * STEPS)
    heal(world, change.config.nodes)
    on(world, SETTLE_NS)
    judge.count(f"lists {change.at} of {len(steps) - 1}")
    return mended(world, judge, seed, SETTLE_NS, change.config.nodes)


def _strike(change: Change, s: Stream) -> None:
    """Two nodes alone go by presumption, and have their own plays."""
    classic = [m for m in change.world.machines if m.pulse is not None and not m.config.uses_majority]
    if len(classic) < 2:
        strike(change.world, s)


if __name__ == "__main__":
    tell(play)
