"""Find the sbd daemon, which resets this machine when `fence_sbd` tells it to (sbd(8))."""

from __future__ import annotations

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
        if not _is_main_process(self._pid):
            if self._pid:
                self._restart_deadline = time.monotonic() + RESTART_S
            candidates = (pid for pid, name in list_processes() if name == "sbd")
            self._pid = next(filter(_is_main_process, candidates), 0)
        return self._pid > 0 or time.monotonic() < self._restart_deadline


def _is_main_process(pid: int) -> bool:
    return read_text(ROOT / f"proc/{pid}/cmdline", len(MAIN_PROCESS_TITLE)) == MAIN_PROCESS_TITLE
