"""Random runs in which the node list changes while the cluster is running and faults occur.

Each node switches to the next list at its own pace; `SimMachine.hot_restart` lets the engine decide when it may. A seed
reproduces a run to the nanosecond. The invariants are in `tests.support.sim.invariants.majority`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from msgspec.structs import replace

from hbcore.model.config import MS, SECOND, ClusterConfig
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.majority_scenario import (
    MajorityRunResult,
    inject_random_fault,
    repair_all,
    repair_and_verify,
    run_measured,
)
from tests.support.sim.rng import RandomStream
from tests.support.sim.swarm import FULL_MIX, Swarm

NODE_CHANGES = 3
STEP_NS, SETTLE_NS = 6 * SECOND, 10 * SECOND
RETRY_INTERVAL_NS = 100 * MS  # between attempts to switch to the new list
MAX_RELOAD_ATTEMPTS = 50  # after this many, the administrator stops and starts hbcored instead


def with_nodes(config: ClusterConfig, nodes: Sequence[str], *, majority: bool = False) -> ClusterConfig:
    """Return the configuration restricted to these nodes. `majority` makes two nodes use majority voting."""
    groups = tuple(
        replace(group, prefer=tuple(node for node in group.prefer if node in nodes)) for group in config.groups
    )
    witnesses = tuple(node for node in config.witnesses if node in nodes)
    return replace(config, nodes=tuple(nodes), groups=groups, witnesses=witnesses, majority=majority)


def draw_node_lists(
    rng: RandomStream, nodes: Sequence[str], servers: Sequence[str]
) -> list[tuple[tuple[str, ...], bool]]:
    """Draw a sequence of node lists, each of which differs from the previous one by one node or by the voting mode.

    The first two of `servers`, the nodes that can run groups, are in every list.

    Returns:
        (nodes, majority) pairs, where `majority` is True if a list of two nodes uses majority voting.
    """
    members = list(servers[:2]) if rng.chance(0.5) else list(nodes[: int(rng.uniform(3, len(nodes) + 1))])
    steps = [(tuple(members), False)]
    for _ in range(NODE_CHANGES):
        addable = [node for node in nodes if node not in members]
        removable = members[2:]
        add = bool(addable) and (not removable or rng.chance(0.6))
        if len(members) == 2 and add:
            steps.append((tuple(members), True))
        if add:
            members.append(rng.choice(addable))
        elif removable:
            members.remove(rng.choice(removable))
        steps.append((tuple(members), len(members) == 2))
        if len(members) == 2 and rng.chance(0.5):
            steps.append((tuple(members), False))
    return steps


class MembershipRollout:
    """An administrator who rolls out a sequence of node lists, one at a time."""

    def __init__(self, world: SimWorld, rng: RandomStream, steps: Sequence[ClusterConfig]) -> None:
        self.world, self.steps, self._rng = world, steps, rng
        self.step_index = 0

    @property
    def config(self) -> ClusterConfig:
        return self.steps[self.step_index]

    def advance(self) -> None:
        """Roll out the next list once every member uses the current one, and schedule the next call.

        Each node reloads after its own random delay.
        """
        if self.step_index + 1 == len(self.steps) or not self._is_settled():
            self.world.schedule(RETRY_INTERVAL_NS, self.advance)
            return
        old, self.step_index = set(self.config.nodes), self.step_index + 1
        new = set(self.config.nodes)
        for machine in self.world.machines:
            if machine.name in old - new:
                self._shut_down_removed(machine, self.config)
            elif machine.name in new - old:
                machine.config = self.config
                if not machine.powered:
                    machine.boot()
                elif machine.pulse is None:
                    machine.start_hbcored()
            elif machine.name in new:
                delay_ns = self._rng.duration_ns(0, 60) if self._rng.chance(0.7) else self._rng.duration_ns(0, 3_000)
                self.world.schedule(delay_ns, partial(self._reload, machine, self.config))
        self.world.schedule(RETRY_INTERVAL_NS, self.advance)

    def is_in_two_node_mode(self, machine: SimMachine) -> bool:
        """True if the machine runs in two-node mode, or is in the middle of a restart into it."""
        if machine.restart_pending:
            return not self.config.uses_majority
        return machine.pulse is not None and not machine.config.uses_majority

    def _shut_down_removed(self, machine: SimMachine, config: ClusterConfig) -> None:
        """Repeatedly request the shutdown of a removed node for as long as `config` is the current list.

        A node must not keep running after its removal, and a single request is not enough if it hangs or reboots.
        """
        if config is self.config:
            if machine.pulse is not None:
                machine.request_shutdown()
            self.world.schedule(RETRY_INTERVAL_NS, partial(self._shut_down_removed, machine, config))

    def _is_settled(self) -> bool:
        """True if every member of the current list has a running daemon that uses that list."""
        members = [machine for machine in self.world.machines if machine.name in self.config.nodes]
        return all(machine.config is self.config and machine.engine is not None for machine in members)

    def _reload(self, machine: SimMachine, config: ClusterConfig, attempts: int = 0) -> None:
        if machine.config is config or config is not self.config:
            return
        if attempts == MAX_RELOAD_ATTEMPTS:  # a node that an earlier list has removed may have booted again
            for node in self.world.machines:
                if node.name not in config.nodes:
                    self._shut_down_removed(node, config)
        removed_stopped = all(node.pulse is None or node.name in config.nodes for node in self.world.machines)
        if attempts % MAX_RELOAD_ATTEMPTS == MAX_RELOAD_ATTEMPTS - 1 and removed_stopped:
            self.world.checker.count("stopped and started")
            machine.request_shutdown()
        others = (node for node in machine.peers if node.name in config.nodes and not self.is_in_two_node_mode(node))
        if not config.uses_majority and not any(node.config.uses_majority for node in others):
            self.world.network.heal()  # without votes or a ping node, a partition is protection gap H3
        if machine.pulse is None and not machine.restart_pending:
            machine.config = config  # it reads the configuration when it starts
            if machine.awake:
                machine.start_hbcored()
            return
        elif code := machine.hot_restart(config):
            self.world.checker.count(f"refused {code}")
        else:
            self.world.checker.count("went on")
        self.world.schedule(RETRY_INTERVAL_NS, partial(self._reload, machine, config, attempts + 1))


def run_seed(
    seed: int, on_start: Callable[[SimWorld], None] | None = None, *, swarm: Swarm = FULL_MIX
) -> MajorityRunResult:
    """Run a cluster through up to seven node lists, and inject faults while it uses majority voting."""
    rng = RandomStream(seed, "changes")
    count = int(rng.uniform(3, 7))
    full_config = build_cluster(count, int(rng.uniform(1, 3)), 1 if rng.chance(0.4) else 0, 1 if rng.chance(0.4) else 0)
    steps = [
        with_nodes(full_config, nodes, majority=majority)
        for nodes, majority in draw_node_lists(rng, full_config.nodes, full_config.resource_nodes)
    ]
    checker = MajorityChecker()
    ppm = tuple(rng.uniform(-500, 500) for _ in full_config.nodes)
    world = SimWorld(full_config, checker, seed=seed, ppm=ppm, configs=(steps[0],) * count, swarm=swarm)
    checker.enable_strict_checks()
    if on_start is not None:
        on_start(world)
    for machine in world.machines:
        if machine.name in steps[0].nodes:
            world.schedule(rng.duration_ns(0, 300), machine.boot)
    rollout = MembershipRollout(world, rng, steps)
    world.schedule(3 * SECOND, rollout.advance)
    for number in range(int(rng.uniform(0, 7))):
        fault_rng = RandomStream(seed, f"fault {number}")
        world.schedule(4 * SECOND + fault_rng.duration_ns(0, 14_000), partial(_inject_fault, rollout, fault_rng))
    run_measured(world, STEP_NS * NODE_CHANGES)
    repair_all(world, rollout.config.nodes)
    run_measured(world, SETTLE_NS)
    checker.count(f"lists {rollout.step_index} of {len(steps) - 1}")
    return repair_and_verify(world, checker, seed, SETTLE_NS, rollout.config.nodes)


def _inject_fault(rollout: MembershipRollout, rng: RandomStream) -> None:
    """Inject a random fault, except in two-node mode, which has protection gaps and a scenario of its own."""
    if sum(rollout.is_in_two_node_mode(machine) for machine in rollout.world.machines) < 2:
        inject_random_fault(rollout.world, rng)
