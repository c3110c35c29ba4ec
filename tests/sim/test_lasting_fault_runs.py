"""Random runs in which a server lacks an agent, sends only ARP or cannot stop its database."""

from __future__ import annotations

import pytest

from tests.sim.scenarios.lasting_fault_scenario import run_seed


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("runs", [pytest.param(3, marks=pytest.mark.system), pytest.param(100, marks=pytest.mark.slow)])
def test_other_nodes_serve_although_the_fault_is_not_repaired(runs: int) -> None:
    assert {seed: found[0] for seed in range(runs) if (found := run_seed(seed).violations)} == {}
