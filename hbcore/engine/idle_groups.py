"""Identify idle groups, which the engine can skip until one of their inputs changes.

A group is idle when evaluating it would decide nothing. This is unrelated to `GroupPhase.IDLE`: a running group can be
idle too. The conditions are conservative, and a group that fails any of them is evaluated at every step that can affect
it. tests/sim/test_idle_groups.py compares the outcome with that of an engine that never skips a group.
"""

from __future__ import annotations

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership.quorum import two_way_peers
from hbcore.engine.policy import health
from hbcore.engine.policy.placement import FAILBACK_WAITS, choose_placement
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND
from hbcore.model.heartbeat import Connectivity, GroupRunState, OwnershipState

# Idle groups are still evaluated, all in the same step, at every multiple of this interval.
RECHECK_INTERVAL_NS = 2 * SECOND
_HEALTHY_CONNECTIVITY = (Connectivity.OK, Connectivity.NONE)


def shared_inputs(state: EngineState, now_ns: int) -> object:
    """Return a comparable summary of the inputs common to all groups. Any change to it wakes every group."""
    peers_on_time = all(not peer.is_late(now_ns) for peer in state.peers.values())
    peers = [(peer.state(now_ns), peer.is_late(now_ns), peer.change_count) for peer in state.peers.values()]
    checks = [
        (check.connectivity(now_ns), check.is_steady(now_ns), now_ns < check.overdue_at_ns(peer_heard=peers_on_time))
        for check in state.connectivity.values()
    ]
    running_nodes = [state.running_node(name, now_ns) for name in state.constraint_index.referenced]
    dependents = (state.groups[name] for names in state.constraint_index.dependents.values() for name in names)
    return (
        peers,
        running_nodes,
        [(group.phase, group.lifecycle.failed, group.fault_since_ns) for group in dependents],
        state.overrides.digest(),
        state.membership.leaving,
        state.membership.refused,
        state.pulse.guard_error,
        state.disk_unusable,
        state.config_sync.mismatch,
        checks,
    )


def idle_until_ns(state: EngineState, group: Group, now_ns: int, probe_due_ns: int) -> int:
    """Return the time until which the group can be skipped, or 0 if it is not idle.

    `probe_due_ns` is when its next address probe is due, or 0 if none is scheduled.
    """
    if (
        group.network_lost_ns
        or group.restart
        or group.is_reconciling
        or group.home_seq > state.durable_seq
        or any(replica.request or replica.confirmed_until_ns for replica in group.replicas)
        or health.is_settling(state, group, now_ns)
        or not _is_idle(state, group, now_ns)
    ):
        return 0
    if group.hooks.pending and not group.hooks.op:
        return 0
    due_times = [due_ns for due_ns in (group.lifecycle.next_due_ns(), probe_due_ns) if due_ns]
    return min([(now_ns // RECHECK_INTERVAL_NS + 1) * RECHECK_INTERVAL_NS, *due_times])


def _is_idle_with_majority(state: EngineState, group: Group, now_ns: int) -> bool:
    election, lifecycle, membership = group.election, group.lifecycle, state.membership
    if membership.leaving or lifecycle.busy or lifecycle.needs_recovery:
        return False
    if now_ns < max(membership.abstain_until_ns, election.hold_off_until_ns):
        return False
    if election.after_seq > state.durable_seq:
        return False  # the vote is not on disk yet, so it has not been announced
    if any(peer.report.overrides_digest != state.overrides.digest() for peer in two_way_peers(state, now_ns)):
        return False
    if election.vote == state.node_name:
        if state.group_connectivity(group, now_ns) is Connectivity.FAILED:
            return False  # another node may have connectivity and should take over
        running_here = group.is_owner and lifecycle.phase is GroupPhase.RUNNING
        return running_here and choose_placement(state, group, now_ns).code not in FAILBACK_WAITS
    return (
        bool(election.vote)
        and lifecycle.phase is GroupPhase.IDLE
        and state.peers[election.vote].state(now_ns) is PeerState.TWO_WAY
    )


def _is_idle(state: EngineState, group: Group, now_ns: int) -> bool:
    if max(group.maintenance_seq, group.election.after_seq if group.frozen else 0) > state.durable_seq:
        return False
    if override := state.maintenance_of(group.name):
        return group.frozen and not override.ending and now_ns >= state.membership.abstain_until_ns
    if state.uses_majority:
        return _is_idle_with_majority(state, group, now_ns)
    peer, ownership, lifecycle = state.peer, group.ownership, group.lifecycle
    peer_report = peer.group_report(group.wire_id)
    check = state.connectivity.get(group.environment.ping_target)
    if (
        peer.two_way_for_ns(now_ns) <= 0
        or peer_report is None
        or state.membership.leaving
        or group.address_probe.vetoed
    ):
        return False
    if peer.report.overrides_digest != state.overrides.digest():
        return False
    if state.membership.has_duplicate_name(now_ns, state.lease.deadtime_ns):
        return False
    if peer_report.connectivity not in _HEALTHY_CONNECTIVITY or (check is not None and not check.is_steady(now_ns)):
        return False
    if lifecycle.phase not in (GroupPhase.IDLE, GroupPhase.RUNNING) or lifecycle.busy or lifecycle.needs_recovery:
        return False
    if (
        ownership.contested
        or ownership.released
        or ownership.release_after_seq
        or ownership.assigned is not ownership.confirmed
    ):
        return False
    peer_holds = peer_report.ownership is OwnershipState.HOLDS and peer_report.state is not GroupRunState.UNKNOWN
    if peer_holds is ownership.is_owner or (peer_report.ownership is not OwnershipState.NONE and not peer_holds):
        return False
    if (
        max(ownership.hold_off_until_ns, ownership.passed_on_ns + 2 * state.lease.deadtime_ns) > now_ns
        or group.isolated_since_ns
    ):
        return False
    return not ownership.is_owner or choose_placement(state, group, now_ns).code not in FAILBACK_WAITS
