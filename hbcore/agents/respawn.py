"""The programs of `respawn` lines: kept running beside the resources, as heartbeat kept its clients.

Owns their processes, from the first start to the last SIGTERM. Invariants: never two copies of one, also where the
daemon that started the first is dead; a program that cannot live is given up; nothing of ours reaches into one (no
real-time class, no socket, no lock, no environment). Must not know when communication is up, nor words.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import math
import os
import pwd
import signal
import subprocess
from collections.abc import Callable, Mapping, Sequence
from enum import StrEnum
from pathlib import Path

from hbcore.agents import orphans
from hbcore.agents.output import OutputCapture, summarize_output
from hbcore.agents.script import wait_for_exit
from hbcore.model.config import Respawn

NO_RESPAWN_EXIT_CODE = 100  # heartbeat's exit code for "do not start me again"
SHORT_RUN_S = 30.0  # a life below that is a short one; more than MOST_SHORT of them in a row are too many
MAX_SHORT_RUNS = 10
BACKOFF_S = 10.0  # before one that is not given up is started again
USER_RETRY_S = 5.0  # how often a user is looked for that is not known yet
STOP_TIMEOUT_S = 5.0  # from SIGTERM to SIGKILL
_OUTPUT_POLL_INTERVAL_S = 1.0  # how often their output is looked at

LogCallback = Callable[[str, Mapping[str, str], str], None]  # code for `words`, its arguments, severity


class RespawnAction(StrEnum):
    RESTART = "again"
    NO_RESTART = "never"
    GIVE_UP = "given-up"


def decide_respawn(exit_code: int, uptime_s: float, short_runs: int) -> tuple[RespawnAction, int]:
    """What becomes of a program that ended, and how many short lives in a row it then has had. `short`: before."""
    short_runs = short_runs + 1 if uptime_s < SHORT_RUN_S else 0
    if exit_code == NO_RESPAWN_EXIT_CODE:
        return RespawnAction.NO_RESTART, short_runs
    return (RespawnAction.GIVE_UP if short_runs > MAX_SHORT_RUNS else RespawnAction.RESTART), short_runs


class RespawnSupervisor:
    """One per daemon, in its running loop. `folder`: where running ones are noted; `environment`: what all get.
    `patient`: a program that ends again and again is not given up, but started less often.
    """

    def __init__(
        self, programs: Sequence[Respawn], pid_dir: Path, environment: Mapping[str, str], log: LogCallback, *,
        retry_forever: bool = False,
    ) -> None:  # fmt: skip
        self._retry_forever = retry_forever
        self._programs = programs
        self._pid_dir = pid_dir
        self._environment = environment
        self._log = log
        self._running: list[tuple[subprocess.Popen[bytes], asyncio.Task[None]] | None] = [None] * len(programs)
        self._started = self._stopping = False

    async def run(self) -> None:
        """End what a former daemon left, then keep each running; returns when none is to run any more. Once."""
        if self._started:
            return
        self._started = True
        if self._pid_dir.is_dir():
            await asyncio.to_thread(orphans.kill_all, self._pid_dir, STOP_TIMEOUT_S)
        if self._programs:
            self._pid_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        await asyncio.gather(*(self._supervise(index) for index in range(len(self._programs))))

    async def stop(self) -> None:
        """SIGTERM to each in reverse order, the next when the one before is gone; SIGKILL after STOP_S."""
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
        """That program hangs: another one takes its place."""
        if (child := self._running[index]) is not None:
            _signal_group(child[0], signal.SIGKILL)

    async def _supervise(self, index: int) -> None:
        program = self._programs[index]
        base_args = {"program": " ".join(program.argv), "user": program.user}
        loop = asyncio.get_running_loop()
        short_runs = 0
        while not self._stopping:
            user, groups = await self._wait_for_user(program.user, base_args)
            if self._stopping:
                return
            output = OutputCapture()
            started_s = loop.time()
            try:
                process = self._spawn(program, user, groups, output.fd)
            except (OSError, subprocess.SubprocessError) as error:
                reason = errno.errorcode.get(error.errno or 0, "EIO") if isinstance(error, OSError) else "ENOENT"
                self._log("respawn-not-run", {**base_args, "error": reason}, "error")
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
                self._log("respawn-never", {**base_args, "said": summary}, "warning")
                return
            if action is RespawnAction.GIVE_UP and self._retry_forever:
                await asyncio.sleep(BACKOFF_S)
            elif action is RespawnAction.GIVE_UP:
                args = {
                    **base_args,
                    "how": exit_text,
                    "most": str(MAX_SHORT_RUNS),
                    "seconds": f"{SHORT_RUN_S:g}",
                    "said": summary,
                }
                self._log("respawn-given-up", args, "error")
                return
            self._log(
                "respawn-ended",
                {**base_args, "how": exit_text, "seconds": f"{uptime_s:.1f}", "said": summary},
                "warning",
            )

    async def _wait_for_user(self, name: str, base_args: Mapping[str, str]) -> tuple[pwd.struct_passwd, list[int]]:
        """Returns once there is such a user: a directory on the network may come later than we, and be slow."""
        warned = False
        while True:
            try:
                return await asyncio.to_thread(_lookup_user, name)
            except KeyError:
                if not warned:
                    self._log("respawn-no-user-yet", base_args, "warning")
                warned = True
            await asyncio.sleep(USER_RETRY_S)

    def _spawn(
        self, program: Respawn, user: pwd.struct_passwd, groups: list[int], output_fd: int
    ) -> subprocess.Popen[bytes]:
        """Raises OSError."""
        switch_user = user.pw_uid != os.geteuid()
        user_env = {"HOME": user.pw_dir, "USER": user.pw_name, "LOGNAME": user.pw_name}
        return subprocess.Popen(
            program.argv,
            stdin=subprocess.DEVNULL,
            stdout=output_fd,
            stderr=output_fd,
            cwd="/",
            env={**self._environment, **user_env},
            start_new_session=True,
            umask=0o022,
            user=user.pw_uid if switch_user else None,
            group=user.pw_gid if switch_user else None,
            extra_groups=groups if switch_user else None,
        )


def _lookup_user(name: str) -> tuple[pwd.struct_passwd, list[int]]:
    """The user and its groups. Raises KeyError."""
    user = pwd.getpwnam(name)
    return user, os.getgrouplist(user.pw_name, user.pw_gid)


async def _wait_for_child(process: subprocess.Popen[bytes], output: OutputCapture) -> None:
    await wait_for_exit(process, math.inf, (output,), _OUTPUT_POLL_INTERVAL_S)


def _signal_group(process: subprocess.Popen[bytes], signum: signal.Signals) -> None:
    """To all of its process group; as long as it was not reaped, its number is its own."""
    if process.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signum)


def _format_signal(signum: int) -> str:
    try:
        return signal.Signals(signum).name
    except ValueError:
        return f"signal {signum}"
