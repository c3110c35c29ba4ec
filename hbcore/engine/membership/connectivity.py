"""Check this node's network connectivity by continuously pinging a ping node or gateway.

A check is OK if a request sent within the last lease time was answered. If the target answers neither node for a
deadtime, the check is suspended: its failure then proves nothing about this node's network.
See docs/design/two-nodes.md#connectivity.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.config import SECOND
from hbcore.model.heartbeat import Connectivity
from hbcore.model.timing import LeaseTiming

# The kernel retries ARP for an unresponsive neighbor only once a second (arp(7), retrans_time), so one node may get
# replies that much later than the other.
ARP_GRACE_NS = 2 * SECOND
# A check is flapping after this many consecutive outages, each ending within the interval after the previous one.
FLAP_INTERVAL_NS, FLAP_THRESHOLD = 10 * SECOND, 5


class ConnectivityCheck(Struct):
    """The ping results for one ping node or gateway. Timestamps are 0 when not set."""

    name: str
    lease: LeaseTiming
    started_ns: int  # when pinging started for this engine
    last_success_ns: int = 0  # send time of the latest request that was answered
    rtt_ns: int = 0
    steady_since_ns: int = 0  # start of the current period without an outage, local stall or carrier change
    connected_since_ns: int = 0  # see `hbcore.engine.membership.grace`
    both_failing_since_ns: int = 0  # since when the target has answered neither node
    peer_only_since_ns: int = 0  # since when the target has answered only the peer
    suspended: bool = False
    flap_count: int = 0  # consecutive outages that ended within FLAP_INTERVAL_NS of the previous recovery

    def record_reply(self, sent_ns: int, at_ns: int) -> None:
        """Record a reply that arrived at `at_ns` for the request sent at `sent_ns`."""
        if sent_ns - self.last_success_ns > self.lease.lease_ns:
            self.flap_count = self.flap_count + 1 if sent_ns - self.steady_since_ns <= FLAP_INTERVAL_NS else 0
            self.steady_since_ns = sent_ns
        self.last_success_ns = max(self.last_success_ns, sent_ns)
        self.rtt_ns = at_ns - sent_ns
        # A late reply to an old request, which was queued until ARP resolved, must not end the suspension.
        if self.is_ok(at_ns):
            self.suspended = False
            self.both_failing_since_ns = 0

    def assume_reply(self, at_ns: int) -> None:
        """Assume that the target was still answering at `at_ns`.

        This is used while nothing changes ("steady state"), when pulse does not forward routine ping replies.
        """
        self.last_success_ns = max(self.last_success_ns, at_ns - self.lease.keepalive_ns)

    @property
    def silent_since_ns(self) -> int:
        """The start of the target's silence: the last success, or the start of pinging if it has never answered."""
        return self.last_success_ns or self.started_ns

    def is_awaiting_first_reply(self, now_ns: int) -> bool:
        """True if there has been no reply yet, but pinging started at most one lease time ago."""
        return not self.last_success_ns and now_ns - self.started_ns <= self.lease.lease_ns

    def reset_steady_period(self, now_ns: int) -> None:
        """Require another deadtime of replies before the check counts as stable, after a stall or carrier change."""
        self.steady_since_ns = now_ns

    def overdue_at_ns(self, *, peer_heard: bool) -> int:
        """Return when the next reply is overdue: half a heartbeat interval after it is expected.

        If `peer_heard`, one more interval is allowed, because pulse then reads replies together with the peer's
        heartbeats.
        """
        return self.last_success_ns + (5 if peer_heard else 3) * self.lease.keepalive_ns // 2

    def is_ok(self, now_ns: int) -> bool:
        """True if a request sent within the last lease time was answered."""
        return self.last_success_ns > 0 and now_ns - self.last_success_ns <= self.lease.lease_ns

    def connectivity(self, now_ns: int) -> Connectivity:
        if self.is_ok(now_ns):
            return Connectivity.OK
        return Connectivity.SUSPENDED if self.suspended else Connectivity.FAILED

    def is_steady(self, now_ns: int) -> bool:
        """True if the check has been OK without interruption for a deadtime."""
        return self.is_ok(now_ns) and now_ns - self.steady_since_ns >= self.lease.deadtime_ns

    def is_flapping(self, now_ns: int) -> bool:
        """True if the target answers only intermittently, as routers that rate-limit ICMP do.

        Such a check may never stay OK for a full deadtime, which a takeover requires.
        """
        return self.flap_count >= FLAP_THRESHOLD and now_ns - self.steady_since_ns <= FLAP_INTERVAL_NS

    def answers_peer_only(self, now_ns: int) -> bool:
        """True if the target has answered the peer, but not this node, for a deadtime.

        If it has never answered this node, the period is at least ARP_GRACE_NS. A suspended check returns False.
        """
        if self.suspended or not self.peer_only_since_ns:
            return False
        required_ns = self.lease.deadtime_ns if self.last_success_ns else max(self.lease.deadtime_ns, ARP_GRACE_NS)
        return now_ns - self.peer_only_since_ns >= required_ns

    def compare_with_peer(self, now_ns: int, peer: Connectivity) -> None:
        """Suspend the check if its target answers neither node, or resume it. `peer` is the peer's result.

        Call this only while both nodes hear each other. If neither reaches the target for a deadtime, the check is
        suspended (docs/design/two-nodes.md#connectivity). If the target then answers only the peer, this node's network
        is at fault after all and the suspension ends. That takes at least ARP_GRACE_NS, because until then this node's
        reply may just be delayed.
        """
        if self.is_ok(now_ns) or peer is not Connectivity.OK:
            self.peer_only_since_ns = 0
        elif not self.peer_only_since_ns:
            self.peer_only_since_ns = now_ns
        elif now_ns - self.peer_only_since_ns >= max(self.lease.deadtime_ns, ARP_GRACE_NS):
            self.suspended = False
        if self.is_ok(now_ns) or peer is Connectivity.OK or peer is Connectivity.NONE:
            self.both_failing_since_ns = 0
        elif not self.both_failing_since_ns:
            self.both_failing_since_ns = now_ns
        elif now_ns - self.both_failing_since_ns >= self.lease.deadtime_ns:
            self.suspended = True
