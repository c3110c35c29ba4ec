"""`run_process` limits time and output, and kills what its `kill` argument selects."""

from __future__ import annotations

import asyncio
import os
import select
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from hbcore.host.process.run import ProcessResult, run_process


async def test_returns_exit_code_output_and_end_of_errors() -> None:
    script = "cat; echo abcdef >&2; exit 3"
    result = await run_process(["sh", "-c", script], 60, stdin=b"x" * 200_000, max_stdout=200_000, max_stderr=4)
    assert result == ProcessResult(3, b"x" * 200_000, b"def\n")


def test_program_gets_its_input_although_the_caller_dies(tmp_path: Path) -> None:
    caller = """
import asyncio, os, signal
from hbcore.host.process.run import run_process
def kill_caller():
    os.kill(os.getppid(), signal.SIGKILL)
asyncio.run(run_process(["sh", "-c", "cat >fifo"], 60, stdin=b"action=status", preexec_fn=kill_caller))
"""
    os.mkfifo(tmp_path / "fifo")
    assert subprocess.run([sys.executable, "-c", caller], cwd=tmp_path, check=False).returncode == -signal.SIGKILL
    assert (tmp_path / "fifo").read_bytes() == b"action=status"


async def test_timeout_has_no_exit_code() -> None:
    assert (await run_process(["sleep", "60"], 0.05)).returncode is None


async def test_endless_output_kills_the_program() -> None:
    result = await run_process(["yes"], 60, max_stdout=1000)
    assert result.returncode == -signal.SIGKILL and len(result.stdout) <= 1000


async def test_descendant_that_holds_a_pipe_does_not_hide_the_exit_code() -> None:
    result = await run_process(["sh", "-c", "sleep 100 & echo $!"], 60, max_stdout=100)
    os.kill(int(result.stdout), signal.SIGKILL)
    assert result.returncode == 0


async def test_cancellation_kills_the_process_group(tmp_path: Path) -> None:
    pid_file = tmp_path / "pid"
    pid_file.touch()
    task = asyncio.create_task(run_process(["sh", "-c", f"sleep 100 & echo $! >{pid_file}; wait"], None, kill="group"))
    while not pid_file.read_text():  # noqa: ASYNC110 - another process writes it
        await asyncio.sleep(0.01)
    pidfd = os.pidfd_open(int(pid_file.read_text()))
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    exited, _, _ = select.select([pidfd], [], [], 30)
    os.close(pidfd)
    assert exited
