"""Random faults and edits at every supported size above three nodes. Other tests cover the smaller clusters."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from hbcore.config.members import MAX_SUPPORTED_NODES
from tests.sim.scenarios import edit_scenario, random_cluster
from tests.support.sim.majority_scenario import MajorityRunResult


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("size", range(4, MAX_SUPPORTED_NODES + 1))
@pytest.mark.parametrize("play", [random_cluster.run_seed, edit_scenario.run_seed], ids=["faults", "edits"])
def test_cluster_is_safe_and_recovers(play: Callable[..., MajorityRunResult], size: int) -> None:
    seed = 2 * size
    result = play(seed, size=size)
    assert result.nodes == size
    assert result.violations == [], f"seed {seed}"
