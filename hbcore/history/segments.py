"""List, read and prune the segments in STATE/history.

A segment is a file with one `HistoryRecord` per line, named by the Unix time of its creation in milliseconds. It starts
with a full status and is deleted as a whole. The node has watched the cluster from a segment's first record to its
last, and may not have between segments. All functions wait for the disk.
"""

from __future__ import annotations

import contextlib
import os
import time
from pathlib import Path

import msgspec

from hbcore.api.schema.events import ClusterEvent, HistorySegment, Period
from hbcore.history import records

RETENTION_S = 30 * 86400.0
SEGMENT_BYTES, SEGMENT_DURATION_S = 256 << 10, 86400.0  # limits of a segment; a large status raises the size limit
DISK_BLOCK_BYTES = 4096  # the minimum space that a file occupies
MAX_RECENT_EVENTS, MAX_RECENT_SEGMENTS = 500, 8  # limits for reloading events at startup


class SegmentFile(msgspec.Struct, frozen=True):
    """A segment on disk. It covers at most the time from `since` to `until`, when the next one was created."""

    path: Path
    size: int
    since: float
    until: float


def format_name(at: float) -> str:
    """Return the name of a file that begins at the Unix time `at`."""
    return f"{round(at * 1000):013d}"


def list_files(directory: Path) -> dict[str, int]:
    """Return the sizes of the files that are named by a time, oldest first."""
    sizes = {}
    for entry in os.scandir(directory) if directory.is_dir() else ():
        if entry.name.isdecimal():
            with contextlib.suppress(FileNotFoundError):  # during a hot restart, another daemon may be pruning
                sizes[entry.name] = entry.stat().st_size
    return dict(sorted(sizes.items()))


def list_segments(directory: Path) -> list[SegmentFile]:
    """Return the segments, oldest first."""
    sizes = list_files(directory)
    starts = [int(name) / 1000 for name in sizes]
    ends = [*starts[1:], max([time.time(), *starts])]
    return [
        SegmentFile(directory / name, size, since, until)
        for (name, size), since, until in zip(sizes.items(), starts, ends, strict=False)
    ]


def read_file(file: SegmentFile, node: str, *, is_open: bool = False) -> HistorySegment:
    """Return a segment of this or an earlier format, without the links to its neighbors.

    Raises:
        OSError: The file could not be read.
    """
    now = time.time()
    lines = file.path.read_bytes().split(b"\n")
    if is_open:
        del lines[-1]  # it may be half written
    intact, damaged = records.read_records(lines, Period(file.since, now if is_open else file.since))
    return HistorySegment(node=node, records=intact, damaged=damaged, now=now, is_open=is_open)


def read_segment(directory: Path, node: str, at: float, open_path: Path | None = None) -> HistorySegment:
    """Return the segment that covers the Unix time `at`, or else the nearest one. One of a newer format has no records.

    `open_path` is the segment that is being written, if any.

    Raises:
        OSError: The segment could not be read.
    """
    files = list_segments(directory)
    segment = HistorySegment(node=node, now=time.time())
    if not files:
        return segment
    at_ms = round(at * 1000, 0)  # stays a float, because the product may be infinite
    index = max((n for n, file in enumerate(files) if int(file.path.name) <= at_ms), default=0)
    if not records.is_newer_file(files[index].path):
        segment = read_file(files[index], node, is_open=files[index].path == open_path)
    return msgspec.structs.replace(
        segment,
        next_start=files[index + 1].since if index + 1 < len(files) else None,
        previous_start=files[index - 1].since if index else None,
    )


def read_recent_events(directory: Path) -> list[ClusterEvent]:
    """Read up to MAX_RECENT_EVENTS events from the newest segments, oldest first.

    Raises:
        OSError: A segment could not be read.
    """
    events: list[ClusterEvent] = []
    for file in list_segments(directory)[: -MAX_RECENT_SEGMENTS - 1 : -1]:
        lines = file.path.read_bytes().split(b"\n")
        intact, _ = records.read_records(lines, Period(file.since, file.until), lambda at, node: True)
        events = [*(record.event for record in intact if record.event is not None), *events]
        if len(events) >= MAX_RECENT_EVENTS:
            break
    return events[-MAX_RECENT_EVENTS:]


def is_readable(path: Path) -> bool:
    """True unless the file has a newer format, or cannot be read. What it holds is then unknown, so it is kept."""
    try:
        return not records.is_newer_file(path)
    except OSError:
        return False


def prune(closed: list[SegmentFile], now: float, quota_bytes: int) -> None:
    """Delete the oldest of the `closed` segments until the open one fits within `quota_bytes`.

    At most one segment per call is deleted because of its age, in case the clock is wrong. Files that are kept because
    they are unreadable do not count, or a downgrade could leave no room for any new history.

    Raises:
        OSError: A segment could not be deleted.
    """
    files = [file for file in closed if is_readable(file.path)]
    total = sum(max(file.size, DISK_BLOCK_BYTES) for file in files)
    for index, file in enumerate(files):
        if total <= quota_bytes - SEGMENT_BYTES and (index or now - file.until < RETENTION_S):
            break
        file.path.unlink(missing_ok=True)
        total -= max(file.size, DISK_BLOCK_BYTES)
