"""Starts a program of ours from a process that must never wait for a disk.

posix_spawn(3) and subprocess use vfork(2): the caller stands still until the disk has given the program. Pulse has to
prolong leases in that time. fork(2) returns at once.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Mapping

EXIT_EXEC_FAILED = 127  # as a shell says it: exit status of what could not be run


def spawn(argv: list[str], env: Mapping[str, str]) -> int:
    """The new process's id. A program that cannot be run ends with NOT_RUN. Raises OSError where there is no room for
    another process.
    """
    pid = os.fork()
    if pid:
        return pid
    try:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # which Python ignores, and a program would inherit that
        signal.pthread_sigmask(signal.SIG_SETMASK, [])
        os.execve(argv[0], argv, env)
    finally:
        os._exit(EXIT_EXEC_FAILED)
