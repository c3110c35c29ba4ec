"""Test how long a rollout waits for the local tunnel process, and how it reports a peer's error."""

from __future__ import annotations

import errno
import time
from pathlib import Path

import pytest

from hbcore.admin.change.rollout import Rollout
from hbcore.api.errors import ControlError, describe_write_error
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


def test_full_disk_of_a_peer_is_reported_with_its_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def answer_as_a_full_peer(node: str, request: object) -> None:
        raise ControlError.from_message(describe_write_error(OSError(errno.ENOSPC, "No space left", "/etc/ha.d")))

    rollout = Rollout(tmp_path, healthy_status())
    monkeypatch.setattr(rollout, "_call_peer", answer_as_a_full_peer)
    (peer,) = rollout.peers
    with pytest.raises(ControlError) as raised:
        rollout.validate_on_peers({peer: {}})
    assert peer in raised.value.text and "No space left" in raised.value.text
