"""Scenes: the few faults that a rule was made for, each a whole run of the simulator with its judge.

Those that guard no rule by name are slow: drawn runs have their faults, too.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from _pytest.mark import ParameterSet

from hbcore.sim.run import run_plan
from hbcore.sim.scenario_file import parse_scenario
from tests.support.safety_rules import GUARDS_LINE, scenario_param

# a name, then a scenario as hbcore.sim.scenario_file reads it
SCENE = re.compile(r"^\[([\w-]+)\]\n((?:.+\n)+)", re.MULTILINE)
SCENES = SCENE.findall(Path(__file__).with_name("scenes.txt").read_text())


def scenes(*, guarding: bool) -> list[ParameterSet]:
    return [scenario_param(name, text) for name, text in SCENES if bool(GUARDS_LINE.search(text)) is guarding]


@pytest.mark.system
@pytest.mark.parametrize("scenario", scenes(guarding=True))
def test_nothing_breaks_in_a_scene_of_a_rule(scenario: str) -> None:
    assert run_plan(parse_scenario(scenario)[0]).violations == []


@pytest.mark.slow
@pytest.mark.parametrize("scenario", scenes(guarding=False))
def test_nothing_breaks_in_a_scene(scenario: str) -> None:
    assert run_plan(parse_scenario(scenario)[0]).violations == []
