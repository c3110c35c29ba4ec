"""Name, list and prune a node's recording files.

Each file covers up to five minutes. The files of the last hour are kept, and so are older ones within five minutes of
an incident, as far as the disk quota allows.
"""

from __future__ import annotations

import calendar
import contextlib
import os
import time
from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct

from hbcore.history.quota import get_quota_bytes

FILE_DURATION_S = 300.0
INCIDENT_MARGIN_S = 300.0  # before and after an incident
RETENTION_S = 3600.0
_TIMESTAMP_FORMAT = "%Y%m%dT%H%M%SZ"
_SUFFIX, _INCIDENT_SUFFIX = ".gz", ".incident"  # the incident marker is an empty file next to the recording


class RecordingFile(Struct, frozen=True):
    """One recording on disk.

    Attributes:
        started_at: Unix time in seconds, from the file name.
        ended_at: Unix time in seconds of the last write.
        size: The file size in bytes.
        incident: The file contains an incident or is close to one.
    """

    path: Path
    started_at: float
    ended_at: float
    size: int
    incident: bool = False


def list_recordings(directory: Path) -> list[RecordingFile]:
    """Return the recordings in `directory`, oldest first.

    Raises:
        PermissionError: The caller may not access the files.
    """
    recordings = []
    for path in directory.glob(f"*{_SUFFIX}") if directory.is_dir() else ():
        with contextlib.suppress(ValueError, FileNotFoundError):
            started_at = calendar.timegm(time.strptime(path.name.removesuffix(_SUFFIX), _TIMESTAMP_FORMAT))
            info = path.stat()
            has_incident = path.with_suffix(_INCIDENT_SUFFIX).exists()
            recordings.append(RecordingFile(path, started_at, info.st_mtime, info.st_size, has_incident))
    return sorted(recordings, key=lambda recording: recording.started_at)


def prune(directory: Path, now: float) -> None:
    """Create `directory` if necessary, and delete the recordings that have expired or exceed the quota.

    `now` is a Unix time in seconds.

    Raises:
        OSError: The directory is inaccessible, or the disk is full.
    """
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    for recording in select_for_deletion(
        list_recordings(directory), now, get_quota_bytes(directory.parent, directory.name)
    ):
        delete(recording.path)


def delete(path: Path) -> None:
    """Delete a recording and its incident marker. Errors are ignored."""
    with contextlib.suppress(OSError):
        path.unlink()
        path.with_suffix(_INCIDENT_SUFFIX).unlink(missing_ok=True)


def select_for_deletion(recordings: Sequence[RecordingFile], now: float, quota_bytes: int) -> list[RecordingFile]:
    """Return the expired recordings, plus the oldest others until the rest fit in `quota_bytes`.

    `recordings` must be sorted oldest first, and `now` is a Unix time. Incident recordings do not expire.
    """
    selected = [
        recording for recording in recordings if not recording.incident and now - recording.ended_at > RETENTION_S
    ]
    size = sum(recording.size for recording in recordings if recording not in selected)
    for recording in recordings:
        if size <= quota_bytes:
            break
        if recording not in selected:
            selected.append(recording)
            size -= recording.size
    return selected


def create_file(directory: Path, now: float) -> tuple[Path, int]:
    """Create a recording file named after the Unix time `now`, and return its path and descriptor.

    Raises:
        OSError: The file could not be created.
    """
    while True:
        path = directory / (time.strftime(_TIMESTAMP_FORMAT, time.gmtime(now)) + _SUFFIX)
        try:
            return path, os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_APPEND | os.O_CLOEXEC, 0o600)
        except FileExistsError:  # another file was started within the same second
            now += 1


def mark_incident(path: Path) -> None:
    """Mark a recording so that it is kept beyond RETENTION_S.

    Raises:
        OSError: The marker file could not be created.
    """
    path.with_suffix(_INCIDENT_SUFFIX).touch(0o600)
