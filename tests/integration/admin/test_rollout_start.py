"""Test how a configuration change decides whether the local hbcored is running."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from hbcore.admin.change.rollout import Rollout
from hbcore.api.errors import ControlError

# Like hbcored during a reload, this holds the lock but has no control socket.
RELOADING_DAEMON = """
import pathlib, sys
from hbcore.host.process import instance_lock
print(instance_lock.acquire(pathlib.Path(sys.argv[2])), flush=True)
sys.stdin.read()
"""


def test_reloading_daemon_is_not_taken_for_a_stopped_one(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("HBCORE_CONFIG", str(tmp_path))
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    monkeypatch.setattr("hbcore.admin.change.rollout.RELOAD_TIMEOUT_S", 0.3)
    argv = [sys.executable, "-c", RELOADING_DAEMON, "hbcored", str(tmp_path)]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as daemon:
        assert daemon.stdout is not None and daemon.stdout.readline() == b"0\n"
        with pytest.raises(ControlError) as raised:
            Rollout.from_config_dir(tmp_path)
        assert raised.value.code == "no-response"
    assert Rollout.from_config_dir(tmp_path) is None
