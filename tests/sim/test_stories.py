"""Each story's scenario must reproduce its reviewed transcript. `make stories` regenerates the transcripts."""

from __future__ import annotations

import re

import pytest

from tests.sim.stories.__main__ import STORIES_DIR, render_story
from tests.support.safety_rules import scenario_param

STORIES = {path.stem: path.read_text() for path in sorted(STORIES_DIR.glob("*.story"))}


@pytest.mark.parametrize("text", [scenario_param(*story) for story in STORIES.items()])
def test_story_matches_its_transcript(text: str) -> None:
    assert render_story(text) == text, "the transcript changed: run `make stories` and review the diff"


@pytest.mark.parametrize("name", STORIES)
def test_two_owners_appear_only_in_stories_about_a_protection_gap(name: str) -> None:
    expected_gap = re.match(r"gap_(H\d)", name)
    gaps = set(re.findall(r"^two owners of .*: (.*)$", STORIES[name], re.MULTILINE))
    assert gaps <= ({expected_gap[1], "H4"} if expected_gap else set())
    assert "VIOLATION" not in STORIES[name]
