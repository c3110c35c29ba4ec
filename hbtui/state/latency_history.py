"""Latencies of the last minutes: of each node's links and ping nodes, as that node measures them.

Owns these histories. Invariant: what two nodes measured is never in one curve; there is none for what is gone.
Must not know connections or widgets.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct, field

from hbcore.api.schema import ClusterStatus
from hbtui.views.rows import link_key
from hbtui.views.sparkline import LOST, History


class Curves(Struct):
    _of: dict[str, dict[str, History]] = field(default_factory=dict)  # by node, by the key of a row

    def take(self, status: ClusterStatus, now: float) -> None:
        """`now`: when it came, monotonic seconds."""
        samples = {link_key(link): LOST if link.state == "down" else link.rtt_ms for link in status.links}
        samples |= {f"ping:{ping.name}": LOST if ping.state == "down" else ping.rtt_ms for ping in status.pings}
        old = self._of.get(status.node, {})
        mine = {key: old.get(key) or History() for key in samples}
        for key, rtt_ms in samples.items():
            mine[key].add(now, rtt_ms)
        there = {node.name for node in status.nodes}
        self._of = {node: histories for node, histories in self._of.items() if node in there} | {status.node: mine}

    def of(self, node: str) -> Mapping[str, History]:
        return self._of.get(node, {})
