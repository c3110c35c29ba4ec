"""Track which hosts answer for a group's addresses, and whether the peer's host answers.

Probes use ARP or Neighbor Discovery and run in rounds. Only completed rounds count as silence. If a lost peer answers
for an address, it vetoes a takeover until the address has been silent for a full deadtime.
See docs/design/two-nodes.md#probes.
"""

from __future__ import annotations

from msgspec import Struct, field

from hbcore.engine.policy.two_node_table import VipStatus
from hbcore.model.config import MS, SECOND
from hbcore.model.effects import SendProbe
from hbcore.model.events import ProbeFinished, ProbeReply

ROUND_NS = 100 * MS  # three requests 30 ms apart, plus time to evaluate the replies
VETO_INTERVAL_NS = SECOND  # interval between rounds while a lost peer keeps answering
CONFLICT_NS = 3 * SECOND  # a foreign host must answer for this long to confirm a conflict
CONFLICT_ROUNDS = 3  # and in this many consecutive rounds
FRESH_ROUNDS = 3  # a result stays valid for this many round intervals
PEER_PROBE_GAP_NS = VETO_INTERVAL_NS // 2  # the longest gap in a series of probes at the full rate
VETOED_PROBE_GAP_NS = 3 * VETO_INTERVAL_NS // 2  # the same for a peer whose takeover is vetoed
ROUND_TIMEOUT_NS = 2 * SECOND  # a round without a result is abandoned after this time


class AddressProbe(Struct):
    """The probe schedule and the latest probe results for one group.

    A foreign host is one whose MAC address belongs to no cluster node. The peer's base addresses are the permanent
    addresses of its service interfaces.
    """

    ips: tuple[str, ...]  # the group's addresses
    deadtime_ns: int
    pending_id: int = 0  # ID of the round in progress, 0 if there is none
    requested_ns: int = 0  # when the latest round was requested
    next_round_ns: int = 0
    round_end_ns: int = 0  # end of the last completed round
    round_start_ns: int = 0  # start of the last completed round
    silent_since_ns: int = 0  # start of the first round without a reply from the peer since its last reply
    vetoed: bool = False  # the peer answered for an address although it was lost
    peer_answered_ns: int = 0  # end of the last round in which the peer answered for an address
    peer_ever_answered: bool = False
    peer_macs: tuple[bytes, ...] = ()  # source MAC addresses of those replies
    expected_rounds: int = 0  # rounds in which the peer ran the group and was heard, so it should have answered
    foreign_since_ns: int = 0  # start of the current series of rounds answered by a foreign host
    foreign_rounds: int = 0  # length of that series
    foreign_macs: tuple[bytes, ...] = ()  # foreign hosts that answered in the last round
    peer_host_answered: bool | None = None  # whether a base address answered in the last round; None if unknown
    peer_host_seen_ns: int = 0  # start of the last round in which a base address answered
    peer_confirmed_ns: int = 0  # start of the last round in which the peer itself, and no cache, answered at all
    peer_silent_since_ns: int = 0  # start of the series of rounds in which the peer answered for no address at all
    ping_target_seen_ns: int = 0  # start of the last round in which the ping target answered
    peer_probing_since_ns: int = 0  # start of the peer's latest uninterrupted series of probes for the addresses
    peer_waiting_since_ns: int = 0  # the same, for a series that may be as slow as under a veto
    peer_probed_ns: int = 0  # when the last of these probes arrived
    neighbour_seen_ns: int = 0  # start of the last round in which any neighbor answered
    neighbour_since_ns: int = 0  # start of the latest series of such rounds
    peer_base_ips: tuple[str, ...] = field(default=())  # the base addresses probed in the latest round
    ping_ips: tuple[str, ...] = field(default=())  # the ping target's addresses probed in the latest round

    @property
    def due_ns(self) -> int:
        """The earliest time at which the next round may start."""
        return max(self.next_round_ns, self.requested_ns + ROUND_TIMEOUT_NS if self.pending_id else 0)

    def request_round(
        self,
        now_ns: int,
        probe_id: int,
        device: str,
        source: str,
        peer_base_ips: tuple[str, ...],
        macs: tuple[bytes, ...],
        *,
        neighbours: bool,
        single_attempt: bool,
        ping_ips: tuple[str, ...] = (),
    ) -> SendProbe | None:
        """Start a probe round and return its effect; None if no round is due or there is no interface.

        Args:
            now_ns: The current time.
            probe_id: Nonzero ID that the result will carry.
            device: The interface to probe on.
            source: This node's own address on that interface.
            peer_base_ips: Probed in addition to the group's addresses, to see whether the peer's host is up.
            macs: MAC addresses whose replies must be confirmed by a unicast request.
            neighbours: Also check whether any neighbor answers.
            single_attempt: Send one request instead of three. For routine rounds, where no reply is expected and the
                next round would catch a missed one.
            ping_ips: Also probed, to tell a ping target that drops ICMP from one that is unreachable.
        """
        if not device or now_ns < self.due_ns:
            return None
        self.pending_id, self.requested_ns, self.peer_base_ips = probe_id, now_ns, peer_base_ips
        self.ping_ips = ping_ips
        targets = (*self.ips, *peer_base_ips, *ping_ips)
        return SendProbe(probe_id, device, source, targets, macs, neighbours, 1 if single_attempt else 3)

    def record_round(
        self,
        event: ProbeFinished,
        cluster_macs: tuple[bytes, ...],
        own_macs: tuple[bytes, ...],
        *,
        veto: bool,
        expected: bool,
    ) -> None:
        """Record the replies of a completed round and schedule the next one.

        Args:
            event: The result of the round.
            cluster_macs: The known MAC addresses of the other nodes; empty if none was learned yet.
            own_macs: This node's MAC addresses, whose replies for the group's addresses are ignored.
            veto: The peer was lost when the round started, so a reply from it vetoes a takeover.
            expected: The peer was heard and ran the group throughout the round, so it should have answered.
        """
        self.pending_id = 0
        replies = [reply for reply in event.replies if reply.ip in self.ips and reply.mac not in own_macs]
        # An unconfirmed reply with the peer's MAC address may come from a switch's cache. Until the peer's MAC
        # addresses are known, any reply may be from the peer.
        peer_replies = [
            reply for reply in replies if not cluster_macs or (reply.mac in cluster_macs and reply.confirmed)
        ]
        foreign_replies = [reply for reply in replies if cluster_macs and reply.mac not in cluster_macs]
        self.peer_host_answered = any(
            reply.ip in self.peer_base_ips and (not cluster_macs or reply.mac in cluster_macs)
            for reply in event.replies
        )
        self.round_start_ns, self.round_end_ns = event.started_ns, event.ended_ns
        if self.peer_host_answered:
            self.peer_host_seen_ns = event.started_ns
        if any(reply.confirmed and reply.mac in cluster_macs for reply in event.replies):
            self.peer_confirmed_ns = event.started_ns
        if event.neighbours:
            if event.started_ns - self.neighbour_seen_ns > FRESH_ROUNDS * ROUND_NS:
                self.neighbour_since_ns = event.started_ns
            self.neighbour_seen_ns = event.started_ns
        if any(reply.ip in self.ping_ips for reply in event.replies):
            self.ping_target_seen_ns = event.started_ns
        peer_silent = not peer_replies and not self.peer_host_answered
        self.peer_silent_since_ns = (self.peer_silent_since_ns or event.started_ns) if peer_silent else 0
        self.expected_rounds += expected
        self._record_peer_answers(event, peer_replies, veto)
        self._record_foreign_answers(event, foreign_replies)
        self.next_round_ns = event.started_ns + ROUND_NS

    def _record_peer_answers(self, event: ProbeFinished, answers: list[ProbeReply], veto: bool) -> None:
        if answers:
            self.peer_ever_answered = True
            self.peer_answered_ns = event.ended_ns
            self.peer_macs = _distinct_macs(answers)
            self.silent_since_ns = 0
            self.vetoed = self.vetoed or veto
        elif not self.silent_since_ns:
            self.silent_since_ns = event.started_ns
        elif self.vetoed and event.ended_ns - self.silent_since_ns >= self.deadtime_ns:
            self.vetoed = False

    def _record_foreign_answers(self, event: ProbeFinished, answers: list[ProbeReply]) -> None:
        if answers:
            self.foreign_since_ns = self.foreign_since_ns or event.started_ns
            self.foreign_rounds += 1
            self.foreign_macs = _distinct_macs(answers)
        else:
            self.foreign_since_ns = self.foreign_rounds = 0
            self.foreign_macs = ()

    def record_send_failure(self, ended_ns: int) -> None:
        """Retry a round that could not be sent. The failure does not count as silence."""
        self.pending_id = 0
        self.next_round_ns = ended_ns + ROUND_NS

    def schedule_now(self) -> None:
        """Make the next probe round due at once, e.g. to run in parallel with a start after the peer's release."""
        self.next_round_ns = self.round_start_ns = 0

    def throttle_if_vetoed(self) -> None:
        """Slow down to one round a second while a lost peer blocks the takeover by still answering for an address."""
        if self.vetoed and not self.silent_since_ns:
            self.next_round_ns = max(self.next_round_ns, self.round_start_ns + VETO_INTERVAL_NS)

    def discard_results(self) -> None:
        """Invalidate the last round and restart the silence period, e.g. after a local stall or a carrier change."""
        self.silent_since_ns = 0
        self.round_end_ns = self.round_start_ns = 0
        self.peer_host_answered = None

    def clear_veto(self) -> None:
        """Lift the takeover veto that a lost peer caused by answering for an address, and discard the last results.

        This applies, for example, when the peer's heartbeats have resumed or it was fenced.
        """
        self.vetoed, self.peer_silent_since_ns = False, 0
        self.discard_results()

    def restart(self) -> None:
        """Forget the peer's replies, including those of a round in progress, and make a new round due at once."""
        self.pending_id = 0
        self.clear_veto()
        self.schedule_now()

    def record_peer_probe(self, at_ns: int) -> None:
        """Record that the peer has probed one of the addresses."""
        if not self.peer_probing_for_ns(at_ns) and at_ns != self.peer_probed_ns:
            self.peer_probing_since_ns = at_ns
        if at_ns - self.peer_probed_ns > VETOED_PROBE_GAP_NS:
            self.peer_waiting_since_ns = at_ns
        self.peer_probed_ns = at_ns

    def peer_probing_for_ns(self, now_ns: int) -> int:
        """Return how long the peer has been probing at the full rate, as it does when it is ready to take over."""
        is_probing = self.peer_probed_ns and now_ns - self.peer_probed_ns <= PEER_PROBE_GAP_NS
        return now_ns - self.peer_probing_since_ns if is_probing else 0

    def peer_waiting_for_ns(self, now_ns: int) -> int:
        """Return the time from the first to the last of the peer's ongoing probes, even at the rate of a veto."""
        is_waiting = self.peer_waiting_since_ns and now_ns - self.peer_probed_ns <= VETOED_PROBE_GAP_NS
        return self.peer_probed_ns - self.peer_waiting_since_ns if is_waiting else 0

    def has_steady_neighbour(self, now_ns: int) -> bool:
        """True if neighbors have been answering for a deadtime, so that the last round ran on a working network."""
        if not self.neighbour_since_ns or now_ns - self.neighbour_seen_ns > FRESH_ROUNDS * ROUND_NS:
            return False
        return self.neighbour_seen_ns - self.neighbour_since_ns >= self.deadtime_ns

    def is_peer_answering(self, now_ns: int) -> bool:
        """True if the peer answered for an address in the latest round. A veto outlasts that by a deadtime."""
        return self.address_status(now_ns) is VipStatus.PEER and not self.silent_since_ns

    def is_fresh(self, now_ns: int) -> bool:
        """True if the last completed round is recent enough to base a decision on."""
        return self.round_end_ns > 0 and now_ns - self.round_end_ns <= FRESH_ROUNDS * ROUND_NS

    def address_status(self, now_ns: int) -> VipStatus:
        """Return whether the group's addresses are free, or in use by the peer or by a host outside the cluster.

        This is an input of the two-node decision table. A confirmed conflict with an outside host yields FREE: the
        takeover then proceeds with an alarm (row S9).
        """
        if not self.ips:
            return VipStatus.NONE
        if self.vetoed:
            return VipStatus.PEER
        if not self.is_fresh(now_ns):
            return VipStatus.UNKNOWN
        if not self.silent_since_ns:
            return VipStatus.PEER
        if self.foreign_since_ns and not self.is_conflict_confirmed(now_ns):
            return VipStatus.FOREIGN
        return VipStatus.FREE

    def is_conflict_confirmed(self, now_ns: int) -> bool:
        """True once a host outside the cluster has answered for an address for three rounds and three seconds.

        The takeover then continues with an alarm (docs/design/two-nodes.md#table, row S9).
        """
        return self.foreign_rounds >= CONFLICT_ROUNDS and now_ns - self.foreign_since_ns >= CONFLICT_NS


def _distinct_macs(answers: list[ProbeReply]) -> tuple[bytes, ...]:
    """Return up to four distinct source MAC addresses, for use in messages."""
    return tuple(sorted({reply.mac for reply in answers}))[:4]
