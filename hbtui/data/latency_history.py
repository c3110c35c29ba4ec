"""Recent round-trip times of each node's links and ping nodes."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Mapping

from msgspec import Struct, field

from hbcore.api.schema.status import ClusterStatus, LinkStatus

BUCKET_S = 5.0
MAX_BUCKETS = 36  # three minutes
LOST_SAMPLE = math.inf  # a lost heartbeat or a link that is down


class SampleSeries:
    """The highest sample in each of the last `MAX_BUCKETS` time buckets. Times are monotonic seconds."""

    __slots__ = ("_buckets",)

    def __init__(self) -> None:
        self._buckets: deque[tuple[int, float]] = deque(maxlen=MAX_BUCKETS)

    def add(self, now: float, rtt_ms: float | None) -> None:
        """Record a sample. None (no measurement) is ignored, and `LOST_SAMPLE` marks the link as down."""
        if rtt_ms is None:
            return
        slot = int(now // BUCKET_S)
        if self._buckets and self._buckets[-1][0] >= slot:
            self._buckets[-1] = (self._buckets[-1][0], max(self._buckets[-1][1], rtt_ms))
        else:
            self._buckets.append((slot, rtt_ms))

    def recent(self, now: float, count: int) -> tuple[float | None, ...]:
        """Return the last `count` buckets up to `now`, oldest first, with None for those without a sample."""
        last = int(now // BUCKET_S)
        by_slot = dict(self._buckets)
        return tuple(by_slot.get(slot) for slot in range(last - count + 1, last + 1))


def link_key(link: LinkStatus) -> str:
    return f"link:{link.peer}/{link.name}"


class LatencyHistory(Struct):
    """A sample series for each link and ping node, kept separately for each node that measures it.

    A series is dropped when its node, link or ping node disappears from the status.
    """

    _series: dict[str, dict[str, SampleSeries]] = field(default_factory=dict)  # by node, then by row key

    def record(self, status: ClusterStatus, now: float) -> None:
        """Add the round-trip times from a status that arrived at `now`, in monotonic seconds."""
        samples = {link_key(link): LOST_SAMPLE if link.state == "down" else link.rtt_ms for link in status.links}
        samples |= {f"ping:{ping.name}": LOST_SAMPLE if ping.state == "down" else ping.rtt_ms for ping in status.pings}
        previous = self._series.get(status.node, {})
        current = {key: previous.get(key) or SampleSeries() for key in samples}
        for key, rtt_ms in samples.items():
            current[key].add(now, rtt_ms)
        known_nodes = {node.name for node in status.nodes}
        self._series = {node: series for node, series in self._series.items() if node in known_nodes} | {
            status.node: current
        }

    def for_node(self, node: str) -> Mapping[str, SampleSeries]:
        """Return the series that a node has measured, by row key."""
        return self._series.get(node, {})
