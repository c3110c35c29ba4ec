"""Exhaustive search of the rules for DRBD: together they lose no acknowledged write, and each one is necessary."""

from __future__ import annotations

import pytest

from tests.sim.model.replication import STALE_DATA_SERVED, WRITES_OVERWRITTEN, Model
from tests.sim.model.replication_runs import (
    CONFIGURATIONS,
    FENCED,
    MUTATIONS,
    QUICK_RUNS,
    ReplicationRun,
    count_outages,
)


@pytest.mark.parametrize(
    "run",
    QUICK_RUNS,
    ids=lambda run: f"{run.name}, {run.faults} faults",
)
def test_no_acknowledged_write_is_lost_without_a_confirmation(run: ReplicationRun) -> None:
    result = run.search()
    assert (result.violation, result.path) == ("", ())
    assert any(s.node.unique for s in result.states) and any(s.peer.runs_group for s in result.states)


@pytest.mark.parametrize("run", [pytest.param(run, id=run.name, marks=pytest.mark.rule(run.rule)) for run in MUTATIONS])
def test_acknowledged_write_is_lost_if_a_replication_rule_is_removed(run: ReplicationRun) -> None:
    assert run.search().violation == (WRITES_OVERWRITTEN if run.rule == "R8" else STALE_DATA_SERVED)


@pytest.mark.parametrize("name", CONFIGURATIONS)
def test_power_loss_needs_no_operator_only_with_protection_and_fencing(name: str) -> None:
    setup = CONFIGURATIONS[name]
    in_sync, outages = count_outages(setup, Model(setup).search(1))
    assert in_sync > 1
    assert (outages == 0) == (setup is FENCED)
