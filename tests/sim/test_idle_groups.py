"""A group at rest is not looked at: the cluster decides as one whose engines look at every group with every event."""

from __future__ import annotations

import pytest

from hbcore.engine.engine import Engine
from hbcore.engine.groups.group import Group
from hbcore.sim.cluster.world import SimWorld
from hbcore.sim.run import run_plan
from hbcore.sim.scenario import draw_plan

pytestmark = pytest.mark.system

SEEDS = [pytest.param(seed, marks=pytest.mark.system if seed >= 3 else ()) for seed in range(24)]


def _happened(seed: int) -> list[object]:
    worlds: list[SimWorld] = []
    run_plan(draw_plan(seed), on_start=worlds.append)
    return list(worlds[0].log)


@pytest.mark.parametrize("seed", SEEDS)
def test_it_decides_the_same(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    looks = [0, 0]
    awake = Engine._awake_groups

    def seldom(engine: Engine, named: set[str], now_ns: int) -> list[Group]:
        found = awake(engine, named, now_ns)
        looks[0] += len(found)
        return found

    def always(engine: Engine, named: set[str], now_ns: int) -> list[Group]:
        looks[1] += len(engine.state.groups)
        return list(engine.state.groups.values())

    monkeypatch.setattr(Engine, "_awake_groups", seldom)
    rested = _happened(seed)
    monkeypatch.setattr(Engine, "_awake_groups", always)
    assert rested == _happened(seed)
    assert looks[0] < looks[1]
