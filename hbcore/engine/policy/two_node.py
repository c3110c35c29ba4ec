"""The ownership policy for two nodes: follow the decision table (docs/design/two-nodes.md#table).

Implements `OwnershipPolicy`. A claim proceeds only while a row of `two_node_table` allows it. Releases and the
confirmation of stored ownership are handled in `ownership_transfer`.
"""

from __future__ import annotations

from hbcore.engine.groups.address_probe import VETOED_PROBE_GAP_NS
from hbcore.engine.groups.blockers import Blocker, Obstacle
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import (
    UNSTARTED_PHASES,
    GroupPhase,
    OwnershipLoss,
)
from hbcore.engine.membership import grace, off
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy import eligibility, exclusion, fence_turns, ownership_transfer, two_node_inputs
from hbcore.engine.policy.fence_causes import Causes, FenceCause
from hbcore.engine.policy.interface import HandOver, Keep, Lose, Verdict, Wait, Yield
from hbcore.engine.policy.two_node_inputs import decision_inputs
from hbcore.engine.policy.two_node_table import (
    DecisionInputs,
    DecisionRow,
    PeerState,
    TableAction,
    VipStatus,
    has_stable_connectivity,
    may_still_run_on_peer,
    select_row,
)
from hbcore.engine.state import EngineState
from hbcore.model.heartbeat import Connectivity, GroupRunState, NodeMode, OwnershipState
from hbcore.model.timing import extend_to_deadtime, unfenced_takeover_ns

OWNS_STOPPED_GROUPS = True
LEASE_LOSS = OwnershipLoss.LEASE_EXPIRED


def observe(state: EngineState, group: Group, now_ns: int) -> None:
    ownership_transfer.confirm_inherited_ownership(state, group)
    inputs = decision_inputs(state, group, now_ns)
    _update_peer_timers(state, group, inputs, now_ns)
    if not state.membership.leaving:
        ownership_transfer.apply_peer_report(state, group, inputs, now_ns)


def decide(state: EngineState, group: Group, now_ns: int) -> Verdict:
    inputs = decision_inputs(state, group, now_ns)
    row = select_row(group.is_owner, inputs)
    if row.action is TableAction.VETO and group.decision != row.name:
        group.log.add("takeover-vetoed", "warning", "move", peer=state.peer.name)
    group.decision = row.name
    return (_decide_as_owner if group.is_owner else _decide_as_non_owner)(state, group, inputs, row, now_ns)


def find_ownership_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    inputs = decision_inputs(state, group, now_ns)
    row = select_row(group.is_owner, inputs)
    if group.is_owner:
        return _find_ownership_doubt(state, group, inputs, now_ns) or row.obstacle
    return _find_claim_obstacle(state, group, inputs, row, now_ns) or Obstacle.CLAIMING


def on_found_running(state: EngineState, group: Group, now_ns: int) -> None:
    """Do nothing: running resources prove no ownership. It is inherited, or confirmed by the peer or a claim."""


def vote_in_maintenance(state: EngineState, group: Group, now_ns: int, *, adopt: bool) -> bool:
    """Return `adopt`: as for any resources found running, it suffices that the peer neither holds nor claims them."""
    return adopt


def withdraw_claim(state: EngineState, group: Group, now_ns: int) -> None:
    if group.phase is GroupPhase.CLAIMING:
        group.lifecycle.return_to_idle_or_found(now_ns)


def release(state: EngineState, group: Group, now_ns: int, *, is_handover: bool) -> None:
    ownership_transfer.release_ownership(state, group, now_ns)


def forfeit(state: EngineState, group: Group, epoch: int, now_ns: int) -> None:
    group.ownership.lose(max(group.ownership.epoch, epoch))
    ownership_transfer.begin_hold_off(state, group, now_ns)


# -- Observations ------------------------------------------------------------------------------------------------------


def is_address_used_by_peer(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the peer answered the owner's latest address probe although it reports not holding the group.

    That report counts only if it predates the probe and the peer has not been lost since.
    """
    if not state.config.trusts_arp:
        return False  # the network answers for the previous owner until the address is reassigned
    probe = group.address_probe
    if probe.round_start_ns < group.ownership.persist_requested_ns:
        return False  # the probe predates this node's ownership, so the previous owner was entitled to answer
    return (
        0 < probe.peer_answered_ns == probe.round_end_ns
        and 0 < state.peer_history(group).not_holding_since_ns <= probe.round_start_ns
        and state.peer.state(now_ns) is not PeerState.LOST
    )


def _update_peer_timers(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Update the timers from which the inputs of the two-node decision table are derived.

    They track whether the peer has been lost for too long to be taking over, how long it has been eligible to run the
    group, and how the connectivity of the two nodes compares.
    """
    silent_ns = now_ns - state.peer.lost_at_ns() + state.lease.deadtime_ns
    if inputs.peer is not PeerState.LOST:
        group.settled = False
    elif inputs.fenced or (silent_ns >= state.lease.settled_ns and inputs.connectivity_ok):
        group.settled = True
    is_eligible = eligibility.counts_as_stable(state, state.peer, group, now_ns)
    state.peer_history(group).set_eligible(is_eligible and state.peer.two_way_for_ns(now_ns) > 0, now_ns)
    check = state.connectivity.get(group.environment.ping_target)
    report = state.peer.group_report(group.wire_id)
    if check is not None and inputs.peer is not PeerState.TWO_WAY:
        check.both_failing_since_ns = 0
    elif check is not None and report is not None:
        check.compare_with_peer(now_ns, report.connectivity)


# -- Owner -------------------------------------------------------------------------------------------------------------


def _decide_as_owner(
    state: EngineState, group: Group, inputs: DecisionInputs, row: DecisionRow, now_ns: int
) -> Verdict:
    peer = state.peer.name
    if _is_deaf(state, group, inputs, now_ns):
        if group.phase is GroupPhase.IDLE:  # there is no stop that would end in a release
            return HandOver(peer, OwnershipLoss.ONE_WAY_CLAIM)
        return Lose(OwnershipLoss.ONE_WAY_CLAIM)
    if row.action is TableAction.KEEP and _is_mute(state, group, inputs, now_ns):
        return HandOver(peer, "isolated-handover")
    match row.action:
        case TableAction.YIELD:  # O2
            group.ownership.lose(max(group.ownership.epoch, ownership_transfer.peer_epoch(state, group)))
            return Yield(peer)
        case TableAction.RELEASE:  # O5
            return Lose(OwnershipLoss.ONE_WAY_CLAIM)
        case TableAction.HAND_OVER:  # O3
            if group.phase is GroupPhase.IDLE and eligibility.find_peer_blocker(state, group, now_ns):
                return Wait()
            return HandOver(peer, "isolated-handover")
        case TableAction.ISOLATED:  # O7
            return Lose(OwnershipLoss.ISOLATED) if _is_isolation_final(state, group, now_ns) else Wait()
        case TableAction.AWAIT_LEASE_EXPIRY:  # O6
            if _is_only_peer_connected(state, group, inputs):
                return HandOver(peer, "isolated-handover")
            return Keep(verified=False, movable=False)
    group.isolated_since_ns = 0
    if _is_contested(state, group, inputs) and not group.ownership.contested:
        group.ownership.set_contested(True)
        if not off.has_outlived_lockout(state, state.peer, group):
            group.log.add("both-hold", "error", "failure", peer=peer)
    if state.is_enabled(group.name) and _is_only_peer_connected(state, group, inputs):
        return HandOver(peer, "isolated-handover")
    return Keep(verified=not _find_ownership_doubt(state, group, inputs, now_ns))


def _is_contested(state: EngineState, group: Group, inputs: DecisionInputs) -> bool:
    """True if the peer holds the group too.

    A peer that has lost its state may release a group that it has never run, and reports that as held until the release
    is on disk.
    """
    report = state.peer.group_report(group.wire_id)
    if report is None or inputs.peer is not PeerState.TWO_WAY or not inputs.peer_holds:
        return False
    return inputs.peer_knows_epoch or report.state is not GroupRunState.STOPPED


def _is_deaf(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> bool:
    """True if this node receives ARP but no IP traffic, and the peer is waiting to take over a non-exclusive group.

    ARP replies renew the lease, so a firewall that drops all input would otherwise keep the group here. The peer probes
    at the full rate only while it hears this node, has connectivity and can run the group.

    If all output is dropped instead, `_is_mute` applies only until the peer restarts, because its new heartbeats are
    not trusted. Its last report must then have said that it was ready, unless it was shutting down, or may have been
    waiting for the end of a delay.
    """
    if group.exclusive or not _is_cut_off(inputs):
        return False
    if group.address_probe.peer_probing_for_ns(now_ns) >= max(state.lease.grace_ns, 2 * state.lease.settled_ns):
        return True
    has_returned = state.peer.report.mode in (NodeMode.LEAVING, NodeMode.BYE)
    is_delayed = group.definition.takeover_delay_ns > 0
    return (inputs.peer_ready or has_returned or is_delayed) and _is_peer_waiting(state, group, now_ns)


def _is_cut_off(inputs: DecisionInputs) -> bool:
    """True if neither the peer nor the ping target is heard. A peer that has left may have restarted unheard."""
    return inputs.peer in (PeerState.LOST, PeerState.LEFT) and inputs.connectivity is Connectivity.FAILED


def _is_peer_waiting(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the lost peer has connectivity, and only this node's replies keep it from taking over.

    Its probes are the evidence: a standby stops sending them within two deadtimes if it has no connectivity, and sends
    them too rarely if it cannot run the group. A peer that has just started also probes before it knows of a delay,
    so the probes must outlast that. With manual failover, they may come from a node that is no longer the home.
    """
    limit_ns = max(state.lease.grace_ns, 3 * state.lease.deadtime_ns) + group.definition.takeover_delay_ns
    return not group.definition.has_manual_failover and group.address_probe.peer_waiting_for_ns(now_ns) >= limit_ns


def _is_mute(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> bool:
    """True if this node sends ARP but no IP traffic, and the peer would take over a non-exclusive group.

    A full connection tracking table has that effect. The ARP replies prevent the takeover (row S6). The peer does not
    receive the release, so it must be able to tell from the addresses alone. With a delayed failover, it is not ready
    until it may take over.
    """
    return (
        not group.exclusive
        and bool(group.definition.addresses)
        and inputs.peer is PeerState.ONE_WAY
        and inputs.peer_ready
        and inputs.connectivity is Connectivity.FAILED
        and inputs.peer_only_ping_replies >= 2
        and state.peer.not_two_way_ns(now_ns) >= max(state.lease.grace_ns, 2 * state.lease.settled_ns)
    )


def _find_ownership_doubt(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> str:
    """Return why the peer may have taken over, or "" if current evidence shows that it has not.

    After a lease has expired, that takes a newer two-way heartbeat in which the peer neither holds nor claims the
    group. Otherwise, a peer without two-way contact must not answer for the addresses. To begin a start or a
    recovery, that must be shown by a recent probe, on a network that works. Once the peer has left or is
    confirmed off, any neighbor proves that, because no peer can tell this node that the ping node has failed.
    """
    if group.phase is GroupPhase.SUSPENDED:
        is_confirmed = (
            inputs.peer is PeerState.TWO_WAY
            and state.peer.two_way_ns > group.lifecycle.expired_ns
            and not inputs.peer_holds
            and not inputs.peer_claims
        )
        return "" if is_confirmed else Obstacle.OWNERSHIP_UNVERIFIED
    is_unheard = inputs.peer in (PeerState.LOST, PeerState.ONE_WAY, PeerState.NEVER_SEEN)
    if not is_unheard and not state.peer.is_departure_stale(now_ns):
        return ""
    if inputs.vip is VipStatus.PEER:
        return Obstacle.ADDRESS_ANSWERS
    if group.phase is GroupPhase.STARTING:  # an active owner probes too rarely to wait for a result
        return ""
    is_peer_off = inputs.fenced or inputs.peer is PeerState.LEFT
    has_neighbor = is_peer_off and group.address_probe.has_steady_neighbour(now_ns)
    if not has_stable_connectivity(inputs) and not has_neighbor:
        return Obstacle.PING_TARGET_UNSTABLE if inputs.connectivity_ok else Obstacle.PING_TARGET_LOST
    if inputs.vip is VipStatus.FOREIGN:
        return Obstacle.ADDRESS_FOREIGN
    return Obstacle.PROBING_ADDRESS if inputs.vip is VipStatus.UNKNOWN else ""


def _is_only_peer_connected(state: EngineState, group: Group, inputs: DecisionInputs) -> bool:
    """True if this node cannot start the stopped group for lack of connectivity, but the peer could.

    This applies only to a peer that is heard, but has not heard this node for a deadtime
    (docs/design/two-nodes.md#table, row O6).
    """
    report = state.peer.group_report(group.wire_id)
    return (
        report is not None
        and report.connectivity is Connectivity.OK
        and inputs.peer_ready
        and group.phase is GroupPhase.IDLE
        and inputs.connectivity is Connectivity.FAILED
        and inputs.peer is PeerState.ONE_WAY
        and inputs.one_way_for_deadtime
    )


def _is_isolation_final(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if an owner that reaches no other host must now stop the group (docs/design/two-nodes.md#table, row O7).

    A non-exclusive group stops at once, and an exclusive one after the grace period, which the first call starts.
    Nothing stops while the first ping reply is still awaited.
    """
    check = state.connectivity.get(group.environment.ping_target)
    if check is not None and check.is_awaiting_first_reply(now_ns):
        return False
    group.isolated_since_ns = group.isolated_since_ns or now_ns
    return not group.exclusive or now_ns - group.isolated_since_ns >= state.lease.grace_ns


# -- Non-owner ---------------------------------------------------------------------------------------------------------


def _decide_as_non_owner(
    state: EngineState, group: Group, inputs: DecisionInputs, row: DecisionRow, now_ns: int
) -> Verdict:
    """Return the verdict for a group that this node does not own, given the decision table's matching `row`.

    A takeover claim is advanced if the row allows one and nothing blocks it; otherwise any claim is withdrawn.
    """
    is_duplicate = group.phase is GroupPhase.FOUND and inputs.peer_heard and inputs.peer_holds
    if (
        is_duplicate
        and not group.ownership.assigned
        and not ownership_transfer.outranks_stray_peer(state, group, inputs)
    ):
        return Yield(state.peer.name)
    if loss := _find_obstruction(state, group, inputs, now_ns):
        return Lose(loss)
    if row.action is TableAction.CLAIM and not _find_claim_obstacle(state, group, inputs, row, now_ns):
        _advance_claim(state, group, inputs, now_ns)
    elif group.phase is GroupPhase.CLAIMING:
        withdraw_claim(state, group, now_ns)
        group.log.add("takeover-canceled", "warning", row=row.name)
    elif row.action in (TableAction.BLOCK, TableAction.FENCE) and _is_still_owner(state, group, inputs, now_ns):
        group.ownership.confirm(group.ownership.epoch, "found")
    return Wait()


def _find_obstruction(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> OwnershipLoss | None:
    """Return why to stop a found non-exclusive group that cannot be claimed here, but prevents the peer's takeover.

    A found group is reported as held, which a peer that still hears this node respects. If it has lost its addresses,
    it serves nobody, and gets only as long as a suspended group.

    Otherwise this is `_is_mute` after a restart of hbcored, which trusts no heartbeat until the peer has answered it.
    """
    if group.phase is not GroupPhase.FOUND or group.exclusive or not _is_cut_off(inputs):
        return None
    lifecycle = group.lifecycle
    if lifecycle.is_managed and lifecycle.has_lost_addresses and now_ns - lifecycle.since_ns >= state.lease.grace_ns:
        return OwnershipLoss.ISOLATED
    return OwnershipLoss.ONE_WAY_CLAIM if _is_peer_waiting(state, group, now_ns) else None


def _is_still_owner(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> bool:
    """True if hbcored has crashed under a group that it ran, and the silent peer has not taken that group over.

    Adopting the group starts nothing, and keeps the epoch. The evidence is the same as that with which an owner
    restarts a resource while its peer is lost (docs/design/processes.md#hot-restart).
    """
    if not group.has_kept_running or not group.ownership.assigned:
        return False
    if state.peer.heard_ns or _find_startup_doubt(state, group, now_ns):
        return False
    return state.config.trusts_arp and inputs.vip is VipStatus.FREE


def _find_claim_obstacle(
    state: EngineState, group: Group, inputs: DecisionInputs, row: DecisionRow, now_ns: int
) -> str:
    """Return what prevents a takeover, given the decision table's matching `row`; "" if nothing does."""
    if row.obstacle:
        return _refine_row_obstacle(state, group, inputs, row, now_ns)
    if group.phase not in UNSTARTED_PHASES:
        return Obstacle.STOPPING
    code = eligibility.find_local_blocker(state, group, now_ns) or _find_startup_doubt(state, group, now_ns)
    if code:
        return code
    if code := _find_stop_doubt(state, group, inputs, now_ns):
        return code
    # A fenced node probes the addresses when it boots, but cannot start such a group while this host is up.
    has_fenced = state.needs_off_proof(group) and off.is_fenced_by_device(state, state.peer, group)
    if now_ns < group.claim.backoff_until_ns and not has_fenced:
        return Obstacle.PEER_CLAIMS
    report = state.peer.group_report(group.wire_id)
    peer_held_last = report is not None and report.ownership is OwnershipState.HOLDS
    defers_to_peer = not state.is_preferred(group) and not peer_held_last and not inputs.fenced
    if defers_to_peer and _claimable_for_ns(state, inputs, now_ns) < state.lease.deadtime_ns:
        return Obstacle.LESS_PREFERRED
    return ""


def _refine_row_obstacle(
    state: EngineState, group: Group, inputs: DecisionInputs, row: DecisionRow, now_ns: int
) -> str:
    """Return the row's obstacle or, if that would not end the wait by itself, the one behind it."""
    # An ineligible node hardly probes. One that has started alone, or is shutting down, waits whatever the row says.
    is_alone = eligibility.must_wait_for_peer(state, group, now_ns) and inputs.vip is not VipStatus.PEER
    is_waiting = row.action is TableAction.WAIT and inputs.peer is PeerState.LOST
    if (is_alone or is_waiting or state.membership.leaving) and (
        blocker := eligibility.find_local_blocker(state, group, now_ns)
    ):
        return blocker
    match row.obstacle:
        case Obstacle.INITDEAD if state.peer.may_be_incompatible:
            return Obstacle.UNREADABLE
        case Obstacle.ONE_WAY if state.peer.is_late(now_ns):  # its last echo expires before the deadtime
            return Obstacle.PEER_LATE
        case Obstacle.OWNERSHIP_UNVERIFIED if exclusion.unprobed_nodes(state, group, now_ns):
            return Obstacle.PEER_PROBING
        case Obstacle.HOST_ANSWERS | Obstacle.PROBING_ADDRESS if may_still_run_on_peer(inputs):
            is_only_assumed = not state.peer_base_ips and not state.peer.heard_ns  # there is no address to probe
            return Blocker.STARTED_ALONE if is_only_assumed else Obstacle.HOST_ANSWERS
        case Obstacle.PROBING_ADDRESS:
            # A probe cannot be sent without a carrier, so its result would never come.
            unprobed = Blocker.NO_CARRIER if group.network_lost_ns else row.obstacle
            doubt = _find_startup_doubt(state, group, now_ns) or _find_stop_doubt(state, group, inputs, now_ns)
            return doubt or unprobed
        case Obstacle.ADDRESS_ANSWERS if inputs.connectivity is Connectivity.FAILED:
            # A node without connectivity stops probing, so the veto outlasts the replies.
            if now_ns - group.address_probe.peer_answered_ns > VETOED_PROBE_GAP_NS:
                return Obstacle.PING_TARGET_LOST
    return row.obstacle


def _find_startup_doubt(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the code of the reason why a node that has not met its peer must not act alone, or ""."""
    if state.has_started_alone and state.config_sync.node_list_mismatch_ns:  # that host may be its replacement
        return Obstacle.NODE_LIST_DIFFERS
    is_longer = any(own > known for own, known in zip(state.lease.takeover_timers, state.known_timers, strict=True))
    # The peer would not wait for the end of the longer leases (docs/design/configuration.md#timing).
    if is_longer and not off.permits(state, state.peer, Purpose.TAKE_OVER_IN_PAIR, now_ns, group):
        return Obstacle.TIMING_UNCONFIRMED
    return ""


def _find_stop_doubt(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> str:
    """Return why the peer may still be running an exclusive group that no probe finds there, or "".

    An owner that is unplugged, paused or partitioned is as silent as one without power, and its writes reach the
    storage when the fault ends. No timeout covers that, so only `unfenced_disk: accept` lets one replace the proof.
    See docs/design/two-nodes.md#proof.
    """
    if not group.exclusive or inputs.fenced:
        return ""
    if state.peer.left:
        return ""  # if it has restarted unheard, it has started alone, and accepts no release (`has_last_release`)
    if group.ownership.assigned and group.lifecycle.fully_running:
        return ""  # it has kept running here through a restart of hbcored, so the claim starts nothing
    is_timed = state.get_fencing_config(group).fence_method(state.peer.name, group.definition) == "timeout"
    if inputs.peer is PeerState.ONE_WAY:
        # Its heartbeats may be of any age, so a report that the group has stopped proves nothing: it may have accepted
        # this node's release since. Its own release does, because it takes the group back only with another release,
        # or with proof that this node is off.
        return "" if is_timed or two_node_inputs.has_last_release(state, group) else Obstacle.ONE_WAY
    if not is_timed:
        return Obstacle.NEEDS_PROOF
    return Obstacle.PEER_STOPPING if _may_still_be_stopping(state, group, now_ns) else ""


def _may_still_be_stopping(state: EngineState, group: Group, now_ns: int) -> bool:
    """True until the silent peer has had enough time to notice its isolation and stop the group."""
    peer = state.peer
    silent_ns = now_ns - (group.address_probe.peer_silent_since_ns or now_ns)
    peer_lease = extend_to_deadtime(state.lease, peer.deadtime_ns)
    required_ns = unfenced_takeover_ns(peer_lease, peer.grace_ns, state.config.timing.stop_allowance_ns)
    return min(silent_ns, grace.unreachable_for_ns(state, peer, group, now_ns)) < required_ns


def _claimable_for_ns(state: EngineState, inputs: DecisionInputs, now_ns: int) -> int:
    """Return how long a takeover from the peer has been possible.

    The less preferred node uses this to wait an extra deadtime.

    This counts from the loss of the peer or, if the peer is heard but does not hear this node (row S3), from one
    deadtime after two-way contact ended.
    """
    if inputs.peer is PeerState.ONE_WAY:
        return state.peer.not_two_way_ns(now_ns) - state.lease.deadtime_ns
    return now_ns - state.peer.lost_at_ns()


def _advance_claim(state: EngineState, group: Group, inputs: DecisionInputs, now_ns: int) -> None:
    """Begin or complete a takeover.

    The claim is announced in heartbeats while address probes continue. If a probe sent during the claim still finds
    the address free, this node takes ownership with a higher epoch.
    """
    if group.phase is not GroupPhase.CLAIMING:
        group.claim.begin(now_ns)
        group.lifecycle.enter_phase(GroupPhase.CLAIMING, now_ns)
        group.log.add("claiming", "warning", "move", row=group.decision)
        return
    probed = (
        inputs.vip is VipStatus.NONE or inputs.fenced or group.address_probe.round_start_ns >= group.claim.started_ns
    )
    network_verified = inputs.fenced or network_verified_ns(state, group, now_ns) >= group.claim.started_ns
    if now_ns - group.claim.started_ns < _claim_duration_ns(state, inputs) or not probed or not network_verified:
        return  # a silent address is known to be free only if this node's network has worked since the claim began
    ownership_transfer.take_ownership(
        state,
        group,
        max(group.ownership.epoch, ownership_transfer.peer_epoch(state, group)) + 1,
        now_ns,
        group.decision,
    )
    group.record_takeover(state.peer.name)
    if group.address_probe.foreign_macs:
        group.record_conflict(now_ns, group.address_probe.foreign_macs[0])


def _claim_duration_ns(state: EngineState, inputs: DecisionInputs) -> int:
    """Return how long a claim must be announced before it completes (docs/design/two-nodes.md#claims).

    The full duration lets a live peer object or give way. One heartbeat interval is enough for a non-exclusive group
    whose owner's host has not answered for a deadtime: an owner that cannot send loses its lease. Without a ping
    target it would keep the lease, and only the claim would stop it (row O5).
    """
    owner_is_silent = inputs.peer_holds and inputs.peer_host_alive is False and inputs.vip is VipStatus.FREE
    if not inputs.exclusive and owner_is_silent and inputs.connectivity is Connectivity.OK:
        return state.lease.keepalive_ns
    return state.lease.claim_ns


def network_verified_ns(state: EngineState, group: Group, now_ns: int) -> int:
    """Return the send time of the last answered request that proves the group's network works here.

    The proof is a reply from the ping target or, while that check is suspended, from a neighbor. The status alone
    is not enough: a check stays OK for a lease after its last reply, so the network may have been down ever since
    the address fell silent.
    """
    check = state.connectivity.get(group.environment.ping_target)
    if check is None:
        return now_ns  # there is no ping target to verify it with (protection gap H3)
    return max(check.last_success_ns, group.address_probe.neighbour_seen_ns if check.suspended else 0)


# -- Fencing -----------------------------------------------------------------------------------------------------------


def prepare_fencing(state: EngineState, peer: PeerView, now_ns: int) -> None:
    fence_turns.track_held_groups(state, peer, now_ns)


def is_turn_to_fence(state: EngineState, peer: PeerView, causes: Causes, now_ns: int) -> bool:
    _, cause = causes[0]
    # If a heartbeat is overdue, the peer's last report may be outdated. Wait for the next one, or until the peer is
    # lost. A lost peer is not fenced while its host answers.
    if cause is FenceCause.DEAF and peer.silent_ns(now_ns) >= 3 * state.lease.keepalive_ns // 2:
        return False
    return not fence_turns.is_race(peer, cause) or fence_turns.is_own_turn(state, peer, now_ns)
