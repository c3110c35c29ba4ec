"""Recorded incidents, played again: the engine decides the same, every time.

Each folder of tests/data/incidents is one; all recordings in it are played. Where a decision was changed on purpose:
`python -m tests.tools.record_incidents --accept FILE`, or without `--accept` to record the ten of the lab anew.
"""

from __future__ import annotations

import pytest

from tests.tools.record_incidents import INCIDENTS, INCIDENTS_DIR, replay_recordings

NAMES = sorted(path.name for path in INCIDENTS_DIR.iterdir())


def test_there_are_ten_at_least() -> None:
    assert set(INCIDENTS) <= set(NAMES) and len(INCIDENTS) == 10


@pytest.mark.parametrize("name", NAMES)
def test_the_same_decisions_every_time(name: str) -> None:
    first = replay_recordings(INCIDENTS_DIR / name)
    for path, one in first.items():
        assert one.is_identical, f"{name}/{path}: {one.first or one.broke}"
    assert replay_recordings(INCIDENTS_DIR / name) == first
    if incident := INCIDENTS.get(name):
        decided = [one.code for path, told in first.items() if path.startswith(incident.node) for one in told.decisions]
        assert incident.code in decided
