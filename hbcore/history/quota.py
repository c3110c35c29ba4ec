"""The disk quota that the status history and the engine recordings share.

Together they use at most half of the space that is available to them, because the services and the node's persistent
state are more important. The history takes priority over the recordings.
"""

from __future__ import annotations

import contextlib
import errno
import os
from pathlib import Path

HISTORY_DIR, RECORDINGS_DIR = "history", "recordings"  # subdirectories of the state directory
MAX_TOTAL_BYTES = 112 << 20  # history and recordings together
MAX_HISTORY_BYTES = 50 << 20
MIN_FREE_BYTES = 256 << 10  # below this, neither write nor prune: another process would take the freed space


def get_quota_bytes(state_dir: Path, subdirectory: str) -> int:
    """Return how many bytes `subdirectory`, which is HISTORY_DIR or RECORDINGS_DIR, may use now.

    Raises:
        OSError: The disk cannot be queried, or has less than MIN_FREE_BYTES free (ENOSPC).
    """
    disk = os.statvfs(state_dir)
    free = disk.f_bavail * disk.f_frsize
    if free < MIN_FREE_BYTES:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(state_dir))
    return split_quota(free, *(_directory_size(state_dir / name) for name in (HISTORY_DIR, RECORDINGS_DIR)))[
        subdirectory
    ]


def split_quota(free: int, history: int, recordings: int) -> dict[str, int]:
    """Divide the disk quota between the history and the recordings, and return the bytes by subdirectory name.

    Args:
        free: The free space on the disk, in bytes.
        history: The current size of the history, in bytes.
        recordings: The current size of the recordings, in bytes.
    """
    total = min(MAX_TOTAL_BYTES, (free + history + recordings) // 2)
    history_quota = min(MAX_HISTORY_BYTES, total)
    return {HISTORY_DIR: history_quota, RECORDINGS_DIR: total - min(history, history_quota)}


def _directory_size(directory: Path) -> int:
    size = 0
    for entry in os.scandir(directory) if directory.is_dir() else ():
        with contextlib.suppress(FileNotFoundError):  # another thread may be pruning this directory
            size += entry.stat().st_size
    return size
