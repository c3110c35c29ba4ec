"""Test the disk quota that the history and the recordings share."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from hbcore.history import quota, recording_retention
from hbcore.history.quota import (
    EVENTS_DIR,
    HISTORY_DIR,
    MAX_HISTORY_BYTES,
    MAX_TOTAL_BYTES,
    OUTAGES_DIR,
    RECORDINGS_DIR,
    split_quota,
)

MB = 1 << 20


@pytest.mark.parametrize("free", [0, 10 * MB, 100 * MB, 1000 * MB])
@pytest.mark.parametrize("history", [0, 5 * MB, 50 * MB])
@pytest.mark.parametrize("others", [0, 60 * MB])
@pytest.mark.parametrize("archive", [0, 2 * MB])
def test_total_quota_never_exceeds_the_space_left_free(free: int, history: int, others: int, archive: int) -> None:
    sizes = {HISTORY_DIR: history, RECORDINGS_DIR: others, EVENTS_DIR: archive, OUTAGES_DIR: archive}
    quotas = split_quota(free, sizes)
    total = quotas.pop(RECORDINGS_DIR) + sum(min(sizes[name], limit) for name, limit in quotas.items())
    assert total <= min(MAX_TOTAL_BYTES, (free + sum(sizes.values())) // 2) and quotas[HISTORY_DIR] <= MAX_HISTORY_BYTES


def test_history_usage_reduces_the_recordings_quota(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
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
    assert len(recording_retention.list_recordings(tmp_path / RECORDINGS_DIR)) == 1, "only the newest recording remains"


def test_quota_raises_enospc_on_a_full_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quota, "MIN_FREE_BYTES", 1 << 62)
    with pytest.raises(OSError, match="No space left"):
        quota.get_quota_bytes(tmp_path, HISTORY_DIR)
