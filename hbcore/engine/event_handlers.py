"""Apply observed events to the engine state: heartbeats, ping replies, probe results, stalls and interface changes.

All events of a step are applied before any group is evaluated. A local fault, such as a stall, only ever extends a
timeout. Operator commands and the results of state writes are handled by `Engine` itself.
"""

from __future__ import annotations

from typing import assert_never

from hbcore.engine import controller
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.operator.overrides import LOST_DIGEST_MASK
from hbcore.engine.policy import arp_trust, dependents, exclusion, fence_causes, fencing, replication, two_node
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.config import ConfigVersion
from hbcore.model.effects import Effect, LogEvent, ReportEvidence
from hbcore.model.events import (
    AddressObserved,
    AddressRemoved,
    AlarmsChanged,
    CarrierChanged,
    CheckChanged,
    ConfigPending,
    DuplicateNodeName,
    ElectionWon,
    ExclusionRequested,
    FenceDeviceReady,
    FenceFinished,
    GroupsAbandoned,
    GuardStatus,
    HeartbeatReceived,
    InterfacesRead,
    LeaseExpired,
    NodeListMismatch,
    ObservedEvent,
    OperationFinished,
    OutdateFinished,
    PingReplied,
    ProbeFinished,
    ProcessStalled,
    ProposalChanged,
    ReceiveQueueDrained,
    ReplicaChanged,
    ShutdownRequested,
    StateConfirmed,
    SteadyStateBegan,
    SteadyStateEnded,
    Tick,
    UnreadableHeartbeat,
    VersionDamaged,
    VersionDeferred,
    WallClockRead,
    WatchdogStatus,
)
from hbcore.model.heartbeat import AGE_MAX_MS, GroupRunState, OwnershipState
from hbcore.model.override import IdentityOverride


def apply_event(state: EngineState, event: ObservedEvent, now_ns: int) -> list[Effect]:
    """Update the state from one event. Return any lease evidence for pulse that a finished probe provides."""
    match event:
        case HeartbeatReceived():
            _on_heartbeat(state, event, now_ns)
        case UnreadableHeartbeat(at_ns):
            on_unreadable_heartbeat(state, at_ns, now_ns)
        case PingReplied(ping, sent_ns, at_ns):
            state.pulse.mark_drained(at_ns)
            if check := state.connectivity.get(ping):
                check.record_reply(sent_ns, at_ns)
        case ProbeFinished():
            return _on_probe_finished(state, event, now_ns)
        case OperationFinished():
            for group in state.groups.values():
                if group.record_result(now_ns, dependents.interpret_result(state, group, event)):
                    break
        case SteadyStateBegan():
            state.pulse.steady_state = event
            state.extend_steady_state(now_ns)
        case SteadyStateEnded():
            state.end_steady_state(event)
        case ReceiveQueueDrained(at_ns):
            state.pulse.mark_drained(at_ns)
        case ProcessStalled(from_ns, to_ns):
            state.pulse.mark_drained(to_ns)
            _on_stall(state, from_ns, to_ns)
        case LeaseExpired(name, at_ns, refused):
            if expired_group := state.groups.get(name):
                controller.on_lease_expired(state, expired_group, at_ns, now_ns, refused=refused)
        case ElectionWon(wire_id, at_ns):
            for group in state.groups.values():
                if group.wire_id == wire_id and group.election.vote == state.node_name:
                    group.election.record_majority(at_ns)
        case GuardStatus(error):
            _on_guard_status(state, error)
        case DuplicateNodeName(at_ns, refused):
            state.membership.duplicate_seen_ns = max(state.membership.duplicate_seen_ns, at_ns)
            state.membership.refused = state.membership.refused or refused
        case AddressRemoved(ip, _):
            for group in state.groups.values():
                running = group.phase is GroupPhase.RUNNING  # if suspended, pulse removed the address on purpose
                if group.lifecycle.record_address_loss(ip, now_ns) and running:
                    group.log.add("address-gone", "warning", "failure", ip=ip)
        case GroupsAbandoned(released):
            for group in state.groups.values():
                group.ownership.inheritable = False
            for name, epoch in released:
                if abandoned_group := state.groups.get(name):
                    controller.on_abandoned(state, abandoned_group, epoch, now_ns)
        case AddressObserved():
            _on_address_observed(state, event, now_ns)
        case CheckChanged():
            if checked_group := state.groups.get(event.group):
                checked_group.record_check_result(now_ns, event)
        case ReplicaChanged() | OutdateFinished() | ExclusionRequested():
            replication.apply_event(state, event, now_ns)
        case CarrierChanged():
            _on_carrier_changed(state, event, now_ns)
        case InterfacesRead():
            _on_interfaces_read(state, event, now_ns)
        case WallClockRead(unix_ns):
            state.wall_offset_ns = unix_ns - now_ns
            state.overrides.expire(state.unix_s(now_ns), by_node=state.node_name)
        case WatchdogStatus(error):
            _on_watchdog_status(state, error)
        case FenceDeviceReady(node):
            state.peers[node].fence_attempt.ready_ns = now_ns
        case FenceFinished():
            fencing.on_fence_result(state, event, now_ns)
        case NodeListMismatch(at_ns):
            state.config_sync.node_list_mismatch_ns = at_ns
        case ConfigPending(digest):
            state.config_sync.pending_digest = digest
        case VersionDeferred(version, is_compatible):
            state.note_version(version)
            state.config_sync.compatible_version = version.number if is_compatible else 0
        case VersionDamaged(number):
            state.config_sync.damaged_version = number
            state.note_version(ConfigVersion(number))
        case StateConfirmed():
            state.overrides.is_lost = False
        case ProposalChanged(proposal):
            state.config_sync.proposal = proposal
        case AlarmsChanged(flags):
            state.alarm_flags = flags
        case ShutdownRequested():
            if not state.membership.leaving:
                state.membership.leaving = True
                state.log.append(LogEvent("leaving", kind="node", about=state.node_name))
        case Tick():
            pass
        case _:
            assert_never(event)
    return []


def compare_with_peers(state: EngineState, now_ns: int) -> None:
    """Note newer versions and matching overrides, also in the reports that a new daemon has received from pulse."""
    for peer in state.peers.values():
        state.note_version(peer.report.config_version)
        # A lost set is complete again once it equals that of an intact peer. Pulse also keeps the last report of an
        # absent peer, which proves nothing, because it lacks every command that was given since.
        if state.overrides.is_lost and peer.is_in_contact(now_ns):
            state.overrides.is_lost = peer.report.overrides_digest != state.overrides.digest() ^ LOST_DIGEST_MASK
        peer.has_matched_overrides |= peer.report.overrides_digest == state.overrides.digest()


def _on_watchdog_status(state: EngineState, error: str) -> None:
    if error != state.pulse.watchdog_error and error not in ("none", "not yet"):
        log_event = LogEvent("watchdog-inactive", (("error", error),), "warning", "failure", state.node_name)
        state.log.append(log_event if error else LogEvent("watchdog-active", about=state.node_name))
    state.pulse.watchdog_error = error


def _on_heartbeat(state: EngineState, event: HeartbeatReceived, now_ns: int) -> None:
    peer = state.peers[state.config.name_of(event.heartbeat.header.node)]
    state.pulse.mark_drained(event.at_ns)
    previous_state, previous_change_count = peer.state(now_ns), peer.change_count
    if peer.record_heartbeat(event):
        state.log.append(LogEvent("peer-restarted", (("node", peer.name),), kind="node", about=peer.name))
    if previous_state is not PeerState.TWO_WAY and peer.state(now_ns) is PeerState.TWO_WAY:
        for group in state.groups.values():
            group.address_probe.clear_veto()
    if peer.name not in state.config.witnesses:
        # A vote from before this node's start may have given the peer a lease, which lasts by the peer's own timing.
        membership = state.membership
        membership.abstain_until_ns = max(membership.abstain_until_ns, peer.pulse_started_ns + peer.deadtime_ns)
    # Only two-node mode needs the per-heartbeat history below, so majority mode skips an unchanged report.
    if event.duplicate or (state.uses_majority and peer.change_count == previous_change_count):
        return
    report = event.heartbeat.report
    accepted = state.overrides.receive(report.overrides, state.unix_s(now_ns))
    # Log only overrides set by an operator, not those that a node set automatically.
    if any(item.by_node not in state.config.nodes and item.kind is not IdentityOverride for item in accepted):
        state.log.append(LogEvent("rules-changed", (("node", peer.name),), kind="config"))
    mismatch = any(
        other.report.config_digest not in (0, state.config_sync.digest, state.config_sync.pending_digest)
        and other.report.config_version.number == state.config.version.number
        for other in state.peers.values()
    )
    if mismatch is not state.config_sync.mismatch:
        state.config_sync.mismatch = mismatch
        code = "config-mismatch" if mismatch else "config-in-sync"
        state.log.append(LogEvent(code, (("node", peer.name),), "info", "config"))
    ages_ms = dict(
        zip((peer_report.group for peer_report in report.groups), event.heartbeat.ping_ages_ms, strict=False)
    )
    for group in state.groups.values():
        peer_report = peer.group_report(group.wire_id)
        check = state.connectivity.get(group.environment.ping_target)
        age_ms = ages_ms.get(group.wire_id, AGE_MAX_MS)
        peer.group_history(group.wire_id).record_heartbeat(peer_report, age_ms, event.at_ns, check, state.lease)


def on_unreadable_heartbeat(state: EngineState, at_ns: int, now_ns: int) -> None:
    """Keep waiting for the peers that have not been heard, and log why. `at_ns` is 0 if there was no such heartbeat."""
    for peer in state.peers.values():
        was_unreadable = peer.is_unreadable(now_ns)
        peer.record_unreadable(at_ns)
        if peer.is_unreadable(now_ns) and not was_unreadable:
            state.log.append(LogEvent("peer-unreadable", (("node", peer.name),), "error", "node", peer.name))


def _on_probe_finished(state: EngineState, event: ProbeFinished, now_ns: int) -> list[Effect]:
    """Record a probe round, and return effects that report its replies to pulse, which uses them to renew leases."""
    if state.uses_majority:
        return _on_majority_probe_finished(state, event, now_ns)
    evidence: list[Effect] = []
    two_way = state.peer.state(now_ns) is PeerState.TWO_WAY
    # A reply from the peer vetoes a takeover only once the peer is lost. Until then, the owner is expected to reply.
    veto = event.started_ns >= state.peer.lost_at_ns()
    for group in state.groups.values():
        address_probe = group.address_probe
        if not event.probe or address_probe.pending_id != event.probe:
            continue
        if event.failed:
            address_probe.record_send_failure(event.ended_ns)
            continue
        peer_report = state.peer.group_report(group.wire_id)
        runs_on_peer = (
            peer_report is not None
            and peer_report.ownership is OwnershipState.HOLDS
            and peer_report.state is GroupRunState.STARTED
        )
        expected = runs_on_peer and two_way and event.started_ns > group.lifecycle.since_ns
        result = arp_trust.filter_replies(state, group, event, now_ns)
        address_probe.record_round(result, state.cluster_macs, state.own_macs, veto=veto, expected=expected)
        address_probe.throttle_if_vetoed()
        if address_probe.peer_host_answered and group.holds_lease:
            evidence.append(ReportEvidence(group.name, "base", event.started_ns))
        if event.neighbours and group.holds_lease:
            evidence.append(ReportEvidence(group.name, "neighbour", event.started_ns))
        if group.is_owner:
            if group.address_probe.foreign_macs:
                group.record_conflict(now_ns, group.address_probe.foreign_macs[0])
            if two_node.is_address_used_by_peer(state, group, now_ns):
                controller.on_address_used_by_peer(state, group, now_ns)
    return evidence


def _on_majority_probe_finished(state: EngineState, event: ProbeFinished, now_ns: int) -> list[Effect]:
    """Record a probe round in majority mode, where probes never renew a lease."""
    for group in state.groups.values():
        if event.probe and group.address_probe.pending_id == event.probe:
            if event.failed:
                group.address_probe.record_send_failure(event.ended_ns)
                continue
            veto = bool(exclusion.silent_holders(state, group, now_ns))
            result = arp_trust.filter_replies(state, group, event, now_ns)
            group.address_probe.record_round(result, state.cluster_macs, state.own_macs, veto=veto, expected=False)
            group.address_probe.throttle_if_vetoed()
            if group.is_owner and (macs := _find_other_users(state, group, event)):
                group.record_conflict(now_ns, macs[0])
    return []


def _find_other_users(state: EngineState, group: Group, event: ProbeFinished) -> tuple[bytes, ...]:
    """Return the MAC addresses of other hosts that answered for the addresses of a group that runs here.

    Hosts outside the cluster always count. A cluster node counts only after a deadtime, by when the previous owner must
    have removed its addresses. This exposes a leftover address on a witness, which never checks for one itself.
    """
    if not state.config.trusts_arp:
        return ()
    probe = group.address_probe
    settled = event.started_ns - group.lifecycle.since_ns >= state.lease.deadtime_ns
    return probe.foreign_macs or (probe.peer_macs if settled and probe.peer_answered_ns == event.ended_ns else ())


def extend_timeouts(state: EngineState, from_ns: int, to_ns: int) -> None:
    """Account for a local stall from `from_ns` to `to_ns`, during which silence proves nothing.

    Peer timeouts are extended, connectivity must prove stable again, and probe results are discarded.
    """
    if to_ns - from_ns >= state.lease.deadtime_ns:
        state.membership.observing_since_ns = 0
    for peer in state.peers.values():
        peer.record_local_stall(from_ns, to_ns)
    for check in state.connectivity.values():
        check.reset_steady_period(to_ns)
    for group in state.groups.values():
        group.address_probe.discard_results()


def _on_stall(state: EngineState, from_ns: int, to_ns: int) -> None:
    extend_timeouts(state, from_ns, to_ns)
    # Shorter stalls are not logged: pulse reports one whenever it cannot drain its receive queue.
    if to_ns - from_ns > state.lease.keepalive_ns:
        args = (("ms", str((to_ns - from_ns) // 1_000_000)),)
        state.log.append(LogEvent("stalled", args, "warning", "node", state.node_name))


def _on_guard_status(state: EngineState, error: str) -> None:
    if error == "lost":
        state.log.append(LogEvent("guard-lost", (), "error", "failure", state.node_name))
    elif error:
        state.log.append(LogEvent("guard-unavailable", (("error", error),), "warning", "failure", state.node_name))
    elif state.pulse.guard_error not in ("", "unknown"):
        state.log.append(LogEvent("guard-restored", (), "info", "other", state.node_name))
    state.pulse.guard_error = error


def is_relevant(state: EngineState, event: AddressObserved) -> bool:
    """True if an observed ARP or NDP packet could affect a group now.

    Most cannot, because every client on the network sends requests for the virtual IP addresses.
    """
    groups = (group for group in state.groups.values() if event.ip in group.address_probe.ips)
    return any(
        group.phase is GroupPhase.CLAIMING
        or (group.holds_lease and event.kind == "announce")
        or ((group.holds_lease or group.is_owner) and _is_probe_by_unheard_peer(state, event))
        for group in groups
    )


def _is_probe_by_unheard_peer(state: EngineState, event: AddressObserved) -> bool:
    if state.uses_majority or event.kind != "probe":
        return False
    return event.mac in state.peer_macs and state.peer.state(event.at_ns) in (PeerState.LOST, PeerState.LEFT)


def _on_address_observed(state: EngineState, event: AddressObserved, now_ns: int) -> None:
    # The replies to this node's probes also arrive as announcements.
    if event.kind == "announce" and not arp_trust.is_evidence(state, event.mac, now_ns):
        return
    deadtime_ns = state.lease.deadtime_ns
    for group in state.groups.values():
        if event.ip not in group.address_probe.ips or event.mac in state.own_macs:
            continue
        from_cluster = event.mac in state.cluster_macs
        if event.kind == "announce" and group.holds_lease:
            if state.config.trusts_arp and event.mac not in state.peer_macs:
                group.record_conflict(now_ns, event.mac)
        elif (group.is_owner or group.phase is GroupPhase.FOUND) and _is_probe_by_unheard_peer(state, event):
            group.address_probe.record_peer_probe(event.at_ns)
        elif group.phase is not GroupPhase.CLAIMING:
            continue
        elif event.kind == "announce":
            if from_cluster:
                group.claim.begin(now_ns)  # the peer has the address: restart the claim
            elif not state.cluster_macs and group.claim.back_off(now_ns, now_ns, deadtime_ns):
                group.claim.begin(now_ns)  # the peer's MAC addresses are unknown, so this may be the peer
        elif (from_cluster or event.kind == "probe") and not state.is_preferred(group):
            group.claim.back_off(now_ns + deadtime_ns, now_ns, deadtime_ns)


def _on_carrier_changed(state: EngineState, event: CarrierChanged, now_ns: int) -> None:
    device, up = event.device, event.up
    code = "mac-changed" if event.mac_changed else "carrier-up" if up else "carrier-down"
    args = (("device", device),)
    state.log.append(LogEvent(code, args, "info" if up else "warning", "link", device))
    # A direct cable regains its carrier while a crashed peer resets. That must not cost this node its turn to fence.
    if up and not fence_causes.is_peer_down_elsewhere(state, device, now_ns):
        state.membership.observing_since_ns = 0
    for group in state.groups.values():
        devices = {group.environment.device_of(ip) for ip in group.address_probe.ips}
        if up and group.phase is GroupPhase.RUNNING and device in devices:
            state.pending_announcements.add(group.name)
        if group.environment.device == device:
            group.address_probe.discard_results()
            if check := state.connectivity.get(group.environment.ping_target):
                check.reset_steady_period(now_ns)


def _on_interfaces_read(state: EngineState, event: InterfacesRead, now_ns: int) -> None:
    state.interfaces = event.interfaces
    fencing.publish_sbd_state(state, now_ns, lacks_sbd=event.lacks_sbd)
    for environment in event.groups:
        if group := state.groups.get(environment.group):
            group.record_environment(environment, now_ns)
            if environment.ping_target and environment.ping_target not in state.connectivity:
                state.add_connectivity_check(environment.ping_target, now_ns)
    targets = {*state.config.pings, *(group.environment.ping_target for group in state.groups.values())}
    # Drop checks that are no longer used, for example after the gateway has changed.
    state.connectivity = {name: check for name, check in state.connectivity.items() if name in targets}
    state.pulse.initial_ping_sent_ns.clear()  # would be stale for a target discovered later
