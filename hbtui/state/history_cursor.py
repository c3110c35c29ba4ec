"""Navigate the history that the nodes have recorded, and render its timeline.

Each node serves its history in segments, which are consecutive runs of recorded statuses and events. The status shown
for a point in time always comes from one node; it is never merged from several. Browsing history does not affect the
live state. Times are Unix seconds.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.client.public import ControlError, replay_records
from hbcore.api.schema.events import ClusterEvent, HistorySegment
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages.time_format import format_time
from hbtui.views import formatting
from hbtui.views.glyphs import EVENT_GLYPHS, SEVERITY_TONES, Glyphs
from hbtui.views.rows import Cell
from hbtui.views.sparkline import TextRun

FIRST_STATUS_DELAY_S = 10.0  # a daemon records its first status within this time of its first event
STATUS_WRITE_DELAY_S = 1.5  # the status that results from an event is recorded within this time
TIMELINE_SPANS_S = (120.0, 600.0, 3600.0, 6 * 3600.0, 86400.0)  # centered on the displayed time
TIMELINE_MIN_EVENTS = 8  # the timeline uses the shortest span that includes this many events
TIMELINE_MAX_NODES = 8
SEVERITY_ORDER = ("info", "warning", "error")
PROBLEM_SEVERITIES = SEVERITY_ORDER[1:]


class HistoryPoint(Struct, frozen=True):
    """The cluster's status at Unix time `at`, with the known events before and after it, oldest first."""

    at: float
    status: ClusterStatus
    events: list[ClusterEvent]

    @property
    def past_events(self) -> list[ClusterEvent]:
        """The events up to and including `at`."""
        return [event for event in self.events if event.at <= self.at]


class HistoryCursor:
    """A reader of the nodes' recorded history, which caches one segment per node."""

    def __init__(
        self, fetch: Callable[[float, str], Awaitable[HistorySegment]], list_peers: Callable[[], Sequence[str]]
    ) -> None:
        """Create a cursor with an empty cache.

        Args:
            fetch: Fetches the segment around a time from a node; the node "" is the connected one.
            list_peers: Returns the names of other nodes, whose history covers the connected node's downtime.
        """
        self._fetch = fetch
        self._list_peers = list_peers
        self._segments: dict[str, HistorySegment] = {}
        self._unreachable: set[str] = set()

    def reset(self) -> None:
        """Clear the cache, which would be outdated by the next time history is viewed."""
        self._segments.clear()
        self._unreachable.clear()

    async def seek(self, at: float) -> HistoryPoint | None:
        """Return the history point at Unix time `at`, or None if nothing was recorded.

        The connected node's history is used, or a peer's if that node was down at the time or has lost a record.

        Raises:
            ControlError: The history could not be fetched.
        """
        async for node, segment in self._iter_segments(at):
            status = _find_status(segment, at)
            if status is not None and await self._was_running(node, segment, at):
                return HistoryPoint(at, replace(status, at=at), _extract_events(segment))
        return None

    async def step(self, at: float, direction: int, *, problems_only: bool = False) -> HistoryPoint | None:
        """Return the cluster's state at the recorded event just before or after `at`, or None if there is none.

        Args:
            at: The Unix time to start from.
            direction: -1 for the previous event, 1 for the next.
            problems_only: Consider only warnings and errors.

        Raises:
            ControlError: The history could not be fetched.
        """
        times = [
            await self._find_next_event(node, segment, at, direction, problems_only=problems_only)
            async for node, segment in self._iter_segments(at)
        ]
        nearest = min(
            (candidate for candidate in times if candidate is not None),
            key=lambda event_at: abs(event_at - at),
            default=None,
        )
        return await self.seek(nearest) if nearest is not None else None

    async def _iter_segments(self, at: float) -> AsyncIterator[tuple[str, HistorySegment]]:
        """Yield each reachable node with its segment around `at`, starting with the connected node.

        Raises:
            ControlError: The request to the connected node failed. Peers that fail are skipped until `reset`.
        """
        for node in ("", *self._list_peers()):
            if node not in self._unreachable:
                try:
                    segment = await self._get_segment(node, at)
                except ControlError:
                    if not node:
                        raise
                    self._unreachable.add(node)
                else:
                    yield node, segment

    async def _get_segment(self, node: str, at: float) -> HistorySegment:
        """Return a node's segment around `at`, from the cache if possible."""
        segment = self._segments.get(node)
        if (
            segment is None
            or not segment.records
            or not segment.records[0].at <= at < (segment.next_start or segment.records[-1].at + 1)
        ):
            segment = self._segments[node] = await self._fetch(at, node)
        return segment

    async def _find_next_event(
        self, node: str, segment: HistorySegment, at: float, direction: int, *, problems_only: bool
    ) -> float | None:
        while True:
            # Older events in this segment are duplicates that were reported again.
            earliest = segment.records[0].at - FIRST_STATUS_DELAY_S if segment.records else 0.0
            times = [
                event.at
                for event in _extract_events(segment)
                if earliest <= event.at
                and (event.at - at) * direction > 0
                and (not problems_only or event.severity in PROBLEM_SEVERITIES)
            ]
            boundary = segment.next_start if direction > 0 else segment.previous_start
            if times or boundary is None:
                return min(times, key=lambda event_at: abs(event_at - at), default=None)
            segment = await self._get_segment(node, boundary)

    async def _was_running(self, node: str, segment: HistorySegment, at: float) -> bool:
        """True if the daemon was running on the node at `at`.

        An idle daemon records nothing either, so a gap counts as downtime only if the next segment begins with a daemon
        start.
        """
        if segment.next_start is None or not segment.records or at <= segment.records[-1].at + STATUS_WRITE_DELAY_S:
            return True
        next_segment = await self._fetch(segment.next_start, node)
        if not next_segment.records:
            return True
        next_start = next_segment.records[0].at
        restarts = [
            event.at
            for event in _extract_events(next_segment)
            if event.code in ("daemon-started", "pcmk-service-started") and event.node == segment.node
        ]
        return not any(abs(restart_at - next_start) < FIRST_STATUS_DELAY_S for restart_at in restarts)


def _extract_events(segment: HistorySegment) -> list[ClusterEvent]:
    unique = {
        (event.node, event.id, event.at): event for record in segment.records if (event := record.event) is not None
    }
    return sorted(unique.values(), key=lambda event: event.at)


def _find_status(segment: HistorySegment, at: float) -> ClusterStatus | None:
    """Return the status at `at`, including the effects of an event at that time, or None."""
    if any(item.since < at + STATUS_WRITE_DELAY_S for item in segment.damaged):
        return None  # a skipped record may have changed it
    snapshots = [
        (record.at, status)
        for record, status in replay_records(segment.records)
        if status is not None and record.event is None
    ]
    later = [status for status_at, status in snapshots if at <= status_at <= at + STATUS_WRITE_DELAY_S]
    earlier = [status for status_at, status in snapshots if status_at <= at]
    first = [status for status_at, status in snapshots[:1] if status_at - at < FIRST_STATUS_DELAY_S]
    return next(iter(later or earlier[-1:] or first), None)


def render_timeline(point: HistoryPoint, glyphs: Glyphs, width: int) -> list[Cell]:
    """Return a timeline of events centered on `point`: a line per node, then the time axis.

    Each cell shows its most severe event, and the cell of `point` is highlighted. In a large cluster, only the nodes
    with the most events are shown.
    """
    names = [node.name for node in point.status.nodes]
    short_names = formatting.build_short_names(names)
    label_width = max(len(name) for name in short_names.values()) + 2
    cells = max(10, width - label_width - 1)
    spans = sorted(abs(event.at - point.at) * 2 for event in point.events)
    min_span = spans[:TIMELINE_MIN_EVENTS][-1] if spans else 0.0
    span = next((candidate for candidate in TIMELINE_SPANS_S if candidate > min_span), TIMELINE_SPANS_S[-1])
    start = point.at - span / 2
    visible = [event for event in point.events if start <= event.at < start + span]
    busiest_nodes = sorted(names, key=lambda name: -sum(event.node == name for event in visible))[:TIMELINE_MAX_NODES]
    lines: list[Cell] = []
    for name in (name for name in names if name in busiest_nodes):
        marks: list[TextRun] = [(glyphs.dot, "muted")] * cells
        for event in sorted((e for e in visible if e.node == name), key=lambda e: SEVERITY_ORDER.index(e.severity)):
            mark = glyphs[EVENT_GLYPHS.get(event.kind, "dot")], SEVERITY_TONES[event.severity]
            marks[int((event.at - start) / span * cells)] = mark
        marks[cells // 2] = (marks[cells // 2][0] if marks[cells // 2][0] != glyphs.dot else glyphs.bar, "alarm")
        lines.append(((f" {short_names[name]:{label_width - 1}}", "muted"), *marks))
    start_label, end_label = format_time(start), format_time(start + span)
    lines.append(
        ((f"{'':{label_width}}{start_label}{format_time(point.at):^{max(8, cells - 16)}}{end_label}", "muted"),)
    )
    return lines
