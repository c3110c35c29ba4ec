"""Keep the deadtime and grace period in heartbeats long enough for this node's leases across a change of timing.

The peers wait for the advertised times before they take over. Longer times are therefore announced before the hot
restart, and shorter ones only after the inherited leases have ended (docs/design/configuration.md#timing).
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.pulse.peer_session import PeerSession
from hbcore.model.config import MS
from hbcore.model.heartbeat import NodeReport
from hbcore.model.timing import NO_TIMERS, TakeoverTimers

MIN_CONFIRMATION_WAIT_MS = 3000  # so that a short stall of a peer does not make a reload fail


class AdvertisedTimers(Struct):
    """The times that heartbeats must advertise at least, whatever the daemon reports.

    Attributes:
        own: The times from which this process derives its leases.
        inherited: Those of the predecessor.
        inherited_until_ns: When the last of its leases ends.
        announced: Those of a waiting successor, if one of them is longer than in `own`.
        announced_ns: Heartbeats sent at or after this time carry `announced`; 0 without an announcement.
    """

    own: TakeoverTimers
    inherited: TakeoverTimers = NO_TIMERS
    inherited_until_ns: int = 0
    announced: TakeoverTimers = NO_TIMERS
    announced_ns: int = 0

    def apply(self, report: NodeReport, now_ns: int) -> NodeReport:
        """Return the report with its times raised as needed."""
        inherited = self.inherited if now_ns <= self.inherited_until_ns else NO_TIMERS
        if inherited == self.announced == NO_TIMERS:
            return report
        deadtime_ms, grace_ms = map(max, (report.deadtime_ms, report.grace_ms), inherited, self.announced)
        return replace(report, deadtime_ms=deadtime_ms, grace_ms=grace_ms)

    def announce(self, timers: TakeoverTimers, since_ns: int) -> None:
        """Advertise a successor's times from `since_ns` on, if they are longer. NO_TIMERS ends an announcement."""
        if all(new <= old for new, old in zip(timers, self.own, strict=True)):
            self.announced, self.announced_ns = NO_TIMERS, 0
        elif timers != self.announced:
            self.announced, self.announced_ns = timers, since_ns

    def find_unaware_peers(self, peers: Mapping[int, PeerSession], now_ns: int) -> tuple[int, ...] | None:
        """Return the indexes of the peers that have not echoed a heartbeat with the announcement.

        The result is None while one of them may still do so.
        """
        unaware = {node: peer for node, peer in peers.items() if peer.echo_ns < self.announced_ns and not peer.left}
        for peer in unaware.values():
            wait_ns = max(self.own[0], peer.timers[0], MIN_CONFIRMATION_WAIT_MS) * MS
            if now_ns < min(self.announced_ns, peer.last_heard_ns) + wait_ns:
                return None
        return tuple(unaware)
