"""Random runs in which ordinary events follow one another, and the cluster comes to rest after each.

The other scenarios aim at races, and soon repair everything. Here, state accumulates: pins, held failbacks, failures
and absent nodes. The agents are imperfect in several ways at once, because each of their operations is drawn by itself.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from hbcore.model.config import RELATIONS, ClusterConfig
from tests.sim.scenarios import actions, drills, recovery, shapes
from tests.support.sim import configs
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.majority_scenario import MajorityRunResult
from tests.support.sim.rng import RandomStream
from tests.support.sim.swarm import Swarm

TOPOLOGIES = {(2, 0): 6.0, (3, 1): 1.0, (3, 0): 1.0}  # (nodes, witnesses): weight
STEPS = 12
FAILURE_CHANCE = 0.25  # the probability that an agent's start or stop fails, drawn separately for each server


def _draw_config(rng: RandomStream, swarm: Swarm) -> ClusterConfig:
    nodes, witnesses = rng.weighted_choice(list(TOPOLOGIES.items()))
    config = configs.with_ping_node(configs.build_cluster(nodes, 0, witnesses))
    config = replace(config, timing=configs.SLOW_TIMING, auto_failback=swarm.enables("failback", 0.5))
    if swarm.enables("fence-devices", 0.5):
        config = configs.with_fence_devices(config)
    config = shapes.add_group(configs.with_short_waits(config), rng, exclusive=True)
    if swarm.enables("related-group", 0.5):
        config = shapes.add_related_group(config, rng, rng.choice(RELATIONS))
    return config


def _draw_agents(world: SimWorld, rng: RandomStream, failure_chance: float) -> None:
    for machine in world.machines:
        for group in world.config.groups:
            for resource in group.resources:
                failing = frozenset(name for name in ("start", "stop") if rng.chance(failure_chance))
                if resource.is_service:
                    behavior = AgentBehavior(failing=failing, status_ns=rng.duration_ns(0, 1_000))
                    machine.agents[group.name, resource.name] = behavior


def _break_agents(machine: SimMachine, rng: RandomStream) -> None:
    machine.world.checker.count(actions.RESOURCE_FAULT_COUNTER)
    _draw_agents(machine.world, rng, FAILURE_CHANCE)


def _stop_or_start_hbcored(machine: SimMachine, rng: RandomStream) -> None:
    if not machine.powered:
        machine.boot()
    elif machine.pulse is None:
        machine.start_hbcored()
    else:
        machine.request_shutdown()


EVENTS = (
    actions.move,
    actions.standby,
    actions.undo,
    actions.restart,
    actions.crash_service,
    actions.maintenance,
    actions.reload,
    _stop_or_start_hbcored,
)


def run_seed(seed: int, on_start: Callable[[SimWorld], None] | None = None, *, swarm: Swarm) -> MajorityRunResult:
    """Draw a cluster from the seed, and run its steps."""
    rng = RandomStream(seed, "stepwise")
    world = SimWorld(_draw_config(rng, swarm), MajorityChecker(), seed=seed, swarm=swarm)
    world.checker.enable_strict_checks()
    if on_start is not None:
        on_start(world)
    recovery.require_recovery(world)
    _draw_agents(world, rng, failure_chance=0)
    events = list(swarm.select("events", dict.fromkeys(EVENTS, 1.0), least=3))
    for _ in range(STEPS):
        if world.checker.violations:
            break
        machine = rng.choice(world.machines)
        if swarm.enables("failing-agents", 0.5) and rng.chance(0.5):
            actions.perform(_break_agents, machine, rng)
        actions.perform(rng.choice(events), machine, rng)
        recovery.await_quiet(world)
        if world.run_repairs():  # an undo, or the end of a maintenance
            recovery.await_quiet(world)
        recovery.await_service(world)
        if not recovery.is_all_served(world):
            drills.replace_daemons(world, rng)
            recovery.require_recovery(world)
    recovery.require_recovery(world)
    return MajorityRunResult.from_world(world, seed)
