"""Majority mode: a node runs a group while more than half of all nodes vote for it.

This module casts and withdraws this node's vote, and starts or stops the group accordingly. A group starts here only
while a majority votes for this node, and an owner votes for another node only after the group has stopped. Pulse counts
the votes (`hbcore.engine.pulse.elections`), because it renews the lease.

Rule numbers refer to docs/decisions/0021.
"""

from __future__ import annotations

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import ACTIVE_PHASES, AfterStop, GroupPhase, OwnershipLoss
from hbcore.engine.groups.vote import NOBODY
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy import ownership_transfer
from hbcore.engine.policy.delayed_takeover import find_lost_owner, is_reservation_unknown
from hbcore.engine.policy.placement import AUTOMATIC_MOVES, choose_placement
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import ACTIVE_STATES, EngineState
from hbcore.model.config import SECOND
from hbcore.model.heartbeat import Connectivity, GroupReport, GroupRunState, OwnershipState
from hbcore.model.timing import address_lifetime_s

SILENT_STATES = (PeerState.LOST, PeerState.LEFT, PeerState.NEVER_SEEN)
CLAIM_TIMEOUT_HEARTBEATS = 3  # rule 8: longer than the round trip of a heartbeat and its echo
PREFERENCE_DELAY_HEARTBEATS = 3  # head start that a node gives to higher-ranked nodes
HOLD_OFF_DEADTIMES = 2  # a node that gave up a group does not claim it again for this long


def evaluate_group(state: EngineState, group: Group, now_ns: int) -> None:
    """Update this node's vote for the group, and start, stop or move the group as required."""
    if group.phase is GroupPhase.PROBING:
        if group.lifecycle.busy or not group.lifecycle.fully_probed:
            return
        group.lifecycle.return_to_idle_or_found(now_ns)
        if group.lifecycle.running and group.ballot.vote == state.node_name and _can_resume(group):
            group.ownership.confirm(group.ownership.epoch, "found")
    _compare_connectivity(state, group, now_ns)
    for peer in state.peers.values():
        peer.group_history(group.wire_id).set_eligible(not state.find_blocker(peer.name, group, now_ns), now_ns)
    _finish_stop(state, group, now_ns)
    ownership_transfer.switch_definition(state, group, now_ns)
    if group.phase is GroupPhase.PROBING:
        return
    _yield_to_newer_owner(state, group, now_ns)
    ballot = group.ballot
    if ballot.vote == state.node_name:
        (_run_as_owner if group.is_owner else _advance_claim)(state, group, now_ns)
    elif ballot.vote and _is_candidate(state, group, ballot.vote, now_ns):
        _track_candidate(state.peers[ballot.vote], group)
    elif ballot.vote and _can_withdraw_vote(state, group, now_ns):
        ballot.withdraw()
    if not ballot.vote:
        _choose_vote(state, group, now_ns)
    _stop_unowned(state, group, now_ns)


def _can_resume(group: Group) -> bool:
    """True if a restarted daemon may keep a group for which it votes itself, without a new majority.

    The vote for a non-exclusive group comes from the running pulse, which enforces its lease. The vote for an exclusive
    group may come from the disk and predate a fencing. It counts only if this node owned the group under the previous
    daemon of the same hbcored (the engine drops older ownership at startup), and every resource is still running.
    """
    return group.light or (group.ownership.assigned and group.lifecycle.fully_running)


def _track_candidate(peer: PeerView, group: Group) -> None:
    """Record the incarnation and epoch of the node that has this node's vote."""
    group.ballot.incarnation = max(group.ballot.incarnation, peer.incarnation)
    report = peer.group_report(group.wire_id)
    if report is not None and not group.light and not group.is_owner:
        # The next owner needs a higher epoch than this peer, even if it takes over after a reboot.
        group.ownership.lose(max(group.ownership.epoch, report.epoch))


def _stop_unowned(state: EngineState, group: Group, now_ns: int) -> None:
    """Stop resources that were found running here if this node is not going to own the group."""
    ballot, lifecycle = group.ballot, group.lifecycle
    if group.phase is GroupPhase.SUSPENDED and ballot.vote != state.node_name:
        # The lease expired before this node could claim the group.
        lifecycle.begin_stop(now_ns, AfterStop.RELEASE, OwnershipLoss.NO_QUORUM)
    if group.phase is not GroupPhase.FOUND or group.is_owner:
        return
    winner = (
        ballot.vote if ballot.vote not in (state.node_name, NOBODY) else _find_stronger_holder(state, group, now_ns)
    )
    if winner:
        group.log.add("yielded", "error", "failure", peer=winner)
        lifecycle.begin_stop(now_ns, AfterStop.YIELD, OwnershipLoss.YIELDED)
    elif state.membership.leaving:
        lifecycle.begin_stop(now_ns, AfterStop.YIELD, "leaving")
    elif not state.is_enabled(group.name):
        lifecycle.begin_stop(now_ns, AfterStop.YIELD, Blocker.STOPPED)
    elif group.takeover_delayed and not group.light:
        lifecycle.begin_stop(now_ns, AfterStop.YIELD, Blocker.TAKEOVER_DELAYED)
    else:
        return
    if ballot.vote == state.node_name:
        ballot.withdraw()


def _find_stronger_holder(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the node that should keep an exclusive group that is active both there and here; "" if there is none.

    A majority decides. Without one, the higher epoch wins, and then the higher-ranked node.
    """
    reports = _live_reports(state, group, now_ns)
    for node in _live_active_nodes(state, group, now_ns):
        holder_report, vote = reports[node], state.encode_vote(node)
        if holder_report.vote != vote:
            continue
        elected = sum(report.vote == vote for report in reports.values()) >= state.majority
        outranks = (holder_report.epoch, state.is_ranked_higher(group, node)) > (group.ownership.epoch, False)
        if elected or outranks:
            return node
    return ""


def _compare_connectivity(state: EngineState, group: Group, now_ns: int) -> None:
    """Compare this node's connectivity check for the group with the best result among the two-way peers."""
    check = state.connectivity.get(group.environment.ping_target)
    if check is None:
        return
    reports = state.peer_reports(group).items()
    reported = {report.connectivity for name, report in reports if state.peers[name].state(now_ns) is PeerState.TWO_WAY}
    best_first = [
        result for result in (Connectivity.OK, Connectivity.FAILED, Connectivity.SUSPENDED) if result in reported
    ]
    check.compare_with_peer(now_ns, best_first[0] if best_first else Connectivity.NONE)


def _yield_to_newer_owner(state: EngineState, group: Group, now_ns: int) -> None:
    """Stop the group if a live peer holds it with a higher epoch.

    This means that a majority elected that peer after this node was wrongly confirmed off.
    """
    if not group.is_owner or group.phase not in (*ACTIVE_PHASES, GroupPhase.SUSPENDED):
        return
    for name, report in _live_reports(state, group, now_ns).items():
        if report.ownership is OwnershipState.HOLDS and report.epoch > group.ownership.epoch:
            group.log.add("yielded", "error", "failure", peer=name)
            group.lifecycle.begin_stop(now_ns, AfterStop.RELEASE, OwnershipLoss.YIELDED)


def on_abandoned(state: EngineState, group: Group, epoch: int, now_ns: int) -> None:
    """Stop what is left of a group after pulse withdrew this node's own vote while the daemon was unresponsive."""
    if group.ballot.vote == state.node_name:
        group.ownership.lose(max(group.ownership.epoch, epoch))
        group.ballot.withdraw()
    if group.phase not in (GroupPhase.PROBING, GroupPhase.IDLE):
        group.log.add("abandoned", "error", "failure")
        group.lifecycle.begin_stop(now_ns, AfterStop.YIELD, "abandoned")


# -- Peer reports and candidates ---------------------------------------------------------------------------------------


def _probed_report(peer: PeerView, group: Group) -> GroupReport | None:
    """Return the peer's report on the group, or None if there is none or the peer is still probing (rule 10)."""
    report = peer.group_report(group.wire_id)
    return None if report is None or report.state is GroupRunState.UNKNOWN else report


def _live_reports(state: EngineState, group: Group, now_ns: int) -> dict[str, GroupReport]:
    """Return the live peers' reports on the group, by node name."""
    reports = state.peer_reports(group).items()
    return {node: report for node, report in reports if state.peers[node].state(now_ns) not in SILENT_STATES}


def _live_active_nodes(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the live nodes on which an exclusive group is active, the strongest claim first."""
    if group.light:
        return []
    reports = _live_reports(state, group, now_ns)
    active = [node for node, report in reports.items() if report.state in ACTIVE_STATES]
    return sorted(active, key=lambda node: (reports[node].vote != state.encode_vote(node), -reports[node].epoch))


def _is_candidate(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if the node is live (rule 4) and is still probing, votes for itself, or runs an exclusive group."""
    peer = state.peers[node]
    if peer.state(now_ns) in SILENT_STATES:
        return False
    report = _probed_report(peer, group)
    return report is None or report.vote == state.encode_vote(node) or node in _live_active_nodes(state, group, now_ns)


def _can_withdraw_vote(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this node may withdraw its vote from a peer that is no longer a candidate.

    That is always safe if the peer has given up the group itself or is confirmed off. If the peer is merely silent, a
    vote for an exclusive group stays until the peer's watchdog must have reset it (rules 11 and 12). A vote for a
    non-exclusive group stays only until any address that the kernel guard does not protect has expired.
    """
    peer = state.peers[group.ballot.vote]
    silent = peer.state(now_ns) in (PeerState.LOST, PeerState.NEVER_SEEN)
    if not silent or state.is_confirmed_off(peer, group.ballot.incarnation):
        return True
    if not group.light:
        return state.is_down(peer, group, now_ns, group.ballot.incarnation)
    report = peer.group_report(group.wire_id)
    expired = now_ns - peer.lost_at_ns() >= address_lifetime_s(state.lease) * SECOND
    return report is None or report.armed or not group.definition.addresses or expired


def _peer_candidates(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the peers that have probed the group and are candidates for it, highest-ranked first."""
    ranking = state.rank_nodes(group)
    return [
        node
        for node in ranking
        if node != state.node_name
        and _probed_report(state.peers[node], group) is not None
        and _is_candidate(state, group, node, now_ns)
    ]


def _has_free_majority(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a majority, including this node, votes for nobody (rule 6).

    A peer counts only if its heartbeat echoes one that this node sent within the last lease time.
    """
    free_votes = 1
    for peer in state.peers.values():
        report = _probed_report(peer, group)
        fresh = now_ns - peer.report_as_of_ns < state.lease.lease_ns
        free_votes += fresh and report is not None and not report.vote
    return free_votes >= state.majority


# -- Voting and claiming -----------------------------------------------------------------------------------------------


def _choose_vote(state: EngineState, group: Group, now_ns: int) -> None:
    """Vote for the best candidate, or for this node if there is none and it can run the group (rules 5, 6 and 9)."""
    ballot = group.ballot
    if now_ns < state.membership.abstain_until_ns or state.membership.leaving or ballot.unlisted_node:
        group.decision = "mute"
        return
    if not group.light and not group.lifecycle.stopped:  # vote for a peer only once the group has stopped here
        if group.phase is GroupPhase.FOUND:
            _cast_vote(state, group, state.node_name, now_ns)
        group.decision = "claims"
        return
    active = _live_active_nodes(state, group, now_ns)
    if candidates := active or _peer_candidates(state, group, now_ns):
        # A node that would have to start the group gets no vote while the group may still run elsewhere.
        if active or not state.nodes_not_stopped(group, now_ns):
            _cast_vote(state, group, candidates[0], now_ns)
        group.decision = "votes"
        return
    group.decision = "free"
    if not _has_free_majority(state, group, now_ns):
        ballot.unclaimed_since_ns = 0
        group.decision = "no-majority"
        return
    ballot.unclaimed_since_ns = ballot.unclaimed_since_ns or now_ns
    if (
        state.find_local_blocker(group, now_ns)
        or state.nodes_not_stopped(group, now_ns)
        or now_ns < ballot.hold_off_until_ns
        or is_reservation_unknown(state, group, now_ns)
        or group.phase not in (GroupPhase.IDLE, GroupPhase.FOUND)
    ):
        return
    outranked = any(not state.find_blocker(node, group, now_ns) for node in state.nodes_ahead(group, now_ns))
    if outranked and now_ns - ballot.unclaimed_since_ns < PREFERENCE_DELAY_HEARTBEATS * state.lease.keepalive_ns:
        return
    _cast_vote(state, group, state.node_name, now_ns)
    group.decision = "claims"
    if group.phase is GroupPhase.IDLE:
        group.lifecycle.enter_phase(GroupPhase.CLAIMING, now_ns)


def _cast_vote(state: EngineState, group: Group, node: str, now_ns: int) -> None:
    """Vote for `node`. A vote for an exclusive group is announced only once it is on disk (rule 11)."""
    group.ballot.vote_for(node, now_ns, 0 if group.light else state.next_persist_seq)
    group.ballot.incarnation = state.peers[node].incarnation if node in state.peers else 0


def _advance_claim(state: EngineState, group: Group, now_ns: int) -> None:
    """Become the owner once elected, or withdraw a claim that is outranked, blocked or timed out (rules 7 and 8)."""
    ballot = group.ballot
    # Adopting a group that runs completely starts nothing, so it need not wait for the other nodes.
    may_own = group.lifecycle.fully_running or not state.nodes_not_stopped(group, now_ns)
    if ballot.elected_ns and may_own and (group.light or not group.takeover_delayed):
        if find_lost_owner(state, group, now_ns):
            group.failback.record_takeover(state.unix_s(now_ns), on_backup_node=not state.is_preferred(group))
        group.ownership.confirm(state.next_epoch(group), "votes")
        group.lifecycle.return_to_idle_or_found(now_ns)
        group.lifecycle.set_lease_expiry(0)
        group.decision = "majority"
        _run_as_owner(state, group, now_ns)
        return
    if not group.light and group.phase is GroupPhase.FOUND:  # the claim lasts until it succeeds or the group is stopped
        return
    higher_ranked = next(
        (node for node in _peer_candidates(state, group, now_ns) if state.is_ranked_higher(group, node)), ""
    )
    waited_ns = now_ns - ballot.since_ns
    if (
        higher_ranked
        or state.membership.leaving
        or waited_ns >= CLAIM_TIMEOUT_HEARTBEATS * state.lease.keepalive_ns
        or state.find_local_blocker(group, now_ns)
    ):
        ballot.withdraw()
        group.lifecycle.return_to_idle_or_found(now_ns)


# -- Owner -------------------------------------------------------------------------------------------------------------


def _run_as_owner(state: EngineState, group: Group, now_ns: int) -> None:
    """Start, recover, move or stop a group for which this node was elected.

    Pulse reports the loss of the majority as an expired lease, and its return as a new election.
    """
    lifecycle, ballot = group.lifecycle, group.ballot
    if state.membership.leaving:
        if group.phase in (*ACTIVE_PHASES, GroupPhase.SUSPENDED):
            lifecycle.begin_stop(now_ns, AfterStop.RELEASE, "leaving")
        elif group.phase is GroupPhase.IDLE:
            _give_up_ownership(state, group, now_ns)
        return
    if group.phase is GroupPhase.SUSPENDED:
        adopted = group.ownership.acquired_by == "found"  # the lease expired before a majority confirmed this node
        contested = state.nodes_not_stopped(group, now_ns) if adopted else _live_active_nodes(state, group, now_ns)
        if ballot.elected_ns > lifecycle.expired_ns and not lifecycle.busy and not contested:
            group.log.add("lapse-reopened", "warning", "start")
            lifecycle.begin_start(now_ns)
        elif now_ns - lifecycle.expired_ns >= state.lease.deadtime_ns:
            lifecycle.begin_stop(now_ns, AfterStop.RELEASE, OwnershipLoss.NO_QUORUM)
        return
    placement = choose_placement(state, group, now_ns)
    if placement.node == state.node_name:
        if group.phase in (GroupPhase.IDLE, GroupPhase.FOUND) and not state.find_local_blocker(group, now_ns):
            ownership_transfer.start_group(state, group, now_ns)
        elif group.phase is GroupPhase.IDLE:
            _give_up_ownership(state, group, now_ns)
        elif lifecycle.needs_recovery:
            lifecycle.begin_recovery(now_ns)
    elif group.phase is GroupPhase.IDLE:
        _give_up_ownership(state, group, now_ns)
    elif group.phase in ACTIVE_PHASES:
        if placement.node is not None:
            if placement.code in AUTOMATIC_MOVES:
                group.failback.record_move(state.unix_s(now_ns), is_failback=placement.code == "failback")
            group.log.add("moving", kind="move", to=placement.node, why=placement.code)
        lifecycle.begin_stop(now_ns, AfterStop.RELEASE, placement.code)


def _finish_stop(state: EngineState, group: Group, now_ns: int) -> None:
    """Give up ownership once the group has stopped completely. Only then may the vote go to another node."""
    if group.phase is GroupPhase.STOPPING and group.lifecycle.stopped:
        group.lifecycle.enter_phase(GroupPhase.IDLE, now_ns)
        group.log.add("group-stopped", kind="stop", why=group.lifecycle.stop_reason[0])
        if group.is_owner:
            _give_up_ownership(state, group, now_ns)


def _give_up_ownership(state: EngineState, group: Group, now_ns: int) -> None:
    group.ownership.lose(group.ownership.epoch)
    group.ballot.withdraw()
    group.ballot.hold_off_until_ns = now_ns + HOLD_OFF_DEADTIMES * state.lease.deadtime_ns


# -- Status ------------------------------------------------------------------------------------------------------------


def count_reachable_voters(state: EngineState, now_ns: int) -> int:
    """Return the number of voters in two-way contact with this node, including itself."""
    return 1 + sum(peer.state(now_ns) is PeerState.TWO_WAY for peer in state.peers.values())


def explain_not_running(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the message code of the reason why this node does not run the group, or "" if none applies."""
    vote = group.ballot.vote
    if vote and vote != state.node_name:
        silent = state.peers[vote].state(now_ns) is PeerState.LOST
        return "waits-for-proof" if silent and not group.light else ""
    if group.ballot.unlisted_node:
        return Blocker.UNLISTED
    if count_reachable_voters(state, now_ns) < state.majority:
        return "no-majority"
    if now_ns < state.membership.abstain_until_ns:
        return "votes-soon"
    if not group.light and state.active_nodes(group, now_ns):
        return Blocker.ACTIVE_ELSEWHERE
    return state.find_local_blocker(group, now_ns)
