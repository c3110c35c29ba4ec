"""Find the sbd daemon, which resets this machine when `fence_sbd` tells it to (sbd(8))."""

from __future__ import annotations

from hbcore.host.procfs import ROOT, list_processes, read_text

MAIN_PROCESS_TITLE = "sbd: inquisitor"


class SbdProcess:
    """The main process of sbd. The process table is searched only while that process is not known."""

    def __init__(self) -> None:
        self._pid = 0

    def is_running(self) -> bool:
        if not _is_main_process(self._pid):
            candidates = (pid for pid, name in list_processes() if name == "sbd")
            self._pid = next(filter(_is_main_process, candidates), 0)
        return self._pid > 0


def _is_main_process(pid: int) -> bool:
    return read_text(ROOT / f"proc/{pid}/cmdline", len(MAIN_PROCESS_TITLE)) == MAIN_PROCESS_TITLE
