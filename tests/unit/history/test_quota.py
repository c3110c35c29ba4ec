"""History and recordings have one bound together, and leave the disk to others."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from hbcore.history import quota, recording_retention
from hbcore.history.quota import HISTORY_DIR, MAX_HISTORY_BYTES, MAX_TOTAL_BYTES, RECORDINGS_DIR, split_quota

MB = 1 << 20


@pytest.mark.parametrize("free", [0, 10 * MB, 100 * MB, 1000 * MB])
@pytest.mark.parametrize("history", [0, 5 * MB, 50 * MB])
@pytest.mark.parametrize("others", [0, 60 * MB])
def test_together_they_have_no_more_than_they_leave_free(free: int, history: int, others: int) -> None:
    found = split_quota(free, history, others)
    left = min(history, found[HISTORY_DIR]) + found[RECORDINGS_DIR]
    assert left <= min(MAX_TOTAL_BYTES, (free + history + others) // 2) and found[HISTORY_DIR] <= MAX_HISTORY_BYTES


def test_what_history_has_the_recordings_cannot_have(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quota, "MAX_TOTAL_BYTES", 1000)
    for name in (HISTORY_DIR, RECORDINGS_DIR):
        (tmp_path / name).mkdir()
    now = time.time()
    for ago in (900, 600, 300):
        path, _ = recording_retention.create_file(tmp_path / RECORDINGS_DIR, now - ago)
        path.write_bytes(bytes(300))
    recording_retention.prune(tmp_path / RECORDINGS_DIR, now)
    assert len(recording_retention.list_recordings(tmp_path / RECORDINGS_DIR)) == 3
    (tmp_path / HISTORY_DIR / "1").write_bytes(bytes(500))
    recording_retention.prune(tmp_path / RECORDINGS_DIR, now)
    assert len(recording_retention.list_recordings(tmp_path / RECORDINGS_DIR)) == 1, "the newest"


def test_a_full_disk_gets_nothing_more(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quota, "MIN_FREE_BYTES", 1 << 62)
    with pytest.raises(OSError, match="No space left"):
        quota.get_quota_bytes(tmp_path, HISTORY_DIR)
