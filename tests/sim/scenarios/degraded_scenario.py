"""Random runs in which a node fails, leaves or returns while the rest of the cluster is degraded.

A degradation, such as a slow disk or a dead gateway, needs no failover and so shows little by itself. It matters when
the cluster has to react to something else. Each of the `EVENTS`, and each repair, therefore coincides with a random
subset of the `DEGRADATIONS`. The groups are plain and have the default timeouts; what varies is their protection.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from hbcore.model.config import DEFAULT_RESOURCE_POLICY, MS, ClusterConfig
from tests.sim.scenarios import actions, drills, recovery
from tests.sim.scenarios.actions import UNTIL_REPAIR_NS, Action
from tests.support.sim import configs, faults
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.majority_scenario import MajorityRunResult
from tests.support.sim.rng import RandomStream
from tests.support.sim.swarm import Swarm

TOPOLOGIES = {(2, 0): 3.0, (3, 1): 2.0, (3, 0): 1.0}  # (nodes, witnesses): weight
EPISODES = 5
MAX_DEGRADATION_MS = 10_000  # a failover takes about as long
REACTION_LIMIT_S = 25
RELOAD_RETRY_NS = 100 * MS


def _draw_config(rng: RandomStream, swarm: Swarm) -> ClusterConfig:
    nodes, witnesses = rng.weighted_choice(list(TOPOLOGIES.items()))
    groups, exclusive_groups = rng.choice([(1, 0), (1, 1), (2, 1), (2, 2)])
    config = configs.with_ping_node(configs.build_cluster(nodes, groups, witnesses, exclusive_groups))
    config = replace(
        config,
        timing=configs.SLOW_TIMING,
        auto_failback=swarm.enables("failback", 0.5),
        trusts_arp=not swarm.enables("virtual-network", 0.5),
    )
    if swarm.enables("watchdog", 0.5):
        config = configs.with_watchdog(config)
    if nodes == 2 or not config.watchdog or swarm.enables("fence-devices", 0.5):
        config = configs.with_fence_devices(config)
    return configs.with_short_waits(config)


# -- Degradations ------------------------------------------------------------------------------------------------------


def _draw_duration_ns(machine: SimMachine, rng: RandomStream) -> int:
    """Draw a duration that outlasts the deadtime, before which the cluster does not react."""
    return rng.duration_ns(machine.lease.deadtime_ns / MS, MAX_DEGRADATION_MS)


def _dead_gateway(machine: SimMachine, rng: RandomStream) -> None:
    actions.inject(machine, "ping", UNTIL_REPAIR_NS)


def _lost_pings(machine: SimMachine, rng: RandomStream) -> None:
    actions.inject(machine, "ping", _draw_duration_ns(machine, rng), "one")


def _stalled_daemon(machine: SimMachine, rng: RandomStream) -> None:
    actions.inject(machine, "hang", _draw_duration_ns(machine, rng))


def _crashing_process(machine: SimMachine, rng: RandomStream) -> None:
    crash = partial(actions.inject, machine, rng.choice(("kill-daemon", "kill-pulse")), 0)
    machine.world.schedule(rng.duration_ns(0, MAX_DEGRADATION_MS / 2), crash)


def _faulty_disk(machine: SimMachine, rng: RandomStream) -> None:
    actions.inject(machine, "disk", _draw_duration_ns(machine, rng), rng.choice(("slow", "full")), amount=800)


def _slow_status(machine: SimMachine, rng: RandomStream) -> None:
    """Let status operations take any time within their timeout."""
    status_ns = rng.duration_ns(0, DEFAULT_RESOURCE_POLICY.status_ns / MS)
    for group in machine.config.groups:
        for resource in group.resources:
            machine.agents[group.name, resource.name] = AgentBehavior(status_ns=status_ns)
    machine.world.schedule_repair(MAX_DEGRADATION_MS * MS, partial(faults.repair_agents, machine))


DEGRADATIONS = (_dead_gateway, _lost_pings, _stalled_daemon, _crashing_process, _faulty_disk, _slow_status)


def _degrade(machines: list[SimMachine], rng: RandomStream) -> None:
    for degradation in DEGRADATIONS:
        if rng.chance(1 / 3):
            for machine in machines:
                actions.perform(degradation, machine, rng)


# -- Events ------------------------------------------------------------------------------------------------------------


def _until_repair(kind: str, detail: str = "") -> Action:
    def action(machine: SimMachine, rng: RandomStream) -> None:
        actions.inject(machine, kind, UNTIL_REPAIR_NS, detail)

    action.__name__ = kind
    return action


def _partition(machine: SimMachine, rng: RandomStream) -> None:
    """Separate the nodes. ARP still passes if a group has no other protection.

    See docs/design/index.md#protection-gaps, gap H2.
    """
    config = machine.config
    is_protected = config.uses_majority or config.fences_all_groups or all(group.exclusive for group in config.groups)
    actions.inject(machine, "pair" if is_protected else "all-heartbeats", UNTIL_REPAIR_NS)


def _change_deadtime(machine: SimMachine, rng: RandomStream) -> None:
    """Reload the nodes with another deadtime, at different times. A node that refuses it keeps its own."""
    world = machine.world
    deadtimes_ns = {factor * world.config.timing.deadtime_ns for factor in (1, 2, 3)}
    deadtime_ns = rng.choice(sorted(deadtimes_ns - {machine.config.timing.deadtime_ns}))
    config = replace(world.config, timing=replace(world.config.timing, deadtime_ns=deadtime_ns))

    def reload(node: SimMachine) -> None:
        if node.hot_restart(config) == "busy":
            world.schedule(RELOAD_RETRY_NS, partial(reload, node))

    for node in world.machines:
        world.schedule(rng.duration_ns(0, 2_000), partial(reload, node))


EVENTS = (
    _until_repair("power"),
    _until_repair("shutdown"),
    _until_repair("reboot"),
    _until_repair("freeze"),
    _until_repair("interface", "silent"),
    _partition,
    _change_deadtime,
)


def _await_reaction(world: SimWorld) -> None:
    """Run until every group is served, and the nodes that still run hbcored are idle and in contact."""
    history = world.checker.history

    def has_settled() -> bool:
        live = [machine for machine in world.machines if machine.pulse is not None or machine.restart_pending]
        return (
            recovery.is_all_served(world)
            and not any(history.nodes[machine].operations for machine in live)
            and all(history.has_synchronized(first, second) for first in live for second in live)
        )

    world.run(recovery.CONTACT_S)
    recovery.run_until(world, has_settled, REACTION_LIMIT_S)


def _run_episode(world: SimWorld, rng: RandomStream) -> None:
    if not world.config.trusts_arp:  # the network answers for every node, even one that is off
        world.network.arp_table = {machine.base_ip: machine.mac for machine in world.machines}
        world.network.arp_table |= {ip: one.mac for one in world.machines for ip in one.kernel.addresses}
    owner = drills.find_owner(world, rng.choice(world.config.groups))
    _degrade(owner.peers, rng)
    actions.perform(rng.choice(EVENTS), owner, rng)
    _await_reaction(world)
    recovery.await_service(world)
    world.network.arp_table = {}
    recovery.repair(world)
    _degrade(owner.peers, rng)
    _await_reaction(world)


def run_seed(seed: int, on_start: Callable[[SimWorld], None] | None = None, *, swarm: Swarm) -> MajorityRunResult:
    """Draw a cluster from the seed, and run its episodes."""
    rng = RandomStream(seed, "degraded")
    world = SimWorld(_draw_config(rng, swarm), MajorityChecker(), seed=seed, swarm=swarm)
    world.checker.enable_strict_checks()
    world.power_off_delay_ns = world.config.timing.fence_delay_ns // 2  # the slowest device that this delay suits
    if on_start is not None:
        on_start(world)
    recovery.require_recovery(world)
    for _ in range(EPISODES):
        if world.checker.violations:
            break
        _run_episode(world, rng)
        recovery.require_recovery(world)
    return MajorityRunResult.from_world(world, seed)
