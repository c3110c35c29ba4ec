"""Who is hbcored here: real processes and a real lock."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from hbcore.host.process import instance_lock

# Named hbcored, as the real one is: holds the lock; `spawn` leaves a child that has it too.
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


def holder(folder: Path, how: str) -> subprocess.Popen[bytes]:
    argv = [sys.executable, "-c", HOLDER, "hbcored", str(folder), how]
    process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
    assert process.stdout is not None and process.stdout.readline() == b"mine\n"
    return process


def test_a_second_one_is_told_who_is_first(tmp_path: Path) -> None:
    first = holder(tmp_path, "alone")
    assert instance_lock.acquire(tmp_path) == first.pid
    with first:
        first.kill()
    assert instance_lock.acquire(tmp_path) == 0
    assert (tmp_path / instance_lock.LOCK_FILE).read_text().strip() == f"{os.getpid()}"


def test_it_is_held_until_the_daemon_is_gone_too(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    first = holder(tmp_path, "spawn")
    with first:
        first.kill()
    with monkeypatch.context() as patch:
        patch.setattr(instance_lock, "ACQUIRE_TIMEOUT_S", 0.5)
        begun = time.monotonic()
        assert instance_lock.acquire(tmp_path) == first.pid and time.monotonic() - begun >= 0.5
    os.killpg(first.pid, 9)
    assert instance_lock.acquire(tmp_path) == 0


def test_one_that_takes_the_place_is_waited_for(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(instance_lock, "ACQUIRE_TIMEOUT_S", 60)
    first = holder(tmp_path, "spawn")
    with first:
        first.kill()
    write = f"sleep 0.3; echo $$ >{tmp_path}/{instance_lock.LOCK_FILE}; exec -a hbcored sleep 60"
    with subprocess.Popen(["bash", "-c", write], start_new_session=True) as successor:
        assert instance_lock.acquire(tmp_path) == successor.pid
        os.killpg(first.pid, 9)
        successor.kill()


def test_the_number_in_a_file_that_is_left_over_is_nobodys(tmp_path: Path) -> None:
    first = holder(tmp_path, "alone")
    assert instance_lock.find_holder(tmp_path) == first.pid
    with subprocess.Popen(["bash", "-c", "exec -a 'less hbcored.log' sleep 60"]) as other:
        while b"hbcored" not in Path(f"/proc/{other.pid}/cmdline").read_bytes().split(b"\0")[0]:
            time.sleep(0.01)
        with first:
            first.kill()
        (tmp_path / instance_lock.LOCK_FILE).write_text(f"{other.pid}\n")  # it was given the number of the dead one
        assert instance_lock.find_holder(tmp_path) == 0
        other.kill()


def test_a_service_that_outlives_us_does_not_hold_it(tmp_path: Path) -> None:
    first = holder(tmp_path, "script")
    service = next(int(p) for p in Path(f"/proc/{first.pid}/task/{first.pid}/children").read_text().split())
    with first:
        first.kill()
    assert instance_lock.acquire(tmp_path) == 0
    os.kill(service, 9)
