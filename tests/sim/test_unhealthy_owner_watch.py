"""The invariant that groups follow their health checks (L4)."""

from __future__ import annotations

import pytest

from hbcore.engine.policy import health
from tests.sim.scenarios.lifecycle_scenario import run_seed

pytestmark = pytest.mark.slow  # these long runs test the checker, not the product

RELOAD_SEED = 1152  # all nodes reload while the owner of an exclusive group waits to rule out a shared fault


def test_reload_restarts_time_limit() -> None:
    assert not run_seed(RELOAD_SEED).violations


def test_owner_that_never_moves_is_reported_after_reload(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health, "_is_worth_moving", lambda *_: False)
    violation = run_seed(RELOAD_SEED).violations[0]
    assert (violation.invariant, violation.group) == ("L4", "first")
