"""Recent round-trip times of each node's links and ping nodes."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct, field

from hbcore.api.schema import ClusterStatus
from hbtui.views.rows import link_key
from hbtui.views.sparkline import LOST_SAMPLE, SampleSeries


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
