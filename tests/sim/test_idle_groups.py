"""Skipping idle groups must not change the engine's decisions.

Each seed's event log is compared with that of engines that evaluate every group on every event.
"""

from __future__ import annotations

from collections import Counter

import pytest

from hbcore.engine import controller
from hbcore.engine.engine import Engine
from hbcore.engine.groups.group import Group
from hbcore.engine.state import EngineState
from tests.support.engine.majority import MajoritySim
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster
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


def test_move_of_one_group_does_not_wake_the_others(monkeypatch: pytest.MonkeyPatch) -> None:
    sim = MajoritySim(build_cluster(3, groups=3))
    evaluations, evaluate_group = Counter[tuple[str, str]](), controller.evaluate_group

    def count(state: EngineState, group: Group, now_ns: int) -> None:
        evaluations[state.node_name, group.name] += 1
        evaluate_group(state, group, now_ns)

    monkeypatch.setattr(controller, "evaluate_group", count)
    assert sim.node(1).run_command("group-move", "node3", "httpd1") == ""
    sim.run(0.5)
    assert sim.owners("httpd1") == ["node3"]
    assert evaluations["node2", "httpd2"] <= 1 < evaluations["node2", "httpd1"], "at most the periodic evaluation"
