"""Identify idle groups, which the engine can skip until one of their inputs changes.

A group is idle when evaluating it would decide nothing. This is unrelated to `GroupPhase.IDLE`: a running group can be
idle too. The conditions are conservative, and a group that fails any of them is evaluated at every step that can affect
it. tests/sim/test_idle_groups.py compares the outcome with that of an engine that never skips a group.
"""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership.quorum import two_way_peers
from hbcore.engine.operator.overrides import GROUP_KINDS
from hbcore.engine.policy import health
from hbcore.engine.policy.placement import FAILBACK_WAITS, choose_placement
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND
from hbcore.model.heartbeat import Connectivity, GroupRunState, NodeReport, OwnershipState, Proposal
from hbcore.model.override import Override

# Idle groups are still evaluated, all in the same step, at every multiple of this interval.
RECHECK_INTERVAL_NS = 2 * SECOND
_HEALTHY_CONNECTIVITY = (Connectivity.OK, Connectivity.NONE)


class SharedInputs(Struct, frozen=True):
    """The inputs that change without an event for a particular group.

    Attributes:
        common: A comparable summary of those that concern every group.
        overrides: All overrides, as they are stored.
        reports: The latest report of each peer.
    """

    common: object
    overrides: tuple[Override, ...]
    reports: list[NodeReport]


def collect_inputs(state: EngineState, now_ns: int) -> SharedInputs:
    peers_on_time = all(not peer.is_late(now_ns) for peer in state.peers.values())
    peers = [
        (peer.state(now_ns), peer.is_late(now_ns), peer.incarnation, peer.last_header is None)
        for peer in state.peers.values()
    ]
    checks = [
        (check.connectivity(now_ns), check.is_steady(now_ns), now_ns < check.overdue_at_ns(peer_heard=peers_on_time))
        for check in state.connectivity.values()
    ]
    running_nodes = [state.running_node(name, now_ns) for name in state.constraint_index.referenced]
    dependents = (state.groups[name] for names in state.constraint_index.dependents.values() for name in names)
    common = (
        peers,
        running_nodes,
        [(group.phase, group.lifecycle.failed, group.fault_since_ns) for group in dependents],
        state.overrides.is_lost,
        state.membership.leaving,
        state.membership.refused,
        state.pulse.guard_error,
        state.disk_unusable,
        state.config_sync.mismatch,
        checks,
    )
    return SharedInputs(common, state.overrides.all(), [peer.report for peer in state.peers.values()])


def list_affected(state: EngineState, old: SharedInputs | None, new: SharedInputs) -> list[Group]:
    """Return the groups that must wake because the inputs have changed. All do if `old` is None.

    Every node reports on every group. If each changed report woke them all, moving one group would cost the cluster
    an evaluation for each group and each pair of nodes.
    """
    groups = list(state.groups.values())
    if old is None or old.common != new.common:
        return groups
    overrides = set(old.overrides) ^ set(new.overrides)
    reports = [(before, after) for before, after in zip(old.reports, new.reports, strict=True) if before != after]
    if any(item.kind not in GROUP_KINDS for item in overrides) or any(_concerns_all(state, *pair) for pair in reports):
        return groups
    subjects = {item.subject for item in overrides}
    wire_ids = {entry.group for before, after in reports for entry in set(before.groups) ^ set(after.groups)}
    names = {
        group.name
        for group in groups
        if group.wire_id in wire_ids
        or state.overrides.identities.get(group.name) in subjects
        or group.is_removed  # it has no ID
        or group.replicas  # they can be shared between groups
    }
    constrained = {*state.constraint_index.influences, *state.constraint_index.referenced}
    if names & constrained:
        names |= constrained
    # Overrides are sent in turns, for as long as the digests differ. That takes the steps of a group that is awake.
    return [group for group in groups if group.name in names] or groups[:1]


def _concerns_all(state: EngineState, before: NodeReport, after: NodeReport) -> bool:
    """True if a change of a peer's report can affect the groups whose own entries are unchanged.

    The peer's overrides matter only once they are merged. A group that waits for the nodes to agree on them is not
    idle. A peer with an older version is judged by all its entries together (`exclusion.is_idle_and_outdated`).
    """
    rest = [
        replace(report, groups=(), overrides=(), overrides_digest=0, proposal=Proposal()) for report in (before, after)
    ]
    return rest[0] != rest[1] or after.config_version.number < state.config.version.number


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
