"""How much of the disk a node's past may take: its history for people, and its recordings for `hbctl replay`.

Owns the bound for both together. Invariant: together they leave free at least as much as they have, since the services
and what the node has to remember need the disk more; and history comes first. Must not know what is in the files.
"""

from __future__ import annotations

import contextlib
import errno
import os
from pathlib import Path

HISTORY, RECORDINGS = "history", "recordings"  # folders in the state folder
MOST = 112 << 20  # bytes of both
MOST_HISTORY = 50 << 20
LEAST_FREE = 256 << 10  # with less nothing is written, nor deleted for it: somebody else would take that room


def room(state: Path, folder: str) -> int:
    """Bytes that the files of `folder` may have now. Raises OSError, also for a disk that is full."""
    disk = os.statvfs(state)
    free = disk.f_bavail * disk.f_frsize
    if free < LEAST_FREE:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(state))
    return shares(free, *(_size(state / name) for name in (HISTORY, RECORDINGS)))[folder]


def shares(free: int, history: int, recordings: int) -> dict[str, int]:
    """By folder, how many bytes it may have. `history`, `recordings`: how many they have now."""
    both = min(MOST, (free + history + recordings) // 2)
    first = min(MOST_HISTORY, both)
    return {HISTORY: first, RECORDINGS: both - min(history, first)}


def _size(folder: Path) -> int:
    size = 0
    for entry in os.scandir(folder) if folder.is_dir() else ():
        with contextlib.suppress(FileNotFoundError):  # each folder has a thread that throws files away
            size += entry.stat().st_size
    return size
