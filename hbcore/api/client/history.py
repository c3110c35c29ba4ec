"""Fetch and merge the archived events of all nodes, and find out which times they cover.

An event that several nodes recorded appears once, and times are converted to the clock of the queried node. Events
arrive in pages of a bounded size, and no status is fetched, so memory depends only on what the caller keeps.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.api.analysis.clocks import CLOCK_CODES, align_clocks, find_clock_evidence
from hbcore.api.analysis.event_filter import filter_events
from hbcore.api.analysis.history_summary import convert_to_page, merge_summaries
from hbcore.api.analysis.periods import find_gaps, merge_periods, shift_periods, subtract_periods
from hbcore.api.analysis.timeline import MAX_GAP_S
from hbcore.api.client.connection import ApiClient
from hbcore.api.errors import ControlError
from hbcore.api.schema.events import ArchivePage, ArchiveParams, ClusterEvent, EventsParams, HistorySummary, Period
from hbcore.api.schema.status import ClusterStatus

MAX_RECENT_EVENTS = 1000  # from memory: the last ones may not be on disk yet, or the disk may be full
MAX_EARLIER_PAGES = 8  # how far back to search for the beginning of an outage
MAX_PASSES = 3  # over the events; each further one fetches the copies of those that turned out to be damaged
CLOCK_TOLERANCE_S = 2.0  # smaller offsets are ignored
OVERLAP_S = 60.0  # a status lags behind the events that changed it, and an event takes time to reach the disk
MAX_RESTART_S = 5.0  # a shorter gap is a start or reload of the daemon, which records its events afterwards
MAX_CONCURRENT_NODES = 3  # a page or segment can have 1 MiB, and a server drops a client for which 4 MiB are waiting
MAX_OMITTED_PERIODS = 500  # 12 KiB; a viewer's request may have 16
END_OF_TIME = 1e12  # Unix seconds; JSON has no infinity

EventKey = tuple[str, int, float]


class HistoryCoverage(Struct, frozen=True, kw_only=True):
    """How complete the history of a period is.

    Attributes:
        nodes: The nodes that answered.
        errors: Why a node's history is missing, by node.
        watched: When at least one of `nodes` has recorded the cluster; sorted and disjoint.
        damaged_records: How many records were skipped, by node.
        unread_files: The paths of the files that have a newer format or cannot be read, by node.
        clock_offsets_s: How far each node's clock is ahead of the queried node's, if it exceeds CLOCK_TOLERANCE_S.
    """

    nodes: list[str]
    errors: Mapping[str, str]
    watched: list[Period]
    damaged_records: Mapping[str, int]
    unread_files: Mapping[str, list[str]]
    clock_offsets_s: Mapping[str, float]

    def find_gaps(self, period: Period) -> list[Period]:
        """Return the parts of a period for which there is no history."""
        gaps = find_gaps(period, self.watched)
        return [gap for gap in gaps if gap.until - gap.since > MAX_RESTART_S or gap == period]


class ClusterHistory(Struct, frozen=True):
    """The merged history of a cluster.

    Attributes:
        events: The events of all nodes, in chronological order.
        up: When a node has recorded each group as up, by `GroupStatus.name`; sorted and disjoint. Only if requested.
    """

    events: list[ClusterEvent]
    coverage: HistoryCoverage
    up: Mapping[str, list[Period]] = field(default_factory=dict)


class _NodeArchive:
    """The archives of one node, and what their pages have said so far. Times are by that node's clock."""

    def __init__(self, client: ApiClient, node: str, reference_offset_s: float | None) -> None:
        """`reference_offset_s` is how far the queried node's clock is ahead of ours, or None if this is that node."""
        self.node = node
        self.offset_s = 0.0  # how far its clock is ahead of the queried node's
        self.unread_files: set[str] = set()
        self._client = client
        self._reference_offset_s = reference_offset_s
        self._has_archives = True
        self._summaries: list[HistorySummary] = []

    @property
    def summary(self) -> HistorySummary:
        self._summaries = [merge_summaries(self._summaries)]
        return self._summaries[0]

    def list_intact(self) -> list[Period]:
        """Return the times of which the node has every record."""
        summary = self.summary
        return subtract_periods(summary.watched, (Period(item.since, item.until) for item in summary.damaged))

    async def read(self, params: ArchiveParams, on_page: Callable[[ArchivePage], bool] | None = None) -> ArchivePage:
        """Fetch pages back to `params.since`, or until `on_page` returns True. Return the last one.

        Raises:
            ControlError: A request failed.
        """
        while True:
            page = await self._fetch_page(replace(params, node=self.node))
            self._summaries.append(page.summary)
            self.unread_files.update(page.unread_files)
            if (on_page and on_page(page)) or page.earlier_until is None or page.earlier_until < params.since:
                return page
            if page.cursor is None or (params.before is not None and page.cursor >= params.before):
                raise ControlError("bad-response", target=self.node, error="cursor")
            params = replace(params, before=page.cursor)

    async def _fetch_page(self, params: ArchiveParams) -> ArchivePage:
        sent_at = time.time()
        if self._has_archives:
            try:
                page = await self._client.get_archive(params)
            except ControlError as error:
                if error.code != "no-such-method":
                    raise
                self._has_archives = False  # this node, or the one that would forward the request, runs 1.0.0
        if not self._has_archives:
            at = END_OF_TIME if params.before is None else params.before
            page = convert_to_page(await self._client.get_history(at, self.node), params)
        if self._reference_offset_s is not None:
            # The node read its clock at some time during the request, so a slow answer alone proves no offset.
            most_s = page.now - self._reference_offset_s - sent_at
            least_s = page.now - self._reference_offset_s - time.time()
            is_certain = least_s > CLOCK_TOLERANCE_S or most_s < -CLOCK_TOLERANCE_S
            self.offset_s = (least_s + most_s) / 2 if is_certain else 0.0
        return page

    async def find_beginning(self, since: float, *, looks_back: bool) -> float:
        """Read the summaries back to `since`, and return the time from which events are needed for its outages.

        With `looks_back`, that is when all groups were last running. Both times are by the queried node's clock.
        """
        params = ArchiveParams(archive="outages", since=since)
        page = await self.read(params)
        own_since = since + self.offset_s
        if page.earlier_until is not None and page.earlier_until >= own_since:  # its clock is behind
            page = await self.read(replace(params, since=own_since, before=page.cursor))
        if not looks_back:
            return since
        for _ in range(MAX_EARLIER_PAGES):
            if page.earlier_until is None or any(at <= own_since for at in self.summary.settled):
                break
            page = await self.read(replace(params, since=page.earlier_until, before=page.cursor), lambda page: True)
        earliest = min([own_since, *(period.since for period in self.summary.watched[:1])])
        return max((at for at in self.summary.settled if at <= own_since), default=earliest) - self.offset_s


class _Survey:
    """The archives of all nodes, during one collection. A node that fails is left out from then on.

    With Pacemaker, only the queried node's history is available. It has the events of all nodes. A witness is not
    asked unless it is the queried node: it is less trusted, and the servers have its events too.
    """

    def __init__(self, client: ApiClient, status: ClusterStatus, reference_offset_s: float) -> None:
        self.archives = [_NodeArchive(client, status.node, None)] + [
            _NodeArchive(client, node.name, reference_offset_s)
            for node in status.nodes
            if node.name != status.node and not node.witness and not status.is_pacemaker
        ]
        self._errors: dict[str, str] = {}
        self._slots = asyncio.Semaphore(MAX_CONCURRENT_NODES)

    @classmethod
    async def start(cls, client: ApiClient, status: ClusterStatus) -> _Survey:
        sent_at = time.time()
        now = await client.get_time() or status.at
        return cls(client, status, now - (sent_at + time.time()) / 2)

    async def ask_all(self, request: Callable[[_NodeArchive], Awaitable[object]]) -> None:
        async def ask(archive: _NodeArchive) -> None:
            try:
                async with self._slots:
                    await request(archive)
            except ControlError as error:
                if error.code == "lost":  # that is our connection, which the caller may open again
                    raise
                self._errors[archive.node] = error.text

        await asyncio.gather(*map(ask, self.archives))
        self.archives = [archive for archive in self.archives if archive.node not in self._errors]

    @property
    def offsets_s(self) -> dict[str, float]:
        return {archive.node: archive.offset_s for archive in self.archives if archive.offset_s}

    def build_coverage(self, since: float) -> HistoryCoverage:
        watched = [period for item in self.archives for period in shift_periods(item.list_intact(), item.offset_s)]
        damaged = {
            archive.node: sum(item.count for item in archive.summary.damaged if item.until - archive.offset_s >= since)
            for archive in self.archives
        }
        return HistoryCoverage(
            nodes=[archive.node for archive in self.archives],
            errors=dict(sorted(self._errors.items())),
            watched=merge_periods(watched, MAX_RESTART_S),
            damaged_records={node: count for node, count in damaged.items() if count},
            unread_files={item.node: sorted(item.unread_files) for item in self.archives if item.unread_files},
            clock_offsets_s=self.offsets_s,
        )


class OutageCollector:
    """The events from which the outages since some time are computed. Each update fetches only what is new."""

    def __init__(self, since: float, *, with_up: bool = False) -> None:
        """`since` is a Unix time. `with_up` also fetches when each group was up."""
        self.since = since
        self._with_up = with_up
        self._begins_at: float | None = None  # early enough for any outage that reaches into the period
        self._fetched_until: dict[str, float] = {}  # by node
        self._events: dict[EventKey, ClusterEvent] = {}  # each by the clock of its own node
        self._first_by_text: dict[tuple[str, str], ClusterEvent] = {}  # by node and text
        self._up: dict[str, list[Period]] = {}

    async def update(self, client: ApiClient, status: ClusterStatus) -> ClusterHistory:
        """Return the history until now. Its coverage describes only the time that this call has fetched.

        Raises:
            ControlError: The connection failed.
        """
        survey = await _Survey.start(client, status)
        beginnings = []

        def get_cursor(node: str) -> float:
            return self._fetched_until.get(node, self.since if self._begins_at is None else self._begins_at)

        async def find_beginning(archive: _NodeArchive) -> None:
            looks_back = self._begins_at is None
            beginnings.append(await archive.find_beginning(get_cursor(archive.node), looks_back=looks_back))

        # All nodes must begin at the same time. Otherwise a stop could be fetched without the start that followed it on
        # another node, and would look like an outage that lasts into the period.
        await survey.ask_all(find_beginning)
        begins_at = min(beginnings, default=self.since)
        since = begins_at - OVERLAP_S + min([0.0, *survey.offsets_s.values()])
        await self._fetch_events(survey, status.node, since)
        if self._with_up:
            await self._fetch_up(survey, max(since, self.since))
        recent = await client.get_events(limit=MAX_RECENT_EVENTS)
        self._add_events(recent)
        if self._begins_at is None and survey.archives:
            self._begins_at = begins_at
        self._fetched_until |= dict.fromkeys((archive.node for archive in survey.archives), status.at)

        cutoff = min([(self._begins_at or begins_at) - OVERLAP_S, *(event.at for event in recent)])
        aligned = align_clocks(self._events.values(), status.node, survey.offsets_s)
        events = sorted((event for event in aligned if event.at >= cutoff), key=_get_order)
        return ClusterHistory(events, survey.build_coverage(self.since), dict(self._up))

    def _add_events(self, events: Iterable[ClusterEvent]) -> None:
        """Add events. Those that differ only in their time and ID share their text, which is most of their size."""
        for event in events:
            first = self._first_by_text.setdefault((event.node, event.text), event)
            shared = replace(first, id=event.id, at=event.at)
            kept = shared if shared == event else event
            self._events[_get_key(kept)] = kept

    async def _fetch_events(self, survey: _Survey, queried_node: str, since: float) -> None:
        """Fetch each event from the node on which it occurred, and from all others only if that one may lack it.

        Every node records the events of all, so asking each for everything would cost the square of the cluster's size.
        """

        def on_page(page: ArchivePage) -> bool:
            self._add_events(page.events)
            return False

        async def fetch(archive: _NodeArchive) -> None:
            # Only the queried node has the events that show when it found a peer's clock changed.
            omit = (
                {} if archive.node == queried_node else {n: items for n, items in intact.items() if n != archive.node}
            )
            await archive.read(ArchiveParams(archive="outages", since=since, with_events=True, omit=omit), on_page)

        def list_flaws() -> list[object]:
            return [(item.node, item.summary.damaged, len(item.unread_files)) for item in survey.archives]

        for _ in range(MAX_PASSES):
            intact = _select_omitted(survey.archives, since)
            flaws = list_flaws()
            await survey.ask_all(fetch)
            if list_flaws() == flaws:  # otherwise a node lacks events that the others were told to omit
                return

    async def _fetch_up(self, survey: _Survey, since: float) -> None:
        async def fetch(archive: _NodeArchive) -> None:
            await archive.read(ArchiveParams(archive="events", since=since + archive.offset_s))
            for group, periods in archive.summary.up.items():
                new = shift_periods(periods, archive.offset_s)
                self._up[group] = merge_periods([*self._up.get(group, ()), *new], MAX_GAP_S)

        await survey.ask_all(fetch)


def _get_key(event: ClusterEvent) -> EventKey:
    return event.node, event.id, event.at


def _get_order(event: ClusterEvent) -> tuple[float, int, str]:
    """Pacemaker's times are whole seconds, and the order within one must not depend on which page arrived first."""
    return event.at, event.id, event.node


def _select_omitted(archives: Sequence[_NodeArchive], since: float) -> dict[str, list[tuple[int, int]]]:
    """Return the longest periods in which each node has all of its own events, as far as they fit into a request."""
    periods = [
        (archive.node, math.ceil(period.since), math.floor(period.until))
        for archive in archives
        if not archive.unread_files
        for period in archive.list_intact()
        if period.until >= since
    ]
    omitted: dict[str, list[tuple[int, int]]] = {}
    for node, first, last in sorted(sorted(periods, key=lambda item: item[1] - item[2])[:MAX_OMITTED_PERIODS]):
        omitted.setdefault(node, []).append((first, last))
    return omitted


async def collect_outage_history(client: ApiClient, status: ClusterStatus, since: float) -> ClusterHistory:
    """Fetch the events for the outages and split brains from the Unix time `since` until now.

    Raises:
        ControlError: The connection failed.
    """
    return await OutageCollector(since).update(client, status)


async def collect_events(client: ApiClient, status: ClusterStatus, params: EventsParams) -> ClusterHistory:
    """Fetch the newest archived events that match `params`. No older page is read once there are enough.

    Raises:
        ControlError: The connection failed.
    """
    survey = await _Survey.start(client, status)
    since = params.since or 0.0
    clock_events: dict[EventKey, ClusterEvent] = {}
    found: dict[str, list[ClusterEvent]] = {}  # by their node, whose clock orders them; only the newest are kept

    async def fetch(archive: _NodeArchive) -> None:
        matches: dict[EventKey, float] = {}

        def on_page(page: ArchivePage) -> bool:
            if archive.node == status.node:
                evidence = find_clock_evidence(page.events)
                clock_events.update((_get_key(e), e) for e in page.events if (e.node, e.id) in evidence)
            selected = [event for event in filter_events(page.events, status, params) if event.code not in CLOCK_CODES]
            for node in {event.node for event in selected}:
                unique = {_get_key(e): e for e in (*found.get(node, ()), *selected) if e.node == node}
                found[node] = sorted(unique.values(), key=_get_order)[-params.limit :]
            matches.update((_get_key(event), event.at) for event in selected)
            return sum(at > (page.earlier_until or 0.0) for at in matches.values()) >= params.limit

        await archive.read(ArchiveParams(archive="events", since=since + earliest_s, with_events=True), on_page)

    # An empty query measures the clocks.
    await survey.ask_all(lambda archive: archive.read(ArchiveParams(archive="events", since=END_OF_TIME)))
    earliest_s = min([0.0, *survey.offsets_s.values()])
    await survey.ask_all(fetch)
    events = clock_events | {_get_key(event): event for items in found.values() for event in items}
    aligned = filter_events(align_clocks(events.values(), status.node, survey.offsets_s), status, params)
    newest = sorted((event for event in aligned if event.at >= since), key=_get_order)[-params.limit :]
    return ClusterHistory(newest, survey.build_coverage(since))
