"""Derive the inputs of the two-node decision table from the engine's state."""

from __future__ import annotations

from hbcore.engine.groups.group import Group
from hbcore.engine.membership import off
from hbcore.engine.membership.off import Purpose
from hbcore.engine.policy import eligibility, exclusion, health, home
from hbcore.engine.policy.two_node_table import DecisionInputs, PeerState, VipStatus
from hbcore.engine.state import EngineState
from hbcore.model.config import MS
from hbcore.model.heartbeat import OwnershipState

NEIGHBOUR_FRESH_NS = 400 * MS  # four probe rounds


def decision_inputs(state: EngineState, group: Group, now_ns: int) -> DecisionInputs:
    """Collect the inputs of the two-node decision table (docs/design/two-nodes.md#table) for the group."""
    peer_state = state.peer.state(now_ns)
    # A machine that a device has fenced may be answering again because it has rebooted.
    host_alive = (
        False if off.is_fenced_by_device(state, state.peer, group) else _is_peer_host_alive(state, group, now_ns)
    )
    peer_report = state.peer.group_report(group.wire_id)
    if state.peer.is_departure_stale(now_ns) and not group.is_owner:
        # The peer may have restarted unheard, so it is treated as lost. Its host may reply if the addresses show
        # that it does not run the group, or if the group was added after it left.
        peer_state = PeerState.LOST
        host_alive = False if group.definition.addresses or peer_report is None else host_alive
    peer_ownership = peer_report.ownership if peer_report is not None else OwnershipState.NONE
    peer_epoch = peer_report.epoch if peer_report is not None else 0
    check = state.connectivity.get(group.environment.ping_target)
    stable = check is None or check.is_steady(now_ns)
    peer_only_replies = state.peer_history(group).peer_only_replies
    return DecisionInputs(
        peer=peer_state,
        connectivity=state.group_connectivity(group, now_ns),
        vip=_address_status(state, group, now_ns),
        peer_host_alive=host_alive,
        exclusive=group.exclusive,
        has_ownership=group.ownership.assigned,
        peer_released=is_released_by_peer(state, group, now_ns),
        connectivity_stable=stable,
        peer_holds=peer_ownership is OwnershipState.HOLDS,
        peer_claims=peer_ownership is OwnershipState.CLAIMS,
        peer_knows_epoch=peer_epoch >= group.ownership.epoch,
        peer_outranks=exclusion.is_outranked_by(state, state.peer, group, wins_tie=not state.is_preferred(group)),
        peer_only_ping_replies=peer_only_replies
        if peer_only_replies and eligibility.is_ping_failure_actionable(state, group, now_ns)
        else 0,
        peer_ready=peer_report is not None
        and peer_report.ready
        and not peer_report.refuses_start
        and home.permits(state, group, state.peer.name, now_ns)
        and not health.find_blocker(state, group, state.peer.name, now_ns),
        peer_host_reachable=now_ns - group.address_probe.peer_host_seen_ns <= state.lease.lease_ns
        and group.address_probe.peer_host_seen_ns > 0,
        neighbour_reachable=has_recent_neighbour_reply(state, group, now_ns),
        peer_loss_settled=group.settled,
        one_way_for_deadtime=state.peer.not_two_way_ns(now_ns) >= max(state.lease.deadtime_ns, state.peer.deadtime_ns),
        fenced=off.permits(state, state.peer, Purpose.TAKE_OVER_IN_PAIR, now_ns, group)
        and peer_state is PeerState.LOST,
        needs_fencing=state.needs_off_proof(group)
        and state.peer.state(now_ns) is PeerState.LOST
        and state.can_fence(state.peer.name, group),
        peer_mac_known=bool(state.peer_macs),
        in_hold_off=now_ns < group.ownership.hold_off_until_ns,
    )


def is_released_by_peer(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the peer has released the group with a higher epoch, or has just left cleanly (row S2).

    A release counts only if it is certainly no older than a deadtime, the period in which the peer will not claim
    the group back. This excludes a release delayed by a slow link or by a local stall.
    """
    peer_state = state.peer.state(now_ns)
    if peer_state is PeerState.LEFT:
        return not group.is_owner and not state.peer.is_departure_stale(now_ns)
    deadtime_ns = state.lease.deadtime_ns
    return (
        peer_state in (PeerState.TWO_WAY, PeerState.ONE_WAY)
        and now_ns - state.peer.report_as_of_ns <= min(deadtime_ns, state.peer.deadtime_ns or deadtime_ns)
        and has_last_release(state, group)
    )


def has_last_release(state: EngineState, group: Group) -> bool:
    """True if the peer reports a release of the group, of any age, with a higher epoch than this node's.

    It does not count while the peer takes this node for shut down. The peer then has not accepted a heartbeat of
    this incarnation, and may claim the group back without any further proof (docs/design/two-nodes.md#proof).
    """
    report = state.peer.group_report(group.wire_id)
    if report is None or state.peer.report.departures:
        return False
    return report.ownership is OwnershipState.RELEASED and report.epoch > group.ownership.epoch


def has_recent_neighbour_reply(state: EngineState, group: Group, now_ns: int) -> bool:
    seen_ns = group.address_probe.neighbour_seen_ns
    return seen_ns > 0 and now_ns - seen_ns <= NEIGHBOUR_FRESH_NS


def _address_status(state: EngineState, group: Group, now_ns: int) -> VipStatus:
    """Return which kind of host answers for the group's addresses.

    While node lists differ, a foreign holder may be a member according to a newer list. It then remains FOREIGN
    indefinitely, so that the address is not taken from it (docs/design/quorum.md#membership).
    """
    node_lists_differ = state.config_sync.has_node_list_mismatch(now_ns)
    return (
        VipStatus.FOREIGN
        if node_lists_differ and group.address_probe.foreign_since_ns
        else group.address_probe.address_status(now_ns)
    )


def _is_peer_host_alive(state: EngineState, group: Group, now_ns: int) -> bool | None:
    """Return whether the peer's host answers on its own IP address, or None without a recent probe result.

    A host that cannot be probed (no known address, or no local interface) counts as alive, which can only prevent a
    takeover. If its address was never learned, that ends once it is confirmed to be off and does not answer for the
    group's addresses. A host that has replied counts as alive until it is silent for a deadtime.
    """
    address_probe = group.address_probe
    if not state.peer_base_ips:
        is_off = off.permits(state, state.peer, Purpose.TAKE_OVER_IN_PAIR, now_ns, group)
        return not is_off or address_probe.address_status(now_ns) in (VipStatus.PEER, VipStatus.UNKNOWN)
    if not group.environment.device:
        return True
    if address_probe.peer_host_seen_ns and now_ns - address_probe.peer_host_seen_ns <= state.lease.deadtime_ns:
        return True
    return address_probe.peer_host_answered if address_probe.is_fresh(now_ns) else None
