"""Allow only one hbcored per runtime directory, by locking RUNTIME/hbcored.lock.

A second instance would send heartbeats under the same node name without holding any resources. Pulse and the daemon
share the descriptor, so the lock is held while either is alive, even when the daemon takes pulse's place. Scripts never
inherit it. The file contains pulse's PID.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import signal
import time
from pathlib import Path

from hbcore.paths import LOCK_FILE

ACQUIRE_TIMEOUT_S = 5.0  # if pulse has just died, its daemon needs a moment to replace it
_RETRY_INTERVAL_S = 0.1
UNKNOWN_PID = -1
# Set by a daemon that replaces its dead pulse. Holds the descriptor from `hbcore.ipc.protocol.write_hello_memfd`.
RESUME_ENV_VAR = "HBCORE_RESUME"
# Set by a pulse that starts its successor. Holds the descriptor of the successor's socket to that pulse.
SUCCESSOR_FD_ENV = "HBCORE_SUCCESSOR"
PLAIN_RELOAD_ENV = "HBCORE_PLAIN_RELOAD"  # "1" in a successor that is no part of a restart of the systemd unit


def acquire(directory: Path) -> int:
    """Take the lock, and keep it for the lifetime of this process and its daemon.

    Blocks for up to ACQUIRE_TIMEOUT_S if the lock is held but the process named in the file is dead.

    Returns:
        0 on success. Otherwise the PID in the lock file, or UNKNOWN_PID if it contains none.

    Raises:
        OSError: The file cannot be opened or locked.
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
        os.set_inheritable(fd, True)  # stays open; the daemon is the only child that inherits it
        with contextlib.suppress(OSError):  # a full disk must not prevent the start
            _write_pid(fd)
        return 0


def find_holder(directory: Path) -> int:
    """Return pulse's PID, or 0 if pulse is not running.

    The PID in an unlocked file is ignored, because it may have been reused.

    Raises:
        PermissionError: The caller may not read the lock file.
    """
    pid = _read_holder(directory)
    return pid if pid and _is_hbcored_running(pid) else 0


def is_held(directory: Path) -> bool:
    """True if any process holds the lock. Unlike `find_holder`, this includes the moment in which pulse is replaced.

    Raises:
        PermissionError: The caller may not read the lock file.
    """
    return _read_holder(directory) is not None


def signal_holder(directory: Path, signum: signal.Signals) -> int:
    """Send a signal to pulse and return its PID, or 0 if it is not running.

    Raises:
        PermissionError: The caller may not read the lock file or signal pulse.
    """
    pid = find_holder(directory)
    if pid:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signum)
    return pid


def update_pid(directory: Path) -> None:
    """Write this process's PID to the lock file after it has replaced pulse. Errors such as a full disk are ignored."""
    with contextlib.suppress(OSError):
        fd = os.open(directory / LOCK_FILE, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
        _write_pid(fd)
        os.close(fd)


def _read_holder(directory: Path) -> int | None:
    """Return the PID in the lock file, 0 if it contains none, or None if the file is not locked."""
    try:
        fd = os.open(directory / LOCK_FILE, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC)
    except PermissionError:
        raise
    except OSError:
        return None
    try:
        fcntl.flock(fd, fcntl.LOCK_SH | fcntl.LOCK_NB)
        return None
    except BlockingIOError:
        return _read_pid(fd)
    finally:
        os.close(fd)


def _write_pid(fd: int) -> None:
    os.pwrite(fd, f"{os.getpid():<10}\n".encode(), 0)  # fixed width, so that one write replaces the whole PID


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
