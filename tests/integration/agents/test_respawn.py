"""Test with real processes how `respawn` programs are restarted, abandoned, stopped in order and never duplicated."""

from __future__ import annotations

import asyncio
import errno
import json
import os
import pwd
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from hbcore.agents import orphans, respawn
from hbcore.agents.respawn import MAX_SHORT_RUNS, RespawnAction, RespawnSupervisor, decide_respawn
from hbcore.model.config import Respawn

CURRENT_USER = pwd.getpwuid(os.geteuid()).pw_name
ENVIRONMENT = {"PATH": "/usr/bin:/bin", "HA_CURHOST": "node1"}


class SupervisorHarness:
    """A running `RespawnSupervisor` for shell commands. `told` collects its log events."""

    def __init__(self, folder: Path, *lines: str, user: str = CURRENT_USER) -> None:
        self.told: list[tuple[str, Mapping[str, str], str]] = []
        self.folder = folder
        programs = [Respawn(user, ("/bin/sh", "-c", line)) for line in lines]
        self.children = RespawnSupervisor(
            programs, folder / "children", ENVIRONMENT, lambda *event: self.told.append(event)
        )
        self.task = asyncio.get_running_loop().create_task(self.children.run())

    def codes(self) -> list[str]:
        return [code for code, _, _ in self.told]

    async def until(self, condition: Any, seconds: float = 60) -> None:
        end = time.monotonic() + seconds
        while not condition():
            assert time.monotonic() < end, self.told
            await asyncio.sleep(0.01)


@pytest.mark.parametrize(
    ("code", "lived_s", "short", "what", "then"),
    [
        (0, 1, 0, RespawnAction.RESTART, 1),
        (1, 29.9, MAX_SHORT_RUNS - 1, RespawnAction.RESTART, MAX_SHORT_RUNS),
        (-9, 0, MAX_SHORT_RUNS, RespawnAction.GIVE_UP, MAX_SHORT_RUNS + 1),
        (1, 30, MAX_SHORT_RUNS, RespawnAction.RESTART, 0),  # one long run resets the count
        (100, 500, 0, RespawnAction.NO_RESTART, 0),
        (100, 0, MAX_SHORT_RUNS, RespawnAction.NO_RESTART, MAX_SHORT_RUNS + 1),
    ],
)
def test_respawn_action_depends_on_exit_code_and_short_run_count(
    code: int, lived_s: float, short: int, what: RespawnAction, then: int
) -> None:
    assert decide_respawn(code, lived_s, short) == (what, then)


async def test_crash_looping_program_is_abandoned_and_its_last_output_is_logged(tmp_path: Path) -> None:
    harness = SupervisorHarness(tmp_path, f"echo no luck; echo x >>{tmp_path}/lives; exit 3")
    await asyncio.wait_for(harness.task, 60)
    assert (tmp_path / "lives").read_text() == "x\n" * (MAX_SHORT_RUNS + 1)
    code, args, severity = harness.told[-1]
    assert (code, severity, args["output"], args["exit_status"]) == ("respawn-given-up", "error", "no luck", "exit 3")
    assert harness.codes().count("respawn-exited") == MAX_SHORT_RUNS
    assert not list((tmp_path / "children").iterdir())


async def test_exit_code_100_prevents_restart(tmp_path: Path) -> None:
    harness = SupervisorHarness(tmp_path, "exit 100")
    await asyncio.wait_for(harness.task, 60)
    assert harness.codes() == ["respawn-started", "respawn-disabled"]


async def test_events_mask_passwords_in_arguments_and_output(tmp_path: Path) -> None:
    harness = SupervisorHarness(tmp_path, "trap 'exit 100' EXIT; echo password=hunter2")
    await asyncio.wait_for(harness.task, 60)
    assert harness.codes() == ["respawn-started", "respawn-disabled"]
    assert "hunter2" not in repr(harness.told)


async def test_programs_are_stopped_one_at_a_time_in_reverse_order(tmp_path: Path) -> None:
    def line(name: str) -> str:
        end = f"trap 'sleep 0.3; echo {name} >>{tmp_path}/order; exit 0' TERM"
        return f"{end}; echo >{tmp_path}/{name}; while :; do sleep 0.02; done"

    harness = SupervisorHarness(tmp_path, line("a"), line("b"), line("c"))
    await harness.until(lambda: all((tmp_path / name).exists() for name in "abc"))
    await harness.children.stop()
    assert (tmp_path / "order").read_text() == "c\nb\na\n"
    await asyncio.wait_for(harness.task, 60)
    assert harness.codes() == ["respawn-started"] * 3


async def test_program_that_ignores_sigterm_is_killed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("hbcore.agents.respawn.STOP_TIMEOUT_S", 0.3)
    harness = SupervisorHarness(tmp_path, f"trap '' TERM; echo $$ >{tmp_path}/pid; while :; do sleep 0.1; done")
    await harness.until(lambda: (tmp_path / "pid").exists() and (tmp_path / "pid").read_text())
    await harness.children.stop()
    assert orphans._read_start_time(int((tmp_path / "pid").read_text())) == ""
    await asyncio.wait_for(harness.task, 60)


async def test_program_left_by_a_dead_daemon_is_stopped_before_it_is_restarted(tmp_path: Path) -> None:
    line = f"trap 'echo bye >>{tmp_path}/said; exit 0' TERM; echo here >>{tmp_path}/said; while :; do sleep 0.02; done"
    (tmp_path / "children").mkdir()
    orphan = await asyncio.to_thread(subprocess.Popen, ["/bin/sh", "-c", line], start_new_session=True)
    orphans.register(tmp_path / "children", orphan.pid)
    log = tmp_path / "said"
    end = time.monotonic() + 60
    while not log.exists():
        assert time.monotonic() < end
        await asyncio.sleep(0.01)
    harness = SupervisorHarness(tmp_path, line)
    await harness.until(lambda: harness.codes() == ["respawn-started"] and log.read_text() == "here\nbye\nhere\n")
    assert orphan.wait(60) == 0
    await harness.children.stop()
    await asyncio.wait_for(harness.task, 60)


async def test_program_inherits_no_process_state_from_the_daemon(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HBCORE_SECRET", "x")
    report = (
        "import os, json; print(json.dumps({'fds': sorted(os.listdir('/proc/self/fd'))[:9], 'env': sorted(os.environ),"
        " 'class': os.sched_getscheduler(0), 'sid': os.getsid(0) == os.getpid(), 'cwd': os.getcwd(),"
        " 'blocked': open('/proc/self/status').read().split('SigBlk:')[1].split()[0]}), flush=True); os._exit(100)"
    )
    with socket.socket() as open_socket:
        os.set_inheritable(open_socket.fileno(), False)
        events: list[tuple[str, Mapping[str, str], str]] = []
        program = Respawn(CURRENT_USER, (sys.executable, "-c", report))
        folder = tmp_path / "children"
        await asyncio.wait_for(
            RespawnSupervisor([program], folder, ENVIRONMENT, lambda *event: events.append(event)).run(), 60
        )
    code, args, _ = events[-1]
    assert code == "respawn-disabled", events
    state = json.loads(args["output"])
    assert state["fds"] == ["0", "1", "2", "3"]  # 3 is the descriptor that listdir opens
    assert "HBCORE_SECRET" not in state["env"] and {"HA_CURHOST", "HOME", "USER", "LOGNAME"} <= set(state["env"])
    assert state["class"] == os.SCHED_OTHER and state["sid"] and state["cwd"] == "/"
    assert state["blocked"] == "0" * 16


@pytest.mark.skipif(os.geteuid() != 0, reason="only root runs programs as others")
async def test_program_runs_as_its_user_with_that_users_groups(tmp_path: Path) -> None:
    events: list[tuple[str, Mapping[str, str], str]] = []
    line = "id -un; id -gn; id -Gn; grep CapEff /proc/self/status; exit 100"
    program = Respawn("daemon", ("/bin/sh", "-c", line))
    await asyncio.wait_for(
        RespawnSupervisor([program], tmp_path / "c", ENVIRONMENT, lambda *t: events.append(t)).run(), 60
    )
    output = events[-1][1]["output"]
    assert output.startswith("daemon | CapEff:") and output.endswith("0000000000000000")


async def test_program_starts_once_its_user_can_be_resolved(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The user is unknown to libc at first, as when LDAP is unreachable."""
    users: dict[str, pwd.struct_passwd] = {}
    monkeypatch.setattr(respawn, "USER_RETRY_S", 0.01)
    monkeypatch.setattr(pwd, "getpwnam", users.__getitem__)
    harness = SupervisorHarness(tmp_path, "exit 100", user="of-ldap")
    await harness.until(lambda: harness.codes() == ["respawn-no-user-yet"])
    users["of-ldap"] = pwd.getpwuid(os.geteuid())
    await asyncio.wait_for(harness.task, 60)
    assert harness.codes() == ["respawn-no-user-yet", "respawn-started", "respawn-disabled"]


async def test_program_that_cannot_be_executed_is_logged(tmp_path: Path) -> None:
    events: list[tuple[str, Mapping[str, str], str]] = []
    program = Respawn(CURRENT_USER, ("/no/such/program",))
    await asyncio.wait_for(
        RespawnSupervisor([program], tmp_path / "c", ENVIRONMENT, lambda *t: events.append(t)).run(), 60
    )
    ((code, args, severity),) = events
    assert (code, severity, args["error"]) == ("respawn-not-run", "error", "ENOENT")


async def test_death_by_signal_is_logged_with_the_signal_name(tmp_path: Path) -> None:
    harness = SupervisorHarness(tmp_path, f"echo $$ >{tmp_path}/pid; exec sleep 60")
    await harness.until(lambda: (tmp_path / "pid").exists() and (tmp_path / "pid").read_text())
    os.kill(int((tmp_path / "pid").read_text()), signal.SIGSEGV)
    await harness.until(lambda: harness.codes() == ["respawn-started", "respawn-exited", "respawn-started"])
    assert harness.told[1][1]["exit_status"] == "SIGSEGV"
    await harness.children.stop()
    await asyncio.wait_for(harness.task, 60)


async def test_lack_of_descriptors_is_logged(tmp_path: Path) -> None:
    with patch("hbcore.agents.respawn.OutputCapture", side_effect=OSError(errno.EMFILE, "")):
        harness = SupervisorHarness(tmp_path, "true")
        await asyncio.wait_for(harness.task, 60)
    assert harness.codes() == ["respawn-not-run"]
