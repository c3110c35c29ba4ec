"""Random runs with configuration edits, services started at boot, failing stops and rolled-back disks.

The simulator's invariant checker must report no violation.
"""

from __future__ import annotations

import pytest

from tests.sim.scenarios import lifecycle_scenario


@pytest.mark.system
def test_database_never_runs_twice_and_the_cluster_converges() -> None:
    violations = {
        seed: result.violations[0] for seed in range(2) if (result := lifecycle_scenario.run_seed(seed)).violations
    }
    assert violations == {}


@pytest.mark.system
def test_cluster_converges_after_the_fencer_has_lost_its_result() -> None:
    assert lifecycle_scenario.run_seed(536).violations == []


@pytest.mark.system
def test_standby_that_is_blocked_by_a_failed_probe_can_be_cleared_in_maintenance() -> None:
    assert lifecycle_scenario.run_seed(315).violations == []


@pytest.mark.slow
@pytest.mark.parametrize("seed", [119, 376])
def test_cluster_converges_after_a_snapshot_has_erased_an_edit(seed: int) -> None:
    assert lifecycle_scenario.run_seed(seed).violations == []


@pytest.mark.system
def test_failed_probe_causes_no_stop_in_maintenance() -> None:
    assert lifecycle_scenario.run_seed(5612).violations == []
