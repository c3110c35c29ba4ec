"""Exit within `GRACE_S` when the terminal disappears (closed window, killed tmux, lost SSH session).

Textual would keep running: its input thread spins on the closed terminal, and its output waits for a writer thread that
has died.
"""

from __future__ import annotations

import os
import select
import threading
import time

GRACE_S = 2.0  # time for the orderly shutdown that SIGHUP normally triggers


def start_watcher(fd: int) -> None:
    """Start a daemon thread that ends the process once `fd` has hung up."""
    if hasattr(select, "poll"):  # missing in some macOS builds of Python
        threading.Thread(target=_exit_after_hangup, args=(fd,), name="hangup", daemon=True).start()


def _exit_after_hangup(fd: int) -> None:
    poll = select.poll()
    poll.register(fd, 0)  # hang-up and error are always reported
    if any(events & select.POLLNVAL for _, events in poll.poll()):
        return  # macOS cannot poll terminal devices; SIGHUP still ends the program
    time.sleep(GRACE_S)
    os._exit(129)  # 128 + SIGHUP, as a shell would report it
