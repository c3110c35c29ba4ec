"""Stop forwarding routine heartbeats and ping replies to the daemon while nothing changes (the "steady state").

On an idle node, waking the daemon for every heartbeat costs more CPU time than everything else. Instead, pulse sends
`SteadyStateBegan`, which promises that the listed peers and ping targets are being heard on time. As soon as one is
late or reports a change, `SteadyStateEnded` gives the daemon the timestamps that it would otherwise have had. See
docs/design/processes.md#supervision.
"""

from __future__ import annotations

from collections.abc import Mapping

from hbcore.engine.pulse.peer_session import PeerSession
from hbcore.engine.pulse.ping_schedule import PingSchedule
from hbcore.model.config import NEVER, SECOND, Timing
from hbcore.model.events import SteadyStateBegan, SteadyStateEnded

SAMPLE_INTERVAL = 10  # while a peer is missing, one in this many routine heartbeats reaches the daemon
SETTLE_INTERVALS = 5  # heartbeat intervals without a change before the steady state begins
CONFIRM_INTERVAL_NS = SECOND  # how often the announcement is repeated, to show that pulse is still listening
MAX_LINK_LAG = 2  # heartbeats by which a link may trail the fastest one and still count as active


class SteadyStateFilter:
    """Decide when the cluster is stable enough (in "steady state") to stop forwarding routine traffic to the daemon.

    Attributes:
        announced: The latest `SteadyStateBegan` sent to the daemon, or None outside the steady state.
        deadline_ns: The latest result of `update_deadline()`, or 0 if that was outside the steady state.
    """

    def __init__(self, timing: Timing, *, enabled: bool) -> None:
        self.announced: SteadyStateBegan | None = None
        self.deadline_ns = 0
        self._keepalive_ns, self._deadtime_ns = timing.keepalive_ns, timing.deadtime_ns
        self._enabled = enabled
        self._last_change_ns = 0  # when the latest non-routine event occurred
        self._next_check_ns = 0  # when to check again, unless something becomes overdue first
        self._peer_missing = False  # the announcement does not cover every peer

    def withholds(self, seq: int) -> bool:
        """True if a routine heartbeat with this sequence number need not be forwarded to the daemon.

        While a peer is missing, one in SAMPLE_INTERVAL is still forwarded, because its echoes show whether its sender
        has lost that peer too.
        """
        return self.announced is not None and not (self._peer_missing and seq % SAMPLE_INTERVAL == 0)

    def end_steady_state(
        self, now_ns: int, peers: Mapping[int, PeerSession], pings: PingSchedule
    ) -> SteadyStateEnded | None:
        """Resume forwarding routine traffic to the daemon after a change, and restart the wait for stability.

        Returns:
            An event with the latest timestamps that were not forwarded, which the daemon must receive before the change
            itself. None if nothing was being filtered out.
        """
        self._last_change_ns, self._next_check_ns = now_ns, 0
        announced, self.announced = self.announced, None
        if announced is None:
            return None
        nodes = dict.fromkeys(node for node, _ in announced.links)
        peer_times = tuple((node, peers[node].last_heard_ns, peers[node].echo_ns) for node in nodes)
        return SteadyStateEnded(
            peer_times, tuple((ping, pings.last_answered_ns.get(ping, 0)) for ping in announced.pings)
        )

    def check_steady_state(
        self, now_ns: int, peers: Mapping[int, PeerSession], pings: PingSchedule
    ) -> SteadyStateBegan | SteadyStateEnded | None:
        """Start, continue or stop filtering out routine traffic. Return the event that notifies the daemon, if any."""
        if not self._enabled or (now_ns < self._next_check_ns and now_ns < self.update_deadline(peers, pings)):
            return None
        self._next_check_ns = now_ns + self._keepalive_ns
        if self.announced is None and now_ns - self._last_change_ns < SETTLE_INTERVALS * self._keepalive_ns:
            return None
        announcement = self._build_announcement(now_ns, peers, pings)
        if self.announced is None:
            self.announced = announcement
            return announcement
        if announcement is None or (announcement.links, announcement.pings) != (
            self.announced.links,
            self.announced.pings,
        ):
            return self.end_steady_state(now_ns, peers, pings)
        if now_ns // CONFIRM_INTERVAL_NS == self.announced.at_ns // CONFIRM_INTERVAL_NS:
            return None
        self.announced = announcement
        return announcement

    def _build_announcement(
        self, now_ns: int, peers: Mapping[int, PeerSession], pings: PingSchedule
    ) -> SteadyStateBegan | None:
        """Return the event that tells the daemon that the cluster is stable, or None if it is not.

        It is not stable if no peer is heard, a heartbeat or ping reply is overdue, or a peer was lost recently.
        """
        links = []
        for node, peer in peers.items():
            if peer.is_on_time(now_ns) and now_ns - peer.echo_ns < 3 * self._keepalive_ns:
                links += [(node, link) for link in peer.active_links(MAX_LINK_LAG)]
            elif peer.last_heard_ns and now_ns - peer.last_heard_ns < 4 * self._deadtime_ns:
                return None
        if not links or any(
            now_ns >= self._ping_overdue_ns(pings.last_answered_ns.get(ping, 0)) for ping in pings.due_ns
        ):
            return None
        self._peer_missing = len({node for node, _ in links}) < len(peers)
        return SteadyStateBegan(now_ns, tuple(links), tuple(pings.due_ns))

    def _ping_overdue_ns(self, last_answered_ns: int) -> int:
        """Return when the next reply is overdue. Must match `ConnectivityCheck.overdue_at_ns`."""
        return last_answered_ns + 5 * self._keepalive_ns // 2

    def update_deadline(self, peers: Mapping[int, PeerSession], pings: PingSchedule) -> int:
        """Store and return the time at which the next heartbeat or ping reply becomes overdue.

        Routine traffic must be forwarded to the daemon again from then on. The result is NEVER if it already is.
        """
        if self.announced is None:
            self.deadline_ns = 0
            return NEVER
        oldest_heard_ns = min([peers[node].last_heard_ns for node, _ in self.announced.links])
        ping_deadlines = [self._ping_overdue_ns(pings.last_answered_ns.get(ping, 0)) for ping in self.announced.pings]
        self.deadline_ns = min([oldest_heard_ns + 3 * self._keepalive_ns // 2, *ping_deadlines])
        return self.deadline_ns
