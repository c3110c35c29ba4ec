"""Find the sbd daemon, which resets this machine when `fence_sbd` tells it to (sbd(8))."""

from __future__ import annotations

import os
import time

from hbcore.host.procfs import ROOT, list_processes, read_text

MAIN_PROCESS_TITLE = "sbd: inquisitor"
RESTART_S = 4.0  # shorter than the interval of the host poll, so that the next poll reports a lasting absence


class SbdProcess:
    """The main process of sbd. The process table is searched only while that process is not known."""

    def __init__(self) -> None:
        self._pid = 0
        self._restart_deadline = 0.0  # monotonic seconds

    def is_running(self) -> bool:
        """True if sbd runs, or has only just been found missing. Its restart must not move a database."""
        if not is_main_process(self._pid):
            if self._pid:
                self._restart_deadline = time.monotonic() + RESTART_S
            candidates = (pid for pid, name in list_processes() if name == "sbd")
            self._pid = next(filter(is_main_process, candidates), 0)
        return self._pid > 0 or time.monotonic() < self._restart_deadline


def is_main_process(pid: int) -> bool:
    """True for sbd's main process. Any user can choose a process's name and title, even for a setuid program."""
    process = ROOT / f"proc/{pid}"
    try:
        program = (process / "exe").readlink().name.removesuffix(" (deleted)")  # after an upgrade; proc_pid_exe(5)
        if program != "sbd" or process.stat().st_uid != os.geteuid():
            return False
    except OSError:
        return False
    return read_text(process / "cmdline", len(MAIN_PROCESS_TITLE)) == MAIN_PROCESS_TITLE
