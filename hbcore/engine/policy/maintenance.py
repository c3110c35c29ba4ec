"""Freeze a group for maintenance, and take it back under control afterwards (docs/design/placement.md#maintenance).

A replicated override (`MaintenanceOverride`) requests both. Each node then decides for itself:

- Entry: a node on which nothing runs freezes at once. The node that runs the group freezes last, because freezing ends
  its lease.
- Exit: the frozen nodes probe the group. The node that has the only instance thaws first, and removes the override once
  it has a lease again. The other nodes thaw only then.

A node without a lease is therefore always surrounded by nodes that have promised, on disk, not to start the group.
"""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership import off, quorum
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.membership.reports import REACHABLE_STATES
from hbcore.engine.operator import pins
from hbcore.engine.policy import dependents, home
from hbcore.engine.policy.interface import OwnershipPolicy
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import ACTIVE_STATES, EngineState
from hbcore.model.heartbeat import GroupRunState, compute_group_id
from hbcore.model.override import MaintenanceOverride, PinOverride

ADOPTED = "maintenance"  # `Ownership.acquired_by` of an instance that was adopted at the end of maintenance
SETTLED_PHASES = (GroupPhase.FOUND, GroupPhase.RUNNING)
UNACCOUNTED, DUPLICATE, PROBING = "maintenance-unaccounted", "maintenance-duplicate", "maintenance-probing"
PARTLY_MOVED = "maintenance-partly-moved"


def update(state: EngineState, group: Group, policy: OwnershipPolicy, now_ns: int) -> bool:
    """Freeze or thaw the group if that is due. Return True if it is frozen, so that nothing else may act on it."""
    override = state.maintenance_of(group.name)
    if override is None:
        if group.frozen:
            _thaw(state, group, now_ns)
        return False
    if group.phase is GroupPhase.CLAIMING and not group.lifecycle.has_instance:
        policy.withdraw_claim(state, group, now_ns)
    if not group.frozen and _can_freeze(state, group, override, now_ns):
        override = _freeze(state, group, override, now_ns)
    if group.frozen:
        _update_frozen(state, group, policy, override, now_ns)
    elif override.ending and _is_adoption_complete(state, group, override, now_ns):
        _end(state, group, override, now_ns)
    return group.frozen


# -- Entry -------------------------------------------------------------------------------------------------------------


def reports_frozen(state: EngineState, group: Group) -> bool:
    """True if the group is frozen here, on disk too, and its reported state reflects the current override."""
    if not group.frozen or group.maintenance_seq > state.durable_seq:
        return False
    override = state.maintenance_of(group.name)
    return override is None or override.version == group.maintenance_version


def find_unfrozen_peers(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the peers that must still store the group's current maintenance override.

    These are the servers that have not left and are not confirmed off and, while the others are no majority, every
    other node too. A server with a frozen group never announces that it has left.
    """
    frozen = [name for name, peer in state.peers.items() if _has_frozen(state, peer, group, now_ns)]
    has_majority = not state.uses_majority or quorum.is_real_majority(state, frozen)
    awaited = list(state.peers.values())
    if has_majority:
        awaited = [peer for peer in _list_powered_servers(state, now_ns) if not peer.left]
    return [peer.name for peer in awaited if peer.name not in frozen]


def find_unfrozen_nodes(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the nodes, possibly including this one, for which the group's maintenance is still waiting."""
    return [*([] if reports_frozen(state, group) else [state.node_name]), *find_unfrozen_peers(state, group, now_ns)]


def _has_frozen(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the peer is frozen under the same override as this node, and not under that of an earlier maintenance."""
    report = peer.group_report(group.wire_id)
    return report is not None and report.frozen and _is_in_sync(state, peer, now_ns)


def _list_powered_servers(state: EngineState, now_ns: int) -> list[PeerView]:
    """Return the other servers on which the administrator may have started a service."""
    return [peer for peer in state.server_peers if not off.permits(state, peer, Purpose.ASSUME_POWERED_OFF, now_ns)]


def _is_in_sync(state: EngineState, peer: PeerView, now_ns: int) -> bool:
    return peer.state(now_ns) is PeerState.TWO_WAY and peer.report.overrides_digest == state.overrides.digest()


def _can_freeze(state: EngineState, group: Group, override: MaintenanceOverride, now_ns: int) -> bool:
    """True if no operation is under way and, if the group runs here, no other node can take it over anymore.

    While the maintenance ends, only resources without an owner are frozen, so that they can be adopted. An ordinary
    election may wait for nodes with another definition of the group, which they keep until the end.
    """
    if group.phase is GroupPhase.IDLE:
        return group.lifecycle.stopped
    if group.phase is GroupPhase.PROBING:
        # The controller stops a resource whose probe has failed, and a shutdown makes an unfinished probe fail.
        is_over = group.lifecycle.fully_probed or state.membership.leaving
        return is_over and not group.lifecycle.busy and not (group.lifecycle.is_managed or group.lifecycle.is_stray)
    return (
        group.phase in SETTLED_PHASES
        and not (override.ending and group.is_owner)
        and not group.lifecycle.busy
        and not group.lifecycle.has_obsolete
        and not group.hooks.pending
        and not dependents.must_stop(state, group)
        and not state.is_being_fenced(state.node_name)
        and not find_unfrozen_peers(state, group, now_ns)
    )


def _freeze(state: EngineState, group: Group, override: MaintenanceOverride, now_ns: int) -> MaintenanceOverride:
    """Give up control of the group, and return its override, corrected if a move has completed since the command."""
    if group.is_owner and group.phase is GroupPhase.RUNNING and override.owner != state.node_name:
        state.overrides.amend(replace(override, owner=state.node_name, ending=False))
    group.ownership.lose(group.ownership.epoch)
    group.ownership.record_release_taken()
    group.ownership.set_contested(False)
    group.is_located = False
    group.isolated_since_ns = 0
    group.maintenance_seq = state.next_persist_seq
    group.lifecycle.begin_maintenance(now_ns)
    group.log.add("maintenance-began", "warning")
    return state.maintenance_of(group.name) or override


# -- Exit --------------------------------------------------------------------------------------------------------------


def find_instances(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the live nodes, including this one, on which some resource of the group is running."""
    states = state.reports.live_run_states(group, now_ns)
    return sorted(name for name, run_state in states.items() if run_state in ACTIVE_STATES)


def find_exit_obstacle(state: EngineState, group: Group, now_ns: int) -> tuple[str, list[str]]:
    """Return the message code of what keeps the group in maintenance and the nodes concerned, or ("", []).

    A primary also waits for its ordered dependents. It could neither recover nor move while one of them stays frozen.
    """
    frozen = (other for other in dependents.list_dependents(state, group) if state.maintenance_of(other.name))
    obstacles = (_find_own_exit_obstacle(state, member, now_ns) for member in (group, *frozen))
    return next((obstacle for obstacle in obstacles if obstacle[0]), ("", []))


def _find_own_exit_obstacle(state: EngineState, group: Group, now_ns: int) -> tuple[str, list[str]]:
    instances = find_instances(state, group, now_ns)
    if len(instances) > 1:
        return DUPLICATE, instances
    servers = _list_powered_servers(state, now_ns)
    probing = [] if group.lifecycle.fully_probed else [state.node_name]
    silent = []
    for peer in servers:
        report = peer.group_report(group.wire_id)  # None if its configuration has no such group
        if peer.state(now_ns) not in REACHABLE_STATES:
            silent.append(peer.name)
        elif not _is_in_sync(state, peer, now_ns) or (
            report is not None and (not report.frozen or report.state is GroupRunState.UNKNOWN)
        ):
            probing.append(peer.name)
    if probing:
        return PROBING, probing
    if silent:
        return UNACCOUNTED, silent
    if instances and _is_partly_moved(state, group, instances[0], now_ns):
        return PARTLY_MOVED, instances
    return "", []


def _is_partly_moved(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if only a part of a group with manual failover runs on `node`, which is not its home.

    That may be a database with the latest writes, or a stale one that started at boot. Only the administrator knows.
    This does not apply on the owner. It has not frozen the group, so the resources are left over from its own move.
    """
    is_complete = state.reports.live_run_states(group, now_ns)[node] is GroupRunState.STARTED
    return not is_complete and not group.is_owner and not home.permits(state, group, node, now_ns)


def find_unknown_group_obstacle(state: EngineState, name: str, now_ns: int) -> tuple[str, list[str]]:
    """Return the code of what keeps a locally unknown group in maintenance and the servers concerned, or ("", []).

    These are the silent servers that are not confirmed off, or else those that still report the group.
    """
    servers = _list_powered_servers(state, now_ns)
    if silent := [peer.name for peer in servers if peer.state(now_ns) not in REACHABLE_STATES]:
        return UNACCOUNTED, silent
    if holders := [peer.name for peer in servers if peer.group_report(compute_group_id(name)) is not None]:
        return PROBING, holders
    return "", []


def _update_frozen(
    state: EngineState, group: Group, policy: OwnershipPolicy, override: MaintenanceOverride, now_ns: int
) -> None:
    lifecycle = group.lifecycle
    if group.maintenance_version != override.version:
        group.maintenance_version = override.version
        if override.ending:
            lifecycle.forget_states()
    if state.is_witness:
        lifecycle.skip_probe()
    may_end = override.ending and not state.membership.leaving and not find_exit_obstacle(state, group, now_ns)[0]
    instances = find_instances(state, group, now_ns) if may_end else []
    adopt = instances == [state.node_name] and not _may_check_rise(group, now_ns)
    if policy.vote_in_maintenance(state, group, now_ns, adopt=adopt):
        _adopt(state, group, now_ns)
    elif may_end and not instances and _may_end_without_instance(state, group, now_ns):
        _end(state, group, override, now_ns)
        _thaw(state, group, now_ns)


def _may_end_without_instance(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this node may end the maintenance of a group that runs nowhere.

    A witness may do so only if the group has been removed, and every server that has reported it is off.
    """
    if not state.is_witness:
        return True
    servers = state.reports.of(group).keys() & state.config.resource_nodes
    return group.is_removed and all(
        off.permits(state, state.peers[name], Purpose.ASSUME_POWERED_OFF, now_ns) for name in servers
    )


def _may_check_rise(group: Group, now_ns: int) -> bool:
    """True if a failing check has not had the time to notice that the service, as last probed, is back.

    The adopter would otherwise move or stop a group whose service was restarted just before the end of maintenance.
    """
    probed_ns = max(entry.since_ns for entry in group.lifecycle.resources)
    checks = (check.definition for check in group.checks.failing)
    return any(now_ns - probed_ns < check.rise * (check.interval_ns + check.timeout_ns) for check in checks)


def _adopt(state: EngineState, group: Group, now_ns: int) -> None:
    """Own the running instance and lease it again. The other nodes stay frozen until that is on disk."""
    group.ownership.confirm(state.reports.next_epoch(group), ADOPTED)
    _reset_history(state, group, now_ns)
    group.lifecycle.adopt(now_ns)
    home.follow_moved_instance(state, group, now_ns)
    group.log.add("maintenance-adopted", kind="start")


def _is_adoption_complete(state: EngineState, group: Group, override: MaintenanceOverride, now_ns: int) -> bool:
    """True if this node has the only instance under a lease, and would not be frozen again after a restart.

    An instance that was found at startup and cannot be frozen, because another node's configuration lacks the group,
    needs no owner: it then waits for one as it would without a maintenance.
    """
    if not group.holds_lease or group.phase not in SETTLED_PHASES or group.maintenance_seq > state.durable_seq:
        return False
    code, _ = find_exit_obstacle(state, group, now_ns)
    # An owner that never froze need not wait for the silent node that kept the maintenance from taking effect.
    never_frozen = group.phase is GroupPhase.RUNNING and override.owner == state.node_name
    return not code or (code == UNACCOUNTED and never_frozen)


def _end(state: EngineState, group: Group, override: MaintenanceOverride, now_ns: int) -> None:
    """Remove the override. An instance that the administrator has moved is pinned, so that it does not fail back."""
    node = state.node_name
    state.withdraw_override(MaintenanceOverride, group.name, now_ns)
    if group.is_owner and node not in (override.owner, state.rank_nodes(group)[0]):
        pins.set_pin(state.overrides, PinOverride(group.name, node, by_node=node), state.unix_s(now_ns))
    group.log.add("maintenance-ended")


def _thaw(state: EngineState, group: Group, now_ns: int) -> None:
    """Return to normal operation, beginning with the same probe as at startup."""
    _reset_history(state, group, now_ns)
    group.lifecycle.probe_again(now_ns)
    if state.is_witness:
        group.lifecycle.skip_probe()


def _reset_history(state: EngineState, group: Group, now_ns: int) -> None:
    group.maintenance_version, group.maintenance_seq = 0, state.next_persist_seq
    group.lifecycle.clear_failures(now_ns)
    group.stray_address = False
    for peer in state.peers.values():
        peer.group_history(group.wire_id).set_eligible(False, now_ns)
