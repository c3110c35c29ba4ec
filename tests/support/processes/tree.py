"""Inspect process trees through /proc."""

from __future__ import annotations

from pathlib import Path


def children_of(pid: int) -> set[int]:
    """All descendants of `pid`."""
    found: set[int] = set()
    waiting = [pid]
    while waiting:
        try:
            tasks = Path(f"/proc/{waiting.pop()}/task").glob("*/children")
            new = {int(child) for path in tasks for child in path.read_text().split()}
        except OSError:
            continue
        waiting += new - found
        found |= new
    return found


def alive(pids: set[int]) -> set[int]:
    """Those that still run; one that only waits to be reaped has no command line any more."""

    def runs(pid: int) -> bool:
        try:
            return bool(Path(f"/proc/{pid}/cmdline").read_bytes())
        except OSError:  # it may end between open and read
            return False

    return {pid for pid in pids if runs(pid)}
