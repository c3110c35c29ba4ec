"""Track script processes that outlive their operation: orphans of a dead daemon, and processes that survive SIGKILL.

Each running script is recorded in a small file in the runtime directory, so that the next daemon can kill it, or wait
for it if it is a long start. After `kill_all`, only the survivors that it reports are still running. A service with its
own session is never touched.

`HungOperation` watches processes in uninterruptible sleep (proc(5), state D) through pidfds. Until they have all
exited, the outcome of their operation is unknown.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct

KILL_TIMEOUT_S = 2.0  # for all orphans together; a process that outlasts it is considered hung in the kernel
_POLL_INTERVAL_S = 0.01


class Orphan(Struct, frozen=True):
    """A registered script that `kill_all` found still running.

    Attributes:
        session: Its session ID, which is the script's PID.
        labels: The labels that were passed to `register`.
        survivors: The PIDs of its processes that survived SIGKILL.
    """

    session: int
    labels: tuple[str, ...] = ()
    survivors: tuple[int, ...] = ()


def register(pid_dir: Path, pid: int, labels: Sequence[str] = ()) -> None:
    """Record a running script in a file named after its PID. Write errors are ignored.

    The file has three lines: the script's start time, the labels and its cgroups. If the PID is reused, the start time
    distinguishes the script from the new process, and the cgroups distinguish their children.

    Args:
        pid_dir: The directory for these files.
        pid: The script, which must be a session leader.
        labels: Strings that identify the operation. They must not contain NUL or a newline.
    """
    with contextlib.suppress(OSError):  # a full disk must not prevent a script from running
        (pid_dir / str(pid)).write_text("\n".join((_read_start_time(pid), "\0".join(labels), _read_cgroups(pid))))


def unregister(pid_dir: Path, pid: int) -> None:
    """Remove the record of a script that has exited or was killed."""
    with contextlib.suppress(OSError):
        (pid_dir / str(pid)).unlink()


def is_registered(pid_dir: Path | None, pid: int) -> bool:
    """True if `register` has succeeded, so that the next daemon can find the script."""
    with contextlib.suppress(OSError):
        return pid_dir is not None and (pid_dir / str(pid)).stat().st_size > 0
    return False


def has_running_script(pid_dir: Path) -> bool:
    """True if a registered script has not exited. The processes that it has left behind do not count."""
    with contextlib.suppress(OSError):
        for file in pid_dir.iterdir():
            with contextlib.suppress(OSError, ValueError):
                start_time, _, _ = file.read_text().partition("\n")
                if start_time and start_time == _read_start_time(int(file.name)):
                    return True
    return False


def kill_all(pid_dir: Path, grace_s: float = 0.0) -> list[Orphan]:
    """Kill the sessions of all registered scripts, and block until they are gone or KILL_TIMEOUT_S has passed.

    The files are removed, except those of scripts with surviving processes.

    Args:
        pid_dir: The directory that was passed to `register`.
        grace_s: If positive, send SIGTERM first, and wait up to this long before SIGKILL.

    Returns:
        The scripts that still had processes.
    """
    orphans = []
    grace_deadline = time.monotonic() + grace_s
    deadline = grace_deadline + KILL_TIMEOUT_S  # pulse reports a silent daemon as alive for only 5 s
    with contextlib.suppress(OSError):
        for file in pid_dir.iterdir():
            with contextlib.suppress(OSError, ValueError):
                session = int(file.name)
                start_time, labels, cgroups = (*file.read_text().split("\n"), "", "")[:3]
                survivors = _kill_session(session, start_time, cgroups, grace_deadline, deadline)
                if survivors is not None:
                    orphans.append(Orphan(session, tuple(labels.split("\0")) if labels else (), survivors))
                if survivors:
                    continue
            with contextlib.suppress(OSError):
                file.unlink()
    return orphans


def _kill_session(
    session: int, start_time: str, cgroups: str, grace_deadline: float, deadline: float
) -> tuple[int, ...] | None:
    """Kill a script's session. Return the surviving PIDs, or None if the session had no processes.

    Once a session is empty, its ID may be reused by an unrelated session. If the session leader is alive, its
    `start_time` reveals that. If it has exited, only processes in the recorded `cgroups` are killed, or all of them if
    no cgroups were recorded. The deadlines are `time.monotonic()` values.
    """
    leader_start_time = _read_start_time(session)
    if leader_start_time and leader_start_time != start_time:
        return None
    any_cgroup = bool(leader_start_time) or not cgroups
    signaled = False
    while members := [
        pid for pid in list_pids() if read_session_id(pid) == session and (any_cgroup or _read_cgroups(pid) == cgroups)
    ]:
        signum = signal.SIGTERM if time.monotonic() < grace_deadline else signal.SIGKILL
        for pid in members if signum == signal.SIGKILL or not signaled else ():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signum)
        signaled = True
        if time.monotonic() > deadline:
            return tuple(members)
        time.sleep(_POLL_INTERVAL_S)
    return () if signaled else None


def list_pids() -> list[int]:
    """Return the PIDs of all processes."""
    return [int(name) for name in os.listdir("/proc") if name.isdigit()]


def _read_stat(pid: int) -> list[str]:
    """Return the fields of /proc/PID/stat after the command name (proc(5)), or [] for a dead or zombie process."""
    try:
        with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as file:
            fields = file.read().rpartition(")")[2].split()
    except OSError:
        return []
    return [] if fields[:1] == ["Z"] else fields


def is_uninterruptible(pid: int) -> bool:
    """True if a process is in uninterruptible sleep (state D), where signals have no effect."""
    return _read_stat(pid)[:1] == ["D"]


def read_session_id(pid: int) -> int:
    """Return a process's session ID, or 0 if it has exited."""
    fields = _read_stat(pid)
    return int(fields[3]) if fields else 0


def _read_cgroups(pid: int) -> str:
    """Return a process's control groups (cgroups(7)) on one line, or "" if it has exited.

    Unlike reading its environment, this does not block if the process hangs.
    """
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/cgroup").read_text(errors="replace").strip().replace("\n", " ")
    return ""


def _read_start_time(pid: int) -> str:
    """Return a process's start time in clock ticks since boot, or "" if it has exited."""
    fields = _read_stat(pid)
    return fields[19] if fields else ""


def list_session_pids(session: int) -> list[int]:
    """Return the PIDs of a session's processes, excluding zombies.

    A script's process group would miss some: timeout(1) and shells with job control create new process groups.
    """
    return [pid for pid in list_pids() if read_session_id(pid) == session]


class HungOperation:
    """The processes of an operation that survived SIGKILL."""

    def __init__(self, operation: str, pids: Sequence[int], process: subprocess.Popen[bytes] | None = None) -> None:
        """Start tracking the processes.

        Args:
            operation: "start", "stop" or "status".
            pids: The surviving processes.
            process: The script itself, to be reaped when it exits. None if a previous daemon started it.
        """
        self.operation = operation
        self._process = process
        self._pidfds: dict[int, int] = {}
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                self._pidfds[pid] = os.pidfd_open(pid)

    def poll_survivors(self) -> tuple[int, ...]:
        """Return the PIDs of the processes that have not exited yet."""
        for pid, fd in list(self._pidfds.items()):
            poll = select.poll()
            poll.register(fd, select.POLLIN)
            if poll.poll(0):
                os.close(self._pidfds.pop(pid))
        if self._process is not None:
            self._process.poll()  # reap after polling the pidfds, or an exit in between would leave a zombie
        return tuple(self._pidfds)
