"""Replay recorded incidents: the engine must reproduce the recorded decisions every time.

Each directory in tests/data/incidents holds the recordings of one incident. After an intended change of behavior, run
`python -m tests.tools.record_incidents --accept FILE`, or omit `--accept` to record the ten lab incidents again.
"""

from __future__ import annotations

import pytest

from tests.tools.record_incidents import INCIDENTS, INCIDENTS_DIR, replay_recordings

NAMES = sorted(path.name for path in INCIDENTS_DIR.iterdir())


def test_all_ten_lab_incidents_are_recorded() -> None:
    assert set(INCIDENTS) <= set(NAMES) and len(INCIDENTS) == 10


@pytest.mark.parametrize("name", NAMES)
def test_replay_reproduces_the_recorded_decisions(name: str) -> None:
    results = replay_recordings(INCIDENTS_DIR / name)
    for path, result in results.items():
        assert result.is_identical, f"{name}/{path}: {result.first_difference or result.error}"
    assert replay_recordings(INCIDENTS_DIR / name) == results
    if incident := INCIDENTS.get(name):
        codes = [
            decision.code
            for path, result in results.items()
            if path.startswith(incident.node)
            for decision in result.decisions
        ]
        assert incident.code in codes
