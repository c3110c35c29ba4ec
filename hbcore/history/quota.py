"""The disk quota that the segments of the history, its archives and the engine recordings share.

Together they use at most half of the space that is available to them, because the services and the node's persistent
state are more important. The archives take priority over the segments, and those over the recordings.
"""

from __future__ import annotations

import contextlib
import errno
import os
from collections.abc import Mapping
from pathlib import Path

# Subdirectories of the state directory. Those of the archives are named by `ArchiveName`.
HISTORY_DIR, EVENTS_DIR, OUTAGES_DIR, RECORDINGS_DIR = "history", "events", "outages", "recordings"
MAX_TOTAL_BYTES = 144 << 20  # all four together
MAX_HISTORY_BYTES = 50 << 20
MAX_ARCHIVE_BYTES = 16 << 20  # of each; about 55,000 events
MIN_FREE_BYTES = 256 << 10  # below this, neither write nor prune: another process would take the freed space


def get_quota_bytes(state_dir: Path, subdirectory: str) -> int:
    """Return how many bytes one of the four subdirectories may use now.

    Raises:
        OSError: The disk cannot be queried, or has less than MIN_FREE_BYTES free (ENOSPC).
    """
    disk = os.statvfs(state_dir)
    free = disk.f_bavail * disk.f_frsize
    if free < MIN_FREE_BYTES:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(state_dir))
    names = (HISTORY_DIR, EVENTS_DIR, OUTAGES_DIR, RECORDINGS_DIR)
    return split_quota(free, {name: _directory_size(state_dir / name) for name in names})[subdirectory]


def split_quota(free: int, sizes: Mapping[str, int]) -> dict[str, int]:
    """Divide the disk quota, and return the bytes by subdirectory name.

    Args:
        free: The free space on the disk, in bytes.
        sizes: The current size of each subdirectory, in bytes.
    """
    total = min(MAX_TOTAL_BYTES, (free + sum(sizes.values())) // 2)
    archive_quota = min(MAX_ARCHIVE_BYTES, total // 4)  # on a small disk, half is left for the segments
    # An archive exceeds its quota while the segments of its files exist. Its whole size counts, so that those go.
    rest = max(0, total - sizes[EVENTS_DIR] - sizes[OUTAGES_DIR])
    history_quota = min(MAX_HISTORY_BYTES, rest)
    return {
        EVENTS_DIR: archive_quota,
        OUTAGES_DIR: archive_quota,
        HISTORY_DIR: history_quota,
        RECORDINGS_DIR: rest - min(sizes[HISTORY_DIR], history_quota),
    }


def _directory_size(directory: Path) -> int:
    size = 0
    for entry in os.scandir(directory) if directory.is_dir() else ():
        with contextlib.suppress(FileNotFoundError):  # another thread may be pruning this directory
            size += entry.stat().st_size
    return size
