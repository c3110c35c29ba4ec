"""The ownership policy for majority mode: a node owns a group while more than half of all nodes vote for it.

Implements `OwnershipPolicy`. This module casts and withdraws this node's vote. An owner votes for another node only
after the group has stopped. Pulse counts the votes for an election (`hbcore.engine.pulse.elections`), because it renews
the lease.

Rule numbers refer to docs/design/quorum.md#votes.
"""

from __future__ import annotations

from itertools import takewhile

from hbcore.engine.groups.blockers import DISK_LOCKED, Blocker, Obstacle
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import ACTIVE_PHASES, GroupPhase, OwnershipLoss
from hbcore.engine.groups.vote import NOBODY
from hbcore.engine.membership import off, quorum
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.membership.reports import REACHABLE_STATES
from hbcore.engine.policy import delayed_takeover, eligibility, exclusion, home, moves
from hbcore.engine.policy.fence_causes import Causes, list_lifted_constraints
from hbcore.engine.policy.forced_quorum import elect_self
from hbcore.engine.policy.interface import Keep, Lose, Verdict, Wait, Yield
from hbcore.engine.policy.placement import would_hand_over
from hbcore.engine.policy.target_placement import find_target
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import ACTIVE_STATES, STOPPED_STATES, EngineState
from hbcore.model.config import SECOND
from hbcore.model.heartbeat import NOT_APPLIED, Connectivity, GroupReport, GroupRunState, NodeMode, OwnershipState
from hbcore.model.timing import address_lifetime_s, extend_to_deadtime

OWNS_STOPPED_GROUPS = False
LEASE_LOSS = OwnershipLoss.NO_QUORUM
CLAIM_TIMEOUT_HEARTBEATS = 3  # rule 8: longer than the round trip of a heartbeat and its echo
DURABLE_CLAIM_TIMEOUT_NS = 30 * SECOND  # the same for votes that must first be written to disk
PREFERENCE_DELAY_HEARTBEATS = 3  # head start that a node gives to higher-ranked nodes
HOLD_OFF_DEADTIMES = 2  # a node that hands a group over waits for this long for another one to start it
FENCER_HEAD_START_NS = 2 * SECOND  # time for an earlier node to announce that it is fencing
# These end at about the same time on all nodes, so the target's head start begins when they end.
SHARED_BLOCKERS = (Blocker.CHECK_PENDING, Blocker.STOPPED, Blocker.OMITTED, Blocker.AFTER, Blocker.UNPROBED)
# While a new group waits for these, the nodes are still loading it, registering on its disks or probing it.
ROLLOUT_BLOCKERS = (
    Blocker.HOST_NOT_INSPECTED,
    Blocker.CONFIG_DIFFERS,
    Blocker.UNPROBED,
    Blocker.CHANGE_PENDING,
    DISK_LOCKED,
)


def observe(state: EngineState, group: Group, now_ns: int) -> None:
    _compare_connectivity(state, group, now_ns)
    for peer in state.peers.values():
        peer.group_history(group.wire_id).set_eligible(eligibility.counts_as_stable(state, peer, group, now_ns), now_ns)
    election = group.election
    if election.vote not in (NOBODY, state.node_name):
        if _is_candidate(state, group, election.vote, now_ns):
            _track_candidate(state.peers[election.vote], group)
        elif not _find_withdrawal_obstacle(state, group, now_ns):
            election.withdraw()
    _update_located_resources(state, group, now_ns)


def decide(state: EngineState, group: Group, now_ns: int) -> Verdict:
    election = group.election
    elect_self(state, group, now_ns)
    if election.vote == state.node_name and not group.is_owner:
        _advance_claim(state, group, now_ns)
    if not election.vote:
        _choose_vote(state, group, now_ns)
    if group.is_owner:
        return _decide_as_owner(state, group, now_ns)
    if group.phase is GroupPhase.FOUND:
        voted_for_peer = election.vote not in (NOBODY, state.node_name)
        if winner := election.vote if voted_for_peer else _find_stronger_holder(state, group, now_ns):
            return Yield(winner)
    return Wait()


def find_ownership_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    vote = group.election.vote
    if group.is_owner:
        return "" if _is_ownership_verified(state, group, now_ns) else _name_missing_votes(state, now_ns)
    if vote == state.node_name:
        return _find_win_obstacle(state, group, now_ns) or Obstacle.CLAIMING
    if vote:
        return _find_withdrawal_obstacle(state, group, now_ns) or Obstacle.LEFT_TO_PEER
    obstacle = _find_abstention(state, group, now_ns) or _find_election_obstacle(state, group, now_ns)
    if obstacle in (Blocker.UNLISTED, Obstacle.NO_MAJORITY, Obstacle.ABSTAINING):
        return obstacle
    blocker = eligibility.find_local_blocker(state, group, now_ns)  # it would outlast the other obstacles
    return blocker or obstacle or _find_candidacy_obstacle(state, group, now_ns) or Obstacle.CLAIMING


def on_found_running(state: EngineState, group: Group, now_ns: int) -> None:
    """Confirm ownership of a group found running, without a new election, if this node still votes for itself.

    This lets a restarted daemon keep its groups. The vote for a non-exclusive group is restored from the running pulse
    process, which enforces the lease. The vote for an exclusive group may come from the disk and predate a fencing. It
    counts only if this node owned the group under the previous daemon of the same hbcored (the engine drops older
    ownership at startup), and every resource is still running.
    """
    was_owner = not group.exclusive or (group.ownership.assigned and group.lifecycle.fully_running)
    if group.election.vote == state.node_name and was_owner:
        group.ownership.confirm(group.ownership.epoch, "found")


def vote_in_maintenance(state: EngineState, group: Group, now_ns: int, *, adopt: bool) -> bool:
    """Vote only for a node that already runs the group: it needs a majority for its lease before and after freezing."""
    observe(state, group, now_ns)
    election, node = group.election, state.node_name
    is_stopped, override = group.lifecycle.run_state is GroupRunState.STOPPED, state.maintenance_of(group.name)
    if election.vote == node and is_stopped and (override is None or override.ending or override.owner != node):
        election.withdraw()
    if not election.vote and not election.unlisted_node and now_ns >= state.membership.abstain_until_ns:
        reports = state.reports.of(group)
        running = [name for name in _peer_candidates(state, group, now_ns) if reports[name].state in ACTIVE_STATES]
        if adopt or (running and is_stopped):
            _cast_vote(state, group, node if adopt else running[0], now_ns)
    if not adopt:
        return False
    elect_self(state, group, now_ns)
    return election.elected_ns > 0 and _count_fresh_votes(state, group, node, now_ns) >= state.majority


def withdraw_claim(state: EngineState, group: Group, now_ns: int) -> None:
    if group.election.vote == state.node_name:
        group.election.withdraw()
    if group.phase is GroupPhase.CLAIMING:
        group.lifecycle.return_to_idle_or_found(now_ns)


def release(state: EngineState, group: Group, now_ns: int, *, is_handover: bool) -> None:
    group.ownership.lose(group.ownership.epoch)
    withdraw_claim(state, group, now_ns)
    if not is_handover or not state.is_enabled(group.name):
        return
    if not group.checks.failing:  # such a node defers to healthy ones anyway, and is needed if they fail too
        group.election.hold_off_until_ns = now_ns + HOLD_OFF_DEADTIMES * state.lease.deadtime_ns


def forfeit(state: EngineState, group: Group, epoch: int, now_ns: int) -> None:
    if group.election.vote == state.node_name:
        group.ownership.lose(max(group.ownership.epoch, epoch))
        group.election.withdraw()


# -- Observations ------------------------------------------------------------------------------------------------------


def _update_located_resources(state: EngineState, group: Group, now_ns: int) -> None:
    """Track whether this node knows on which nodes an exclusive group's resources may be running.

    The result goes into `group.is_located`. Every server must be accounted for, by this node or by a
    live peer: a silent one may be running those resources, possibly in a group that has since been changed or
    deleted. A non-owner forgets the result when it loses quorum, because the others may then elect an owner unnoticed.
    """
    if not group.exclusive or group.frozen:
        return
    live_peers = state.live_peers(now_ns)
    if not quorum.is_quorate(state, live_peers):
        if not group.is_owner:
            group.is_located = False
    elif not group.is_located:
        reports = state.reports.live(group, now_ns).values()
        heard_votes = {state.encode_vote(node) for node in (NOBODY, state.node_name, *live_peers)}
        located_by_peer = any(
            report.located and report.digest == group.digest and report.vote in heard_votes for report in reports
        )
        servers = (peer for peer in state.server_peers if not group.definition.excludes(peer.name))
        if located_by_peer or all(_is_accounted_for(state, group, peer, now_ns) for peer in servers):
            group.is_located = True


def _is_accounted_for(state: EngineState, group: Group, peer: PeerView, now_ns: int) -> bool:
    """True if the peer cannot be running the group's resources without this node knowing.

    That is the case if it has left, is down, or is live and has probed the same definition of the group.
    """
    if exclusion.is_idle_and_outdated(state, peer, group, now_ns):
        return True
    if peer.state(now_ns) in REACHABLE_STATES:
        report = _probed_report(peer, group)
        return report is not None and report.digest == group.digest and not report.frozen
    return peer.left or off.permits(state, peer, Purpose.TAKE_OVER, now_ns, group)


def _track_candidate(peer: PeerView, group: Group) -> None:
    """Record which run of hbcored (incarnation) on the peer has this node's vote, and its ownership epoch."""
    group.election.incarnation = max(group.election.incarnation, peer.incarnation)
    report = peer.group_report(group.wire_id)
    if report is not None and not group.is_owner:
        # The next owner needs a higher epoch than this peer, even if it takes over after a reboot.
        # The epoch also tells a suspended owner that it was replaced, even if this peer is lost by then.
        group.ownership.lose(max(group.ownership.epoch, report.epoch))
        if report.state is GroupRunState.STARTED:  # a handover has ended, so this node may succeed that peer
            group.election.hold_off_until_ns = 0


def _find_stronger_holder(state: EngineState, group: Group, now_ns: int) -> str:
    """Return a peer that also runs this exclusive group and has a better claim than this node; "" if none does.

    A majority decides. Without one, `exclusion.is_outranked_by` does.
    """
    reports = state.reports.live(group, now_ns)
    for node in _live_active_nodes(state, group, now_ns):
        holder_report, vote = reports[node], state.encode_vote(node)
        if holder_report.vote != vote:
            continue
        elected = sum(report.vote == vote for report in reports.values()) >= state.majority
        outranks = exclusion.is_outranked_by(
            state, state.peers[node], group, wins_tie=_is_ranked_higher(state, group, node)
        )
        if elected or outranks:
            return node
    return ""


def _compare_connectivity(state: EngineState, group: Group, now_ns: int) -> None:
    """Suspend or resume the group's connectivity check, depending on whether any peer reaches the ping target.

    Only peers in two-way contact count, and the best of their results is used.
    """
    check = state.connectivity.get(group.environment.ping_target)
    if check is None:
        return
    reports = state.reports.of(group).items()
    reported = {report.connectivity for name, report in reports if state.peers[name].state(now_ns) is PeerState.TWO_WAY}
    best_first = [
        result for result in (Connectivity.OK, Connectivity.FAILED, Connectivity.SUSPENDED) if result in reported
    ]
    check.compare_with_peer(now_ns, best_first[0] if best_first else Connectivity.NONE)


# -- Peer reports and candidates ---------------------------------------------------------------------------------------


def _probed_report(peer: PeerView, group: Group) -> GroupReport | None:
    """Return the peer's report on the group, or None if there is none or the peer is still probing (rule 10)."""
    report = peer.group_report(group.wire_id)
    return None if report is None or report.state is GroupRunState.UNKNOWN else report


def _live_active_nodes(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the live nodes on which an exclusive group is active, the strongest claim first."""
    if not group.exclusive:
        return []
    reports = state.reports.live(group, now_ns)
    active = [node for node in exclusion.active_nodes(state, group, now_ns) if node in reports]

    def rank_claim(node: str) -> tuple[bool, bool, bool, int]:
        report = reports[node]
        # An incomplete stray copy yields to a complete one. If it were elected too, both would stop.
        is_incomplete_stray = report.stray and report.state is not GroupRunState.STARTED
        return is_incomplete_stray, report.vote != state.encode_vote(node), report.stray, -report.epoch

    return sorted(active, key=rank_claim)


def _is_ranked_higher(state: EngineState, group: Group, node: str) -> bool:
    """True if `node` ranks above this node for the group."""
    ranking = state.rank_nodes(group)
    return node in ranking and (state.node_name not in ranking or ranking.index(node) < ranking.index(state.node_name))


def _is_candidate(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if the peer `node` is, or may be, a candidate in the election of the group's owner.

    It must be live (rule 4), and must still be probing the group, be voting for itself, or, if the group is exclusive,
    be running it.
    """
    peer = state.peers[node]
    if peer.state(now_ns) not in REACHABLE_STATES:
        return False
    report = _probed_report(peer, group)
    if report is None:
        return not _has_dropped_group(state, peer, group, now_ns)
    return report.vote == state.encode_vote(node) or node in _live_active_nodes(state, group, now_ns)


def _has_dropped_group(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the peer will never report on the group, and this node has missed that it gave the group up.

    An outdated version may lack the group. That alone does not end the vote: a daemon that has fallen back to such a
    version, and has lost its records, knows nothing of the services that it still runs. So another voter must have
    accounted for the peer, and have released its own vote. Its epoch shows that it had one (`_track_candidate`).
    """
    vote = state.encode_vote(peer.name)
    return exclusion.is_idle_and_outdated(state, peer, group, now_ns) and any(
        report.located and report.vote != vote and report.epoch >= group.ownership.epoch
        for report in state.reports.live(group, now_ns).values()
    )


def _find_withdrawal_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    """Return why this node may not withdraw its vote from a peer that is no longer a candidate, or "" if it may.

    That is always safe if the peer has given up the group itself or is confirmed off. If the peer is merely silent, a
    vote for an exclusive group stays until the peer's watchdog must have reset it (rules 11 and 12), or until an owner
    with a higher epoch is heard. A vote for a non-exclusive group can be withdrawn at once if the peer's nftables guard
    blocks its addresses, and otherwise once their lifetime (`valid_lft`) has expired.
    """
    peer = state.peers[group.election.vote]
    silent = peer.state(now_ns) in (PeerState.LOST, PeerState.NEVER_SEEN)
    watched = group if group.exclusive else None
    if not silent or off.permits(state, peer, Purpose.TAKE_OVER, now_ns, watched, group.election.incarnation):
        return ""
    if group.exclusive:
        if _is_vote_superseded(state, group, now_ns):
            return ""
        return Obstacle.NEEDS_PROOF if peer.state(now_ns) is PeerState.LOST else Obstacle.INITDEAD
    report = peer.group_report(group.wire_id)
    expired = now_ns - peer.lost_at_ns() >= _address_lifetime_ns(state, peer)
    is_harmless = report is None or report.armed or not group.definition.addresses or expired
    return "" if is_harmless else Obstacle.OWNER_MAY_SERVE


def _is_vote_superseded(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a live peer runs the group in a later epoch than the one in which this node cast its vote.

    This node then missed an election. The epoch is a counter that increases with each new owner; `_track_candidate`
    keeps the local one equal to that of the node voted for.
    """
    return any(
        report.ownership is OwnershipState.HOLDS
        and report.state is GroupRunState.STARTED
        and report.vote == state.encode_vote(node)
        and report.epoch > group.ownership.epoch
        for node, report in state.reports.live(group, now_ns).items()
    )


def _address_lifetime_ns(state: EngineState, peer: PeerView) -> int:
    """Return the lifetime (`valid_lft`) of a peer's non-exclusive addresses."""
    return address_lifetime_s(extend_to_deadtime(state.lease, peer.deadtime_ns)) * SECOND


def _peer_candidates(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the peers that have probed the group and are candidates for it, highest-ranked first.

    A newer version may admit a peer that this node's version excludes, and that peer may need this node's vote.
    """
    newer = (peer for peer in state.peers.values() if peer.report.config_version.number > state.config.version.number)
    admitted = [peer.name for peer in newer if group.definition.excludes(peer.name)]
    return [
        node
        for node in (*state.rank_nodes(group), *admitted)
        if node != state.node_name
        and _probed_report(state.peers[node], group) is not None
        and _is_candidate(state, group, node, now_ns)
    ]


def _count_fresh_votes(state: EngineState, group: Group, node: str, now_ns: int) -> int:
    """Count the peers that currently vote for `node`, plus one for this node's own vote.

    If `node` is NOBODY, count the nodes that have not voted.

    A peer counts only if its heartbeat echoes one that this node sent within the last lease time (rule 6).
    """
    vote = state.encode_vote(node)
    return 1 + sum(
        now_ns - peer.report_as_of_ns < state.lease.lease_ns
        and (report := peer.group_report(group.wire_id)) is not None
        and report.vote == vote
        and (bool(vote) or report.state is not GroupRunState.UNKNOWN)  # rule 10
        for peer in state.peers.values()
    )


# -- Voting and claiming -----------------------------------------------------------------------------------------------


def _choose_vote(state: EngineState, group: Group, now_ns: int) -> None:
    """Vote for the best candidate, or for this node if there is none and it can run the group (rules 5, 6 and 9)."""
    election = group.election
    if _find_abstention(state, group, now_ns):
        group.decision = "mute"
        return
    if group.exclusive and not group.lifecycle.stopped:  # vote for a peer only once the group has stopped here
        if group.phase is GroupPhase.FOUND:
            _cast_vote(state, group, state.node_name, now_ns)
        group.decision = "claims"
        return
    active = _live_active_nodes(state, group, now_ns)
    if candidates := active or _peer_candidates(state, group, now_ns):
        # A node that would have to start the group gets no vote while the group may still run elsewhere.
        if active or not _must_withhold_vote(state, group, candidates[0], now_ns):
            _cast_vote(state, group, candidates[0], now_ns)
        group.decision = "votes"
        return
    group.decision = "free"
    if obstacle := _find_election_obstacle(state, group, now_ns):
        election.unclaimed_since_ns = 0
        if obstacle in (Obstacle.NO_MAJORITY, Obstacle.TOO_FEW_VOTES):
            group.decision = "no-majority"
        return
    blocker = eligibility.find_local_blocker(state, group, now_ns)
    if (
        not election.unclaimed_since_ns
        or blocker in SHARED_BLOCKERS
        or (blocker in ROLLOUT_BLOCKERS and _is_new(state, group, now_ns))
    ):
        election.unclaimed_since_ns = now_ns
    if blocker or _find_candidacy_obstacle(state, group, now_ns):
        return
    _cast_vote(state, group, state.node_name, now_ns)
    group.decision = "claims"
    if group.phase is GroupPhase.IDLE:
        group.lifecycle.enter_phase(GroupPhase.CLAIMING, now_ns)


def _find_abstention(state: EngineState, group: Group, now_ns: int) -> str:
    """Return why this node casts no vote at all, or ""."""
    if group.election.unlisted_node:
        return Blocker.UNLISTED
    return Obstacle.ABSTAINING if now_ns < state.membership.abstain_until_ns else ""


def _find_election_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    """Return why no election can begin, or "". The head start of the group's target counts from the end of these."""
    if _count_fresh_votes(state, group, NOBODY, now_ns) < state.majority:
        return _name_missing_votes(state, now_ns)
    if group.lifecycle.stopped and eligibility.is_catching_up(state, now_ns):
        return Obstacle.CATCHING_UP
    return "" if home.is_settled(state, group, now_ns) else Obstacle.HOME_UNSETTLED


def _find_candidacy_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    """Return why this node, which could run the group, does not vote for itself; or ""."""
    election = group.election
    if blocker := _find_unstopped_blocker(state, group, now_ns):
        return blocker
    if now_ns < election.hold_off_until_ns and not _skips_hold_off(state, group, now_ns):
        return Obstacle.LEFT_TO_PEER
    if _may_owner_reappear(state, group, now_ns):
        return Obstacle.OWNER_MAY_SERVE
    if group.phase not in (GroupPhase.IDLE, GroupPhase.FOUND):
        return Obstacle.STOPPING
    if now_ns - election.unclaimed_since_ns < _claim_delay_ns(state, group, now_ns):
        return Obstacle.LEFT_TO_PEER
    return ""


def _skips_hold_off(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this node has stopped the group, and no other node is going to start it.

    `_advance_claim` clears the reason of that stop, so that each stop permits only one skip.
    """
    reason, _ = group.lifecycle.stop_reason
    return _is_recalled(state, group) or (bool(reason) and eligibility.is_only_healthy_node(state, group, now_ns))


def _is_recalled(state: EngineState, group: Group) -> bool:
    """True if this node last stopped the group for a standby, or has stopped it and is now the target of its move.

    Such a node skips the hold-off. Once the standby or the earlier move is canceled, the other nodes wait for this one,
    so the hold-off would only prolong the outage.
    """
    reason, _ = group.lifecycle.stop_reason
    is_moved_here = state.is_move_pending(group) and state.pinned_node(group.name) == state.node_name
    return reason == Blocker.STANDBY_HERE or (bool(reason) and is_moved_here)


def _find_win_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    """Return why this node, which votes for itself, does not become the owner; or ""."""
    if not group.election.elected_ns:
        return _name_missing_votes(state, now_ns)
    if not home.is_settled(state, group, now_ns):
        return Obstacle.HOME_UNSETTLED
    # Adopting a group that runs completely starts nothing, so it need not wait for the other nodes.
    return "" if group.lifecycle.fully_running else _find_unstopped_blocker(state, group, now_ns)


def _find_unstopped_blocker(state: EngineState, group: Group, now_ns: int) -> str:
    if not exclusion.nodes_not_stopped(state, group, now_ns):
        return ""
    return Blocker.ACTIVE_ELSEWHERE if exclusion.active_nodes(state, group, now_ns) else Blocker.UNPROBED


def _name_missing_votes(state: EngineState, now_ns: int) -> str:
    return Obstacle.NO_MAJORITY if quorum.count_voters(state, now_ns) < state.majority else Obstacle.TOO_FEW_VOTES


def _must_withhold_vote(state: EngineState, group: Group, candidate: str, now_ns: int) -> bool:
    """True if the group may still be running somewhere, so that `candidate` must not start it.

    If the candidate has a newer version, it suffices that a server has probed the definition in that version.
    """
    nodes = set(exclusion.nodes_not_stopped(state, group, now_ns))
    version = state.peers[candidate].report.config_version
    if version.number > state.config.version.number:
        for node, report in state.reports.live(group, now_ns).items():
            peer = state.peers[node]
            has_applied = peer.report.config_version == version and report.digest != NOT_APPLIED
            if has_applied and report.state in STOPPED_STATES and not state.is_forced_peer(peer):
                nodes.discard(node)
    return bool(nodes)


def _may_owner_reappear(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a guarded group's owner is lost, but this node has had quorum for less than a deadtime.

    After an outage of the whole network, the nodes hear each other again in any order. The first majority would
    otherwise take the group from an owner whose services still run.
    """
    has_new_quorum = now_ns - state.membership.observing_since_ns < state.lease.deadtime_ns
    return group.gated and has_new_quorum and bool(delayed_takeover.find_lost_owner(state, group, now_ns))


def _claim_delay_ns(state: EngineState, group: Group, now_ns: int) -> int:
    """Return how long this node waits before it votes for itself, so that the group's target can claim first.

    A claim of an exclusive group is announced only once it is on disk. A node that would only hand the group over waits
    long enough for that write, or it would win every election against a preferred node with a slower disk.

    A new group has no clients yet, and may never fail back, so its head start is the grace period.
    """
    ahead = takewhile(lambda node: node != state.node_name, state.rank_nodes(group))
    is_target = group.definition.runs_with or find_target(state, group, now_ns) in ("", state.node_name)
    if is_target and not any(_awaits_start(state, node, group, now_ns) for node in ahead):
        return 0
    if group.exclusive and would_hand_over(state, group, now_ns):
        return DURABLE_CLAIM_TIMEOUT_NS
    if _is_new(state, group, now_ns):
        return state.lease.grace_ns
    return PREFERENCE_DELAY_HEARTBEATS * state.lease.keepalive_ns


def _is_new(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group is stopped here, and either has had no known owner or was just omitted."""
    return (
        state.reports.next_epoch(group) == 1 or moves.was_just_omitted(state, group, now_ns)
    ) and group.lifecycle.stopped


def _awaits_start(state: EngineState, node: str, group: Group, now_ns: int) -> bool:
    """True if the peer `node` is not ready, but may only be waiting for a new group, a start or a probe result."""
    blocker = eligibility.find_blocker(state, node, group, now_ns)
    if _is_new(state, group, now_ns):
        return blocker in (Blocker.PEER_NOT_READY, Blocker.CONFIG_DIFFERS)
    if blocker != Blocker.PEER_NOT_READY:
        return False
    report = state.peers[node].report
    # A peer is unready until it has heard every probe result, and its heartbeat may predate the last one.
    may_await_probe = group.exclusive and report.mode is NodeMode.ONLINE
    return may_await_probe or report.overrides_digest != state.overrides.digest()


def _cast_vote(state: EngineState, group: Group, node: str, now_ns: int) -> None:
    """Vote for `node`. A vote for an exclusive group is announced only once it is on disk (rule 11)."""
    group.election.vote_for(node, now_ns, state.next_persist_seq if group.exclusive else 0)
    group.election.incarnation = state.peers[node].incarnation if node in state.peers else 0


def _advance_claim(state: EngineState, group: Group, now_ns: int) -> None:
    """Become the owner once elected, or withdraw a claim that is outranked, blocked or timed out (rules 7 and 8)."""
    election = group.election
    if not _find_win_obstacle(state, group, now_ns):
        if lost_owner := delayed_takeover.find_lost_owner(state, group, now_ns):
            group.record_takeover(lost_owner)
        group.ownership.confirm(state.reports.next_epoch(group), "votes")
        group.lifecycle.return_to_idle_or_found(now_ns)
        group.lifecycle.expired_ns = 0
        # The hold-off is skipped only once. A winner that cannot start the group would otherwise claim it in a loop.
        if _is_recalled(state, group) or now_ns < election.hold_off_until_ns:
            group.lifecycle.stop_reason = ("", ())
        group.decision = "majority"
        return
    if group.exclusive and group.phase is GroupPhase.FOUND:  # the claim lasts until it succeeds or the group is stopped
        return
    higher_ranked = next(
        (node for node in _peer_candidates(state, group, now_ns) if _is_ranked_higher(state, group, node)), ""
    )
    if (
        higher_ranked
        or _has_claim_timed_out(state, group, now_ns)
        or eligibility.find_local_blocker(state, group, now_ns)
    ):
        election.withdraw()
        group.lifecycle.return_to_idle_or_found(now_ns)


def _has_claim_timed_out(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the claim should be withdrawn, so that a split vote can be repeated.

    A vote for an exclusive group appears only once it is on disk. Such a claim therefore remains for as long as the
    nodes that have not voted could still complete its majority: a retry would only queue more writes on a slow disk.
    """
    waited_ns = now_ns - group.election.since_ns
    if waited_ns < CLAIM_TIMEOUT_HEARTBEATS * state.lease.keepalive_ns:
        return False
    if not group.exclusive or waited_ns >= DURABLE_CLAIM_TIMEOUT_NS:
        return True
    return _count_attainable_votes(state, group, now_ns) < state.majority


def _count_attainable_votes(state: EngineState, group: Group, now_ns: int) -> int:
    """Count this node, and the peers that vote for it or have not voted."""
    votes = sum(_count_fresh_votes(state, group, node, now_ns) for node in (state.node_name, NOBODY))
    return votes - 1  # both counts include this node


# -- Owner -------------------------------------------------------------------------------------------------------------


def _decide_as_owner(state: EngineState, group: Group, now_ns: int) -> Verdict:
    if group.election.vote != state.node_name:  # the lease of found resources expired before this node could claim them
        return Lose(OwnershipLoss.NO_QUORUM)
    if group.phase in (*ACTIVE_PHASES, GroupPhase.SUSPENDED):
        for node, report in state.reports.live(group, now_ns).items():
            # A majority elected that peer after this node was wrongly confirmed off.
            if report.ownership is OwnershipState.HOLDS and report.epoch > group.ownership.epoch and not report.stray:
                return Yield(node)
    if _may_peer_presume_stop(state, group, now_ns):
        return Lose(OwnershipLoss.ISOLATED)
    is_verified = _is_ownership_verified(state, group, now_ns)
    # The peers vote for this node for as long as they hear it, even if it hears none of them. The remains that a new
    # daemon has found therefore get only as long as a suspended group.
    is_overdue = group.phase is GroupPhase.FOUND and now_ns - group.lifecycle.since_ns >= state.lease.grace_ns
    if is_overdue and not is_verified and not group.exclusive:
        return Lose(OwnershipLoss.NO_QUORUM)
    return Keep(is_verified)


def _may_peer_presume_stop(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this is one of two nodes, cannot be fenced, and has been isolated for as long as two-node mode allows.

    The peer may be in that mode, in which it takes an exclusive group over after a timeout
    (docs/design/quorum.md#membership).
    """
    if len(state.config.nodes) > 2 or not group.exclusive or state.quorum_forced:
        return False
    check = state.connectivity.get(group.environment.ping_target)
    if check is None or state.config.can_fence(state.node_name, group.definition):
        return False
    isolated_ns = min(state.peer.not_two_way_ns(now_ns), now_ns - check.silent_since_ns)
    return isolated_ns >= state.lease.lease_ns + state.lease.grace_ns


def _is_ownership_verified(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a majority has voted for this node within the last lease time, or if no such evidence is needed.

    Votes for an exclusive group do not expire. Its owner may therefore restart a failed resource without quorum, and
    keep a group that a restarted daemon has found fully running.
    """
    lifecycle, lease_ns = group.lifecycle, state.lease.lease_ns
    elected_ns = group.election.elected_ns
    if group.phase is GroupPhase.SUSPENDED:
        if not elected_ns:  # pulse has not counted a majority since the expiry
            return False
        if group.ownership.acquired_by == "found" and exclusion.nodes_not_stopped(state, group, now_ns):
            return False  # the lease expired before the group was adopted
    elif lifecycle.fully_running or (group.exclusive and lifecycle.has_started):
        return True
    if elected_ns and now_ns - elected_ns < lease_ns:
        return True
    return _count_fresh_votes(state, group, state.node_name, now_ns) >= state.majority


# -- Fencing -----------------------------------------------------------------------------------------------------------


def prepare_fencing(state: EngineState, peer: PeerView, now_ns: int) -> None:
    """Do nothing: the order of the nodes depends on no history."""


def is_turn_to_fence(state: EngineState, peer: PeerView, causes: Causes, now_ns: int) -> bool:
    """The nodes begin in the order of their names, so that they do not all call the same device."""
    attempt = peer.fence_attempt
    if attempt.started_ns:
        return True
    return now_ns >= attempt.due_since_ns + _compute_head_start_ns(state, peer, [group for group, _ in causes], now_ns)


def _compute_head_start_ns(state: EngineState, peer: PeerView, groups: list[Group], now_ns: int) -> int:
    """Return this node's fencing delay, which grows with the number of eligible nodes whose names sort first.

    A node that begins fencing sets a `FencingOverride`, and the others then wait for its result.
    """
    # A node that waits for this very fencing reports that it is not ready.
    ignored = {Blocker.PEER_NOT_READY}
    for group in groups:
        ignored |= list_lifted_constraints(state, peer, group, now_ns)
    nodes_ahead = sum(
        any(
            name in group.definition.prefer and not eligibility.find_blocker(state, name, group, now_ns, ignored)
            for group in groups
        )
        for name in state.peers
        if name < state.node_name and name != peer.name
    )
    return nodes_ahead * max(FENCER_HEAD_START_NS, state.lease.deadtime_ns)
