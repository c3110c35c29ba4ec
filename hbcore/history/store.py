"""Store this node's status changes and the events of all nodes on disk, for 30 days.

The history is a series of segment files in STATE/history, with one `HistoryRecord` per line. Each segment starts with a
full status and is deleted as a whole. `hbcore.api.analysis.status_delta` defines what counts as a change. The node has
watched the cluster from a segment's first record to its last, and may not have between segments.

Only background threads wait for the disk. If a write fails, its records are lost and a new segment starts later. A
segment that was cut off by a power failure is readable up to the damage.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
import traceback
from collections import deque
from collections.abc import Callable, Iterator
from itertools import pairwise
from pathlib import Path

import msgspec

from hbcore.api.analysis import status_delta
from hbcore.api.errors import ControlError
from hbcore.api.schema.events import ClusterEvent, HistoryRecord, HistorySegment, StatusDelta
from hbcore.api.schema.status import ClusterStatus
from hbcore.history import quota
from hbcore.host.process import async_writer, threads

BOOT_MARKER_NAME = "history.boot"  # in the runtime directory, which is empty after a boot
RETENTION_S = 30 * 86400.0
SEGMENT_BYTES, SEGMENT_DURATION_S = 256 << 10, 86400.0  # limits of a segment; a large status raises the size limit
DISK_BLOCK_BYTES = 4096  # the minimum space that a file occupies
IDLE_SAMPLE_INTERVAL_S, ALARM_SAMPLE_INTERVAL_S = 30.0, 10.0  # when nothing has changed
MAX_SAMPLE_GAP_S = 2 * IDLE_SAMPLE_INTERVAL_S  # a longer one means that the machine was paused or suspended
MAX_PENDING_EVENTS = 1000
SETTLE_TIME_S = 3.0  # keep sampling this long after a change, to catch its consequences
WRITE_RETRY_DELAY_S = 60.0
SYNC_DELAY_S = 3.0  # after the last change, so that urgent writes get the disk first
READ_TIMEOUT_S = 5.0
MAX_RECENT_EVENTS, MAX_RECENT_SEGMENTS = 500, 8  # limits for reloading events at startup
_SNAPSHOT_MARKER = b'"snapshot":{'


class HistoryStore:
    """The writer and reader of one node's history. Each daemon has one instance.

    Attributes:
        node: The name of that node.
    """

    def __init__(self, node: str, state_dir: Path, runtime_dir: Path) -> None:
        self.node = node
        self._directory = state_dir / quota.HISTORY_DIR
        marker = runtime_dir / BOOT_MARKER_NAME
        self._booted = not marker.exists()
        with contextlib.suppress(OSError):
            marker.touch(0o600)
        self._writer = async_writer.AsyncWriter(self._write_line, self._on_lines_dropped)
        self._reader = threads.start_pool(1, "history")
        self._fd = -1
        self._status: ClusterStatus | None = None  # last recorded; None forces a new segment
        self._pending_events: deque[HistoryRecord] = deque(maxlen=MAX_PENDING_EVENTS)  # waiting for a segment
        self._generation = -1
        self._has_new_event = False  # since the last sample
        self._sampled_at = self._failed_at = self._segment_started_at = float("-inf")  # monotonic seconds
        self._changed_at = float("-inf")  # monotonic seconds
        self._write_failed = False  # records were lost, so later deltas would be invalid; set by the writer
        self._segment_bytes = self._max_segment_bytes = 0  # current size and limit of this segment
        self._unsynced = False

    def record_event(self, event: ClusterEvent) -> None:
        """Record an event from any node. It is held in memory while no segment is open."""
        self._has_new_event = True
        record = HistoryRecord(at=event.at, event=event)
        if self._status is None or self._write_failed:
            self._pending_events.append(record)
        else:
            self._append_record(record)

    def sample_status(self, generation: int, get_status: Callable[[], ClusterStatus]) -> None:
        """Record the status if it has changed. Call this once a second; it never raises.

        Args:
            generation: A number that changes with the cluster's state, such as `Engine.generation`. While it is
                unchanged and no event occurs, the status is sampled less often.
            get_status: Builds the current status.
        """
        try:
            self._sample_status(generation, get_status, time.monotonic())
        except Exception:  # a bug in the history must not stop the daemon
            traceback.print_exc()
            self._write_failed = True

    def _sample_status(self, generation: int, get_status: Callable[[], ClusterStatus], now: float) -> None:
        if self._write_failed:
            self._status = None
            self._failed_at = now
            self._write_failed = False
        alarmed = self._status is None or bool(self._status.alarms)
        idle = generation == self._generation and not self._has_new_event and now - self._changed_at > SETTLE_TIME_S
        if idle and now - self._sampled_at < (ALARM_SAMPLE_INTERVAL_S if alarmed else IDLE_SAMPLE_INTERVAL_S):
            if self._unsynced and now - self._sampled_at >= SYNC_DELAY_S:
                self._unsynced = False
                self._writer.put(b"")
            return
        self._sampled_at = now
        self._generation = generation
        self._has_new_event = False
        if now - self._failed_at < WRITE_RETRY_DELAY_S:
            return
        current = status_delta.stabilize(get_status(), self._status)
        if (
            self._status is None
            or current.at - self._status.at > MAX_SAMPLE_GAP_S
            or self._segment_bytes > self._max_segment_bytes
            or now - self._segment_started_at > SEGMENT_DURATION_S
        ):
            self._start_segment(current, now)
        else:
            try:
                delta = status_delta.compute_delta(self._status, current)
            except ValueError:
                self._start_segment(current, now)
            else:
                if delta is not None:
                    self._changed_at = now
                    self._append_record(HistoryRecord(at=current.at, changes=delta))
        self._status = current

    def _start_segment(self, status: ClusterStatus, now: float) -> None:
        if self._status is not None:  # an empty change marks how far the previous segment reaches
            was_watching = status.at - self._status.at <= MAX_SAMPLE_GAP_S
            self._append_record(HistoryRecord(at=status.at if was_watching else self._status.at, changes=StatusDelta()))
        self._segment_bytes = 0
        self._segment_started_at = now
        self._append_record(HistoryRecord(at=status.at, snapshot=status, booted=self._booted))
        self._max_segment_bytes = max(SEGMENT_BYTES, 3 * self._segment_bytes)
        self._booted = False
        while self._pending_events:
            self._append_record(self._pending_events.popleft())

    def _append_record(self, record: HistoryRecord) -> None:
        line = msgspec.json.encode(record) + b"\n"
        self._segment_bytes += len(line)
        self._unsynced = True
        self._writer.put(line)

    def _on_lines_dropped(self, count: int) -> bytes:
        """Note that a stalled disk caused lines to be dropped, and return a line to mark the gap.

        The line is not valid JSON, so readers stop there.
        """
        self._write_failed = True
        return b"lost\n"

    def flush(self, timeout_s: float) -> bool:
        """Wait up to `timeout_s` for the queued records to be written, and return True if they have been."""
        return self._writer.flush(timeout_s)

    def close(self, timeout_s: float) -> bool:
        """Wait up to `timeout_s` for reads in progress, and return True if they have finished."""
        return threads.wait_until_idle(self._reader, timeout_s)

    async def read(self, at: float) -> msgspec.Raw:
        """Return the encoded `HistorySegment` for the Unix time `at`.

        Raises:
            ControlError: With the code "history-unreadable", if reading fails or takes longer than READ_TIMEOUT_S.
        """
        try:
            async with asyncio.timeout(READ_TIMEOUT_S):
                return await asyncio.get_running_loop().run_in_executor(self._reader, self._flush_and_read, at)
        except (OSError, TimeoutError) as error:
            raise ControlError("history-unreadable", path=self._directory, reason=str(error) or "timeout") from None

    async def load_recent_events(self) -> list[ClusterEvent]:
        """Return the most recently recorded events, oldest first, or [] if they cannot be read."""
        try:
            async with asyncio.timeout(READ_TIMEOUT_S):
                return await asyncio.get_running_loop().run_in_executor(
                    self._reader, read_recent_events, self._directory
                )
        except (OSError, TimeoutError, msgspec.MsgspecError):
            return []

    # -- Called in background threads ----------------------------------------------------------------------------------

    def _write_line(self, line: bytes) -> None:
        """Append a line to the current history file, or start a new file if the line holds a complete status.

        An empty `line` only syncs the current file to disk.
        """
        try:
            if not line:
                if self._fd >= 0:
                    os.fdatasync(self._fd)
            elif _SNAPSHOT_MARKER in line[:64]:
                path = self._open_segment(time.time())
                try:
                    async_writer.write_all(self._fd, line)
                except OSError:
                    path.unlink(missing_ok=True)  # a segment is useless without its initial status
                    raise
            elif self._fd >= 0:
                async_writer.write_all(self._fd, line)
        except OSError:
            self._close_segment()
            self._write_failed = True

    def _open_segment(self, now: float) -> Path:
        self._close_segment()
        # A user who could open the state directory could hold its lock, and so block the writes of hbcored's state.
        self._directory.parent.mkdir(mode=0o750, parents=True, exist_ok=True)
        self._directory.mkdir(mode=0o750, exist_ok=True)
        _prune_segments(self._directory, now, quota.get_quota_bytes(self._directory.parent, quota.HISTORY_DIR))
        path = self._directory / f"{int(now * 1000):013d}"
        self._fd = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o640)
        return path

    def _close_segment(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1

    def _flush_and_read(self, at: float) -> msgspec.Raw:
        self._writer.flush(1.0)
        is_recording = self._fd >= 0 and self._status is not None and not self._write_failed
        return read_segment(self._directory, self.node, at, is_recording=is_recording)


def read_recent_events(directory: Path) -> list[ClusterEvent]:
    """Read up to MAX_RECENT_EVENTS events from the newest segments, oldest first.

    Raises:
        OSError: A segment could not be read.
    """
    events: list[ClusterEvent] = []
    for name in _list_segments(directory)[: -MAX_RECENT_SEGMENTS - 1 : -1]:
        records = [
            msgspec.json.decode(line, type=_EventRecord) for line in _iter_valid_lines((directory / name).read_bytes())
        ]
        events = [*(record.event for record in records if record.event is not None), *events]
        if len(events) >= MAX_RECENT_EVENTS:
            break
    return events[-MAX_RECENT_EVENTS:]


def _list_segments(directory: Path) -> list[str]:
    """Return the segments' file names, oldest first. Each is a start time in Unix milliseconds."""
    return sorted(entry.name for entry in os.scandir(directory) if entry.name.isdecimal()) if directory.is_dir() else []


def read_segment(directory: Path, node: str, at: float, *, is_recording: bool = False) -> msgspec.Raw:
    """Return the encoded `HistorySegment` that covers the Unix time `at`, or else the nearest one.

    With `is_recording`, the newest segment is open.

    Raises:
        OSError: The segment could not be read.
    """
    names = _list_segments(directory)
    if not names:
        return msgspec.Raw(msgspec.json.encode(HistorySegment(node=node, now=time.time())))
    at_ms = round(at * 1000, 0)  # stays a float, because the product may be infinite
    index = max((n for n, name in enumerate(names) if int(name) <= at_ms), default=0)
    lines = list(_iter_valid_lines((directory / names[index]).read_bytes()))
    next_start = int(names[index + 1]) / 1000 if index + 1 < len(names) else None
    previous_start = int(names[index - 1]) / 1000 if index else None
    is_open = is_recording and next_start is None
    metadata = msgspec.json.encode(
        {
            "next_start": next_start,
            "previous_start": previous_start,
            "node": node,
            "now": time.time(),
            "is_open": is_open,
        }
    )
    return msgspec.Raw(b'{"records":[%s],%s' % (b",".join(lines), metadata[1:]))


def _iter_valid_lines(data: bytes) -> Iterator[bytes]:
    """Yield the lines before the first damaged one, after which nothing can be trusted."""
    for line in data.splitlines():
        if line:
            try:
                msgspec.json.decode(line, type=_RecordTimestamp)
            except msgspec.MsgspecError:
                return
            yield line


class _RecordTimestamp(msgspec.Struct):
    at: float


class _EventRecord(msgspec.Struct):
    """A `HistoryRecord` without its status fields, which are expensive to decode."""

    event: ClusterEvent | None = None


def _prune_segments(directory: Path, now: float, quota_bytes: int) -> None:
    """Delete the oldest segments until a new one fits within `quota_bytes`.

    At most one segment per call is deleted because of its age, in case the clock is wrong.
    """
    sizes = {e.name: max(e.stat().st_size, DISK_BLOCK_BYTES) for e in os.scandir(directory) if e.name.isdecimal()}
    names = sorted(sizes)
    total = sum(sizes.values())
    max_bytes = quota_bytes - SEGMENT_BYTES
    starts = [*names, f"{int(now * 1000)}"]  # a segment ends when the next one starts
    for index, (name, next_start) in enumerate(pairwise(starts)):
        if total <= max_bytes and (index or now - int(next_start) / 1000 < RETENTION_S):
            break
        (directory / name).unlink(missing_ok=True)
        total -= sizes[name]
