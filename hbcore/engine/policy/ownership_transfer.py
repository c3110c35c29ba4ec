"""Decide when ownership of a group moves between two nodes (docs/design/two-nodes.md#ownership).

A node becomes the owner only if the peer releases the group or leaves, the decision table allows a claim, or the peer
does not contest resources or stored ownership found at startup. A new daemon inherits its predecessor's ownership.
A node releases a group only after it has stopped completely. These functions update `Ownership`.
"""

from __future__ import annotations

from hbcore.engine.groups.address_probe import ROUND_NS, VETO_INTERVAL_NS
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import UNSTARTED_PHASES, GroupPhase
from hbcore.engine.groups.ownership import INHERITED
from hbcore.engine.membership.reports import definition_differs
from hbcore.engine.policy import exclusion, two_node_inputs
from hbcore.engine.policy.two_node_table import DecisionInputs, PeerState
from hbcore.engine.state import STOPPED_STATES, EngineState
from hbcore.model.heartbeat import GroupReport, GroupRunState, NodeMode, OwnershipState
from hbcore.model.pulse_snapshot import PulseSnapshot


def inherit_ownership(state: EngineState, snapshot: PulseSnapshot) -> None:
    """Mark the groups whose ownership was not interrupted by the restart of the daemon.

    A group that was active needs a lease that has not expired. The stored epoch must be the one in the heartbeats.
    """
    if snapshot.report.mode is NodeMode.UNMANAGED:
        return
    reports = {report.group: report for report in snapshot.report.groups}
    was_alone = snapshot.reported_ns - state.peer.heard_ns >= state.lease.settled_ns
    for group in state.groups.values():
        report = reports.get(group.wire_id)
        if report is None or not group.ownership.assigned or report.epoch != group.ownership.epoch:
            continue
        if lease := snapshot.leases.get(group.name):
            group.ownership.inheritable = lease.owned
            group.settled = lease.alone and was_alone
        elif report.state in STOPPED_STATES:
            group.ownership.inheritable = report.ownership is OwnershipState.HOLDS


def confirm_inherited_ownership(state: EngineState, group: Group) -> None:
    """Make this node the owner of an inherited group that has been probed, unless the peer has contested it."""
    ownership = group.ownership
    if not ownership.inheritable:
        return
    ownership.inheritable = False
    if group.phase not in UNSTARTED_PHASES or group.lifecycle.is_stray or peer_epoch(state, group) > ownership.epoch:
        return
    report = state.peer.group_report(group.wire_id)
    is_contested = report is not None and report.ownership in (OwnershipState.HOLDS, OwnershipState.CLAIMS)
    if not is_contested or peer_epoch(state, group) < ownership.epoch:
        ownership.confirm(ownership.epoch, INHERITED)


def apply_peer_report(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Update ownership from the peer's latest report.

    This accepts a release, confirms or drops stored ownership, and ends a split brain. If neither node owns the group,
    the less preferred node releases it, which makes the preferred node its first owner.
    """
    report = state.peer.group_report(group.wire_id)
    ownership, lifecycle = group.ownership, group.lifecycle
    if not inputs.peer_heard and inputs.peer is not PeerState.LEFT:
        return
    if report is None:
        runs_nothing = inputs.peer is PeerState.LEFT or exclusion.is_idle_and_outdated(state, state.peer, group, now_ns)
        if runs_nothing and not group.is_owner and group.phase in UNSTARTED_PHASES:
            take_ownership(state, group, ownership.epoch + 1, now_ns, "bye")
        return
    if ownership.released and report.ownership is OwnershipState.HOLDS and report.epoch >= ownership.epoch:
        ownership.record_release_taken()
    idle = group.phase is GroupPhase.IDLE and lifecycle.stopped
    if ownership.released and idle and not ownership.release_after_seq and _is_release_stale(state, group, report):
        release_ownership(state, group, now_ns)
    if inputs.peer_holds and not group.is_owner:
        if report.stray and lifecycle.has_instance:
            # Taking over the peer's epoch would change the outcome of the comparison, which both nodes make.
            if inputs.peer_outranks:
                ownership.lose(ownership.epoch)
        elif report.epoch >= ownership.epoch or lifecycle.is_stray:
            ownership.lose(max(report.epoch, ownership.epoch))
    elif two_node_inputs.is_released_by_peer(state, group, now_ns) and group.phase in UNSTARTED_PHASES:
        peer_left = inputs.peer is PeerState.LEFT
        take_ownership(
            state, group, max(report.epoch, ownership.epoch + peer_left), now_ns, "bye" if peer_left else "release"
        )
    elif inputs.peer is PeerState.TWO_WAY and not inputs.peer_claims and not group.is_owner:
        _confirm_ownership(state, group, report)
        if group.is_owner and group.phase is GroupPhase.CLAIMING:  # the claim is no longer needed
            lifecycle.return_to_idle_or_found(now_ns)
    if _is_unowned(state, group, inputs) and (
        state.failback_node(group) != state.node_name
        or (state.is_outdated and definition_differs(state.peer, group))  # each version may prefer its own node
    ):
        release_ownership(state, group, now_ns)
    if group.is_owner and ownership.contested and inputs.peer is PeerState.TWO_WAY and not inputs.peer_holds:
        ownership.set_contested(False)
        group.log.add("contest-over", kind="other")
        state.pending_announcements.add(group.name)  # neighbors may still send to the peer


def outranks_stray_peer(state: EngineState, group: Group, inputs: DecisionInputs) -> bool:
    """True if the peer holds the group only because of a stray copy, which it must stop in favor of this node's."""
    report = state.peer.group_report(group.wire_id)
    return report is not None and report.stray and not inputs.peer_outranks


def _confirm_ownership(state: EngineState, group: Group, peer_report: GroupReport) -> None:
    """Confirm or drop ownership that this node only presumes, from its stored state or from running resources.

    Call this while both nodes hear each other and the peer neither holds nor claims the group. Ownership is confirmed
    if resources were found running, but a stray copy first waits for the probe of a peer that may be the owner.

    Stored ownership is confirmed unless the peer knows a higher epoch. With equal
    epochs, the less preferred node waits three heartbeats so that the preferred node can confirm first.
    """
    ownership = group.ownership
    if group.phase is GroupPhase.FOUND:
        is_peer_probing = peer_report.state is GroupRunState.UNKNOWN and not peer_report.unresolved
        if not (group.lifecycle.is_stray and is_peer_probing):
            ownership.confirm(max(ownership.epoch, peer_report.epoch), "found")
    elif ownership.assigned and peer_report.epoch > ownership.epoch:
        ownership.lose(peer_report.epoch)
    elif ownership.assigned and peer_report.state is not GroupRunState.UNKNOWN:
        waited = 0 < state.peer.two_way_since_ns <= state.peer.two_way_ns - 3 * state.lease.keepalive_ns
        if peer_report.epoch < ownership.epoch or state.is_preferred(group) or waited:
            ownership.confirm(ownership.epoch, "stored")


def _is_release_stale(state: EngineState, group: Group, peer_report: GroupReport) -> bool:
    """True if this node must repeat its release with a higher epoch, because neither node could acquire the group.

    This happens after the stored state was lost, or on the less preferred node if both released the group with the same
    epoch. If the peer's release has the higher epoch, it is accepted instead: a peer that is shutting down would not
    take the group back.
    """
    if peer_report.ownership is OwnershipState.RELEASED:
        return peer_report.epoch == group.ownership.epoch and not state.is_preferred(group)
    return peer_report.ownership is OwnershipState.NONE and peer_report.epoch >= group.ownership.epoch


def _is_unowned(state: EngineState, group: Group, inputs: DecisionInputs) -> bool:
    """True if both nodes have probed the group and neither owns, claims or has released it."""
    report = state.peer.group_report(group.wire_id)
    return (
        inputs.peer is PeerState.TWO_WAY
        and report is not None
        and report.ownership is OwnershipState.NONE
        and not group.ownership.assigned
        and group.phase is GroupPhase.IDLE
        and not group.ownership.released
        and not group.ownership.release_after_seq
        and report.state is not GroupRunState.UNKNOWN
        and state.peer.report.mode in (NodeMode.ONLINE, NodeMode.STANDBY)
    )


def take_ownership(state: EngineState, group: Group, epoch: int, now_ns: int, acquired_by: str) -> None:
    """Become the owner with the given epoch. The start waits until the change is on disk.

    `acquired_by` is "release", "bye", or the name of the row that allowed the claim.
    See docs/design/processes.md#disk-failures.
    """
    group.ownership.acquire(epoch, acquired_by, state.next_persist_seq, now_ns)
    group.address_probe.schedule_now()
    group.lifecycle.return_to_idle_or_found(now_ns)


def release_ownership(state: EngineState, group: Group, now_ns: int) -> None:
    """Release a stopped group to the peer, raising its epoch (ownership counter) above that of both nodes.

    Heartbeats announce the release once it is on disk (docs/design/processes.md#disk-failures).
    """
    group.ownership.release(peer_epoch(state, group), state.next_persist_seq, now_ns)
    begin_hold_off(state, group, now_ns)


def begin_hold_off(state: EngineState, group: Group, now_ns: int) -> None:
    """Keep this node from reclaiming or probing a group that it has released, while the peer may still take it.

    A peer that has declared this node lost may not hear of the release. It notices instead that the address has stopped
    answering, which it checks once a second (row S6). The hold-off is then extended so that the peer's claim comes
    first. See also `two_node_inputs.is_released_by_peer`.
    """
    lease = state.lease
    unheard = now_ns - state.peer.report_as_of_ns > lease.deadtime_ns
    group.ownership.hold_off(now_ns + lease.settled_ns + (VETO_INTERVAL_NS + ROUND_NS if unheard else 0))


def peer_epoch(state: EngineState, group: Group) -> int:
    """Return the epoch that the peer last reported for the group, or 0 if there is no report."""
    report = state.peer.group_report(group.wire_id)
    return report.epoch if report is not None else 0
