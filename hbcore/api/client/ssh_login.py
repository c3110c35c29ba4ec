"""Log in with a password or a passphrase, by letting the ssh program ask on the terminal.

ssh then stays in the background as a shared connection (ControlMaster), and all later connections of this process to
that host go through it. So the user is asked once for each host, although a task needs several connections, and the
secret never passes through this process.

The shared connections end when the process exits. If it is killed, they end after `IDLE_TIMEOUT_S`.
"""

from __future__ import annotations

import atexit
import contextlib
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Sequence
from pathlib import Path

from msgspec.structs import replace

from hbcore.api.client.target import ConnectionTarget
from hbcore.messages import format_message

IDLE_TIMEOUT_S = 120  # bridges the pause between two connections, such as a question to the user
_EXIT_TIMEOUT_S = 1.0

# Calls its argument while the terminal is free for a prompt, and returns the result, or False if it cannot.
TerminalLender = Callable[[Callable[[], bool]], bool]


def _lend_plain_terminal(use: Callable[[], bool]) -> bool:
    return sys.stdin.isatty() and sys.stderr.isatty() and use()


class SharedConnections:
    """The connections that the user has opened by answering ssh's prompts.

    Attributes:
        lend_terminal: A program that takes over the screen replaces this. It may be called in any thread.
    """

    def __init__(self) -> None:
        self.lend_terminal: TerminalLender = _lend_plain_terminal
        self._sockets: dict[ConnectionTarget, Path] = {}
        self._prompt_lock = threading.Lock()  # two prompts would compete for the user's keys

    def find_socket(self, target: ConnectionTarget) -> Path | None:
        """Return the control socket of a working shared connection to `target`, or None."""
        path = self._sockets.get(replace(target, sudo=False))
        if path is None:
            return None
        with socket.socket(socket.AF_UNIX) as probe:
            return path if probe.connect_ex(os.fspath(path)) == 0 else None

    def log_in(self, target: ConnectionTarget, ssh_argv: Sequence[str]) -> bool:
        """Open a shared connection, and return whether that worked. This blocks until the user has answered.

        `ssh_argv` is the program with its options, but without the host.
        """
        return self.lend_terminal(lambda: self._start_master(target, ssh_argv))

    def _start_master(self, target: ConnectionTarget, ssh_argv: Sequence[str]) -> bool:
        with self._prompt_lock:
            if self.find_socket(target) is not None:
                return True
            path = Path(tempfile.mkdtemp(prefix="hbtui-ssh-"), "s")  # private, because the socket grants the login
            atexit.register(_stop_master, path)
            print(format_message("ssh-logging-in", host=target), file=sys.stderr, flush=True)
            master = ["-f", "-N", "-M", "-S", escape_tokens(path), "-o", f"ControlPersist={IDLE_TIMEOUT_S}"]
            argv = [*ssh_argv, *master, "--", target.host]
            # ssh reads answers from /dev/tty. With -f, it exits once it has logged in and the socket exists.
            if subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=False).returncode != 0:
                return False
            self._sockets[replace(target, sudo=False)] = path
            return True


SHARED_CONNECTIONS = SharedConnections()


def escape_tokens(path: Path) -> str:
    """Return a path in a form in which ssh expands no %-token."""
    return os.fspath(path).replace("%", "%%")


def _stop_master(path: Path) -> None:
    if path.exists():
        with contextlib.suppress(OSError, subprocess.TimeoutExpired):
            argv = ["ssh", "-F", "none", "-S", escape_tokens(path), "-O", "exit", "unused"]
            subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=_EXIT_TIMEOUT_S, check=False)
    shutil.rmtree(path.parent, ignore_errors=True)
