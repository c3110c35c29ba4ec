"""History and recordings have one bound together, and leave the disk to others."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from hbcore.history import quota, recording_retention
from hbcore.history.quota import HISTORY, MOST, MOST_HISTORY, RECORDINGS, shares

MB = 1 << 20


@pytest.mark.parametrize("free", [0, 10 * MB, 100 * MB, 1000 * MB])
@pytest.mark.parametrize("history", [0, 5 * MB, 50 * MB])
@pytest.mark.parametrize("others", [0, 60 * MB])
def test_together_they_have_no_more_than_they_leave_free(free: int, history: int, others: int) -> None:
    found = shares(free, history, others)
    left = min(history, found[HISTORY]) + found[RECORDINGS]
    assert left <= min(MOST, (free + history + others) // 2) and found[HISTORY] <= MOST_HISTORY


def test_what_history_has_the_recordings_cannot_have(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quota, "MOST", 1000)
    for name in (HISTORY, RECORDINGS):
        (tmp_path / name).mkdir()
    now = time.time()
    for ago in (900, 600, 300):
        path, _ = recording_retention.create(tmp_path / RECORDINGS, now - ago)
        path.write_bytes(bytes(300))
    recording_retention.tidy(tmp_path / RECORDINGS, now)
    assert len(recording_retention.listed(tmp_path / RECORDINGS)) == 3
    (tmp_path / HISTORY / "1").write_bytes(bytes(500))
    recording_retention.tidy(tmp_path / RECORDINGS, now)
    assert len(recording_retention.listed(tmp_path / RECORDINGS)) == 1, "the newest"


def test_a_full_disk_gets_nothing_more(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quota, "LEAST_FREE", 1 << 62)
    with pytest.raises(OSError, match="No space left"):
        quota.room(tmp_path, HISTORY)
