"""Fetch and merge the recorded history of all nodes.

An event that several nodes recorded appears once, and times are converted to the clock of the queried node.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.admin.report.timeline import NodeHistory
from hbcore.api.analysis.clocks import align_clocks
from hbcore.api.client.public import ApiClient, ControlError, replay_records
from hbcore.api.schema.events import ClusterEvent, HistoryRecord
from hbcore.api.schema.status import ClusterStatus

MAX_RECENT_EVENTS = 1000  # from memory: the last ones may not be on disk yet, or the disk may be full
CLOCK_TOLERANCE_S = 2.0  # smaller offsets are ignored


class ClusterHistory(Struct, frozen=True):
    """The merged history of a cluster.

    Attributes:
        node_histories: The history of each node that answered.
        events: The events of all nodes, in chronological order.
        errors: Why a node's history is missing, by node.
        clock_offsets_s: How far each node's clock is ahead of the queried node's, if it exceeds CLOCK_TOLERANCE_S.
    """

    node_histories: list[NodeHistory]
    events: list[ClusterEvent]
    errors: Mapping[str, str]
    clock_offsets_s: Mapping[str, float] = field(default_factory=dict)


async def collect_history(client: ApiClient, status: ClusterStatus, since: float, until: float) -> ClusterHistory:
    """Fetch and merge the history of each reachable node between `since` and `until`, in Unix seconds.

    With Pacemaker, only the queried node's history is available. It has the events of all nodes.
    """
    errors: dict[str, str] = {}
    records: dict[str, list[HistoryRecord]] = {}
    offsets_s: dict[str, float] = {}
    raw_offsets_s: dict[str, float] = {}  # relative to this client's clock
    nodes = [node for node in status.nodes if node.name == status.node or not status.is_pacemaker]
    for node in sorted(nodes, key=lambda node: node.name != status.node):
        try:
            sent_at = time.time()
            raw_offset_s = (await client.get_history(until, node.name)).now - (sent_at + time.time()) / 2
            raw_offsets_s[node.name] = raw_offset_s
            offsets_s[node.name] = raw_offset_s - raw_offsets_s.get(status.node, raw_offset_s)
            offset_s = offsets_s[node.name] if abs(offsets_s[node.name]) > CLOCK_TOLERANCE_S else 0.0
            records[node.name] = await _fetch_records(client, node.name, since + offset_s, until + offset_s)
        except ControlError as error:
            errors[node.name] = error.text
    offsets_s = {node: skew_s for node, skew_s in offsets_s.items() if abs(skew_s) > CLOCK_TOLERANCE_S}
    recent = await client.get_events(limit=MAX_RECENT_EVENTS)
    return merge_histories(status.node, records, recent, errors, offsets_s)


async def _fetch_records(client: ApiClient, node: str, since: float, until: float) -> list[HistoryRecord]:
    records: list[HistoryRecord] = []
    cursor: float | None = since
    while cursor is not None and cursor <= until:
        page = await client.get_history(cursor, node)
        records += page.records
        cursor = page.next_start
    return records


def merge_histories(
    reference: str,
    records: Mapping[str, list[HistoryRecord]],
    recent: Sequence[ClusterEvent],
    errors: Mapping[str, str],
    clock_offsets_s: Mapping[str, float],
) -> ClusterHistory:
    """Merge the records of each node and the `recent` events, with times by the clock of the node `reference`."""
    histories = []
    events = {(event.node, event.id, event.at): event for event in recent}
    for node, node_records in records.items():
        offset_s = clock_offsets_s.get(node, 0.0)
        history = NodeHistory(node, [])
        for record, status in replay_records(node_records):
            if (event := record.event) is not None:
                events[event.node, event.id, event.at] = event
            elif status is not None:
                history.snapshots.append(
                    (record.at - offset_s, _shift_alarm_times(status, offset_s) if offset_s else status)
                )
        histories.append(history)
    aligned = align_clocks(events.values(), reference, clock_offsets_s)
    return ClusterHistory(histories, sorted(aligned, key=lambda event: event.at), errors, clock_offsets_s)


def _shift_alarm_times(status: ClusterStatus, offset_s: float) -> ClusterStatus:
    return replace(status, alarms=[replace(alarm, since=alarm.since - offset_s) for alarm in status.alarms])
