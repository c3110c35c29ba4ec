"""Keep the events of closed segments for 400 days, apart from the status changes that would evict them.

There are two archives, each with its own quota. STATE/events has all events. STATE/outages has only those from which
outages are computed, so that a flapping check, which fills both the segments and the first archive, costs it nothing.
It stores events instead of outages, because an outage is known only once the events of all nodes have been merged.

A file holds the events of consecutive segments, after a header that summarizes and names those segments. It is always
replaced as a whole, so a segment is in the archive exactly if a header names it. That one rule makes archiving safe to
repeat after a crash, and converts whatever an earlier release has recorded. Queries read any other segment
directly, so their result does not depend on when it is archived.

All functions wait for the disk, and only one thread may call them.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable, Sequence
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.history_summary import extract_events, make_event_selector, merge_summaries, summarize_segment
from hbcore.api.schema.events import (
    ArchiveName,
    ArchivePage,
    ArchiveParams,
    ClusterEvent,
    DamagedRecords,
    HistoryRecord,
    HistorySegment,
    HistorySummary,
    Period,
)
from hbcore.history import records, segments
from hbcore.history.segments import SegmentFile
from hbcore.host.storage import atomic_file
from hbcore.model.stored_format import FormatError

RETENTION_S = 400 * 86400.0  # a year, and a month in which to report on it
FILE_BYTES, FILE_DURATION_S = 256 << 10, 7 * 86400.0  # a file that has reached either limit gets no more segments
PAGE_BYTES = 512 << 10  # a query stops after reading this much, which bounds its time and the memory at both ends


class ArchiveHeader(Struct, frozen=True, kw_only=True):
    """The first line of an archive's file. Each further line is a `HistoryRecord` with an event.

    Attributes:
        since: When its first segment was created.
        until: The latest time that it mentions.
        count: The number of events, which reveals a truncated file.
        segments: The size of each of its segments, by name. A segment can still grow after a hot restart, while the
            previous daemon exits, and is then archived again. Clients drop duplicate events anyway.
    """

    since: float
    until: float
    count: int
    segments: dict[str, int]
    summary: HistorySummary


class _ArchiveFile(Struct, frozen=True):
    path: Path
    size: int
    header: ArchiveHeader
    header_size: int

    @property
    def since(self) -> float:
        return self.header.since

    @property
    def until(self) -> float:
        return self.header.until


class Archive:
    """One of the two archives, as it was on disk when this object was created. Use it for a single operation."""

    def __init__(self, state_dir: Path, name: ArchiveName) -> None:
        """Read the headers. Raises OSError if the directory cannot be listed."""
        self.name: ArchiveName = name
        self._directory = state_dir / name
        self._files: list[_ArchiveFile] = []  # oldest first
        self._unread: list[str] = []  # paths
        self._has_new_file = False
        for file_name, size in segments.list_files(self._directory).items():
            path = self._directory / file_name
            try:
                if records.is_newer_file(path):
                    self._unread.append(str(path))
                else:
                    self._files.append(_open_file(path, size))
            except OSError:
                self._unread.append(str(path))

    def list_missing(self, files: Iterable[SegmentFile]) -> list[SegmentFile]:
        """Return those of the segments that are not in the archive."""
        known = {item for file in self._files for item in file.header.segments.items()}
        return [file for file in files if (file.path.name, file.size) not in known]

    def add(self, new: Iterable[tuple[SegmentFile, HistorySegment]], existing: Collection[str]) -> None:
        """Archive closed segments, oldest first. `existing` has the names of all segments; headers forget the others.

        Raises:
            OSError: A file could not be written. It is unchanged.
        """
        changed: dict[Path, tuple[ArchiveHeader, bytes]] = {}
        for source, segment in new:
            header, body = _condense(source, segment, self.name)
            if (target := self._find_room(source.since)) is None:
                path = self._choose_path(source.since, changed)
                self._has_new_file = True
            else:
                path = target.path
                old_body = changed[path][1] if path in changed else path.read_bytes()[target.header_size :]
                # A torn last line must not take the first new one with it.
                body = old_body + (b"\n" if old_body and not old_body.endswith(b"\n") else b"") + body
                header = _merge_headers(target.header, header, existing)
                self._files.remove(target)
            changed[path] = header, body
            header_size = len(records.encode_line(header))
            self._files.append(_ArchiveFile(path, header_size + len(body), header, header_size))
        for path, (header, body) in changed.items():
            self._directory.mkdir(mode=0o750, exist_ok=True)
            atomic_file.write_bytes(path, records.encode_line(header) + body, 0o640)

    def _find_room(self, since: float) -> _ArchiveFile | None:
        """Return the file that takes a segment. It began no later, on which `read_page` relies."""
        file = max((file for file in self._files if file.since <= since), key=lambda file: file.since, default=None)
        return file if file and file.size < FILE_BYTES and since - file.since < FILE_DURATION_S else None

    def _choose_path(self, since: float, taken: Collection[Path]) -> Path:
        while (path := self._directory / segments.format_name(since)) in taken or path.exists():
            since += 0.001
        return path

    def prune(self, existing: Collection[str], now: float, quota_bytes: int) -> None:
        """Delete the oldest files until the rest fit within `quota_bytes`, and one that has expired.

        A file expires only in exchange for a new one, so a clock that jumps ahead by years cannot empty the archive.
        A file also stays while one of its segments is `existing`, which would only be archived again.

        Raises:
            OSError: A file could not be deleted.
        """
        files = sorted(self._files, key=lambda file: file.since)
        total = sum(max(file.size, segments.DISK_BLOCK_BYTES) for file in files)
        may_expire = self._has_new_file
        for file in files:
            is_expired = may_expire and now - file.until > RETENTION_S
            if (total > quota_bytes or is_expired) and file.header.segments.keys().isdisjoint(existing):
                file.path.unlink(missing_ok=True)
                total -= max(file.size, segments.DISK_BLOCK_BYTES)
                may_expire = False

    def read_page(
        self, params: ArchiveParams, node: str, missing: Sequence[SegmentFile], open_path: Path | None
    ) -> ArchivePage:
        """Return the newest part of what `params` requests, from the archive and the segments that it is `missing`.

        Files are served in descending order of their beginning, which is the cursor. A segment that is archived between
        two pages moves to a file that began no later, so it can be served twice, but is never passed over.
        """
        before = float("inf") if params.before is None else params.before
        files: list[_ArchiveFile | SegmentFile] = [*self._files, *missing]
        summaries: list[HistorySummary] = []
        events: list[ClusterEvent] = []
        unread = [*self._unread]
        is_requested = make_event_selector(params)
        cursor, read_bytes = before, 0
        for file in sorted(files, key=lambda file: file.since, reverse=True):
            if file.since >= before or file.until < params.since:
                continue
            if read_bytes >= PAGE_BYTES and file.since < cursor:
                break
            cursor = file.since
            try:
                if isinstance(file, _ArchiveFile):
                    read_bytes += file.size if params.with_events else file.header_size
                    summary, found = _read_file(file, is_requested) if params.with_events else (file.header.summary, [])
                elif records.is_newer_file(file.path):
                    unread.append(str(file.path))
                    continue
                else:
                    read_bytes += file.size
                    segment = segments.read_file(file, node, is_open=file.path == open_path)
                    summary = summarize_segment(segment, self.name)
                    found = extract_events(segment, self.name) if params.with_events else []
                    found = [event for event in found if is_requested(event.at, event.node)]
            except OSError:
                unread.append(str(file.path))
                continue
            summaries.append(replace(summary, up={}) if params.with_events else summary)
            events += found
        return ArchivePage(
            now=time.time(),
            summary=merge_summaries(summaries),
            events=events,
            unread_files=unread,
            cursor=cursor if cursor < before else params.before,
            earlier_until=max((file.until for file in files if file.since < cursor), default=None),
        )


def _open_file(path: Path, size: int) -> _ArchiveFile:
    """Read a file's header. If that is damaged, the events remain, but no longer prove that a time was watched."""
    with path.open("rb") as stream:
        line = stream.readline()
        try:
            header = records.decode_line(line, ArchiveHeader)
        except FormatError:
            since = int(path.name) / 1000
            intact, _ = records.read_records(stream.read().split(b"\n"), Period(since, since))
            until = max([since, *(record.at for record in intact)])
            summary = HistorySummary(damaged=[DamagedRecords(since=since, until=until, count=1)])
            header = ArchiveHeader(since=since, until=until, count=len(intact), segments={}, summary=summary)
    return _ArchiveFile(path, size, header, len(line))


def _read_file(file: _ArchiveFile, select: records.EventSelector) -> tuple[HistorySummary, list[ClusterEvent]]:
    """Return a file's summary, with any damage to its events added, and the events that `select` accepts."""
    lines = [line for line in file.path.read_bytes().split(b"\n")[1:] if line]
    span = Period(file.since, file.until)
    intact, damaged = records.read_records(lines, span, select)
    if (absent := file.header.count - len(lines)) > 0:  # they were cut off, or their newlines were overwritten
        first = damaged[0] if damaged else DamagedRecords(since=file.since, until=file.until, count=0)
        damaged[:1] = [replace(first, count=first.count + absent)]
    summary = replace(file.header.summary, damaged=[*file.header.summary.damaged, *damaged])
    return summary, [record.event for record in intact if record.event is not None]


def _condense(source: SegmentFile, segment: HistorySegment, name: ArchiveName) -> tuple[ArchiveHeader, bytes]:
    """Return the header and the lines of a file that has only this segment."""
    events = extract_events(segment, name)
    header = ArchiveHeader(
        since=source.since,
        until=max([source.since, *(record.at for record in segment.records)]),
        count=len(events),
        segments={source.path.name: source.size},
        summary=summarize_segment(segment, name),
    )
    return header, b"".join(records.encode_line(HistoryRecord(at=event.at, event=event)) for event in events)


def _merge_headers(old: ArchiveHeader, new: ArchiveHeader, existing: Collection[str]) -> ArchiveHeader:
    return ArchiveHeader(
        since=old.since,
        until=max(old.until, new.until),
        count=old.count + new.count,
        segments={name: size for name, size in old.segments.items() if name in existing} | new.segments,
        summary=merge_summaries([old.summary, new.summary]),
    )
