"""The outages and split brains of a period, as `hbctl report` and the TUI present them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import msgspec

from hbcore.api.analysis.outages import (
    SPLIT_BRAIN_CODES,
    Outage,
    find_outages,
    find_unlogged_outages,
    format_total_downtime,
    hides_starts,
    prepare_events,
)
from hbcore.api.analysis.periods import find_gaps
from hbcore.api.client.connection import ApiClient
from hbcore.api.client.history import ClusterHistory, HistoryCoverage, collect_outage_history
from hbcore.api.client.history_notices import format_flaws, format_gaps
from hbcore.api.errors import ControlError
from hbcore.api.schema.events import ClusterEvent, Period
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.time_format import format_duration
from hbcore.service_profiles import STORAGE_FENCE_AGENTS


class Report(msgspec.Struct, frozen=True):
    """What `hbctl report --json` prints. Times are Unix seconds.

    Attributes:
        outages: Those that reach into the period, planned or not, oldest first.
        split_brains: The events which show that a group ran on two nodes.
        missing: Why a node's history is missing, by node.
        clock_offsets_s: How far each node's clock is ahead. Its times have been adjusted.
        covered: The parts of the period that at least one node has recorded, oldest first.
        gaps: The other parts, up to the present. Their outages are unknown.
        damaged_records: How many records were skipped, by node.
        unread_files: The files that have a newer format or cannot be read, by node.
        incomplete_groups: The `GroupStatus.name` of each group that started too often for each outage to be logged.
    """

    since: float
    until: float
    outages: list[Outage]
    split_brains: list[ClusterEvent]
    missing: Mapping[str, str]
    clock_offsets_s: Mapping[str, float]
    covered: list[Period]
    gaps: list[Period]
    damaged_records: Mapping[str, int]
    unread_files: Mapping[str, list[str]]
    incomplete_groups: list[str]


class GroupTotal(msgspec.Struct, frozen=True):
    """The confirmed outages of one group, with formatted durations. `planned` is "" if none was planned."""

    group: str
    count: int
    downtime: str
    planned: str


async def fetch_history(client: ApiClient, status: ClusterStatus, since: float) -> ClusterHistory:
    """Fetch the events from the Unix time `since` until now, because an outage may end after the report's period.

    Raises:
        ControlError: The connection failed, or no node's history is available.
    """
    history = await collect_outage_history(client, status, since)
    if not history.coverage.nodes:
        raise ControlError("report-nothing", next(iter(history.coverage.errors.values()), ""))
    return history


def build_report(history: ClusterHistory, status: ClusterStatus, since: float, until: float) -> Report:
    """Return the outages and split brains between the Unix times `since` and `until`."""
    events = prepare_events(history.events, status)
    outages = find_outages(history.events, status)
    outages = [*outages, *find_unlogged_outages(events, status, outages)]
    outages = sorted((outage for outage in outages if outage.overlaps(since, until)), key=lambda outage: outage.since)
    events = [event for event in events if since <= event.at <= until]
    split_brains = [event for event in events if event.code in SPLIT_BRAIN_CODES]
    if any(device.agent in STORAGE_FENCE_AGENTS for device in status.fence_devices):
        # A node that was locked out also yields an exclusive group when it resumes, but raises no alarm.
        harmless = {group.name for group in status.groups if group.exclusive}
        harmless -= {event.subject for event in split_brains if event.code == "alarm-split-brain"}
        split_brains = [event for event in split_brains if event.code != "yielded" or event.subject not in harmless]
    coverage = history.coverage
    past = Period(since, min(until, status.at))
    gaps = coverage.find_gaps(past)
    return Report(
        since=since,
        until=until,
        outages=outages,
        split_brains=split_brains,
        missing=coverage.errors,
        clock_offsets_s=coverage.clock_offsets_s,
        covered=find_gaps(past, gaps),
        gaps=gaps,
        damaged_records=coverage.damaged_records,
        unread_files=coverage.unread_files,
        incomplete_groups=sorted({event.subject for event in events if hides_starts(event)}),
    )


def format_coverage(document: Report, coverage: HistoryCoverage, status: ClusterStatus) -> Iterator[str]:
    """Yield the sentences that say how much of the period the history covers, and what it lacks."""
    if not document.gaps and document.covered:
        yield format_message("report-covers-all")
    elif document.covered:
        covered_s = sum(period.until - period.since for period in document.covered)
        yield format_message("report-covers-part", duration=format_duration(covered_s))
    yield from format_gaps(document.gaps)
    yield from format_flaws(coverage)
    for group in document.incomplete_groups:
        yield format_message("report-incomplete-group", group=status.display_names.get(group, group))
    for node, offset_s in document.clock_offsets_s.items():
        code = "report-clock-ahead" if offset_s > 0 else "report-clock-behind"
        yield format_message(code, node=node, duration=format_duration(abs(offset_s)))


def format_no_outages(document: Report) -> str:
    """Return what it means that a report lists no outage."""
    if not document.covered:
        return format_message("report-outages-unknown")
    return format_message("report-no-outages-covered" if document.gaps else "report-no-outages")


def list_totals(outages: Sequence[Outage], status: ClusterStatus) -> Iterator[GroupTotal]:
    """Yield each group's confirmed downtime, and its planned part. Pacemaker does not record why it stops a group."""
    by_group: dict[str, list[Outage]] = {}
    for outage in outages:
        if outage.is_confirmed:
            by_group.setdefault(outage.title, []).append(outage)
    for title, items in by_group.items():
        planned = [outage for outage in items if outage.is_planned and not status.is_pacemaker]
        planned_downtime = format_total_downtime(planned, status.at) if planned else ""
        yield GroupTotal(title, len(items), format_total_downtime(items, status.at), planned_downtime)
