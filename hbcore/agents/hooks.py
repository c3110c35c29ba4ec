"""Run the commands of hooks, and report their results as engine events.

A hook runs like a resource script (see `script`), but is given no operation and may run as another user. The engine
decides on the order.
"""

from __future__ import annotations

import asyncio
import shlex
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from msgspec.structs import replace

from hbcore.agents import output
from hbcore.agents.output import OutputRecord, OutputStore
from hbcore.agents.script import ScriptResult, ScriptRun, UserAccount, lookup_user
from hbcore.model.effects import RunHook
from hbcore.model.events import OperationFinished, OperationOutcome
from hbcore.redact import mask_arguments

# Starting a process blocks the event loop briefly. The pause keeps the hooks of many groups from delaying a failover.
SPAWN_INTERVAL_S = 0.005
LOOKUP_THREADS = 4
NOT_RUN = ScriptResult(OperationOutcome.LATE, None, 0, "")


class HookRunner:
    """The executor of all hooks.

    Args:
        node: This node's name.
        display_names: The display name of each group.
        environment: The environment of resource scripts, which hooks get too.
        output_dir: The directory for output files.
        pid_dir: Where running commands are registered, so that the next daemon can kill them.
        outputs: Receives the output of each command.
        output_name: The resource name under which it is stored.
        now_ns: The clock for `RunHook.not_after_ns`.
        format_message: Formats `OperationFinished.detail`.
        read_secrets: Returns the variables for `Hook.secrets`, or raises OSError.
    """

    def __init__(
        self,
        *,
        node: str,
        display_names: Mapping[str, str],
        environment: Mapping[str, str],
        output_dir: Path,
        pid_dir: Path,
        outputs: OutputStore,
        output_name: str,
        now_ns: Callable[[], int],
        format_message: Callable[..., str],
        read_secrets: Callable[[Sequence[tuple[str, str]]], dict[str, str]],
    ) -> None:
        self._read_secrets = read_secrets
        self._node = node
        self._display_names = display_names
        self._environment = environment
        self._output_dir = output_dir
        self._pid_dir = pid_dir
        self._outputs = outputs
        self._output_name = output_name
        self._now_ns = now_ns
        self._format_message = format_message
        self._spawn_lock = asyncio.Lock()
        self._running: dict[int, ScriptRun] = {}  # by operation ID
        self._canceled: set[int] = set()
        # A directory service may hang. It must not occupy the default threads, which fencing needs.
        self._lookups = ThreadPoolExecutor(LOOKUP_THREADS, "hook-user")
        # Kept for the next attempt of a command that missed its deadline, which a slow lookup would miss again.
        self._unused_accounts: dict[tuple[str, str], UserAccount] = {}  # by group and user

    def get_file_name(self, group: str) -> str:
        """Return the name of the output file that a group's hooks share, for `output.build_path`."""
        return f"{group} {self._output_name}"

    def cancel(self, op: int) -> None:
        """Kill the command of an unfinished `run`, or keep it from starting."""
        self._canceled.add(op)
        if script := self._running.get(op):
            script.kill()

    async def run(self, run: RunHook) -> OperationFinished:
        """Run one command. The outcome is OK, FAILED, or LATE if it missed its deadline or was canceled first."""
        try:
            result = await self._execute(run)
        finally:
            self._running.pop(run.op, None)
            self._canceled.discard(run.op)
        if result is NOT_RUN:
            return OperationFinished(run.op, OperationOutcome.LATE)
        result = replace(result, output=mask_arguments(shlex.split(run.hook.command), result.output))
        outcome = OperationOutcome.OK if result.exit_code == 0 else OperationOutcome.FAILED
        detail = self._describe(run, result)
        raw = output.encode_tail(result.output)
        self._outputs.put(
            OutputRecord(
                run.group,
                self._output_name,
                "start",
                outcome,
                result.exit_code,
                detail,
                time.time(),
                result.duration_ns,
                raw,
                run.hook.event.value,
                run.position,
            )
        )
        return OperationFinished(run.op, outcome, detail, result.duration_ns)

    async def _execute(self, run: RunHook) -> ScriptResult:
        hook = run.hook
        account = self._unused_accounts.pop((run.group, run.hook.user), None)
        env = {
            **self._environment,
            "HBCORE_GROUP": self._display_names.get(run.group, run.group),
            "HBCORE_GROUP_ID": run.group,
            "HBCORE_NODE": self._node,
            "HBCORE_EVENT": hook.event.value,
        }
        try:
            env |= self._read_secrets(hook.secrets)
        except OSError as error:
            reason = self._format_message("secret-file-unusable", path=error.filename, reason=error.strerror)
            return ScriptResult(OperationOutcome.FAILED, None, 0, "", reason)
        if hook.user and account is None:
            lookup = asyncio.get_running_loop().run_in_executor(self._lookups, lookup_user, hook.user)
            try:
                account = await asyncio.wait_for(lookup, hook.timeout_ns / 1e9)
            except (KeyError, OSError):  # including TimeoutError
                return ScriptResult(OperationOutcome.FAILED, None, 0, "", "no-user")
        async with self._spawn_lock:
            if not self._is_obsolete(run):
                await asyncio.sleep(SPAWN_INTERVAL_S)
        if self._is_obsolete(run):
            if account is not None and run.op not in self._canceled:
                self._unused_accounts[run.group, hook.user] = account
            return NOT_RUN
        script = self._running[run.op] = ScriptRun.for_command(shlex.split(hook.command), env, account)
        path = output.build_path(self._output_dir, self.get_file_name(run.group))
        return await script.execute(hook.timeout_ns, path, self._pid_dir)

    def _is_obsolete(self, run: RunHook) -> bool:
        return run.op in self._canceled or 0 < run.not_after_ns < self._now_ns()

    def _describe(self, run: RunHook, result: ScriptResult) -> str:
        """Describe a result. The command's arguments are left out, because they may contain secrets."""
        codes = {"": "hook-exited", "timeout": "hook-timeout", "hung": "hook-timeout", "killed": "hook-killed"}
        return self._format_message(
            "hook-unknown-user" if result.reason == "no-user" else codes.get(result.reason, "script-not-run"),
            path=shlex.split(run.hook.command)[0],
            user=run.hook.user,
            exit=str(result.exit_code),
            reason=result.reason,
            seconds=f"{run.hook.timeout_ns / 1e9:g}",
            output=output.summarize_output(result.output) or "-",
        )
