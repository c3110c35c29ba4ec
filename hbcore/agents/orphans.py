"""Track script processes that outlive their operation: orphans of a dead daemon, and processes that survive SIGKILL.

Each running script has a small file in the runtime directory, so that the next daemon can kill it. After `end`, only
the scripts that it returns as hung can still have an effect. A service with its own session is never touched.

`Hung` follows processes in uninterruptible sleep (proc(5), state D) through pidfds. While one of them lives, the
outcome of its operation is unknown.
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

KILL_TIMEOUT_S = 2.0  # for all of them: a killed process that does not end by then hangs in the kernel
_POLL_INTERVAL_S = 0.01


class Orphan(Struct, frozen=True):
    """`about`: as it was noted. `left`: numbers of its processes that SIGKILL did not end."""

    session: int
    labels: tuple[str, ...] = ()
    survivors: tuple[int, ...] = ()


def register(pid_dir: Path, pid: int, labels: Sequence[str] = ()) -> None:
    """A script began, as the leader of its own session. The file's first line tells it from a later process; the last
    one, where it runs, tells its children from those of a later one. `about`: what it belongs to, without NUL.
    """
    with contextlib.suppress(OSError):  # a full disk keeps no script from running
        (pid_dir / str(pid)).write_text("\n".join((_read_start_time(pid), "\0".join(labels), _read_cgroups(pid))))


def unregister(pid_dir: Path, pid: int) -> None:
    """It ended, or was ended."""
    with contextlib.suppress(OSError):
        (pid_dir / str(pid)).unlink()


def kill_all(pid_dir: Path, grace_s: float = 0.0) -> list[Orphan]:
    """Kill what is left of noted scripts, and wait until it is gone. The file of one that hangs stays.

    `grace_s`: seconds in which they may end by themselves, after a SIGTERM.
    """
    orphans = []
    grace_deadline = time.monotonic() + grace_s
    deadline = grace_deadline + KILL_TIMEOUT_S  # pulse vouches 5 s for a daemon that says nothing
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
    """What is left of it, None where there was nothing. Nobody gets the number of a session that still has members; but
    once it had none, its number may be that of another session, whose leader has ended, too. `where`: "" = not noted.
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
    """Numbers of all processes."""
    return [int(name) for name in os.listdir("/proc") if name.isdigit()]


def _read_stat(pid: int) -> list[str]:
    """The fields after the command's name (proc(5)), [] where it is gone or a zombie."""
    try:
        with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as file:
            fields = file.read().rpartition(")")[2].split()
    except OSError:
        return []
    return [] if fields[:1] == ["Z"] else fields


def is_uninterruptible(pid: int) -> bool:
    """In uninterruptible sleep, where no signal reaches it."""
    return _read_stat(pid)[:1] == ["D"]


def read_session_id(pid: int) -> int:
    """0 where it has ended."""
    fields = _read_stat(pid)
    return int(fields[3]) if fields else 0


def _read_cgroups(pid: int) -> str:
    """Its control groups (cgroups(7)) in one line, "" where it has ended. Unlike its environment they are told at once,
    also of a process that hangs.
    """
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/cgroup").read_text(errors="replace").strip().replace("\n", " ")
    return ""


def _read_start_time(pid: int) -> str:
    """Start time in clock ticks since boot."""
    fields = _read_stat(pid)
    return fields[19] if fields else ""


def list_session_pids(session: int) -> list[int]:
    """Numbers of the processes of that session that have not ended (a zombie has). A script's own process group is not
    enough: timeout(1), or a shell with job control, gives what it starts another one.
    """
    return [pid for pid in list_pids() if read_session_id(pid) == session]


class HungOperation:
    """`operation`: start | stop | status, what they were part of. `process`: the script itself, None where a former
    daemon ran it.
    """

    def __init__(self, operation: str, pids: Sequence[int], process: subprocess.Popen[bytes] | None = None) -> None:
        self.operation = operation
        self._process = process
        self._pidfds: dict[int, int] = {}
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                self._pidfds[pid] = os.pidfd_open(pid)

    def poll_survivors(self) -> tuple[int, ...]:
        """Numbers of those that have not ended yet."""
        for pid, fd in list(self._pidfds.items()):
            poll = select.poll()
            poll.register(fd, select.POLLIN)
            if poll.poll(0):
                os.close(self._pidfds.pop(pid))
        if self._process is not None:
            self._process.poll()  # reaped as soon as its pidfd says so, not before: it may end in between
        return tuple(self._pidfds)
