"""hbcore: the high-availability engine and everything it needs on a node."""

from __future__ import annotations

import os
import sys
from contextlib import suppress

__version__ = "0.1.0"


def python_argv(module: str, *arguments: str) -> list[str]:
    """The command line of every Python program of ours that another one of ours starts.

    -P (python(1)): with -m alone the current folder is searched first, and root would run what others put there.
    """
    return [sys.executable, "-P", "-m", module, *arguments]


def low_priority_argv(module: str, *arguments: str) -> list[str]:
    """The same for what can wait while the machine has other work, from its first import on."""
    return ["nice", "-n", "10", *python_argv(module, *arguments)]


def set_process_name(name: str) -> None:
    """What ps and pgrep show for this process, at most 15 letters (proc_pid_comm(5)); else it is "python"."""
    with suppress(OSError), open("/proc/self/comm", "w") as file:
        file.write(name)


def reopen_closed_streams() -> None:
    """Opens the standard streams that our caller closed, as some monitoring agents and start scripts do, to /dev/null:
    else the next file or socket of ours would get the free number, and what we print would go there.
    """
    for fd, name in enumerate(("stdin", "stdout", "stderr")):
        try:
            os.fstat(fd)
        except OSError:
            os.set_inheritable(os.open(os.devnull, os.O_RDWR), True)  # it gets the lowest free number: this one
        if getattr(sys, name) is None:
            setattr(sys, name, open(fd, "w" if fd else "r", closefd=False))  # noqa: SIM115 -- for good
