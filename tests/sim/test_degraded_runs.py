"""Runs in which a node fails, leaves or returns while the rest of the cluster is degraded."""

from __future__ import annotations

import pytest

from tests.sim.scenarios.degraded_scenario import run_seed
from tests.support.sim.swarm import Swarm


@pytest.mark.system
def test_degraded_cluster_keeps_the_invariants() -> None:
    assert {seed: found[0] for seed in range(2) if (found := run_seed(seed, swarm=Swarm(seed)).violations)} == {}
