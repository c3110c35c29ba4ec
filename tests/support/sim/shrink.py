"""Minimize a failing plan by removing faults, noise and clock errors, and by rounding times."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from hbcore.model.config import MS
from tests.support.sim.cluster.world import NetworkNoise
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.majority_scenario import run_majority_plan
from tests.support.sim.run import run_plan
from tests.support.sim.scenario import RunPlan

ROUNDING_UNITS_NS = (1000 * MS, 100 * MS, 10 * MS)
MAX_SHRINK_RUNS = 400


def first_violation(plan: RunPlan) -> str:
    """Run the plan and return the name of the first violated invariant, or ""."""
    result = run_majority_plan(plan) if plan.config.uses_majority else run_plan(plan, fail_fast=True)
    return result.violations[0].invariant if result.violations else ""


def shrink_plan(plan: RunPlan) -> RunPlan:
    """Return the simplest plan found that violates the same invariant first, or `plan` itself if it does not fail."""
    invariant = first_violation(plan)
    if not invariant:
        return plan
    runs_left = MAX_SHRINK_RUNS

    def try_candidate(candidate: RunPlan) -> bool:
        nonlocal runs_left
        if not runs_left:
            return False
        runs_left -= 1
        return first_violation(candidate) == invariant

    improved = True
    while improved and runs_left:
        improved = False
        for smaller in _simpler_plans(plan):
            if try_candidate(smaller):
                plan = smaller
                improved = True
                break
    return plan


def _simpler_plans(plan: RunPlan) -> Iterator[RunPlan]:
    count = len(plan.faults)
    size = count // 2 or count
    while size:  # ddmin's complements (Zeller 2002): first halves, then ever smaller pieces
        for start in range(0, count, size):
            yield replace(plan, faults=plan.faults[:start] + plan.faults[start + size :])
        size //= 2
    if plan.noise != NetworkNoise():
        yield replace(plan, noise=NetworkNoise())
    zeros = (0,) * len(plan.config.nodes)
    for simplified in (
        replace(plan, ppm=zeros),
        replace(plan, offset_ns=zeros),
        replace(plan, boot_times_ns=zeros),
        replace(plan, supports_guard=(True, True)),
        replace(plan, disk_latency_ns=(MS, MS)),
        replace(plan, has_neighbors=False),
    ):
        if simplified != plan:
            yield simplified
    for index, fault in enumerate(plan.faults):
        for rounded in _rounded_faults(fault):
            yield replace(plan, faults=(*plan.faults[:index], rounded, *plan.faults[index + 1 :]))


def _rounded_faults(fault: FaultSpec) -> Iterator[FaultSpec]:
    for unit_ns in ROUNDING_UNITS_NS:
        at_ns, duration_ns = fault.at_ns // unit_ns * unit_ns, -(-fault.duration_ns // unit_ns) * unit_ns
        if (at_ns, duration_ns) != (fault.at_ns, fault.duration_ns):
            yield replace(fault, at_ns=at_ns, duration_ns=duration_ns)
