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

from hbcore.history.quota import room

FILE_S = 300.0
AROUND_S = 300.0  # before an incident, and after it
LAST_S = 3600.0
_STAMP = "%Y%m%dT%H%M%SZ"
_END, _KEPT = ".gz", ".incident"  # the latter an empty file beside it


class Recording(Struct, frozen=True):
    """Times: unix seconds. `incident`: one is in it, or near."""

    path: Path
    begun: float
    ended: float
    size: int
    incident: bool = False


def listed(folder: Path) -> list[Recording]:
    """The oldest first. Raises PermissionError."""
    found = []
    for path in folder.glob(f"*{_END}") if folder.is_dir() else ():
        with contextlib.suppress(ValueError, FileNotFoundError):
            begun = calendar.timegm(time.strptime(path.name.removesuffix(_END), _STAMP))
            about = path.stat()
            kept = path.with_suffix(_KEPT).exists()
            found.append(Recording(path, begun, about.st_mtime, about.st_size, kept))
    return sorted(found, key=lambda one: one.begun)


def tidy(folder: Path, now: float) -> None:
    """Make room for a new file. Raises OSError, also where there is none."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    for old in dispensable(listed(folder), now, room(folder.parent, folder.name)):
        with contextlib.suppress(OSError):
            old.path.unlink()
            old.path.with_suffix(_KEPT).unlink(missing_ok=True)


def dispensable(found: Sequence[Recording], now: float, room: int) -> list[Recording]:
    """Those whose time is over; and then the oldest, until the rest has room."""
    gone = [one for one in found if not one.incident and now - one.ended > LAST_S]
    size = sum(one.size for one in found if one not in gone)
    for one in found:
        if size <= room:
            break
        if one not in gone:
            gone.append(one)
            size -= one.size
    return gone


def create(folder: Path, now: float) -> tuple[Path, int]:
    """A new file, and its descriptor. Raises OSError."""
    while True:
        path = folder / (time.strftime(_STAMP, time.gmtime(now)) + _END)
        try:
            return path, os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_APPEND | os.O_CLOEXEC, 0o600)
        except FileExistsError:  # two daemons in one second
            now += 1


def keep(path: Path) -> None:
    """It outlives the hour. Raises OSError."""
    path.with_suffix(_KEPT).touch(0o600)
