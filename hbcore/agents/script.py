"""Run one operation of a script or OCF agent as a child process.

The script runs in its own session and process group, with a clean environment and none of the daemon's file
descriptors. On timeout, the whole session is killed and the outcome is UNKNOWN; the same is normally killed if the
caller is canceled. Processes that a script leaves running never delay its result.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import pwd
import shutil
import signal
import subprocess
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from msgspec import Struct

from hbcore.agents import exit_status, ocf, orphans
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.orphans import HungOperation, list_session_pids
from hbcore.agents.output import OutputCapture
from hbcore.agents.search_path import SEARCH_PATH
from hbcore.model.events import OperationOutcome
from hbcore.trusted_paths import can_be_redirected

POLL_INTERVAL_S = 0.02  # how often the size of the output is checked
REAP_TIMEOUT_S = 2.0  # a process that survives SIGKILL for this long is considered hung in the kernel
STDOUT_OPERATIONS = ("status", "meta-data")  # operations whose stdout is parsed
_SHELL = "/bin/sh"
_BASE_ENV = {
    "PATH": SEARCH_PATH,
    "HOME": "/",
    "SHELL": _SHELL,
    # The C locale keeps messages in English, which matters because status output is parsed. UTF-8 is for the service
    # that the script starts: without it, Java and others cannot find files with non-ASCII names.
    "LC_ALL": "C.UTF-8",
    "LANG": "C.UTF-8",  # OCF agents unset LC_ALL
}

UserAccount = tuple[pwd.struct_passwd, list[int]]  # passwd entry and group IDs


class ScriptResult(Struct, frozen=True):
    """The result of one run of a script.

    Attributes:
        exit_code: The exit code, or the negated number of the signal that ended the script. None if `ScriptRun` killed
            it or could not start it.
        output: The sanitized last 64 KiB of each captured stream, with known secrets masked.
        reason: Why there is no exit code: "timeout", "killed", "hung", or the name of the errno that prevented the
            start. Otherwise "".
        stdout: Only the standard output, if the operation is in STDOUT_OPERATIONS. Not masked: never show it.
        hung: The processes that survived SIGKILL, if any.
        is_hard_error: See `exit_status.is_hard_error`.
    """

    outcome: OperationOutcome
    exit_code: int | None
    duration_ns: int
    output: str
    reason: str = ""
    stdout: str = ""
    hung: HungOperation | None = None
    is_hard_error: bool = False


def build_environment(node: str, config_dir: Path, logs: Mapping[str, str | None]) -> dict[str, str]:
    """Return the environment that heartbeat gives to its resource scripts.

    HA_FUNCS names a file of Debian's heartbeat package, so scripts can source it only if that package is installed.

    Args:
        node: This node's name.
        config_dir: The configuration directory, normally /etc/ha.d.
        logs: The settings "logfile", "debugfile" and "logfacility". Missing or empty ones are not exported.
            Nor is a file that another user can replace with a link, which a script's `>>` would follow as root.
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
        if value and (key == "logfacility" or not can_be_redirected(Path(value))):
            env[name] = value
    return env


class ScriptRun:
    """One run of a script. `kill` may be called at any time from the same event loop.

    Attributes:
        hung: The processes that survived SIGKILL, if any. It is also set if `execute` is canceled.
        outlives_caller: If set, canceling `execute` leaves the script running and registered, for the next daemon.
    """

    def __init__(
        self, path: Path, kind: AgentClass, args: Sequence[str], operation: str, env: Mapping[str, str]
    ) -> None:
        """Prepare the run.

        Args:
            path: The script.
            kind: Its class, which determines how a status is interpreted.
            args: The arguments that precede the operation, as in heartbeat.
            operation: "start", "stop" or "status". An OCF agent takes any key of `ocf.ACTIONS`, and is called with
                `monitor` for "status".
            env: The script's complete environment.
        """
        self._argv = [str(path), *args, ocf.ACTIONS[operation] if kind is AgentClass.OCF else operation]
        self._kind = kind
        self._operation = operation
        self._env = dict(env)
        self._process: subprocess.Popen[bytes] | None = None
        self._killed = False
        self._account: UserAccount | None = None
        self._reap_timeout_s = REAP_TIMEOUT_S
        self.hung: HungOperation | None = None
        self.outlives_caller = False

    @classmethod
    def for_command(
        cls,
        argv: Sequence[str],
        env: Mapping[str, str],
        account: UserAccount | None,
        reap_timeout_s: float = REAP_TIMEOUT_S,
    ) -> ScriptRun:
        """Prepare a command that takes no operation. It is treated like a start, which may leave processes running.

        Processes that survive SIGKILL for `reap_timeout_s` are considered hung.
        """
        run = cls(Path(argv[0]), AgentClass.HEARTBEAT, (), "start", env)
        run._argv = list(argv)
        run._account = account
        run._reap_timeout_s = reap_timeout_s
        return run

    @property
    def pid(self) -> int:
        """The script's PID, which is also its session ID; 0 if it has not been started."""
        return self._process.pid if self._process is not None else 0

    def kill(self) -> None:
        """Kill the script's process group. `execute` then reports UNKNOWN."""
        self._killed = True
        self._kill_group()

    async def execute(
        self, timeout_ns: int, output_path: Path | None = None, pid_dir: Path | None = None, labels: Sequence[str] = ()
    ) -> ScriptResult:
        """Run the script and wait for it to exit. If the caller is canceled, its session is killed.

        Args:
            timeout_ns: The time after which the script is killed.
            output_path: The file for the output of a start; see `OutputCapture`. Other operations ignore it.
            pid_dir: Where to register the script while it runs, so that the next daemon can kill it; see `orphans`.
            labels: Stored with that registration to identify the operation.
        """
        loop = asyncio.get_running_loop()
        started_s = loop.time()
        try:
            out = OutputCapture(output_path if self._operation == "start" else None)
        except OSError as error:  # out of file descriptors
            return self._build_spawn_failure(error, started_s)
        err = out
        is_left_running = False
        try:
            try:
                if self._operation in STDOUT_OPERATIONS:
                    err = OutputCapture()  # stderr must not be parsed
                self._process = process = spawn_program(self._argv, self._env, out.fd, err.fd, self._account)
            except OSError as error:
                return self._build_spawn_failure(error, started_s)
            if pid_dir is not None:
                orphans.register(pid_dir, process.pid, labels)
            in_time = await wait_for_exit(process, timeout_ns / 1e9, (out, err))
            if in_time and not self._killed:
                return self._build_result(process.returncode, out, err, started_s)
            self.hung = await self._kill_session(process, (out, err))
            if self.hung:
                reason = "hung"
            else:
                reason = "killed" if self._killed else "timeout"
            return ScriptResult(
                OperationOutcome.UNKNOWN,
                None,
                _measure_elapsed_ns(started_s),
                _combine_output(out, err),
                reason,
                hung=self.hung,
            )
        except asyncio.CancelledError:
            is_left_running = self.outlives_caller and not self._killed and orphans.is_registered(pid_dir, process.pid)
            if not is_left_running:
                self.hung = await self._kill_session(process, ())
            raise
        finally:
            if self._process is not None and not is_left_running:
                self._kill_group()  # do not leave the script running after an exception
                if pid_dir is not None and self.hung is None:
                    orphans.unregister(pid_dir, self._process.pid)
            if err is not out:
                err.close()
            out.close()

    def _kill_group(self) -> None:
        if self._process is not None and self._process.returncode is None:  # not reaped, so the PID cannot be reused
            try:
                os.killpg(self._process.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass

    async def _kill_session(
        self, process: subprocess.Popen[bytes], streams: Iterable[OutputCapture]
    ) -> HungOperation | None:
        """Kill all processes in the script's session. Return those that remain after the reap timeout, or None.

        A service that has started its own session is not affected.
        """
        loop = asyncio.get_running_loop()
        deadline = loop.time() + self._reap_timeout_s
        self._kill_group()
        await wait_for_exit(process, self._reap_timeout_s, streams)
        while survivors := list_session_pids(process.pid):
            for pid in survivors:  # even after the deadline, which a hung leader uses up
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            if loop.time() >= deadline:
                return HungOperation(self._operation, survivors, process)
            await asyncio.sleep(POLL_INTERVAL_S)
        process.poll()  # it may have exited only after the wait
        return None

    def _build_result(self, exit_code: int, out: OutputCapture, err: OutputCapture, started_s: float) -> ScriptResult:
        stdout = out.read_unmasked_tail() if self._operation in STDOUT_OPERATIONS else ""
        if self._operation == "status":
            outcome = exit_status.classify_status(self._kind, exit_code, stdout, err.read_unmasked_tail())
        else:
            outcome = exit_status.classify_exit(exit_code)
        return ScriptResult(
            outcome,
            exit_code,
            _measure_elapsed_ns(started_s),
            _combine_output(out, err),
            stdout=stdout,
            is_hard_error=exit_status.is_hard_error(self._kind, exit_code),
        )

    def _build_spawn_failure(self, error: OSError, started_s: float) -> ScriptResult:
        """Return the result for a script that could not be executed: FAILED for a start, otherwise UNKNOWN.

        Nothing was started, but it is not known whether the service is running.
        """
        outcome = OperationOutcome.FAILED if self._operation == "start" else OperationOutcome.UNKNOWN
        return ScriptResult(
            outcome, None, _measure_elapsed_ns(started_s), "", errno.errorcode.get(error.errno or 0, "EIO")
        )


def lookup_user(name: str) -> UserAccount:
    """Return a user's passwd entry and group IDs. This may block. Raise KeyError if the user does not exist."""
    user = pwd.getpwnam(name)
    return user, os.getgrouplist(user.pw_name, user.pw_gid)


def spawn_program(
    argv: Sequence[str],
    env: Mapping[str, str],
    stdout: int,
    stderr: int,
    account: UserAccount | None = None,
) -> subprocess.Popen[bytes]:
    """Start a program in its own session, as the user `account` (from `lookup_user`) if one is given.

    Raises:
        OSError: The program could not be started.
    """
    user, groups = account or (None, None)
    if user is not None:
        env = {**env, "HOME": user.pw_dir, "USER": user.pw_name, "LOGNAME": user.pw_name}
        if user.pw_uid == os.geteuid():
            user = groups = None

    def start(argv: Sequence[str]) -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=stdout,
            stderr=stderr,
            cwd="/",
            env=env,
            start_new_session=True,
            umask=0o022,
            user=user.pw_uid if user else None,
            group=user.pw_gid if user else None,
            extra_groups=groups,
        )

    try:
        return start(argv)
    except OSError as error:
        if error.errno != errno.ENOEXEC:
            raise
        path = shutil.which(argv[0], path=env.get("PATH")) or argv[0]
        return start([_SHELL, path, *argv[1:]])  # no #! line: run it with the shell, as execvp(3) does


async def wait_for_exit(
    process: subprocess.Popen[bytes],
    timeout_s: float,
    streams: Iterable[OutputCapture],
    poll_interval_s: float = POLL_INTERVAL_S,
) -> bool:
    """Wait for a child process to exit, and reap it.

    This uses a pidfd, so it needs neither a thread nor SIGCHLD, and does not wait for descendants that hold the output
    open.

    Args:
        process: The child process.
        timeout_s: How long to wait; may be infinite.
        streams: Captured output whose size limit is enforced meanwhile.
        poll_interval_s: How often that limit is enforced.

    Returns:
        False if the process is still running after the timeout.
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


def _combine_output(out: OutputCapture, err: OutputCapture) -> str:
    return out.read_tail() if err is out else "\n".join(text for text in (out.read_tail(), err.read_tail()) if text)


def _measure_elapsed_ns(started_s: float) -> int:
    return int((asyncio.get_running_loop().time() - started_s) * 1e9)
