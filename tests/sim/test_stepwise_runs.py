"""Runs in which the cluster comes to rest after each ordinary event."""

from __future__ import annotations

import pytest

from tests.sim.scenarios.stepwise_scenario import run_seed
from tests.support.sim.swarm import Swarm


@pytest.mark.system
def test_ordinary_events_keep_the_invariants() -> None:
    assert {seed: found[0] for seed in range(2) if (found := run_seed(seed, swarm=Swarm(seed)).violations)} == {}
