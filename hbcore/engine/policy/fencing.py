"""Decide when to fence another node, and record the result (safety.md 11).

Unless an operator requests it, a node is fenced only if it keeps an exclusive group from running, and only by a node
that can run that group. There are three causes: the node has been unreachable for the grace period, it has failed to
stop the group, or DRBD waits for it. An attempt is canceled when its cause ends. A successful fence applies only to the
incarnation (run of hbcored) that was known when fencing was requested.

The nodes of a pair take turns (`_is_own_turn`). There, an owner also fences a standby that has stopped hearing it,
because that standby would otherwise fence the owner.

In two-node mode, a peer that has not been heard since this node started is only queried for its power status. Otherwise
two nodes that boot with a broken heartbeat cable would fence each other forever. A majority does fence such a node,
unless heartbeats of an incompatible version have arrived: if they have ended, their sender is probably being upgraded.

In a pair with `arp_replies: untrusted`, an unreachable peer is also fenced for non-exclusive groups, which then count
like exclusive ones in a fence race.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import StrEnum

from msgspec.structs import replace

from hbcore.engine.groups.blockers import CONSTRAINT_BLOCKERS, NOT_STOPPED_BLOCKERS, Blocker, Obstacle
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import UNSTARTED_PHASES, GroupPhase
from hbcore.engine.membership import off, quorum
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy import eligibility, influence, replication
from hbcore.engine.policy.two_node_inputs import decision_inputs
from hbcore.engine.policy.two_node_table import PeerState, VipStatus, has_stable_connectivity
from hbcore.engine.state import ACTIVE_STATES, EngineState, definition_differs
from hbcore.model.config import SECOND, ClusterConfig, FenceDevice, SourceLocation
from hbcore.model.effects import CancelFence, FenceNode, LogEvent
from hbcore.model.events import FenceFinished
from hbcore.model.heartbeat import Connectivity, GroupRunState, OwnershipState
from hbcore.model.override import FencingOverride, IgnoreArpOverride, NoSbdOverride, OffOverride, OffProof, Tombstone

FENCE_RETRY_NS = 60 * SECOND  # pause after all devices have failed
IN_FLIGHT_GRACE_NS = 2 * SECOND  # heartbeats sent before the node was fenced have arrived by then
TURN_LENGTH_DIVISOR = 5  # a turn in a fence race lasts for this fraction of the fence delay
TURNS_BY_COUNT = 3  # the standby's, the owner's, and the standby's again
FENCER_HEAD_START_NS = 2 * SECOND  # majority mode: time for an earlier node to announce that it is fencing
AGENT_CALLS_PER_DEVICE = 4  # two attempts, each followed by a status query
SERVING_PHASES = (GroupPhase.STARTING, GroupPhase.RUNNING, GroupPhase.RECOVERING)
TAKEOVER_IGNORES = NOT_STOPPED_BLOCKERS | CONSTRAINT_BLOCKERS  # these end with the loss of the fenced node


class FenceCause(StrEnum):
    """Why a node is fenced. Each value is the code of the log event."""

    SILENT = "fencing"
    DEAF = "fencing-one-way"  # it is heard, but receives nothing
    DEAF_STANDBY = "fencing-standby"  # it is heard, but has stopped hearing the owner of a pair
    STOP_FAILED = "fencing-stop-failed"
    REPLICA = "fencing-replica"  # DRBD's fence-peer handler waits, and the node cannot be asked to outdate its disk


def request_due_fences(state: EngineState, now_ns: int) -> Iterator[FenceNode | CancelFence]:
    """Yield a request for each node that must be fenced or queried now, and cancel those whose cause has ended."""
    _revoke_confirmations(state, now_ns)
    fenceable = state.config.fenceable_nodes
    # An attempt must also be concluded if its device has been removed meanwhile.
    announced = [name for name, peer in state.peers.items() if peer.fence_attempt.announced and name not in fenceable]
    for name in (*fenceable, *announced):
        if _is_attempt_over(state, name, now_ns):
            state.withdraw_override(FencingOverride, name, now_ns)
        peer = state.peers.get(name)
        if peer is None:
            continue
        _confirm_fenced(state, peer, now_ns)
        attempt = peer.fence_attempt
        if not state.uses_majority:
            _track_held_groups(state, peer, now_ns)
        if attempt.status_only and peer.heard_ns:  # a query that found it powered on must not delay a later fence
            attempt.retry_ns = 0
            attempt.error = ""
        if attempt.started_ns:
            if attempt.cancellable and not _find_causes(state, peer, now_ns):
                attempt.cancellable, attempt.cancelled = False, True
                yield CancelFence(name)
        elif attempt.requested:
            yield _begin_attempt(state, peer, None, now_ns)
        elif name in fenceable and (cause := _find_due_cause(state, peer, now_ns)):
            yield _begin_attempt(state, peer, cause, now_ns)


def on_config_loaded(state: EngineState, previous: ClusterConfig, now_ns: int) -> None:
    """Discard the results of a peer's previous fence devices that do not apply to its new ones."""
    for name, peer in state.peers.items():
        if _list_devices(previous, name) != _list_devices(state.config, name):
            peer.fence_attempt.retry_ns = 0
        if state.config.has_power_fencing(name) and not previous.has_power_fencing(name):
            replication.spend_device_proof(state, peer, now_ns)  # it may only have lost its shared disks
        if state.config.fences_all_groups != previous.fences_all_groups:
            peer.fence_attempt.held_since_ns = now_ns  # the peer does not know yet which groups this node counts


def _list_devices(config: ClusterConfig, node: str) -> list[FenceDevice]:
    return [replace(device, location=SourceLocation("")) for device in config.fencing if device.node == node]


def _get_fencer(state: EngineState, target: str) -> str:
    """Return the node that has announced that it is fencing `target`, or ""."""
    announcement = state.overrides.get(FencingOverride, target)
    return announcement.fencer if announcement is not None else ""


def _is_attempt_over(state: EngineState, target: str, now_ns: int) -> bool:
    """True unless a node has announced that it is fencing `target`, has not finished, and can still act."""
    fencer_name = _get_fencer(state, target)
    if fencer_name != state.node_name or target not in state.peers:
        fencer = state.peers.get(fencer_name)
        return fencer is None or off.permits(state, fencer, Purpose.END_ITS_FENCING, now_ns)
    peer = state.peers[target]
    if peer.fence_attempt.announced:
        return not peer.fence_attempt.started_ns and not peer.fence_attempt.confirmed_off_ns
    # The previous daemon began the attempt, and its agent may still be running.
    return all(
        now_ns - peer.created_ns >= device.timeout_ns for device in state.config.fencing if device.node == target
    )


def _begin_attempt(state: EngineState, peer: PeerView, cause: FenceCause | None, now_ns: int) -> FenceNode:
    """Return the request to fence the peer, and record and announce the attempt.

    `cause` is None if an operator requested it. An automatic attempt on a peer that was never heard only queries its
    power state, in two-node mode or if the peer may run an incompatible version.
    """
    attempt = peer.fence_attempt
    is_spared = peer.may_be_incompatible if state.uses_majority else not peer.heard_ns
    status_only = cause is not None and is_spared
    attempt.requested, attempt.started_ns, attempt.due_since_ns, attempt.status_only = False, now_ns, 0, status_only
    attempt.cancellable, attempt.cancelled = cause is not None and not status_only, False
    if not status_only:
        if cause is not None:
            state.log.append(LogEvent(cause.value, (("node", peer.name),), "warning", "fence", peer.name))
        attempt.announced = True
        # The expiry matters only if this node is lost before it has the result.
        devices = [device for device in state.config.fencing if device.node == peer.name]
        limit_ns = sum(device.delay_ns + AGENT_CALLS_PER_DEVICE * device.timeout_ns for device in devices)
        expires_s = state.unix_s(now_ns) + limit_ns // SECOND
        state.put_override(FencingOverride(peer.name, state.node_name, expires_s=expires_s), now_ns)
    incarnation = state.current_incarnation(peer, now_ns) if state.uses_majority else peer.incarnation
    # A node that is back before it counts as lost would block the group again, and be fenced forever.
    min_off_ns = max(state.lease.deadtime_ns, peer.deadtime_ns) if cause is FenceCause.STOP_FAILED else 0
    lacks_sbd = state.overrides.get(NoSbdOverride, peer.name) is not None
    return FenceNode(
        peer.name, incarnation, status_only, keep_off=state.quorum_forced, min_off_ns=min_off_ns, lacks_sbd=lacks_sbd
    )


def on_fence_result(state: EngineState, event: FenceFinished, now_ns: int) -> None:
    """Record the result of a fencing attempt. A failed attempt may be repeated after `FENCE_RETRY_NS`."""
    peer = state.peers[event.node]
    attempt = peer.fence_attempt
    attempt.started_ns, attempt.error = 0, "" if attempt.cancelled else event.error
    if event.error and attempt.cancelled:
        state.log.append(LogEvent("fence-canceled", (("node", event.node),), "info", "fence", event.node))
    elif event.error:
        attempt.retry_ns = now_ns + FENCE_RETRY_NS
        args = (("node", event.node), ("error", event.error))
        if not attempt.status_only:  # status queries repeat indefinitely, and the alarm already covers them
            state.log.append(LogEvent("fence-failed", args, "error", "failure", event.node))
    else:
        state.log.append(LogEvent("fenced", (("node", event.node),), "warning", "fence", event.node))
        attempt.confirmed_off_ns, attempt.incarnation = now_ns, event.incarnation
        _confirm_fenced(state, peer, now_ns)


def _revoke_confirmations(state: EngineState, now_ns: int) -> None:
    """Revoke the confirmation that a node is off once it is heard again, so that it must be fenced again if lost.

    If hbcored has not restarted on that node since, the confirmation was wrong, and an error is logged.
    A relayed departure is revoked too.
    """
    for peer in state.peers.values():
        if peer.two_way_for_ns(now_ns) < IN_FLIGHT_GRACE_NS:
            continue
        state.withdraw_override(IgnoreArpOverride, peer.name, now_ns)
        override = state.overrides.get(OffOverride, peer.name) if state.uses_majority else None
        if override is None:
            continue
        if off.is_replicated(state, peer):
            state.log.append(
                LogEvent(
                    "confirm-off-revoked", (("node", peer.name), ("by", override.author)), "error", "fence", peer.name
                )
            )
        state.put_override(Tombstone.of(OffOverride, peer.name), now_ns)


def _confirm_fenced(state: EngineState, peer: PeerView, now_ns: int) -> None:
    """Record the peer as off once its fence device has reported success and its heartbeats have timed out.

    The device's report is discarded if the peer is heard after it.
    """
    attempt = peer.fence_attempt
    if not attempt.confirmed_off_ns:
        return
    if max(peer.heard_ns, peer.unreadable_ns) > attempt.confirmed_off_ns + IN_FLIGHT_GRACE_NS:
        attempt.confirmed_off_ns = 0
        if peer.incarnation <= attempt.incarnation:  # the device acted on another machine
            attempt.retry_ns = now_ns + FENCE_RETRY_NS
        return
    if peer.state(now_ns) not in (PeerState.LOST, PeerState.LEFT):
        return
    silent, attempt.confirmed_off_ns = peer.heard_ns <= attempt.confirmed_off_ns, 0
    if silent and state.uses_majority:
        state.put_override(OffOverride(peer.name, attempt.incarnation, OffProof.DEVICE), now_ns)
    elif silent and peer.incarnation == attempt.incarnation:
        peer.confirm_off(now_ns, by_device=True)
        for group in state.groups.values():  # earlier replies came from a machine that is off now
            group.address_probe.restart()


# -- Causes ------------------------------------------------------------------------------------------------------------


def _find_due_cause(state: EngineState, peer: PeerView, now_ns: int) -> FenceCause | None:
    """Return why this node must fence the peer now, or None if there is no cause or it is another node's turn."""
    attempt = peer.fence_attempt
    causes = _find_causes(state, peer, now_ns)
    fencer = state.peers.get(_get_fencer(state, peer.name))
    if not causes or attempt.confirmed_off_ns or (fencer is not None and fencer.is_in_contact(now_ns)):
        attempt.due_since_ns = 0
        return None
    attempt.due_since_ns = attempt.due_since_ns or now_ns
    _, cause = causes[0]
    waiting = [group for group, _ in causes]
    if state.uses_majority:
        is_due = now_ns >= attempt.due_since_ns + _turn_delay_ns(state, peer, waiting, now_ns)
    else:
        is_due = not _is_race(peer, cause) or _is_own_turn(state, peer, waiting, now_ns)
    return cause if is_due and now_ns >= attempt.retry_ns else None


def _find_causes(state: EngineState, peer: PeerView, now_ns: int) -> list[tuple[Group, FenceCause]]:
    verdicts = ((group, _find_cause_or_obstacle(state, peer, group, now_ns)) for group in state.groups.values())
    return [(group, verdict) for group, verdict in verdicts if isinstance(verdict, FenceCause)]


def _find_cause_or_obstacle(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> FenceCause | str:
    """Return why this node must fence the peer for the group, or else the obstacle; "" if fencing would not help."""
    if not state.needs_off_proof(group) or state.maintenance_of(group.name) is not None:
        return ""
    if replication.needs_fencing(state, group, peer, now_ns):
        return FenceCause.REPLICA
    if _is_deaf_standby(state, peer, group, now_ns):
        return FenceCause.DEAF_STANDBY
    if peer.state(now_ns) is PeerState.LOST and replication.is_peer_booting(state, group, peer, now_ns):
        return Obstacle.GRACE_PERIOD
    if _is_blocked_on(state, peer, group, now_ns):
        if not _is_expendable(state, peer, now_ns):
            return Obstacle.PEER_NEEDED
        cause = FenceCause.STOP_FAILED
    elif not state.has_grace_expired(peer, group, now_ns):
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
    # With manual failover, a node that is heard may still be sending its last writes. An operator decides its fate.
    return cause if cause is FenceCause.SILENT or not group.definition.has_manual_failover else ""


def _is_deaf_standby(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if this node of a pair serves the group, and hears an idle peer that has stopped hearing it.

    A peer that has not heard this node since it started counts as lost instead, because pulse rejects its heartbeats.
    """
    if peer.state(now_ns) is not PeerState.ONE_WAY or not _can_owner_win(state) or _count_peer_groups(state, peer):
        return False
    if group.definition.has_manual_failover:
        return False  # the standby would not fence this node, and may have the replica
    if _get_fencer(state, state.node_name) == peer.name:
        return False  # it took this turn while it still ran a group, and both nodes would be powered off
    if peer.echo_age_ns(state.encode_vote(state.node_name) - 1) < state.lease.deadtime_ns:
        return False  # it still hears this node, over a link whose round trip exceeds the lease
    if group.phase not in SERVING_PHASES or not has_stable_connectivity(decision_inputs(state, group, now_ns)):
        return False
    # The first heartbeats after an outage or a local stall cannot have a recent echo.
    return min(peer.heard_for_ns(now_ns), now_ns - state.membership.observing_since_ns) >= peer.grace_ns


def _find_takeover_blocker(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> str:
    """Return why this node could not run the group even if the peer were fenced, or ""."""
    ignored = NOT_STOPPED_BLOCKERS | {Blocker.OMITTED} | _list_lifted_constraints(state, peer, group, now_ns)
    return eligibility.find_local_blocker(state, group, now_ns, ignored)


def _list_lifted_constraints(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> set[Blocker]:
    """Return the constraints of a dependent that is blocked on the peer, if fencing would move its primary too."""
    report = peer.group_report(group.wire_id)
    if not group.definition.runs_with or report is None or not report.is_blocked:
        return set()
    primary = influence.find_primary(state, group)
    if primary.definition.has_manual_failover or primary.phase is GroupPhase.BLOCKED:  # it would not start here
        return set()
    if state.running_node(group.definition.runs_with[0], now_ns) == peer.name:
        return {Blocker.TOGETHER}
    is_held_up = bool(group.primaries) and peer.name in state.blocked_nodes(primary)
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
    if report.failed and _would_fail_again(group, uptime_ns=now_ns - peer.pulse_started_ns):
        return False
    return not report.unresolved or _is_start_waiting(state, group, now_ns)


def _would_fail_again(group: Group, uptime_ns: int) -> bool:
    """True for the failure timeout if this node went down while the group had failed here, probably by fencing.

    If a service neither runs nor stops anywhere, the nodes would otherwise fence each other as fast as they boot.
    A cleanup does not end this, because it would then fence the node that the operator has just repaired.
    """
    lifecycle = group.lifecycle
    if group.phase is GroupPhase.BLOCKED:  # of two copies that do not stop, one must go
        return False
    return lifecycle.failed_before_restart and uptime_ns < lifecycle.failure_timeout_ns


def _is_start_waiting(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if only nodes that must be fenced, and can all be spared, keep this node from starting the group."""
    is_unstarted = group.phase in UNSTARTED_PHASES and not group.lifecycle.fully_running
    if not is_unstarted and not (group.is_owner and state.nodes_delaying_edit(group, now_ns)):
        return False
    blocked = {name for name, report in state.peer_reports(group).items() if report.is_blocked}
    if not quorum.is_quorate(state, [peer for peer in quorum.contact_peers(state, now_ns) if peer.name not in blocked]):
        return False
    return all(
        name in blocked or state.has_grace_expired(state.peers[name], group, now_ns)
        for name in state.nodes_not_stopped(group, now_ns)
    )


def _is_expendable(state: EngineState, peer: PeerView, now_ns: int) -> bool:
    """True if the cluster keeps its quorum without the peer, and other nodes can run every group that it holds."""
    others = [other.name for other in quorum.contact_peers(state, now_ns) if other is not peer]
    if not quorum.is_quorate(state, others):
        return False
    # Two nodes with a failed stop each must not fence each other.
    if peer.name < state.node_name and any(group.phase is GroupPhase.BLOCKED for group in state.groups.values()):
        return False
    return _can_replace(state, peer.name, [state.node_name, *others], now_ns)


def _can_replace(state: EngineState, node: str, successors: list[str], now_ns: int) -> bool:
    """True if each group that `node` holds can run on one of the `successors`."""
    return all(
        any(not eligibility.find_blocker(state, other, group, now_ns, TAKEOVER_IGNORES) for other in successors)
        for group in state.groups.values()
        if state.running_node(group.name, now_ns) == node
    )


def _may_be_running_on(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the group may be running on the unreachable peer, and fencing it would let this node take over."""
    contact = peer.state(now_ns)
    if off.permits(state, peer, Purpose.SKIP_FENCING, now_ns):
        return False
    is_vetoed = _is_vetoed_by_untrusted_reply(state, group, now_ns)
    delays_edit = contact is PeerState.LOST and peer.name in state.nodes_delaying_edit(group, now_ns)
    if group.is_owner and not is_vetoed and not delays_edit:
        return False
    report = peer.group_report(group.wire_id)
    is_active = report is not None and report.state in ACTIVE_STATES
    # The owner in a pair keeps a stopped group, and may start it at any time.
    is_kept = not state.uses_majority and report is not None and report.ownership is OwnershipState.HOLDS
    if contact is not PeerState.LOST and not (is_vetoed or is_active or is_kept):
        return False  # it is heard, and reports that the group has stopped
    if state.uses_majority:
        suspects = {group.election.vote, *state.nodes_not_stopped(group, now_ns)} & state.peers.keys()
        # A voter that has rebooted lacks the server's last report. It needs a proof, but may not be entitled to fence.
        claimed_ns = now_ns - group.election.since_ns if group.election.vote == state.node_name else 0
        if claimed_ns >= state.lease.deadtime_ns and not group.is_located and peer.name not in state.config.witnesses:
            suspects.add(peer.name)
        return peer.name in suspects and all(
            state.peers[node].left or (node in state.config.fenceable_nodes and state.peers[node].unreachable_since_ns)
            for node in suspects
        )
    if contact is PeerState.LOST:
        return group.is_owner or group.decision == "F2"
    # A peer that still gets ping replies only misses this node's heartbeats, and is serving its clients.
    is_deaf = report is not None and report.connectivity is not Connectivity.OK
    return is_deaf and has_stable_connectivity(decision_inputs(state, group, now_ns))


def _is_vetoed_by_untrusted_reply(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a reply that only fencing can overrule keeps this node of a pair from starting the group.

    That can also happen to the owner, if the peer is lost after a handover but before the address is reassigned.
    """
    if not state.config.fences_all_groups or group.phase is GroupPhase.RUNNING:
        return False
    return group.address_probe.address_status(now_ns) is VipStatus.PEER


# -- Obstacles ---------------------------------------------------------------------------------------------------------


def find_proof_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    """Return why the group's lost owner has not been fenced yet. NEEDS_PROOF means that no node is going to do so."""
    owner = state.peers[group.election.vote] if state.uses_majority else state.peer
    if state.is_witness and quorum.count_voters(state, now_ns) < state.majority:
        return Obstacle.NO_MAJORITY  # it accepts a confirmation only if a server has probed the owner
    if owner.name not in state.config.fenceable_nodes or owner.fence_attempt.error:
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
        for node, report in state.peer_reports(group).items()
        if node in survivors and not eligibility.find_blocker(state, node, group, now_ns, ignored)
    ]
    if not reports or not state.is_wanted(group.name):
        return Obstacle.NO_SUCCESSOR if blocker == Blocker.WITNESS else blocker
    vote = state.encode_vote(owner.name)
    if any(report.located for report in reports) and all(report.vote != vote for report in reports):
        return Obstacle.NEEDS_PROOF  # the servers saw a shutdown that this node has missed
    return Obstacle.FENCING if state.has_grace_expired(owner, group, now_ns) else Obstacle.GRACE_PERIOD


def find_failed_stop_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the obstacle of a group that runs nowhere because it has failed to stop on a live peer, or ""."""
    live = state.live_peers(now_ns)
    for name, report in state.peer_reports(group).items():
        peer = state.peers[name]
        if report.is_blocked and name in live and not state.running_node(group.name, now_ns):
            is_needed = _find_cause_or_obstacle(state, peer, group, now_ns) == Obstacle.PEER_NEEDED
            return Obstacle.PEER_NEEDED if is_needed and name in state.config.fenceable_nodes else Obstacle.PEER_BLOCKED
    return ""


# -- Fencing this node -------------------------------------------------------------------------------------------------


def publish_sbd_state(state: EngineState, now_ns: int, *, lacks_sbd: bool) -> None:
    """Tell the other nodes whether sbd is missing here. As an override, that outlasts their restarts."""
    if not lacks_sbd:
        state.put_override(Tombstone.of(NoSbdOverride, state.node_name), now_ns)
    elif state.overrides.get(NoSbdOverride, state.node_name) is None:
        state.put_override(NoSbdOverride(state.node_name), now_ns)


def must_self_fence(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the watchdog must reset this node, because the group has failed to stop and no device can fence it.

    Pacemaker does the same with diskless SBD. The other nodes learn of it as of any other loss of this node.
    """
    if group.phase is not GroupPhase.BLOCKED:
        return False
    if state.node_name in state.config.fenceable_nodes or not can_fence_this_node(state, group, now_ns):
        return False
    if group.lifecycle.is_precautionary_stop:
        # A second reset would not help: this node was back before the others could rely on the first.
        # That holds across groups, or two of them would take turns forever.
        lifecycles = (other.lifecycle for other in state.groups.values() if other.exclusive)
        has_tried = any(lifecycle.failed_before_restart and not lifecycle.stopped for lifecycle in lifecycles)
        return not has_tried and _is_only_obstacle(state, group, now_ns)
    # If a service neither runs nor stops anywhere, the nodes would otherwise reset themselves in turn forever.
    return not group.lifecycle.failed or any(
        not state.has_failed_earlier(node, group) for node in _list_successors(state, group, now_ns)
    )


def _is_only_obstacle(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group should run, and is known to be stopped everywhere but here."""
    is_wanted = state.is_enabled(group.name) and not group.is_removed
    return is_wanted and not state.nodes_not_stopped(group, now_ns)


def can_fence_this_node(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a failed stop of the group would end in the fencing of this node, and the others can do without it."""
    has_watchdog = state.uses_majority and not state.quorum_forced and not state.pulse.watchdog_error
    if not group.exclusive or not (has_watchdog or state.node_name in state.config.fenceable_nodes):
        return False
    if group.definition.has_manual_failover:  # see `_find_cause_or_obstacle`
        return False
    survivors = _list_survivors(state, now_ns)
    if state.uses_majority and len(survivors) < state.majority:
        return False
    return bool(_list_successors(state, group, now_ns)) and _can_replace(state, state.node_name, survivors, now_ns)


def _list_survivors(state: EngineState, now_ns: int) -> list[str]:
    """Return the peers in contact, except those that may be fenced for a failed stop themselves."""
    peers = quorum.contact_peers(state, now_ns)
    return [peer.name for peer in peers if not any(report.is_blocked for report in peer.report.groups)]


def _list_successors(state: EngineState, group: Group, now_ns: int) -> list[str]:
    servers = [node for node in _list_survivors(state, now_ns) if node in group.definition.prefer]
    # A node that waits for this one's probe reports that it is not ready.
    ignored = {Blocker.PEER_NOT_READY} if group.lifecycle.is_precautionary_stop else TAKEOVER_IGNORES
    return [node for node in servers if not eligibility.find_blocker(state, node, group, now_ns, ignored)]


# -- Choosing the fencer -----------------------------------------------------------------------------------------------


def _turn_delay_ns(state: EngineState, peer: PeerView, groups: list[Group], now_ns: int) -> int:
    """Return this node's fencing delay, which grows with the number of eligible nodes whose names sort first.

    A node that begins fencing sets a `FencingOverride`, and the others then wait for its result.
    """
    # A node that waits for this very fencing reports that it is not ready.
    ignored = {Blocker.PEER_NOT_READY}
    for group in groups:
        ignored |= _list_lifted_constraints(state, peer, group, now_ns)
    nodes_ahead = sum(
        any(
            name in group.definition.prefer and not eligibility.find_blocker(state, name, group, now_ns, ignored)
            for group in groups
        )
        for name in state.peers
        if name < state.node_name and name != peer.name
    )
    return nodes_ahead * max(FENCER_HEAD_START_NS, state.lease.deadtime_ns)


def _is_race(peer: PeerView, cause: FenceCause) -> bool:
    """True unless the only peer is in contact, has left, or is merely queried for its power state."""
    return cause is not FenceCause.STOP_FAILED and not peer.left and peer.heard_ns > 0


def _is_own_turn(state: EngineState, peer: PeerView, groups: list[Group], now_ns: int) -> bool:
    """True if this node may fence its only peer now, on behalf of `groups` (safety.md 11, rule 4).

    Turn 0 begins a grace period after the last contact, and another one after each fence delay. What a node observes
    can make it miss a turn, but does not move one. The first turns alternate by the number of exclusive groups that
    each node holds. A node takes them only if the peer knows its count, so two nodes that both do have compared the
    same numbers. The later turns alternate by name.
    """
    contact_ns = (peer.two_way_ns or peer.heard_since_ns) - peer.echo_lag_ns
    turn, elapsed_ns = divmod(now_ns - contact_ns - peer.grace_ns, peer.fence_delay_ns)
    is_shared = _is_count_shared(state, peer)
    is_standby = is_shared and not peer.fence_attempt.held_count and _count_peer_groups(state, peer) > 0
    if is_standby and _may_owner_be_serving(state, peer, groups, now_ns):
        if turn == 0:
            return False
    elif is_standby and turn >= TURNS_BY_COUNT - 1 and any(group.definition.takeover_delay_ns for group in groups):
        return True  # a delayed or manual takeover has waited long enough, and the owner has had its turn
    # The engine may step only once per heartbeat interval.
    length_ns = max(peer.fence_delay_ns // TURN_LENGTH_DIVISOR, 3 * state.lease.keepalive_ns // 2)
    if turn < 0 or elapsed_ns > length_ns:
        return False
    is_even = turn % 2 == 0
    if turn < TURNS_BY_COUNT:
        return is_shared and is_even == _wins_by_count(state, peer)
    return is_even == (state.node_name < peer.name)


def _can_owner_win(state: EngineState) -> bool:
    """True in a pair whose nodes can fence each other, and can tell from ARP replies that the other's host is up."""
    config = state.config
    return not state.uses_majority and config.trusts_arp and len(config.fenceable_nodes) == len(config.nodes)


def _may_owner_be_serving(state: EngineState, peer: PeerView, groups: list[Group], now_ns: int) -> bool:
    """True if the silent owner's host still answers, so that the fault may be this node's, and the owner can fence."""
    if not peer.is_report_expired(now_ns) or not _can_owner_win(state):
        return False
    return any(group.address_probe.vetoed or group.address_probe.peer_host_answered for group in groups)


def is_peer_down_elsewhere(state: EngineState, device: str, now_ns: int) -> bool:
    """True if probes on interfaces other than `device` show that the host of a pair's fenceable peer is down."""
    if state.uses_majority or not state.config.trusts_arp or state.peer.name not in state.config.fenceable_nodes:
        return False
    groups = state.groups.values()
    if any(group.environment.device == device for group in groups):
        return False
    answers = {decision_inputs(state, group, now_ns).peer_host_alive for group in groups}
    return answers - {None} == {False}


def _counts_as_held(ownership: OwnershipState, run_state: GroupRunState) -> bool:
    """True if a group counts in a fence race. Both nodes must judge by the same fields of a heartbeat.

    A stopped group keeps its owner, but must not give that node priority over one that serves clients.
    """
    return ownership is OwnershipState.HOLDS and run_state is not GroupRunState.STOPPED


def _list_held_groups(state: EngineState) -> list[Group]:
    """Return the groups that need fencing and that this node's heartbeats report as held."""
    groups = filter(state.needs_off_proof, state.groups.values())
    return [group for group in groups if _counts_as_held(group.ownership_state, group.lifecycle.run_state)]


def _count_peer_groups(state: EngineState, peer: PeerView) -> int:
    """Return how many groups that need fencing the peer last reported as held."""
    reports = (peer.group_report(group.wire_id) for group in state.groups.values() if state.needs_off_proof(group))
    return sum(report is not None and _counts_as_held(report.ownership, report.state) for report in reports)


def _track_held_groups(state: EngineState, peer: PeerView, now_ns: int) -> None:
    attempt = peer.fence_attempt
    count = len(_list_held_groups(state))
    if count != attempt.held_count or not attempt.held_since_ns:
        attempt.held_count = count
        attempt.held_since_ns = now_ns


def _is_count_shared(state: EngineState, peer: PeerView) -> bool:
    """True if the peer has echoed a heartbeat with this node's current count, and defines those groups identically."""
    if peer.report_as_of_ns < peer.fence_attempt.held_since_ns:
        return False
    if state.config.fences_all_groups and peer.report.config_digest != state.config_sync.digest:
        return False  # the peer may count only exclusive groups
    return not any(definition_differs(peer, group) for group in _list_held_groups(state))


def _wins_by_count(state: EngineState, peer: PeerView) -> bool:
    """True if this node holds more exclusive groups than the peer or, on a tie, its name sorts first.

    If only one node holds any, the other one wins, so that an ordinary failover is not delayed.
    """
    local_count = peer.fence_attempt.held_count
    peer_count = _count_peer_groups(state, peer)
    if local_count == peer_count:
        return state.node_name < peer.name
    return local_count == 0 or 0 < peer_count < local_count
