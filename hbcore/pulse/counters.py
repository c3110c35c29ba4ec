"""Collect the link statistics that pulse sends to the daemon.

They include datagram counts by class, the source address of each peer's heartbeats, and duplicate node names.
"""

from __future__ import annotations

from collections import Counter

from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.peer_session import HeartbeatClass
from hbcore.ipc import protocol
from hbcore.links.codec.envelope import RejectReason
from hbcore.links.link_set import LinkSet
from hbcore.model.config import SECOND

DUPLICATE_EXPIRY_NS = 5 * SECOND  # how long a duplicate node name is still reported after its last heartbeat


class PulseCounters:
    """Datagram counts and heartbeat source addresses since pulse started."""

    def __init__(self, deadtime_ns: int) -> None:
        self._by_class: Counter[HeartbeatClass | RejectReason] = Counter()
        self._duplicate_expiry_ns = max(DUPLICATE_EXPIRY_NS, deadtime_ns)
        self._sources: dict[str, dict[str, str]] = {}  # by node and link

    def increment(self, kind: HeartbeatClass | RejectReason) -> None:
        self._by_class[kind] += 1

    def record_source(self, node: str, link: str, source: str) -> None:
        """Record the source address of the latest heartbeat from `node` on `link`."""
        self._sources.setdefault(node, {})[link] = source

    def build_report(
        self, links: LinkSet, realtime_error: str, core: PulseCore, now_ns: int
    ) -> protocol.LinkStatistics:
        """Combine the counters with the current link errors and duplicate node names."""
        link_errors = {name: (h.error_code, dict(h.details)) for name, h in links.stats.items()}
        own_links = tuple(name for name, h in links.stats.items() if h.is_local)
        detector = core.duplicate_detector
        duplicate_macs = (
            detector.last_duplicate[1] if detector.refused else self._recent_macs(detector.last_duplicate, now_ns)
        )
        peer_duplicate_macs = self._recent_macs(max(peer.last_duplicate for peer in core.peers.values()), now_ns)
        return protocol.LinkStatistics(
            {kind.value: count for kind, count in self._by_class.items()},
            link_errors,
            own_links,
            realtime_error,
            links.recent_rejections,
            duplicate_macs,
            peer_duplicate_macs,
            dict(self._sources),
        )

    def _recent_macs(self, last_duplicate: tuple[int, tuple[bytes, ...]], now_ns: int) -> tuple[bytes, ...]:
        at_ns, macs = last_duplicate
        return macs if at_ns > 0 and now_ns - at_ns < self._duplicate_expiry_ns else ()
