"""Random runs in which a server lacks an agent, sends only ARP or cannot stop its database."""

from __future__ import annotations

import pytest

from tests.sim.scenarios.lasting_fault_scenario import run_seed


@pytest.mark.system
def test_other_nodes_serve_although_the_fault_is_not_repaired() -> None:
    assert {seed: found[0] for seed in range(3) if (found := run_seed(seed).violations)} == {}
