"""Test how long a rollout waits for the local tunnel process."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from hbcore.admin.change.rollout import Rollout
from hbcore.api.errors import ControlError
from tests.support.tui.memory_cluster import healthy_status


def test_missing_tunnel_socket_gets_the_reload_timeout_after_a_commit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    monkeypatch.setattr("hbcore.admin.change.rollout.REQUEST_TIMEOUT_S", 0.0)
    monkeypatch.setattr("hbcore.admin.change.rollout.RELOAD_TIMEOUT_S", 0.5)
    rollout = Rollout(tmp_path, healthy_status())
    rollout.begin_commit()
    started_at = time.monotonic()
    with pytest.raises(ControlError) as raised:
        rollout.fetch_status(rollout.peers[0])
    assert time.monotonic() - started_at >= 0.5
    assert raised.value.code == "tunnel-not-ready"
