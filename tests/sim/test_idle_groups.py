"""Skipping idle groups must not change the engine's decisions.

Each seed's event log is compared with that of engines that evaluate every group on every event.
"""

from __future__ import annotations

import pytest

from hbcore.engine.engine import Engine
from hbcore.engine.groups.group import Group
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.run import run_plan
from tests.support.sim.scenario import draw_plan

pytestmark = pytest.mark.system

SEEDS = [pytest.param(seed, marks=pytest.mark.slow if seed >= 1 else ()) for seed in range(4)]


def _run_event_log(seed: int) -> list[object]:
    worlds: list[SimWorld] = []
    run_plan(draw_plan(seed), on_start=worlds.append)
    return list(worlds[0].log)


@pytest.mark.parametrize("seed", SEEDS)
def test_skipping_idle_groups_does_not_change_the_event_log(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    evaluations = [0, 0]
    awake_groups = Engine._awake_groups

    def select_awake(engine: Engine, named: set[str], now_ns: int) -> list[Group]:
        groups = awake_groups(engine, named, now_ns)
        evaluations[0] += len(groups)
        return groups

    def select_all(engine: Engine, named: set[str], now_ns: int) -> list[Group]:
        evaluations[1] += len(engine.state.groups)
        return list(engine.state.groups.values())

    monkeypatch.setattr(Engine, "_awake_groups", select_awake)
    log_with_skipping = _run_event_log(seed)
    monkeypatch.setattr(Engine, "_awake_groups", select_all)
    assert log_with_skipping == _run_event_log(seed)
    assert evaluations[0] < evaluations[1]
