"""Random runs of three to seven nodes: never two owners, and one owner again after all faults are repaired."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor

import pytest

from hbcore.sim import majority_scenario
from hbcore.sim.majority_scenario import FAULTS, MajorityRunResult
from tests.sim.scenarios import membership_scenario, random_cluster


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(
    "runs", [2, pytest.param(24, marks=pytest.mark.system), pytest.param(200, marks=pytest.mark.slow)]
)
@pytest.mark.parametrize("play", [random_cluster.run_seed, membership_scenario.run_seed], ids=["many", "changes"])
def test_majority_cluster_keeps_a_single_owner_under_random_faults(
    play: Callable[[int], MajorityRunResult], runs: int
) -> None:
    """The "changes" variant also adds and removes nodes.

    `python -m tests.sim.scenarios.random_cluster SEED` replays one run.
    """
    counts = Counter[str]()
    violations = list[str]()
    with ProcessPoolExecutor(len(os.sched_getaffinity(0)) if runs > 100 else 1) as pool:
        for result in pool.map(play, range(runs), chunksize=4):
            counts += result.counts
            violations += [
                f"seed {result.seed}, {result.nodes} nodes: {violation}" for violation in result.violations[:1]
            ]
    assert violations == []
    assert play is random_cluster.run_seed or counts["went on"] > 10 * counts["stopped and started"] > -1, counts
    fault_names = [majority_scenario.fault_kind(kind) for kind in FAULTS]
    fault_names += ["switch"] if play is random_cluster.run_seed else []
    assert runs < 100 or all(
        counts[f"fault {kind}"] >= runs / (40 if play is membership_scenario.run_seed else 20) for kind in fault_names
    ), counts
