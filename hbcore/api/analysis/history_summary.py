"""Reduce a segment of the history to what is kept of it: its events, and the times that it vouches for.

A node applies this to its own segments. A client applies it to those of a node that runs 1.0.0, which has no archives.
The functions are pure, and times are Unix seconds by the clock of the segment's node.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import starmap

from hbcore.api.analysis.clocks import find_clock_evidence
from hbcore.api.analysis.outages import is_outage_event
from hbcore.api.analysis.periods import merge_periods
from hbcore.api.analysis.status_delta import replay_records
from hbcore.api.analysis.timeline import MAX_GAP_S, find_serving_groups
from hbcore.api.schema.events import (
    ArchiveName,
    ArchivePage,
    ArchiveParams,
    ClusterEvent,
    HistorySegment,
    HistorySummary,
    Period,
)
from hbcore.api.schema.status import ClusterStatus

SETTLED_INTERVAL_S = 3600.0  # a summary has no more `settled` times than one in this interval


def extract_events(segment: HistorySegment, archive: ArchiveName) -> list[ClusterEvent]:
    """Return the events of a segment that belong in an archive, in the order recorded."""
    events = [record.event for record in segment.records if record.event is not None]
    if archive == "events":
        return events
    evidence = find_clock_evidence(events)
    return [event for event in events if is_outage_event(event) or (event.node, event.id) in evidence]


def make_event_selector(params: ArchiveParams) -> Callable[[float, str], bool]:
    """Return a predicate that is true if the query asks for an event with a given time and node.

    It searches by bisection, because both the events and the omitted periods grow with the length of the history.
    """
    omitted = {node: merge_periods(starmap(Period, periods)) for node, periods in params.omit.items()}
    beginnings = {node: [period.since for period in periods] for node, periods in omitted.items()}

    def is_requested(at: float, node: str) -> bool:
        earlier_count = bisect_right(beginnings.get(node, ()), at)
        return at >= params.since and not (earlier_count and at <= omitted[node][earlier_count - 1].until)

    return is_requested


def summarize_segment(segment: HistorySegment, archive: ArchiveName) -> HistorySummary:
    """Return what a segment vouches for. Nothing is known after the last record of one that is no longer open."""
    watched: list[Period] = []
    up: dict[str, list[Period]] = {}
    # A skipped record may have been a change, which every later status of the segment would lack.
    trusted_until = min((item.since for item in segment.damaged), default=float("inf"))
    for period, status in _iter_statuses(segment):
        if status is None or _is_in_cluster(status):
            watched.append(period)
        # `up` changes as often as a check flaps, so it must stay out of the archive of outages.
        if archive == "events" and status is not None and period.since <= trusted_until:
            for group in find_serving_groups(status):
                up.setdefault(group, []).append(Period(period.since, min(period.until, trusted_until)))
    first = segment.records[0].snapshot if segment.records else None
    is_settled = first is not None and _is_in_cluster(first) and all(group.state == "started" for group in first.groups)
    settled = [segment.records[0].at] if is_settled else []
    return merge_summaries([HistorySummary(watched=watched, up=up, settled=settled, damaged=segment.damaged)])


def _iter_statuses(segment: HistorySegment) -> Iterator[tuple[Period, ClusterStatus | None]]:
    """Yield each status with the time for which it held. It is None if the segment's first record is damaged."""
    current: ClusterStatus | None = None
    since: float | None = None
    until = float("-inf")
    for record, status in replay_records(segment.records):
        if record.event is not None and (record.event.node != segment.node or since is None):
            continue  # it has the time of another clock, or has waited for the segment
        until = max(until, record.at)
        if record.event is None:
            if since is not None:
                yield Period(since, until), current
            since, current = until, status
    if since is not None:
        yield Period(since, max(until, segment.now) if segment.is_open else until), current


def _is_in_cluster(status: ClusterStatus) -> bool:
    """False for the status that hbtui-pacemaker records while its node is out of the cluster, and sees nothing."""
    return bool(status.cluster) or not status.is_pacemaker


def merge_summaries(summaries: Sequence[HistorySummary]) -> HistorySummary:
    """Combine summaries of the same node, which may overlap."""
    up: dict[str, list[Period]] = {}
    for summary in summaries:
        for group, periods in summary.up.items():
            up.setdefault(group, []).extend(periods)
    # Damage at the end of an open segment reaches further each time that it is read, but must count only once.
    damaged = sorted((item for summary in summaries for item in summary.damaged), key=lambda d: (d.since, d.until))
    return HistorySummary(
        watched=merge_periods(period for summary in summaries for period in summary.watched),
        up={group: merge_periods(periods, MAX_GAP_S) for group, periods in up.items()},
        settled=_thin_out(at for summary in summaries for at in summary.settled),
        damaged=list({item.since: item for item in damaged}.values()),
    )


def _thin_out(times: Iterable[float]) -> list[float]:
    kept: list[float] = []
    for at in sorted(times):
        if not kept or at - kept[-1] >= SETTLED_INTERVAL_S:
            kept.append(at)
    return kept


def convert_to_page(segment: HistorySegment, params: ArchiveParams) -> ArchivePage:
    """Return a segment as a page of an archive. Its cursor is the time at which to ask for the previous segment."""
    events = extract_events(segment, params.archive) if params.with_events else []
    began_at = segment.records[0].at if segment.records else params.before or segment.now
    is_requested = make_event_selector(params)
    return ArchivePage(
        now=segment.now,
        summary=summarize_segment(segment, params.archive),
        events=[event for event in events if is_requested(event.at, event.node)],
        cursor=segment.previous_start,
        earlier_until=None if segment.previous_start is None else began_at,
    )
