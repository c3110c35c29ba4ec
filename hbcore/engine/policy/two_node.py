"""Two-node mode: execute the action that the decision table selects for each group (safety.md 4).

This covers claims, handovers and the resolution of a split brain. A group starts only with confirmed ownership, and a
claim proceeds only while a row of `two_node_table` allows it. Ownership itself moves in `ownership_transfer`.
"""

from __future__ import annotations

from collections.abc import Callable

from hbcore.engine.groups.blockers import STANDBY_BLOCKERS, Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import (
    ACTIVE_PHASES,
    FINAL_LOSSES,
    UNSTARTED_PHASES,
    AfterStop,
    GroupPhase,
    OwnershipLoss,
)
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.engine.policy import ownership_transfer
from hbcore.engine.policy.placement import AUTOMATIC_MOVES, choose_placement
from hbcore.engine.policy.two_node_table import (
    DecisionInputs,
    DecisionRow,
    PeerState,
    TableAction,
    VipStatus,
    has_stable_connectivity,
    select_row,
)
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND
from hbcore.model.heartbeat import Connectivity, OwnershipState

EXCLUSIVE_GRACE_NS = 5 * SECOND  # row O7: how long an exclusive group keeps running on an isolated node


def evaluate_group(state: EngineState, group: Group, now_ns: int) -> None:
    """Apply the peer's report to the group, then select a row of the decision table and execute its action."""
    if group.phase is GroupPhase.PROBING:
        if group.lifecycle.busy or not group.lifecycle.fully_probed:
            return
        ownership_transfer.adopt_running_resources(state, group, now_ns)
    inputs = state.decision_inputs(group, now_ns)
    inputs_before = group.decision_inputs
    # The peer's report can move ownership, so apply it before consulting the table.
    _update_peer_timers(state, group, inputs, now_ns)
    if not state.membership.leaving:
        ownership_transfer.apply_peer_report(state, group, inputs, now_ns)
    _finish_stop(state, group, inputs, now_ns)
    if state.membership.leaving:
        _release_for_shutdown(state, group, now_ns)
        return
    definition_changed = ownership_transfer.switch_definition(state, group, now_ns)
    if group.phase is GroupPhase.PROBING:
        return
    if definition_changed or group.decision_inputs != inputs_before:
        inputs = state.decision_inputs(group, now_ns)
    row = select_row(group.is_owner, inputs)
    group.decision = row.name
    if group.is_owner:
        OWNER_HANDLERS[row.action](state, group, inputs, now_ns)
    else:
        _act_as_non_owner(state, group, inputs, row, now_ns)


# -- Steps that do not depend on the selected row ----------------------------------------------------------------------


def on_owner_probe_result(state: EngineState, group: Group, now_ns: int) -> None:
    """Handle an address probe that the owner sent to detect duplicate addresses.

    An answer from a foreign host is recorded as a conflict. An answer from the peer stops the group if the peer denies
    holding it. The denial counts only if it predates the probe and the peer has not been lost since.

    A director only records a conflict: its real servers have the address too, and the peer may be a misconfigured one.
    """
    probe = group.address_probe
    if probe.foreign_macs:
        group.record_conflict(now_ns, probe.foreign_macs[0])
    if probe.round_start_ns < group.ownership.persist_requested_ns:
        return  # the probe predates this node's ownership, so the previous owner was entitled to answer
    if probe.peer_answered_ns and probe.peer_answered_ns == probe.round_end_ns:
        peer_denies = 0 < state.peer_history(group).not_holding_since_ns <= probe.round_start_ns
        peer_denies = peer_denies and state.peer.state(now_ns) is not PeerState.LOST
        if peer_denies and group.definition.is_director:
            group.record_conflict(now_ns, probe.peer_macs[0])
        elif peer_denies and group.phase in (GroupPhase.STARTING, GroupPhase.RUNNING, GroupPhase.RECOVERING):
            group.log.add(
                "peer-answers", "error", "failure", peer=state.peer.name, ip=abbreviate_names(group.address_probe.ips)
            )
            group.lifecycle.begin_stop(now_ns, AfterStop.RELEASE, OwnershipLoss.PEER_ANSWERS)


def _update_peer_timers(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Update the time-dependent state behind the table's inputs.

    This tracks whether the loss of the peer has settled, how long the peer has been eligible to run the group, and how
    the connectivity of the two nodes compares.
    """
    silent_ns = now_ns - state.peer.lost_at_ns() + state.lease.deadtime_ns
    if inputs.peer is not PeerState.LOST:
        group.settled = False
    elif silent_ns >= state.lease.settled_ns and inputs.connectivity_ok:
        group.settled = True
    state.peer_history(group).set_eligible(
        not state.find_peer_blocker(group, now_ns) and state.peer.two_way_for_ns(now_ns) > 0, now_ns
    )
    check = state.connectivity.get(group.environment.ping_target)
    report = state.peer.group_report(group.wire_id)
    if check is not None and inputs.peer is not PeerState.TWO_WAY:
        check.both_failing_since_ns = 0
    elif check is not None and report is not None:
        check.compare_with_peer(now_ns, report.connectivity)


def _finish_stop(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Once the group has stopped completely, mark it idle and release it if the stop was meant to."""
    if group.phase is GroupPhase.STOPPING and group.lifecycle.stopped:
        group.lifecycle.enter_phase(GroupPhase.IDLE, now_ns)
        group.log.add("group-stopped", kind="stop", why=group.lifecycle.stop_reason[0])
        if (
            group.lifecycle.after_stop is AfterStop.RELEASE
            and group.is_owner
            and _can_release_now(state, group, inputs)
        ):
            ownership_transfer.release_ownership(state, group, now_ns)


def _can_release_now(state: EngineState, group: Group, inputs: DecisionInputs) -> bool:
    """True if the stopped group may be released.

    A planned handover requires that the peer is still heard. A release after a final loss, such as lease expiry or
    isolation, or during shutdown does not.
    """
    return inputs.peer_heard or group.lifecycle.stop_reason[0] in FINAL_LOSSES or state.membership.leaving


def _release_for_shutdown(state: EngineState, group: Group, now_ns: int) -> None:
    """Stop the group and then release it, because hbcored is shutting down."""
    if group.phase in (*ACTIVE_PHASES, GroupPhase.SUSPENDED):
        group.lifecycle.begin_stop(now_ns, AfterStop.RELEASE, "leaving")
    elif group.phase is GroupPhase.CLAIMING:
        group.lifecycle.return_to_idle_or_found(now_ns)
    elif group.phase is GroupPhase.IDLE and group.is_owner:
        ownership_transfer.release_ownership(state, group, now_ns)


# -- Owner actions -----------------------------------------------------------------------------------------------------


def _keep_group(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Keep ownership (rows O1, O4, O7 and O8), and start, recover, move or stop the group as placement requires."""
    group.isolated_since_ns = 0
    if inputs.peer is PeerState.TWO_WAY and inputs.peer_holds and not group.ownership.contested:
        group.ownership.set_contested(True)
        group.log.add("both-hold", "error", "failure", peer=state.peer.name)
    if group.phase is GroupPhase.SUSPENDED:
        _resume_or_stop(state, group, inputs, now_ns)
        return
    placement = choose_placement(state, group, now_ns)
    if placement.node == state.node_name:
        unheard = inputs.peer in (PeerState.LOST, PeerState.ONE_WAY) or state.peer.is_departure_stale(now_ns)
        unverified = unheard and (
            inputs.vip not in (VipStatus.FREE, VipStatus.NONE) or not has_stable_connectivity(inputs)
        )
        if unverified:
            _release_if_cut_off(state, group, inputs, now_ns)
        elif group.phase in (GroupPhase.IDLE, GroupPhase.FOUND) and can_start(state, group, now_ns):
            ownership_transfer.start_group(state, group, now_ns)
        elif group.lifecycle.needs_recovery:
            group.lifecycle.begin_recovery(now_ns)
    elif placement.node is None:
        if group.phase in ACTIVE_PHASES:
            group.lifecycle.begin_stop(now_ns, AfterStop.KEEP, placement.code)
    elif group.phase is GroupPhase.IDLE:
        _release_idle_group(state, group, placement.code, now_ns)
    elif group.phase in ACTIVE_PHASES:
        _hand_over(state, group, placement.code, now_ns)


def can_start(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if nothing blocks a start on this node. Standby is ignored if the peer is in standby too."""
    peer_in_standby = state.find_peer_blocker(group, now_ns) == Blocker.PEER_STANDBY
    return not state.find_local_blocker(group, now_ns, ignore=STANDBY_BLOCKERS if peer_in_standby else ())


def _release_idle_group(state: EngineState, group: Group, code: str, now_ns: int) -> None:
    """Release a group that is not running.

    This happens at most once every two deadtimes, in case the nodes disagree and pass the group back and forth.
    """
    if group.lifecycle.stopped and now_ns - group.ownership.passed_on_ns >= 2 * state.lease.deadtime_ns:
        group.ownership.record_pass_on(now_ns)
        ownership_transfer.release_ownership(state, group, now_ns)
        group.log.add("right-passed", kind="move", to=state.peer.name, why=code)


def _hand_over(state: EngineState, group: Group, code: str, now_ns: int) -> None:
    """Stop the group in order to release it to the peer. `code` is the message code of the reason."""
    if code in AUTOMATIC_MOVES:
        group.failback.record_move(state.unix_s(now_ns), is_failback=code == "failback")
    group.log.add("moving", kind="move", to=state.peer.name, why=code)
    group.lifecycle.begin_stop(now_ns, AfterStop.RELEASE, code)


def _resume_or_stop(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Resume a group that is suspended after lease expiry, or stop and release it after one deadtime.

    Resuming requires a two-way heartbeat from after the expiry in which the peer neither holds nor claims the group.
    """
    uncontested = (
        inputs.peer is PeerState.TWO_WAY
        and state.peer.two_way_ns > group.lifecycle.expired_ns
        and not inputs.peer_holds
        and not inputs.peer_claims
    )
    if uncontested and not group.lifecycle.busy:
        group.log.add("lapse-reopened", "warning", "start")
        group.isolated_since_ns = 0
        group.lifecycle.begin_start(now_ns)
    elif now_ns - group.lifecycle.expired_ns >= state.lease.deadtime_ns:
        group.lifecycle.begin_stop(now_ns, AfterStop.RELEASE, OwnershipLoss.LEASE_EXPIRED)


def _await_lease_expiry(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Row O6: this node is cut off. A running group is left alone until pulse reports that its lease has expired."""
    if group.phase is GroupPhase.SUSPENDED:
        _resume_or_stop(state, group, inputs, now_ns)
    else:
        _release_if_cut_off(state, group, inputs, now_ns)


def _release_if_cut_off(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Release an idle group to a one-way peer that has the connectivity this node lacks to start it (row O6)."""
    report = state.peer.group_report(group.wire_id)
    peer_eligible = report is not None and report.connectivity is Connectivity.OK and inputs.peer_ready
    if (
        peer_eligible
        and group.phase is GroupPhase.IDLE
        and inputs.connectivity is Connectivity.FAILED
        and inputs.peer is PeerState.ONE_WAY
        and inputs.one_way_for_deadtime
    ):
        _release_idle_group(state, group, "isolated-handover", now_ns)


def _yield_to_peer(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Row O2: both nodes hold the group and the peer outranks this node, so stop it here."""
    group.ownership.lose(ownership_transfer.peer_epoch(state, group))
    if group.phase is not GroupPhase.IDLE:
        group.log.add("yielded", "error", "failure", peer=state.peer.name)
        group.lifecycle.begin_stop(now_ns, AfterStop.YIELD, OwnershipLoss.YIELDED)


def _release_to_claimant(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Row O5: the peer does not hear this node and claims the group, so stop and release it."""
    _stop_after_loss(group, AfterStop.RELEASE, OwnershipLoss.ONE_WAY_CLAIM, now_ns)


def _stop_after_loss(group: Group, after_stop: AfterStop, loss: OwnershipLoss, now_ns: int) -> None:
    if group.phase in (*ACTIVE_PHASES, GroupPhase.SUSPENDED):
        group.log.add(loss, "error", "failure")
        group.lifecycle.begin_stop(now_ns, after_stop, loss)


def _hand_over_to_connected_peer(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Row O3: only the peer reaches the ping target, so move the group there."""
    if group.phase in (*ACTIVE_PHASES, GroupPhase.SUSPENDED):
        _hand_over(state, group, "isolated-handover", now_ns)
    elif group.phase is GroupPhase.IDLE and not state.find_peer_blocker(group, now_ns):
        _release_idle_group(state, group, "isolated-handover", now_ns)


def _stop_if_isolated(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Row O7 when no neighbour answers either: stop the group, an exclusive one only after a grace period."""
    check = state.connectivity.get(group.environment.ping_target)
    if check is not None and check.is_awaiting_first_reply(now_ns):
        return
    group.isolated_since_ns = group.isolated_since_ns or now_ns
    if group.light or now_ns - group.isolated_since_ns >= EXCLUSIVE_GRACE_NS:
        _stop_after_loss(group, AfterStop.RELEASE, OwnershipLoss.ISOLATED, now_ns)


OwnerHandler = Callable[[EngineState, Group, DecisionInputs, int], None]
OWNER_HANDLERS: dict[TableAction, OwnerHandler] = {
    TableAction.YIELD: _yield_to_peer,
    TableAction.RELEASE: _release_to_claimant,
    TableAction.HAND_OVER: _hand_over_to_connected_peer,
    TableAction.KEEP: _keep_group,
    TableAction.KEEP_WITH_ALARM: _keep_group,
    TableAction.ISOLATED: _stop_if_isolated,
    TableAction.AWAIT_LEASE_EXPIRY: _await_lease_expiry,
}


# -- Non-owner actions -------------------------------------------------------------------------------------------------


def _act_as_non_owner(state: EngineState, group: Group, inputs: DecisionInputs, row: DecisionRow, now_ns: int) -> None:
    """Advance the claim if the row allows one and nothing blocks it; otherwise drop any claim in progress."""
    if row.action is TableAction.CLAIM and not find_claim_blocker(state, group, inputs, now_ns):
        _advance_claim(state, group, inputs, now_ns)
    elif group.phase is GroupPhase.CLAIMING:
        group.lifecycle.return_to_idle_or_found(now_ns)
        group.log.add("claim-dropped", "warning", row=row.name)


def find_claim_blocker(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> str:
    """Return the code of the reason why this node cannot make a claim that the table allows, or "" if it can."""
    if group.phase not in UNSTARTED_PHASES:
        return "stopping"
    code = state.find_local_blocker(group, now_ns)
    if code:
        return code
    if now_ns < group.claim.backoff_until_ns:
        return "rival-claim"
    report = state.peer.group_report(group.wire_id)
    peer_held_last = report is not None and report.ownership is OwnershipState.HOLDS
    defers_to_peer = not state.is_preferred(group) and not peer_held_last and not inputs.fenced
    if defers_to_peer and _claimable_for_ns(state, inputs, now_ns) < state.lease.deadtime_ns:
        return "less-preferred-waits"
    return ""


def _claimable_for_ns(state: EngineState, inputs: DecisionInputs, now_ns: int) -> int:
    """Return how long the preferred node has been able to claim the group.

    This counts from the loss of the peer or, for a one-way peer, from one deadtime after two-way contact ended (row
    S3).
    """
    if inputs.peer is PeerState.ONE_WAY:
        return state.peer.not_two_way_ns(now_ns) - state.lease.deadtime_ns
    return now_ns - state.peer.lost_at_ns()


def _advance_claim(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Begin or complete a takeover.

    The claim is announced for two heartbeats while address probes continue. If a probe sent during the claim still
    finds the address free, this node takes ownership with a higher epoch.
    """
    if group.phase is not GroupPhase.CLAIMING:
        group.claim.begin(now_ns)
        group.lifecycle.enter_phase(GroupPhase.CLAIMING, now_ns)
        group.log.add("claiming", "warning", "move", row=group.decision)
        return
    probed = (
        inputs.vip is VipStatus.NONE or inputs.fenced or group.address_probe.round_start_ns >= group.claim.started_ns
    )
    network_verified = inputs.fenced or state.network_verified_ns(group, now_ns) >= group.claim.started_ns
    if now_ns - group.claim.started_ns < state.lease.claim_ns or not probed or not network_verified:
        return  # a silent address is known to be free only if this node's network has worked since the claim began
    if state.pinned_node(group.name) == state.peer.name:
        state.overrides.put("pin", group.name, "", now_s=state.unix_s(now_ns), by=state.node_name)
    ownership_transfer.take_ownership(
        state,
        group,
        max(group.ownership.epoch, ownership_transfer.peer_epoch(state, group)) + 1,
        now_ns,
        group.decision,
    )
    group.failback.record_takeover(state.unix_s(now_ns), on_backup_node=not state.is_preferred(group))
    group.log.add("taken-over", "warning", "move", peer=state.peer.name)
    if group.address_probe.foreign_macs:
        group.record_conflict(now_ns, group.address_probe.foreign_macs[0])


def explain_not_running(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the message code of the reason why this non-owner does not run the group, or "" if none applies."""
    inputs = state.decision_inputs(group, now_ns)
    row = select_row(False, inputs)
    match row.action:
        case TableAction.CLAIM:
            return find_claim_blocker(state, group, inputs, now_ns) or "claiming-now"
        case TableAction.VETO:
            return "vip-answers"
        case TableAction.WITHHOLD:
            return "control-lost" if inputs.connectivity is Connectivity.FAILED else "control-unsteady"
        case TableAction.FENCE:
            return "fencing"
        case TableAction.BLOCK:
            return "machine-answers"
        case TableAction.CONFLICT:
            return "vip-foreign"
        case TableAction.WAIT:
            if inputs.peer is PeerState.NEVER_SEEN:
                return "initdead"
            if inputs.peer is PeerState.ONE_WAY:
                return "one-way"
            return state.find_local_blocker(group, now_ns) or "probing" if inputs.peer is PeerState.LOST else ""
    return ""
