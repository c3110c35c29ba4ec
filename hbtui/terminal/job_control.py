"""Detect whether a shell can take over the terminal while the TUI is suspended, and define the restart with sudo."""

from __future__ import annotations

import os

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
