"""Random clusters of three to seven nodes, under the faults of `tests.support.sim.majority_scenario`."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from hbcore.model.config import (
    RELATIONS,
)
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import (
    build_cluster,
    with_constraint,
    with_fence_devices,
    with_ping_node,
    with_takeover_delay,
    with_watchdog,
)
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.majority_scenario import MajorityRunResult, draw_majority_plan, run_majority_plan
from tests.support.sim.rng import RandomStream
from tests.support.sim.scenario import RunPlan
from tests.support.sim.swarm import FULL_MIX, Swarm


def draw_plan(seed: int, size: int = 0, *, manual: bool = False, swarm: Swarm = FULL_MIX) -> RunPlan:
    """Draw a cluster and its faults from the seed. `size` overrides the number of nodes.

    With `manual`, and for some seeds without it, failover is manual and the faults include a blackout.
    """
    rng = RandomStream(seed, "many")
    nodes = size or int(rng.uniform(3, 8))
    if not size and swarm.enables("at-most-four-nodes", 0.7):  # the cost grows with the square of the size
        nodes = 3 + nodes // 6
    groups = int(rng.uniform(1, 4))
    config = build_cluster(nodes, groups, 1 if rng.chance(0.3) else 0, 1 if rng.chance(0.4) else 0)
    manual = manual or RandomStream(seed, "takeover").chance(0.1)
    if manual:
        config = with_takeover_delay(config)
    fencing_rng = RandomStream(seed, "proof")  # what proves that a silent node has stopped its exclusive groups
    if fencing_rng.chance(0.7):
        config = fencing_rng.choice([with_fence_devices, with_watchdog])(config)
    if RandomStream(seed, "ping").chance(0.6):
        config = with_ping_node(config)
    constraint_rng = RandomStream(seed, "relations")
    if constraint_rng.chance(0.3):
        config = with_constraint(config, constraint_rng.choice(list(RELATIONS)))
    elif constraint_rng.chance(0.2):
        config = with_constraint(config, "runs_with", "starts_after")
    config = replace(config, trusts_arp=RandomStream(seed, "arp").chance(0.75))
    plan = draw_majority_plan(seed, config, swarm)
    pause_rng = RandomStream(seed, "pause")  # the plan's own pauses are rare, and skipped with a watchdog
    if not config.watchdog and pause_rng.chance(0.1):
        node = pause_rng.choice(range(nodes))
        pause = FaultSpec(pause_rng.duration_ns(2_000, 14_000), "pause", node, "", pause_rng.duration_ns(10, 3_000))
        plan = replace(plan, faults=tuple(sorted((*plan.faults, pause), key=lambda fault: fault.at_ns)))
    return add_blackout(plan) if manual else plan


def add_blackout(plan: RunPlan) -> RunPlan:
    """Add a simultaneous power loss of all nodes, after which they boot in any order."""
    rng = RandomStream(plan.seed, "blackout")
    at_ns = rng.duration_ns(5_000, 10_000)
    losses = (FaultSpec(at_ns, "power", node, "", rng.duration_ns(50, 5_000)) for node in range(len(plan.config.nodes)))
    return replace(plan, faults=tuple(sorted((*plan.faults, *losses), key=lambda fault: fault.at_ns)))


def run_seed(
    seed: int, on_start: Callable[[SimWorld], None] | None = None, *, size: int = 0, swarm: Swarm = FULL_MIX
) -> MajorityRunResult:
    return run_majority_plan(draw_plan(seed, size, swarm=swarm), on_start=on_start)
