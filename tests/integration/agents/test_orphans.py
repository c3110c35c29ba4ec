"""Test with real processes that scripts left by a dead daemon are killed, while their services keep running."""

from __future__ import annotations

import os
import subprocess
import time
from pathlib import Path

import pytest

from hbcore.agents import orphans


def is_alive(pid: int) -> bool:
    return bool(orphans._read_start_time(pid))


@pytest.fixture
def script(tmp_path: Path) -> subprocess.Popen[bytes]:
    """A slow stop script with a child process, and a service that it started in a separate session."""
    text = f"sleep 300 & setsid sh -c 'echo $$ >{tmp_path}/service; exec sleep 300' & sleep 300"
    process = subprocess.Popen(["/bin/sh", "-c", text], start_new_session=True)
    while not (tmp_path / "service").exists() or not (tmp_path / "service").read_text():
        time.sleep(0.01)
    return process


def test_orphaned_script_is_killed_and_its_service_keeps_running(
    tmp_path: Path, script: subprocess.Popen[bytes]
) -> None:
    folder = tmp_path / "scripts"
    folder.mkdir()
    service = int((tmp_path / "service").read_text())
    try:
        orphans.register(folder, script.pid, ("stop", "Filesystem", "/dev/sdb1"))
        assert orphans.kill_all(folder) == [orphans.Orphan(script.pid, ("stop", "Filesystem", "/dev/sdb1"))]
        script.wait(60)
        assert not [p for p in orphans.list_pids() if orphans.read_session_id(p) == script.pid]
        assert is_alive(service) and not list(folder.iterdir())
        assert orphans.kill_all(folder) == []
    finally:
        os.kill(service, 9)


@pytest.mark.parametrize("ours", [True, False])
def test_leaderless_session_is_killed_only_if_it_is_in_the_scripts_cgroup(tmp_path: Path, ours: bool) -> None:
    """The PID may have been reused by a login or a cron job, whose session leader also exits early."""
    leader = subprocess.Popen(["/bin/sh", "-c", "sleep 300 & echo $!"], start_new_session=True, stdout=subprocess.PIPE)
    assert leader.stdout is not None
    with leader.stdout:
        child = int(leader.stdout.readline())
    try:
        leader.wait(60)
        cgroups = orphans._read_cgroups(child) if ours else "0::/system.slice/cron.service"
        (tmp_path / str(leader.pid)).write_text(f"12345\nstop\n{cgroups}")
        assert bool(orphans.kill_all(tmp_path)) is ours
        assert is_alive(child) is not ours and not list(tmp_path.iterdir())
    finally:
        if is_alive(child):
            os.kill(child, 9)


def test_reused_pid_and_unregistered_script_are_not_killed(tmp_path: Path, script: subprocess.Popen[bytes]) -> None:
    try:
        (tmp_path / "scripts").mkdir()
        # the start time of an earlier process with this PID
        (tmp_path / "scripts" / str(script.pid)).write_text("12345")
        (tmp_path / "scripts" / "rubbish").write_text("x")
        assert orphans.kill_all(tmp_path / "scripts") == [] and script.poll() is None
        orphans.register(tmp_path / "scripts", script.pid)
        orphans.unregister(tmp_path / "scripts", script.pid)
        assert orphans.kill_all(tmp_path / "scripts") == [] and script.poll() is None
    finally:
        os.kill(int((tmp_path / "service").read_text()), 9)
        os.killpg(script.pid, 9)
        script.wait(60)
