"""Inspect process trees through /proc."""

from __future__ import annotations

from pathlib import Path


def descendant_pids(pid: int) -> set[int]:
    """All descendants of `pid`."""
    descendants: set[int] = set()
    pending = [pid]
    while pending:
        try:
            tasks = Path(f"/proc/{pending.pop()}/task").glob("*/children")
            children = {int(child) for path in tasks for child in path.read_text().split()}
        except OSError:
            continue
        pending += children - descendants
        descendants |= children
    return descendants


def running_pids(pids: set[int]) -> set[int]:
    """Those that still run; one that only waits to be reaped has no command line any more."""

    def is_running(pid: int) -> bool:
        try:
            return bool(Path(f"/proc/{pid}/cmdline").read_bytes())
        except OSError:  # it may end between open and read
            return False

    return {pid for pid in pids if is_running(pid)}
