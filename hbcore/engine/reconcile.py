"""Bring the groups on this node into line with the committed configuration (docs/decisions/0048).

`configure_groups` notes the new definitions, and applies whatever needs no operation. `advance` then takes each changed
group through these steps:

    stop the obsolete resources -> switch the definition -> probe the new resources -> start what is missing

The probes wait until no other local group has the resources, and the starts until `policy.clearance` allows them.
"""

from __future__ import annotations

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import ACTIVE_PHASES, GroupPhase
from hbcore.engine.policy import clearance, dependents, replication
from hbcore.engine.policy.constraints import ConstraintIndex
from hbcore.engine.policy.interface import OwnershipPolicy
from hbcore.engine.state import ACTIVE_STATES, EngineState
from hbcore.model.config import GroupDef, Resource
from hbcore.model.effects import RecordStage
from hbcore.model.group_change import causes_restart, list_resource_keys, list_stops, subtract
from hbcore.model.heartbeat import NOT_APPLIED, GroupRunState

# In these phases, new resources are probed in the same way as at startup.
UNMANAGED_PHASES = (GroupPhase.PROBING, GroupPhase.IDLE, GroupPhase.MAINTENANCE)


# -- A new configuration -----------------------------------------------------------------------------------------------


def create_group(state: EngineState, definition: GroupDef) -> Group:
    """Return a group that has not been probed yet, and to which no earlier cleanup applies."""
    group = Group.from_definition(definition, state.lease.deadtime_ns)
    if cleanup := state.overrides.get("clear", group.name):
        group.cleanup_version = cleanup.version
    return group


def configure_groups(state: EngineState, now_ns: int) -> None:
    """Update `state.groups` from `state.config`. The groups that it no longer has come last, and are marked."""
    previous = dict(state.groups)
    state.groups.clear()
    for definition in state.config.groups:
        group = previous.pop(definition.name, None) or _create_added_group(state, definition, now_ns)
        group.configure(definition, now_ns)
        state.groups[group.name] = group
    for group in previous.values():
        group.mark_removed(state.config.resource_nodes, now_ns)
        state.groups[group.name] = group
    replication.share_replicas(state)
    state.constraint_index = ConstraintIndex.from_groups(state.config.groups)
    clearance.note_exclusive_resources(state)
    _link_groups(state, now_ns)
    dependents.link_groups(state)


def _create_added_group(state: EngineState, definition: GroupDef, now_ns: int) -> Group:
    group = create_group(state, definition)
    group.cleared_ids = ()
    group.lifecycle.since_ns = now_ns
    group.hooks.expect_first_state()
    for peer in state.peers.values():  # an unchanged report is not processed again
        report = peer.group_report(group.wire_id)
        peer.group_history(group.wire_id).record_heartbeat(report, 0, now_ns, None, state.lease)
    if state.is_witness:
        group.lifecycle.skip_probe()
    return group


def _link_groups(state: EngineState, now_ns: int) -> None:
    """Set each group's `sharing_groups` and `donors`."""
    groups = [group for group in state.groups.values() if not group.is_removed]
    services = {group.name: group.configured.services for group in groups}
    leaving = {name: keys for name, group in state.groups.items() if (keys := list_resource_keys(_list_leaving(group)))}
    for group in groups:
        group.sharing_groups = tuple(
            name for name in services if name != group.name and services[name] & services[group.name]
        )
        own_keys = list_resource_keys(group.configured.resources)
        group.donors = tuple(
            name
            for name, keys in leaving.items()
            if name != group.name and (keys & own_keys or (group.awaits_all_servers and state.groups[name].exclusive))
        )
        if group.donors:
            group.lifecycle.postpone_probes(now_ns)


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
    if _holds_old_resources(state, group) or group.written_record is not None:
        return False
    run_states = {report.state for report in state.live_reports(group, now_ns)}
    return run_states.isdisjoint((*ACTIVE_STATES, GroupRunState.UNKNOWN))


def _holds_old_resources(state: EngineState, group: Group) -> bool:
    """True if resources that the configuration has taken from the group may run, or be started, as part of it."""
    if group.is_removed:
        return group.phase is not GroupPhase.IDLE or group.hooks.pending or state.maintenance_of(group.name) is not None
    return bool(_list_leaving(group))


# -- One group ---------------------------------------------------------------------------------------------------------


def advance(state: EngineState, group: Group, policy: OwnershipPolicy, now_ns: int) -> None:
    """Take the steps that are due, up to the probes. The controller stops a removed group, and calls `resume`."""
    lifecycle = group.lifecycle
    if group.is_removed:
        _wind_down(state, group, now_ns)
        return
    if group.definition_seq <= state.durable_seq:
        group.definition_seq = 0
    clearance.update(state, group, now_ns)
    # A change that has begun is completed, so that the old resources do not start again.
    if not group.is_current and (lifecycle.has_obsolete or not _is_paused(state, group, now_ns)):
        _replace_resources(state, group, policy, now_ns)
    donors = (state.groups[name] for name in group.donors if name in state.groups)
    group.donors = tuple(donor.name for donor in donors if _holds_old_resources(state, donor))
    if group.phase is GroupPhase.FOUND and lifecycle.is_managed and not (group.is_cleared or lifecycle.has_obsolete):
        lifecycle.defer_stopped_resources()  # as the previous daemon did
    if lifecycle.has_deferred and not group.donors and group.phase in UNMANAGED_PHASES:
        lifecycle.probe_deferred(now_ns)
        if state.is_witness and not lifecycle.is_managed:
            lifecycle.skip_probe()


def is_frozen(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if maintenance keeps the group's resources as they are."""
    return group.frozen or state.is_held_for_maintenance(group, now_ns)


def _is_paused(state: EngineState, group: Group, now_ns: int) -> bool:
    """True in maintenance, and while the running resources may stem from a newer version than the loaded one."""
    return is_frozen(state, group, now_ns) or state.config_sync.damaged_version > state.config.version.number


def may_interrupt(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the stops that a change requires may begin. A group that may be serving first waits for the others."""
    if _is_paused(state, group, now_ns):
        return False
    if group.phase is GroupPhase.FOUND and not group.lifecycle.fully_running:
        return True
    is_in_use = group.lifecycle.is_managed or group.lifecycle.has_started
    is_active = is_in_use and group.phase in (*ACTIVE_PHASES, GroupPhase.PROBING)
    return not is_active or clearance.may_stop_obsolete(state, group, now_ns)


def may_duplicate_address(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group lacks an address that a change may have given to another group (docs/decisions/0048, rule 12).

    The other nodes do not wait for a silent node before they start such an address, unless its group is exclusive.
    """
    if group.exclusive or not group.lifecycle.lacks_address:
        return False
    if state.has_definition_mismatch(group) and clearance.is_other_group_changed(state, group, now_ns):
        return True
    # A maintenance can delay a loaded change. Once a change has begun, nothing starts from the old definition.
    return not group.lifecycle.has_obsolete and any(resource.address for resource in _list_leaving(group))


def must_delay_resumption(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a suspended group has to wait for a change to be applied.

    If none of its resources runs, a newer version delays it as it would a start (0047, rule 4).
    """
    if group.lifecycle.stopped and state.is_outdated:
        return True
    return may_duplicate_address(state, group, now_ns)


def resume(state: EngineState, group: Group, now_ns: int) -> None:
    """Let the deferred resources start if they are probed and cleared. The caller has verified the ownership."""
    if not group.is_applied or not group.is_cleared or group.lifecycle.has_unprobed or _is_paused(state, group, now_ns):
        return
    if any(_is_restarting(state, state.groups[name], now_ns) for name in group.definition.starts_after):
        return
    if clearance.list_obstacles(state, group, now_ns) or replication.find_local_blocker(state, group, now_ns):
        return
    if group.address_probe.arriving_ips and group.lifecycle.has_deferred:
        group.address_probe.restart()  # from now on, a reply for the new addresses is a conflict
    group.lifecycle.start_deferred(now_ns)


def _is_restarting(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group is starting on a live node, or has yet to apply a change there."""
    if not group.is_applied or group.lifecycle.run_state is GroupRunState.STARTING:
        return True
    reports = state.live_reports(group, now_ns)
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
    # The whole definition decides, because a recovery may have stopped the obsolete resources for a moment.
    is_interrupting = not lifecycle.has_obsolete and list_stops(group.definition, group.configured)
    if is_interrupting and not may_interrupt(state, group, now_ns):
        return
    stops = list_stops(group.definition, group.configured, running)
    lifecycle.mark_obsolete(stops, now_ns, is_restart=causes_restart(group.definition, group.configured))
    waive_stops(state, group, now_ns)
    if any(entry.is_obsolete and entry.may_run for entry in lifecycle.resources):
        return
    becomes_exclusive = group.configured.exclusive and not group.exclusive
    is_active = lifecycle.is_managed or (group.is_owner and group.phase not in UNMANAGED_PHASES)
    keeps_lease = becomes_exclusive and is_active and not clearance.may_become_exclusive(state, group)
    group.switch_definition(now_ns, keeps_lease=keeps_lease)
    replication.share_replicas(state)
    if becomes_exclusive and not keeps_lease and state.uses_majority:
        group.definition_seq = state.next_persist_seq
    if group.phase is GroupPhase.FOUND:
        lifecycle.return_to_idle_or_found(now_ns)
