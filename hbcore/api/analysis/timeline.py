"""Tell when each group was up, down or unobserved, from the recorded history.

Downtime comes from `find_outages`, as in `hbctl report`. The absence of an outage proves nothing, so a group counts as
up only while a node has recorded it as up. The functions are pure, and times are Unix seconds.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Literal

from msgspec import Struct

from hbcore.api.analysis.outages import Outage
from hbcore.api.schema.events import Period
from hbcore.api.schema.status import ClusterStatus

Availability = Literal["up", "planned", "failure", "unknown"]

MAX_GAP_S = 2.0  # the nodes record their status once a second, and their clocks differ slightly


class Timeline(Struct, frozen=True):
    """The past of one group.

    Attributes:
        up: When a node has recorded it as up; sorted and disjoint.
        outages: Its outages, in any order.
    """

    up: Sequence[Period] = ()
    outages: Sequence[Outage] = ()

    def classify(self, period: Period) -> Availability:
        """Return the worst that holds for any part of a period."""
        outages = [outage for outage in self.outages if outage.overlaps(period.since, period.until)]
        if any(outage.is_confirmed and not outage.is_planned for outage in outages):
            return "failure"
        if not all(outage.is_confirmed for outage in outages):
            return "unknown"
        if outages:
            return "planned"
        is_covered = any(up.since <= period.since and up.until + MAX_GAP_S >= period.until for up in self.up)
        return "up" if is_covered else "unknown"


def build_timelines(up: Mapping[str, Sequence[Period]], outages: Iterable[Outage]) -> dict[str, Timeline]:
    """Return the timeline of each group that the history mentions, by ID. `up` is as in `ClusterHistory`."""
    down: dict[str, list[Outage]] = {}
    for outage in outages:
        down.setdefault(outage.group, []).append(outage)
    return {group: Timeline(up.get(group, []), down.get(group, [])) for group in up.keys() | down.keys()}


def find_serving_groups(status: ClusterStatus) -> set[str]:
    """Return the IDs of the groups that are up. One that keeps running with a failed health check may not be."""
    failing = {alarm.subject for alarm in status.alarms if alarm.code == "alarm-check-active"}
    return {group.name for group in status.groups if group.is_up and group.name not in failing}
