"""Whether a shell can take the terminal back while the window is suspended.

Must not know the window.
"""

from __future__ import annotations

import os


def can_suspend() -> bool:
    """Whether a program of this terminal's session waits for this one. Where none does (tmux new hbtui, ssh -t HOST
    hbtui) a process that stops itself is never continued: credentials(7), orphaned process groups.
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
