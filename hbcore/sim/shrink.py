"""A long run that fails becomes a short one: faults fall away, times get round, noise and odd clocks go.

Owns the search. Invariant: what it returns fails as the first one did. Must not know why.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from msgspec.structs import replace

from hbcore.model.config import MS
from hbcore.sim.cluster.world import NetworkNoise
from hbcore.sim.fault_spec import FaultSpec
from hbcore.sim.run import run_plan
from hbcore.sim.scenario import RunPlan

ROUNDING_UNITS_NS = (1000 * MS, 100 * MS, 10 * MS)
MAX_SHRINK_RUNS = 400  # runs at most


def first_violation(plan: RunPlan) -> str:
    """What broke first, "" = nothing."""
    result = run_plan(plan, fail_fast=True)
    return result.violations[0].invariant if result.violations else ""


def shrink_plan(
    plan: RunPlan,
    *,
    fails: Callable[[RunPlan], bool] | None = None,
    on_progress: Callable[[int], None] = lambda _: None,
) -> RunPlan:
    """The smallest plan found that fails the same way; the plan itself where it fails no more. `told`: how many runs
    were tried.
    """
    if fails is None:
        invariant = first_violation(plan)
        if not invariant:
            return plan
        fails = lambda candidate: first_violation(candidate) == invariant  # noqa: E731
    runs_left = MAX_SHRINK_RUNS

    def try_candidate(candidate: RunPlan) -> bool:
        nonlocal runs_left
        if not runs_left:
            return False
        runs_left -= 1
        on_progress(MAX_SHRINK_RUNS - runs_left)
        return fails(candidate)

    improved = True
    while improved and runs_left:
        improved = False
        for smaller in _simpler_plans(plan):
            if try_candidate(smaller):
                plan, improved = smaller, True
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
    for simplified in (
        replace(plan, ppm=(0.0, 0.0)), replace(plan, offset_ns=(0, 0)), replace(plan, boot_times_ns=(0, 0)),
        replace(plan, supports_guard=(True, True)), replace(plan, disk_latency_ns=(MS, MS)), replace(plan, has_neighbors=False),
    ):  # fmt: skip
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
