"""`CheckSupervisor` with a real checker process, real commands and real sockets, judged by the events that it sends."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from hbcore.agents import orphans
from hbcore.agents.script import build_environment
from hbcore.api.schema.status import CheckStatus
from hbcore.daemon.monitors import checks
from hbcore.daemon.monitors.checks import CheckSupervisor
from hbcore.engine.engine import Engine
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.host.storage.secret_files import write_secret
from hbcore.model.config import Resource
from hbcore.model.effects import StoredState
from hbcore.model.events import CheckChanged
from hbcore.redact import KNOWN_SECRETS
from hbcore.service_profiles import RecoveryQuery, ServiceProfile
from tests.support.config.profiles import parse_valid
from tests.support.lvs.servers import listening
from tests.support.wait import async_until

FAST = "interval: 0.1, timeout: 30"


class Node:
    """A supervisor of the checks in `definitions`, by name. The one named "httpd" is that resource's check."""

    def __init__(self, directory: Path, definitions: dict[str, str]) -> None:
        yaml = "".join(f"  {name}: {{{text}}}\n" for name, text in definitions.items())
        names = ", ".join(name for name in definitions if name != "httpd")
        resources = "{httpd: {check: httpd}}" if "httpd" in definitions else "{}"
        config = parse_valid("", f"checks:\n{yaml}groups:\n  10.0.0.1: {{checks: [{names}], resources: {resources}}}\n")
        state = Engine(config, "node1", StoredState(), 1).state
        self.resource = state.groups["10.0.0.1"].lifecycle.resources[1]
        self.events: list[CheckChanged] = []
        self.logged: list[str] = []
        self.pid_dir = directory / "pids"
        self.supervisor = CheckSupervisor(
            state,
            self.pid_dir,
            build_environment("node1", directory, {}),
            lambda *events: self.events.extend(events),
            lambda code, *_: self.logged.append(code),
        )

    def changes(self, name: str) -> list[bool | None]:
        return [event.passing for event in self.events if event.check == name]

    def status(self, name: str) -> CheckStatus:
        return next(status for status in self.supervisor.list_statuses() if status.name == name)

    def checker_pids(self) -> list[int]:
        pids = [int(file.name) for file in self.pid_dir.iterdir()]
        return [pid for pid in pids if b"hbcore.checker" in read_cmdline(pid)]

    def set_resource(self, phase: ResourcePhase, at_ns: int) -> None:
        self.resource.set_state(phase, at_ns)
        self.supervisor.sync()


def read_cmdline(pid: int) -> bytes:
    """Return the command line of a process, or b"" if it has exited."""
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/cmdline").read_bytes()
    return b""


def read_numbers(path: Path) -> list[int]:
    return [int(word) for word in path.read_text().split()] if path.exists() else []


@contextlib.asynccontextmanager
async def running(directory: Path, **definitions: str) -> AsyncIterator[Node]:
    node = Node(directory, definitions)
    task = asyncio.create_task(node.supervisor.run())
    try:
        yield node
    finally:
        pids = node.checker_pids()
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
        assert not any(map(read_cmdline, pids)), "the checker outlives its connection"


async def test_command_gets_its_secret_and_does_not_fail_without_it(tmp_path: Path) -> None:
    command = """run: "sh -c 'echo got $PW; [ $PW = CANARYstored ]'", secrets: {PW: secrets/pw}"""
    async with running(tmp_path, login=f"{command}, {FAST}") as node:
        await async_until(lambda: any("secrets/pw" in status.output for status in node.supervisor.list_statuses()))
        assert node.changes("login") == []
        write_secret(tmp_path / "secrets/pw", b"CANARYstored\n")
        await async_until(lambda: node.changes("login") == [True])
        assert "got ****" in node.status("login").output


async def test_each_kind_passes_and_fails_with_a_reason(tmp_path: Path) -> None:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        status = b"200 OK" if await reader.readline() == b"GET /up?a=1 HTTP/1.1\r\n" else b"503 Busy"
        writer.write(b"HTTP/1.1 %s\r\nContent-Length: 0\r\n\r\n" % status)

    async with listening(serve) as port:
        cases = {
            f'http: "http://127.0.0.1:{port}/up?a=1"': (True, "server-healthy"),
            f'http: "http://127.0.0.1:{port}"': (False, "server-status"),
            f'tcp: "localhost:{port}"': (True, "server-connected"),
            'tcp: "127.0.0.1:1"': (False, "server-unreachable"),
            "run: test 'a b' = 'a b'": (True, "server-command"),
            "run: ls /nonexistent": (False, "check-command-output"),
            "run: /nonexistent": (False, "script-not-run"),
            "run: id, user: nosuchuser": (False, "check-no-user"),
            "link: lo": (True, "check-link-up"),
            "link: nosuch0": (False, "check-link-missing"),
        }
        async with running(tmp_path, **{f"c{n}": f"{text}, interval: 60" for n, text in enumerate(cases)}) as node:
            await async_until(lambda: len(node.events) == len(cases))
            statuses = node.supervisor.list_statuses()
    refs = [status.output_ref for status in statuses]
    assert [ref["code"] for ref in refs if isinstance(ref, dict)] == [code for _, code in cases.values()]
    assert [node.changes(status.name) for status in statuses] == [[passing] for passing, _ in cases.values()]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can change to another user")
async def test_command_runs_as_its_user_and_its_output_is_bounded_and_masked(tmp_path: Path) -> None:
    KNOWN_SECRETS.add("correct horse")
    noise = r"""run: 'sh -c "yes | head -c 3000000; printf ''\033[2Jcorrect horse''"', interval: 60"""
    async with running(tmp_path, user="run: id -un, user: nobody, interval: 60", noise=noise) as node:
        await async_until(lambda: len(node.events) == 2)
    assert node.status("user").output.endswith(": nobody")
    output = node.status("noise").output
    assert output.endswith("****") and output.isprintable() and len(output) < 300


@pytest.mark.parametrize(
    ("check", "query", "is_recovering"),
    [
        ("run: /bin/false", "echo replaying", True),
        ("tcp: 127.0.0.1:1", "echo replaying", True),
        ("run: sh -c 'echo replaying; false'", "echo ready", True),
        ("run: /bin/false", "sh -c 'echo no response; false'", False),
        ("run: /bin/false", "/nonexistent", False),
    ],
)
async def test_failure_of_any_check_says_whether_the_database_is_recovering(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, check: str, query: str, is_recovering: bool
) -> None:
    profile = ServiceProfile("database", "httpd", recovery=RecoveryQuery(query, "", "replaying"))
    monkeypatch.setattr(Resource, "profile", profile)
    async with running(tmp_path, httpd=f"{check}, {FAST}") as node:
        node.set_resource(ResourcePhase.STARTED, 1)
        await async_until(lambda: node.events)
    assert [(event.passing, event.is_recovering) for event in node.events] == [(False, is_recovering)]


async def test_hanging_command_is_killed_with_its_children_and_delays_no_other_check(tmp_path: Path) -> None:
    killed, waiting, runs, flag = (tmp_path / name for name in ("killed", "waiting", "runs", "flag"))
    async with running(
        tmp_path,
        killed=f"run: sh -c 'sleep 600 & echo $! >>{killed}; wait', interval: 0.2",
        waiting=f"run: sh -c 'echo $$ >{waiting}; exec sleep 600', timeout: 600",
        other=f"run: sh -c 'echo 1 >>{runs}; test ! -e {flag}', {FAST}",
    ) as node:
        await async_until(lambda: len(read_numbers(runs)) > 5 and len(read_numbers(killed)) > 1)
        await async_until(lambda: not read_cmdline(read_numbers(killed)[0]))
        flag.touch()
        await async_until(lambda: node.status("other").state == "failing")
        assert [node.changes(name) for name in ("killed", "waiting", "other")] == [[False], [], [True, False]]
    await async_until(lambda: not read_cmdline(read_numbers(waiting)[0]))


async def test_timeout_kills_children_in_another_process_group(tmp_path: Path) -> None:
    pids = tmp_path / "children"  # timeout(1) creates a process group
    command = f"""run: sh -c 'timeout 600 sh -c "echo \\$\\$ >>{pids}; exec sleep 600"; :', interval: 0.3"""
    async with running(tmp_path, grouped=command):
        await async_until(lambda: read_numbers(pids))
        await async_until(lambda: not read_cmdline(read_numbers(pids)[0]))


async def test_resource_check_runs_only_while_started_and_afresh_after_each_start(tmp_path: Path) -> None:
    runs = tmp_path / "runs"
    failing = f"run: sh -c 'echo 1 >>{runs}; false', {FAST}, fall: 3"
    async with running(tmp_path, group="link: lo", httpd=failing) as node:
        await async_until(lambda: node.changes("group"))
        assert not runs.exists()
        for started_ns in (10, 20):
            node.events.clear()
            runs.unlink(missing_ok=True)
            node.set_resource(ResourcePhase.STARTED, started_ns)
            assert node.status("httpd").state == "unknown"
            await async_until(lambda: node.events)
            assert [(e.resource, e.passing, e.started_ns) for e in node.events] == [("httpd", False, started_ns)]
            assert len(read_numbers(runs)) >= 3
            node.set_resource(ResourcePhase.STOPPED, started_ns + 1)
            assert [status.name for status in node.supervisor.list_statuses()] == ["group"]


@pytest.mark.system
@pytest.mark.parametrize("signum", [signal.SIGKILL, signal.SIGSTOP], ids=lambda signum: signum.name)
async def test_dead_or_hung_checker_is_replaced_and_its_results_are_unknown_meanwhile(
    signum: signal.Signals, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    commands = tmp_path / "commands"
    hanging = f"run: sh -c 'echo $$ >>{commands}; exec sleep 600', timeout: 600"
    async with running(tmp_path, link="link: lo", hanging=hanging) as node:
        await async_until(lambda: node.events and read_numbers(commands))
        (checker,), (orphan,) = node.checker_pids(), read_numbers(commands)
        await async_until((node.pid_dir / str(orphan)).exists)
        monkeypatch.setattr(checks, "HANG_TIMEOUT_S", 2.0)
        os.kill(checker, signum)
        await async_until(lambda: len(node.events) == 3)
        assert node.changes("link") == [True, None, True] and node.logged == ["checker-exited"]
        assert not orphans.list_session_pids(checker) and not orphans.list_session_pids(orphan)


async def test_result_that_is_not_renewed_becomes_unknown(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(checks, "compute_max_age_s", lambda check: 0.5)
    async with running(tmp_path, link="link: lo, interval: 600") as node:
        await async_until(lambda: len(node.events) == 2)
        assert node.changes("link") == [True, None] and not node.logged
