"""Fetch and merge the recorded history of all nodes.

An event that several nodes recorded appears once, and times are converted to the clock of the queried node.
"""

from __future__ import annotations

import time
from collections.abc import Container, Mapping

from msgspec import Struct, field

from hbcore.api.analysis.clocks import align_clocks
from hbcore.api.client.connection import ApiClient
from hbcore.api.errors import ControlError
from hbcore.api.schema.events import ClusterEvent, HistorySegment
from hbcore.api.schema.status import ClusterStatus

MAX_RECENT_EVENTS = 1000  # from memory: the last ones may not be on disk yet, or the disk may be full
MAX_EARLIER_SEGMENTS = 8  # how far back to search for the beginning of an outage
CLOCK_TOLERANCE_S = 2.0  # smaller offsets are ignored


class ClusterHistory(Struct, frozen=True):
    """The merged history of a cluster.

    Attributes:
        nodes: The nodes that answered.
        events: The events of all nodes, in chronological order.
        errors: Why a node's history is missing, by node.
        clock_offsets_s: How far each node's clock is ahead of the queried node's, if it exceeds CLOCK_TOLERANCE_S.
        segments: What the nodes have recorded, each by its own clock.
    """

    nodes: list[str]
    events: list[ClusterEvent]
    errors: Mapping[str, str]
    clock_offsets_s: Mapping[str, float] = field(default_factory=dict)
    segments: list[HistorySegment] = []


async def collect_history(
    client: ApiClient, status: ClusterStatus, since: float, until: float, only: Container[str] | None = None
) -> ClusterHistory:
    """Fetch and merge the history of each reachable node between `since` and `until`, in Unix seconds.

    `only` limits which nodes are asked. With Pacemaker, only the queried node's history is available. It has the events
    of all nodes.
    """
    errors: dict[str, str] = {}
    segments: dict[str, list[HistorySegment]] = {}
    offsets_s: dict[str, float] = {}
    raw_offsets_s: dict[str, float] = {}  # relative to this client's clock
    nodes = [node for node in status.nodes if node.name == status.node or not status.is_pacemaker]
    if only is not None:
        nodes = [node for node in nodes if node.name in only]
    for node in sorted(nodes, key=lambda node: node.name != status.node):
        try:
            sent_at = time.time()
            raw_offset_s = (await client.get_history(until, node.name)).now - (sent_at + time.time()) / 2
            raw_offsets_s[node.name] = raw_offset_s
            offsets_s[node.name] = raw_offset_s - raw_offsets_s.get(status.node, raw_offset_s)
            offset_s = offsets_s[node.name] if abs(offsets_s[node.name]) > CLOCK_TOLERANCE_S else 0.0
            segments[node.name] = await _fetch_segments(client, node.name, since + offset_s, until + offset_s)
        except ControlError as error:
            errors[node.name] = error.text
    offsets_s = {node: skew_s for node, skew_s in offsets_s.items() if abs(skew_s) > CLOCK_TOLERANCE_S}
    recent = await client.get_events(limit=MAX_RECENT_EVENTS)
    fetched = [segment for own in segments.values() for segment in own]
    stored = (record.event for segment in fetched for record in segment.records if record.event is not None)
    events = {(event.node, event.id, event.at): event for event in (*recent, *stored)}
    aligned = align_clocks(events.values(), status.node, offsets_s)
    return ClusterHistory(list(segments), sorted(aligned, key=lambda event: event.at), errors, offsets_s, fetched)


async def _fetch_segments(client: ApiClient, node: str, since: float, until: float) -> list[HistorySegment]:
    """Return the segments of a period in any order, with the beginning of any outage that reaches into it."""
    first = last = await client.get_history(since, node)
    segments = [first]
    while last.next_start is not None and last.next_start <= until:
        last = await client.get_history(last.next_start, node)
        segments.append(last)
    for _ in range(MAX_EARLIER_SEGMENTS):
        status = first.records[0].snapshot if first.records else None
        if first.previous_start is None or (status and all(group.state == "started" for group in status.groups)):
            break
        first = await client.get_history(first.previous_start, node)
        segments.append(first)
    return segments
