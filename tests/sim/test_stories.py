"""The stories: each tells today what it told when a person last read it. `make stories` tells them anew."""

from __future__ import annotations

import re

import pytest

from tests.sim.stories.__main__ import STORIES_DIR, render_story
from tests.support.safety_rules import scenario_param

STORIES = {path.stem: path.read_text() for path in sorted(STORIES_DIR.glob("*.story"))}


@pytest.mark.parametrize("text", [scenario_param(*story) for story in STORIES.items()])
def test_a_story_is_told_as_it_was_read(text: str) -> None:
    assert render_story(text) == text, "the tale changed: `make stories`, then read `git diff tests/sim/stories`"


@pytest.mark.parametrize("name", STORIES)
def test_two_owners_are_only_told_where_a_hole_is(name: str) -> None:
    hole = re.match(r"hole_(H\d)", name)
    found = set(re.findall(r"^two owners of .*: (.*)$", STORIES[name], re.MULTILINE))
    assert found <= ({hole[1], "H4"} if hole else set())
    assert "BROKEN" not in STORIES[name]
