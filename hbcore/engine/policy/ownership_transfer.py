"""Decide when ownership of a group moves between two nodes (safety.md 2).

A node becomes the owner only if the peer releases the group or leaves, the decision table allows a claim, or the peer
does not contest resources or stored ownership found at startup. A node releases a group only after it has stopped
completely. `Ownership` holds the state that these functions update.

Majority mode shares `switch_definition`, `on_lease_expired` and `start_group`.
"""

from __future__ import annotations

from hbcore.engine.groups.address_probe import ROUND_NS, VETO_INTERVAL_NS
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import ACTIVE_PHASES, UNSTARTED_PHASES, AfterStop, GroupPhase, OwnershipLoss
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.engine.policy.two_node_table import DecisionInputs, PeerState
from hbcore.engine.state import EngineState
from hbcore.model.heartbeat import GroupReport, GroupRunState, NodeMode, OwnershipState


def adopt_running_resources(state: EngineState, group: Group, now_ns: int) -> None:
    """Handle the result of the initial resource probe.

    Running resources count as held until the peer shows a better claim; stored ownership alone does not. They are
    stopped if the group has already been released.
    """
    lifecycle = group.lifecycle
    running = lifecycle.running
    lifecycle.return_to_idle_or_found(now_ns)
    if running and group.ownership.released:
        lifecycle.begin_stop(now_ns, AfterStop.YIELD, "abandoned")
    elif running and lifecycle.expired_ns:
        on_lease_expired(state, group, lifecycle.expired_ns, now_ns)
    elif running:
        group.log.add(
            "group-found", kind="start", resources=abbreviate_names([member.resource.name for member in running])
        )


def switch_definition(state: EngineState, group: Group, now_ns: int) -> bool:
    """Apply a pending configuration change to a group that is stopped on this node.

    The group uses this node's configuration or, while another node's differs, the last definition shared with a peer.
    Added resources are probed first. Returns True if the definition changed.
    """
    definition = (
        group.last_shared
        if group.last_shared is not None and state.has_definition_mismatch(group)
        else group.configured
    )
    if group.phase is not GroupPhase.IDLE or not group.lifecycle.stopped or definition == group.definition:
        return False
    group.use_definition(definition)
    if state.is_witness:
        group.lifecycle.skip_probe()
    elif not group.lifecycle.fully_probed:
        group.lifecycle.enter_phase(GroupPhase.PROBING, now_ns)
    return True


def on_abandoned(state: EngineState, group: Group, epoch: int, now_ns: int) -> None:
    """Stop what is left of a group that pulse released while the daemon was unresponsive."""
    group.ownership.lose(max(group.ownership.epoch, epoch))
    begin_hold_off(state, group, now_ns)
    if group.phase is not GroupPhase.PROBING and group.phase is not GroupPhase.IDLE:
        group.log.add("abandoned", "error", "failure")
        group.lifecycle.begin_stop(now_ns, AfterStop.YIELD, "abandoned")


def on_lease_expired(state: EngineState, group: Group, at_ns: int, now_ns: int, *, refused: bool = False) -> None:
    """Remove the group's addresses at once because pulse could not renew the lease (safety.md 4, row O6).

    A group that was found running behind a working guard is left alone. The guard already silences it, and the evidence
    that it needs to be confirmed also reopens the gate.

    `at_ns` is the time of the expiry. `refused` means that the kernel rejected a renewal as too late.
    """
    lifecycle = group.lifecycle
    if at_ns < lifecycle.opened_ns:
        return  # the expiry refers to an earlier lease
    code = "lapsed-late" if refused else "lapsed"
    if group.phase is GroupPhase.PROBING:
        lifecycle.set_lease_expiry(now_ns)  # handled by adopt_running_resources after the probe
    elif group.phase is GroupPhase.FOUND and group.gated and not state.pulse.guard_error:
        lifecycle.set_lease_expiry(0)
        group.log.add("found-shut", "warning", "failure")
    elif group.phase in ACTIVE_PHASES:
        if not group.is_owner:
            group.ownership.confirm(group.ownership.epoch, "found")  # so that the stop ends in a normal release
        lifecycle.set_lease_expiry(now_ns)
        group.log.add(code, "error", "failure")
        lifecycle.begin_stop(now_ns, AfterStop.SUSPEND, OwnershipLoss.LEASE_EXPIRED)
    elif group.phase in (GroupPhase.STOPPING, GroupPhase.BLOCKED) and not lifecycle.removing_addresses:
        lifecycle.remove_addresses_now(OwnershipLoss.LEASE_EXPIRED)
        group.log.add(code, "error", "failure")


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
        if inputs.peer is PeerState.LEFT and not group.is_owner and group.phase in UNSTARTED_PHASES:
            take_ownership(state, group, ownership.epoch + 1, now_ns, "bye")
        return
    if ownership.released and report.ownership is OwnershipState.HOLDS and report.epoch >= ownership.epoch:
        ownership.record_release_taken()
    idle = group.phase is GroupPhase.IDLE and lifecycle.stopped
    if ownership.released and idle and not ownership.release_after_seq and _is_release_stale(state, group, report):
        release_ownership(state, group, now_ns)
    if inputs.peer_holds and not group.is_owner:
        if report.epoch >= ownership.epoch:
            ownership.lose(report.epoch)
        if group.phase is GroupPhase.FOUND and not ownership.assigned:
            group.log.add("yielded", "error", "failure", peer=state.peer.name)
            lifecycle.begin_stop(now_ns, AfterStop.YIELD, OwnershipLoss.YIELDED)
    elif state.is_released_by_peer(group, now_ns) and group.phase in UNSTARTED_PHASES:
        peer_left = inputs.peer is PeerState.LEFT
        take_ownership(
            state, group, max(report.epoch, ownership.epoch + peer_left), now_ns, "bye" if peer_left else "release"
        )
    elif inputs.peer is PeerState.TWO_WAY and not inputs.peer_claims and not group.is_owner:
        _confirm_ownership(state, group, report)
        if group.is_owner and group.phase is GroupPhase.CLAIMING:  # the claim is no longer needed
            lifecycle.return_to_idle_or_found(now_ns)
    if _is_unowned(state, group, inputs) and not state.is_preferred(group):
        release_ownership(state, group, now_ns)
    if group.is_owner and ownership.contested and inputs.peer is PeerState.TWO_WAY and not inputs.peer_holds:
        ownership.set_contested(False)
        group.log.add("contest-over", kind="other")
        state.pending_announcements.add(group.name)  # neighbours may still send to the peer


def _confirm_ownership(state: EngineState, group: Group, peer_report: GroupReport) -> None:
    """Confirm or drop unconfirmed ownership while the peer is two-way and neither holds nor claims the group.

    Resources that were found running are confirmed, and so is stored ownership unless the peer knows a higher epoch.
    With equal epochs, the less preferred node waits three heartbeats so that the preferred node can confirm first.
    """
    ownership = group.ownership
    if group.phase is GroupPhase.FOUND:
        ownership.confirm(max(ownership.epoch, peer_report.epoch), "found")
    elif ownership.assigned and peer_report.epoch > ownership.epoch:
        ownership.lose(peer_report.epoch)
    elif ownership.assigned and peer_report.state is not GroupRunState.UNKNOWN:
        waited = state.peer.two_way_ns - state.peer.two_way_since_ns >= 3 * state.lease.keepalive_ns
        if peer_report.epoch < ownership.epoch or state.is_preferred(group) or waited:
            ownership.confirm(ownership.epoch, "stored")


def _is_release_stale(state: EngineState, group: Group, peer_report: GroupReport) -> bool:
    """True if the peer can never accept this node's release because its own epoch is at least as high.

    This happens after the stored state was lost, or when both nodes released the group.
    """
    peer_idle = peer_report.ownership is OwnershipState.NONE or (
        peer_report.ownership is OwnershipState.RELEASED and not state.is_preferred(group)
    )
    return peer_idle and peer_report.epoch >= group.ownership.epoch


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


def take_ownership(state: EngineState, group: Group, epoch: int, now_ns: int, source: str) -> None:
    """Become the owner with the given epoch. The start waits until the change is on disk (safety.md 8).

    `source` records how ownership was acquired: "release", "bye", or the name of the row that allowed the claim.
    """
    group.ownership.acquire(epoch, source, state.next_persist_seq, now_ns)
    group.address_probe.schedule_now()
    group.lifecycle.return_to_idle_or_found(now_ns)


def start_group(state: EngineState, group: Group, now_ns: int) -> None:
    """Start a group that this node owns.

    Addresses that were found already configured are announced again. The daemon that added them may have died before
    announcing them, in which case the neighbours still send to the previous owner.
    """
    if group.phase is GroupPhase.FOUND:
        state.pending_announcements.add(group.name)
    group.lifecycle.begin_start(now_ns)


def release_ownership(state: EngineState, group: Group, now_ns: int) -> None:
    """Release a stopped group with a higher epoch than either node has seen.

    Heartbeats announce the release once it is on disk (safety.md 8).
    """
    assert group.lifecycle.stopped, "a release says that everything is stopped"
    group.ownership.release(peer_epoch(state, group), state.next_persist_seq, now_ns)
    begin_hold_off(state, group, now_ns)
    group.failback.record_release()


def begin_hold_off(state: EngineState, group: Group, now_ns: int) -> None:
    """Suppress claims and address probes for as long as the peer may still act on a release.

    A peer that has declared this node lost may not hear of the release. It notices instead that the address has stopped
    answering, which it checks once a second (row S6). The hold-off is then extended so that the peer's claim comes
    first. See also `EngineState.is_released_by_peer`.
    """
    lease = state.lease
    unheard = now_ns - state.peer.report_as_of_ns > lease.deadtime_ns
    group.ownership.hold_off(now_ns + lease.settled_ns + (VETO_INTERVAL_NS + ROUND_NS if unheard else 0))


def peer_epoch(state: EngineState, group: Group) -> int:
    """Return the epoch that the peer last reported for the group, or 0 if there is no report."""
    report = state.peer.group_report(group.wire_id)
    return report.epoch if report is not None else 0
