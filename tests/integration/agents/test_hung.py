"""Test that `HungOperation` tracks real processes through pidfds. See also test_uninterruptible_sleep.py."""

from __future__ import annotations

import os
import subprocess

from hbcore.agents.orphans import HungOperation, list_session_pids


def test_hung_operation_tracks_processes_until_all_exit_and_reaps_its_child() -> None:
    shell = subprocess.Popen(["/bin/sh", "-c", "sleep 60 & exec sleep 60"], start_new_session=True)
    while len(pids := list_session_pids(shell.pid)) < 2:
        pass
    before = len(os.listdir("/proc/self/fd"))
    hung = HungOperation("stop", pids, shell)
    assert set(hung.poll_survivors()) == set(pids) and shell.pid in pids
    shell.kill()
    while shell.pid in hung.poll_survivors():
        pass
    assert shell.returncode == -9
    (child,) = hung.poll_survivors()
    assert list_session_pids(shell.pid) == [child]
    os.kill(child, 9)
    while hung.poll_survivors():
        pass
    assert list_session_pids(shell.pid) == [] and len(os.listdir("/proc/self/fd")) == before
