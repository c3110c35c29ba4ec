"""The state machine that takes a resource group through its phases, for every cluster size.

    Startup:       PROBING -> IDLE, FOUND if resources are running, or STOPPING if a probe has failed
    Stray copy:    IDLE -> PROBING -> STOPPING
    Start:         IDLE or FOUND -> CLAIMING (unless ownership is handed over) -> STARTING -> RUNNING
    Recovery:      RUNNING -> RECOVERING -> STARTING, after a failure or an edit, or for an operator's restart
                   STARTING -> RECOVERING -> STARTING, if a resource runs before its predecessors
    Lease expiry:  any active phase -> SUSPENDED -> STARTING, or STOPPING if ownership is not confirmed in time
    Stop:          any active phase -> STOPPING -> IDLE, or BLOCKED if a resource does not stop
    Maintenance:   IDLE, FOUND or RUNNING -> MAINTENANCE -> FOUND or PROBING

The controller probes and adopts resources, and starts, recovers, moves and stops the group. `reconcile` applies edits,
an `OwnershipPolicy` decides whether this node owns the group, `placement` decides where it should run, and
`GroupLifecycle` runs the operations of each phase in order. No resource starts unless `can_start_resources` allows it.

A function that gates a step returns its obstacle, or "" if there is none. `find_obstacle` asks the gate at which a
group stands, so the status shows the reason on which the engine acts.
"""

from __future__ import annotations

from typing import assert_never

from hbcore.engine import reconcile
from hbcore.engine.groups.blockers import (
    AWAITS_OTHER_NODES,
    CONSTRAINT_BLOCKERS,
    DISK_LOCKED,
    SCRIPT_MISSING,
    Blocker,
    Obstacle,
)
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
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.operator import pins, restart
from hbcore.engine.policy import (
    delayed_takeover,
    dependents,
    eligibility,
    exclusion,
    fence_causes,
    health,
    home,
    influence,
    interruption,
    maintenance,
    majority,
    moves,
    self_fencing,
    two_node,
)
from hbcore.engine.policy.interface import HandOver, Keep, Lose, OwnershipPolicy, Wait, Yield
from hbcore.engine.policy.placement import AUTOMATIC_MOVES, choose_placement, is_faulty_dependent, must_leave_for_agent
from hbcore.engine.policy.target_placement import is_start_unacknowledged
from hbcore.engine.policy.two_node_inputs import decision_inputs
from hbcore.engine.state import ABSENT_PEER_BLOCKERS, EngineState
from hbcore.model.config import SECOND, AllFail, is_network_share
from hbcore.model.effects import RecordStage
from hbcore.model.heartbeat import CheckHealth, NodeMode
from hbcore.model.override import PinOverride
from hbcore.model.replication import DiskState

STOPPABLE_PHASES = (*ACTIVE_PHASES, GroupPhase.SUSPENDED)
RESUMABLE_PHASES = (GroupPhase.RUNNING, GroupPhase.FOUND)
ADOPTION_IGNORES = frozenset({Blocker.STANDBY_HERE, Blocker.CONFIG_DIFFERS, Blocker.FENCING, *CONSTRAINT_BLOCKERS})
PASS_ON_INTERVAL_DEADTIMES = 2  # limits the rate at which nodes that disagree pass a stopped group back and forth


def select_policy(state: EngineState) -> OwnershipPolicy:
    if state.uses_majority:
        return majority
    return two_node


def evaluate_group(state: EngineState, group: Group, now_ns: int) -> None:
    """Make the transitions that are due for one group."""
    _unpin_from_removed_node(state, group, now_ns)
    interruption.observe(state, group, now_ns)
    _evaluate_phase(state, group, now_ns)
    if dependents.must_stop(state, group):
        _stop_before_primary(state, group, now_ns)
    _share_failed_stop(state, group, now_ns)
    _update_fault(state, group, now_ns)
    _update_self_fencing(state, group, now_ns)
    queue_hooks(state, group)
    if group.restart or restart.is_unanswered(state, group):
        restart.advance_restart(state, group, now_ns, may_start=can_start_resources(state, group, now_ns))


def find_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the code of what keeps this node from starting or recovering the group; "" if it waits for nothing."""
    if group.phase is GroupPhase.PROBING:
        return group.environment.problem or Obstacle.PROBING_RESOURCES
    if not group.is_owner:
        return _find_takeover_obstacle(state, group, now_ns)
    if group.phase in UNSTARTED_PHASES:
        if _must_wait_for_maintenance(state, group, now_ns):
            return Blocker.MAINTENANCE
        placement = choose_placement(state, group, now_ns)
        return placement.code if placement.node is None else _find_start_obstacle(state, group, now_ns)
    if group.phase is GroupPhase.STARTING or group.lifecycle.needs_recovery:
        return _find_resource_obstacle(state, group, now_ns)
    return ""


def _find_takeover_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    obstacle = select_policy(state).find_ownership_obstacle(state, group, now_ns)
    if obstacle == Obstacle.NEEDS_PROOF:
        obstacle = fence_causes.find_proof_obstacle(state, group, now_ns)
    elif obstacle == Obstacle.LEFT_TO_PEER:
        obstacle = fence_causes.find_failed_stop_obstacle(state, group, now_ns) or obstacle
    if obstacle in AWAITS_OTHER_NODES and state.is_enabled(group.name):  # those neither fence nor start before this
        return eligibility.find_failover_blocker(state, group, now_ns) or obstacle
    return obstacle


def _evaluate_phase(state: EngineState, group: Group, now_ns: int) -> None:
    """Bring the group's state up to date, let the policy decide who owns it, and act on that verdict."""
    policy = select_policy(state)
    group.ownership.verified = False

    # Observe the configuration, the local resources and the peers. Nothing is decided for a frozen or unprobed group.
    _follow_configuration(state, group, policy, now_ns)
    home.update(state, group, now_ns)
    if maintenance.update(state, group, policy, now_ns):
        return
    _advance_probe(state, group, now_ns)
    if group.phase is GroupPhase.PROBING:
        return
    policy.observe(state, group, now_ns)
    _conclude_transitions(state, group, now_ns)

    # Decide. A shutdown or a removal stops the group, whoever owns it.
    if state.membership.leaving:
        _shut_down(state, group, now_ns)
        return
    _stop_if_removed(state, group, now_ns)
    verdict = policy.decide(state, group, now_ns)

    # Act.
    match verdict:
        case Keep():
            group.ownership.verified = verdict.verified
            if group.phase is GroupPhase.SUSPENDED:
                _resume_or_stop(state, group, now_ns)
            elif verdict.movable:
                _follow_placement(state, group, now_ns)
        case HandOver(node, reason):
            _hand_over(state, group, node, reason, now_ns)
        case Lose(reason):
            if group.phase in STOPPABLE_PHASES:
                group.log.add(reason, "error", "failure")
                group.lifecycle.begin_stop(now_ns, AfterStop.RELEASE, reason)
        case Yield(node):
            _yield_to(state, group, node, now_ns)
        case Wait():
            _stop_if_unwanted(state, group, now_ns)
        case _:
            assert_never(verdict)


def _follow_configuration(state: EngineState, group: Group, policy: OwnershipPolicy, now_ns: int) -> None:
    """Continue a pending edit, and mark the services that another group, which has them too, runs on this node."""
    if group.is_reconciling:
        reconcile.advance(state, group, policy, now_ns)
    in_use: set[tuple[str, ...]] = set()
    for name in group.sharing_groups:
        other = state.groups[name]
        if recorded := {entry.resource.service_id for entry in other.lifecycle.resources if entry.record} - in_use:
            in_use |= recorded & other.configured.services & group.configured.services
    for entry in group.lifecycle.resources:
        entry.is_used_by_other_group = bool(in_use) and entry.resource.service_id in in_use


def _conclude_transitions(state: EngineState, group: Group, now_ns: int) -> None:
    """End the backoff, start, move or stop that has completed or run out of time, so that the policy sees that."""
    group.lifecycle.expire_failure(now_ns, restarts_timeout=influence.must_keep_failure(state, group, now_ns))
    if state.running_node(group.name, now_ns):
        group.ownership.declined_start = False
    group.lifecycle.conclude_long_starts(now_ns)
    _conclude_move(state, group, now_ns)
    _escalate_failed_stop(state, group, now_ns)
    _abandon_lost_share(state, group, now_ns)
    _finish_stop(state, group, now_ns)
    queue_hooks(state, group)  # the verdict may take the group out of IDLE again


def _update_fault(state: EngineState, group: Group, now_ns: int) -> None:
    if not is_faulty_dependent(state, group, now_ns):
        group.fault_since_ns = 0
    elif not group.fault_since_ns:
        group.fault_since_ns = now_ns


# -- Starting ----------------------------------------------------------------------------------------------------------


def can_start_resources(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a resource of the group may start on this node now. Checked before every single start."""
    return group.is_owner and not _find_resource_obstacle(state, group, now_ns)


def _find_resource_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    """Return why the owner may not start a resource now, or "".

    The policy must have verified this node's ownership in the latest evaluation, and no other node or group may be
    using the resources of an exclusive group. Nothing starts on a node that is being fenced, or that
    `all_fail: stop` or the group's home bars. An ordered dependent needs the services of its primary.
    """
    if doubt := _find_ownership_doubt(state, group, now_ns):
        return doubt
    if state.is_being_fenced(state.node_name):
        return Blocker.FENCING
    if reason := health.find_stop_reason(group):
        return reason
    if not home.permits(state, group, state.node_name, now_ns):
        return home.find_blocker(state, group, state.node_name, now_ns) or Blocker.NOT_HOME
    if not dependents.may_start(state, group):
        return Blocker.AFTER
    if group.environment.problem in (Blocker.HOST_NOT_INSPECTED, DISK_LOCKED):  # an edit may have added a disk
        return group.environment.problem
    if eligibility.awaits_network(group):
        return group.environment.problem
    return _find_exclusion_blocker(state, group, now_ns)


def _find_ownership_doubt(state: EngineState, group: Group, now_ns: int) -> str:
    if group.ownership.verified:
        return ""
    return select_policy(state).find_ownership_obstacle(state, group, now_ns) or Obstacle.OWNERSHIP_UNVERIFIED


def _find_exclusion_blocker(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the code of the reason why the group's resources may be in use by a live peer or another group, or "".

    Silent peers are the policy's concern: it does not grant ownership before it has accounted for them. A peer that
    starts probing later, because its daemon restarted, does not interrupt a start that is under way.
    """
    live_peers = state.live_peers(now_ns)
    if group.exclusive:
        if any(node in live_peers for node in exclusion.active_nodes(state, group, now_ns)):
            return Blocker.ACTIVE_ELSEWHERE
        if group.phase in UNSTARTED_PHASES and any(
            node in live_peers for node in exclusion.unprobed_nodes(state, group, now_ns)
        ):
            return Blocker.UNPROBED
        servers = live_peers.intersection(group.definition.prefer)
        if group.phase is GroupPhase.IDLE and any(
            is_start_unacknowledged(state, group, node, now_ns) for node in servers
        ):
            return Blocker.UNPROBED  # see `on_stop_lifted`
    elif group.phase in UNSTARTED_PHASES and exclusion.may_be_held_by_old_group(state, group, now_ns):
        return Blocker.UNPROBED
    if group.phase in UNSTARTED_PHASES and not group.is_applied:
        return Blocker.CHANGE_PENDING
    return ""


def _find_start_obstacle(state: EngineState, group: Group, now_ns: int) -> str:
    """Return why the owner does not begin to start a group that is stopped or was found running, or ""."""
    lifecycle = group.lifecycle
    blocker = eligibility.find_start_blocker(state, group, now_ns)
    if blocker and not _can_resume_monitoring(state, group, now_ns):
        return blocker
    if _awaits_edit(group):
        return _find_exclusion_blocker(state, group, now_ns) or Blocker.CHANGE_PENDING
    if not home.is_settled(state, group, now_ns):
        return Obstacle.HOME_UNSETTLED
    if lifecycle.fully_running:  # adopting it starts nothing, so it need not wait for the other nodes
        return _find_ownership_doubt(state, group, now_ns)
    if eligibility.is_catching_up(state, now_ns):
        return Obstacle.CATCHING_UP
    return _find_resource_obstacle(state, group, now_ns)


def _awaits_edit(group: Group) -> bool:
    return group.lifecycle.has_obsolete or (group.lifecycle.has_deferred and not group.lifecycle.fully_running)


def _start(state: EngineState, group: Group, now_ns: int) -> None:
    """Begin starting a group that is stopped or was found running, unless there is an obstacle."""
    if group.phase is GroupPhase.FOUND and group.lifecycle.failed and not _awaits_edit(group):
        # A failure expires only while the group is stopped.
        group.lifecycle.begin_stop(now_ns, AfterStop.KEEP, Blocker.FAILED_HERE)
        return
    if obstacle := _find_start_obstacle(state, group, now_ns):
        # A partial group or a stray copy cannot be adopted in standby, so it would stay unmonitored.
        if group.phase is GroupPhase.FOUND and obstacle == Blocker.STANDBY_HERE and not group.has_kept_running:
            group.lifecycle.begin_stop(now_ns, AfterStop.KEEP, obstacle)
        return
    if group.phase is GroupPhase.FOUND:
        # The daemon that added the addresses may have died before announcing them.
        state.pending_announcements.add(group.name)
    group.failback.record_start(state.unix_s(now_ns), unplanned=_is_displaced_by_fault(state, group, now_ns))
    group.lifecycle.begin_start(now_ns)


def _can_resume_monitoring(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a group that an earlier daemon has started may be adopted, although it could not start here now."""
    is_adoptable = group.lifecycle.fully_running and not group.lifecycle.is_stray
    return is_adoptable and not eligibility.find_local_blocker(state, group, now_ns, ignore=ADOPTION_IGNORES)


def _is_displaced_by_fault(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group starts on this node because its preferred node has a fault.

    A pin replaces the preferred node. A fault is assumed unless that is this node, has shut down or is in standby, or
    an anti-colocation explains why the group avoids it.
    """
    preferred = state.peers.get(state.failback_node(group))
    if preferred is None or preferred.report.mode in (NodeMode.LEAVING, NodeMode.BYE):
        return False
    has_rivals = state.constraint_index.has_rivals(group.name)
    if has_rivals and not eligibility.find_move_blocker(state, preferred.name, group, now_ns):
        return False
    return not state.is_standby(preferred.name)


def _resume_or_stop(state: EngineState, group: Group, now_ns: int) -> None:
    """Resume a group whose addresses were removed when its lease expired, or else stop and release it in time.

    A group that another node has owned since does not resume, because that node's start and hooks must be superseded.
    A group that has been stopped or removed does not resume either.
    """
    has_had_other_owner = any(
        report.epoch > group.ownership.epoch for report in state.reports.live(group, now_ns).values()
    )
    # If none of its resources runs, a newer version delays it as it would a start.
    must_wait = group.lifecycle.busy or (group.lifecycle.stopped and state.is_outdated)
    must_stop = has_had_other_owner or not state.is_wanted(group.name)
    if can_start_resources(state, group, now_ns) and not must_wait and not must_stop:
        group.log.add("lease-reacquired", "warning", "start")
        group.isolated_since_ns = 0
        group.lifecycle.begin_start(now_ns)
    elif must_stop or not _may_stay_suspended(state, group, now_ns):
        group.lifecycle.begin_stop(now_ns, AfterStop.RELEASE, select_policy(state).LEASE_LOSS)


def _may_stay_suspended(state: EngineState, group: Group, now_ns: int) -> bool:
    """True while the services of a suspended group keep running, because its ownership may still be confirmed.

    Every group waits for a deadtime, and a guarded one for up to the grace period.
    See docs/design/addresses.md#suspension.
    """
    lease = state.lease
    suspended_ns = now_ns - group.lifecycle.expired_ns
    if suspended_ns < lease.deadtime_ns:
        return True
    is_guarded = group.gated and not state.pulse.guard_error
    if not is_guarded or not state.is_enabled(group.name) or suspended_ns >= lease.grace_ns:
        return False
    if can_start_resources(state, group, now_ns):  # only an operation or a newer version delays the resumption
        return True
    awaited = [peer for peer in state.peers.values() if not peer.left and peer.silent_ns(now_ns) < lease.grace_ns]
    return bool(awaited) and not any(_may_await_release(state, group, peer, now_ns) for peer in awaited)


def _may_await_release(state: EngineState, group: Group, peer: PeerView, now_ns: int) -> bool:
    """True if the peer has been heard for a deadtime, and does not confirm that this node owns the group."""
    report = peer.group_report(group.wire_id)
    has_vote = report is not None and report.vote == state.encode_vote(state.node_name)
    is_confirming = has_vote and peer.is_in_contact(now_ns)
    return not is_confirming and peer.heard_for_ns(now_ns) >= state.lease.deadtime_ns


def _must_wait_for_maintenance(state: EngineState, group: Group, now_ns: int) -> bool:
    """True until the group's maintenance has ended on every live node, and that is on this node's disk."""
    is_saving = group.maintenance_seq > state.durable_seq and not state.disk_unusable
    return is_saving or eligibility.is_held_for_maintenance(state, group, now_ns)


def _follow_placement(state: EngineState, group: Group, now_ns: int) -> None:
    """Start, recover, move or stop a group that this node owns."""
    if group.phase in UNSTARTED_PHASES and _must_wait_for_maintenance(state, group, now_ns):
        # A new daemon resumes monitoring a group whose maintenance is still pending. That starts nothing.
        if group.has_kept_running and group.ownership.acquired_by != maintenance.ADOPTED:
            _start(state, group, now_ns)
        return
    if group.is_removed and group.phase in ACTIVE_PHASES:  # its stop has to wait
        _recover_if_failed(state, group, now_ns)
        return
    if group.lifecycle.has_deferred and group.phase in RESUMABLE_PHASES and can_start_resources(state, group, now_ns):
        reconcile.resume(state, group, now_ns)
    placement = choose_placement(state, group, now_ns)
    if placement.node is None:
        if group.phase in ACTIVE_PHASES:
            group.log.add("group-stopping", kind="stop", why=placement.code)
            group.lifecycle.begin_stop(now_ns, AfterStop.KEEP, placement.code)
            if placement.code == Blocker.OMITTED:
                moves.keep_location(state, group, state.node_name, now_ns)
    elif placement.node != state.node_name:
        _hand_over(state, group, placement.node, placement.code, now_ns)
        return
    elif group.phase in (GroupPhase.IDLE, GroupPhase.FOUND):
        _start(state, group, now_ns)
    else:
        _recover_if_failed(state, group, now_ns)
    if group.phase is GroupPhase.IDLE and not select_policy(state).OWNS_STOPPED_GROUPS:
        _release(state, group, now_ns)


def _recover_if_failed(state: EngineState, group: Group, now_ns: int) -> None:
    if group.lifecycle.needs_recovery and can_start_resources(state, group, now_ns):
        group.lifecycle.begin_recovery(now_ns)


# -- Probing -----------------------------------------------------------------------------------------------------------


def _is_stray_duplicate(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this node has a stray copy of an exclusive group that the cluster runs on another node."""
    if not group.exclusive or not group.lifecycle.is_stray:
        return False
    report = state.reports.of(group).get(state.running_node(group.name, now_ns))
    return report is not None and not report.stray


def _advance_probe(state: EngineState, group: Group, now_ns: int) -> None:
    """Enter PROBING for a stray address, and leave it once every result is in or must not be awaited any longer."""
    lifecycle = group.lifecycle
    if group.stray_address:
        _probe_stray_resources(state, group, now_ns)
    if group.phase is not GroupPhase.PROBING:
        return
    # A lost agent would keep the probe of a group that the cluster has started here from ever finishing.
    lacks_agent = not lifecycle.busy and lifecycle.is_managed and must_leave_for_agent(state, group, now_ns)
    if lacks_agent and not _must_wait_for_maintenance(state, group, now_ns):
        lifecycle.abandon_inconclusive_probes(now_ns, leaving=False)
        lifecycle.finish_probe(now_ns)
        group.log.add("group-stopping", kind="stop", why=SCRIPT_MISSING)
        if not group.exclusive and not group.is_owner:  # no peer waits for the stop of a node that has no claim
            lifecycle.removing_addresses = True
        _stop_unowned(state, group, SCRIPT_MISSING, now_ns)
        return
    if state.membership.leaving or _is_stray_duplicate(state, group, now_ns):
        lifecycle.abandon_inconclusive_probes(now_ns, leaving=state.membership.leaving)
    if lifecycle.fully_probed and not lifecycle.busy:
        _finish_probe(state, group, now_ns)


def _finish_probe(state: EngineState, group: Group, now_ns: int) -> None:
    """End the check of the group's resources: enter FOUND if any is running, and otherwise IDLE.

    Resources that were found running keep running while their ownership is decided, unless they are stray copies or
    the group has already been released. If there are only failed probes, those resources are stopped at once.
    """
    lifecycle = group.lifecycle
    seeks_stray_copies = lifecycle.seeks_stray_copies
    lifecycle.finish_probe(now_ns)
    if not lifecycle.has_instance:
        return
    names = abbreviate_names([record.name for record in lifecycle.records if record.stage is not RecordStage.SUSPECTED])
    # A service that starts at boot must not tie the group to a node that has just been reset for a failure.
    has_failed = group.exclusive and any(
        member.lifecycle.failed_before_restart and member.lifecycle.failed_earlier
        for member in (group, *influence.list_dependents(state, group))
    )
    if not names:
        _stop_unowned(state, group, "probe-failed", now_ns)
    elif seeks_stray_copies or (has_failed and lifecycle.is_stray and not lifecycle.fully_running):
        lifecycle.record_stray_copies(now_ns)
        _stop_unowned(state, group, "stray-copy", now_ns)
    elif group.ownership.released:
        lifecycle.begin_stop(now_ns, AfterStop.YIELD, "abandoned")
    else:
        select_policy(state).on_found_running(state, group, now_ns)
        if lifecycle.expired_ns:
            on_lease_expired(state, group, lifecycle.expired_ns, now_ns)
        else:
            group.log.add("group-found", kind="start", resources=names)


def _probe_stray_resources(state: EngineState, group: Group, now_ns: int) -> None:
    """Probe a group again because its address has appeared here while it was stopped.

    Whoever added the address may have started the services too. Those of an exclusive group are then handled as if
    they had been found at startup. Any other group only loses the address, because its services may run twice.

    With two nodes, the probe waits until the peer is heard and holds the group, because a node without votes could
    otherwise adopt the resources. A group that an operator has stopped need not wait, and no start will take its
    address over, so even its owner removes the address. An LVS director group is never probed for this reason,
    because its real servers have the same addresses by design. Nor is a group whose probes are postponed, because the
    address may still belong to the group that it is taken from.
    """
    if group.definition.is_director or not group.lifecycle.stopped or group.lifecycle.has_unprobed:
        group.stray_address = False
    elif group.phase is GroupPhase.IDLE and not (group.is_owner and state.is_enabled(group.name)):
        is_held_by_others = not group.is_owner and (
            state.uses_majority or ((inputs := decision_inputs(state, group, now_ns)).peer_heard and inputs.peer_holds)
        )
        if is_held_by_others or not state.is_enabled(group.name):
            group.stray_address = False
            if group.exclusive and is_held_by_others:
                group.lifecycle.probe_again(now_ns)
            else:
                group.lifecycle.probe_for_stray_addresses(now_ns)


# -- Stopping and releasing --------------------------------------------------------------------------------------------


def _hand_over(state: EngineState, group: Group, node: str, reason: str, now_ns: int) -> None:
    """Stop the group if it is active, and release it so that `node` can acquire it."""
    if group.phase in STOPPABLE_PHASES:
        if reason in AUTOMATIC_MOVES:
            group.failback.record_move(state.unix_s(now_ns), is_failback=reason == "failback")
        group.log.add("moving", kind="move", to=node, why=reason)
        group.lifecycle.begin_stop(now_ns, AfterStop.RELEASE, reason)
    elif (
        group.phase is GroupPhase.IDLE
        and group.lifecycle.stopped
        and (
            now_ns - group.ownership.passed_on_ns >= PASS_ON_INTERVAL_DEADTIMES * state.lease.deadtime_ns
            # The release tells the peer these reasons, too.
            or reason in (Blocker.CHECK_FAILED, Blocker.LESS_HEALTHY, Blocker.NOT_LEADER)
        )
    ):
        group.ownership.record_pass_on(now_ns)
        if state.constraint_index.has_rivals(group.name) and eligibility.is_eligible(state, group, now_ns):
            group.ownership.declined_start = True
        _release(state, group, now_ns)
        group.log.add("handed-over", kind="move", to=node, why=reason)


def _conclude_move(state: EngineState, group: Group, now_ns: int) -> None:
    """Record that an operator's move has succeeded, or cancel it if the target has become unavailable first.

    A move that stayed pending would stop the group unattended whenever its target recovered.
    """
    pin = state.overrides.get(PinOverride, group.name)
    if pin is None or not state.is_move_pending(group):
        return
    now_s = state.unix_s(now_ns)
    is_target = pin.node == state.node_name
    if pin.temporary and not state.has_same_overrides(now_ns):
        return  # the overrides that an undo restores with this pin may arrive in another heartbeat
    if is_target and group.lifecycle.is_serving and pin.temporary:
        pins.cancel_move(state.overrides, group.name, now_s=now_s, by_node=state.node_name)
        if pin.holds_failback and state.config.has_auto_failback(group.definition):
            group.failback.hold()
    elif is_target and group.lifecycle.is_serving:
        pins.complete_move(state.overrides, pin, now_s)
    elif _has_move_failed(state, group, pin.node, now_ns) or (
        pin.temporary and _stays_with_primary(state, group, now_ns)
    ):
        pins.cancel_move(state.overrides, group.name, now_s=now_s, by_node=state.node_name)
        if is_target and _has_fault(group) and state.pinned_node(group.name) != pin.node:
            group.log.add("pin-removed", "warning", "move")
        else:
            group.log.add("move-canceled", "warning", "move", to=pin.node)


def _has_move_failed(state: EngineState, group: Group, target: str, now_ns: int) -> bool:
    """True if this node is the target and has a fault, or is the owner and finds the target absent or in standby."""
    has_failed_here = target == state.node_name and _has_fault(group) and group.phase is GroupPhase.IDLE
    is_absent = target in state.peers and state.peers[target].state(now_ns) in ABSENT_PEER_BLOCKERS
    return has_failed_here or (group.is_owner and (is_absent or state.is_standby(target)))


def _stays_with_primary(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a colocated group serves here, and the group that it follows runs here too and is not asked to move."""
    primaries = group.definition.runs_with
    is_following = bool(primaries) and group.lifecycle.is_serving
    return is_following and all(
        state.running_node(name, now_ns) == state.node_name and not state.is_move_pending(state.groups[name])
        for name in primaries
    )


def _unpin_from_removed_node(state: EngineState, group: Group, now_ns: int) -> None:
    """Remove a pin whose node is excluded or no longer a member. It would move the group if that node ever joined."""
    node = state.pinned_node(group.name)
    if node not in state.config.nodes or (group.definition.excludes(node) and not state.is_outdated):
        state.withdraw_override(PinOverride, group.name, now_ns)


def _stop_if_removed(state: EngineState, group: Group, now_ns: int) -> None:
    if group.is_removed and group.phase in STOPPABLE_PHASES and not reconcile.is_paused(state, group, now_ns):
        if not group.is_owner:  # a claim that ends later would cancel the stop
            select_policy(state).withdraw_claim(state, group, now_ns)
        reconcile.waive_stops(state, group, now_ns)
        group.lifecycle.begin_stop(now_ns, AfterStop.KEEP, "group-removed")


def _yield_to(state: EngineState, group: Group, node: str, now_ns: int) -> None:
    """Stop whatever runs here, because `node` has the better claim."""
    if group.phase is not GroupPhase.IDLE:
        group.log.add("yielded", "error", "failure", peer=node)
        # A stored vote makes a node that has just started yield before it hears the owner.
        is_against_vote = group.exclusive and group.lifecycle.is_stray and group.election.vote == node
        if is_against_vote or _is_stray_duplicate(state, group, now_ns):
            group.lifecycle.record_stray_copies(now_ns)
        _stop_unowned(state, group, OwnershipLoss.YIELDED, now_ns)


def _stop_if_unwanted(state: EngineState, group: Group, now_ns: int) -> None:
    """Stop resources that were found running, without waiting for ownership, if this node must not run the group."""
    if group.phase is not GroupPhase.FOUND or group.is_owner or group.is_removed:
        return
    if not state.is_wanted(group.name):
        _stop_unowned(state, group, Blocker.STOPPED, now_ns)
    elif state.is_omitted(group.name):
        _stop_unowned(state, group, Blocker.OMITTED, now_ns)
    elif group.definition.excludes(state.node_name):
        _stop_unowned(state, group, Blocker.EXCLUDED, now_ns)
    elif not home.permits(state, group, state.node_name, now_ns):
        _stop_unowned(state, group, Blocker.NOT_HOME, now_ns)
    elif group.exclusive and delayed_takeover.is_waiting(state, group, now_ns):
        _stop_unowned(state, group, Blocker.TAKEOVER_SCHEDULED, now_ns)
    elif group.lifecycle.failed:  # it prevents a claim, and expires only while the group is stopped
        _stop_unowned(state, group, Blocker.FAILED_HERE, now_ns)
    elif reason := health.find_stop_reason(group):
        _stop_unowned(state, group, reason, now_ns)


def _stop_unowned(state: EngineState, group: Group, reason: str, now_ns: int) -> None:
    """Stop the local resources of a group that this node is not entitled to run."""
    if not group.is_owner:
        select_policy(state).withdraw_claim(state, group, now_ns)
    group.lifecycle.disregard_shared_services(now_ns)
    group.lifecycle.begin_stop(now_ns, AfterStop.YIELD, reason)


def _stop_before_primary(state: EngineState, group: Group, now_ns: int) -> None:
    """Stop an ordered dependent. It starts again like any stopped group, wherever its primary runs next."""
    lifecycle = group.lifecycle
    if group.phase is GroupPhase.PROBING and lifecycle.has_run:
        lifecycle.abandon_inconclusive_probes(now_ns, leaving=False)
    elif group.phase is GroupPhase.SUSPENDED:  # its ownership is in doubt, so it cannot be kept
        lifecycle.begin_stop(now_ns, AfterStop.RELEASE, select_policy(state).LEASE_LOSS)
    elif group.phase in ACTIVE_PHASES or (group.phase is GroupPhase.CLAIMING and lifecycle.has_instance):
        reason = dependents.find_stop_reason(state, group)
        group.log.add("group-stopping", kind="stop", why=reason)
        if group.is_owner:
            # An isolated node cannot hand the group over later, so it releases the group now. If the peer was
            # already lost, no other node can take over, and a release would only delay the restart.
            must_release = reason in FINAL_LOSSES and not group.settled
            lifecycle.begin_stop(now_ns, AfterStop.RELEASE if must_release else AfterStop.KEEP, reason)
        else:
            _stop_unowned(state, group, reason, now_ns)


def _share_failed_stop(state: EngineState, group: Group, now_ns: int) -> None:
    """Keep a group with storage blocked for as long as a dependent that it waits for is."""
    blocking = dependents.find_blocking(state, group)
    if blocking is not None and group.phase is not GroupPhase.BLOCKED:
        group.lifecycle.enter_blocked(now_ns, has_run=True)
        group.log.add("blocked-by-dependent", "error", "failure", dependent=blocking.definition.display_name)
    elif blocking is None and group.phase is GroupPhase.BLOCKED and not group.lifecycle.has_failed_stop:
        group.lifecycle.enter_phase(GroupPhase.STOPPING, now_ns)


def _shut_down(state: EngineState, group: Group, now_ns: int) -> None:
    """Stop and release the group, because hbcored is shutting down."""
    if not group.is_owner:
        select_policy(state).withdraw_claim(state, group, now_ns)
    if group.phase in STOPPABLE_PHASES:
        if group.is_owner:
            group.log.add("group-stopping", kind="stop", why=Blocker.LEAVING)
        elif not group.exclusive:  # no peer waits for the stop of a node that has no claim
            group.lifecycle.removing_addresses = True
        group.lifecycle.begin_stop(now_ns, AfterStop.RELEASE, Blocker.LEAVING)
    elif group.phase is GroupPhase.IDLE and group.is_owner:
        _release(state, group, now_ns)


def _abandon_lost_share(state: EngineState, group: Group, now_ns: int) -> None:
    """Leave a network share mounted if its failed stop keeps the group on a node where a check fails.

    The agent hangs without its server, and no node is fenced for a non-exclusive group. The share's users have stopped,
    but their cached writes may still reach the server later, so none of them may be exclusive.
    """
    lifecycle = group.lifecycle
    if group.phase is not GroupPhase.STOPPING or lifecycle.busy or not group.checks.failing:
        return
    is_leaving = lifecycle.after_stop is not AfterStop.KEEP or dependents.must_stop(state, group)
    if not is_leaving or any(user.exclusive for user in (group, *dependents.list_dependents(state, group))):
        return
    for entry in lifecycle.resources:
        device, _, _ = entry.resource.filesystem or ("", "", "")
        if entry.stop_failures and is_network_share(device):
            lifecycle.waive_stop(entry, now_ns)


def _escalate_failed_stop(state: EngineState, group: Group, now_ns: int) -> None:
    """Report an exclusive group as BLOCKED, so that a peer can fence this node, if its stop keeps failing.

    This applies after the grace period, and only if this node has a fence device.
    """
    if group.phase not in (GroupPhase.STOPPING, GroupPhase.RECOVERING, GroupPhase.FOUND):
        return
    needs_fencing = group.exclusive or dependents.holds_exclusive_storage(state, group)
    if needs_fencing and state.node_name in state.config.fenceable_nodes:
        group.lifecycle.block_if_stop_fails_since(now_ns - state.lease.grace_ns, now_ns)


def _update_self_fencing(state: EngineState, group: Group, now_ns: int) -> None:
    is_due = self_fencing.must_self_fence(state, group, now_ns)
    if is_due and not group.needs_reset:
        group.log.add("self-fencing", "error", "fence")
        if group.lifecycle.is_precautionary_stop:
            group.lifecycle.failed = True  # it is stored, so the node knows after the reset that it has tried one
    group.needs_reset = is_due


def _check_stop_duration(state: EngineState, group: Group, now_ns: int) -> None:
    """Warn if the stop took longer than the peer would wait for it after losing contact.

    See docs/design/two-nodes.md#proof.
    """
    took_ns, allowance_ns = now_ns - group.lifecycle.since_ns, state.config.timing.stop_allowance_ns
    group.slow_stop_ns = took_ns if took_ns > allowance_ns and state.config.presumes_stop(group.definition) else 0
    if group.slow_stop_ns:
        group.log.add("stop-slow", "warning", "stop", seconds=f"{took_ns / SECOND:.0f}", node=state.node_name)


def _finish_stop(state: EngineState, group: Group, now_ns: int) -> None:
    """Enter IDLE once every resource has stopped. Only then may another node acquire the group."""
    lifecycle = group.lifecycle
    if group.phase is not GroupPhase.STOPPING or not lifecycle.stopped:
        return
    reason, _ = lifecycle.stop_reason
    _check_stop_duration(state, group, now_ns)
    lifecycle.enter_phase(GroupPhase.IDLE, now_ns)
    group.log.add("group-stopped", kind="stop", why=reason)
    # A planned move is abandoned if its target has been lost meanwhile: the group then restarts here.
    has_successor = bool(state.live_peers(now_ns))
    release_due = lifecycle.after_stop is AfterStop.RELEASE and (
        has_successor or reason in FINAL_LOSSES or state.membership.leaving
    )
    if group.is_owner and (release_due or not select_policy(state).OWNS_STOPPED_GROUPS):
        _release(state, group, now_ns, is_handover=lifecycle.after_stop is not AfterStop.KEEP)


def _release(state: EngineState, group: Group, now_ns: int, *, is_handover: bool = True) -> None:
    assert group.lifecycle.stopped, "a group must be stopped before it is released"
    select_policy(state).release(state, group, now_ns, is_handover=is_handover)
    group.failback.record_release()
    home.revoke_confirmation(state, group)


# -- Hooks -------------------------------------------------------------------------------------------------------------


def queue_hooks(state: EngineState, group: Group) -> None:
    """Queue the hooks for the group's current state on this node, unless that has been done."""
    if group.configured.hooks and state.node_name in group.configured.prefer:
        # With `all_fail: keep`, a failed check only ranks the node last, like a weighted one in keepalived.
        fault = _has_fault(group, counts_checks=group.definition.all_fail is AllFail.STOP)
        group.hooks.follow(group.lifecycle, group.configured.hooks, fault=fault, leaving=state.membership.leaving)


def _has_fault(group: Group, *, counts_checks: bool = True) -> bool | None:
    """True if a fault of this node keeps it from running the group, or None if a first result is still missing.

    These are the causes of the local blockers. The blockers themselves also depend on whether a peer could do better.
    """
    problem = group.environment.problem
    checks = group.checks.health if counts_checks else None
    has_problem = problem and problem != Blocker.HOST_NOT_INSPECTED
    if has_problem or group.lifecycle.failed or group.network_lost_ns or checks is CheckHealth.FAILING:
        return True
    if any(replica.state.disk not in (DiskState.UP_TO_DATE, DiskState.UNKNOWN) for replica in group.replicas):
        return True
    return None if problem or checks is CheckHealth.UNKNOWN else False


# -- Events ------------------------------------------------------------------------------------------------------------


def on_stop_lifted(state: EngineState, group: Group, now_ns: int) -> None:
    """Probe an exclusive group before it starts again. Its services may have been started here by hand meanwhile.

    The heartbeat that acknowledges the command therefore reports an unknown state, for which the start waits.
    That heartbeat is awaited only for START_NOTICE_S by the wall clock, so a slow daemon or clock skew skips the wait.
    """
    if group.exclusive and group.phase is GroupPhase.IDLE and not group.is_owner and not state.is_witness:
        group.lifecycle.probe_for_stray_copies(now_ns)
        group.election.unclaimed_since_ns = 0  # the target's head start begins after the probe


def on_abandoned(state: EngineState, group: Group, epoch: int, now_ns: int) -> None:
    """Stop the remaining resources of a group that pulse released while the daemon was unresponsive."""
    select_policy(state).forfeit(state, group, epoch, now_ns)
    home.revoke_confirmation(state, group)
    if group.phase not in (GroupPhase.PROBING, GroupPhase.IDLE, GroupPhase.MAINTENANCE):
        group.log.add("abandoned", "error", "failure")
        group.lifecycle.begin_stop(now_ns, AfterStop.YIELD, "abandoned")


def on_lease_expired(state: EngineState, group: Group, at_ns: int, now_ns: int, *, refused: bool = False) -> None:
    """Remove the group's addresses at once because pulse could not renew the lease.

    A group that was found running is left alone if the kernel guard works. The guard (nftables rules) already blocks
    its addresses, and unblocks them once ownership is confirmed. See docs/design/two-nodes.md#table, row O6.

    `at_ns` is the time of the expiry. `refused` means that the kernel rejected a renewal as too late.
    """
    lifecycle = group.lifecycle
    if at_ns < lifecycle.opened_ns:
        return  # the expiry refers to an earlier lease
    group.election.forget_majority_before(at_ns)
    if group.phase in (GroupPhase.PROBING, GroupPhase.FOUND):
        group.ownership.revoke_inheritance()
    code = "lease-expired-stall" if refused else "lapsed"
    if group.phase is GroupPhase.PROBING:
        lifecycle.expired_ns = at_ns  # handled once the probe has finished
    elif group.phase is GroupPhase.FOUND and group.gated and not state.pulse.guard_error:
        lifecycle.expired_ns = 0
        group.log.add("found-shut", "warning", "failure")
    elif group.phase in ACTIVE_PHASES:
        if not group.is_owner:
            group.ownership.confirm(group.ownership.epoch, "found")  # so that the stop ends in a normal release
        lifecycle.expired_ns = now_ns
        group.log.add(code, "error", "failure")
        lifecycle.begin_stop(now_ns, AfterStop.SUSPEND, OwnershipLoss.LEASE_EXPIRED)
    elif group.phase in (GroupPhase.STOPPING, GroupPhase.BLOCKED) and not lifecycle.removing_addresses:
        lifecycle.remove_addresses_now(OwnershipLoss.LEASE_EXPIRED)
        group.log.add(code, "error", "failure")


def on_address_used_by_peer(state: EngineState, group: Group, now_ns: int) -> None:
    """Stop a group, or record a conflict, because the peer's host uses its address outside the cluster's control.

    For an LVS director, only a conflict is recorded: its real servers have the address too, and the peer may be a
    misconfigured one. The same applies to a started exclusive group while the peer is in contact: the peer stops what
    it finds running (`_probe_stray_resources`), which is far cheaper than moving a database.

    A second such stop in a row suspends failback to this node. Something on the peer, such as keepalived, keeps
    restoring the address, and each attempt has two owners until the next probe. A single one may only mean that the
    peer took over while pulse was stalled here.
    """
    probe = group.address_probe
    peer_cleans_up = group.exclusive and group.lifecycle.has_started and state.peer.is_in_contact(now_ns)
    if group.definition.is_director or peer_cleans_up:
        group.record_conflict(now_ns, probe.peer_macs[0])
    elif group.phase in (GroupPhase.STARTING, GroupPhase.RUNNING, GroupPhase.RECOVERING):
        group.log.add("peer-answers", "error", "failure", peer=state.peer.name, ip=abbreviate_names(probe.ips))
        group.lifecycle.suspend_failback_if_repeated(OwnershipLoss.PEER_ANSWERS, now_ns)
        group.lifecycle.begin_stop(now_ns, AfterStop.RELEASE, OwnershipLoss.PEER_ANSWERS)
