"""Suspend the TUI if a shell can take over the terminal, and define the restart with sudo."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Iterator

RESTART_WITH_SUDO = 125  # the app's exit status that makes the hbtui command run itself again through sudo


def can_suspend() -> bool:
    """True if an ancestor in this session, but in another process group, can resume this process.

    Without one (`tmux new hbtui`, `ssh -t HOST hbtui`), a process that stops itself is never continued. See
    credentials(7) on orphaned process groups.
    """
    parent = os.getppid()
    while parent > 1:
        try:
            if os.getsid(parent) != os.getsid(0):
                return False
            if os.getpgid(parent) != os.getpgrp():
                return True
            # The parent is sudo or a script. Only this case needs /proc, which macOS lacks.
            with open(f"/proc/{parent}/stat", encoding="ascii", errors="replace") as stat:
                parent = int(stat.read().rpartition(")")[2].split()[1])
        except OSError:
            return False
    return False


def stop_until_foreground() -> None:
    """Stop this process group, and return when the shell has continued it in the foreground. After `bg`, stop again.

    The whole job stops, as with the terminal's suspend key. If only this process stopped, a parent such as make would
    keep waiting for it, and the shell would never take over. The SIGCONT handler is not called.
    """
    handler = signal.signal(signal.SIGCONT, signal.SIG_DFL)
    try:
        os.killpg(os.getpgrp(), signal.SIGSTOP)
        with contextlib.suppress(OSError):  # the terminal is gone
            while os.tcgetpgrp(0) != os.getpgrp():
                os.killpg(os.getpgrp(), signal.SIGSTOP)
    finally:
        signal.signal(signal.SIGCONT, handler)


@contextlib.contextmanager
def leave_keys_to_child() -> Iterator[None]:
    """Make the interrupt and quit keys end only a child process that uses the terminal, and disable Ctrl+Z.

    A child inherits an ignored signal, but not a handler. If Ctrl+Z stopped it, this process would wait for it forever.
    """
    on_interrupt = signal.signal(signal.SIGINT, lambda *_: None)
    on_quit = signal.signal(signal.SIGQUIT, lambda *_: None)
    on_stop = signal.signal(signal.SIGTSTP, signal.SIG_IGN)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, on_interrupt)
        signal.signal(signal.SIGQUIT, on_quit)
        signal.signal(signal.SIGTSTP, on_stop)
