"""Run real hook commands as a user whose lookup is slow, as it can be with a directory service."""

from __future__ import annotations

import asyncio
import os
import pwd
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from hbcore.agents import hooks
from hbcore.agents.output import OutputStore
from hbcore.agents.script import UserAccount, lookup_user
from hbcore.host.storage.secret_files import SecretResolver, write_secret
from hbcore.model.config import SECOND, Hook, HookEvent
from hbcore.model.effects import RunHook
from hbcore.model.events import OperationOutcome

HOOK = Hook(HookEvent.ACTIVE, "/bin/true", user=pwd.getpwuid(os.geteuid()).pw_name)


def make_runner(directory: Path, clock_ns: list[int]) -> hooks.HookRunner:
    return hooks.HookRunner(
        node="node1",
        display_names={"web": "shop"},
        environment={},
        output_dir=directory,
        pid_dir=directory,
        outputs=OutputStore(),
        output_name="hooks",
        now_ns=lambda: clock_ns[0],
        format_message=lambda code, **args: f"{code} {args}",
        read_secrets=SecretResolver(directory).read_values,
    )


async def test_hook_gets_its_secrets_and_shows_neither_them_nor_its_arguments(tmp_path: Path) -> None:
    script = tmp_path / "hook"
    script.write_text('#!/bin/sh\necho "cannot reach $1 as $LOGIN"; [ "$LOGIN" != CANARYstored ]\n')
    script.chmod(0o755)
    hook = Hook(HookEvent.ACTIVE, f"{script} https://dns.example/update/CANARYurl", secrets=(("LOGIN", "secrets/a"),))
    runner = make_runner(tmp_path, [0])
    missing = await runner.run(RunHook(1, "web", hook, 0))
    assert missing.outcome is OperationOutcome.FAILED and "secret-file-unusable" in missing.detail
    write_secret(tmp_path / "secrets/a", b"CANARYstored\n")
    result = await runner.run(RunHook(2, "web", hook, 0))
    assert result.outcome is OperationOutcome.FAILED and "cannot reach **** as ****" in result.detail


async def test_hook_gets_the_documented_variables(tmp_path: Path) -> None:
    record = tmp_path / "record"
    variables = "$HBCORE_EVENT $HBCORE_GROUP $HBCORE_GROUP_ID $HBCORE_NODE"
    hook = Hook(HookEvent.ACTIVE, f"/bin/sh -c 'echo {variables} >{record}'")
    await make_runner(tmp_path, [0]).run(RunHook(1, "web", hook, 0))
    assert record.read_text().split() == ["active", "shop", "web", "node1"]


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.parametrize("source", ["<&1", "<&2", "/proc/self/fd/1"])
async def test_hook_with_a_user_cannot_read_the_output_of_other_hooks(tmp_path: Path, source: str) -> None:
    runner = make_runner(tmp_path, [0])
    await runner.run(RunHook(1, "web", Hook(HookEvent.ACTIVE, "/bin/echo CANARY"), 0))
    spy = Hook(HookEvent.ACTIVE, f"/bin/sh -c 'head -n 1 {source}; id -un'", user="nobody")
    await runner.run(RunHook(2, "web", spy, 0))
    (output,) = (path.read_text() for path in list(tmp_path.glob("*.out")))  # noqa: ASYNC240
    assert output.count("CANARY") == 1 and "nobody" in output


def test_active_hook_runs_although_every_lookup_outlasts_its_deadline(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock_ns = [0]

    def look_up_slowly(name: str) -> UserAccount:
        clock_ns[0] += 2 * SECOND
        return lookup_user(name)

    async def run_twice() -> list[OperationOutcome]:
        runner = make_runner(tmp_path, clock_ns)
        return [(await runner.run(RunHook(op, "web", HOOK, 0, clock_ns[0] + SECOND))).outcome for op in (1, 2)]

    monkeypatch.setattr(hooks, "lookup_user", look_up_slowly)
    assert asyncio.run(run_twice()) == [OperationOutcome.LATE, OperationOutcome.OK]


def test_hanging_lookup_leaves_the_default_threads_free(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    released = threading.Event()

    def look_up_when_released(name: str) -> UserAccount:
        assert released.wait(10)
        return lookup_user(name)

    async def run() -> OperationOutcome:
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        hook = asyncio.create_task(make_runner(tmp_path, [0]).run(RunHook(1, "web", HOOK, 0)))
        await asyncio.sleep(0.05)
        await asyncio.to_thread(released.set)  # as fencing reads its secrets
        return (await hook).outcome

    monkeypatch.setattr(hooks, "lookup_user", look_up_when_released)
    assert asyncio.run(run()) is OperationOutcome.OK
