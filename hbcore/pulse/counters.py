"""What pulse counts: datagrams by class, machines that beat in the name of another one, and where others beat from.

Owns the counters and for how long such a machine is spoken of. Must not know why a datagram is what it is.
"""

from __future__ import annotations

from collections import Counter

from hbcore.engine.pulse.core import PulseCore
from hbcore.ipc import protocol
from hbcore.links.link_set import LinkSet
from hbcore.model.config import SECOND

DUPLICATE_EXPIRY_NS = 5 * SECOND  # so long it is told after its last beat


class PulseCounters:
    def __init__(self, deadtime_ns: int) -> None:
        self._by_class: Counter[str] = Counter()
        self._duplicate_expiry_ns = max(DUPLICATE_EXPIRY_NS, deadtime_ns)
        self._sources: dict[str, dict[str, str]] = {}  # by node and link

    def increment(self, kind: str) -> None:
        self._by_class[kind] += 1

    def record_source(self, node: str, link: str, source: str) -> None:
        """A heartbeat of `node` came by `link` from the address `source`."""
        self._sources.setdefault(node, {})[link] = source

    def build_report(
        self, links: LinkSet, realtime_error: str, core: PulseCore, now_ns: int
    ) -> protocol.LinkStatistics:
        link_errors = {name: (h.error_code, dict(h.details)) for name, h in links.stats.items()}
        own_links = tuple(name for name, h in links.stats.items() if h.is_local)
        name = core.duplicate_detector
        duplicate_macs = name.last_duplicate[1] if name.refused else self._recent_macs(name.last_duplicate, now_ns)
        peer_duplicate_macs = self._recent_macs(max(peer.last_duplicate for peer in core.peers.values()), now_ns)
        return protocol.LinkStatistics(
            dict(self._by_class),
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
