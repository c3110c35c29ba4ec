"""This node's view of a peer: when and on which links it was heard, and what it reports about each group.

`PeerState` lists the possible states of contact with a peer. It is declared lost only after a full deadtime of silence
during which this node was running, and never before initdead has passed since boot. Local stalls only extend the wait.

A peer that has not been heard may be the sender of heartbeats that this version cannot read. Its initdead then counts
from the last of them (docs/design/heartbeats.md#contact).
"""

from __future__ import annotations

from typing import Literal

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.engine.membership.connectivity import ConnectivityCheck
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.model.config import MS, SECOND, Timing
from hbcore.model.events import HeartbeatReceived
from hbcore.model.heartbeat import (
    CheckHealth,
    Connectivity,
    GroupReport,
    GroupRunState,
    HeartbeatHeader,
    NodeMode,
    NodeReport,
    OwnershipState,
)
from hbcore.model.pulse_snapshot import PeerSnapshot
from hbcore.model.timing import MAX_DEADTIME_MS, NO_TIMERS, LeaseTiming, TurnTimers

LATE_WINDOW_NS = 300 * SECOND  # period over which late heartbeats are counted
MAX_LATE_RECORDS = 256  # per link
ONE_WAY_ALARM_NS = 2 * SECOND  # shorter one-way periods are normal while a peer restarts
INFINITE_AGE_NS = 1 << 62


class Confirmation(Struct, frozen=True):
    """The statement of a fence device or an operator that a node is off.

    Attributes:
        serial: Distinguishes it from earlier ones: the engine time of a local one, the version of a replicated one.
        incarnation: The run of hbcored on that node to which it applies.
        by_device: A fence device made it.
        by_operator: An operator made it, or repeated that of a device.
        at_s: The Unix time of a replicated one, which may arrive much later. None for a local one.
        is_lockout: It says only that the node cannot write to the shared disks.
    """

    serial: int
    incarnation: int
    by_device: bool
    by_operator: bool
    at_s: int | None = None
    is_lockout: bool = False

    def predates(self, unix_s: int) -> bool:
        """True if this is a replicated confirmation that was made before `unix_s`."""
        return self.at_s is not None and self.at_s < unix_s


class PeerGroupHistory(Struct):
    """The history of a peer's reports on one group. A `*_since_ns` field is 0 while its condition is false."""

    eligible_since_ns: int = 0  # since when the group could be moved to the peer
    not_holding_since_ns: int = 0  # since when the peer has reported that it neither holds nor is stopping the group
    peer_only_replies: int = 0  # consecutive ping replies to the peer over a deadtime after this node's last one
    last_reply_ns: int = 0  # when the peer received the last of these replies
    health: CheckHealth | None = None  # the result of the group's checks on the peer; None without a report
    health_since_ns: int = 0  # when that last changed
    check_failed_ns: int = 0  # when it last changed to FAILING

    def set_eligible(self, eligible: bool, now_ns: int) -> None:
        if not eligible:
            self.eligible_since_ns = 0
        elif not self.eligible_since_ns:
            self.eligible_since_ns = now_ns

    def record_heartbeat(
        self, report: GroupReport | None, age_ms: int, at_ns: int, check: ConnectivityCheck | None, lease: LeaseTiming
    ) -> None:
        """Update the history from one of the peer's heartbeats.

        Args:
            report: The peer's report on the group; None if it does not know the group.
            age_ms: The age of the peer's last ping reply on the group's network.
            at_ns: When the heartbeat arrived.
            check: This node's connectivity check on that network, if any.
            lease: This node's lease timing.
        """
        not_holding = (
            report is not None
            and report.ownership is not OwnershipState.HOLDS
            and report.state is not GroupRunState.STOPPING
        )
        self.not_holding_since_ns = (self.not_holding_since_ns or at_ns) if not_holding else 0
        health = None if report is None else report.health
        if health is not self.health:
            self.health, self.health_since_ns = health, at_ns
            self.check_failed_ns = at_ns if health is CheckHealth.FAILING else self.check_failed_ns
        if report is None or check is None:
            return
        answered_ns = at_ns - age_ms * 1_000_000
        if report.connectivity is not Connectivity.OK or answered_ns - check.silent_since_ns <= lease.deadtime_ns:
            self.peer_only_replies = 0
        elif answered_ns - self.last_reply_ns >= lease.keepalive_ns // 2:  # do not count the same reply twice
            self.peer_only_replies += 1
            self.last_reply_ns = answered_ns


class PeerLink(Struct):
    """Heartbeat reception from one peer over one link. Timestamps are 0 when not set."""

    name: str
    media: str
    heard_ns: int = 0  # arrival of the latest heartbeat
    two_way_ns: int = 0  # arrival of the latest heartbeat that showed that the peer hears this node
    rtt_ns: int = 0
    late_times_ns: list[int] = field(default_factory=list)  # arrivals after a gap longer than warntime

    def state(self, now_ns: int, timing: Timing, lease: LeaseTiming) -> Literal["up", "late", "one-way", "down"]:
        """Return the link state for the control API: "up", "late", "one-way" or "down"."""
        silent_ns = now_ns - self.heard_ns
        if not self.heard_ns or silent_ns >= timing.deadtime_ns:
            return "down"
        if now_ns - self.two_way_ns >= lease.lease_ns:
            return "one-way" if silent_ns < timing.warntime_ns else "late"
        return "late" if silent_ns >= timing.warntime_ns else "up"

    def count_recent_late(self, now_ns: int) -> int:
        """Return the number of late heartbeats within the last LATE_WINDOW_NS."""
        return sum(1 for arrived_ns in self.late_times_ns if now_ns - arrived_ns < LATE_WINDOW_NS)


class FenceAttempt(Struct):
    """The progress and result of fencing one peer (see `hbcore.engine.policy.fencing`)."""

    requested: bool = False  # the operator requested fencing, and the attempt has not started yet
    due_since_ns: int = 0  # since when there has been a cause, while this node waits for its turn
    started_ns: int = 0  # 0 if no attempt is in progress
    ready_ns: int = 0  # when a device answered, while the attempt waits for permission to send its command
    cancellable: bool = False  # the attempt is automatic, so it ends with its cause
    cancelled: bool = False
    announced: bool = False  # this daemon has set the `FencingOverride` for the peer
    held_count: int = 0  # two-node mode: how many exclusive groups this node reports as held
    held_since_ns: int = 0  # since when this daemon has reported that number
    status_only: bool = False  # the attempt only queries the power state
    confirmed_off_ns: int = 0  # when the fence device confirmed the power-off; 0 once that has been processed
    incarnation: int = 0  # the incarnation of the peer to which the confirmation applies
    is_lockout: bool = False  # the confirmation comes from storage fencing
    retry_ns: int = 0  # earliest time for an automatic retry after a failure
    error: str = ""  # why the last attempt failed; empty if it succeeded


class PeerView(Struct):
    """This node's view of one other node. Timestamps are 0 when not set."""

    name: str
    timing: Timing
    lease: LeaseTiming
    pulse_started_ns: int  # when this node's pulse started listening
    links: dict[str, PeerLink]  # by link name
    heard_ns: int = 0  # arrival of the latest verified heartbeat
    heard_since_ns: int = 0  # arrival of the latest heartbeat that followed a deadtime of silence
    two_way_ns: int = 0  # arrival of the latest heartbeat that showed that the peer hears this node
    two_way_since_ns: int = 0  # start of the latest uninterrupted two-way period
    report_as_of_ns: int = 0  # the peer sent its latest report at or after this time
    turn_timers: TurnTimers = NO_TIMERS  # the latest values from pulse; see `PeerSession`
    incarnation: int = 0
    report: NodeReport = field(default_factory=NodeReport)
    group_reports: dict[int, GroupReport] = field(default_factory=dict)  # by wire ID
    group_histories: dict[int, PeerGroupHistory] = field(default_factory=dict)  # by wire ID
    change_count: int = 0  # incremented when the report changes or the peer restarts
    has_matched_overrides: bool = False  # it has reported this node's overrides since any gap or cleanup
    macs: tuple[bytes, ...] = ()  # MAC addresses of its service interfaces, possibly learned by an earlier daemon
    base_ips: tuple[str, ...] = ()  # the permanent IP addresses of those interfaces
    left: bool = False  # the peer announced a clean shutdown
    left_ns: int = 0
    last_header: HeartbeatHeader | None = None  # header of the latest heartbeat that this daemon has received
    stall_end_ns: int = 0  # end of a local stall since the latest heartbeat; 0 if there was none
    first_stall_end_ns: int = 0  # end of the first stall in the current series
    known_lost_ns: int = 0  # when the peer was last known to be lost; set at a local stall
    confirmation: Confirmation | None = None  # the local confirmation that the peer is off
    unreachable_since_ns: int = 0  # see `hbcore.engine.membership.grace`
    fence_attempt: FenceAttempt = field(default_factory=FenceAttempt)
    created_ns: int = 0  # when this daemon created the view
    unreadable_ns: int = 0  # arrival of the latest unreadable heartbeat before the peer was first heard
    _lost_at_ns: int = 0  # cached result of lost_at_ns(); 0 if it must be recomputed

    def resume(self, snapshot: PeerSnapshot, stall_ended_ns: int) -> None:
        """Initialize the view with what pulse knew about the peer when this daemon started.

        `two_way_since_ns` stays unset, so whatever requires lasting contact waits for new heartbeats.
        """
        self.incarnation = snapshot.incarnation
        self._store_report(snapshot.report)
        self.heard_ns = snapshot.heard_ns
        self.report_as_of_ns, self.turn_timers = snapshot.echo_ns, snapshot.turn_timers
        if snapshot.echo_ns:
            self.two_way_ns = min(snapshot.heard_ns, snapshot.echo_ns + self.lease.lease_ns)
        self.left = snapshot.report.mode is NodeMode.BYE
        self.left_ns = snapshot.heard_ns if self.left else 0
        if stall_ended_ns > snapshot.heard_ns:  # its start is unknown, so a silent peer is displayed as lost at once
            self.record_local_stall(stall_ended_ns, stall_ended_ns)

    def restore_addresses(self, macs: tuple[bytes, ...], base_ips: tuple[str, ...]) -> None:
        """Restore the peer's MAC addresses and non-virtual IP addresses, as an earlier daemon learned them."""
        self.macs, self.base_ips = macs, base_ips

    def record_heartbeat(self, event: HeartbeatReceived) -> bool:
        """Record a received heartbeat. Return True if it shows that hbcored on the peer has restarted."""
        header = event.heartbeat.header
        peer_link = self.links.get(event.link)
        two_way = event.echo_sent_ns > 0 and event.at_ns - event.echo_sent_ns <= self.lease.lease_ns
        if peer_link is not None:
            if peer_link.heard_ns and event.at_ns - peer_link.heard_ns > self.timing.warntime_ns:
                peer_link.late_times_ns.append(event.at_ns)
                del peer_link.late_times_ns[:-MAX_LATE_RECORDS]
            peer_link.heard_ns = max(peer_link.heard_ns, event.at_ns)
            if two_way:
                peer_link.two_way_ns = max(peer_link.two_way_ns, event.at_ns)
                peer_link.rtt_ns = event.rtt_ns
        self.turn_timers = event.turn_timers
        if event.duplicate:  # a duplicate only shows that this link works
            return False
        self._lost_at_ns = 0
        restarted = header.incarnation != self.incarnation and self.incarnation != 0
        self.incarnation = header.incarnation
        if event.at_ns - self.heard_ns >= self.timing.deadtime_ns:
            self.heard_since_ns = event.at_ns
            self.has_matched_overrides = False
            if self.fence_attempt.error:  # that failure must neither delay nor explain the next loss of this node
                self.fence_attempt.retry_ns, self.fence_attempt.error = 0, ""
        self.heard_ns = max(self.heard_ns, event.at_ns)
        is_first = self.last_header is None
        has_new_pulse = self.last_header is not None and header.incarnation_key != self.last_header.incarnation_key
        if has_new_pulse:  # a node that has just crashed is not stable, even if it missed no heartbeat
            for history in self.group_histories.values():
                history.eligible_since_ns = 0
        self.last_header = header
        # A heartbeat that was queued during a local stall does not cancel the extension for that stall.
        if event.at_ns >= self.stall_end_ns:
            self.stall_end_ns = self.first_stall_end_ns = 0
        # A heartbeat disproves any confirmation that the peer is off.
        self.confirmation = None
        if two_way:
            if not self.two_way_since_ns or event.at_ns - self.two_way_ns >= self.lease.lease_ns or restarted:
                self.two_way_since_ns = event.at_ns
            self.two_way_ns = max(self.two_way_ns, event.at_ns)
        self.report_as_of_ns = max(self.report_as_of_ns, event.echo_sent_ns)
        if restarted or is_first or has_new_pulse or event.heartbeat.report != self.report:
            self.change_count += 1
            self._store_report(event.heartbeat.report)
        self.left = self.report.mode is NodeMode.BYE
        self.left_ns = event.at_ns if self.left else 0
        return restarted

    def record_unreadable(self, at_ns: int) -> None:
        """Record a heartbeat of an incompatible version. It may come from this peer, unless that has been heard."""
        if self.heard_ns:
            return
        self.unreadable_ns = at_ns
        self._lost_at_ns = 0
        if self.confirmation is not None and self.confirmation.serial < at_ns:
            self.confirmation = None

    @property
    def may_be_incompatible(self) -> bool:
        """True if the peer has never been heard, but heartbeats of an incompatible version have."""
        return self.unreadable_ns > 0 and not self.heard_ns

    def is_unreadable(self, now_ns: int) -> bool:
        """True while this node keeps waiting for the peer because of such heartbeats."""
        return self.may_be_incompatible and self.state(now_ns) is PeerState.NEVER_SEEN

    def assume_heartbeat(self, link: str, at_ns: int) -> None:
        """Assume that a heartbeat from the peer arrived on `link` at `at_ns`.

        This is used while nothing changes ("steady state"), when pulse does not forward routine heartbeats.
        """
        self.heard_ns = self.two_way_ns = max(self.heard_ns, at_ns)
        self.report_as_of_ns = max(self.report_as_of_ns, at_ns - self.timing.keepalive_ns)
        self._lost_at_ns = 0
        if (peer_link := self.links.get(link)) is not None:
            peer_link.heard_ns = peer_link.two_way_ns = max(peer_link.heard_ns, at_ns)

    def correct_last_heard(self, at_ns: int, echo_ns: int) -> None:
        """Replace the times that `assume_heartbeat` estimated with the actual ones, which may be earlier.

        Args:
            at_ns: When the peer's latest heartbeat arrived.
            echo_ns: When this node sent the heartbeat that it echoed.
        """
        for peer_link in self.links.values():
            peer_link.heard_ns, peer_link.two_way_ns = min(peer_link.heard_ns, at_ns), min(peer_link.two_way_ns, at_ns)
        self.heard_ns, self.two_way_ns = at_ns, min(at_ns, echo_ns + self.lease.lease_ns)
        self.report_as_of_ns = echo_ns
        self._lost_at_ns = 0

    def _store_report(self, report: NodeReport) -> None:
        """Store a changed report. The known addresses are kept if it lists no interfaces."""
        self.report = report
        self.group_reports = {group_report.group: group_report for group_report in report.groups}
        if report.interfaces:
            self.macs = report.macs
            self.base_ips = tuple(interface.ip for interface in report.interfaces if interface.ip)

    def record_local_stall(self, from_ns: int, to_ns: int) -> None:
        """Restart the deadtime at the end of a period in which this node was not listening.

        A series of short stalls extends the wait by at most one more deadtime.
        """
        if from_ns > self.lost_at_ns():
            self.known_lost_ns = from_ns
        if not self.first_stall_end_ns or to_ns - from_ns >= self.timing.deadtime_ns:
            self.first_stall_end_ns = to_ns
        self.stall_end_ns = min(to_ns, self.first_stall_end_ns + self.timing.deadtime_ns)
        self._lost_at_ns = 0

    def silent_ns(self, now_ns: int) -> int:
        """Return the time since the last heartbeat, or since pulse started if there has been none."""
        return now_ns - (self.heard_ns or self.pulse_started_ns)

    def heard_for_ns(self, now_ns: int) -> int:
        """Return how long the peer has been heard without a deadtime of silence; 0 during such a silence."""
        if self.silent_ns(now_ns) >= self.timing.deadtime_ns:
            return 0
        return now_ns - self.heard_since_ns

    def echo_age_ns(self, node: int) -> int:
        """Return how long the peer had not heard node number `node` when it sent its latest heartbeat.

        The result is INFINITE_AGE_NS if that heartbeat does not acknowledge any heartbeat from that node.
        """
        echo = self.last_header.find_echo(node) if self.last_header is not None else None
        return INFINITE_AGE_NS if echo is None else echo.age_us * 1000

    def is_late(self, now_ns: int) -> bool:
        """True if the peer has been silent for at least two heartbeat intervals.

        This distinguishes a peer that is about to be lost from one that is heard but does not hear this node.
        """
        return self.silent_ns(now_ns) >= 2 * self.timing.keepalive_ns

    def does_not_hear_us(self, now_ns: int) -> bool:
        """True if the peer is heard, but has not heard this node for longer than a restart would explain."""
        return not self.is_late(now_ns) and self.not_two_way_ns(now_ns) >= ONE_WAY_ALARM_NS

    def is_persistently_one_way(self, now_ns: int) -> bool:
        """Like `does_not_hear_us`, but False just after an outage, whose first heartbeats cannot have an echo yet."""
        return self.does_not_hear_us(now_ns) and self.heard_for_ns(now_ns) >= ONE_WAY_ALARM_NS

    @property
    def _effective_deadtime_ns(self) -> int:
        """The longer of this node's deadtime and the peer's, which differ while the timing is being changed."""
        return max(self.timing.deadtime_ns, self.deadtime_ns)

    def lost_at_ns(self) -> int:
        """Return the time at which the peer counts as lost if no further heartbeat arrives."""
        if not self._lost_at_ns:
            deadtime_ns = self._effective_deadtime_ns
            if self.heard_ns:
                self._lost_at_ns = max(self.heard_ns, self.stall_end_ns) + deadtime_ns
            else:
                awaited_ns = max(self.pulse_started_ns, self.unreadable_ns)
                self._lost_at_ns = max(awaited_ns + self.timing.initdead_ns, self.stall_end_ns + deadtime_ns)
        return self._lost_at_ns

    @property
    def deadtime_ns(self) -> int:
        """The deadtime that the peer advertises.

        The peer's lease is derived from it, so the peer must not be declared lost any sooner. Linux-HA heartbeat also
        honored the peer's deadtime.
        """
        return min(self.report.deadtime_ms, MAX_DEADTIME_MS) * MS

    @property
    def grace_ns(self) -> int:
        """The longer of this node's grace period and the one that the peer advertises."""
        return max(self.lease.grace_ns, min(self.report.grace_ms, MAX_DEADTIME_MS) * MS)

    @property
    def turn_grace_ns(self) -> int:
        """The grace period as of the last two-way contact, or the current one if that is unknown."""
        return min(self.turn_timers[0], MAX_DEADTIME_MS) * MS or self.grace_ns

    @property
    def fence_delay_ns(self) -> int:
        """The fence delay as of the last two-way contact or, if that is unknown, the longer of both nodes' delays."""
        delay_ms = self.turn_timers[1] or max(self.timing.fence_delay_ns // MS, self.report.fence_delay_ms)
        return min(delay_ms, MAX_DEADTIME_MS) * MS

    @property
    def echo_lag_ns(self) -> int:
        """How long before `two_way_ns` the peer stopped hearing this node, if later heartbeats show that; otherwise 0.

        An echo counts for a lease, so the node that still hears the other notices a one-way fault that much later.
        """
        return max(0, self.two_way_ns - self.report_as_of_ns) if self.heard_ns > self.two_way_ns else 0

    def is_in_contact(self, now_ns: int) -> bool:
        """True if, within the deadtime, a heartbeat from the peer showed that it also hears this node.

        This tolerates more packet loss than `PeerState.TWO_WAY`, which requires such a heartbeat within the lease time.
        """
        return not self.left and self.two_way_ns > 0 and now_ns - self.two_way_ns < self.timing.deadtime_ns

    def state(self, now_ns: int) -> PeerState:
        if self.left:
            return PeerState.LEFT
        if now_ns >= (self._lost_at_ns or self.lost_at_ns()):
            return PeerState.LOST
        if not self.heard_ns:
            return PeerState.NEVER_SEEN
        if now_ns - self.two_way_ns < self.lease.lease_ns:
            return PeerState.TWO_WAY
        return PeerState.ONE_WAY

    def for_display(self) -> PeerView:
        """Return a view in which a lost peer stays lost until it is heard again. Callers must not modify it.

        Decisions must not use it. They wait another deadtime after a local stall, in which the peer may have returned.
        """
        if self.known_lost_ns > self.heard_ns:
            return replace(self, stall_end_ns=0, _lost_at_ns=0)
        return self

    def is_report_expired(self, now_ns: int) -> bool:
        """True if the peer's report is missing or older than the deadtime.

        A local stall does not extend this time. The report of a peer that has left never expires.
        """
        if self.left:
            return False
        return not self.heard_ns or self.silent_ns(now_ns) >= self._effective_deadtime_ns

    def is_departure_stale(self, now_ns: int) -> bool:
        """True if the peer shut down cleanly at least a deadtime ago, so it may have restarted unnoticed."""
        return self.left and now_ns - self.left_ns >= self._effective_deadtime_ns

    def not_two_way_ns(self, now_ns: int) -> int:
        """Return the time since the peer last showed that it hears this node, or else since this view was created."""
        return now_ns - (self.two_way_ns or self.created_ns)

    def two_way_for_ns(self, now_ns: int) -> int:
        """Return how long this node and the peer have heard each other without interruption; 0 if they do not now."""
        if not self.two_way_since_ns or self.state(now_ns) is not PeerState.TWO_WAY:
            return 0
        return now_ns - self.two_way_since_ns

    def confirm_off(self, at_ns: int, *, by_device: bool, is_lockout: bool = False) -> None:
        """Record that the peer is confirmed to be off or locked out. Any later heartbeat from it revokes that.

        Only the word of a power device outlasts a later confirmation. A lockout and an operator's word must not add up
        to one: the result would overrule the replies of a host that is still running.
        """
        earlier = self.confirmation
        was_powered_off = earlier is not None and earlier.by_device and not earlier.is_lockout
        self.confirmation = Confirmation(
            at_ns,
            self.incarnation,
            by_device or was_powered_off,
            by_operator=not by_device,
            is_lockout=is_lockout and not was_powered_off,
        )

    def group_history(self, wire_id: int) -> PeerGroupHistory:
        """Return the peer's history for a group, creating it on first use."""
        return self.group_histories.get(wire_id) or self.group_histories.setdefault(wire_id, PeerGroupHistory())

    def group_report(self, wire_id: int) -> GroupReport | None:
        """Return the peer's latest report on a group, or None if it does not know the group."""
        return self.group_reports.get(wire_id)
