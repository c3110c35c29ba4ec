"""The hbcore cluster manager: the hbcored service, its helper processes and the hbctl command.

hbcored runs as two processes on each node. `pulse` exchanges heartbeats and renews leases, and `daemon` manages
resources and serves the API. Both are I/O loops around the pure logic in `engine`, and they communicate through `ipc`.
docs/internals/architecture.md describes all packages and their layers, and docs/glossary.md defines the project's
own terms, such as pulse, guard, gate and lease.

This module holds the version and the utilities for starting a process. Every process imports it, so it must stay small.
"""

from __future__ import annotations

import os
import sys
from contextlib import suppress

__version__ = "1.1.0rc1"

if sys.platform == "linux" and not (hasattr(os, "pidfd_open") and hasattr(os, "memfd_create")):
    from hbcore.portable_python import add_missing_calls

    add_missing_calls()


def python_argv(module: str, *arguments: str) -> list[str]:
    """Return the command line that runs `module` in a new Python process.

    Use this for every Python process that hbcore starts. Without -P, -m searches the current directory first
    (python(1)), so root could run code that another user has put there.
    """
    return [sys.executable, "-P", "-m", module, *arguments]


def set_process_name(name: str) -> None:
    """Set the name that ps and pgrep show instead of "python", up to 15 bytes (proc_pid_comm(5))."""
    with suppress(OSError), open("/proc/self/comm", "w") as file:
        file.write(name)


def reopen_closed_streams() -> None:
    """Connect any closed standard stream to /dev/null.

    Some monitoring agents and init scripts close these streams. The next file or socket to be opened would then get the
    free descriptor and receive this process's output.
    """
    for fd, name in enumerate(("stdin", "stdout", "stderr")):
        try:
            os.fstat(fd)
        except OSError:
            os.set_inheritable(os.open(os.devnull, os.O_RDWR), True)  # open() returns the lowest free descriptor: fd
        if getattr(sys, name) is None:
            # stays open until the process exits
            setattr(sys, name, open(fd, "w" if fd else "r", closefd=False))  # noqa: SIM115
