"""Test the lock that allows only one hbcored per runtime directory, with real processes."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from hbcore.host.process import instance_lock
from hbcore.paths import LOCK_FILE

# Holds the lock, with "hbcored" in its command line like the real process. In mode `spawn` it starts a child that
# inherits the lock; in mode `script`, one that does not.
HOLDER = """
import os, subprocess, sys
from pathlib import Path
from hbcore.host.process import instance_lock
assert instance_lock.acquire(Path(sys.argv[2])) == 0
if sys.argv[3] == "spawn":
    os.posix_spawn("/bin/sleep", ["sleep", "60"], {})
if sys.argv[3] == "script":
    subprocess.Popen(["/bin/sleep", "60"], start_new_session=True)
print("mine", flush=True)
sys.stdin.read()
"""


def start_holder(folder: Path, mode: str) -> subprocess.Popen[bytes]:
    argv = [sys.executable, "-c", HOLDER, "hbcored", str(folder), mode]
    process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
    assert process.stdout is not None and process.stdout.readline() == b"mine\n"
    return process


def test_acquire_returns_the_pid_of_the_current_holder(tmp_path: Path) -> None:
    first = start_holder(tmp_path, "alone")
    assert instance_lock.acquire(tmp_path) == first.pid
    with first:
        first.kill()
    assert instance_lock.acquire(tmp_path) == 0
    assert (tmp_path / LOCK_FILE).read_text().strip() == f"{os.getpid()}"


def test_lock_is_held_until_the_child_daemon_exits_too(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    first = start_holder(tmp_path, "spawn")
    with first:
        first.kill()
    with monkeypatch.context() as patch:
        patch.setattr(instance_lock, "ACQUIRE_TIMEOUT_S", 0.5)
        started = time.monotonic()
        assert instance_lock.acquire(tmp_path) == first.pid and time.monotonic() - started >= 0.5
    os.killpg(first.pid, 9)
    assert instance_lock.acquire(tmp_path) == 0


def test_acquire_waits_for_the_replacement_of_a_dead_holder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(instance_lock, "ACQUIRE_TIMEOUT_S", 60)
    first = start_holder(tmp_path, "spawn")
    with first:
        first.kill()
    script = f"sleep 0.3; echo $$ >{tmp_path}/{LOCK_FILE}; exec -a hbcored sleep 60"
    with subprocess.Popen(["bash", "-c", script], start_new_session=True) as successor:
        assert instance_lock.acquire(tmp_path) == successor.pid
        os.killpg(first.pid, 9)
        successor.kill()


def test_reused_pid_in_a_stale_lock_file_is_not_a_holder(tmp_path: Path) -> None:
    first = start_holder(tmp_path, "alone")
    assert instance_lock.find_holder(tmp_path) == first.pid
    with subprocess.Popen(["bash", "-c", "exec -a 'less hbcored.log' sleep 60"]) as other:
        while b"hbcored" not in Path(f"/proc/{other.pid}/cmdline").read_bytes().split(b"\0")[0]:
            time.sleep(0.01)
        with first:
            first.kill()
        (tmp_path / LOCK_FILE).write_text(f"{other.pid}\n")  # simulate PID reuse
        assert instance_lock.find_holder(tmp_path) == 0
        other.kill()


def test_service_that_outlives_hbcored_does_not_hold_the_lock(tmp_path: Path) -> None:
    first = start_holder(tmp_path, "script")
    service = next(int(p) for p in Path(f"/proc/{first.pid}/task/{first.pid}/children").read_text().split())
    with first:
        first.kill()
    assert instance_lock.acquire(tmp_path) == 0
    os.kill(service, 9)
