"""What the nodes of a cluster wrote down, put together.

Owns asking each of them, part by part, and bringing their clocks together. Invariant: an event that several nodes kept
is there once, and all moments are by the clock of the node that is asked. Must not know what it is for.
"""

from __future__ import annotations

import time
from collections.abc import Mapping

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.admin.report.timeline import View
from hbcore.api.client.public import ApiClient, ControlError, replay_records
from hbcore.api.schema import ClusterEvent, ClusterStatus, HistoryRecord

ALIKE_S = 2.0  # clocks that differ by less are one


class Told(Struct, frozen=True):
    """`missing`: by node, why what it wrote down is not here. `ahead`: by node, how many seconds its clock is before
    that of the node that was asked, where that matters.
    """

    views: list[View]
    events: list[ClusterEvent]
    missing: Mapping[str, str]
    ahead: Mapping[str, float] = field(default_factory=dict)


async def gather(client: ApiClient, status: ClusterStatus, since: float, until: float) -> Told:
    """What each node wrote down, as far as it answers."""
    missing: dict[str, str] = {}
    records: dict[str, list[HistoryRecord]] = {}
    clocks: dict[str, float] = {}
    for node in sorted(status.nodes, key=lambda node: node.name != status.node):
        try:
            asked = time.time()
            clock = (await client.get_history(until, node.name)).now - (asked + time.time()) / 2
            clocks[node.name] = clock - clocks.get(status.node, clock)
            ahead = clocks[node.name] if abs(clocks[node.name]) > ALIKE_S else 0.0
            records[node.name] = await _records(client, node.name, since + ahead, until + ahead)
        except ControlError as error:
            missing[node.name] = error.text
    return together(records, missing, {node: by for node, by in clocks.items() if abs(by) > ALIKE_S})


async def _records(client: ApiClient, node: str, since: float, until: float) -> list[HistoryRecord]:
    found: list[HistoryRecord] = []
    at: float | None = since
    while at is not None and at <= until:
        past = await client.get_history(at, node)
        found += past.records
        at = past.until
    return found


def together(
    records: Mapping[str, list[HistoryRecord]], missing: Mapping[str, str], ahead: Mapping[str, float]
) -> Told:
    """`records`: by node, each by its own clock."""
    views = []
    events: dict[tuple[str, int, float], ClusterEvent] = {}
    for node, written in records.items():
        by = ahead.get(node, 0.0)
        view = View(node, [])
        for record, status in replay_records(written):
            if (event := record.event) is not None:
                events[event.node, event.id, event.at] = replace(event, at=event.at - ahead.get(event.node, 0.0))
                if event.code == "daemon-started" and event.node == node:
                    view.lives.append(event.at - by)
            elif status is not None:
                view.steps.append((record.at - by, _earlier(status, by) if by else status))
                if record.booted:
                    view.boots.append(record.at - by)
        views.append(view)
    return Told(views, sorted(events.values(), key=lambda event: event.at), missing, ahead)


def _earlier(status: ClusterStatus, by: float) -> ClusterStatus:
    return replace(status, alarms=[replace(alarm, since=alarm.since - by) for alarm in status.alarms])
