"""Runs one script or OCF agent and says what came of it.

Owns the child process. Invariants: it has its own process group; after the timeout that whole group is killed and the
answer is UNKNOWN; nothing that a script leaves running can hold us up, and nothing of ours leaks into it.
Must not know groups, nodes or policies beyond `exit_status`.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import signal
import subprocess
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from msgspec import Struct

from hbcore.agents import exit_status, ocf, orphans
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.orphans import HungOperation, list_session_pids
from hbcore.agents.output import OutputCapture
from hbcore.model.events import OperationOutcome

POLL_INTERVAL_S = 0.02  # how often a growing output is looked at
REAP_TIMEOUT_S = 2.0  # a killed process that does not end by then hangs in the kernel
STDOUT_OPERATIONS = ("status", "meta-data")  # operations that answer on stdout
_SHELL = "/bin/sh"
_BASE_ENV = {
    "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "HOME": "/",
    "SHELL": _SHELL,
    # "C" is English: verdicts are read from a script's words. UTF-8 is for the service that the script starts: without
    # it Java and others do not find files whose names have accents.
    "LC_ALL": "C.UTF-8",
    "LANG": "C.UTF-8",  # OCF agents remove the other one
}


class ScriptResult(Struct, frozen=True):
    """`code`: exit code, negative for the signal that ended it, None where it was killed by us or never ran.

    `why`: "" | "timeout" | "killed" | "hung" | name of the errno that kept it from running. `output`: its last 64 KiB,
    clean; `printed`: of stdout alone, where the operation is one of ANSWERED. `hung`: what SIGKILL did not end.
    """

    outcome: OperationOutcome
    exit_code: int | None
    duration_ns: int
    output: str
    reason: str = ""
    stdout: str = ""
    hung: HungOperation | None = None


def build_environment(node: str, config_dir: Path, logs: Mapping[str, str | None]) -> dict[str, str]:
    """What heartbeat hands to its scripts. `logs`: logfile, debugfile, logfacility; absent ones are left out.

    HA_FUNCS names a file of Debian's heartbeat package; scripts that source it find it only where it is installed.
    """
    env = {
        **_BASE_ENV,
        "HA_CURHOST": node,
        "HA_DIR": str(config_dir),
        "HA_RCDIR": str(config_dir / "rc.d"),
        "HA_FUNCS": str(config_dir / "shellfuncs"),
        "HA_LOGD": "no",
        "HA_debug": "0",
    }
    for name, key in (("HA_LOGFILE", "logfile"), ("HA_DEBUGLOG", "debugfile"), ("HA_LOGFACILITY", "logfacility")):
        value = logs.get(key)
        if value:
            env[name] = value
    return env


class ScriptRun:
    """One run of one script. `kill` may be called at any time from the same loop."""

    def __init__(
        self, path: Path, kind: AgentClass, args: Sequence[str], operation: str, env: Mapping[str, str]
    ) -> None:
        """`operation` is the last argument, as heartbeat calls its scripts: start | stop | status; an OCF agent has its
        own word for that one, and meta-data.
        """
        self._argv = [str(path), *args, ocf.ACTIONS[operation] if kind is AgentClass.OCF else operation]
        self._kind = kind
        self._operation = operation
        self._env = dict(env)
        self._process: subprocess.Popen[bytes] | None = None
        self._killed = False

    def kill(self) -> None:
        """End the whole process group; the result is UNKNOWN."""
        self._killed = True
        self._kill_group()

    async def execute(
        self, timeout_ns: int, output_path: Path | None = None, pid_dir: Path | None = None, labels: Sequence[str] = ()
    ) -> ScriptResult:
        """Run it. `keep`: the file that a start's output goes to (see capture). `noted`, `about`: where to note it, and
        what it belongs to (orphans).
        """
        loop = asyncio.get_running_loop()
        started_s = loop.time()
        try:
            out = OutputCapture(output_path if self._operation == "start" else None)
        except OSError as error:  # no file descriptor is left
            return self._build_spawn_failure(error, started_s)
        err = OutputCapture() if self._operation in STDOUT_OPERATIONS else out  # an answer is read from stdout alone
        hung: HungOperation | None = None
        try:
            try:
                self._process = process = self._spawn(out.fd, err.fd)
            except OSError as error:
                return self._build_spawn_failure(error, started_s)
            if pid_dir is not None:
                orphans.register(pid_dir, process.pid, labels)
            in_time = await wait_for_exit(process, timeout_ns / 1e9, (out, err))
            if in_time and not self._killed:
                return self._build_result(process.returncode, out, err, started_s)
            self._kill_group()
            hung = await self._kill_session(process, (out, err))
            reason = "hung" if hung else "killed" if self._killed else "timeout"
            return ScriptResult(
                OperationOutcome.UNKNOWN,
                None,
                _measure_elapsed_ns(started_s),
                _combine_output(out.read_tail(), out, err),
                reason,
                hung=hung,
            )
        except asyncio.CancelledError:
            self._kill_group()
            await wait_for_exit(process, REAP_TIMEOUT_S, ())  # reap it, so that no zombie remains
            raise
        finally:
            if self._process is not None and self._process.returncode is None:
                self._kill_group()  # do not leave the script running after an exception
            if self._process is not None and pid_dir is not None and hung is None:
                orphans.unregister(pid_dir, self._process.pid)
            if err is not out:
                err.close()
            out.close()

    def _spawn(self, out: int, err: int) -> subprocess.Popen[bytes]:
        def start(argv: list[str]) -> subprocess.Popen[bytes]:
            return subprocess.Popen(
                argv,
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=err,
                cwd="/",
                env=self._env,
                start_new_session=True,
                umask=0o022,
            )

        try:
            return start(self._argv)
        except OSError as error:
            if error.errno != errno.ENOEXEC:
                raise
            return start([_SHELL, *self._argv])  # no #! line: a shell script, as execvp has it

    def _kill_group(self) -> None:
        if self._process is not None and self._process.returncode is None:  # not reaped, so the number is still its own
            try:
                os.killpg(self._process.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass

    async def _kill_session(
        self, process: subprocess.Popen[bytes], streams: Iterable[OutputCapture]
    ) -> HungOperation | None:
        """Kill all that the script started, and say what of it is there after REAP_S. A service that has a session of
        its own lives on.
        """
        loop = asyncio.get_running_loop()
        deadline = loop.time() + REAP_TIMEOUT_S
        await wait_for_exit(process, REAP_TIMEOUT_S, streams)
        while survivors := list_session_pids(process.pid):
            if loop.time() >= deadline:
                return HungOperation(self._operation, survivors, process)
            for pid in survivors:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            await asyncio.sleep(POLL_INTERVAL_S)
        return None

    def _build_result(self, exit_code: int, out: OutputCapture, err: OutputCapture, started_s: float) -> ScriptResult:
        stdout = out.read_tail()
        if self._operation == "status":
            outcome = exit_status.classify_status(self._kind, exit_code, stdout)
        else:
            outcome = exit_status.classify_exit(exit_code)
        return ScriptResult(
            outcome, exit_code, _measure_elapsed_ns(started_s), _combine_output(stdout, out, err), stdout=stdout
        )

    def _build_spawn_failure(self, error: OSError, started_s: float) -> ScriptResult:
        """A script that cannot be run started nothing; whether its service runs, or was stopped, is not known."""
        outcome = OperationOutcome.FAILED if self._operation == "start" else OperationOutcome.UNKNOWN
        return ScriptResult(
            outcome, None, _measure_elapsed_ns(started_s), "", errno.errorcode.get(error.errno or 0, "EIO")
        )


async def wait_for_exit(
    process: subprocess.Popen[bytes],
    timeout_s: float,
    streams: Iterable[OutputCapture],
    poll_interval_s: float = POLL_INTERVAL_S,
) -> bool:
    """Wait until it ended, by its pidfd: no thread, no SIGCHLD, whatever still holds its output. False: not in time.

    `look_s`: how often `streams` are looked at, lest they grow too large.
    """
    if process.poll() is not None:
        return True
    loop = asyncio.get_running_loop()
    exited: asyncio.Future[None] = loop.create_future()
    fd = os.pidfd_open(process.pid)
    loop.add_reader(fd, _resolve, exited)
    deadline = loop.time() + timeout_s
    try:
        while process.poll() is None:
            remaining_s = deadline - loop.time()
            if remaining_s <= 0:
                return False
            await asyncio.wait((exited,), timeout=min(remaining_s, poll_interval_s))
            for stream in streams:
                stream.enforce_limit()
        return True
    finally:
        loop.remove_reader(fd)
        os.close(fd)


def _resolve(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


def _combine_output(stdout: str, out: OutputCapture, err: OutputCapture) -> str:
    return stdout if err is out else "\n".join(text for text in (stdout, err.read_tail()) if text)


def _measure_elapsed_ns(started_s: float) -> int:
    return int((asyncio.get_running_loop().time() - started_s) * 1e9)
