"""Latencies of the last minutes: of each node's links and ping nodes, as that node measures them.

Owns these histories. Invariant: what two nodes measured is never in one curve; there is none for what is gone.
Must not know connections or widgets.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct, field

from hbcore.api.schema import ClusterStatus
from hbtui.views.rows import link_key
from hbtui.views.sparkline import LOST_SAMPLE, SampleSeries


class LatencyHistory(Struct):
    _series: dict[str, dict[str, SampleSeries]] = field(default_factory=dict)  # by node, by the key of a row

    def record(self, status: ClusterStatus, now: float) -> None:
        """`now`: when it came, monotonic seconds."""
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
        return self._series.get(node, {})
