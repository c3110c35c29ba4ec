"""Plan `hbctl maintenance on` and `off` for the cluster, a node or a group.

Every scope comes down to a set of groups, which `hbcore.engine.policy.maintenance` freezes. A node in maintenance also
receives no groups. The scope of an undo consists of the groups and nodes in its record. The maintenance of an
ordered dependent includes its primary, which could neither stop nor recover without stopping it.
"""

from __future__ import annotations

from collections.abc import Container

from hbcore.engine.groups.group import Group
from hbcore.engine.membership import quorum
from hbcore.engine.policy import dependents, exclusion, forced_quorum, home, maintenance
from hbcore.engine.state import EngineState
from hbcore.model.commands import (
    MAINTENANCE_VERBS,
    Command,
    CommandPlan,
    CommandRefusedError,
    CommandVerb,
    MessageArgs,
    PlanStep,
)
from hbcore.model.heartbeat import GroupRunState
from hbcore.model.override import MaintenanceOverride, NodeMaintenanceOverride, Override, Tombstone
from hbcore.model.undo import SettingKind

SETTLED_STATES = (GroupRunState.STOPPED, GroupRunState.FAILED, GroupRunState.STARTED)


def plan_on(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan freezing the groups in the command's scope."""
    _check_scope(state, command)
    _check_cluster(state, now_ns)
    steps, overrides, awaited = [], list[Override](), set[str]()
    for group in dependents.include_related(state, _select_groups(state, command)):
        current, owner = state.maintenance_of(group.name), _find_owner(state, group, now_ns)
        states = state.reports.live_run_states(group, now_ns)
        if (current is not None and not current.ending) or (
            command.node and command.node != owner and states.get(command.node, SETTLED_STATES[0]) in SETTLED_STATES
        ):
            continue
        for node, run_state in states.items() if current is None else ():
            if run_state not in SETTLED_STATES:
                raise CommandRefusedError(
                    "group-in-transition", group=group.name, node=node, state=run_state.name.lower()
                )
        steps.append(PlanStep("keep", group.name, owner, code="plan-maintenance-on"))
        overrides.append(MaintenanceOverride(group.name, owner))
        awaited.update(set(maintenance.find_unfrozen_peers(state, group, now_ns)) - state.live_peers(now_ns))
    frozen = {step.subject for step in steps}
    warnings: list[tuple[str, MessageArgs]] = [("maintenance-no-failover", ())] if frozen else []
    if awaited := awaited.intersection(state.config.resource_nodes):
        warnings.append(("maintenance-waits", (("nodes", ", ".join(sorted(awaited))),)))
    others = [
        group.definition.display_name
        for name, group in state.groups.items()
        if group.exclusive and name not in frozen and state.maintenance_of(name) is None
    ]
    if frozen and others and (state.config.fenceable_nodes or state.config.watchdog):
        warnings.append(("maintenance-may-fence", (("groups", ", ".join(others)),)))
    for node in _select_nodes(state, command):
        if not state.is_in_maintenance(node):
            steps.append(PlanStep("mode", node, node, code="mode-maintenance", args=(("node", node),)))
            overrides.append(NodeMaintenanceOverride(node))
    if not overrides:
        raise CommandRefusedError("already-in-maintenance")
    return CommandPlan(command, tuple(steps), tuple(warnings), overrides=tuple(overrides))


def plan_off(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan ending the maintenance of the groups and nodes in the command's scope."""
    _check_scope(state, command)
    steps, overrides = [], list[Override]()
    warnings: list[tuple[str, MessageArgs]] = []
    ending = _select_ending(state, command)
    for name, current in ending.items():
        group = state.groups[name]
        if dependent := _find_frozen_dependent(state, group, ending):
            raise CommandRefusedError("maintenance-of-dependent", group=name, dependent=dependent)
        if state.is_in_maintenance(current.owner) and current.owner not in _select_nodes(state, command):
            raise CommandRefusedError("maintenance-of-node", group=group.name, node=current.owner)
        code, nodes = maintenance.find_exit_obstacle(state, group, now_ns)
        if code in (maintenance.DUPLICATE, maintenance.UNACCOUNTED, maintenance.PARTLY_MOVED):
            warnings.append((code, (("group", group.name), ("nodes", ", ".join(nodes)))))
        owner = _find_owner(state, group, now_ns)
        steps.append(PlanStep("override", group.name, owner, code="plan-maintenance-off"))
        is_adoptable = not code and bool(maintenance.find_instances(state, group, now_ns))
        if is_adoptable and not home.permits(state, group, owner, now_ns):
            steps.append(PlanStep("override", group.name, owner, code="plan-new-home", args=(("node", owner),)))
        overrides.append(MaintenanceOverride(group.name, current.owner, ending=True))
    for name in _select_unknown_groups(state, command):
        if unknown := state.maintenance_of(name):
            # Only a node that has the group completes the exit, so without such a server the override is removed here.
            code, _ = maintenance.find_unknown_group_obstacle(state, name, now_ns)
            end = MaintenanceOverride(name, unknown.owner, ending=True)
            steps.append(PlanStep("override", name, unknown.owner, code="plan-maintenance-off-unknown"))
            overrides.append(end if code else Tombstone.of(MaintenanceOverride, name))
    for node in _select_nodes(state, command):
        if state.is_in_maintenance(node):
            steps.append(PlanStep("mode", node, node, code="mode-online", args=(("node", node),)))
            overrides.append(Tombstone.of(NodeMaintenanceOverride, node))
    if not overrides:
        raise CommandRefusedError("not-in-maintenance")
    return CommandPlan(command, tuple(steps), tuple(warnings), overrides=tuple(overrides))


def require_no_conflict(state: EngineState, command: Command, now_ns: int) -> None:
    """Raise CommandRefusedError for any other command for a group in maintenance.

    A failed stop may be cleared, because it keeps the maintenance from beginning or ending.
    """
    group = state.groups.get(command.group)
    if group is None or state.maintenance_of(group.name) is None or command.verb in MAINTENANCE_VERBS:
        return
    blocked = state.reports.live_run_states(group, now_ns).keys() & state.reports.blocked_nodes(group)
    if not blocked or command.verb is not CommandVerb.CLEANUP:
        raise CommandRefusedError("group-in-maintenance", group=group.name)


def _check_scope(state: EngineState, command: Command) -> None:
    if command.node and command.group:
        raise CommandRefusedError("maintenance-one-scope")
    if command.group and command.group not in state.groups:
        raise CommandRefusedError("no-such-group", group=command.group, known=", ".join(state.groups))


def _check_cluster(state: EngineState, now_ns: int) -> None:
    if forced_quorum.find_forced_node(state, now_ns) or not quorum.can_accept_commands(state, now_ns):
        raise CommandRefusedError("maintenance-no-majority")
    for node in state.config.nodes:
        if state.is_being_fenced(node):
            raise CommandRefusedError("fence-in-progress", node=node)


def _select_groups(state: EngineState, command: Command) -> list[Group]:
    if command.verb is CommandVerb.UNDO:
        return [state.groups[name] for name in _list_restored(command, SettingKind.GROUP_MAINTENANCE)]
    return [group for name, group in state.groups.items() if command.group in ("", name)]


def _select_ending(state: EngineState, command: Command) -> dict[str, MaintenanceOverride]:
    """Return the overrides that the command ends, by group. A related group stays frozen only for its node."""
    ending = {}
    for group in _select_groups(state, command):
        current = state.maintenance_of(group.name)
        if current is not None and command.node in ("", current.owner):
            ending[group.name] = current
    if command.group not in ending:
        return ending
    for related in dependents.include_related(state, [state.groups[command.group]]):
        current = state.maintenance_of(related.name)
        if current is not None and not state.is_in_maintenance(current.owner):
            ending[related.name] = current
    return ending


def _find_frozen_dependent(state: EngineState, group: Group, ending: Container[str]) -> str:
    """Return the display name of an ordered dependent that stays in maintenance; "" if there is none."""
    for other in dependents.list_dependents(state, group):
        current = state.maintenance_of(other.name)
        if current is not None and not current.ending and other.name not in ending:
            return other.definition.display_name
    return ""


def _select_unknown_groups(state: EngineState, command: Command) -> list[str]:
    """Return the groups that have a maintenance override but are unknown here, if the command is for the whole cluster.

    A node that has missed the removal of a group can still put it in maintenance.
    """
    if command.verb is CommandVerb.UNDO or command.node or command.group:
        return []
    frozen = (override for override in state.overrides.all() if isinstance(override, MaintenanceOverride))
    return [override.subject for override in frozen if override.subject not in state.groups]


def _select_nodes(state: EngineState, command: Command) -> list[str]:
    """Return the nodes whose own maintenance the command begins or ends."""
    if command.verb is CommandVerb.UNDO:
        return _list_restored(command, SettingKind.NODE_MAINTENANCE)
    if command.node:
        return [command.node]
    return list(state.config.nodes) if command.verb is CommandVerb.MAINTENANCE_OFF and not command.group else []


def _list_restored(command: Command, kind: SettingKind) -> list[str]:
    return [change.subject for change in command.restore if change.kind is kind]


def _find_owner(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the node that runs the group, or the lost node that last did; "" if there is none."""
    if instances := maintenance.find_instances(state, group, now_ns):
        return instances[0]
    if current := state.maintenance_of(group.name):
        return current.owner
    return next(iter(exclusion.active_nodes(state, group, now_ns)), "")
