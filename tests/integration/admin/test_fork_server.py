"""Test the fork server together with its client."""

from __future__ import annotations

import asyncio
import os
import signal
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from hbcore import python_argv
from hbcore.host.process import fork_client
from hbcore.host.process.fork_client import ForkClient
from tests.support.wait import async_until

HELPER = """\
import os, pathlib, subprocess, sys, time
RELEASE = {release}
def main():
    os.write(1, f"{{eval(sys.stdin.read())}}\\n".encode())
"""


@pytest.fixture
def client(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ForkClient]:
    (tmp_path / "evaluator.py").write_text(HELPER.format(release=1))
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    with closing(ForkClient(python_argv("hbcore.admin.fork_server"))) as client:
        yield client


async def evaluate(client: ForkClient, expression: str, *, keep_running: bool = False) -> int:
    return int(await client.call(["evaluator"], expression.encode(), 60, {"NUMBER": "7"}, keep_running=keep_running))


async def wait_for_exit(pid: int) -> None:
    await async_until(lambda: not Path(f"/proc/{pid}").exists())


async def test_calls_share_a_server_until_it_dies_or_is_idle(
    client: ForkClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    server = await evaluate(client, "os.getppid()")
    assert await evaluate(client, "subprocess.call('exit $NUMBER', shell=True)") == 7
    with pytest.raises(OSError):
        await evaluate(client, "1 / 0")
    assert await evaluate(client, "os.getppid()") == server
    os.kill(server, signal.SIGKILL)
    await wait_for_exit(server)
    server = await evaluate(client, "os.getppid()")
    monkeypatch.setattr(fork_client, "IDLE_TIMEOUT_S", 0)
    assert await evaluate(client, "1") == 1
    await wait_for_exit(server)


async def test_an_upgrade_takes_effect_at_the_next_call(client: ForkClient, tmp_path: Path) -> None:
    assert [await evaluate(client, "RELEASE") for _ in range(2)] == [1, 1]
    (tmp_path / "evaluator.py").write_text(HELPER.format(release=22))
    assert await evaluate(client, "RELEASE") == 22


@pytest.mark.parametrize("keep_running", [False, True])
async def test_only_a_writing_helper_survives_its_call(client: ForkClient, tmp_path: Path, keep_running: bool) -> None:
    pid_file = tmp_path / "pid"
    pid_file.touch()
    steps = [
        f"os.chdir('{tmp_path}')",
        "pathlib.Path('pid').write_text(str(os.getpid()))",
        "[time.sleep(0.01) for _ in iter(pathlib.Path('pid').exists, False)]",
        "os.mkdir('finished')",
    ]
    call = asyncio.create_task(evaluate(client, ", ".join(steps), keep_running=keep_running))
    await async_until(pid_file.read_text)
    pid = int(pid_file.read_text())
    call.cancel()
    await asyncio.wait([call])
    pid_file.unlink()
    await wait_for_exit(pid)
    assert (tmp_path / "finished").exists() is keep_running
