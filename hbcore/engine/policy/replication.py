"""Apply the rules of `replication_rules` to a group's DRBD replicas, for every cluster size.

A DRBD group has exactly two nodes that may run it; "the peer" is the other one. Which copy is current is recorded
only in DRBD's own metadata. See docs/design/storage.md#drbd.

The fence-peer handler's request travels in heartbeats, as an `OutdateOverride`. The peer answers in the same override
once it has read back that its disk is outdated.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TypeGuard

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.replicas import ExclusionRequest, Replica
from hbcore.engine.groups.resource_state import Operation, ResourcePhase
from hbcore.engine.membership import grace, off
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy import replication_rules as rules
from hbcore.engine.policy.replication_rules import ExclusionStep, ReplicaInputs
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND, ClusterConfig, GroupDef, StaleData
from hbcore.model.effects import OutdateReplica
from hbcore.model.events import ExclusionRequested, OutdateFinished, ReplicaChanged
from hbcore.model.heartbeat import GroupReport, GroupRunState, OwnershipState
from hbcore.model.override import FencingOverride, OutdateOverride, Tombstone
from hbcore.model.replication import DiskState, ExclusionResult, PromotionMode, ReplicaState

REQUEST_TTL_NS = 15 * SECOND  # a handler that has not asked for this long has exited
OUTDATE_RETRY_NS = SECOND
CONFIRMATION_TTL_NS = 600 * SECOND  # long enough for fencing and a takeover
MANUAL_PROMOTION_WAIT_NS = 8 * SECOND  # how long `drbdadm primary` in maintenance waits for the peer, per attempt
BOOT_WAIT_NS = 30 * SECOND  # how long after DRBD a booting node may take to start hbcored
HANDOVER_WAIT_NS = 20 * SECOND  # how long a shutdown waits for the peer to start the group

INACTIVE_STATES = frozenset({GroupRunState.STOPPED, GroupRunState.FAILED, GroupRunState.UNKNOWN})
_RESULTS = {
    ExclusionStep.REPORT_OUTDATED: ExclusionResult.PEER_OUTDATED,
    ExclusionStep.REPORT_OFF: ExclusionResult.PEER_OFF,
    ExclusionStep.REFUSE: ExclusionResult.REFUSED,
}


# -- Inputs ------------------------------------------------------------------------------------------------------------


def find_replica(state: EngineState, name: str) -> tuple[Group, Replica] | None:
    """Return the replica of the DRBD resource `name` and its group, or None if this node manages no such resource."""
    return next(((group, replica) for group, replica in iter_replicas(state) if replica.name == name), None)


def iter_replicas(state: EngineState) -> Iterator[tuple[Group, Replica]]:
    """Yield each of this node's replicas once, with the group that uses it."""
    found: dict[str, tuple[Group, Replica]] = {}
    for group in state.groups.values():
        for replica in group.replicas if _has_replicas(state, group) else ():
            name = replica.name
            if name not in found or _rank_use(state, group, name) > _rank_use(state, found[name][0], name):
                found[name] = group, replica
    yield from found.values()


def _has_replicas(state: EngineState, group: Group) -> bool:
    """True if the group uses DRBD, and this node is one of the two that have its data."""
    return bool(group.replicas) and state.node_name in group.definition.prefer


def _rank_use(state: EngineState, group: Group, name: str) -> tuple[bool, ...]:
    """Rank the groups that have the DRBD resource `name` during an edit: the old one counts until it has stopped."""
    runs_here = any(entry.record for entry in group.lifecycle.resources if entry.resource.drbd_resource == name)
    runs_on_peer = _is_running(find_peer(state, group).group_report(group.wire_id))
    is_configured = not group.is_removed and name in group.configured.drbd_resources
    return runs_here, runs_on_peer, is_configured


def share_replicas(state: EngineState) -> None:
    """Give the groups that have the same DRBD resource one `Replica`, so that an edit loses nothing that is known."""
    known: dict[str, Replica] = {}
    for group in state.groups.values():
        for replica in group.replicas:
            if replica.name not in known or replica != Replica(replica.name):
                known[replica.name] = replica
    for name, replica in known.items():
        replica.unverified = name in state.unverified_replicas
    for group in state.groups.values():
        group.replicas = tuple(known[replica.name] for replica in group.replicas)


def find_peer(state: EngineState, group: Group) -> PeerView:
    """Return the node that has the other copy of the group's data."""
    return next(state.peers[node] for node in group.definition.prefer if node != state.node_name)


def _has_fresh_proof(state: EngineState, replica: Replica, peer: PeerView, now_ns: int) -> bool:
    """True if the peer was confirmed off after DRBD last connected to it. Each confirmation is used only once."""
    confirmation = off.find_confirmation(state, peer)
    if confirmation is None or off.find_power_loss(state, peer, now_ns) in (0, replica.spent_proof):
        return False
    return not replica.connected_ns or not confirmation.predates(state.unix_s(replica.connected_ns))


def collect_inputs(state: EngineState, group: Group, replica: Replica, now_ns: int) -> ReplicaInputs:
    """Collect the inputs of the rules for one of the group's replicas."""
    peer = find_peer(state, group)
    report, in_contact = peer.group_report(group.wire_id), peer.is_in_contact(now_ns)
    answer, request = state.overrides.get(OutdateOverride, replica.name), replica.request
    can_fence = state.config.has_power_fencing(peer.name)
    # A fenced machine may answer again because it has rebooted. Without a device, an answer disproves the operator.
    host_answers = group.address_probe.peer_host_answered and not (can_fence and _is_proved_by_device(state, peer))
    can_peer_write = _is_running(report) and (replica.state.connected or not replica.peer_lacks_data)
    return ReplicaInputs(
        replica.state,
        unverified=replica.unverified,
        is_owner=group.is_owner,
        in_maintenance=group.frozen,
        allow_stale=group.definition.stale_data is StaleData.ALLOW,
        confirmed=now_ns < replica.confirmed_until_ns,
        peer_protected=replica.peer_protected,
        peer_disconnected=_is_probed(report) and not report.replicas_connected and peer.heard_ns > replica.connected_ns,
        peer_in_contact=in_contact,
        peer_runs_group=in_contact and can_peer_write and _is_report_current(state, replica, peer),
        peer_outdated=request is not None
        and answer is not None
        and answer.done
        and (answer.token, answer.sender) == (request.token, peer.name),
        peer_off=_has_fresh_proof(state, replica, peer, now_ns) and not host_answers,
        peer_silent=(peer.left or grace.has_grace_expired(state, peer, group, now_ns)) and not host_answers,
        can_fence=can_fence,
    )


def _is_proved_by_device(state: EngineState, peer: PeerView) -> bool:
    """True if the latest confirmation that the peer is off came from a fence device, not from an operator."""
    confirmation = off.find_confirmation(state, peer)
    return confirmation is not None and not confirmation.by_operator


def _is_report_current(state: EngineState, replica: Replica, peer: PeerView) -> bool:
    """True unless the peer's last report may predate the loss of DRBD's connection.

    With a long deadtime, DRBD notices a dead peer first. The margin covers heartbeats that were only assumed.
    """
    return not replica.disconnected_ns or peer.report_as_of_ns > replica.disconnected_ns + 2 * state.lease.keepalive_ns


def _is_probed(report: GroupReport | None) -> TypeGuard[GroupReport]:
    """True if the sender of the report has checked the group's resources, and has therefore read DRBD's state."""
    return report is not None and report.state is not GroupRunState.UNKNOWN


def _is_running(report: GroupReport | None) -> bool:
    return report is not None and report.ownership is OwnershipState.HOLDS and report.state is GroupRunState.STARTED


# -- Eligibility -------------------------------------------------------------------------------------------------------


def find_local_blocker(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the code of the reason why one of the group's replicas must not be promoted here, or "".

    Replicas that are already primary do not count, so a running group is never stopped.
    """
    if not _has_replicas(state, group):
        return ""
    started = {
        entry.resource.drbd_resource for entry in group.lifecycle.resources if entry.state is ResourcePhase.STARTED
    }
    blockers = (
        rules.find_promotion_blocker(collect_inputs(state, group, replica, now_ns))
        for replica in group.replicas
        if replica.name not in started and not replica.reported.primary
    )
    return next(filter(None, blockers), "")


def is_peer_out_of_sync(state: EngineState, group: Group, report: GroupReport) -> bool:
    """True if the group cannot move to the peer that sent `report`, because its replica is not known to be current.

    A primary relies on its own view, since the peer may notice a broken connection later. Otherwise the peer decides.
    """
    if _has_replicas(state, group) and all(replica.state.is_peer_in_sync for replica in group.replicas):
        return False
    return report.replicas_blocked or any(replica.state.primary for replica in group.replicas)


def is_blocked_on(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if `node` must not promote one of the group's replicas, according to its last report."""
    if node == state.node_name:
        return bool(find_local_blocker(state, group, now_ns))
    report = state.peers[node].group_report(group.wire_id)
    return report is not None and report.replicas_blocked


def has_only_current_copy(group: Group) -> bool:
    """True if no other node can run the group until a resync has finished.

    Standby then does not apply to the group: it returns to its old node if replication broke during the move.
    """
    states = (replica.state for replica in group.replicas)
    return any(state.disk is DiskState.UP_TO_DATE and state.is_peer_excluded for state in states)


def authorize_promotion(state: EngineState, name: str, now_ns: int) -> PromotionMode | None:
    """Return how the DRBD resource may be promoted now, or None if it must not be.

    The driver calls this immediately before it promotes, after it has reported a newly read state.
    """
    found = find_replica(state, name)
    if found is None or not found[0].is_owner:
        return None
    return rules.select_promotion_mode(collect_inputs(state, *found, now_ns))


def is_unprotected(state: EngineState, group: Group) -> bool:
    """True if DRBD's configuration on either node is known not to rule out stale data."""
    states = [replica.state for replica in group.replicas]
    if _has_replicas(state, group) and any(one.disk is not DiskState.UNKNOWN and not one.protected for one in states):
        return True
    reports = (report for node, report in state.reports.of(group).items() if node in group.definition.prefer)
    return bool(states) and any(_is_probed(report) and not report.replicas_protected for report in reports)


def forecast_takeover_blocker(config: ClusterConfig, group: GroupDef, lost_node: str, *, unprotected: bool) -> str:
    """Return the blocker that would keep the group from being taken over if `lost_node` lost power, or ""."""
    if not group.drbd_resources or group.stale_data is StaleData.ALLOW:
        return ""
    if unprotected:
        return Blocker.REPLICA_UNCONFIRMED
    return "" if config.has_power_fencing(lost_node) else Blocker.REPLICA_PEER_UNFENCED


def would_suspend_io(state: EngineState, group: Group, primary: str, secondary: str, now_ns: int) -> bool:
    """True if DRBD on `primary` is known to suspend I/O when `secondary` loses power, until that node is excluded."""
    if primary == state.node_name:
        return any(replica.state.protected and replica.state.is_peer_in_sync for replica in group.replicas)
    report = state.peers[primary].group_report(group.wire_id)
    return report is not None and report.replicas_protected and not is_blocked_on(state, group, secondary, now_ns)


def is_peer_booting(state: EngineState, group: Group, peer: PeerView, now_ns: int) -> bool:
    """True if the silent peer's DRBD has just connected as Secondary, so that its hbcored is about to start.

    A short resync can make this node eligible before that. Fencing the peer then would only interrupt its boot.
    """
    if not _has_replicas(state, group) or peer is not find_peer(state, group):
        return False
    return all(
        replica.state.connected
        and not replica.state.peer_primary
        and replica.connected_ns > max(peer.heard_ns, now_ns - BOOT_WAIT_NS)
        for replica in group.replicas
    )


# -- The fence-peer handler --------------------------------------------------------------------------------------------


def needs_fencing(state: EngineState, group: Group, peer: PeerView, now_ns: int) -> bool:
    """True if a handler or the next start waits for the peer to be fenced, and the peer has had its grace period.

    A primary need not own the group: a restarted daemon cannot probe the services while their I/O is suspended.
    """
    waiting = [
        one
        for one in group.replicas
        if (one.is_handler_waiting and (group.is_owner or one.reported.primary))
        or _is_retry_pending(state, group, one, now_ns)
    ]
    if not waiting or peer is not find_peer(state, group):
        return False
    return (peer.left or grace.has_grace_expired(state, peer, group, now_ns)) and any(
        rules.decide_exclusion(collect_inputs(state, group, replica, now_ns)) is ExclusionStep.FENCE
        for replica in waiting
    )


def _is_retry_pending(state: EngineState, group: Group, replica: Replica, now_ns: int) -> bool:
    """True if the handler of a promotion was refused, and the next start will call it again with the peer still absent.

    A start can time out before this node's turn to fence, or while fencing is in progress. The request must outlive
    that start, or every later start could time out in the same way.
    """
    return (
        replica.request is not None
        and replica.request.result is ExclusionResult.REFUSED
        and replica.needs_handler_to_promote
        and group.is_owner
        and state.is_enabled(group.name)
        and not state.is_standby(state.node_name)
        and not find_peer(state, group).is_in_contact(now_ns)
    )


def lacks_handler(state: EngineState, name: str) -> bool:
    """True if I/O is suspended until a handler succeeds, and none is waiting although one could succeed."""
    if (found := find_replica(state, name)) is None or found[0].frozen:
        return False
    replica = found[1].state
    is_waiting = replica.primary and replica.suspended and not (replica.connected or replica.is_peer_excluded)
    return is_waiting and replica.protected and replica.disk is DiskState.UP_TO_DATE and not found[1].is_handler_waiting


def awaits_off_proof(state: EngineState, node: str, now_ns: int) -> bool:
    """True if a replica needs a new confirmation that `node` is off, because the existing one no longer counts."""
    return any(
        find_peer(state, group).name == node
        and not replica.state.is_peer_excluded
        and not _has_fresh_proof(state, replica, state.peers[node], now_ns)
        for group, replica in iter_replicas(state)
    )


def apply_event(state: EngineState, event: ReplicaChanged | ExclusionRequested | OutdateFinished, now_ns: int) -> None:
    """Record an event about a replica. One that this node does not manage is ignored."""
    if (found := find_replica(state, event.resource)) is None:
        return
    group, replica = found
    if isinstance(event, ExclusionRequested):
        if replica.request is None or replica.request.token != event.token:
            replica.request = ExclusionRequest(event.token, now_ns, now_ns)
        replica.request.renewed_ns = now_ns
        return
    _log_state_change(group, replica, event.state, state.node_name, find_peer(state, group).name)
    replica.record_state(event.state, off.find_power_loss(state, find_peer(state, group), now_ns), now_ns)
    if replica.unverified != (replica.name in state.unverified_replicas):
        state.unverified_replicas = tuple(sorted({replica.name}.symmetric_difference(state.unverified_replicas)))
    if isinstance(event, OutdateFinished):
        replica.outdating, replica.next_outdate_ns = False, now_ns + OUTDATE_RETRY_NS
        if not rules.is_excluded(event.state):
            return
        replica.next_outdate_ns = 0
        if (request := _get_open_request(state, replica)) and request.token == event.token:
            state.put_override(OutdateOverride(replica.name, event.token, state.node_name, done=True), now_ns)


def _log_state_change(group: Group, replica: Replica, new: ReplicaState, node: str, peer: str) -> None:
    """Log how the state `new` differs from the one last read. A state that could not be read is not a change."""
    old, args = replica.reported, {"resource": replica.name, "peer": peer}
    if new.split_brain and not old.split_brain:
        group.log.add("replica-split-brain", "error", "failure", **args)
    if DiskState.UNKNOWN in (old.disk, new.disk):
        return
    if new.connected and not old.connected:
        group.log.add("replica-connected", "info", "link", **args)
    elif old.connected and not new.connected:
        group.log.add("replica-disconnected", "warning", "link", **args)
    if new.disk is DiskState.OUTDATED and old.disk is not DiskState.OUTDATED and not new.connected:
        group.log.add("replica-outdated", "warning", "failure", resource=replica.name, replica_node=node)
    if new.suspended and not old.suspended:
        group.log.add("replica-suspended", "warning", "failure", **args)
    elif old.suspended and not new.suspended:
        group.log.add("replica-resumed", "info", "other", **args)
    if new.is_resyncing and not old.is_resyncing:
        code = "replica-resync-to-peer" if new.disk is DiskState.UP_TO_DATE else "replica-resync-from-peer"
        group.log.add(code, "info", "other", **args)
    elif new.is_in_sync and not old.is_in_sync:  # a short resync may begin and end between two readings
        group.log.add("replica-in-sync", "info", "other", **args)


def advance(state: EngineState, now_ns: int) -> Iterator[OutdateReplica]:
    """Answer waiting handlers, and outdate the replicas that are missing writes. Call this in every step."""
    for group, replica in iter_replicas(state):
        is_expired = replica.request is not None and now_ns - replica.request.renewed_ns > REQUEST_TTL_NS
        if is_expired and not _is_retry_pending(state, group, replica, now_ns):
            replica.request = None
        peer = find_peer(state, group)
        replica.record_fencing(_find_fence_attempt(state, peer.name), off.find_power_loss(state, peer, now_ns), now_ns)
        report = peer.group_report(group.wire_id)
        if report is not None and (report.replicas_protected or _is_probed(report)):
            replica.peer_protected = report.replicas_protected
        if not replica.state.connected and not _is_running(report):
            replica.peer_lacks_data = False
        inputs = collect_inputs(state, group, replica, now_ns)
        if inputs.peer_runs_group or now_ns >= replica.confirmed_until_ns:
            replica.confirmed_until_ns = 0
        own_token = _advance_request(state, group, replica, inputs, now_ns)
        peer_token = _update_override(state, replica, own_token, inputs, now_ns)
        is_due = not replica.outdating and now_ns >= replica.next_outdate_ns
        if is_due and rules.must_outdate(inputs, asked=bool(peer_token)):
            replica.outdating = True
            yield OutdateReplica(replica.name, peer_token)


def _advance_request(state: EngineState, group: Group, replica: Replica, inputs: ReplicaInputs, now_ns: int) -> str:
    """Answer the waiting handler if that is possible. Return its token if the peer has to be asked, otherwise ""."""
    request = replica.request
    if request is None or request.result is not None:
        return ""
    # DRBD needs no answer once it has reconnected, or once another call of the handler has succeeded.
    is_obsolete = inputs.replica.connected or inputs.replica.is_peer_excluded
    # The driver refuses the handler of a promotion that has timed out. The proof is kept for the next start.
    is_obsolete |= replica.needs_handler_to_promote and any(
        (entry.resource.drbd_resource, entry.operation, entry.state)
        == (replica.name, Operation.START, ResourcePhase.FAILED)
        for entry in group.lifecycle.resources
    )
    step = ExclusionStep.REFUSE if is_obsolete else rules.decide_exclusion(inputs)
    is_manual = inputs.in_maintenance and not inputs.replica.primary
    if step is ExclusionStep.ASK_PEER and is_manual and now_ns - request.started_ns >= MANUAL_PROMOTION_WAIT_NS:
        # A peer that is primary never answers, and its own handler waits too: a promotion blocks `drbdadm outdate`.
        step = ExclusionStep.REFUSE
    request.result = _RESULTS.get(step)
    if request.result in (ExclusionResult.PEER_OUTDATED, ExclusionResult.PEER_OFF):
        peer = find_peer(state, group)
        replica.spent_proof = off.find_power_loss(state, peer, now_ns)
        group.log.add(f"replica-{request.result}", "warning", "failure", resource=replica.name, peer=peer.name)
    return request.token if step is ExclusionStep.ASK_PEER else ""


def _update_override(state: EngineState, replica: Replica, own_token: str, inputs: ReplicaInputs, now_ns: int) -> str:
    """Publish or withdraw this node's request. Return the token of the peer's request instead, if there is one.

    A request is void once its sender is out of contact: outdating the survivor of a failure would only cause an outage.
    """
    request = _get_open_request(state, replica)
    if request is not None and request.sender != state.node_name and inputs.peer_in_contact:
        return request.token
    if not own_token and request is not None:
        state.put_override(Tombstone.of(OutdateOverride, replica.name), now_ns)
    elif own_token and (request is None or request.token != own_token):
        state.put_override(OutdateOverride(replica.name, own_token, state.node_name), now_ns)
    return ""


def _get_open_request(state: EngineState, replica: Replica) -> OutdateOverride | None:
    """Return either node's request to outdate the other's replica, unless it has been answered."""
    override = state.overrides.get(OutdateOverride, replica.name)
    return override if override is not None and not override.done else None


def confirm_promotion(group: Group, now_ns: int) -> None:
    """Permit one promotion of the group's replicas on this node, although their data may be stale.

    The permission is neither stored nor replicated. It ends early when DRBD connects or the peer starts the group.
    """
    for replica in group.replicas:
        if not replica.state.primary:
            replica.confirmed_until_ns = now_ns + CONFIRMATION_TTL_NS


def _find_fence_attempt(state: EngineState, node: str) -> int:
    """Return a number that identifies the current attempt, by any node, to fence `node`; 0 if there is none."""
    announcement = state.overrides.get(FencingOverride, node)
    return announcement.version if announcement is not None else 0
