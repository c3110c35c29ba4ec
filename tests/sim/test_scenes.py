"""Run the short fault scenarios in scenes.txt. The simulator's invariant checker must report no violation.

Scenes that guard no named safety rule are marked slow, because the random runs cover their faults too.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from _pytest.mark import ParameterSet

from tests.sim.scenarios.scenario_file import ScenarioSyntaxError, parse_scenario
from tests.support.safety_rules import GUARDS_LINE, scenario_param
from tests.support.sim.run import run_plan

# A name in brackets, followed by a scenario in the format of tests.sim.scenarios.scenario_file.
SCENE_PATTERN = re.compile(r"^\[([\w-]+)\]\n((?:.+\n)+)", re.MULTILINE)
SCENES = SCENE_PATTERN.findall(Path(__file__).with_name("scenes.txt").read_text())


def scene_params(*, guarding: bool) -> list[ParameterSet]:
    return [scenario_param(name, text) for name, text in SCENES if bool(GUARDS_LINE.search(text)) is guarding]


@pytest.mark.system
@pytest.mark.parametrize("scenario", scene_params(guarding=True))
def test_scene_for_a_safety_rule_violates_no_invariant(scenario: str) -> None:
    assert run_plan(parse_scenario(scenario)[0]).violations == []


@pytest.mark.slow
@pytest.mark.parametrize("scenario", scene_params(guarding=False))
def test_scene_without_a_safety_rule_violates_no_invariant(scenario: str) -> None:
    assert run_plan(parse_scenario(scenario)[0]).violations == []


@pytest.mark.parametrize("line", ["ends", "without gaurd"])
def test_unknown_word_is_a_syntax_error(line: str) -> None:
    with pytest.raises(ScenarioSyntaxError):
        parse_scenario(line)
