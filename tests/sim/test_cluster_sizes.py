"""Random faults or edits at every supported size above three nodes. Other tests cover the smaller clusters."""

from __future__ import annotations

import pytest

from hbcore.config.members import MAX_SUPPORTED_NODES
from tests.sim.scenarios import edit_scenario, random_cluster


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("size", range(4, MAX_SUPPORTED_NODES + 1))
def test_cluster_is_safe_and_recovers(size: int) -> None:
    play = random_cluster.run_seed if size % 2 else edit_scenario.run_seed
    seed = 2 * size
    result = play(seed, size=size)
    assert result.nodes == size
    assert result.violations == [], f"seed {seed}"
