"""Inspect process trees through /proc."""

from __future__ import annotations

from pathlib import Path


def descendant_pids(pid: int) -> set[int]:
    """Return the PIDs of all descendants of a process."""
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
    """Return the PIDs that are still running. Zombies are excluded, because their command line is empty."""

    def is_running(pid: int) -> bool:
        try:
            return bool(Path(f"/proc/{pid}/cmdline").read_bytes())
        except OSError:  # the process may exit between open and read
            return False

    return {pid for pid in pids if is_running(pid)}
