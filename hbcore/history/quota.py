"""How much of the disk a node's past may take: its history for people, and its recordings for `hbctl replay`.

Owns the bound for both together. Invariant: together they leave free at least as much as they have, since the services
and what the node has to remember need the disk more; and history comes first. Must not know what is in the files.
"""

from __future__ import annotations

import contextlib
import errno
import os
from pathlib import Path

HISTORY_DIR, RECORDINGS_DIR = "history", "recordings"  # folders in the state folder
MAX_TOTAL_BYTES = 112 << 20  # bytes of both
MAX_HISTORY_BYTES = 50 << 20
MIN_FREE_BYTES = 256 << 10  # with less nothing is written, nor deleted for it: somebody else would take that room


def get_quota_bytes(state_dir: Path, subdirectory: str) -> int:
    """Bytes that the files of `folder` may have now. Raises OSError, also for a disk that is full."""
    disk = os.statvfs(state_dir)
    free = disk.f_bavail * disk.f_frsize
    if free < MIN_FREE_BYTES:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(state_dir))
    return split_quota(free, *(_directory_size(state_dir / name) for name in (HISTORY_DIR, RECORDINGS_DIR)))[
        subdirectory
    ]


def split_quota(free: int, history: int, recordings: int) -> dict[str, int]:
    """By folder, how many bytes it may have. `history`, `recordings`: how many they have now."""
    total = min(MAX_TOTAL_BYTES, (free + history + recordings) // 2)
    history_quota = min(MAX_HISTORY_BYTES, total)
    return {HISTORY_DIR: history_quota, RECORDINGS_DIR: total - min(history, history_quota)}


def _directory_size(directory: Path) -> int:
    size = 0
    for entry in os.scandir(directory) if directory.is_dir() else ():
        with contextlib.suppress(FileNotFoundError):  # each folder has a thread that throws files away
            size += entry.stat().st_size
    return size
