"""Keep programs running, as heartbeat does for its `respawn` directive. Load balancer processes also use this.

A program never runs twice, even if the daemon that started the first instance has died. By default, a program that
keeps exiting is abandoned. Programs do not inherit the daemon's real-time priority, sockets, locks or environment.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import math
import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from enum import StrEnum
from pathlib import Path

from hbcore.agents import orphans
from hbcore.agents.output import OutputCapture, summarize_output
from hbcore.agents.script import UserAccount, lookup_user, spawn_program, wait_for_exit
from hbcore.model.config import Respawn
from hbcore.model.effects import LogCallback
from hbcore.redact import mask_secrets

NO_RESPAWN_EXIT_CODE = 100  # heartbeat's convention for "do not restart this program"
SHORT_RUN_S = 30.0  # a program is abandoned after more than MAX_SHORT_RUNS consecutive runs shorter than this
MAX_SHORT_RUNS = 10
BACKOFF_S = 10.0  # with `retry_forever`, the restart delay for a program that would be abandoned
USER_RETRY_S = 5.0  # the interval between lookups of a user that does not exist yet
STOP_TIMEOUT_S = 5.0  # from SIGTERM to SIGKILL
_OUTPUT_POLL_INTERVAL_S = 1.0  # how often the size of a program's output is checked


class RespawnAction(StrEnum):
    """What to do after a program has exited."""

    RESTART = "restart"
    NO_RESTART = "no-restart"
    GIVE_UP = "give-up"


def decide_respawn(exit_code: int, uptime_s: float, short_runs: int) -> tuple[RespawnAction, int]:
    """Decide whether to restart a program that has exited.

    Args:
        exit_code: Its exit code.
        uptime_s: How long it ran.
        short_runs: The number of consecutive short runs before this one.

    Returns:
        The action, and the new number of consecutive short runs.
    """
    short_runs = short_runs + 1 if uptime_s < SHORT_RUN_S else 0
    if exit_code == NO_RESPAWN_EXIT_CODE:
        return RespawnAction.NO_RESTART, short_runs
    return (RespawnAction.GIVE_UP if short_runs > MAX_SHORT_RUNS else RespawnAction.RESTART), short_runs


class RespawnSupervisor:
    """A supervisor that starts a list of programs and restarts them when they exit."""

    def __init__(
        self,
        programs: Sequence[Respawn],
        pid_dir: Path,
        environment: Mapping[str, str],
        log: LogCallback,
        *,
        retry_forever: bool = False,
    ) -> None:
        """Create the supervisor without starting anything.

        Args:
            programs: The programs, and the users that they run as.
            pid_dir: Where running programs are registered, so that the next daemon can terminate them.
            environment: The environment of all programs. HOME, USER and LOGNAME are set for each user.
            log: Called when a program starts, exits or cannot be run.
            retry_forever: Restart a program that keeps exiting after BACKOFF_S, instead of abandoning it.
        """
        self._retry_forever = retry_forever
        self._programs = programs
        self._pid_dir = pid_dir
        self._environment = environment
        self._log = log
        self._running: list[tuple[subprocess.Popen[bytes], asyncio.Task[None]] | None] = [None] * len(programs)
        self._started = self._stopping = False

    async def run(self) -> None:
        """Terminate the programs left by the previous daemon, then start and supervise all programs.

        This returns when no program is to be restarted. A second call does nothing.
        """
        if self._started:
            return
        self._started = True
        if self._pid_dir.is_dir():
            await asyncio.to_thread(orphans.kill_all, self._pid_dir, STOP_TIMEOUT_S)
        if self._programs:
            self._pid_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        await asyncio.gather(*(self._supervise(index) for index in range(len(self._programs))))

    async def stop(self) -> None:
        """Stop the programs one by one in reverse order: SIGTERM, then SIGKILL after STOP_TIMEOUT_S."""
        self._stopping = True
        for child in reversed(self._running):
            if child is None:
                continue
            process, wait_task = child
            _signal_group(process, signal.SIGTERM)
            done, _ = await asyncio.wait((wait_task,), timeout=STOP_TIMEOUT_S)
            if not done:
                _signal_group(process, signal.SIGKILL)
                await asyncio.wait((wait_task,), timeout=STOP_TIMEOUT_S)

    def kill(self, index: int) -> None:
        """Kill the hung program `programs[index]` with SIGKILL. It is restarted as after any other exit."""
        if (child := self._running[index]) is not None:
            _signal_group(child[0], signal.SIGKILL)

    async def _supervise(self, index: int) -> None:
        program = self._programs[index]
        base_args = {"program": " ".join(map(mask_secrets, program.argv)), "user": program.user}
        loop = asyncio.get_running_loop()
        short_runs = 0
        while not self._stopping:
            account = await self._wait_for_user(program.user, base_args)
            if self._stopping:
                return
            output: OutputCapture | None = None
            started_s = loop.time()
            try:
                output = OutputCapture()
                process = spawn_program(program.argv, self._environment, output.fd, output.fd, account)
            except (OSError, subprocess.SubprocessError) as error:
                reason = errno.errorcode.get(error.errno or 0, "EIO") if isinstance(error, OSError) else "ENOENT"
                self._log("respawn-not-run", {**base_args, "error": reason}, "error")
                if output is not None:
                    output.close()
                return
            orphans.register(self._pid_dir, process.pid)
            self._log("respawn-started", {**base_args, "pid": str(process.pid)}, "info")
            wait_task = loop.create_task(_wait_for_child(process, output))
            self._running[index] = process, wait_task
            await wait_task
            self._running[index] = None
            orphans.unregister(self._pid_dir, process.pid)
            summary = summarize_output(output.read_tail()) or "-"
            output.close()
            if self._stopping:
                return
            uptime_s = loop.time() - started_s
            action, short_runs = decide_respawn(process.returncode, uptime_s, short_runs)
            exit_text = f"exit {process.returncode}" if process.returncode >= 0 else _format_signal(-process.returncode)
            if action is RespawnAction.NO_RESTART:
                self._log("respawn-disabled", {**base_args, "output": summary}, "warning")
                return
            if action is RespawnAction.GIVE_UP and self._retry_forever:
                await asyncio.sleep(BACKOFF_S)
            elif action is RespawnAction.GIVE_UP:
                args = {
                    **base_args,
                    "exit_status": exit_text,
                    "max": str(MAX_SHORT_RUNS),
                    "seconds": f"{SHORT_RUN_S:g}",
                    "output": summary,
                }
                self._log("respawn-given-up", args, "error")
                return
            self._log(
                "respawn-exited",
                {**base_args, "exit_status": exit_text, "seconds": f"{uptime_s:.1f}", "output": summary},
                "warning",
            )

    async def _wait_for_user(self, name: str, base_args: Mapping[str, str]) -> UserAccount:
        """Wait until a user exists, and return its passwd entry and group IDs.

        A network directory service may be slow, or become available only after hbcored has started.
        """
        warned = False
        while True:
            try:
                return await asyncio.to_thread(lookup_user, name)
            except KeyError:
                if not warned:
                    self._log("respawn-no-user-yet", base_args, "warning")
                warned = True
            await asyncio.sleep(USER_RETRY_S)


async def _wait_for_child(process: subprocess.Popen[bytes], output: OutputCapture) -> None:
    await wait_for_exit(process, math.inf, (output,), _OUTPUT_POLL_INTERVAL_S)


def _signal_group(process: subprocess.Popen[bytes], signum: signal.Signals) -> None:
    """Signal a child's process group, unless the child has been reaped and its PID may have been reused."""
    if process.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signum)


def _format_signal(signum: int) -> str:
    try:
        return signal.Signals(signum).name
    except ValueError:
        return f"signal {signum}"
