"""Control: does my own network work? One reference address, asked all the time.

Owns ok / no and for how long; suspension is decided with the peer's verdict beside mine.
Invariant: ok means an answer to a request at most L old; own stalls and carrier changes restart "without a break".
Must not know what is done about it.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.config import SECOND
from hbcore.model.heartbeat import Verdict
from hbcore.model.timing import LeaseTiming

ALONE_NS = 2 * SECOND  # a kernel asks for a silent neighbour once a second (arp(7), retrans_time): one hears it later
OFTEN_NS, MANY_BREAKS = 10 * SECOND, 5  # restless: so many breaks in a row, each so soon after the one before


class Control(Struct):
    """One ping node or gateway. `born_ns`: since when it is asked for this engine.

    `asked_ns`: send time of the newest request that was answered (0 = never). `breaks`: how often in a row it fell
    silent within OFTEN_NS after it had answered again.
    """

    name: str
    lease: LeaseTiming
    born_ns: int
    asked_ns: int = 0
    rtt_ns: int = 0
    steady_from_ns: int = 0
    both_no_since_ns: int = 0
    peer_alone_since_ns: int = 0
    suspended: bool = False
    breaks: int = 0

    def answered(self, sent_ns: int, at_ns: int) -> None:
        if sent_ns - self.asked_ns > self.lease.lease_ns:
            self.breaks = self.breaks + 1 if sent_ns - self.steady_from_ns <= OFTEN_NS else 0
            self.steady_from_ns = sent_ns
        self.asked_ns = max(self.asked_ns, sent_ns)
        self.rtt_ns = at_ns - sent_ns
        if self.ok(at_ns):  # not the late answer to an old request, sent on when ARP was answered at last
            self.suspended = False
            self.both_no_since_ns = 0

    def goes_on(self, at_ns: int) -> None:
        """It answers as before; pulse would tell otherwise."""
        self.asked_ns = max(self.asked_ns, at_ns - self.lease.keepalive_ns)

    @property
    def silent_from_ns(self) -> int:
        """Since when its silence counts: nobody could be told of an answer before it was asked."""
        return self.asked_ns or self.born_ns

    def untold(self, now_ns: int) -> bool:
        """No answer could be told of yet."""
        return not self.asked_ns and now_ns - self.born_ns <= self.lease.lease_ns

    def broken(self, now_ns: int) -> None:
        """Own stall or carrier change: what was steady has to prove itself again."""
        self.steady_from_ns = now_ns

    def late_at_ns(self, *, heard: bool) -> int:
        """When the next answer is overdue: half a keepalive after it should have been there. `heard`: the other node is
        heard, so that pulse reads answers along with its heartbeats, up to a keepalive later.
        """
        return self.asked_ns + (5 if heard else 3) * self.lease.keepalive_ns // 2

    def ok(self, now_ns: int) -> bool:
        return self.asked_ns > 0 and now_ns - self.asked_ns <= self.lease.lease_ns

    def verdict(self, now_ns: int) -> Verdict:
        if self.ok(now_ns):
            return Verdict.OK
        return Verdict.SUSPENDED if self.suspended else Verdict.NO

    def steady(self, now_ns: int) -> bool:
        """ok without a break for D."""
        return self.ok(now_ns) and now_ns - self.steady_from_ns >= self.lease.deadtime_ns

    def restless(self, now_ns: int) -> bool:
        """It answers now and then, and so may never be steady when it is needed: many routers limit ICMP."""
        return self.breaks >= MANY_BREAKS and now_ns - self.steady_from_ns <= OFTEN_NS

    def peer_alone(self, now_ns: int) -> bool:
        """It has answered the other node, and not this one, for D; for longer than ARP may take, if never this one."""
        if self.suspended or not self.peer_alone_since_ns:
            return False
        least_ns = self.lease.deadtime_ns if self.asked_ns else max(self.lease.deadtime_ns, ALONE_NS)
        return now_ns - self.peer_alone_since_ns >= least_ns

    def compare(self, now_ns: int, peer: Verdict) -> None:
        """Called while heard two-way: neither reaches it for D -> the veto is suspended until it answers one of them
        (safety.md 4). One that answers the peer alone, for longer than ARP may take: then this node's own network is
        at fault after all; before that its answer may just be on the way.
        """
        if self.ok(now_ns) or peer is not Verdict.OK:
            self.peer_alone_since_ns = 0
        elif not self.peer_alone_since_ns:
            self.peer_alone_since_ns = now_ns
        elif now_ns - self.peer_alone_since_ns >= max(self.lease.deadtime_ns, ALONE_NS):
            self.suspended = False
        if self.ok(now_ns) or peer is Verdict.OK or peer is Verdict.NONE:
            self.both_no_since_ns = 0
        elif not self.both_no_since_ns:
            self.both_no_since_ns = now_ns
        elif now_ns - self.both_no_since_ns >= self.lease.deadtime_ns:
            self.suspended = True
