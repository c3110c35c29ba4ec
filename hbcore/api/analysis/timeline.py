"""Tell when each group was up, down or unobserved, from the recorded history.

Downtime comes from `find_outages`, as in `hbctl report`. The absence of an outage proves nothing, so a group counts as
up only while a node has recorded it as up. The functions are pure, and times are Unix seconds.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Literal

from msgspec import Struct

from hbcore.api.analysis.outages import Outage
from hbcore.api.analysis.status_delta import replay_records
from hbcore.api.schema.events import HistorySegment
from hbcore.api.schema.status import ClusterStatus

Availability = Literal["up", "planned", "failure", "unknown"]

MAX_GAP_S = 2.0  # the nodes record their status once a second, and their clocks differ slightly


class Period(Struct, frozen=True, order=True):
    """The time from `since` to `until`."""

    since: float
    until: float


class Timeline(Struct, frozen=True):
    """The past of one group.

    Attributes:
        up: When a node has recorded it as up; sorted and disjoint.
        outages: Its outages, in any order.
    """

    up: Sequence[Period] = ()
    outages: Sequence[Outage] = ()

    def classify(self, period: Period) -> Availability:
        """Return the worst that holds for any part of a period. The time before the group's first start is left out."""
        outages = [outage for outage in self.outages if outage.overlaps(period.since, period.until)]
        if any(outage.is_confirmed and not outage.is_planned for outage in outages):
            return "failure"
        if not all(outage.is_confirmed for outage in outages):
            return "unknown"
        if outages:
            return "planned"
        if not self.up or self.up[0].since >= period.until:
            return "unknown"
        since = max(period.since, self.up[0].since)
        is_covered = any(up.since <= since and up.until + MAX_GAP_S >= period.until for up in self.up)
        return "up" if is_covered else "unknown"


def build_timelines(
    segments: Iterable[HistorySegment], outages: Iterable[Outage], clock_offsets_s: Mapping[str, float]
) -> dict[str, Timeline]:
    """Return the timeline of each group that the history mentions, by ID.

    Args:
        segments: The history of any nodes, in any order.
        outages: The outages that its events show.
        clock_offsets_s: How far a node's clock is ahead of that of `outages`, by node.
    """
    up: dict[str, list[Period]] = {}
    for segment in segments:
        offset_s = clock_offsets_s.get(segment.node, 0.0)
        for group, period in _find_up_periods(segment):
            up.setdefault(group, []).append(Period(period.since - offset_s, period.until - offset_s))
    down: dict[str, list[Outage]] = {}
    for outage in outages:
        down.setdefault(outage.group, []).append(outage)
    return {group: Timeline(_merge(up.get(group, [])), down.get(group, [])) for group in up.keys() | down.keys()}


def find_serving_groups(status: ClusterStatus) -> set[str]:
    """Return the IDs of the groups that are up. One that keeps running with a failed health check may not be."""
    failing = {alarm.subject for alarm in status.alarms if alarm.code == "alarm-check-active"}
    return {group.name for group in status.groups if group.is_up and group.name not in failing}


def _find_up_periods(segment: HistorySegment) -> Iterator[tuple[str, Period]]:
    """Yield when each group was up. Nothing is known after the last record of a segment that is no longer open."""
    up_since: dict[str, float] = {}
    last_at = -math.inf
    for record, status in replay_records(segment.records):
        if record.event is not None and record.event.node != segment.node:
            continue  # it has the time of another clock
        last_at = max(last_at, record.at)
        if record.event is not None or status is None:
            continue
        serving = find_serving_groups(status)
        for group in up_since.keys() - serving:
            yield group, Period(up_since.pop(group), record.at)
        for group in serving:
            up_since.setdefault(group, record.at)
    until = segment.now if segment.is_open else last_at
    for group, since in up_since.items():
        yield group, Period(since, until)


def _merge(periods: Iterable[Period]) -> list[Period]:
    merged: list[Period] = []
    for period in sorted(periods):
        if merged and period.since <= merged[-1].until + MAX_GAP_S:
            merged[-1] = Period(merged[-1].since, max(merged[-1].until, period.until))
        else:
            merged.append(period)
    return merged
