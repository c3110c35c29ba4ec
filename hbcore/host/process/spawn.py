"""Start a program from a process that must never wait for the disk.

posix_spawn(3) and subprocess use vfork(2), which suspends the caller until the program has been loaded. Pulse has to
renew leases during that time, so it uses fork(2), which returns immediately.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Mapping

EXIT_EXEC_FAILED = 127  # the shell's exit status for a command that was not found


def spawn(argv: list[str], env: Mapping[str, str]) -> int:
    """Fork, execute `argv` and return the child's PID. If exec fails, the child exits with EXIT_EXEC_FAILED.

    Raises:
        OSError: The process could not be created.
    """
    pid = os.fork()
    if pid:
        return pid
    try:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores SIGPIPE, and exec would preserve that
        signal.pthread_sigmask(signal.SIG_SETMASK, [])
        os.execve(argv[0], argv, env)
    finally:
        os._exit(EXIT_EXEC_FAILED)
