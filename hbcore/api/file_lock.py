"""Find out whether a service is running, from the flock(2) that it holds on a file."""

from __future__ import annotations

import fcntl
import os
from pathlib import Path

LOCK_TABLE = Path("/proc/locks")  # proc_locks(5)


def is_locked(path: Path) -> bool:
    """True if a process holds an exclusive lock on the file. Raises PermissionError if the caller may not read it."""
    try:
        with path.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except PermissionError:
        raise
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False


def is_known_locked(path: Path) -> bool:
    """Like `is_locked`, but use the kernel's lock table if the caller may not read the file.

    In a container, that table omits an inherited lock whose first owner has exited.
    """
    try:
        return is_locked(path)
    except PermissionError:
        pass
    try:
        info, table = path.stat(), LOCK_TABLE.read_text()
    except OSError:
        return False
    file_id = f"{os.major(info.st_dev):02x}:{os.minor(info.st_dev):02x}:{info.st_ino}"
    return any({"FLOCK", "WRITE", file_id} <= set(line.split()) for line in table.splitlines())
