"""The pulse state machine: schedule heartbeats and pings, renew leases, and forward events to the daemon.

Sending heartbeats and renewing leases go together: pulse does both while the daemon is presumed alive, and stops both
when it is not (docs/design/processes.md#supervision). After that, it sends only a few final heartbeats to notify the
peers.
"""

from __future__ import annotations

from collections import OrderedDict

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.pulse.advertised_timers import AdvertisedTimers
from hbcore.engine.pulse.daemon_liveness import DaemonLiveness
from hbcore.engine.pulse.duplicate_name import DuplicateNameDetector
from hbcore.engine.pulse.effects import ForwardEvent, PulseEffect, RemoveAddresses, SendHeartbeat, SendPing
from hbcore.engine.pulse.elections import ElectionClaim, Elections
from hbcore.engine.pulse.handover_schedule import RATE_FACTOR, HandoverSchedule
from hbcore.engine.pulse.leases import Lease, LeaseTable, RenewalResults
from hbcore.engine.pulse.peer_session import HeartbeatClass, PeerSession, SavedPeerSession
from hbcore.engine.pulse.ping_schedule import PingSchedule
from hbcore.engine.pulse.stall_detector import StallDetector
from hbcore.engine.pulse.steady_state import SteadyStateFilter
from hbcore.model.config import SECOND, Timing
from hbcore.model.effects import PublishReport, ReportEvidence, SetLeases
from hbcore.model.events import (
    ElectionWon,
    GroupsAbandoned,
    HeartbeatReceived,
    PingReplied,
    ReceiveQueueDrained,
    UnreadableHeartbeat,
)
from hbcore.model.heartbeat import Heartbeat, HeartbeatHeader, IncarnationKey, NodeMode, NodeReport, OwnershipState
from hbcore.model.pulse_snapshot import PulseSnapshot
from hbcore.model.tcp_flows import FlowPage
from hbcore.model.timing import NO_TIMERS, TakeoverTimers, TurnTimers, compute_lease_timing
from hbcore.model.watchdog import WatchdogPolicy

MAX_SEND_TIMES = 1024  # number of recent heartbeats whose send time is remembered
# An echo may carry only the low 32 bits of a sequence number. At ten heartbeats a second they wrap after 13 years.
ECHO_SEQ_MASK = 2**32 - 1
FINAL_HEARTBEATS = 3  # heartbeats that announce the release of a dead daemon's groups
REFUSAL_INTERVAL_NS = 2 * SECOND  # heartbeat interval of a node that refuses to join because of a duplicate name
LONG_AGO_NS = 1  # the earliest timestamp that does not mean "never"
LARGE_CLUSTER_PEERS = 8  # with this many peers or more, routine heartbeats reach the daemon in batches


class PulseState(Struct, frozen=True):
    """The state that a `PulseCore` passes to its successor in a hot restart, so that peers see no restart.

    Most fields are copies of the attributes of the same name in `PulseCore` and its components.
    """

    incarnation: int
    generation: int
    nonce: int
    seq: int
    send_times: dict[int, int]
    report: NodeReport | None
    last_answered_ns: dict[str, int]
    released_epochs: dict[str, int]
    leases: dict[str, Lease]
    send_from_ns: int
    first_echoed_ns: int
    ping_targets: tuple[str, ...]
    peers: dict[int, SavedPeerSession]
    claims: dict[int, ElectionClaim]
    owners: dict[int, int]  # group wire ID -> index of the node that owns it, as far as this node knows
    at_risk: tuple[str, ...] | None
    reported_ns: int = 0
    stall_ended_ns: int = 0
    unreadable_ns: int = 0


class PulseCore:
    """The state machine of the pulse process. Methods take the current time and return the effects to execute.

    Args:
        node_index: This node's index in the sorted node list.
        cluster: The cluster identifier for the heartbeat header.
        incarnation: The number that identifies this run of hbcored in heartbeats.
        generation: The number of times that pulse has restarted within this run.
        nonce: A nonzero random number. A peer's heartbeat is accepted only if it echoes this number.
        timing: The cluster's timing parameters.
        ping_targets: The configured ping targets. Each is pinged once per heartbeat interval.
        now_ns: The current time.
        resumed: True if a previous pulse process died and may have left groups running. Their leases get no grace
            period and need evidence at once. The listen period for duplicate names is skipped.
        guard_error: Why the kernel guard is unavailable, or "" if it is installed.
        node_count: The number of nodes in the cluster, including this one.
        force_majority: Decide ownership by vote even with two nodes.
        filter_steady_state: Do not forward routine heartbeats and ping replies to the daemon while nothing changes.
    """

    def __init__(
        self,
        *,
        node_index: int,
        cluster: bytes,
        incarnation: int,
        generation: int,
        nonce: int,
        timing: Timing,
        ping_targets: tuple[str, ...],
        now_ns: int,
        resumed: bool = False,
        guard_error: str = "none",
        node_count: int = 2,
        force_majority: bool = False,
        filter_steady_state: bool = False,
    ) -> None:
        self.lease_timing = compute_lease_timing(timing)
        self.leases = LeaseTable(
            self.lease_timing, grace_ns=0 if resumed else self.lease_timing.lease_ns, guard_error=guard_error
        )
        self.released_epochs: dict[str, int] = {}  # group name -> new epoch, for groups that pulse released itself
        self.duplicate_detector = DuplicateNameDetector(timing, *(LONG_AGO_NS, LONG_AGO_NS) if resumed else (0, 0))
        self.peers = {node: PeerSession(timing) for node in range(node_count) if node != node_index}
        self.pings = PingSchedule(ping_targets, dict.fromkeys(ping_targets, now_ns), {})
        self.daemon = DaemonLiveness()
        self.handover = HandoverSchedule(timing)
        self._uses_majority = force_majority or node_count > 2
        self._elections = Elections(node_index, node_count)
        self._timing = timing
        # The header of the latest heartbeat sent.
        self._last_header = HeartbeatHeader(cluster, node_index, incarnation, generation, 0, nonce)
        self._send_times: OrderedDict[int, int] = OrderedDict()  # keyed by seq & ECHO_SEQ_MASK
        self._stall_detector = StallDetector()
        self._last_sent_ns = 0  # when the latest heartbeat was sent
        self._next_heartbeat_ns = now_ns
        self._last_received_ns = now_ns  # arrival of the latest valid heartbeat or ping reply
        self._unreadable_ns = 0  # the time of the latest `UnreadableHeartbeat`
        self._steady_state = SteadyStateFilter(timing, enabled=filter_steady_state)
        self._advertised = AdvertisedTimers(self.lease_timing.takeover_timers)
        self._sent_turn_timers: TurnTimers = NO_TIMERS  # those in the latest heartbeat sent

    def export_state(self) -> PulseState:
        """Return the state for a hot restart. This instance must not send heartbeats or renew leases afterwards.

        If this node refused to join because of a duplicate name, the successor listens for its name again, as after a
        boot.
        """
        header, detector, daemon = self._last_header, self.duplicate_detector, self.daemon
        report, send_from_ns, first_echoed_ns = daemon.report, detector.send_from_ns, detector.first_echoed_ns
        report = report and self._advertised.apply(report, self._last_sent_ns)
        if detector.refused:
            report, send_from_ns, first_echoed_ns = None, 0, 0
        return PulseState(
            *header.incarnation_key,
            header.seq,
            dict(self._send_times),
            report,
            dict(self.pings.last_answered_ns),
            dict(self.released_epochs),
            dict(self.leases.by_group),
            send_from_ns,
            first_echoed_ns,
            daemon.ping_targets,
            {node: peer.export_state() for node, peer in self.peers.items()},
            self._elections.claims,
            self._group_owners(),
            daemon.at_risk,
            daemon.reported_ns,
            self._stall_detector.stall_ended_ns,
            self._unreadable_ns,
        )

    def _group_owners(self) -> dict[int, int]:
        """Map each group's wire ID to the index of the node that reports owning it."""
        reports = {node: peer.report for node, peer in self.peers.items()} | {
            self._last_header.node: self.daemon.report
        }
        return {
            group.group: node
            for node, report in reports.items()
            if report is not None
            for group in report.groups
            if group.ownership is OwnershipState.HOLDS
        }

    def restore_state(self, state: PulseState, now_ns: int) -> None:
        """Continue from a predecessor's state after a hot restart.

        The predecessor's daemon is treated as having just exited, so the usual grace period starts at `now_ns`.
        """
        self._last_header = replace(
            self._last_header,
            incarnation=state.incarnation,
            generation=state.generation,
            seq=state.seq,
            nonce=state.nonce,
        )
        for node, saved in state.peers.items():
            self.peers[node].restore_state(saved)
        self._elections.claims = dict(state.claims)
        self.duplicate_detector.send_from_ns, self.duplicate_detector.first_echoed_ns = (
            state.send_from_ns,
            state.first_echoed_ns,
        )
        self.daemon = DaemonLiveness(
            state.report, state.ping_targets, state.at_risk, last_alive_ns=now_ns, reported_ns=state.reported_ns
        )
        self._stall_detector.stall_ended_ns = state.stall_ended_ns
        self._unreadable_ns = state.unreadable_ns
        self._send_times = OrderedDict(state.send_times)
        # A claim made from now on must be newer than every heartbeat that the predecessor sent.
        self._last_sent_ns = max(state.send_times.values(), default=0)
        self.pings.last_answered_ns, self.released_epochs = dict(state.last_answered_ns), dict(state.released_epochs)
        self.daemon.was_alive = self.daemon.is_presumed_alive(now_ns)
        self.leases.restore_leases(state.leases)
        old, timers = state.report, self._advertised
        self._sent_turn_timers = (old.grace_ms, old.fence_delay_ms) if old else NO_TIMERS
        if old is not None and old.deadtime_ms and (old.deadtime_ms, old.grace_ms) != timers.own:
            self.daemon.report = replace(old, deadtime_ms=timers.own[0], grace_ms=timers.own[1])
            timers.inherited = old.deadtime_ms, old.grace_ms
            timers.inherited_until_ns = max((lease.until_ns for lease in state.leases.values()), default=0)

    def announce_timers(self, timers: TakeoverTimers, now_ns: int) -> None:
        """Advertise a successor's deadtime and grace period if they are longer. NO_TIMERS withdraws them."""
        self._advertised.announce(timers, max(now_ns, self._last_sent_ns + 1))

    def find_unaware_peers(self, now_ns: int) -> tuple[int, ...] | None:
        """Return the indexes of the peers that have not confirmed `announce_timers`, or None while they still may."""
        return self._advertised.find_unaware_peers(self.peers, now_ns)

    def poll_handover(self, now_ns: int, *, with_peers: bool) -> bool:
        """Return True when it is time for `export_state`. Call this after every `on_timer` once the daemon has exited.

        With `with_peers`, all live nodes hand over together, as a new node list requires.
        """
        if not self.handover.is_waiting:
            self._next_heartbeat_ns = now_ns
        return self.handover.poll(self.peers.values() if with_peers else (), now_ns)

    # -- Received heartbeats -------------------------------------------------------------------------------------------

    def receive_heartbeat(
        self, link: str, at_ns: int, heartbeat: Heartbeat
    ) -> tuple[HeartbeatClass, ForwardEvent | None]:
        """Classify a well-formed heartbeat that arrived on `link` at `at_ns`, and update the peer's session.

        Returns:
            The classification, and the event for the daemon. There is no event if the heartbeat is rejected, or if it
            is routine and pulse is filtering out such heartbeats (see `steady_state`).
        """
        header = heartbeat.header
        if header.node == self._last_header.node:
            return self._receive_own_name(at_ns, heartbeat)
        peer = self.peers.get(header.node)
        if peer is None or self.duplicate_detector.refused:
            return HeartbeatClass.UNPROVEN, None  # unknown node, or this node has refused to join
        echo = header.find_echo(self._last_header.node)
        if echo is None or echo.nonce != self.nonce:
            peer.receive_unproven(heartbeat, at_ns)
            return HeartbeatClass.UNPROVEN, None
        echo_ns = self._send_times.get(echo.seq & ECHO_SEQ_MASK, 0)
        routine = heartbeat.report is peer.report and peer.is_on_time(at_ns)
        has_fresh_echo = echo_ns > peer.echo_ns and at_ns - echo_ns <= self.lease_timing.lease_ns
        kind = peer.receive_heartbeat(link, at_ns, heartbeat, echo_ns)
        if kind is HeartbeatClass.REPLAYED:
            return kind, None
        if has_fresh_echo:
            grace_ms, delay_ms = self._sent_turn_timers
            turn_timers = max(grace_ms, heartbeat.report.grace_ms), max(delay_ms, heartbeat.report.fence_delay_ms)
            # The timers can change although the peer's report has not. The event must then reach the daemon.
            routine = routine and turn_timers == peer.turn_timers
            peer.turn_timers = turn_timers
        self.duplicate_detector.first_echoed_ns = self.duplicate_detector.first_echoed_ns or at_ns
        self._last_received_ns = at_ns
        rtt_ns = max(0, at_ns - echo_ns - echo.age_us * 1000) if echo_ns else 0
        if routine and self._steady_state.withholds(header.seq):
            return kind, None
        steady_state_end = None if routine else self._steady_state.end_steady_state(at_ns, self.peers, self.pings)
        event = HeartbeatReceived(
            link, at_ns, heartbeat, echo_ns, kind is HeartbeatClass.REPEAT, rtt_ns, peer.turn_timers
        )
        return kind, ForwardEvent(event, routine and len(self.peers) >= LARGE_CLUSTER_PEERS, steady_state_end)

    def receive_unreadable(self, at_ns: int) -> ForwardEvent | None:
        """Record an authentic heartbeat that cannot be decoded, and return the event for the daemon.

        Anyone can replay such a heartbeat, so there are at most two events per heartbeat interval.
        """
        if at_ns - self._unreadable_ns < self._timing.keepalive_ns // 2:
            return None
        self._unreadable_ns = at_ns
        return ForwardEvent(UnreadableHeartbeat(at_ns))

    def _receive_own_name(self, at_ns: int, heartbeat: Heartbeat) -> tuple[HeartbeatClass, ForwardEvent | None]:
        """Handle a heartbeat with this node's name: a looped-back copy, a replay, or one from another machine."""
        if self._is_own_heartbeat(heartbeat):
            return HeartbeatClass.OWN, None
        if not self.duplicate_detector.check_sender_live(heartbeat, at_ns):
            return HeartbeatClass.REPLAYED, None
        event = self.duplicate_detector.on_duplicate(at_ns, heartbeat, has_leases=bool(self.leases.by_group))
        return HeartbeatClass.DUPLICATE_NAME, None if event is None else ForwardEvent(event)

    def _is_own_heartbeat(self, heartbeat: Heartbeat) -> bool:
        """True if this machine sent the heartbeat, during this run of hbcored or an earlier one.

        A heartbeat from an earlier run is recognized by listing only local MAC addresses. Until those are known, every
        heartbeat with this node's name counts as its own.
        """
        if heartbeat.header.nonce == self.nonce:
            return True
        report = self.daemon.report
        own_macs = set(report.macs) if report else set()
        return not own_macs or own_macs.issuperset(heartbeat.report.macs)

    @property
    def nonce(self) -> int:
        return self._last_header.nonce

    @property
    def incarnation_key(self) -> IncarnationKey:
        """The incarnation, generation and nonce in the headers of this node's heartbeats."""
        return self._last_header.incarnation_key

    def classify_flow_page(self, page: FlowPage) -> HeartbeatClass:
        """Classify one datagram of a list of client TCP connections by its sender.

        The result is FLOW_PAGE (accepted) only if it comes from the hbcored instance that is currently running on a
        peer.
        """
        if page.node == self._last_header.node:
            return HeartbeatClass.OWN
        peer = self.peers.get(page.node)
        return HeartbeatClass.UNPROVEN if peer is None else peer.classify_flow_page(page.incarnation_key)

    @property
    def last_heard_ns(self) -> int:
        """The arrival time of the latest accepted heartbeat from any peer."""
        return max([peer.last_heard_ns for peer in self.peers.values()])

    def take_snapshot(self) -> PulseSnapshot:
        """Return the state from which a new daemon continues. Later changes reach it as events."""
        return PulseSnapshot(
            report=self.daemon.report or NodeReport(),
            reported_ns=self.daemon.reported_ns,
            leases={name: lease.spec for name, lease in self.leases.by_group.items() if not lease.expired_ns},
            peers={node: snapshot for node, peer in self.peers.items() if (snapshot := peer.take_snapshot())},
            ping_answered_ns=dict(self.pings.last_answered_ns),
            stall_ended_ns=self._stall_detector.stall_ended_ns,
            unreadable_ns=self._unreadable_ns,
        )

    @property
    def in_steady_state(self) -> bool:
        """True while nothing changes, so that routine heartbeats and ping replies are not forwarded to the daemon."""
        return self._steady_state.announced is not None

    def can_defer_ping_replies(self, now_ns: int) -> bool:
        """True if ping replies can stay unread until the next heartbeat arrives.

        This saves a wake-up while the cluster is stable (see `steady_state`). Nothing may be overdue, and even if that
        heartbeat is lost, pulse must wake up before the expiry of any lease that a reply could extend. It uses the
        deadline from the last call of `next_deadline()`.
        """
        overdue_ns = self._steady_state.deadline_ns
        return now_ns < overdue_ns and overdue_ns + self._timing.keepalive_ns // 4 < self.leases.ping_reply_deadline_ns

    # -- Input from the daemon, the kernel and ping targets ------------------------------------------------------------

    def on_daemon_changed(self, now_ns: int) -> None:
        """Record that the daemon exited or a new one started, and presume it alive for another DAEMON_GRACE_NS."""
        self._elections.reset_reported()
        self._steady_state.end_steady_state(now_ns, self.peers, self.pings)
        self.daemon.last_alive_ns = now_ns

    def handle_daemon_message(
        self, now_ns: int, message: PublishReport | SetLeases | ReportEvidence
    ) -> list[PulseEffect]:
        """Apply a node report, lease list or probe result from the daemon. An urgent report is sent at once."""
        self.daemon.last_alive_ns = now_ns
        match message:
            case PublishReport(report, urgent, ping_targets):
                self._start_listen_period(now_ns, report)
                self._elections.update_claims(report, self._last_sent_ns)
                self.daemon.report, self.daemon.ping_targets, self.daemon.final_heartbeats_left = (
                    report,
                    ping_targets,
                    0,
                )
                self.daemon.reported_ns = now_ns
                self.released_epochs.clear()
                return self._send_heartbeat(now_ns) if urgent and self.daemon.is_presumed_alive(now_ns) else []
            case SetLeases(specs, undetermined, at_risk, frozen, disarm_watchdog):
                self._record_expired_leases()  # the daemon withdraws them
                self.daemon.set_at_risk(at_risk, undetermined)
                self.daemon.disarm_watchdog = disarm_watchdog
                adopted = any(spec.group in self.leases.frozen for spec in specs)
                effects = self.leases.set_leases(now_ns, specs, undetermined, frozen)
                # The guard must be in place before any heartbeat announces the end of the maintenance.
                return effects + self._renew_leases(now_ns) if adopted else effects
            case ReportEvidence(group, kind, sent_ns):
                self.leases.record_evidence(group, kind, sent_ns)
        return []

    def on_renewal_results(self, now_ns: int, results: RenewalResults) -> list[PulseEffect]:
        """Process the kernel's results for a `RenewLeases` effect."""
        return self.leases.on_renewal_results(now_ns, results)

    def on_ping_reply(self, event: PingReplied) -> ForwardEvent | None:
        """Record a ping reply and return the event for the daemon, or None while routine replies are filtered out."""
        self._last_received_ns = event.at_ns
        self.pings.record_reply(event.ping, event.sent_ns)
        return ForwardEvent(event) if self._steady_state.announced is None else None

    # -- Timers --------------------------------------------------------------------------------------------------------

    def on_timer(self, now_ns: int) -> list[PulseEffect]:
        """Detect stalls, check the daemon's liveness, renew leases, and send the heartbeat and pings that are due.

        Call this only after all queued input has been read.
        """
        effects: list[PulseEffect] = []
        daemon = self.daemon
        if (stall := self._stall_detector.detect_stall(now_ns, self._timing.keepalive_ns)) is not None:
            effects.append(
                ForwardEvent(stall, preceded_by=self._steady_state.end_steady_state(now_ns, self.peers, self.pings))
            )
            # Pulse was not listening, so the stall does not count as daemon silence. The cap keeps the timestamp from
            # moving into the future.
            daemon.last_alive_ns = min(now_ns, daemon.last_alive_ns + stall.to_ns - stall.from_ns)
        daemon_alive = daemon.is_presumed_alive(now_ns)
        if daemon.was_alive and not daemon_alive:
            effects += self._abandon_groups()
            # Overdue peers are no longer checked for from here on, so the steady state must end.
            steady_state_end = self._steady_state.end_steady_state(now_ns, self.peers, self.pings)
            effects += [] if steady_state_end is None else [ForwardEvent(steady_state_end)]
        effects += self.leases.rebuild_guard_if_due(now_ns)
        if daemon_alive and not self.duplicate_detector.refused:
            effects += self._renew_leases(now_ns)
            effects += self._report_won_elections(now_ns)
        daemon.was_alive = daemon_alive
        early_ns = self._send_ahead_ns(now_ns)
        if now_ns >= self._next_heartbeat_ns - early_ns:
            if daemon_alive or daemon.final_heartbeats_left:
                effects += self._send_heartbeat(now_ns)
                daemon.final_heartbeats_left = max(0, daemon.final_heartbeats_left - 1)
            self._next_heartbeat_ns = (
                now_ns + REFUSAL_INTERVAL_NS
                if self.duplicate_detector.refused
                else self._next_heartbeat_time(self._next_heartbeat_ns, now_ns)
            )
            # Report that nothing arrived. The extra quarter interval avoids this when a heartbeat is just about due.
            if now_ns - self._last_received_ns >= self._timing.keepalive_ns * 5 // 4:
                effects.append(ForwardEvent(ReceiveQueueDrained(now_ns)))
        effects += [SendPing(target) for target in self.pings.take_due(now_ns + early_ns, self._next_ping_time(now_ns))]
        if (
            daemon_alive
            and (steady_state_event := self._steady_state.check_steady_state(now_ns, self.peers, self.pings))
            is not None
        ):
            effects.append(ForwardEvent(steady_state_event))
        return effects

    @property
    def _follows_peer_schedule(self) -> bool:
        """True if this node times its heartbeats by the peer's, which applies only with two nodes.

        The node that owns no group follows; if both or neither do, the one with the higher index follows. The follower
        wakes up only once to receive and send. The owner gets an echo right after each heartbeat, so its lease survives
        two consecutive losses.

        The owner thus wakes up twice per interval. It cannot leave the echo unread until its next heartbeat: the gate
        would be renewed an interval later, and so outlast a stall by that much less.
        """
        if len(self.peers) != 1 or self.handover.is_rate_raised(self._last_sent_ns):
            return False
        ((peer_index, peer),) = self.peers.items()
        peer_owns_group = peer.report is not None and any(
            group.ownership is OwnershipState.HOLDS for group in peer.report.groups
        )
        return (peer_owns_group, self._last_header.node) > (bool(self.leases.by_group), peer_index)

    def _send_ahead_ns(self, now_ns: int) -> int:
        """Return how long before its due time the next heartbeat may be sent.

        That is half an interval if this node times its heartbeats by the peer's and has just received one; otherwise 0.
        """
        keepalive_ns = self._timing.keepalive_ns
        return (
            keepalive_ns // 2 if now_ns - self.last_heard_ns < keepalive_ns // 50 and self._follows_peer_schedule else 0
        )

    def _next_heartbeat_time(self, due_ns: int, now_ns: int) -> int:
        """Return when to send the heartbeat after the one due at `due_ns`. Missed heartbeats are not caught up."""
        keepalive_ns = self._timing.keepalive_ns
        if self.handover.is_rate_raised(now_ns):
            return now_ns + keepalive_ns // RATE_FACTOR
        if self._follows_peer_schedule:  # slightly after the peer's next heartbeat is expected
            return now_ns + keepalive_ns * 17 // 16
        due_ns = max(due_ns + keepalive_ns, now_ns + keepalive_ns // 2)
        # Drift toward multiples of the interval, so that a heartbeat coincides with the daemon's periodic jobs at full
        # seconds (hbcore/host/timer_alignment.py) and one wake-up serves both. With three or more nodes, each gets its
        # own offset: containers on one machine share a clock and would otherwise all send at once. Each heartbeat would
        # then echo the peers' second-latest one, and a lease would survive one loss fewer.
        node_count = len(self.peers) + 1
        offset_ns = keepalive_ns * self._last_header.node // node_count if node_count > 2 else 0
        return due_ns - min((due_ns - offset_ns) % keepalive_ns, keepalive_ns // 8)

    def _next_ping_time(self, now_ns: int) -> int:
        """Return when to ping next: together with a heartbeat, so that pulse wakes up only once for both."""
        keepalive_ns = self._timing.keepalive_ns
        due_ns = self._next_heartbeat_ns
        if due_ns - now_ns < keepalive_ns // 2:
            due_ns += keepalive_ns
        return min(due_ns, now_ns + 3 * keepalive_ns // 2)

    def can_feed_watchdog(self, now_ns: int, policy: WatchdogPolicy) -> bool:
        """True unless the watchdog should reset this node. False until a daemon has reported what may run here.

        If other nodes rely on the watchdog, this node needs quorum, or a valid lease for every exclusive group that may
        be running here, and the daemon must not demand a reset. A new lease counts only once it has been renewed, so
        restarting hbcored cannot postpone the reset.

        Otherwise it only ends a hang, so neither leases nor the network matter. A node without a daemon sends no
        heartbeats, and looks hung to its peer. Even so, resetting it helps only if it keeps an exclusive group waiting.
        """
        at_risk = self.daemon.at_risk
        if at_risk is None:
            return False
        if not policy.is_relied_on:
            return self.daemon.is_presumed_alive(now_ns) or not (at_risk or self.daemon.unprobed_at_risk)
        leases = self.leases.by_group
        is_leased = all(
            name in leases and not leases[name].expired_ns and now_ns <= leases[name].verified_until_ns
            for name in at_risk
        )
        return is_leased or (self.daemon.is_presumed_alive(now_ns) and self._is_heard_by_majority(now_ns))

    def _is_heard_by_majority(self, now_ns: int) -> bool:
        """True if more than half of all nodes have heard this one within the lease time of an exclusive group.

        Every election needs one of them, and none of them presumes a reset any sooner than it would for an owner.
        """
        oldest_ns = max(LONG_AGO_NS, now_ns - self.lease_timing.lease_ns - self.lease_timing.grace_ns)
        hearing = 1 + sum(peer.echo_ns >= oldest_ns for peer in self.peers.values())
        return 2 * hearing > 1 + len(self.peers)

    def _renew_leases(self, now_ns: int) -> list[PulseEffect]:
        peers = self.peers.values()
        if not self._uses_majority:
            (peer,) = peers
            has_stalled = 0 < self._stall_detector.expected_ns <= now_ns - self.lease_timing.lease_ns
            was_silent = has_stalled or not self.daemon.was_alive
            return self.leases.renew_leases(
                now_ns, peer.echo_ns, self.pings.last_answered_ns, peer_left=peer.left, was_silent=was_silent
            )
        wire_ids = [lease.spec.wire_id for lease in self.leases.by_group.values() if lease.spec.needs_majority]
        majority_ns = {group: self._elections.majority_confirmed_ns(group, peers) for group in wire_ids}
        return self.leases.renew_leases(
            now_ns, 0, self.pings.last_answered_ns, peer_left=False, majority_ns=majority_ns
        )

    def _report_won_elections(self, now_ns: int) -> list[PulseEffect]:
        """Notify the daemon of newly won majorities. There are none in two-node mode."""
        if not self._elections.claims:
            return []
        self._record_expired_leases()
        won = self._elections.take_new_wins(now_ns, self.lease_timing.lease_ns, self.peers.values())
        return [ForwardEvent(ElectionWon(group, now_ns)) for group in won]

    def _record_expired_leases(self) -> None:
        for lease in self.leases.by_group.values():
            if lease.expired_ns:
                self._elections.on_lease_expired(lease.spec.wire_id, lease.expired_ns)

    def _abandon_groups(self) -> list[PulseEffect]:
        """Give up all leases because the daemon is dead or hung.

        Non-exclusive groups are released and their addresses removed. Exclusive groups keep running unmanaged. The next
        FINAL_HEARTBEATS heartbeats announce this to the peers.
        """
        report = self.daemon.report
        assert report is not None
        non_exclusive = self.leases.non_exclusive_groups()
        groups = []
        for group in report.groups:
            if group.group in non_exclusive and group.ownership is OwnershipState.HOLDS:
                self.released_epochs[non_exclusive[group.group]] = group.epoch + 1
                group = replace(group, ownership=OwnershipState.RELEASED, epoch=group.epoch + 1, vote=0)
            groups.append(replace(group, ready=False))
        report = replace(report, mode=NodeMode.UNMANAGED, groups=tuple(groups))
        self._elections.update_claims(report, self._last_sent_ns)
        self.daemon.report, self.daemon.final_heartbeats_left = report, FINAL_HEARTBEATS
        self.leases.drop_all()
        return [
            RemoveAddresses(tuple(non_exclusive.values())),
            ForwardEvent(GroupsAbandoned(tuple(self.released_epochs.items()))),
        ]

    def _start_listen_period(self, now_ns: int, report: NodeReport) -> None:
        """On the daemon's first report, start listening for another machine that uses this node's name.

        The period restarts if the reported interfaces change before it ends, as they do once the daemon has found them.
        """
        previous = self.daemon.report
        if not self.duplicate_detector.can_send(now_ns) and (
            previous is None or report.interfaces != previous.interfaces
        ):
            self._next_heartbeat_ns = self.duplicate_detector.start_listen_period(now_ns)

    def _send_heartbeat(self, now_ns: int) -> list[PulseEffect]:
        """Return the effect that sends the next heartbeat, or [] during the startup check for a duplicate node name.

        A node that has refused to join because of a duplicate sends no echoes, so no peer accepts its heartbeats.
        """
        report = self.daemon.report
        assert report is not None
        refused, seq = self.duplicate_detector.refused, self._last_header.seq + 1
        if not refused and not self.duplicate_detector.can_send(now_ns):
            return []
        # Send times increase strictly, so that the start of a claim separates earlier heartbeats from later ones.
        self._last_sent_ns = max(now_ns, self._last_sent_ns + 1)
        self._send_times[seq & ECHO_SEQ_MASK] = self._last_sent_ns
        while len(self._send_times) > MAX_SEND_TIMES:
            self._send_times.popitem(last=False)
        echoes = [] if refused else [peer.build_echo(node, now_ns, seq) for node, peer in self.peers.items()]
        self._last_header = replace(self._last_header, seq=seq, echoes=tuple(filter(None, echoes)))
        report = self._advertised.apply(report, now_ns)
        self._sent_turn_timers = report.grace_ms, report.fence_delay_ms
        if self.handover.is_waiting:
            report = replace(report, is_handing_over=True)
        if refused:
            report = replace(report, mode=NodeMode.REFUSED, groups=(), overrides=())
        ping_targets = (*self.daemon.ping_targets, *[""] * len(report.groups))[: len(report.groups)]
        heartbeat = Heartbeat(
            self._last_header, report, self.pings.reply_ages_ms(ping_targets, now_ns, self.lease_timing.lease_ns)
        )
        return [SendHeartbeat(heartbeat)]

    def send_goodbye(self, now_ns: int) -> list[PulseEffect]:
        """Return the effect that sends one more heartbeat. The caller repeats this a few times before a clean exit."""
        return self._send_heartbeat(now_ns) if self.daemon.report is not None else []

    def next_deadline(self, now_ns: int) -> int:
        """Return the latest time at which `on_timer()` must be called.

        Call this after every `on_timer()`. It also arms the stall detector: a call that comes more than one heartbeat
        interval after the deadline is reported as a stall.
        """
        times = [self._next_heartbeat_ns, self.handover.due_ns]
        times += self.pings.due_ns.values()
        times.append(self._steady_state.update_deadline(self.peers, self.pings))
        times += self.leases.deadlines_ns()
        due_ns = min(times)
        self._stall_detector.expect_wakeup(due_ns)
        return max(due_ns, now_ns)
