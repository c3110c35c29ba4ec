"""What pulse counts: datagrams by class, machines that beat in the name of another one, and where others beat from.

Owns the counters and for how long such a machine is spoken of. Must not know why a datagram is what it is.
"""

from __future__ import annotations

from collections import Counter

from hbcore.engine.pulse.core import PulseCore
from hbcore.ipc import protocol
from hbcore.links.link_set import LinkSet
from hbcore.model.config import SECOND

NAMESAKE_NS = 5 * SECOND  # so long it is told after its last beat


class Counts:
    def __init__(self, deadtime_ns: int) -> None:
        self._classes: Counter[str] = Counter()
        self._named_ns = max(NAMESAKE_NS, deadtime_ns)
        self._sources: dict[str, dict[str, str]] = {}  # by node and link

    def add(self, kind: str) -> None:
        self._classes[kind] += 1

    def heard(self, node: str, link: str, source: str) -> None:
        """A heartbeat of `node` came by `link` from the address `source`."""
        self._sources.setdefault(node, {})[link] = source

    def told(self, links: LinkSet, realtime: str, core: PulseCore, now_ns: int) -> protocol.LinkStatistics:
        troubles = {name: (h.error_code, dict(h.details)) for name, h in links.stats.items()}
        own = tuple(name for name, h in links.stats.items() if h.is_local)
        name = core.duplicate_detector
        named = name.last_duplicate[1] if name.refused else self._recent(name.last_duplicate, now_ns)
        beside = self._recent(max(other.last_duplicate for other in core.peers.values()), now_ns)
        return protocol.LinkStatistics(
            dict(self._classes), troubles, own, realtime, links.recent_rejections, named, beside, dict(self._sources)
        )

    def _recent(self, met: tuple[int, tuple[bytes, ...]], now_ns: int) -> tuple[bytes, ...]:
        at_ns, macs = met
        return macs if at_ns > 0 and now_ns - at_ns < self._named_ns else ()
