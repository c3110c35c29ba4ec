"""Verify that an executed operator command has taken effect.

Every command that changes state has an entry in `POSTCONDITIONS`. It succeeds once all of its checks pass at the same
time, and fails as soon as one of them can no longer pass. Until then it is pending: neither a timeout nor a silent node
counts as success. docs/reference/hbctl.md lists the postconditions for operators.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from msgspec import Struct, field

from hbcore.engine.groups.blockers import REPLICA_BLOCKERS, STRANDED_BLOCKERS
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership import off, quorum
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.membership.reports import REACHABLE_STATES
from hbcore.engine.operator import pins, undo
from hbcore.engine.policy import eligibility, exclusion, health, home, maintenance
from hbcore.engine.policy.target_placement import find_target
from hbcore.engine.policy.two_node_table import VipStatus
from hbcore.engine.state import ACTIVE_STATES, STOPPED_STATES, EngineState
from hbcore.model.commands import Command, CommandPlan, CommandVerb, MessageArgs
from hbcore.model.heartbeat import GroupRunState
from hbcore.model.override import (
    MaintenanceOverride,
    NodeMaintenanceOverride,
    PinOverride,
    RestartOverride,
    RestartStage,
    StandbyOverride,
    StopOverride,
)
from hbcore.model.undo import SettingKind

# A removed group is forgotten once it has stopped, which is a success for these commands.
VERBS_THAT_END_A_REMOVAL = (CommandVerb.STOP, CommandVerb.CLEANUP, CommandVerb.MAINTENANCE_OFF)
# These conditions are met even after a command has failed, so they are no part of the failure.
STILL_PROCEEDING = ("not-started-on-node", "command-not-saved", "command-not-received")


class Unmet(Struct, frozen=True):
    """A condition that does not hold, as a message code with its arguments.

    If `final` is set, waiting will not help, so the command has failed.
    """

    code: str
    args: MessageArgs
    final: bool = False


class PendingCommand(Struct):
    """The progress of an executed command. The record is kept after completion for clients to query.

    Attributes:
        started_ns: When the command was executed.
        plan: The plan that was executed.
        persist_seq: The state write that contains the command; 0 if it changed nothing that is stored.
        pin_versions: The version of each pin that the command has set, by group.
        node_off: The target of a fence command was confirmed off. It may have rebooted since.
        done_ns: When the postcondition was met; 0 until then.
        failed_ns: When the postcondition turned out to be unreachable; 0 otherwise.
        unmet: The conditions that do not hold.
    """

    started_ns: int
    plan: CommandPlan
    persist_seq: int = 0
    pin_versions: dict[str, int] = field(default_factory=dict)
    node_off: bool = False
    done_ns: int = 0
    failed_ns: int = 0
    unmet: list[Unmet] = field(default_factory=list)

    @property
    def finished_ns(self) -> int:
        """When the command succeeded or failed; 0 while it is pending."""
        return self.done_ns or self.failed_ns


Check = Callable[[EngineState, PendingCommand, int], Iterator[Unmet]]


def track_command(state: EngineState, plan: CommandPlan, persist_seq: int, now_ns: int) -> PendingCommand:
    """Return the record for a command whose overrides are in force on this node."""
    pinned = plan.list_subjects(PinOverride)
    pinned += [change.subject for change in plan.returns]
    versions = {
        name: pin.version for name in pinned if (pin := state.overrides.get_entry(PinOverride, name)) is not None
    }
    return PendingCommand(now_ns, plan, persist_seq, versions)


def update_pending_commands(state: EngineState, commands: Iterable[PendingCommand], now_ns: int) -> None:
    """Evaluate the postcondition of each unfinished command. Call this at the end of every step."""
    for pending in commands:
        if pending.finished_ns:
            continue
        pending.unmet = list(dict.fromkeys(_find_unmet(state, pending, now_ns)))
        if not pending.unmet:
            pending.done_ns = now_ns
        elif any(unmet.final for unmet in pending.unmet):
            pending.failed_ns = now_ns
            pending.unmet = [unmet for unmet in pending.unmet if unmet.code not in STILL_PROCEEDING]


def _find_unmet(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    plan = pending.plan
    if plan.fenced_home:  # `deferred_commands` fails this record, or replaces it
        yield _unmet("fence-pending", node=plan.fenced_home)
        return
    names = {name for name, _ in plan.expected}
    names.update(plan.list_subjects(MaintenanceOverride))
    if plan.command.verb is CommandVerb.UNDO:
        names.update(change.subject for change in plan.command.restore if change.kind not in undo.NODE_KINDS)
    if plan.command.group:
        names.add(plan.command.group)
    removed = names - state.groups.keys()
    if removed and plan.command.verb is not CommandVerb.MAINTENANCE_OFF:  # its checks cover removed groups
        if plan.command.verb not in VERBS_THAT_END_A_REMOVAL:
            yield _unmet("command-superseded", final=True, subject=min(removed))
        return
    for check in (*COMMON_CHECKS, *POSTCONDITIONS[plan.command.verb]):
        yield from check(state, pending, now_ns)


def _unmet(code: str, *, final: bool = False, **args: str) -> Unmet:
    return Unmet(code, tuple(args.items()), final)


# -- Checks of every command -------------------------------------------------------------------------------------------


def _check_saved(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that the state changes made by the command have been written to this node's disk."""
    if state.durable_seq < pending.persist_seq:
        failed = state.failed_seq >= pending.persist_seq
        yield _unmet("command-save-failed" if failed else "command-not-saved", final=failed, node=state.node_name)


def _check_replicated(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that the command's overrides are in force on every live node, and that those nodes have quorum."""
    plan = pending.plan
    if not plan.overrides and not plan.returns:
        return
    returning = {change.subject for change in plan.returns}
    for planned in plan.overrides:
        kind, subject = planned.kind, planned.subject
        # The engine itself replaces the other kinds once they have served their purpose.
        current = state.overrides.get_entry(kind, subject)
        if kind not in (StandbyOverride, StopOverride, PinOverride, NodeMaintenanceOverride) or current is None:
            continue
        # The target cancels a move when the group fails there, which `_check_planned_locations` reports.
        is_canceled_by_target = isinstance(planned, PinOverride) and current.by_node == planned.node
        if is_canceled_by_target or (kind is PinOverride and subject in returning):
            continue
        if current.content != planned.content or (kind is PinOverride and _is_move_canceled(state, pending, subject)):
            yield _unmet("command-superseded", final=True, subject=subject)
    for name in sorted(state.live_peers(now_ns)):
        if not _has_overrides(state, state.peers[name]):
            yield _unmet("command-not-received", node=name)
    # Nodes are confirmed off without quorum in order to force it.
    if plan.command.verb is not CommandVerb.FENCE and not quorum.can_accept_commands(state, now_ns):
        yield _unmet("command-no-majority", node=state.node_name)


def _is_move_canceled(state: EngineState, pending: PendingCommand, group: str) -> bool:
    """True if a node has replaced the command's pin, possibly with an earlier one that names the same target."""
    pin = state.overrides.get_entry(PinOverride, group)
    if pin is None or group not in pending.pin_versions:
        return False
    return pin.version > pending.pin_versions[group] and pin.by_node in state.config.nodes


def _has_overrides(state: EngineState, peer: PeerView) -> bool:
    return peer.report.overrides_digest == state.overrides.digest()


# -- Checks of groups --------------------------------------------------------------------------------------------------


def _check_planned_locations(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that each group that the plan starts or moves has started on the planned node."""
    return _check_locations(state, pending, pending.plan.expected, now_ns)


def _check_other_locations(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Like `_check_planned_locations`, for the groups that stop, start or move with the command's own group."""
    others = [(name, node) for name, node in pending.plan.expected if name != pending.plan.command.group]
    return _check_locations(state, pending, others, now_ns)


def _check_locations(
    state: EngineState, pending: PendingCommand, expected: Iterable[tuple[str, str]], now_ns: int
) -> Iterator[Unmet]:
    for name, node in expected:
        group = state.groups[name]
        if not node:
            yield from _find_unstopped(state, group, now_ns)
        elif not is_started_on(state, group, node, now_ns):
            states = _current_states(state, group, now_ns)
            yield from _find_failed_stops(state, group, states)
            if states.get(node) is GroupRunState.FAILED:
                yield _unmet("start-failed-on-node", final=True, group=name, node=node)
            elif (
                group.replicas and (blocker := eligibility.find_blocker(state, node, group, now_ns)) in REPLICA_BLOCKERS
            ):
                yield _explain_replica_blocker(group, blocker, node)
            elif _is_passed_over(state, group, node, now_ns):
                yield _unmet("check-failed-on-node", final=True, group=name, node=node)
            elif states.get(node) is GroupRunState.STOPPED and _is_move_canceled(state, pending, name):
                yield _explain_canceled_move(state, group, node)
            else:
                yield _unmet("not-started-on-node", group=name, node=node, state=group.lifecycle.run_state.name.lower())


def _explain_canceled_move(state: EngineState, group: Group, target: str) -> Unmet:
    if health.node_health(state, group, target).has_failed:
        return _unmet("check-failed-on-node", final=True, group=group.name, node=target)
    return _unmet("command-superseded", final=True, subject=group.name)


def _explain_replica_blocker(group: Group, blocker: str, node: str) -> Unmet:
    """Return the failure for a replica on `node` that must not be promoted."""
    partner = next(other for other in group.definition.prefer if other != node)
    return _unmet(f"why-{blocker}", final=True, group=group.name, peer=node, replica_node=node, partner_node=partner)


def _check_replica_eligible(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that a group that should run is not kept down by DRBD, which no start or cleanup overrides."""
    group = state.groups[pending.plan.command.group]
    if (obstacle := eligibility.find_replica_obstacle(state, group, now_ns)) is None:
        return
    if GroupRunState.UNKNOWN in _current_states(state, group, now_ns).values():  # a peer may yet become ready
        yield _unmet("not-started-yet", group=group.name)
    else:
        yield _explain_replica_blocker(group, *obstacle)


def _is_passed_over(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if a check fails on `node`, so that the group stays stopped or on another node."""
    if not health.node_health(state, group, node).has_failed:
        return False
    running = state.running_node(group.name, now_ns)
    return bool(
        health.find_blocker(state, group, node, now_ns) or (running not in ("", node) and not state.is_standby(running))
    )


def _check_group_runs(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that the group has started on any node, since the command does not name one."""
    group = state.groups[pending.plan.command.group]
    if _is_started(state, group, now_ns):
        return
    states = _current_states(state, group, now_ns)
    yield from _find_failed_stops(state, group, states)
    candidates = [
        node
        for node in group.definition.prefer
        if (node == state.node_name or node in state.live_peers(now_ns)) and not state.is_standby(node)
    ]
    candidates = [node for node in candidates if home.permits(state, group, node, now_ns)]
    if (blocker := home.find_blocker(state, group, state.node_name, now_ns)) in STRANDED_BLOCKERS:
        yield _unmet(f"why-{blocker}", final=True, group=group.name, home=home.find_home(state, group, now_ns))
    elif home.is_bound(state, group) and state.is_standby(home_node := home.find_home(state, group, now_ns)):
        yield _unmet("why-target-standby", final=True, node=home_node)
    elif candidates and all(states.get(node) is GroupRunState.FAILED for node in candidates):
        yield from (_unmet("start-failed-on-node", final=True, group=group.name, node=node) for node in candidates)
    elif health.is_barred_everywhere(state, group, now_ns):
        yield _unmet("start-no-healthy-node", final=True, group=group.name)
    elif prerequisite := _find_stopped_prerequisite(state, group, now_ns):
        yield _unmet("start-awaits-group", final=True, group=group.name, subject=prerequisite)
    else:
        yield _unmet("not-started-yet", group=group.name)


def _find_stopped_prerequisite(state: EngineState, group: Group, now_ns: int) -> str:
    """Return a group that an operator has stopped, and without which `group` has no target; "" if there is none."""
    if find_target(state, group, now_ns):
        return ""
    needed = [group.name]
    for name in needed:  # the list grows
        if not state.is_enabled(name):
            return name if name != group.name else ""
        definition = state.groups[name].configured
        if not state.running_node(name, now_ns):
            needed += [other for other in (*definition.starts_after, *definition.runs_with) if other not in needed]
    return ""


def _check_group_stopped(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that the group is known to be stopped on every node."""
    return _find_unstopped(state, state.groups[pending.plan.command.group], now_ns)


def _find_unstopped(state: EngineState, group: Group, now_ns: int) -> Iterator[Unmet]:
    states = _states_after_stop(state, group, now_ns)
    yield from _find_failed_stops(state, group, states)
    if any(run_state not in STOPPED_STATES for run_state in states.values()):
        yield _unmet("not-stopped-yet", group=group.name)
    for name, peer in state.peers.items():
        if peer.state(now_ns) not in REACHABLE_STATES and _may_run_on_absent_node(state, group, peer, now_ns):
            yield _unmet("stop-unconfirmed", group=group.name, node=name)


def _check_group_recovered(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that a group whose failed stop was cleared has reached a stable state on every live node.

    Clearing triggers a new probe and possibly another stop. Both must have ended without a new failure.
    """
    group = state.groups[pending.plan.command.group]
    states = _states_after_stop(state, group, now_ns)
    yield from _find_failed_stops(state, group, states)
    stable_states = (*STOPPED_STATES, GroupRunState.STARTED) if state.is_enabled(group.name) else STOPPED_STATES
    for node, run_state in states.items():
        if run_state not in stable_states:
            yield _unmet("group-in-transition", group=group.name, node=node, state=run_state.name.lower())


def _check_group_restarted(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that the group's owner has answered that it carried out this very request."""
    (request,) = (override for override in pending.plan.overrides if isinstance(override, RestartOverride))
    name = request.subject
    node = dict(pending.plan.expected)[name]
    current = state.overrides.get(RestartOverride, name)
    if current is not None and current.request_id != request.request_id:
        yield _unmet("command-superseded", final=True, subject=name)
    elif current is None or current.stage is not RestartStage.DONE:
        failed = current is None or current.stage is RestartStage.FAILED  # an expired request is removed
        yield _unmet("restart-not-completed" if failed else "not-restarted-yet", final=failed, group=name, node=node)


def _maintained_groups(state: EngineState, pending: PendingCommand) -> list[Group]:
    return [state.groups[name] for name in pending.plan.list_subjects(MaintenanceOverride) if name in state.groups]


def _check_frozen(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that each group is frozen on every node that could run it."""
    for group in _maintained_groups(state, pending):
        override = state.maintenance_of(group.name)
        if override is None or override.ending:
            yield _unmet("command-superseded", final=True, subject=group.name)
        elif nodes := maintenance.find_unfrozen_nodes(state, group, now_ns):
            yield _unmet("maintenance-pending", group=group.name, nodes=", ".join(nodes))


def _check_thawed(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that each group has left maintenance, and runs unless an operator has stopped it."""
    for group in _maintained_groups(state, pending):
        override = state.maintenance_of(group.name)
        if override is None:
            if state.is_enabled(group.name) and not _is_started(state, group, now_ns):
                yield _unmet("not-started-yet", group=group.name)
        elif not override.ending:
            yield _unmet("command-superseded", final=True, subject=group.name)
        else:
            code, nodes = maintenance.find_exit_obstacle(state, group, now_ns)
            # Until every live node has probed, a report of a running instance may be outdated.
            states = _current_states(state, group, now_ns)
            is_probed = GroupRunState.UNKNOWN not in states.values()
            final = is_probed and group.frozen and code in (maintenance.DUPLICATE, maintenance.PARTLY_MOVED)
            yield _unmet(code or "maintenance-adopting", final=final, group=group.name, nodes=", ".join(nodes))


def _check_unknown_groups_thawed(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that the maintenance has also ended for the groups that this node lacks."""
    for name in pending.plan.list_subjects(MaintenanceOverride):
        if name not in state.groups and state.maintenance_of(name) is not None:
            code, nodes = maintenance.find_unknown_group_obstacle(state, name, now_ns)
            if code:
                yield _unmet(code, group=name, nodes=", ".join(nodes))


def _is_started(state: EngineState, group: Group, now_ns: int) -> bool:
    return any(is_started_on(state, group, node, now_ns) for node in group.definition.prefer)


def is_started_on(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if the group is fully started on `node`.

    If `node` is a peer, it must be reachable, and the group must be idle on this node.
    """
    if node == state.node_name:
        return group.lifecycle.is_serving
    return group.phase is GroupPhase.IDLE and state.running_node(group.name, now_ns) == node


def _may_run_on_absent_node(state: EngineState, group: Group, peer: PeerView, now_ns: int) -> bool:
    if state.uses_majority:  # a non-exclusive group ends with its lease, which needs the votes of this majority
        return peer.name in exclusion.nodes_not_stopped(state, group, now_ns)
    if off.permits(state, peer, Purpose.STOP_WAITING, now_ns):
        return False
    probe = group.address_probe
    if probe.peer_host_answered:  # the peer is up but misses the command, so it takes over what stops here
        return True
    return not group.is_owner and (group.exclusive or probe.address_status(now_ns) is not VipStatus.FREE)


def _current_states(state: EngineState, group: Group, now_ns: int) -> dict[str, GroupRunState]:
    """Return the group's state on this node and on each live peer.

    A report that may predate the command counts as unknown, so that an earlier failure is not blamed on the command.
    """
    live_peers = state.live_peers(now_ns)
    return {state.node_name: group.lifecycle.run_state} | {
        name: report.state if _has_overrides(state, state.peers[name]) else GroupRunState.UNKNOWN
        for name, report in state.reports.of(group).items()
        if name in live_peers
    }


def _states_after_stop(state: EngineState, group: Group, now_ns: int) -> dict[str, GroupRunState]:
    """Like `_current_states`, for a command that needs the group to be stopped.

    A node whose probe and stop have both failed reports UNKNOWN. Waiting does not change that, so it counts as BLOCKED.
    """
    is_blocked = {state.node_name: group.phase is GroupPhase.BLOCKED} | {
        name: report.unresolved and _has_overrides(state, state.peers[name])
        for name, report in state.reports.of(group).items()
    }
    return {
        node: GroupRunState.BLOCKED if is_blocked[node] else run_state
        for node, run_state in _current_states(state, group, now_ns).items()
    }


def _find_failed_stops(state: EngineState, group: Group, states: dict[str, GroupRunState]) -> Iterator[Unmet]:
    """Yield a condition for each node on which the stop failed. It is final unless the node may yet be fenced."""
    for node, run_state in states.items():
        if run_state is GroupRunState.BLOCKED:
            may_be_fenced = node in state.config.fenceable_nodes and group.exclusive and state.is_enabled(group.name)
            yield _unmet("stop-failed-on-node", final=not may_be_fenced, group=group.name, node=node)


# -- Checks of nodes ---------------------------------------------------------------------------------------------------


def _check_node_evacuated(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that the node in standby runs no group, including groups that the plan did not move.

    After a reload, the node probes its groups again. Until it has, they may be running although it does not hold them.
    """
    command = pending.plan.command
    if command.scope == "all":
        yield from _find_remaining_groups(state, command.node or state.node_name, now_ns)


def _find_remaining_groups(state: EngineState, node: str, now_ns: int) -> Iterator[Unmet]:
    has_received = node == state.node_name or _has_overrides(state, state.peers[node])  # else reported separately
    for group in state.groups.values():
        run_state = _states_after_stop(state, group, now_ns).get(node, GroupRunState.STOPPED)
        yield from _find_failed_stops(state, group, {node: run_state})
        if run_state in ACTIVE_STATES:
            yield _unmet("group-still-active", group=group.name, node=node)
        elif run_state is GroupRunState.UNKNOWN and has_received:
            yield _unmet("group-still-probing", group=group.name, node=node)


def _check_node_off(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that the node is silent, and that its fence device or the operator has confirmed that it is off."""
    if pending.node_off:
        return
    command = pending.plan.command
    peer = state.peers[command.node]
    attempt = peer.fence_attempt
    is_locked_out = command.device and attempt.is_lockout and off.find_confirmation(state, peer) is not None
    if command.device and (attempt.requested or attempt.started_ns or attempt.confirmed_off_ns):
        yield _unmet("fence-pending", node=peer.name)
    elif command.device and attempt.error:
        yield _unmet("fence-device-failed", final=True, node=peer.name, error=attempt.error)
    elif _has_rebooted(state, command) or is_locked_out or off.permits(state, peer, Purpose.ASSUME_POWERED_OFF, now_ns):
        pending.node_off = True
    else:
        yield _unmet("fence-disproved", final=True, node=peer.name)


def _has_rebooted(state: EngineState, command: Command) -> bool:
    """True if the node that the command fences with its device has rebooted, possibly within the deadtime."""
    peer = state.peers[command.node]
    return command.device and 0 < peer.fence_attempt.incarnation < peer.incarnation


def _check_fenced_locations(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Like `_check_planned_locations`, but accept a start on any node once the fenced node has rebooted.

    That node may start its groups again before the takeover, in which case their rivals do not move either.
    """
    has_rebooted = _has_rebooted(state, pending.plan.command)
    expected = [
        (name, target)
        for name, target in pending.plan.expected
        if not (has_rebooted and _is_started(state, state.groups[name], now_ns))
    ]
    return _check_locations(state, pending, expected, now_ns)


def _check_quorum(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that this node has quorum, forced or real."""
    if not quorum.can_accept_commands(state, now_ns):
        yield _unmet("command-no-majority", final=True, node=state.node_name)


def _check_restored(state: EngineState, pending: PendingCommand, now_ns: int) -> Iterator[Unmet]:
    """Check that each setting that an undo restores has its effect, and that no temporary pin is left."""
    changes = pending.plan.command.restore
    for change in changes:
        if change.kind is SettingKind.STOPPED and change.before.value:
            yield from _find_unstopped(state, state.groups[change.subject], now_ns)
        elif change.kind is SettingKind.STANDBY and change.before.value:
            yield from _find_remaining_groups(state, change.subject, now_ns)
    begins_maintenance = any(change.kind in undo.MAINTENANCE_KINDS and change.before.value for change in changes)
    yield from (_check_frozen if begins_maintenance else _check_thawed)(state, pending, now_ns)
    for change in pending.plan.returns:
        if pins.is_returning(state.overrides, change.subject):
            yield _unmet("undo-incomplete", subject=change.subject)


COMMON_CHECKS: tuple[Check, ...] = (_check_saved, _check_replicated)
POSTCONDITIONS: dict[CommandVerb, tuple[Check, ...]] = {
    CommandVerb.STANDBY: (_check_planned_locations, _check_node_evacuated),
    CommandVerb.ONLINE: (_check_planned_locations,),
    CommandVerb.TAKEOVER: (_check_planned_locations,),
    CommandVerb.MOVE: (_check_planned_locations,),
    CommandVerb.START: (_check_replica_eligible, _check_group_runs, _check_other_locations),
    CommandVerb.STOP: (_check_group_stopped, _check_other_locations),
    CommandVerb.RESTART: (_check_group_restarted, _check_planned_locations),
    CommandVerb.UNPIN: (_check_planned_locations,),
    CommandVerb.CLEANUP: (_check_replica_eligible, _check_planned_locations, _check_group_recovered),
    CommandVerb.FENCE: (_check_node_off, _check_fenced_locations),
    CommandVerb.FORCE_QUORUM: (_check_quorum, _check_planned_locations),
    CommandVerb.DRBD_PROMOTE: (_check_planned_locations,),
    CommandVerb.MAINTENANCE_ON: (_check_frozen,),
    CommandVerb.MAINTENANCE_OFF: (_check_thawed, _check_unknown_groups_thawed),
    CommandVerb.UNDO: (_check_planned_locations, _check_restored),
}
