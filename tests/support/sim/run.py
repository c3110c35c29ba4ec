"""Execute a two-node `RunPlan`: inject its faults, repair everything, and check that the cluster recovers.

The result depends only on the plan.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import partial

from msgspec import Struct
from msgspec.structs import replace

from hbcore.model.config import SECOND
from tests.support.sim import faults
from tests.support.sim.cluster.drbd import recovery_limit_ns
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.invariants.checker import GAP_AFTERMATH_NS, InvariantChecker, OwnerOverlap, Violation
from tests.support.sim.invariants.liveness import decision_limit_ns
from tests.support.sim.scenario import RunPlan

SAMPLE_INTERVAL_S = 0.5
MIN_STABLE_NS = 5 * SECOND  # the minimum time for which the recovered cluster is observed
OPERATOR_DELAY_NS = 3 * SECOND  # from the final repair until the operator clears all overrides


class TwoNodeRunResult(Struct):
    """The result of one two-node run.

    Attributes:
        overlaps: The periods with two owners, including those that a protection gap excuses.
        counts: Coverage counters.
    """

    violations: list[Violation]
    overlaps: list[OwnerOverlap]
    counts: Counter[str]


def run_plan(
    plan: RunPlan,
    *,
    on_start: Callable[[SimWorld], None] | None = None,
    fail_fast: bool = False,
) -> TwoNodeRunResult:
    """Execute a plan and check the invariants.

    Args:
        plan: The cluster and its faults.
        on_start: Called with the world before the run begins.
        fail_fast: End the run early if an invariant is violated before the final repair.
    """
    checker = InvariantChecker(check_accuracy=plan.check_accuracy, aftermath_ns=int(GAP_AFTERMATH_NS * plan.time_scale))
    world = build_world(plan, checker)
    checker.enable_strict_checks()
    if on_start is not None:
        on_start(world)
    started_ns = world.now
    for index, boot_ns in enumerate(plan.boot_times_ns):
        world.schedule(boot_ns, partial(boot_machine, world, index))
    for fault in plan.faults:
        world.schedule(fault.at_ns, partial(faults.inject, world, fault))
    checker.takeover_limit_ns = takeover_limit_ns(plan)
    while world.now < started_ns + plan.repair_ns and not (fail_fast and checker.violations):
        world.run(SAMPLE_INTERVAL_S)
        checker.check_liveness()
    if fail_fast and checker.violations:
        return TwoNodeRunResult(checker.violations, checker.overlaps, checker.counts)
    checker.check_memory_bounds()
    faults.repair_all(world)
    for _ in range(round(OPERATOR_DELAY_NS / SECOND / SAMPLE_INTERVAL_S)):
        world.run(SAMPLE_INTERVAL_S)
        checker.observe()
    settled = _settle(world, settle_limit_ns(plan))
    if settled:
        checker.stable_since_ns = world.now
    world.run_until(max(started_ns + plan.duration_ns, world.now + MIN_STABLE_NS))
    checker.observe()
    checker.check_memory_bounds()
    return TwoNodeRunResult(checker.violations, checker.overlaps, checker.counts)


def build_world(plan: RunPlan, checker: InvariantChecker) -> SimWorld:
    """Create the world for a plan, without booting its machines or scheduling its faults."""
    world = SimWorld(plan.config, checker, seed=plan.seed, ppm=plan.ppm, offset_ns=plan.offset_ns)
    world.noises[0] = replace(plan.noise)
    world.configure_drbd(protected=plan.drbd_protected)
    world.network.has_neighbors = plan.has_neighbors
    for machine in world.machines:
        machine.kernel.supports_guard = plan.supports_guard[machine.index]
        machine.disk_latency_ns = plan.disk_latency_ns[machine.index]
        for group in plan.config.groups:
            for resource in group.resources:
                if resource.agent != "address":
                    machine.agents[group.name, resource.name] = replace(plan.agent)
    return world


def boot_machine(world: SimWorld, index: int) -> None:
    if not world.machines[index].powered:
        world.machines[index].boot()


def takeover_limit_ns(plan: RunPlan) -> int:
    """Return the time within which a takeover must complete, including the stops and starts."""
    resource_count = sum(len(group.resources) for group in plan.config.groups)
    agent_time_ns = 2 * resource_count * (plan.agent.start_ns + plan.agent.stop_ns)
    return decision_limit_ns(plan.config) + agent_time_ns + recovery_limit_ns(plan.config)


def settle_limit_ns(plan: RunPlan) -> int:
    """Return how long the cluster may take to recover after the final repair: initdead plus the takeover limit."""
    return plan.config.timing.initdead_ns + takeover_limit_ns(plan)


def _settle(world: SimWorld, limit_ns: int) -> bool:
    """Undo standby, stops, pins and failures, and return whether each group gets one owner within `limit_ns`.

    On timeout, a violation of the liveness invariant L1 is recorded.
    """
    end_ns = world.now + limit_ns
    command_rounds = 0
    while world.now < end_ns:
        if command_rounds < 3:
            command_rounds += 1
            for machine in world.machines:
                machine.run_command("online", machine.name)
                for group in world.config.groups:
                    machine.run_command("group-start", "", group.name)
                    machine.run_command("group-unpin", "", group.name)
                    machine.run_command("cleanup", "", group.name)
        world.run(SAMPLE_INTERVAL_S)
        world.checker.observe()
        if command_rounds >= 3 and world.checker.has_converged():
            world.run(2 * world.config.timing.deadtime_ns / SECOND + 2)
            if world.checker.has_converged():
                return True
    world.checker.fail_convergence()
    return False
