"""Bring the groups on this node into line with the committed configuration (docs/design/configuration.md#reconciling).

`configure_groups` notes the new definitions, and applies whatever needs no operation. `advance` then takes each changed
group through these steps:

    stop the obsolete resources -> switch the definition -> probe the new resources -> start what is missing

Nothing here orders the steps of different nodes. The rules for commits ensure that no resource moves while it runs.
"""

from __future__ import annotations

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import ACTIVE_PHASES, AfterStop, GroupPhase
from hbcore.engine.policy import dependents, eligibility, exclusion, replication
from hbcore.engine.policy.constraints import ConstraintIndex
from hbcore.engine.policy.interface import OwnershipPolicy
from hbcore.engine.state import ACTIVE_STATES, EngineState
from hbcore.model.config import GroupDef, Resource
from hbcore.model.effects import RecordStage
from hbcore.model.group_change import causes_restart, list_resource_keys, list_stops, subtract
from hbcore.model.heartbeat import NOT_APPLIED, GroupRunState
from hbcore.model.override import CleanupOverride

# In these phases, new resources are probed in the same way as at startup.
UNMANAGED_PHASES = (GroupPhase.PROBING, GroupPhase.IDLE, GroupPhase.MAINTENANCE)


# -- A new configuration -----------------------------------------------------------------------------------------------


def create_group(state: EngineState, definition: GroupDef) -> Group:
    """Return a group that has not been probed yet, and to which no earlier cleanup applies."""
    group = Group.from_definition(definition, state.lease.deadtime_ns)
    if cleanup := state.overrides.get(CleanupOverride, group.name):
        group.cleanup_version = cleanup.version
    return group


def configure_groups(state: EngineState, now_ns: int) -> None:
    """Update `state.groups` from `state.config`. The groups that it no longer has come last, and are marked."""
    previous = dict(state.groups)
    state.groups.clear()
    for definition in state.config.groups:
        group = previous.pop(definition.name, None) or _create_added_group(state, definition, now_ns)
        was_ignored = state.ignores(group)
        group.configure(definition, now_ns)
        if was_ignored and not state.ignores(group):  # the first report of the new digest must not say "stopped"
            for entry in group.lifecycle.resources:
                entry.postpone_probe(now_ns)
        state.groups[group.name] = group
    for group in previous.values():
        group.mark_removed(state.config.resource_nodes, now_ns)
        state.groups[group.name] = group
    replication.share_replicas(state)
    state.constraint_index = ConstraintIndex.from_groups(state.config.groups)
    _link_sharing_groups(state)
    for group in state.groups.values():
        if find_awaited_stop(state, group):
            group.lifecycle.postpone_probes(now_ns)
    dependents.link_groups(state)


def _create_added_group(state: EngineState, definition: GroupDef, now_ns: int) -> Group:
    group = create_group(state, definition)
    group.lifecycle.since_ns = now_ns
    group.hooks.expect_first_state()
    for peer in state.peers.values():  # an unchanged report is not processed again
        report = peer.group_report(group.wire_id)
        peer.group_history(group.wire_id).record_heartbeat(report, 0, now_ns, None, state.lease)
    if state.is_witness:
        group.lifecycle.skip_probe()
    return group


def _link_sharing_groups(state: EngineState) -> None:
    groups = [group for group in state.groups.values() if not group.is_removed]
    services = {group.name: group.configured.services for group in groups}
    for group in groups:
        group.sharing_groups = tuple(
            name for name in services if name != group.name and services[name] & services[group.name]
        )


def find_awaited_stop(state: EngineState, group: Group) -> Group | None:
    """Return another local group that must stop resources before this one probes its new ones, or None.

    This orders a move that arrives in one load (docs/design/configuration.md#reconciling). A changed parameter hides
    that two resources are the same, so whatever leaves an exclusive group is awaited.
    """
    if group.is_removed:
        return None
    for other in state.groups.values():
        if other is group or other.is_applied or other.phase is GroupPhase.IDLE:
            continue
        leaving = list_resource_keys(_list_leaving(other))
        if leaving and (other.exclusive or leaving & list_resource_keys(group.configured.resources)):
            return other
    return None


def _list_leaving(group: Group) -> list[Resource]:
    """Return the resources of the active definition that the configuration has changed or taken from the group."""
    return subtract(group.definition.resources, () if group.is_removed else group.configured.resources)


def drop_removed_groups(state: EngineState, now_ns: int) -> bool:
    """Forget the removed groups that have stopped here and on every live node. Return True if there were any.

    Until then this node keeps voting, so that the owner's lease lasts for an orderly stop.
    """
    finished = [group for group in state.groups.values() if group.is_removed and _has_ended(state, group, now_ns)]
    for group in finished:
        del state.groups[group.name]
        state.pending_announcements.discard(group.name)
        for peer in state.peers.values():
            peer.group_histories.pop(group.wire_id, None)
    return bool(finished)


def _has_ended(state: EngineState, group: Group, now_ns: int) -> bool:
    if group.phase is not GroupPhase.IDLE or group.hooks.pending or group.written_record is not None:
        return False
    if state.maintenance_of(group.name) is not None:
        return False
    run_states = {report.state for report in state.reports.live(group, now_ns).values()}
    return run_states.isdisjoint((*ACTIVE_STATES, GroupRunState.UNKNOWN))


# -- One group ---------------------------------------------------------------------------------------------------------


def advance(state: EngineState, group: Group, policy: OwnershipPolicy, now_ns: int) -> None:
    """Take the steps that are due, up to the probes. The controller stops a removed group, and calls `resume`."""
    lifecycle = group.lifecycle
    if group.is_removed:
        _wind_down(state, group, now_ns)
        return
    # A change that has begun is completed, so that the old resources do not start again.
    if not group.is_current and (lifecycle.has_obsolete or not is_paused(state, group, now_ns)):
        _replace_resources(state, group, policy, now_ns)
    if lifecycle.has_deferred and group.phase in UNMANAGED_PHASES and not find_awaited_stop(state, group):
        lifecycle.probe_deferred(now_ns)
        if state.is_witness and not lifecycle.is_managed:
            lifecycle.skip_probe()


def is_frozen(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if maintenance keeps the group's resources as they are."""
    return group.frozen or eligibility.is_held_for_maintenance(state, group, now_ns)


def is_paused(state: EngineState, group: Group, now_ns: int) -> bool:
    """True in maintenance, and while the running resources may stem from a newer version than the loaded one."""
    return is_frozen(state, group, now_ns) or state.config_sync.damaged_version > state.config.version.number


def resume(state: EngineState, group: Group, now_ns: int) -> None:
    """Let the deferred resources start once they are probed. The caller has verified the ownership."""
    if not group.is_applied or group.lifecycle.has_unprobed or is_paused(state, group, now_ns):
        return
    if any(_is_restarting(state, state.groups[name], now_ns) for name in group.definition.starts_after):
        return
    if exclusion.nodes_delaying_edit(state, group, now_ns) or replication.find_local_blocker(state, group, now_ns):
        return
    group.lifecycle.start_deferred(now_ns)


def _is_restarting(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group is starting on a live node, or has yet to apply a change there."""
    if not group.is_applied or group.lifecycle.run_state is GroupRunState.STARTING:
        return True
    reports = state.reports.live(group, now_ns).values()
    return any(report.state is GroupRunState.STARTING or report.digest == NOT_APPLIED for report in reports)


def _wind_down(state: EngineState, group: Group, now_ns: int) -> None:
    lifecycle = group.lifecycle
    group.stray_address = False
    if group.phase is GroupPhase.PROBING:
        lifecycle.abandon_inconclusive_probes(now_ns, leaving=False)
    elif group.phase is GroupPhase.IDLE:
        lifecycle.skip_probe()  # what it would find belongs to another group now
    elif group.phase in (GroupPhase.STOPPING, GroupPhase.BLOCKED):
        lifecycle.mark_obsolete(group.definition.resources, now_ns)
        waive_stops(state, group, now_ns)


def waive_stops(state: EngineState, group: Group, now_ns: int) -> None:
    """Forget the leaving resources that another group runs too, and those that have neither run nor can be stopped.

    The latter are typically mistyped, so that every operation fails.
    """
    shared = {
        entry.resource.service_id
        for other in state.groups.values()
        for entry in other.lifecycle.running
        if other is not group
        and other.lifecycle.is_managed
        and entry.resource.is_service
        and entry.resource not in _list_leaving(other)
    }
    leaving = _list_leaving(group)
    for entry in () if group.lifecycle.busy else group.lifecycle.resources:
        is_unusable = entry.record is RecordStage.SUSPECTED and entry.stop_failures > 0
        is_shared = entry.record is not None and entry.resource.service_id in shared
        if entry.resource in leaving and (is_unusable or is_shared):
            group.lifecycle.waive_stop(entry, now_ns)


def _replace_resources(state: EngineState, group: Group, policy: OwnershipPolicy, now_ns: int) -> None:
    """Stop the obsolete resources, and switch to the configured definition once none remains."""
    lifecycle = group.lifecycle
    if group.phase is GroupPhase.CLAIMING and not lifecycle.has_instance:
        policy.withdraw_claim(state, group, now_ns)
    running = [entry.resource for entry in lifecycle.resources if entry.may_run]
    stops = list_stops(group.definition, group.configured, running)
    lifecycle.mark_obsolete(stops, now_ns, is_restart=causes_restart(group.definition, group.configured))
    if group.exclusive != group.configured.exclusive and group.phase in (*ACTIVE_PHASES, GroupPhase.SUSPENDED):
        # The lease and the votes were given under the other rules, so they must end too.
        if not group.is_owner:
            policy.withdraw_claim(state, group, now_ns)
        lifecycle.begin_stop(now_ns, AfterStop.KEEP, Blocker.CHANGE_PENDING)
    waive_stops(state, group, now_ns)
    if any(entry.is_obsolete and entry.may_run for entry in lifecycle.resources):
        return
    group.switch_definition(now_ns)
    replication.share_replicas(state)
    if group.phase is GroupPhase.FOUND:
        lifecycle.return_to_idle_or_found(now_ns)
