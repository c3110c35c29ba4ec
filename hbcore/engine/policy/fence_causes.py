"""Decide whether another node must be fenced, or what keeps it from being fenced (docs/design/fencing.md#causes).

Unless an operator requests it, a node is fenced only if it keeps an exclusive group from running, and only by a node
that can run that group. `FenceCause` lists the causes: the node has been silent or has received nothing for the grace
period, it has failed to stop the group, or DRBD waits for it.

In a pair, silence alone does not fence a peer whose host still answers. From one side, a hung peer looks exactly like a
firewall on either node, and no third node can settle it. Whichever node fenced first would be wrong in some of these
cases, and would power off a healthy database. So neither does: a host that hangs is reset by its own watchdog, and then
stops answering.

With `arp_replies: untrusted`, a reply says nothing about the host. A pair then fences an unreachable peer regardless,
and also for non-exclusive groups.
"""

from __future__ import annotations

from enum import StrEnum

from hbcore.engine.groups.blockers import CONSTRAINT_BLOCKERS, NOT_STOPPED_BLOCKERS, Blocker, Obstacle
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import UNSTARTED_PHASES, GroupPhase
from hbcore.engine.membership import grace, off, quorum
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy import eligibility, exclusion, influence, replication
from hbcore.engine.policy.two_node_inputs import decision_inputs, has_last_release
from hbcore.engine.policy.two_node_table import PeerState, VipStatus, has_stable_connectivity
from hbcore.engine.state import ACTIVE_STATES, EngineState
from hbcore.model.heartbeat import Connectivity, OwnershipState

TAKEOVER_IGNORES = NOT_STOPPED_BLOCKERS | CONSTRAINT_BLOCKERS  # these end with the loss of the fenced node


class FenceCause(StrEnum):
    """Why a node is fenced. Each value is the code of the log event."""

    SILENT = "fencing"
    DEAF = "fencing-one-way"  # it is heard, but receives nothing
    STOP_FAILED = "fencing-stop-failed"
    REPLICA = "fencing-replica"  # DRBD's fence-peer handler waits, and the node cannot be asked to outdate its disk


Causes = list[tuple[Group, FenceCause]]


def find_causes(state: EngineState, peer: PeerView, now_ns: int) -> Causes:
    """Return each group for which this node must fence the peer, with the cause. Turns are not considered."""
    verdicts = ((group, _find_cause_or_obstacle(state, peer, group, now_ns)) for group in state.groups.values())
    return [(group, verdict) for group, verdict in verdicts if isinstance(verdict, FenceCause)]


def _find_cause_or_obstacle(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> FenceCause | str:
    """Return why this node must fence the peer for the group, or else the obstacle; "" if fencing would not help."""
    if not state.needs_off_proof(group) or state.maintenance_of(group.name) is not None:
        return ""
    if replication.needs_fencing(state, group, peer, now_ns):
        report = peer.group_report(group.wire_id)
        # A replica that was promoted by hand on the standby must not get the serving owner fenced.
        is_standby = not group.is_owner and report is not None and report.ownership is OwnershipState.HOLDS
        return (is_standby and _find_reason_to_spare(state, peer, group, now_ns)) or FenceCause.REPLICA
    if peer.state(now_ns) is PeerState.LOST and replication.is_peer_booting(state, group, peer, now_ns):
        return Obstacle.GRACE_PERIOD
    if _is_blocked_on(state, peer, group, now_ns):
        if not _is_expendable(state, peer, now_ns):
            return Obstacle.PEER_NEEDED
        cause = FenceCause.STOP_FAILED
    elif not grace.has_grace_expired(state, peer, group, now_ns):
        return Obstacle.GRACE_PERIOD
    elif _may_be_running_on(state, peer, group, now_ns):
        cause = FenceCause.SILENT if peer.state(now_ns) is PeerState.LOST else FenceCause.DEAF
    else:
        return ""
    if blocker := _find_takeover_blocker(state, peer, group, now_ns):
        return blocker
    # This node could not start the group either. Of two copies that do not stop, however, one must go.
    if group.lifecycle.is_precautionary_stop or (
        group.phase is GroupPhase.BLOCKED and cause is not FenceCause.STOP_FAILED
    ):
        return Obstacle.STOPPING
    if cause is not FenceCause.STOP_FAILED and (obstacle := _find_reason_to_spare(state, peer, group, now_ns)):
        return obstacle
    is_spared = group.definition.has_manual_failover and not (
        cause is FenceCause.SILENT and _is_bystander(state, peer, group, now_ns)
    )
    return "" if is_spared else cause


def _is_bystander(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if a silent server keeps a group's home waiting only because it has not reported its probe.

    That happens after a blackout. A node that has run the group may have writes that no other node has, so an operator
    decides its fate.
    """
    return state.uses_majority and peer.name not in exclusion.active_nodes(state, group, now_ns)


def is_fencing_withheld(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this node of a pair would take the group from its lost peer only after `hbctl node fence`."""
    if state.uses_majority or group.is_owner or state.peer.state(now_ns) is not PeerState.LOST:
        return False
    peer = state.peer
    return (
        state.needs_off_proof(group)
        and state.can_fence(peer.name, group)
        and not off.permits(state, peer, Purpose.SKIP_FENCING, now_ns, group)
        and _find_reason_to_spare(state, peer, group, now_ns) == Obstacle.FENCING_WITHHELD
    )


def _find_reason_to_spare(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> str:
    """Return the obstacle if the host of a pair's peer still answers, and a lack of contact is the only cause.

    The host gets a grace period of its own. Otherwise, once the heartbeats are blocked, the loss of a single probe
    would get it fenced. After a power loss, both periods run at the same time.
    """
    if state.uses_majority or not state.config.trusts_arp or not peer.heard_ns:  # one that was never heard is queried
        return ""
    if report := peer.group_report(group.wire_id):
        # A node that resumes after a stall reports the same, until it has read what arrived meanwhile.
        is_one_way = peer.state(now_ns) is PeerState.ONE_WAY and peer.heard_for_ns(now_ns) >= peer.grace_ns
        receives_nothing = is_one_way and report.connectivity is Connectivity.FAILED
        if receives_nothing or (report.is_blocked and peer.has_matched_overrides):
            return ""
    probes = [other.address_probe for other in state.groups.values()]
    answered_ns = max(probe.peer_confirmed_ns for probe in probes)
    # Only completed rounds count: a host that has not been probed since has had no chance to answer.
    silent_ns = max(probe.round_end_ns for probe in probes) - answered_ns
    if not answered_ns or silent_ns >= peer.grace_ns:
        return ""
    return Obstacle.FENCING_WITHHELD if silent_ns < state.lease.deadtime_ns else Obstacle.GRACE_PERIOD


def _find_takeover_blocker(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> str:
    """Return why this node could not run the group even if the peer were fenced, or ""."""
    ignored = NOT_STOPPED_BLOCKERS | {Blocker.OMITTED} | list_lifted_constraints(state, peer, group, now_ns)
    return eligibility.find_local_blocker(state, group, now_ns, ignored)


def list_lifted_constraints(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> set[Blocker]:
    """Return the constraints of a dependent that is blocked on the peer, if fencing lets its primary run here."""
    report = peer.group_report(group.wire_id)
    if not group.definition.runs_with or report is None or not report.is_blocked:
        return set()
    primary = influence.find_primary(state, group)
    if primary.definition.has_manual_failover or primary.phase is GroupPhase.BLOCKED:  # it would not start here
        return set()
    if state.running_node(group.definition.runs_with[0], now_ns) == peer.name:
        # A node that never gets the groups would never see them fail, and would fence their other nodes in turn.
        ignored = TAKEOVER_IGNORES | {Blocker.OMITTED}
        is_barred = eligibility.find_blocker(state, state.node_name, primary, now_ns, ignored)
        return set() if is_barred else {Blocker.TOGETHER}
    is_held_up = bool(group.primaries) and peer.name in state.reports.blocked_nodes(primary)
    # If the primary also waits for a node that cannot be spared, the peer would be fenced in vain after each boot.
    is_held_up = is_held_up and _is_start_waiting(state, primary, now_ns)
    if is_held_up and not _find_takeover_blocker(state, peer, primary, now_ns):
        return {Blocker.TOGETHER, Blocker.AFTER}
    return set()


def _is_blocked_on(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the peer has failed to stop the group, and fencing it would let this node run the group."""
    report = peer.group_report(group.wire_id)
    if not group.exclusive or report is None or not report.is_blocked or not peer.is_in_contact(now_ns):
        return False
    if peer.heard_for_ns(now_ns) < peer.grace_ns:  # the outage may have held up the stop, as by suspending I/O
        return False
    if not peer.has_matched_overrides:  # the report may predate a cleanup
        return False
    if report.failed and _would_fail_again(state, group, uptime_ns=now_ns - peer.pulse_started_ns):
        return False
    return not report.unresolved or _is_start_waiting(state, group, now_ns)


def _would_fail_again(state: EngineState, group: Group, uptime_ns: int) -> bool:
    """True if this node restarted after a failure, probably by fencing, and the failure timeout has not passed.

    If a service neither runs nor stops anywhere, the nodes would otherwise fence each other as fast as they boot.
    A cleanup does not end this, because it would then fence the node that the operator has just repaired.

    The failure of another group counts too, until its cleanup or stop, if that group is exclusive or has the same
    primary. Two groups that are each broken on one node would otherwise cause the same loop.
    """
    if group.phase is GroupPhase.BLOCKED:  # of two copies that do not stop, one must go
        return False
    primary = influence.find_primary(state, group)
    others = (
        other.lifecycle
        for other in state.groups.values()
        if state.is_enabled(other.name) and (other.exclusive or influence.find_primary(state, other) is primary)
    )
    lifecycles = (group.lifecycle, *(other for other in others if other.failed or other.failed_earlier))
    return any(lifecycle.failed_before_restart and uptime_ns < lifecycle.failure_timeout_ns for lifecycle in lifecycles)


def _is_start_waiting(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if only nodes that must be fenced, and can all be spared, keep this node from starting the group."""
    is_unstarted = group.phase in UNSTARTED_PHASES and not group.lifecycle.fully_running
    if not is_unstarted and not (group.is_owner and exclusion.nodes_delaying_edit(state, group, now_ns)):
        return False
    blocked = {name for name, report in state.reports.of(group).items() if report.is_blocked}
    if not quorum.is_quorate(state, [peer for peer in quorum.contact_peers(state, now_ns) if peer.name not in blocked]):
        return False
    return all(
        name in blocked or grace.has_grace_expired(state, state.peers[name], group, now_ns)
        for name in exclusion.nodes_not_stopped(state, group, now_ns)
    )


def _is_expendable(state: EngineState, peer: PeerView, now_ns: int) -> bool:
    """True if the cluster keeps its quorum without the peer, and other nodes can run every group that it holds."""
    others = [other.name for other in quorum.contact_peers(state, now_ns) if other is not peer]
    if not quorum.is_quorate(state, others):
        return False
    # Two nodes with a failed stop each must not fence each other.
    if peer.name < state.node_name and any(group.phase is GroupPhase.BLOCKED for group in state.groups.values()):
        return False
    return can_replace(state, peer.name, [state.node_name, *others], now_ns)


def can_replace(state: EngineState, node: str, successors: list[str], now_ns: int) -> bool:
    """True if each group that `node` holds can run on one of the `successors`."""
    return all(
        any(not eligibility.find_blocker(state, other, group, now_ns, TAKEOVER_IGNORES) for other in successors)
        for group in state.groups.values()
        if state.running_node(group.name, now_ns) == node
    )


def _may_be_running_on(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the group may be running on the unreachable peer, and fencing it would let this node take over."""
    contact = peer.state(now_ns)
    if not state.can_fence(peer.name, group) or off.permits(state, peer, Purpose.SKIP_FENCING, now_ns, group):
        return False
    is_vetoed = _is_vetoed_by_untrusted_reply(state, group, now_ns)
    delays_edit = contact is PeerState.LOST and peer.name in exclusion.nodes_delaying_edit(state, group, now_ns)
    if group.is_owner and not is_vetoed and not delays_edit:
        return False
    report = peer.group_report(group.wire_id)
    is_active = report is not None and report.state in ACTIVE_STATES
    if contact is not PeerState.LOST and not (is_vetoed or is_active or _may_own_in_pair(state, peer, group)):
        return False  # it is heard, and reports that the group has stopped
    if state.uses_majority:
        suspects = {group.election.vote, *exclusion.nodes_not_stopped(state, group, now_ns)} & state.peers.keys()
        # A voter that has rebooted lacks the server's last report. It needs a proof, but may not be entitled to fence.
        claimed_ns = now_ns - group.election.since_ns if group.election.vote == state.node_name else 0
        if claimed_ns >= state.lease.deadtime_ns and not group.is_located and peer.name in group.definition.prefer:
            suspects.add(peer.name)
        if _holds_needed_votes(state, peer, group, now_ns):
            suspects.add(peer.name)
        return peer.name in suspects and all(
            state.peers[node].left or (state.can_fence(node, group) and state.peers[node].unreachable_since_ns)
            for node in suspects
        )
    if contact is PeerState.LOST:
        return group.is_owner or group.decision == "F2"
    # A peer that still gets ping replies only misses this node's heartbeats, and is serving its clients.
    is_deaf = report is not None and report.connectivity is not Connectivity.OK
    return is_deaf and has_stable_connectivity(decision_inputs(state, group, now_ns))


def _may_own_in_pair(state: EngineState, peer: PeerView, group: Group) -> bool:
    """True if the peer of a pair may start the group at any time, although it reports it as stopped.

    An owner keeps a stopped group. A peer that has stopped receiving during a move may have accepted this node's
    release since its last report, so this node cannot take the group back without a proof either.
    """
    report = peer.group_report(group.wire_id)
    if state.uses_majority or report is None:
        return False
    is_offered = group.exclusive and group.ownership.released and not has_last_release(state, group)
    return is_offered or report.ownership is OwnershipState.HOLDS


def _holds_needed_votes(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if no majority can form until live nodes have withdrawn their votes from the peer.

    They need a proof for that, and a witness does not fence. This node's own knowledge is not enough: it may have
    withdrawn its vote after a shutdown that they have missed, and have restarted before it could relay that.
    """
    votes = [report.vote for report in state.reports.live(group, now_ns).values()]
    bound = votes.count(state.encode_vote(peer.name))
    return bound > 0 and 1 + len(votes) - bound < state.majority


def _is_vetoed_by_untrusted_reply(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a reply that only fencing can overrule keeps this node of a pair from starting the group.

    That can also happen to the owner, if the peer is lost after a handover but before the address is reassigned.
    """
    if not state.config.fences_all_groups or group.phase is GroupPhase.RUNNING:
        return False
    return group.address_probe.address_status(now_ns) is VipStatus.PEER


def is_peer_down_elsewhere(state: EngineState, device: str, now_ns: int) -> bool:
    """True if probes on interfaces other than `device` show that the host of a pair's fenceable peer is down."""
    if state.uses_majority or not state.config.trusts_arp or state.peer.name not in state.config.fenceable_nodes:
        return False
    groups = state.groups.values()
    if any(group.environment.device == device for group in groups):
        return False
    answers = {decision_inputs(state, group, now_ns).peer_host_alive for group in groups}
    return answers - {None} == {False}


# -- Obstacles ---------------------------------------------------------------------------------------------------------


def find_proof_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    """Return why the group's lost owner has not been fenced yet. NEEDS_PROOF means that no node is going to do so."""
    owner = state.peers[group.election.vote] if state.uses_majority else state.peer
    if state.is_witness and quorum.count_voters(state, now_ns) < state.majority:
        return Obstacle.NO_MAJORITY  # it accepts a confirmation only if a server has probed the owner
    if not state.can_fence(owner.name, group) or owner.fence_attempt.error:
        return Obstacle.NEEDS_PROOF
    if state.uses_majority and not owner.unreachable_since_ns:  # no majority has lost it, so no grace period runs
        return Obstacle.NEEDS_PROOF
    verdict = _find_cause_or_obstacle(state, owner, group, now_ns)
    if isinstance(verdict, FenceCause) or state.is_being_fenced(owner.name):
        return Obstacle.FENCING
    if not verdict:
        return Obstacle.NEEDS_PROOF
    if blocker := _find_takeover_blocker(state, owner, group, now_ns):
        return _infer_peers_obstacle(state, owner, group, blocker, now_ns)
    return verdict


def _infer_peers_obstacle(state: EngineState, owner: PeerView, group: Group, blocker: str, now_ns: int) -> str:
    """Like `find_proof_obstacle`, on a node that does not fence because of `blocker`. Heartbeats carry no obstacles."""
    live = {state.node_name, *state.live_peers(now_ns)}
    survivors = [node for node in group.definition.prefer if node in live]
    if survivors and all(map(state.is_standby, survivors)):
        return Obstacle.SUCCESSORS_IN_STANDBY
    ignored = {Blocker.PEER_NOT_READY}  # a node that waits for this very fencing reports that
    reports = [
        report
        for node, report in state.reports.of(group).items()
        if node in survivors and not eligibility.find_blocker(state, node, group, now_ns, ignored)
    ]
    if not reports or not state.is_wanted(group.name):
        return Obstacle.NO_SUCCESSOR if blocker in (Blocker.WITNESS, Blocker.EXCLUDED) else blocker
    vote = state.encode_vote(owner.name)
    if any(report.located for report in reports) and all(report.vote != vote for report in reports):
        return Obstacle.NEEDS_PROOF  # the servers saw a shutdown that this node has missed
    if group.definition.has_manual_failover and not _is_bystander(state, owner, group, now_ns):
        return Obstacle.NEEDS_PROOF
    return Obstacle.FENCING if grace.has_grace_expired(state, owner, group, now_ns) else Obstacle.GRACE_PERIOD


def find_failed_stop_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the obstacle of a group that runs nowhere because it has failed to stop on a live peer, or ""."""
    for name, report in state.reports.live(group, now_ns).items():
        peer = state.peers[name]
        if report.is_blocked and not state.running_node(group.name, now_ns):
            if name not in state.config.fenceable_nodes or not group.exclusive:
                return Obstacle.PEER_BLOCKED
            is_spared = report.failed and _would_fail_again(state, group, uptime_ns=now_ns - peer.pulse_started_ns)
            if is_spared and not _find_takeover_blocker(state, peer, group, now_ns):
                return Obstacle.PEER_SPARED
            is_needed = _find_cause_or_obstacle(state, peer, group, now_ns) == Obstacle.PEER_NEEDED
            return Obstacle.PEER_NEEDED if is_needed else Obstacle.PEER_BLOCKED
    return ""
