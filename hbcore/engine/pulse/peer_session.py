"""Order one peer's heartbeats, reject replays and detect restarts (docs/design/heartbeats.md#contact).

A heartbeat that does not echo this node's nonce, or that was seen before, never counts as proof that the peer is alive.
At most it affects which nonce this node echoes, or is recorded as coming from a second machine with the peer's name.

An incarnation is one run of the peer's pulse process. A heartbeat from an earlier incarnation, or with an old sequence
number, is accepted only if its echo proves that it is not a replay. That happens when a virtual machine is restored
from a memory snapshot.
"""

from __future__ import annotations

from collections import OrderedDict
from enum import StrEnum

from msgspec import Struct, field

from hbcore.model.config import Timing
from hbcore.model.heartbeat import Echo, Heartbeat, HeartbeatHeader, IncarnationKey, NodeMode, NodeReport
from hbcore.model.pulse_snapshot import PeerSnapshot
from hbcore.model.timing import NO_TIMERS, TakeoverTimers, TurnTimers

MAX_INCARNATIONS = 64  # incarnations remembered per node
MAX_CANDIDATES = 16
LISTEN_INTERVALS = 2  # heartbeat intervals for which a booted node listens for its own name before it sends


class HeartbeatClass(StrEnum):
    """The classification of a well-formed datagram.

    Each datagram is counted exactly once, either under one of these or under one of the codec's rejection reasons.
    """

    ACCEPTED = "accepted"
    REPEAT = "repeat"  # already received on another link
    OWN = "own"  # this node's own, such as a looped-back multicast
    DUPLICATE_NAME = "duplicate-name"  # from another machine with this node's name
    REPLAYED = "replayed"
    UNPROVEN = "unproven"  # does not echo this node's nonce
    FLOW_PAGE = "flow-page"  # not a heartbeat, but a page of the peer's connection list (hbcore/model/tcp_flows.py)


class PeerIncarnation(Struct):
    """One run (incarnation) of a peer's pulse process, with its highest sequence number overall and per link."""

    nonce: int
    seq: int = 0
    last_heard_ns: int = 0
    seq_by_link: dict[str, int] = field(default_factory=dict)


class SavedPeerSession(Struct, frozen=True):
    """The part of a `PeerSession` that survives a hot restart."""

    incarnations: tuple[tuple[IncarnationKey, PeerIncarnation], ...]
    current: IncarnationKey | None
    last_heard_ns: int
    echo_ns: int
    left: bool
    votes: dict[int, int]
    votes_echo_ns: int
    min_echo_ns: int = 0
    report: NodeReport | None = None
    heard_since_ns: int = 0
    turn_timers: TurnTimers = NO_TIMERS


class PeerSession(Struct):
    """The receive state for one peer.

    Attributes:
        timing: The cluster's timing parameters.
        incarnations: The runs of the peer's pulse process that were accepted so far, oldest first.
        current: The key of the current incarnation, or None if the peer was never heard.
        candidates: New incarnations that can be accepted once they echo this node's nonce.
        last_heard_ns: The arrival time of the latest accepted heartbeat.
        echo_ns: The send time of the latest local heartbeat that the peer has echoed.
        left: The peer announced a clean shutdown.
        last_duplicate: When another incarnation was last heard while the current one was alive, and its MAC addresses.
        report: The report in the latest accepted heartbeat.
        votes: The votes in that report, by group wire ID.
        votes_echo_ns: The send time of the local heartbeat that the latest accepted one echoes. The votes are at least
            that recent.
        min_echo_ns: Set when the peer is restored from a snapshot. Heartbeats with an older echo predate the restore
            and are rejected.
        heard_since_ns: See `PeerSnapshot`.
        turn_timers: The longer of both nodes' advertised grace periods and fence delays, as of the latest two-way
            contact. What either node loads or advertises afterwards may be unknown to the other.
    """

    timing: Timing
    incarnations: OrderedDict[IncarnationKey, PeerIncarnation] = field(default_factory=OrderedDict)
    current: IncarnationKey | None = None
    candidates: OrderedDict[IncarnationKey, PeerIncarnation] = field(default_factory=OrderedDict)
    last_heard_ns: int = 0
    echo_ns: int = 0
    left: bool = False
    last_duplicate: tuple[int, tuple[bytes, ...]] = (0, ())
    report: NodeReport | None = None
    votes: dict[int, int] = field(default_factory=dict)
    votes_echo_ns: int = 0
    min_echo_ns: int = 0
    heard_since_ns: int = 0
    turn_timers: TurnTimers = NO_TIMERS

    @property
    def timers(self) -> TakeoverTimers:
        """The deadtime and grace period in the latest report."""
        return NO_TIMERS if self.report is None else (self.report.deadtime_ms, self.report.grace_ms)

    def receive_heartbeat(self, link: str, at_ns: int, heartbeat: Heartbeat, echo_ns: int) -> HeartbeatClass:
        """Process a heartbeat that echoes this node's nonce, and return ACCEPTED, REPEAT or REPLAYED.

        `echo_ns` is the send time of the echoed heartbeat, or 0 if it is too old to be remembered.
        """
        header, key = heartbeat.header, heartbeat.header.incarnation_key
        if echo_ns < self.min_echo_ns and key in self.incarnations:
            # A live peer's echo is stale too after a long outage, or if this node was restored as well. It may then be
            # waiting for a fresh echo itself, so that neither node would ever accept the other.
            return self._reject_stale(header, at_ns)
        if rolled_back := self._proves_rollback(header, echo_ns):
            del self.incarnations[key]
            self.current = None
        incarnation = self.incarnations.get(key)
        if incarnation is None:
            if not self._can_accept_incarnation(key, at_ns):
                return HeartbeatClass.REPLAYED
            incarnation = self.incarnations[key] = PeerIncarnation(header.nonce)
            self.min_echo_ns = echo_ns if rolled_back else 0
            while len(self.incarnations) > MAX_INCARNATIONS:
                self.incarnations.popitem(last=False)
        elif key != self.current:
            # If it was restored from a snapshot, it accepts this node's heartbeats only once they echo its nonce.
            return self._reject_stale(header, at_ns)
        if header.seq <= incarnation.seq_by_link.get(link, 0) or header.seq + self._replay_window() < incarnation.seq:
            return HeartbeatClass.REPLAYED
        if key != self.current or at_ns - self.last_heard_ns >= self.timing.deadtime_ns:
            self.heard_since_ns = at_ns
        self.current = key
        self.candidates.clear()
        incarnation.seq_by_link[link] = header.seq
        is_repeat = header.seq <= incarnation.seq
        incarnation.seq = max(incarnation.seq, header.seq)
        self.echo_ns = max(self.echo_ns, echo_ns)
        # Only the first copy is a sign of life: an attacker can replay it on a link where it has not arrived yet.
        if is_repeat:
            return HeartbeatClass.REPEAT
        incarnation.last_heard_ns = self.last_heard_ns = max(self.last_heard_ns, at_ns)
        self.left = heartbeat.report.mode is NodeMode.BYE
        self.votes_echo_ns = echo_ns
        if heartbeat.report is not self.report:
            self.report = heartbeat.report
            self.votes = {group.group: group.vote for group in heartbeat.report.groups if group.vote}
        return HeartbeatClass.ACCEPTED

    def export_state(self) -> SavedPeerSession:
        return SavedPeerSession(
            tuple(self.incarnations.items()),
            self.current,
            self.last_heard_ns,
            self.echo_ns,
            self.left,
            self.votes,
            self.votes_echo_ns,
            self.min_echo_ns,
            self.report,
            self.heard_since_ns,
            self.turn_timers,
        )

    def restore_state(self, saved: SavedPeerSession) -> None:
        self.incarnations, self.current = OrderedDict(saved.incarnations), saved.current
        self.last_heard_ns, self.echo_ns, self.left = saved.last_heard_ns, saved.echo_ns, saved.left
        self.votes, self.votes_echo_ns, self.min_echo_ns = saved.votes, saved.votes_echo_ns, saved.min_echo_ns
        self.report = saved.report
        self.heard_since_ns, self.turn_timers = saved.heard_since_ns, saved.turn_timers

    def take_snapshot(self) -> PeerSnapshot | None:
        """Return what a new daemon must know about the peer, or None if it was never heard."""
        if self.current is None or self.report is None:
            return None
        return PeerSnapshot(
            self.current[0], self.report, self.last_heard_ns, self.heard_since_ns, self.echo_ns, self.turn_timers
        )

    def receive_unproven(self, heartbeat: Heartbeat, at_ns: int) -> None:
        """Process a heartbeat that could be a replay, because it does not echo this node's random nonce.

        If it comes from a new incarnation (run of hbcored), that becomes a candidate, whose nonce is echoed so that it
        can complete the handshake. If the current incarnation is still alive, the sender is recorded as a duplicate
        instead.
        """
        header = heartbeat.header
        if header.incarnation_key in self.incarnations:
            return
        if self._can_accept_incarnation(header.incarnation_key, at_ns):
            self._add_candidate(header, at_ns)
        else:
            self.last_duplicate = at_ns, heartbeat.report.macs

    def classify_flow_page(self, key: IncarnationKey) -> HeartbeatClass:
        """Classify one datagram of a list of client TCP connections by its sender.

        `key` identifies the run of the peer's pulse process that sent it. The result is FLOW_PAGE (accepted) for the
        current run, REPLAYED for an earlier one, and otherwise UNPROVEN.
        """
        if key == self.current:
            return HeartbeatClass.FLOW_PAGE
        return HeartbeatClass.REPLAYED if key in self.incarnations else HeartbeatClass.UNPROVEN

    def build_echo(self, node: int, now_ns: int, seq: int) -> Echo | None:
        """Return the acknowledgment of this peer for the outgoing heartbeat `seq`, or None if it was never heard.

        New instances of the peer (incarnations) that have not completed the handshake are acknowledged in turn. If one
        instance is already accepted, the new ones get only every other heartbeat, so that not even a host with the key
        can disrupt two nodes that hear each other.
        """
        incarnation = self.incarnations[self.current] if self.current else None
        if self.candidates and (incarnation is None or seq % 2):
            # Round robin: a running candidate answers its echo, a replayed one never does.
            key = next(iter(self.candidates))
            self.candidates.move_to_end(key)
            incarnation = self.candidates[key]
        if incarnation is None:
            return None
        return Echo(
            node, incarnation.nonce, incarnation.seq, min(2**32 - 1, max(0, now_ns - incarnation.last_heard_ns) // 1000)
        )

    def is_on_time(self, now_ns: int) -> bool:
        """True if the latest heartbeat is less than 1.5 heartbeat intervals old."""
        return now_ns - self.last_heard_ns < 3 * self.timing.keepalive_ns // 2

    def active_links(self, max_lag: int) -> list[str]:
        """Return the links that are at most `max_lag` heartbeats behind the latest one received from the peer."""
        incarnation = self.incarnations[self.current] if self.current else None
        return (
            [link for link, seq in incarnation.seq_by_link.items() if incarnation.seq - seq <= max_lag]
            if incarnation
            else []
        )

    def _reject_stale(self, header: HeartbeatHeader, at_ns: int) -> HeartbeatClass:
        """Classify a heartbeat as a replay. If the peer is silent, echo its nonce so that a live sender can rejoin."""
        if at_ns - self.last_heard_ns >= self.timing.deadtime_ns:
            self._add_candidate(header, at_ns)
        return HeartbeatClass.REPLAYED

    def _add_candidate(self, header: HeartbeatHeader, at_ns: int) -> None:
        # A known candidate keeps its turn. If each of its heartbeats sent it to the back, a dead one would get every
        # echo, and two nodes that have both heard a dead one would never make contact.
        self.candidates[header.incarnation_key] = PeerIncarnation(header.nonce, header.seq, at_ns)
        if len(self.candidates) > MAX_CANDIDATES:
            del self.candidates[min(self.candidates, key=lambda key: self.candidates[key].last_heard_ns)]

    def _proves_rollback(self, header: HeartbeatHeader, echo_ns: int) -> bool:
        """True if a heartbeat that looks like a replay is genuine, because the peer was restored from a snapshot.

        It must echo a heartbeat that this node sent after the peer had been silent for a deadtime, which a replayed
        packet cannot do. The deadtime keeps a clone from displacing a machine that is still running.
        """
        if echo_ns < self.last_heard_ns + self.timing.deadtime_ns:
            return False
        known = self.incarnations.get(header.incarnation_key)
        return known is not None and (header.incarnation_key != self.current or header.seq <= known.seq)

    def _replay_window(self) -> int:
        """Return how many heartbeats a slow link may lag behind: the number sent in two deadtimes."""
        return 2 * self.timing.deadtime_ns // self.timing.keepalive_ns

    def _can_accept_incarnation(self, key: IncarnationKey, at_ns: int) -> bool:
        """True if the peer's current instance (incarnation) has been silent long enough for `key` to replace it.

        If `key` is newer, the silence must last LISTEN_INTERVALS heartbeat intervals, so that a clone of a running
        machine is not accepted. If it is older, as after a node was reinstalled, the silence must last a full deadtime.
        """
        if self.current is None:
            return True
        is_newer = key[:2] > self.current[:2]
        required_silence_ns = LISTEN_INTERVALS * self.timing.keepalive_ns if is_newer else self.timing.deadtime_ns
        return at_ns - self.incarnations[self.current].last_heard_ns >= required_silence_ns
