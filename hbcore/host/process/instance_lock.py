"""One hbcored for a runtime directory: a second one would beat in the same name, and hold nothing.

Owns RUNTIME/hbcored.lock. Invariant: it is locked as long as pulse or the daemon lives, for both have the descriptor,
also where one turns into the other; the file names the one that is pulse. No script ever gets it. Must not know why.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import signal
import time
from pathlib import Path

LOCK_FILE = "hbcored.lock"
ACQUIRE_TIMEOUT_S = 5.0  # where pulse has just died, its daemon needs a moment to take its place
_RETRY_INTERVAL_S = 0.1
UNKNOWN_PID = -1


def acquire(directory: Path) -> int:
    """0: it is ours, for as long as this process and its daemon live. Else the number of the process that is pulse, or
    UNKNOWN.

    Raises OSError. Blocks for WAIT_S where the one that is named is dead and the lock is held all the same.
    """
    deadline = time.monotonic() + ACQUIRE_TIMEOUT_S
    while True:
        fd = os.open(directory / LOCK_FILE, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            pid = _read_pid(fd)
            os.close(fd)
            if _is_hbcored_running(pid) or time.monotonic() > deadline:
                return pid or UNKNOWN_PID
            time.sleep(_RETRY_INTERVAL_S)
            continue
        os.set_inheritable(fd, True)  # and stays open: the only child that gets it is the daemon
        with contextlib.suppress(OSError):  # a full disk keeps no service down
            _write_pid(fd)
        return 0


def find_holder(directory: Path) -> int:
    """The number of the process that is pulse, 0 where none is. Where nobody holds the lock the file is left over, and
    the number in it may be anybody's. Raises PermissionError.
    """
    try:
        fd = os.open(directory / LOCK_FILE, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC)
    except PermissionError:
        raise
    except OSError:
        return 0
    try:
        fcntl.flock(fd, fcntl.LOCK_SH | fcntl.LOCK_NB)
        return 0
    except BlockingIOError:
        pid = _read_pid(fd)
        return pid if _is_hbcored_running(pid) else 0
    finally:
        os.close(fd)


def signal_holder(directory: Path, signum: signal.Signals) -> int:
    """The number of the process that got it, 0 where none is pulse. Raises PermissionError."""
    pid = find_holder(directory)
    if pid:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signum)
    return pid


def update_pid(directory: Path) -> None:
    """The lock came with us, from the daemon that we were. A full disk is no reason not to go on."""
    with contextlib.suppress(OSError):
        fd = os.open(directory / LOCK_FILE, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
        _write_pid(fd)
        os.close(fd)


def _write_pid(fd: int) -> None:
    os.pwrite(fd, f"{os.getpid():<10}\n".encode(), 0)  # always as long, so that it is never half there


def _read_pid(fd: int) -> int:
    text = os.pread(fd, 20, 0).split(b"\n")[0].strip()
    return int(text) if text.isdigit() else 0


def _is_hbcored_running(pid: int) -> bool:
    if not pid:
        return False
    try:
        return b"hbcored" in Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return False
