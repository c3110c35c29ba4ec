"""Ends the program when its terminal is gone (a closed window, a killed tmux, a lost SSH session).

Owns that one watch. Invariant: after the terminal is gone the process lives for GRACE_S at most. Textual alone goes on:
its input thread spins on the closed terminal and its painting waits for a writer that has died.
Must not know the app.
"""

from __future__ import annotations

import os
import select
import threading
import time

GRACE_S = 2.0  # SIGHUP ends the app in order, in the common case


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
    os._exit(129)  # as a shell reports a program that SIGHUP ended
