"""Test `ScriptRun` with real scripts: outcomes, arguments, environment, timeouts, leftover processes and output."""

from __future__ import annotations

import asyncio
import errno
import os
import signal
from collections.abc import Iterator, Sequence
from pathlib import Path
from unittest.mock import patch

import pytest

from hbcore.agents import output
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.script import ScriptResult, ScriptRun, build_environment
from hbcore.model.config import SECOND
from hbcore.model.events import OperationOutcome
from tests.support.wait import advance_loop_clock, async_until

ENV = build_environment("node1.xiaofei.com", Path("/etc/ha.d"), {"logfile": "/var/ha-log", "debugfile": None})


class ScriptSandbox:
    """A directory of scripts. Processes listed in its `pids` file are killed after the test."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def write(self, body: str, first: str = "#!/bin/sh\n") -> Path:
        path = self.folder / "httpd"
        path.write_text(first + body)
        path.chmod(0o755)
        return path

    async def run(
        self,
        body: str,
        operation: str = "status",
        *,
        kind: AgentClass = AgentClass.HEARTBEAT,
        args: Sequence[str] = (),
        timeout_ns: int = 60 * SECOND,
        first: str = "#!/bin/sh\n",
    ) -> ScriptResult:
        script_run = ScriptRun(self.write(body, first), kind, args, operation, ENV)
        return await script_run.execute(timeout_ns, output.build_path(self.folder, "httpd"))

    def pids(self) -> list[int]:
        path = self.folder / "pids"
        return [int(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []


@pytest.fixture
def scripts(tmp_path: Path) -> Iterator[ScriptSandbox]:
    sandbox = ScriptSandbox(tmp_path)
    yield sandbox
    for pid in sandbox.pids():
        try:
            os.kill(pid, signal.SIGKILL)
        except ProcessLookupError:
            pass


def is_alive(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except FileNotFoundError:
        return False


async def test_operation_is_passed_after_the_arguments(scripts: ScriptSandbox) -> None:
    result = await scripts.run('echo "$#:$1:$2:$3"', "start", args=("/dev/sdb1", "a b"))
    assert (result.outcome, result.exit_code, result.output) == (OperationOutcome.OK, 0, "3:/dev/sdb1:a b:start")


async def test_environment_matches_heartbeat_and_inherits_nothing(
    scripts: ScriptSandbox, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HBCORE_SECRET", "x")
    result = await scripts.run("env | sort; pwd; umask; readlink /proc/self/fd/0", "start")
    lines = result.output.splitlines()
    assert "HA_CURHOST=node1.xiaofei.com" in lines
    assert "HA_DIR=/etc/ha.d" in lines
    assert "HA_LOGFILE=/var/ha-log" in lines
    assert {"LC_ALL=C.UTF-8", "LANG=C.UTF-8"} <= set(lines), "services need UTF-8 for non-ASCII file names"
    assert not any(line.startswith(("HBCORE", "HA_DEBUGLOG", "HA_LOGFACILITY", "VIRTUAL_ENV")) for line in lines)
    assert lines[-3:] == ["/", "0022", "/dev/null"]


async def test_status_is_read_from_stdout_only(scripts: ScriptSandbox) -> None:
    result = await scripts.run("echo 'not running'; echo 'OK, I am running' >&2; exit 0")
    assert result.outcome is OperationOutcome.STOPPED
    assert "I am running" in result.output  # the administrator still sees both streams


async def test_status_is_judged_by_output_for_heartbeat_and_by_exit_code_for_lsb(scripts: ScriptSandbox) -> None:
    body = "echo running; exit 3"
    assert (await scripts.run(body, kind=AgentClass.HEARTBEAT)).outcome is OperationOutcome.RUNNING
    assert (await scripts.run(body, kind=AgentClass.LSB)).outcome is OperationOutcome.STOPPED


async def test_failed_start_returns_exit_code_and_output(scripts: ScriptSandbox) -> None:
    result = await scripts.run("echo 'port 80 is taken' >&2; exit 7", "start")
    assert (result.outcome, result.exit_code, result.output) == (OperationOutcome.FAILED, 7, "port 80 is taken")


async def test_timeout_kills_the_process_group_and_outcome_is_unknown(scripts: ScriptSandbox) -> None:
    body = f"echo begun; sleep 300 & echo $! >> {scripts.folder}/pids; echo $$ >> {scripts.folder}/pids; wait"
    task = asyncio.create_task(scripts.run(body, "stop", timeout_ns=60 * SECOND))
    await async_until(lambda: len(scripts.pids()) == 2)
    advance_loop_clock(60)
    result = await task
    assert (result.outcome, result.exit_code, result.reason, result.output) == (
        OperationOutcome.UNKNOWN,
        None,
        "timeout",
        "begun",
    )
    assert result.duration_ns >= 60 * SECOND
    child, script_pid = scripts.pids()
    assert not is_alive(script_pid)
    await async_until(lambda: not is_alive(child))


async def test_timeout_kills_children_in_other_process_groups(scripts: ScriptSandbox) -> None:
    """timeout(1) creates such a group. A survivor could start the service after another node has taken over."""
    body = f"timeout 300 sh -c 'echo $$ >> {scripts.folder}/pids; sleep 300'"
    task = asyncio.create_task(scripts.run(body, "start", timeout_ns=60 * SECOND))
    await async_until(scripts.pids)
    advance_loop_clock(60)
    assert (await task).reason == "timeout"
    assert not any(map(is_alive, scripts.pids()))


async def test_background_process_of_a_status_cannot_write_unbounded_output(scripts: ScriptSandbox) -> None:
    body = f"(sleep 0.3; head -c 9000000 /dev/zero 2>/dev/null; echo $? > {scripts.folder}/wrote) & echo running"
    assert (await scripts.run(body)).outcome is OperationOutcome.RUNNING
    wrote = scripts.folder / "wrote"
    await async_until(lambda: wrote.exists() and wrote.read_text())
    assert wrote.read_text() != "0\n"


async def test_status_that_hangs_after_printing_stopped_is_unknown(scripts: ScriptSandbox) -> None:
    result = await scripts.run("echo 'not running'; sleep 300", timeout_ns=SECOND // 5)
    assert (result.outcome, result.reason) == (OperationOutcome.UNKNOWN, "timeout")


async def test_script_that_ignores_sigterm_is_killed_on_timeout(scripts: ScriptSandbox) -> None:
    result = await scripts.run("trap '' TERM INT HUP; while :; do sleep 1; done", "stop", timeout_ns=SECOND // 5)
    assert result.reason == "timeout"


async def test_killed_run_has_unknown_outcome(scripts: ScriptSandbox) -> None:
    script_run = ScriptRun(scripts.write("sleep 300"), AgentClass.LSB, (), "start", ENV)
    task = asyncio.create_task(script_run.execute(60 * SECOND, output.build_path(scripts.folder, "httpd")))
    await asyncio.sleep(0)  # let the script start
    script_run.kill()
    result = await task
    assert (result.outcome, result.reason) == (OperationOutcome.UNKNOWN, "killed")


async def test_canceled_run_leaves_no_process(scripts: ScriptSandbox) -> None:
    script_run = ScriptRun(
        scripts.write(f"echo $$ > {scripts.folder}/pids; exec sleep 300"), AgentClass.LSB, (), "start", ENV
    )
    task = asyncio.create_task(script_run.execute(60 * SECOND))
    await async_until(scripts.pids)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    await async_until(lambda: not is_alive(scripts.pids()[0]))


async def test_background_service_does_not_block_start_and_can_keep_writing(scripts: ScriptSandbox) -> None:
    """The service inherits stdout and stderr. If they were pipes, a later write would kill it with SIGPIPE."""
    body = (
        f"(while :; do echo still here; echo and here >&2; sleep 0.05; done) & echo $! >> {scripts.folder}/pids\n"
        "echo started; exit 0"
    )
    assert (await scripts.run(body, "start")).outcome is OperationOutcome.OK, (
        "start must not wait for the service to exit"
    )
    output_file = output.build_path(scripts.folder, "httpd")
    size = output_file.stat().st_size
    await async_until(lambda: output_file.stat().st_size > size)
    assert is_alive(scripts.pids()[0])
    # the service's output is not taken for status output
    assert (await scripts.run("echo running")).outcome is OperationOutcome.RUNNING
    assert (await scripts.run("echo 'not running'")).outcome is OperationOutcome.STOPPED


async def test_output_is_bounded_while_the_script_runs(scripts: ScriptSandbox) -> None:
    output_file = output.build_path(scripts.folder, "httpd")
    flood = f"yes 0123456789 & echo $! >> {scripts.folder}/pids; sleep 0.5; kill $!; wait"
    # What is written at the moment when the file is emptied is lost, so the last line waits for that.
    drain = f"while [ $(stat -c %s {output_file}) -gt {output.MAX_FILE_BYTES} ]; do sleep 0.02; done"
    result = await scripts.run(f"{flood}; {drain}; echo end; exit 1", "start")
    assert result.outcome is OperationOutcome.FAILED
    assert len(result.output) <= output.TAIL_BYTES
    assert result.output.endswith("end")
    await asyncio.sleep(0.05)
    again = await scripts.run("echo once more", "start")  # the next start truncates the file
    assert again.output == "once more"
    assert output_file.stat().st_size <= output.MAX_FILE_BYTES


async def test_each_run_returns_only_its_own_output(scripts: ScriptSandbox) -> None:
    await scripts.run("echo first", "start")
    assert (await scripts.run("echo second", "start")).output == "second"


async def test_control_characters_are_removed_from_output(scripts: ScriptSandbox) -> None:
    body = r"""printf '\033[31mred\033[0m \033]0;title\007bell\a\tTab\r\nnext\001\302\205\342\200\256\377'; exit 1"""
    result = await scripts.run(body, "start")
    assert result.output == "red bell Tab\nnext�"


async def test_script_without_shebang_runs_as_a_shell_script(scripts: ScriptSandbox) -> None:
    result = await scripts.run('echo "hello $1"', "start", first="")
    assert (result.outcome, result.output) == (OperationOutcome.OK, "hello start")


@pytest.mark.parametrize(
    ("first", "mode", "why"), [("#!/no/such/shell\n", 0o755, "ENOENT"), ("#!/bin/sh\n", 0o644, "EACCES")]
)
async def test_exec_error_fails_start_and_makes_stop_and_status_unknown(
    scripts: ScriptSandbox, first: str, mode: int, why: str
) -> None:
    path = scripts.write("echo running", first)
    path.chmod(mode)
    outcomes = {}
    for operation in ("start", "stop", "status"):
        result = await ScriptRun(path, AgentClass.HEARTBEAT, (), operation, ENV).execute(SECOND)
        assert result.reason == why
        outcomes[operation] = result.outcome
    assert outcomes == {
        "start": OperationOutcome.FAILED,
        "stop": OperationOutcome.UNKNOWN,
        "status": OperationOutcome.UNKNOWN,
    }


async def test_scripts_run_concurrently(scripts: ScriptSandbox) -> None:
    """Each script waits until all six have started."""
    arrivals = scripts.folder / "there"
    path = scripts.write(f"echo >>{arrivals}; while [ $(wc -l <{arrivals}) -lt 6 ]; do sleep 0.02; done; echo running")
    runs = [ScriptRun(path, AgentClass.HEARTBEAT, (), "status", ENV).execute(60 * SECOND) for _ in range(6)]
    assert {r.outcome for r in await asyncio.gather(*runs)} == {OperationOutcome.RUNNING}


async def test_runs_leak_no_descriptors_or_zombies(scripts: ScriptSandbox) -> None:
    await scripts.run("echo running")
    before = len(os.listdir("/proc/self/fd"))
    for _ in range(20):
        await scripts.run("echo running")
    assert len(os.listdir("/proc/self/fd")) == before
    with pytest.raises(ChildProcessError):
        reap_any_child()


def reap_any_child() -> None:
    os.waitpid(-1, os.WNOHANG)


async def test_status_without_a_descriptor_for_stderr_is_unknown(scripts: ScriptSandbox) -> None:
    before = len(os.listdir("/proc/self/fd"))
    with patch("hbcore.agents.script.OutputCapture", side_effect=[output.OutputCapture(), OSError(errno.EMFILE, "")]):
        result = await scripts.run("echo running")
    assert (result.outcome, result.reason) == (OperationOutcome.UNKNOWN, "EMFILE")
    assert len(os.listdir("/proc/self/fd")) == before
