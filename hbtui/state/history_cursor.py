"""The past on the screen: one moment of it, from what the node wrote down that the window looks at.

Owns which moment comes before and after another one, and the lines of the timeline. Invariant: the status of a moment
is the node's own of that second; nothing here changes what is live. Must not know widgets.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.client.public import ControlError, replay_records
from hbcore.api.schema import ClusterEvent, ClusterStatus, HistorySegment
from hbcore.messages.time_format import format_time
from hbtui.views import formatting
from hbtui.views.glyphs import EVENT_GLYPHS, SEVERITY_TONES, Glyphs
from hbtui.views.rows import Cell
from hbtui.views.sparkline import TextRun

FIRST_STATUS_DELAY_S = 10.0  # so long after its first event a daemon writes its first status down
STATUS_WRITE_DELAY_S = 1.5  # so long after an event its status is written down at the latest
TIMELINE_SPANS_S = (
    120.0,
    600.0,
    3600.0,
    6 * 3600.0,
    86400.0,
)  # of the timeline: half of it on either side of the moment
TIMELINE_MIN_EVENTS = 8  # events, for which a shorter time is shown
TIMELINE_MAX_NODES = 8  # of the timeline
SEVERITY_ORDER = ("info", "warning", "error")
PROBLEM_SEVERITIES = SEVERITY_ORDER[1:]


class HistoryPoint(Struct, frozen=True):
    """`at`: unix seconds. `events`: all that are known around it, in their order."""

    at: float
    status: ClusterStatus
    events: list[ClusterEvent]

    @property
    def past_events(self) -> list[ClusterEvent]:
        """What had happened by then."""
        return [event for event in self.events if event.at <= self.at]


class HistoryCursor:
    """`ask`: for what a node wrote down around a second; "" is the one that the window looks at. `others`: names of
    other nodes, which know what happened while that one was off.
    """

    def __init__(
        self, fetch: Callable[[float, str], Awaitable[HistorySegment]], list_peers: Callable[[], Sequence[str]]
    ) -> None:
        self._fetch = fetch
        self._list_peers = list_peers
        self._segments: dict[str, HistorySegment] = {}
        self._unreachable: set[str] = set()

    def reset(self) -> None:
        """Back in the present: what was kept is old by the next journey."""
        self._segments.clear()
        self._unreachable.clear()

    async def seek(self, at: float) -> HistoryPoint | None:
        """As the window's own node had it; while that was off, as another one did. None: nothing was written down."""
        async for node, segment in self._iter_segments(at):
            status = _find_status(segment, at)
            if status is not None and await self._was_running(node, segment, at):
                return HistoryPoint(at, replace(status, at=at), _extract_events(segment))
        return None

    async def step(self, at: float, direction: int, *, problems_only: bool = False) -> HistoryPoint | None:
        """To the event before `at` (`way` -1) or after it; `grave`: that is a warning or an error. None: no more."""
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
        """Each node that answers, with its part around `at`; the window's own first. Raises ControlError for that."""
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
        """The part around `at`, asked for once."""
        segment = self._segments.get(node)
        if (
            segment is None
            or not segment.records
            or not segment.records[0].at <= at < (segment.until or segment.records[-1].at + 1)
        ):
            segment = self._segments[node] = await self._fetch(at, node)
        return segment

    async def _find_next_event(
        self, node: str, segment: HistorySegment, at: float, direction: int, *, problems_only: bool
    ) -> float | None:
        while True:
            earliest = (
                segment.records[0].at - FIRST_STATUS_DELAY_S if segment.records else 0.0
            )  # older ones were told a second time
            times = [
                event.at for event in _extract_events(segment)
                if earliest <= event.at and (event.at - at) * direction > 0 and (not problems_only or event.severity in PROBLEM_SEVERITIES)
            ]  # fmt: skip
            boundary = segment.until if direction > 0 else segment.before
            if times or boundary is None:
                return min(times, key=lambda event_at: abs(event_at - at), default=None)
            segment = await self._get_segment(node, boundary)

    async def _was_running(self, node: str, segment: HistorySegment, at: float) -> bool:
        """Whether hbcored ran there at that moment: at rest it writes nothing down, and neither does it while off."""
        if segment.until is None or not segment.records or at <= segment.records[-1].at + STATUS_WRITE_DELAY_S:
            return True
        next_segment = await self._fetch(segment.until, node)
        if not next_segment.records:
            return True
        next_start = next_segment.records[0].at
        restarts = [
            event.at
            for event in _extract_events(next_segment)
            if (event.code, event.node) == ("daemon-started", segment.node)
        ]
        return not any(abs(restart_at - next_start) < FIRST_STATUS_DELAY_S for restart_at in restarts)


def _extract_events(segment: HistorySegment) -> list[ClusterEvent]:
    unique = {
        (event.node, event.id, event.at): event for record in segment.records if (event := record.event) is not None
    }
    return sorted(unique.values(), key=lambda event: event.at)


def _find_status(segment: HistorySegment, at: float) -> ClusterStatus | None:
    """With what an event at that moment did."""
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
    """A line for each node with its links, moves and failures, the worst of each cell; `|` is the moment."""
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
