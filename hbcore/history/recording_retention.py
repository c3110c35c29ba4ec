"""The folder of a node's recordings: their names, and which of them are kept.

Owns both. Each file has five minutes. Kept are those of the last hour, and beyond that, as far as there is room, those
within five minutes of an incident. Must not know what is in them.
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
INCIDENT_MARGIN_S = 300.0  # before an incident, and after it
RETENTION_S = 3600.0
_TIMESTAMP_FORMAT = "%Y%m%dT%H%M%SZ"
_SUFFIX, _INCIDENT_SUFFIX = ".gz", ".incident"  # the latter an empty file beside it


class RecordingFile(Struct, frozen=True):
    """Times: unix seconds. `incident`: one is in it, or near."""

    path: Path
    started_at: float
    ended_at: float
    size: int
    incident: bool = False


def list_recordings(directory: Path) -> list[RecordingFile]:
    """The oldest first. Raises PermissionError."""
    recordings = []
    for path in directory.glob(f"*{_SUFFIX}") if directory.is_dir() else ():
        with contextlib.suppress(ValueError, FileNotFoundError):
            started_at = calendar.timegm(time.strptime(path.name.removesuffix(_SUFFIX), _TIMESTAMP_FORMAT))
            info = path.stat()
            has_incident = path.with_suffix(_INCIDENT_SUFFIX).exists()
            recordings.append(RecordingFile(path, started_at, info.st_mtime, info.st_size, has_incident))
    return sorted(recordings, key=lambda recording: recording.started_at)


def prune(directory: Path, now: float) -> None:
    """Make room for a new file. Raises OSError, also where there is none."""
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    for recording in select_for_deletion(
        list_recordings(directory), now, get_quota_bytes(directory.parent, directory.name)
    ):
        with contextlib.suppress(OSError):
            recording.path.unlink()
            recording.path.with_suffix(_INCIDENT_SUFFIX).unlink(missing_ok=True)


def select_for_deletion(recordings: Sequence[RecordingFile], now: float, quota_bytes: int) -> list[RecordingFile]:
    """Those whose time is over; and then the oldest, until the rest has room."""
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
    """A new file, and its descriptor. Raises OSError."""
    while True:
        path = directory / (time.strftime(_TIMESTAMP_FORMAT, time.gmtime(now)) + _SUFFIX)
        try:
            return path, os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_APPEND | os.O_CLOEXEC, 0o600)
        except FileExistsError:  # two daemons in one second
            now += 1


def mark_incident(path: Path) -> None:
    """It outlives the hour. Raises OSError."""
    path.with_suffix(_INCIDENT_SUFFIX).touch(0o600)
