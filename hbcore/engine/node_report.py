"""Build the engine's messages to pulse: the node report for heartbeats, and the leases to renew.

The functions are pure; the engine decides when their results are sent. A release of ownership or a vote appears in a
report only once it no longer waits for a state write (see `Group.ownership_state` and `ElectionState.after_seq`).
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.groups.address_probe import ROUND_TIMEOUT_NS
from hbcore.engine.groups.blockers import CONSTRAINT_BLOCKERS, HOME_BLOCKERS, LOCAL_CHECK_BLOCKERS
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership import grace, off
from hbcore.engine.policy import eligibility, exclusion, home, maintenance, protection_gaps, replication
from hbcore.engine.policy.maintenance import ADOPTED
from hbcore.engine.state import EngineState
from hbcore.model.effects import HeldLease, PublishReport, SetLeases
from hbcore.model.heartbeat import (
    NOT_APPLIED,
    CheckHealth,
    Connectivity,
    GroupReport,
    NodeReport,
    max_groups,
)

READY_PHASES = (
    GroupPhase.IDLE,
    GroupPhase.CLAIMING,
    GroupPhase.STARTING,
    GroupPhase.RUNNING,
    GroupPhase.RECOVERING,
    GroupPhase.FOUND,
)
READY_IGNORES = CONSTRAINT_BLOCKERS | HOME_BLOCKERS | LOCAL_CHECK_BLOCKERS  # peers evaluate these themselves


class GroupSnapshot(Struct, frozen=True):
    """One group's contribution to the report and the leases. The engine caches it while the group is idle.

    Attributes:
        group: The group's name.
        report: Its entry in the node report.
        ping_target: The ping node or gateway that verifies its network; "" if there is none.
        lease: The lease for pulse to renew, if any.
        unprobed: It is not yet known whether the group runs on this node.
        at_risk: See `SetLeases.at_risk`.
        frozen: The group is in maintenance.
        needs_watchdog: The group is exclusive and not frozen.
        needs_reset: See `Group.needs_reset`.
    """

    group: str
    report: GroupReport
    ping_target: str
    lease: HeldLease | None
    unprobed: bool
    at_risk: bool
    frozen: bool
    needs_watchdog: bool
    needs_reset: bool


def snapshot_group(state: EngineState, group: Group, now_ns: int) -> GroupSnapshot:
    """Build the group's entry in the node report, together with its lease."""
    has_lease = group.holds_lease and not group.lifecycle.expired_ns  # owned or found running, and not expired
    lease = _build_lease(state, group) if has_lease else None
    if lease is not None and state.quorum_forced:
        lease = replace(lease, alone=True, needs_majority=False)
    return GroupSnapshot(
        group.name,
        _build_group_report(state, group, now_ns),
        group.environment.ping_target,
        lease,
        group.phase is GroupPhase.PROBING,
        _is_at_risk(state, group, now_ns),
        group.frozen,
        group.exclusive and not group.frozen,
        group.needs_reset,
    )


def build_report(state: EngineState, snapshots: Iterable[GroupSnapshot], now_ns: int) -> PublishReport:
    """Build the engine's part of the next heartbeats.

    Overrides are included only while a peer's digest of them differs from this node's.
    """
    # Removed groups come last, and are left out if they do not fit.
    snapshots = tuple(snapshots)[: max(len(state.config.groups), max_groups(len(state.config.nodes)))]
    overrides_differ = any(peer.report.overrides_digest != state.overrides.digest() for peer in state.peers.values())
    report = NodeReport(
        mode=state.mode(),
        config_digest=state.config_sync.pending_digest or state.config_sync.digest,
        deadtime_ms=state.lease.deadtime_ns // 1_000_000,
        grace_ms=state.lease.grace_ns // 1_000_000,
        fence_delay_ms=state.config.timing.fence_delay_ns // 1_000_000,
        groups=tuple(snapshot.report for snapshot in snapshots),
        interfaces=state.interfaces,
        overrides_digest=state.overrides.digest(),
        overrides=state.overrides.select_batch(now_ns // state.lease.keepalive_ns) if overrides_differ else (),
        release=state.version,
        alarm_flags=state.alarm_flags,
        config_version=state.config.version,
        proposal=state.config_sync.proposal,
        departures=off.encode_departures(state),
        deaf_node=grace.encode_deaf_node(state, now_ns),
    )
    return PublishReport(report, ping_targets=tuple(snapshot.ping_target for snapshot in snapshots))


def build_leases(snapshots: Iterable[GroupSnapshot]) -> SetLeases:
    """Build the complete set of leases that pulse should renew."""
    snapshots = tuple(snapshots)
    leases = tuple(snapshot.lease for snapshot in snapshots if snapshot.lease is not None)
    unprobed = tuple(snapshot.group for snapshot in snapshots if snapshot.unprobed)
    at_risk = tuple(snapshot.group for snapshot in snapshots if snapshot.at_risk)
    frozen = tuple(snapshot.group for snapshot in snapshots if snapshot.frozen)
    disarm_watchdog = bool(frozen) and not any(snapshot.needs_watchdog for snapshot in snapshots)
    needs_reset = any(snapshot.needs_reset for snapshot in snapshots)
    return SetLeases(leases, unprobed, None if needs_reset else at_risk, frozen, disarm_watchdog)


def urgent_fields(report: NodeReport) -> object:
    """Return the fields of a report whose change warrants an immediate heartbeat."""
    groups = [
        (
            entry.group,
            entry.digest,
            entry.ownership,
            entry.epoch,
            entry.failed,
            entry.state,
            entry.ready,
            entry.vote,
            entry.health,
            entry.frozen,
            entry.replicas_protected,
            entry.replicas_blocked,
            entry.replicas_connected,
            entry.stray,
            entry.unresolved,
            entry.stays_up,
            entry.faulty,
            entry.home_unsaved,
        )
        for entry in report.groups
    ]
    return report.mode, groups, report.overrides_digest, report.config_digest, report.config_version, report.proposal


def _build_group_report(state: EngineState, group: Group, now_ns: int) -> GroupReport:
    cannot_claim = state.uses_majority and group.exclusive and not group.is_owner and state.disk_unusable
    return GroupReport(
        group=group.wire_id,
        ownership=group.ownership_state,
        epoch=group.ownership.advertised_epoch,
        digest=group.digest if group.is_applied else NOT_APPLIED,
        failed=group.lifecycle.failed or (group.lifecycle.failed_earlier and group.phase is GroupPhase.IDLE),
        state=group.lifecycle.run_state,
        # A node without its network or a usable disk may try as a last resort, but is never the target of a move.
        ready=group.phase in READY_PHASES
        and not group.network_lost_ns
        and not cannot_claim
        and not eligibility.find_blocker(state, state.node_name, group, now_ns, ignore=READY_IGNORES),
        connectivity=state.group_connectivity(group, now_ns),
        vote=state.encode_vote(group.election.vote if group.election.after_seq <= state.durable_seq else ""),
        armed=_is_armed(state, group),
        located=exclusion.can_report_located(state, group, now_ns),
        unhealthy=group.checks.health in (CheckHealth.FAILING, CheckHealth.UNKNOWN),
        unchecked=group.checks.health in (CheckHealth.FOLLOWER, CheckHealth.UNKNOWN),
        frozen=maintenance.reports_frozen(state, group),
        replicas_protected=bool(group.replicas) and all(replica.reported.protected for replica in group.replicas),
        replicas_blocked=bool(replication.find_local_blocker(state, group, now_ns)),
        replicas_connected=bool(group.replicas) and all(replica.reported.connected for replica in group.replicas),
        stray=group.lifecycle.is_stray and not group.frozen,
        unresolved=group.phase is GroupPhase.BLOCKED and group.lifecycle.is_precautionary_stop,
        holders_silent=_are_holders_silent(state, group, now_ns),
        stays_up=group.stays_up,
        faulty=bool(group.fault_since_ns),
        home_unsaved=home.is_unsaved(state, group),
        in_outage=group.in_outage,
    )


def _are_holders_silent(state: EngineState, group: Group, now_ns: int) -> bool:
    """Return `GroupReport.holders_silent`, on which a witness relies because it cannot probe."""
    probe = group.address_probe
    if not state.uses_majority or not probe.peer_silent_since_ns or probe.vetoed:
        return False
    if now_ns - probe.round_end_ns > state.lease.lease_ns + ROUND_TIMEOUT_NS:
        return False
    holders = exclusion.silent_holders(state, group, now_ns)
    return bool(holders) and all(peer.lost_at_ns() <= probe.round_start_ns for peer in holders)


def _is_at_risk(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the watchdog must reset this node when it has neither a lease for the group nor a majority.

    A node that may work alone, in a pair or with forced quorum, has no lease while it probes or stops a group that it
    does not own. That is no reason for a reset, unless it is isolated and its peer may presume that it has stopped.
    """
    if not group.exclusive or group.frozen or (group.lifecycle.fully_probed and group.lifecycle.stopped):
        return False
    if group.holds_lease:
        return True
    if state.uses_majority:
        return not state.quorum_forced
    return bool(group.environment.no_carrier) or state.group_connectivity(group, now_ns) is Connectivity.FAILED


def _is_armed(state: EngineState, group: Group) -> bool:
    """True if the expiry of the group's lease is enforced even when hbcored hangs. Always False in two-node mode.

    For a non-exclusive group, the kernel guard (nftables rules) blocks the addresses. For an exclusive group, the
    watchdog resets the node.
    """
    if group.frozen:
        return False
    if not state.uses_majority or (state.quorum_forced and group.exclusive):  # the watchdog is fed without votes
        return False
    return (
        protection_gaps.is_watchdog_proof(state, group)
        if group.exclusive
        else group.gated and not state.pulse.guard_error
    )


def _build_lease(state: EngineState, group: Group) -> HeldLease | None:
    """Return the group's lease, or None if its expiry would have no effect.

    That is the case for an exclusive group in majority mode without a watchdog: it keeps running without a majority.
    """
    if state.uses_majority and group.exclusive and not state.config.watchdog:
        return None
    is_adopted = group.is_owner and group.ownership.acquired_by == ADOPTED  # its addresses are not blocked now
    is_found = group.phase in (GroupPhase.FOUND, GroupPhase.CLAIMING) and not is_adopted
    opened_ns = 0 if is_found else group.lifecycle.opened_ns
    removable, grace_ns = group.definition.can_be_gated, state.lease.grace_ns if group.exclusive else 0
    if state.uses_majority:
        return HeldLease(
            group.name,
            group.wire_id,
            "",
            False,
            removable,
            group.gated,
            opened_ns,
            # A watchdog that this pulse has not fed yet may have been armed by its predecessor.
            needs_majority=not group.exclusive or state.pulse.watchdog_usable,
            grace_ns=grace_ns,
            owned=group.is_owner,
        )
    check = state.connectivity.get(group.environment.ping_target)
    neighbor_suffices = group.settled or state.peer.left or (check is not None and check.suspended)
    return HeldLease(
        group.name,
        group.wire_id,
        group.environment.ping_target,
        neighbor_suffices,
        removable,
        group.gated,
        opened_ns,
        grace_ns=grace_ns,
        owned=group.is_owner,
    )
