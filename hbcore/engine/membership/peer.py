"""This node's view of a peer: when and on which links it was heard, and what it reports about each group.

A peer is two-way, one-way, lost, left or never seen. It is declared lost only after a full deadtime of silence during
which this node was running, and never before initdead has passed since boot. Local stalls only extend the wait.
"""

from __future__ import annotations

from msgspec import Struct, field

from hbcore.engine.membership.connectivity import Control
from hbcore.engine.policy.two_node_table import Peer
from hbcore.model.config import MS, SECOND, Timing
from hbcore.model.events import Heard
from hbcore.model.heartbeat import Frame, GroupReport, Mode, NodeReport, Stand, State, Verdict
from hbcore.model.timing import LeaseTiming

LATE_WINDOW_NS = 300 * SECOND
LATE_KEPT = 256
MAX_DEADTIME_MS = 3_600_000
DEAF_NS = 2 * SECOND
LONG_NS = 1 << 62


class Rival(Struct):
    """Times in ns, 0 = not so now."""

    able_since_ns: int = 0  # since when the group could be moved there
    without_ns: int = 0  # since when it says that it has not got the group, nor is stopping it
    control_beats: int = 0  # answers in a row that its control gave clearly later than this node's last did
    control_ns: int = 0  # when its control gave the last of these

    def able(self, able: bool, now_ns: int) -> None:
        if not able:
            self.able_since_ns = 0
        elif not self.able_since_ns:
            self.able_since_ns = now_ns

    def hear(
        self, theirs: GroupReport | None, age_ms: int, at_ns: int, control: Control | None, lease: LeaseTiming
    ) -> None:
        """Its heartbeat of `at_ns`. `age_ms`: of its control's last answer; `control`: this node's on that network."""
        without = theirs is not None and theirs.stand is not Stand.HOLDS and theirs.state is not State.STOPPING
        self.without_ns = (self.without_ns or at_ns) if without else 0
        if theirs is None or control is None:
            return
        answered_ns = at_ns - age_ms * 1_000_000
        if theirs.control is not Verdict.OK or answered_ns - control.silent_from_ns <= lease.deadtime_ns:
            self.control_beats = 0
        elif answered_ns - self.control_ns >= lease.keepalive_ns // 2:  # another answer, not the same
            self.control_beats += 1
            self.control_ns = answered_ns


class Path(Struct):
    """One link to the peer. `late` holds the times of beats that came later than warntime, bounded."""

    name: str
    media: str
    heard_ns: int = 0
    two_way_ns: int = 0
    rtt_ns: int = 0
    late: list[int] = field(default_factory=list)

    def state(self, now_ns: int, timing: Timing, lease: LeaseTiming) -> str:
        """The control API's link state."""
        silent = now_ns - self.heard_ns
        if not self.heard_ns or silent >= timing.deadtime_ns:
            return "down"
        if now_ns - self.two_way_ns >= lease.lease_ns:
            return "one-way" if silent < timing.warntime_ns else "late"
        return "late" if silent >= timing.warntime_ns else "up"

    def late_in_window(self, now_ns: int) -> int:
        return sum(1 for at in self.late if now_ns - at < LATE_WINDOW_NS)


class Shot(Struct):
    """That its power is ordered off (hbcore/engine/policy/fencing.py). `asked`: a person wants it. `begun_ns`: 0 where
    that is not under way. `look`: it was only asked whether it is off. `off_ns`: when its device said that this `life`
    of its machine is over, 0 where nothing follows from it any more. `error`: why it failed last, "" where it did not.
    """

    asked: bool = False
    begun_ns: int = 0
    look: bool = False
    off_ns: int = 0
    life: int = 0
    next_ns: int = 0
    error: str = ""


class PeerView(Struct):
    """One other node. Times in ns, 0 = never."""

    name: str
    timing: Timing
    lease: LeaseTiming
    born_ns: int  # when this node's pulse began to listen
    paths: dict[str, Path]  # by link
    heard_ns: int = 0  # arrival of its newest proven heartbeat
    two_way_ns: int = 0  # ... of the newest that showed that it hears this node, too
    two_way_since_ns: int = 0
    said_after_ns: int = 0  # its newest report is no older than that
    incarnation: int = 0
    report: NodeReport = field(default_factory=NodeReport)
    said: dict[int, GroupReport] = field(default_factory=dict)  # its report by group
    rivals: dict[int, Rival] = field(default_factory=dict)  # ... over time
    news: int = 0  # how often it said something else than before, or began anew
    macs: tuple[bytes, ...] = ()  # of its service interfaces, also those that an earlier daemon learned
    bases: tuple[str, ...] = ()  # ... and their own addresses
    left: bool = False
    left_ns: int = 0
    frame: Frame | None = None  # of its newest heartbeat
    awake_ns: int = 0  # end of a stall of this node since the newest heartbeat, 0 = there was none
    woken_ns: int = 0  # ... of the first in a row
    fenced_incarnation: int = -1
    shot: Shot = field(default_factory=Shot)
    began_ns: int = 0  # when this view of it began: a new daemon knows nothing of the time before
    _lost_at_ns: int = 0  # 0: to be reckoned anew

    def resume(self, silent_from_ns: int, *, left: bool) -> None:
        """What pulse knew of it when this daemon came."""
        self.heard_ns, self.left, self.left_ns = silent_from_ns, left, silent_from_ns if left else 0

    def remember(self, macs: tuple[bytes, ...], bases: tuple[str, ...]) -> None:
        """What an earlier daemon learned of its machine."""
        self.macs, self.bases = macs, bases

    def hear(self, event: Heard) -> bool:
        """Take one beat; True where it is a restart of the peer (a new incarnation)."""
        frame = event.beat.frame
        path = self.paths.get(event.link)
        two_way = event.echo_sent_ns > 0 and event.at_ns - event.echo_sent_ns <= self.lease.lease_ns
        if path is not None:
            if path.heard_ns and event.at_ns - path.heard_ns > self.timing.warntime_ns:
                path.late.append(event.at_ns)
                del path.late[:-LATE_KEPT]
            path.heard_ns = max(path.heard_ns, event.at_ns)
            if two_way:
                path.two_way_ns = max(path.two_way_ns, event.at_ns)
                path.rtt_ns = event.rtt_ns
        if event.repeat:  # it says of the link only that it works
            return False
        self._lost_at_ns = 0
        reborn = frame.incarnation != self.incarnation and self.incarnation != 0
        self.incarnation = frame.incarnation
        self.heard_ns = max(self.heard_ns, event.at_ns)
        self.frame = frame
        if event.at_ns >= self.awake_ns:  # one that waited in the queue does not undo the stall it waited for
            self.awake_ns = self.woken_ns = 0
        self.fenced_incarnation = -1  # what is heard is not off, whatever anybody vouched
        if two_way:
            if not self.two_way_since_ns or event.at_ns - self.two_way_ns >= self.lease.lease_ns or reborn:
                self.two_way_since_ns = event.at_ns
            self.two_way_ns = max(self.two_way_ns, event.at_ns)
        self.said_after_ns = max(self.said_after_ns, event.echo_sent_ns)
        if reborn or event.beat.report != self.report:
            self.news += 1
            self._take(event.beat.report)
        self.left = self.report.mode is Mode.BYE
        self.left_ns = event.at_ns if self.left else 0
        return reborn

    def goes_on(self, link: str, at_ns: int) -> None:
        """It is heard by this link as before, and hears this node; pulse would tell otherwise."""
        self.heard_ns = self.two_way_ns = max(self.heard_ns, at_ns)
        self.said_after_ns = max(self.said_after_ns, at_ns - self.timing.keepalive_ns)
        self._lost_at_ns = 0
        if (path := self.paths.get(link)) is not None:
            path.heard_ns = path.two_way_ns = max(path.heard_ns, at_ns)

    def was_heard(self, at_ns: int, echo_ns: int) -> None:
        """In truth, when last: no later than `goes_on` had it."""
        for path in self.paths.values():
            path.heard_ns, path.two_way_ns = min(path.heard_ns, at_ns), min(path.two_way_ns, at_ns)
        self.heard_ns, self.two_way_ns = at_ns, min(at_ns, echo_ns + self.lease.lease_ns)
        self.said_after_ns = echo_ns
        self._lost_at_ns = 0

    def _take(self, report: NodeReport) -> None:
        """It says something else than before."""
        self.report = report
        self.said = {theirs.group: theirs for theirs in report.groups}
        if report.services:
            self.macs = report.macs
            self.bases = tuple(service.ip for service in report.services if service.ip)

    def stalled(self, from_ns: int, to_ns: int) -> None:
        """I did not listen for so long: D counts from when I was awake again. Short stalls in a row add one D at
        most.
        """
        if not self.woken_ns or to_ns - from_ns >= self.timing.deadtime_ns:
            self.woken_ns = to_ns
        self.awake_ns = min(to_ns, self.woken_ns + self.timing.deadtime_ns)
        self._lost_at_ns = 0

    def silent_ns(self, now_ns: int) -> int:
        return now_ns - (self.heard_ns or self.born_ns)

    def hears_ns(self, node: int) -> int:
        """How long ago it heard the node of this number, when it last said so."""
        echo = self.frame.echo(node) if self.frame is not None else None
        return LONG_NS if echo is None else echo.age_us * 1000

    def late(self, now_ns: int) -> bool:
        """Nothing came for two beats: not one-way but on its way to LOST."""
        return self.silent_ns(now_ns) >= 2 * self.timing.keepalive_ns

    def does_not_hear_us(self, now_ns: int) -> bool:
        """It is heard and has not heard this node for long: while it starts anew that is nothing to tell of."""
        return not self.late(now_ns) and self.not_two_way_ns(now_ns) >= DEAF_NS

    def lost_at_ns(self) -> int:
        """When the present silence makes it LOST."""
        if not self._lost_at_ns:
            deadtime_ns = max(self.timing.deadtime_ns, self.deadtime_ns)
            if self.heard_ns:
                self._lost_at_ns = max(self.heard_ns, self.awake_ns) + deadtime_ns
            else:
                self._lost_at_ns = max(self.born_ns + self.timing.initdead_ns, self.awake_ns + deadtime_ns)
        return self._lost_at_ns

    @property
    def deadtime_ns(self) -> int:
        """The deadtime it lives by: its lease is made for that one, so nobody is LOST before it (heartbeat did the
        same).
        """
        return min(self.report.deadtime_ms, MAX_DEADTIME_MS) * MS

    def state(self, now_ns: int) -> Peer:
        if self.left:
            return Peer.BYE
        if now_ns >= (self._lost_at_ns or self.lost_at_ns()):
            return Peer.LOST
        if not self.heard_ns:
            return Peer.NEVER
        if now_ns - self.two_way_ns < self.lease.lease_ns:
            return Peer.TWO_WAY
        return Peer.ONE_WAY

    def left_long_ago(self, now_ns: int) -> bool:
        """It left, and that is no news any more: it may have come back without being heard."""
        return self.left and now_ns - self.left_ns >= max(self.timing.deadtime_ns, self.deadtime_ns)

    def not_two_way_ns(self, now_ns: int) -> int:
        """How long it has not been heard two-way."""
        return now_ns - (self.two_way_ns or self.began_ns)

    def two_way_for_ns(self, now_ns: int) -> int:
        return now_ns - self.two_way_since_ns if self.state(now_ns) is Peer.TWO_WAY else 0

    @property
    def fenced(self) -> bool:
        """The operator vouched that this very incarnation is off."""
        return self.fenced_incarnation == self.incarnation

    def rival(self, number: int) -> Rival:
        """What it says of a group, over time."""
        return self.rivals.setdefault(number, Rival())

    def says_of(self, number: int) -> GroupReport | None:
        """What it says of a group, None where it does not know the group."""
        return self.said.get(number)
