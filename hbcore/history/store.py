"""Record this node's status changes and the events of all nodes, and answer queries about them.

Records are appended to a segment (`segments`). `hbcore.api.analysis.status_delta` defines what counts as a change. Once
a segment is closed, its events are copied to the archives (`archive`), and only then may it be deleted.

Only background threads wait for the disk: one appends, and another reads, archives and prunes. If a write fails, its
records are lost and a new segment starts later. The time between the two is then a gap in the history.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
import traceback
from collections import deque
from collections.abc import Callable
from pathlib import Path
from typing import get_args

import msgspec
from msgspec.structs import replace

from hbcore.api.analysis import status_delta
from hbcore.api.errors import ControlError
from hbcore.api.schema.events import (
    ArchiveName,
    ArchivePage,
    ArchiveParams,
    ClusterEvent,
    HistoryRecord,
    HistorySegment,
    StatusDelta,
)
from hbcore.api.schema.status import ClusterStatus
from hbcore.history import quota, records, segments
from hbcore.history.archive import Archive
from hbcore.host.process import async_writer, threads

BOOT_MARKER_NAME = "history.boot"  # in the runtime directory, which is empty after a boot
IDLE_SAMPLE_INTERVAL_S, ALARM_SAMPLE_INTERVAL_S = 30.0, 10.0  # when nothing has changed
MAX_SAMPLE_GAP_S = 2 * IDLE_SAMPLE_INTERVAL_S  # a longer one means that the machine was paused or suspended
MARK_INTERVAL_S = 300.0  # an idle node notes that it is still watching, which bounds the gap before a power loss
MAX_PENDING_EVENTS = 1000
SETTLE_TIME_S = 3.0  # keep sampling this long after a change, to catch its consequences
WRITE_RETRY_DELAY_S = 60.0
SYNC_DELAY_S = 3.0  # after the last change, so that urgent writes get the disk first
READ_TIMEOUT_S = 5.0
ARCHIVE_BATCH_BYTES = 512 << 10  # of segments; queries get their turn between two batches
_SNAPSHOT_MARKER = b'"snapshot":{'


class HistoryStore:
    """The writer and reader of one node's history. Each daemon has one instance.

    Attributes:
        node: The name of that node.
    """

    def __init__(self, node: str, state_dir: Path, runtime_dir: Path) -> None:
        self.node = node
        self._state_dir = state_dir
        self._directory = state_dir / quota.HISTORY_DIR
        marker = runtime_dir / BOOT_MARKER_NAME
        self._booted = not marker.exists()
        with contextlib.suppress(OSError):
            marker.touch(0o600)
        self._writer = async_writer.AsyncWriter(self._write_line, self._on_lines_dropped)
        self._reader = threads.start_pool(1, "history")
        self._fd = -1
        self._path: Path | None = None  # of the segment that was opened last
        self._status: ClusterStatus | None = None  # last recorded; None forces a new segment
        self._pending_events: deque[HistoryRecord] = deque(maxlen=MAX_PENDING_EVENTS)  # waiting for a segment
        self._generation = -1
        self._has_new_event = False  # since the last sample
        self._sampled_at = self._failed_at = self._segment_started_at = float("-inf")  # monotonic seconds
        self._changed_at = self._marked_at = float("-inf")  # monotonic seconds
        self._write_failed = False  # records were lost, so later deltas would be invalid; set by the writer
        self._segment_bytes = self._max_segment_bytes = 0  # current size and limit of this segment
        self._unsynced = False
        self._archive_at = float("inf")  # monotonic seconds
        self._is_batch_queued = False
        self._is_stopped = False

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
        if now >= self._archive_at:
            self._archive_at = float("inf")
            self._start_archiving()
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
            or abs(current.at - self._status.at) > MAX_SAMPLE_GAP_S
            or self._segment_bytes > self._max_segment_bytes
            or now - self._segment_started_at > segments.SEGMENT_DURATION_S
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
                if delta is not None or now - self._marked_at >= MARK_INTERVAL_S:
                    self._marked_at = now
                    self._append_record(HistoryRecord(at=current.at, changes=delta or StatusDelta()))
        self._status = current

    def _start_segment(self, status: ClusterStatus, now: float) -> None:
        self._mark_end(status.at)
        self._segment_bytes = 0
        self._segment_started_at = self._marked_at = now
        self._archive_at = min(self._archive_at, now + SYNC_DELAY_S)
        self._append_record(HistoryRecord(at=status.at, snapshot=status, booted=self._booted))
        self._max_segment_bytes = max(segments.SEGMENT_BYTES, 3 * self._segment_bytes)
        self._booted = False
        while self._pending_events:
            self._append_record(self._pending_events.popleft())

    def _mark_end(self, at: float) -> None:
        """Note with an empty change how far the segment reaches: until `at`, unless the machine or its clock jumped."""
        if self._status is not None:
            was_watching = abs(at - self._status.at) <= MAX_SAMPLE_GAP_S
            self._append_record(HistoryRecord(at=at if was_watching else self._status.at, changes=StatusDelta()))

    def _append_record(self, record: HistoryRecord) -> None:
        line = records.encode_line(record)
        self._segment_bytes += len(line)
        self._unsynced = True
        self._writer.put(line)

    def _on_lines_dropped(self, count: int) -> bytes:
        """Note that a stalled disk caused lines to be dropped, and return a line to mark the gap.

        The line is not valid JSON, so it counts as a damaged record.
        """
        self._write_failed = True
        return b"lost\n"

    def stop(self) -> None:
        """Record that the node has watched until now, and begin no more background work. Call this before exiting."""
        self._is_stopped = True
        if not self._write_failed:
            self._mark_end(time.time())

    def flush(self, timeout_s: float) -> bool:
        """Wait up to `timeout_s` for the queued records to be written, and return True if they have been."""
        return self._writer.flush(timeout_s)

    def close(self, timeout_s: float) -> bool:
        """Call `stop`, wait up to `timeout_s` for reads in progress, and return True if they have finished."""
        self.stop()
        return threads.wait_until_idle(self._reader, timeout_s)

    async def read(self, at: float) -> msgspec.Raw:
        """Return the encoded `HistorySegment` for the Unix time `at`.

        Raises:
            ControlError: With the code "history-unreadable", if reading fails or takes longer than READ_TIMEOUT_S.
        """
        return await self._query(lambda: segments.read_segment(self._directory, self.node, at, self._get_open_path()))

    async def read_archive(self, params: ArchiveParams) -> msgspec.Raw:
        """Return an encoded `ArchivePage`. Errors are as for `read`."""
        return await self._query(lambda: self._read_page(params))

    async def _query(self, read: Callable[[], HistorySegment | ArchivePage]) -> msgspec.Raw:
        def flush_and_read() -> msgspec.Raw:
            self._writer.flush(1.0)
            return msgspec.Raw(msgspec.json.encode(read()))

        try:
            async with asyncio.timeout(READ_TIMEOUT_S):
                return await asyncio.get_running_loop().run_in_executor(self._reader, flush_and_read)
        except (OSError, TimeoutError) as error:
            raise ControlError("history-unreadable", path=self._directory, reason=str(error) or "timeout") from None

    async def load_recent_events(self) -> list[ClusterEvent]:
        """Return the most recently recorded events, oldest first, or [] if they cannot be read."""
        try:
            async with asyncio.timeout(READ_TIMEOUT_S):
                return await asyncio.get_running_loop().run_in_executor(
                    self._reader, segments.read_recent_events, self._directory
                )
        except (OSError, TimeoutError):
            return []

    def _start_archiving(self) -> None:
        """Queue a batch unless one is waiting. Each queues the next, so queries would wait behind ever more of them."""
        if not self._is_batch_queued:
            self._is_batch_queued = True
            with contextlib.suppress(RuntimeError):  # the interpreter is exiting
                self._reader.submit(self._archive_and_prune)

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
        quota_bytes = quota.get_quota_bytes(self._state_dir, quota.HISTORY_DIR)
        is_full = sum(segments.list_files(self._directory).values()) > quota_bytes
        self._path = path = self._directory / segments.format_name(now)
        self._fd = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o640)
        if is_full:  # a daemon that keeps crashing may never live to see `_archive_at`
            self._start_archiving()
        return path

    def _close_segment(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1

    def _get_open_path(self) -> Path | None:
        return self._path if self._fd >= 0 and self._status is not None and not self._write_failed else None

    def _read_page(self, params: ArchiveParams) -> ArchivePage:
        archive = Archive(self._state_dir, params.archive)
        missing = archive.list_missing(segments.list_segments(self._directory))
        if any(file.path != self._path for file in missing):  # as after a restore; the next query is then faster
            self._archive_at = min(self._archive_at, time.monotonic())
        # After the clock was set back, the open segment is not the last by name, and reaches beyond the next one.
        now = time.time()
        missing = [replace(file, until=max(file.until, now)) if file.path == self._path else file for file in missing]
        return archive.read_page(params, self.node, missing, self._get_open_path())

    def _archive_and_prune(self) -> None:
        """Archive a batch of closed segments. Once none is left, delete what has expired or exceeds its quota."""
        self._is_batch_queued = False
        if self._is_stopped:
            return
        try:
            files = segments.list_segments(self._directory)
            closed = [file for file in files if file.path != self._path]
            existing = {file.path.name for file in files}
            now = time.time()
            # The quota holds even if an archive cannot be written. A report then shows the lost time as a gap.
            with contextlib.suppress(OSError):
                archives = [Archive(self._state_dir, name) for name in get_args(ArchiveName)]
                if self._archive_batch(archives, closed, existing):
                    self._start_archiving()
                    return
                for archive in archives:
                    archive.prune(existing, now, quota.get_quota_bytes(self._state_dir, archive.name))
            segments.prune(closed, now, quota.get_quota_bytes(self._state_dir, quota.HISTORY_DIR))
        except OSError:
            pass  # the next segment brings another attempt
        except Exception:  # the pool would hide a bug
            traceback.print_exc()

    def _archive_batch(self, archives: list[Archive], closed: list[segments.SegmentFile], existing: set[str]) -> bool:
        """Add the oldest segments that are missing from an archive, and return True if there may be more."""
        missing = [set(archive.list_missing(closed)) for archive in archives]
        batch: dict[segments.SegmentFile, HistorySegment] = {}
        size = 0
        for file in closed:
            if size < ARCHIVE_BATCH_BYTES and any(file in files for files in missing):
                with contextlib.suppress(OSError):  # queries report the file
                    if not records.is_newer_file(file.path):
                        batch[file] = segments.read_file(file, self.node)
                        size += file.size
        if batch:
            quota.get_quota_bytes(self._state_dir, quota.OUTAGES_DIR)  # raises if the disk is full
        for archive, files in zip(archives, missing, strict=True):
            archive.add(((file, segment) for file, segment in batch.items() if file in files), existing)
        return size >= ARCHIVE_BATCH_BYTES
