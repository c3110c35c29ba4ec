"""Random runs of three to seven nodes: never two owners, and one owner again after all faults are repaired."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

import pytest
from msgspec.structs import replace

from hbcore.model.config import SECOND
from tests.sim.scenarios import membership_scenario, random_cluster
from tests.support.sim.configs import build_cluster
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.majority_scenario import MajorityRunResult, draw_majority_plan
from tests.support.sim.shrink import first_violation, shrink_plan


@pytest.mark.parametrize("seeds", [(3, 4), pytest.param((0,), marks=pytest.mark.system)], ids=str)
@pytest.mark.parametrize("play", [random_cluster.run_seed, membership_scenario.run_seed], ids=["many", "changes"])
def test_majority_cluster_keeps_a_single_owner_under_random_faults(
    play: Callable[[int], MajorityRunResult], seeds: tuple[int, ...]
) -> None:
    """The "changes" variant also adds and removes nodes.

    `python -m tests.sim majority SEED --full-mix` replays one run.
    test_split_brain.py checks seeds 1 and 2 of "many".
    """
    counts = Counter[str]()
    violations = list[str]()
    for result in map(play, seeds):
        counts += result.counts
        violations += [f"seed {result.seed}, {result.nodes} nodes: {violation}" for violation in result.violations[:1]]
    assert violations == []
    assert play is random_cluster.run_seed or counts["went on"] > 10 * counts["stopped and started"] > -1, counts


@pytest.mark.slow
def test_failing_majority_run_is_reduced_to_the_fault_that_matters() -> None:
    """The final repair does not undo an operator's stop, so the group has no owner in the end."""
    stop = FaultSpec(8 * SECOND, "command", detail="group-stop httpd0")
    partition = FaultSpec(10 * SECOND, "partition", duration_ns=SECOND, detail="node1")
    plan = draw_majority_plan(0, build_cluster(3))
    plan = replace(plan, faults=(FaultSpec(3 * SECOND, "kill-daemon", 2), stop, partition))
    assert first_violation(plan) == "L1"
    shrunk = shrink_plan(plan)
    assert (shrunk.faults, shrunk.boot_times_ns) == ((stop,), (0, 0, 0))
