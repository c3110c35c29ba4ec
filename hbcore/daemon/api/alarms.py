"""Raise this node's alarms from the engine's state and the daemon's monitors.

`hbcore.api.analysis.alarms` defines what each of them means.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from hbcore.api.analysis.alarms import ALARMS, ROLL_STOPPED, STATE_LOST, AlarmSeverity, RaiseAlarm, make_alarm
from hbcore.api.schema.lvs import LvsDirector
from hbcore.api.schema.status import Alarm
from hbcore.config.mounts import find_mount_point, is_writable_local_mount
from hbcore.daemon.api import alarm_summary, replicas
from hbcore.daemon.api.patroni_alarms import add_password_alarms, add_patroni_alarms
from hbcore.daemon.api.reasons import (
    build_reason_args,
    describe_maintenance,
    explain_missing_replica,
    explain_not_running,
    format_macs,
    has_left_blocked,
    refuses_start,
)
from hbcore.daemon.api.status_inputs import StatusInputs, get_peer_flags, is_ping_up, list_ping_targets, to_unix_time
from hbcore.daemon.config_progress import add_version_alarms
from hbcore.daemon.drivers.fencing import has_working_device
from hbcore.daemon.monitors.link_state import find_silent_links, find_unrelated_links, format_remaining_links
from hbcore.daemon.monitors.split_brain import SPLIT_BRAIN_CODE
from hbcore.engine.groups.blockers import STALE_DATA_BLOCKERS, Blocker
from hbcore.engine.groups.group import CONFLICT_EXPIRY_NS, Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.engine.groups.resource_state import MonitorFinding
from hbcore.engine.membership import off, quorum
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy import admission, dependents, eligibility, exclusion, forced_quorum, health, home
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import ACTIVE_STATES, STOPPED_STATES, EngineState
from hbcore.host.storage.node_state import STATE_FILE
from hbcore.messages.coded_text import coded, get_argument, join_reasons
from hbcore.model.config import SECOND
from hbcore.model.heartbeat import CheckHealth, GroupRunState, NodeMode, OwnershipState
from hbcore.model.override import Procedure, StopOverride
from hbcore.model.watchdog import derive_watchdog_policy

# These only state that a link is silent, not why.
SLOW_START_NS = 60 * SECOND  # any other start would have timed out by then
INCONCLUSIVE_CAUSES = ("link-nothing-received", "link-nothing-received-unfiltered", "link-serial-no-data")


def find_duplicate_names(state: EngineState, inputs: StatusInputs) -> Iterator[tuple[str, str, str]]:
    """Yield (alarm code, node name, MAC addresses) for each other live host that uses a node's name.

    Heartbeats that list only the peer's own MAC addresses are ignored: they come from an earlier run of hbcored on the
    peer, or are replayed.
    """
    if inputs.duplicate_macs:
        yield (
            "alarm-join-refused" if state.membership.refused else "alarm-duplicate-node-name",
            state.node_name,
            format_macs(inputs.duplicate_macs),
        )
    if state.peer_macs and not set(inputs.peer_duplicate_macs) <= set(state.peer_macs):
        yield "alarm-duplicate-node-ignored", ", ".join(state.peers), format_macs(inputs.peer_duplicate_macs)


def expand_peer_alarms(
    state: EngineState, local: list[Alarm], inputs: StatusInputs, now_ns: int
) -> dict[str, list[Alarm]]:
    """Return the alarms that the peers report in their heartbeats, by node."""
    local_flags = alarm_summary.summarize(local)
    now_s = time.time()
    reported = {
        name: [
            replace(alarm, since=inputs.peer_alarm_since.get((alarm.code, name), now_s))
            for alarm in alarm_summary.expand(name, get_peer_flags(peer, now_ns), local_flags, now_s)
        ]
        for name, peer in state.peers.items()
        if peer.report.alarm_flags
    }
    inputs.peer_alarm_since = {(alarm.code, name): alarm.since for name, alarms in reported.items() for alarm in alarms}
    return reported


def collect_alarms(state: EngineState, inputs: StatusInputs, now_ns: int) -> list[Alarm]:
    """Return this node's alarms, critical and newest first, and update the start times in `inputs`."""
    for name in inputs.pending_since_ns.keys() - state.groups.keys():
        del inputs.pending_since_ns[name]
    alarms: list[Alarm] = []

    def alarm(
        code: str, subject: str, since_ns: int = 0, severity: AlarmSeverity | None = None, /, **args: str
    ) -> None:
        since = to_unix_time(since_ns, now_ns) or inputs.alarm_since.get((code, subject), time.time())
        alarms.append(make_alarm(code, coded(code, **args), since, subject, node=state.node_name, severity=severity))

    for peer in state.peers.values():
        _add_peer_alarms(state, peer, inputs, now_ns, alarm)
        _add_departure_alarm(state, peer, inputs, now_ns, alarm)
        _add_incompatibility_alarm(peer, inputs, alarm)
    _add_cluster_alarms(state, inputs, now_ns, alarm)
    _add_host_alarms(state, inputs, alarm)
    _add_fence_device_alarms(state, inputs, alarm)
    _add_environment_alarms(state, inputs, alarm)
    _add_ping_alarms(state, now_ns, alarm)
    for group in state.groups.values():
        _add_group_alarms(state, group, inputs, now_ns, alarm)
    add_patroni_alarms(state, inputs.checks, alarm)
    add_password_alarms(state, inputs.unusable_secrets, alarm)
    for name, event in inputs.split_brains.items():
        alarms.append(make_alarm(SPLIT_BRAIN_CODE, event.coded, event.at, name, node=state.node_name))
    for director in inputs.directors.values():
        if director is not None and not state.is_witness:
            _add_director_alarms(state.node_name, director, alarm)
    inputs.alarm_since = {(a.code, a.subject): a.since for a in alarms}
    return sorted(
        alarms,
        key=lambda a: (
            a.severity != "critical",
            a.code not in ("alarm-no-heartbeat", "alarm-migration"),  # they explain the others
            -inputs.alarm_since[a.code, a.subject],
        ),
    )


def _add_cluster_alarms(state: EngineState, inputs: StatusInputs, now_ns: int, alarm: RaiseAlarm) -> None:
    """Raise the alarms about quorum, membership and the nodes' agreement on the configuration."""
    if not quorum.is_quorate(state, quorum.two_way_peers(state, now_ns)):
        votes, expected = str(quorum.count_voters(state, now_ns)), str(len(state.config.nodes))
        alarm("alarm-no-majority", state.node_name, node=state.node_name, votes=votes, expected=expected)
    if forced_node := forced_quorum.find_forced_node(state, now_ns):
        alarm("alarm-forced-quorum", forced_node, node=forced_node)
    add_version_alarms(state, inputs.config, now_ns, alarm)
    if others := ", ".join(_list_differing_peers(state, inputs)):
        alarm("alarm-config", others, node=others, differences=_locate_config_mismatch(state))
    for code, node, macs in find_duplicate_names(state, inputs):
        alarm(code, node, node=node, macs=macs)
    if state.config.majority and len(state.config.nodes) == 2:
        alarm("alarm-membership-change", state.node_name, nodes=" and ".join(state.config.nodes))


def _add_host_alarms(state: EngineState, inputs: StatusInputs, alarm: RaiseAlarm) -> None:
    """Raise the alarms about what hbcored itself needs from this host."""
    device = derive_watchdog_policy(state.config).device
    # "none" means that pulse has not yet reported on a device that was just configured.
    if device and not state.pulse.watchdog_usable and state.pulse.watchdog_error != "none":
        alarm(
            "alarm-watchdog",
            state.node_name,
            device=device,
            node=state.node_name,
            error=state.pulse.watchdog_error,
        )
    if inputs.disk_error:
        alarm("alarm-disk", state.node_name, node=state.node_name, error=inputs.disk_error)
    elif inputs.is_disk_full:
        alarm("alarm-disk-full", state.node_name, node=state.node_name)
    if inputs.record_error:
        alarm("record-unwritable", state.node_name, error=inputs.record_error)
    if inputs.install_error:
        alarm("alarm-restart-would-fail", state.node_name, node=state.node_name, reason=inputs.install_error)
    for warning in inputs.unit_warnings:
        alarm(warning.code, warning.subject, node=state.node_name, **warning.args)
    for failure in inputs.alert_failures:
        alarm(
            "alarm-alert-delivery", failure.location, node=state.node_name, target=failure.target, reason=failure.reason
        )
    if inputs.is_migrating:
        alarm("alarm-migration", "")
    if inputs.roll is not None and inputs.roll.failure is not None:
        alarm(ROLL_STOPPED, "", reason=inputs.roll.failure.coded)
    if inputs.new_hostname:
        alarm("alarm-hostname-changed", state.node_name, node=state.node_name, hostname=inputs.new_hostname)
    if inputs.scsi_key_error:
        alarm("alarm-disk-lock", state.node_name, node=state.node_name, error=inputs.scsi_key_error)


def _add_fence_device_alarms(state: EngineState, inputs: StatusInputs, alarm: RaiseAlarm) -> None:
    for device, result in inputs.fence_results.items():
        if not result.error:
            continue
        has_fallback = has_working_device(device.node, inputs.fence_results, keep_off=state.quorum_forced)
        code = "alarm-fence-redundancy" if has_fallback else "alarm-fence-device"
        if result.is_wrong_machine:  # it does respond, so the other texts would be wrong
            code = "alarm-fence-ineffective"
        alarm(code, f"{device.agent} {device.node}", node=device.node, agent=device.agent, error=result.error)


def _add_environment_alarms(state: EngineState, inputs: StatusInputs, alarm: RaiseAlarm) -> None:
    """Raise the alarms about secrets, shares, disks, interfaces and state files."""
    for name, paths in inputs.differing_secrets.items():
        if paths:
            alarm("alarm-secret-differs", name, node=state.node_name, peer=name, paths=abbreviate_names(paths))
    if inputs.former_key_holders:
        nodes = abbreviate_names(inputs.former_key_holders)
        alarm("alarm-keys-not-rotated", state.node_name, node=state.node_name, nodes=nodes)
    for mount in inputs.hung_mounts:
        alarm(
            "alarm-share",
            mount.group.name,
            group=mount.group.display_name,
            share=mount.device,
            directory=mount.directory,
            node=state.node_name,
        )
    for unlisted in {disk.group.name: disk for disk in reversed(inputs.unlisted_disks)}.values():
        args = {"disk": unlisted.disk, "agent": unlisted.device.agent, "node": unlisted.device.node}
        alarm("alarm-disk-unlisted", unlisted.group.name, group=unlisted.group.display_name, **args)
    for path in inputs.reserved_disks:
        alarm("alarm-disk-reserved", path, disk=path)
    for disk in inputs.missing_disks:
        args = {"group": disk.group.display_name, "device": disk.name, "node": state.node_name}
        alarm("alarm-disk-missing", disk.group.name, **args)
    for code, disks in (("alarm-disk-in-use", inputs.busy_disks), ("alarm-disk-not-released", inputs.unreleased_disks)):
        for busy in disks:
            display_name = state.groups[busy.group].definition.display_name
            alarm(code, busy.group, group=display_name, device=busy.device, holder=busy.holder, node=state.node_name)
    for name, uses in inputs.missing_devices.items():
        alarm("alarm-interface-missing", name, node=state.node_name, device=name, uses=abbreviate_names(uses))
    if state.overrides.is_lost:
        alarm(STATE_LOST, STATE_FILE, node=state.node_name)
    for damaged in inputs.damaged_files:
        name = Path(damaged.path).name
        ack = inputs.acks.get(f"{damaged.code} {name}")
        if ack is None or ack.at < damaged.at_s:  # the loss is in the past, so no repair could end the alarm
            alarm(damaged.code, name, **dict(damaged.args))


def _add_ping_alarms(state: EngineState, now_ns: int, alarm: RaiseAlarm) -> None:
    for name in list_ping_targets(state):
        check = state.connectivity[name]
        if check.is_flapping(now_ns):
            alarm("alarm-ping-flapping", name, node=state.node_name, ping_target=name)
        elif not is_ping_up(state, name, now_ns):
            alarm("alarm-ping-unreachable", name, check.last_success_ns, node=state.node_name, ping_target=name)


def _add_peer_alarms(state: EngineState, peer: PeerView, inputs: StatusInputs, now_ns: int, alarm: RaiseAlarm) -> None:
    contact = peer.state(now_ns)
    unrelated = find_unrelated_links(state, peer, inputs.own_links)
    causes = {
        name: cause
        for name, cause in inputs.link_causes.items()
        if cause[0] not in INCONCLUSIVE_CAUSES and name not in unrelated
    }
    # Link faults explain a lost node only if every link has one. Otherwise the node may have lost power, and the faulty
    # link may have been silent before.
    severity: AlarmSeverity = "critical" if causes.keys() >= peer.links.keys() - unrelated else "warning"
    for name, (code, args) in causes.items() if contact is PeerState.LOST else ():
        since = peer.links[name].heard_ns
        reason = coded(code, **args)
        alarm("alarm-no-heartbeat", name, since, severity, node=peer.name, link=name, reason=reason)
    if (
        peer.fence_attempt.error
        and contact is PeerState.LOST
        and not off.permits(state, peer, Purpose.SKIP_FENCING, now_ns)
    ):
        code = "alarm-not-confirmed-off" if peer.fence_attempt.status_only else "alarm-fence-failed"
        alarm(code, peer.name, node=peer.name, error=peer.fence_attempt.error)
    if contact is PeerState.LOST and state.uses_majority and peer.heard_ns:
        counts = {"votes": str(quorum.count_voters(state, now_ns)), "needed": str(state.majority)}
        alarm("alarm-lost-node-quorum", peer.name, peer.heard_ns, node=peer.name, **counts)
    elif contact is PeerState.LOST and not state.membership.refused:
        alarm("alarm-lost-node" if peer.heard_ns else "alarm-node-not-seen", peer.name, peer.heard_ns, node=peer.name)
    elif contact is PeerState.ONE_WAY and peer.is_persistently_one_way(now_ns):
        alarm("alarm-one-way", peer.name, peer.two_way_ns, node=peer.name)
    elif peer.report.mode is NodeMode.UNMANAGED:
        alarm("alarm-unmanaged", peer.name, node=peer.name)
    elif contact is PeerState.TWO_WAY and (fault := inputs.tunnel_faults.get(peer.name)):
        alarm("alarm-tunnel", peer.name, node=state.node_name, peer=peer.name, reason=fault)
    for name in (silent_links := find_silent_links(peer, unrelated, now_ns)):
        remaining = format_remaining_links(peer, unrelated, silent_links)
        reason = coded(causes[name][0], **causes[name][1]) if name in causes else ""
        alarm("alarm-link", name, peer.links[name].heard_ns, node=peer.name, link=name, left=remaining, reason=reason)


def _add_incompatibility_alarm(peer: PeerView, inputs: StatusInputs, alarm: RaiseAlarm) -> None:
    """Raise an alarm if unreadable heartbeats arrive, and the peer may have started with another version."""
    sources = sorted({args["source"] for code, args in inputs.rejected.values() if code == "link-other-version"})
    if sources and (peer.left or not peer.heard_ns):
        alarm("alarm-incompatible-version", peer.name, node=peer.name, source=abbreviate_names(sources))


def _add_departure_alarm(
    state: EngineState, peer: PeerView, inputs: StatusInputs, now_ns: int, alarm: RaiseAlarm
) -> None:
    """Raise an alarm if the peer has shut down after a failed stop. Only its events have the error."""
    groups = [group for group in state.groups.values() if has_left_blocked(state, peer, group, now_ns)]
    if not groups:
        return
    names = abbreviate_names([group.definition.display_name for group in groups])
    reason = inputs.failures.get((peer.name, groups[0].name)) or coded("error-in-log", node=peer.name)
    alarm("alarm-left-blocked", peer.name, peer.heard_ns, node=peer.name, group=names, reason=reason)


def _add_group_alarms(state: EngineState, group: Group, inputs: StatusInputs, now_ns: int, alarm: RaiseAlarm) -> None:
    name = group.name
    display_name = group.definition.display_name
    if events := ", ".join(group.hooks.failed):
        alarm("alarm-hook-failed", name, group=display_name, events=events, node=state.node_name)
    stop = state.overrides.get(StopOverride, name)
    if stop is not None and stop.procedure is Procedure.CLUSTER_STOP and not group.is_removed:
        alarm("alarm-suspended", name, group=display_name)  # after a reboot, nobody expects it to stay down
    if state.is_omitted(name):
        refusal = admission.check_peers(state, {state.config.version}, now_ns)  # of the version that would complete it
        if state.config_sync.newest.number > state.config.version.number:  # it may be complete, and await a hot restart
            refusal = refusal or admission.Refusal(admission.PENDING, {"node": state.node_name})
        reason = coded(refusal.code, **refusal.args) if refusal else ""
        alarm("alarm-change-incomplete", name, group=display_name, reason=reason)
    if state.maintenance_of(name) is not None:
        code, args = describe_maintenance(state, group, now_ns)
        alarm(code, name, **args)
    if group.replicas and state.node_name in group.definition.prefer:
        _add_replication_alarms(state, group, inputs, now_ns, alarm)
    _add_disk_space_alarm(group, inputs, alarm)
    _add_write_alarms(state, group, inputs, alarm)
    _add_overdue_alarm(state, group, inputs, now_ns, alarm)
    if group.frozen:
        if len(nodes := _running_nodes(state, group, now_ns)) > 1:
            severity: AlarmSeverity = "critical" if group.exclusive else "warning"
            alarm("alarm-duplicate", name, 0, severity, group=display_name, nodes=", ".join(nodes))
        return
    _add_blocker_alarm(state, group, inputs, now_ns, alarm)
    _add_unknown_state_alarm(state, group, inputs, now_ns, alarm)
    _add_failure_alarms(state, group, inputs, now_ns, alarm)
    _add_stray_copy_alarm(state, group, now_ns, alarm)
    _add_resource_alarms(state, group, alarm)
    _add_slow_start_alarm(state, group, now_ns, alarm)
    if devices := ", ".join(group.environment.no_carrier):
        alarm("alarm-carrier", name, group.network_lost_ns, group=display_name, node=state.node_name, device=devices)
    # Such a start never ends by itself, and the network problem alone is only a warning.
    if group.phase is GroupPhase.STARTING and eligibility.awaits_network(group):
        alarm("alarm-network-awaited", name, group.network_lost_ns, group=display_name, node=state.node_name)
    _add_check_alarms(state, group, now_ns, alarm)
    if group.slow_stop_ns and state.config.presumes_stop(group.definition):
        alarm("stop-slow", name, group=display_name, node=state.node_name, seconds=f"{group.slow_stop_ns / SECOND:.0f}")
    _add_placement_alarms(state, group, now_ns, alarm)


def _add_disk_space_alarm(group: Group, inputs: StatusInputs, alarm: RaiseAlarm) -> None:
    """Raise an alarm for the group's full file systems, with a repair in which only the cluster mounts them."""
    measured = [os.path.normpath(disk.directory) for disk in inputs.full_data_disks if disk.group == group.name]
    directories = list(dict.fromkeys((*measured, *_list_impaired_mounts(group, inputs, "full"))))
    if not directories:
        return
    display_name = group.definition.display_name
    repair = coded("free-space", group=display_name)
    for resource in reversed(group.definition.resources):  # find the first service after the last file system
        if find_mount_point(resource):
            break
        if resource.is_service:
            repair = coded("free-space-without-service", group=display_name, resource=resource.name)
    alarm("alarm-data-disk-full", group.name, group=display_name, paths=abbreviate_names(directories), repair=repair)


def _add_write_alarms(state: EngineState, group: Group, inputs: StatusInputs, alarm: RaiseAlarm) -> None:
    """Raise the alarms for file systems that are slow or were mounted read-only. A hung share has its own."""
    hung = {os.path.normpath(mount.directory) for mount in inputs.hung_mounts}
    for condition, code in (("slow", "alarm-data-disk-slow"), ("read-only", "alarm-data-disk-read-only")):
        if paths := [path for path in _list_impaired_mounts(group, inputs, condition) if path not in hung]:
            args = {"group": group.definition.display_name, "node": state.node_name}
            alarm(code, group.name, paths=abbreviate_names(paths), **args)


def _list_impaired_mounts(group: Group, inputs: StatusInputs, condition: str) -> list[str]:
    return [
        item.directory for item in inputs.impaired_mounts if (item.group, item.condition) == (group.name, condition)
    ]


def _add_blocker_alarm(state: EngineState, group: Group, inputs: StatusInputs, now_ns: int, alarm: RaiseAlarm) -> None:
    """Raise an alarm for what keeps the group from starting on this node, unless that is part of a change."""
    if group.lifecycle.failed:
        code = "start-failed-here"
    elif f"why-{group.environment.problem}" in ALARMS:  # even while a peer runs it: this node could not take it over
        code = group.environment.problem
    elif group.is_owner:  # a node of a pair also owns a group that it may not start
        code = home.find_blocker(state, group, state.node_name, now_ns) if state.is_enabled(group.name) else ""
    else:
        code = explain_not_running(state, group, now_ns)
    progress = inputs.config.progress
    if code == Blocker.CONFIG_DIFFERS and progress.current is not None:
        return
    if code == Blocker.UNPROBED and progress.excuses(group.name):
        return
    if f"why-{code}" in ALARMS:
        alarm(f"why-{code}", group.name, **build_reason_args(state, group, inputs, now_ns))


def _add_unknown_state_alarm(
    state: EngineState, group: Group, inputs: StatusInputs, now_ns: int, alarm: RaiseAlarm
) -> None:
    """Raise an alarm if a peer does not know the group's state. One that is lost or joining is reported as such."""
    if not state.uses_majority or inputs.config.progress.excuses(group.name):
        return
    for node, report in state.reports.of(group).items():
        peer = state.peers[node]
        is_member = peer.state(now_ns) is PeerState.TWO_WAY and peer.report.mode is not NodeMode.JOINING
        if is_member and report.state is GroupRunState.UNKNOWN:
            alarm("alarm-group-state-unknown", group.name, group=group.definition.display_name, node=node)
            return


def _add_failure_alarms(state: EngineState, group: Group, inputs: StatusInputs, now_ns: int, alarm: RaiseAlarm) -> None:
    """Raise the alarms for failed starts on all peers, and for a failed stop on this node."""
    lifecycle = group.lifecycle

    def explain(code: str) -> None:
        alarm(code, group.name, lifecycle.since_ns, **build_reason_args(state, group, inputs, now_ns))

    standbys = [state.peers[node] for node in group.definition.prefer if node in state.peers]
    if standbys and all(refuses_start(peer, group) for peer in standbys):
        if lifecycle.run_state is GroupRunState.STARTED:
            explain("alarm-no-failover-target")
        elif not group.holds_lease and all(_is_down(peer, group) for peer in standbys):
            explain("why-start-failed-peer")
    if group.phase is GroupPhase.STOPPING and any(entry.stop_failures for entry in lifecycle.resources):
        explain("why-stop-fails")
    if group.phase is GroupPhase.BLOCKED:
        is_served = lifecycle.is_precautionary_stop and state.running_node(group.name, now_ns)
        severity: AlarmSeverity = "warning" if is_served else "critical"
        at_fault = dependents.find_blocking(state, group) or group  # the one that needs the cleanup
        args = {"group": at_fault.definition.display_name, "node": state.node_name}
        alarm("group-blocked", group.name, lifecycle.since_ns, severity, **args)


def _add_placement_alarms(state: EngineState, group: Group, now_ns: int, alarm: RaiseAlarm) -> None:
    """Raise the alarms for a group or address that is in two places, and for nodes that the group avoids."""
    name = group.name
    display_name = group.definition.display_name
    locked_out = [peer.name for peer in state.peers.values() if off.has_outlived_lockout(state, peer, group)]
    # A contest ends only with two-way contact, which a peer that has rebooted meanwhile does not have at once.
    is_held = any(report.ownership is OwnershipState.HOLDS for report in state.reports.of(group).values())
    if group.ownership.contested and is_held and not locked_out:
        alarm("both-hold", name, group=display_name, peer=", ".join(state.peers))
    elif len(nodes := [node for node in _running_nodes(state, group, now_ns) if node not in locked_out]) > 1:
        alarm("alarm-duplicate", name, group=display_name, nodes=", ".join(nodes))
    if group.failback.manual:
        alarm("why-failback-damped", name, group=display_name, preferred_node=state.failback_node(group))
    live = (state.node_name, *state.live_peers(now_ns))
    if failed := [
        node for node in group.definition.prefer if node in live and state.reports.has_failed_earlier(node, group)
    ]:
        alarm("alarm-failed-earlier", name, group=display_name, nodes=abbreviate_names(failed))
    if group.conflict.at_ns and now_ns - group.conflict.at_ns < CONFLICT_EXPIRY_NS:
        code, args = group.conflict_message
        alarm(code, name, group.conflict.at_ns, group=display_name, mac=group.conflict.mac, **args)


def _add_stray_copy_alarm(state: EngineState, group: Group, now_ns: int, alarm: RaiseAlarm) -> None:
    """Raise an alarm for stray copies. It is critical for a disk that another node uses, which may now be damaged."""
    names = group.lifecycle.stray_copies
    if not names:
        return
    definition = group.definition
    has_disk = any(resource.name in names and is_writable_local_mount(resource) for resource in definition.resources)
    is_critical = has_disk and definition.claims_disks and exclusion.active_nodes(state, group, now_ns)
    severity: AlarmSeverity = "critical" if is_critical else "warning"
    args = {"group": definition.display_name, "node": state.node_name, "resources": abbreviate_names(names)}
    alarm("alarm-stray-copy", group.name, group.lifecycle.stray_since_ns, severity, **args)


def _add_resource_alarms(state: EngineState, group: Group, alarm: RaiseAlarm) -> None:
    """Raise the alarms for status results that contradict what should run on this node."""
    lifecycle = group.lifecycle
    args = {"group": group.definition.display_name, "node": state.node_name}
    for finding, code in (
        (MonitorFinding.FAILED, "alarm-failure-ignored"),
        (MonitorFinding.UNUSABLE, "status-unusable"),
        (MonitorFinding.NOT_STOPPED, "status-not-stopped"),
    ):
        if entry := next((entry for entry in lifecycle.resources if entry.finding is finding), None):
            alarm(code, group.name, resource=entry.resource.name, detail=entry.detail, **args)
    definition = group.definition
    if not group.exclusive or state.node_name not in definition.prefer:  # no periodic probe would end the alarm
        return
    if definition.runs_with or definition.starts_after:  # like an earlier service, they may mount the software
        return
    first = next((entry for entry in lifecycle.resources if entry.resource.is_service), None)
    if first is not None and first.lacks_software and first.resource.is_monitored and not first.is_shared:
        alarm("alarm-not-installed", group.name, resource=first.resource.name, **args)


def _add_slow_start_alarm(state: EngineState, group: Group, now_ns: int, alarm: RaiseAlarm) -> None:
    """Raise an alarm for the first service that has been starting on this node for SLOW_START_NS."""
    for entry in group.lifecycle.resources:
        if 0 < entry.long_start_since_ns <= now_ns - SLOW_START_NS:
            alarm(
                "alarm-start-slow",
                group.name,
                entry.long_start_since_ns,
                group=group.definition.display_name,
                resource=entry.resource.name,
                node=state.node_name,
                seconds=f"{entry.resource.policy.start_ns / SECOND:.0f}",
            )
            return


def _add_overdue_alarm(state: EngineState, group: Group, inputs: StatusInputs, now_ns: int, alarm: RaiseAlarm) -> None:
    """Raise an alarm if a wanted group has run nowhere for longer than its operations may take.

    A group that is stopped, failed or blocked on every node is critical at once, without this alarm.
    """
    run_states = {group.lifecycle.run_state}
    run_states.update(report.state for report in state.reports.live(group, now_ns).values())
    is_changing = not run_states.isdisjoint((GroupRunState.STARTING, GroupRunState.STOPPING))
    is_pending = GroupRunState.STARTED not in run_states and (is_changing or GroupRunState.UNKNOWN in run_states)
    if not is_pending or not state.is_enabled(group.name) or state.maintenance_of(group.name) is not None:
        inputs.pending_since_ns.pop(group.name, None)
        return
    since_ns = inputs.pending_since_ns.setdefault(group.name, now_ns)
    resources = group.definition.resources
    policies = [resource.policy for resource in resources if resource.is_service] or [resources[0].policy]
    limit_ns = max(policy.status_ns for policy in policies)  # probes run in parallel
    if is_changing:
        limit_ns += sum(policy.stop_ns + policy.start_ns + policy.settle_ns for policy in policies)
    if now_ns - since_ns > limit_ns:
        alarm("alarm-group-overdue", group.name, since_ns, group=group.definition.display_name)


def _add_replication_alarms(
    state: EngineState, group: Group, inputs: StatusInputs, now_ns: int, alarm: RaiseAlarm
) -> None:
    replicas.add_replica_alarms(state, group, inputs.replicas, now_ns, alarm)
    if replicas.list_unread_resources(state, group, inputs.replicas):
        return
    if reason := explain_missing_replica(state, group, inputs, now_ns):
        display_name = group.definition.display_name
        text = reason.coded
        may_be_stale = reason.code.removeprefix("why-") in STALE_DATA_BLOCKERS
        if may_be_stale and not eligibility.find_promotion_blocker(state, group, now_ns):
            text = coded("drbd-or-promote", reason=text, group=display_name, node=get_argument(text, "replica_node"))
        alarm("alarm-drbd-no-eligible-node", group.name, group=display_name, reason=text)


def _add_check_alarms(state: EngineState, group: Group, now_ns: int, alarm: RaiseAlarm) -> None:
    """Raise the alarms for failing health checks. For those of the group, every node derives the same from heartbeats.

    A failure is expected on a node in standby, and while an operator has stopped the group.
    """
    name, display_name = group.name, group.definition.display_name
    started = (entry for entry in group.lifecycle.running if not entry.awaits_check)
    if ignored := [entry.resource.name for entry in started if entry.check_passing is False]:
        args = {"node": state.node_name, "resources": abbreviate_names(ignored)}
        alarm("alarm-resource-check", name, group=display_name, **args)
    if not group.definition.checks or not state.is_enabled(name):
        return
    live = health.list_live_nodes(state, group, now_ns)
    serving = state.running_node(name, now_ns)
    results = {node: health.node_health(state, group, node) for node in live}
    failing = [node for node in live if results[node] is CheckHealth.FAILING]
    standbys = [node for node in failing if node != serving and not state.is_standby(node)]
    if serving in failing:
        alarm("alarm-check-active", name, group=display_name, node=serving)
    leaders = [node for node in live if results[node] is CheckHealth.PASSING and group.definition.follows_leader]
    if not serving and leaders and all(map(state.is_standby, leaders)):
        alarm("alarm-standby-leader", name, group=display_name, node=leaders[0])
    elif not serving and health.is_barred_everywhere(state, group, now_ns):
        barred = abbreviate_names([node for node in live if not state.is_standby(node)])
        # The service outlives hbcored, and can stay or become the leader where no check reports that.
        departed = [node for node in state.rank_nodes(group) if node not in live and state.peers[node].left]
        if not group.definition.follows_leader:
            alarm("alarm-check-stopped", name, group=display_name, nodes=barred)
        elif departed:
            alarm("alarm-offline-leader", name, group=display_name, nodes=abbreviate_names(departed), others=barred)
        else:
            alarm("alarm-no-leader", name, group=display_name, nodes=barred)
    elif standbys:
        alarm("alarm-check-standby", name, group=display_name, nodes=abbreviate_names(standbys))
    # In a switchover, the new leader's check may run before the old one's.
    if len(leaders) > 1 and not health.is_settling(state, group, now_ns):
        alarm("alarm-several-leaders", name, group=display_name, nodes=abbreviate_names(leaders))


def _running_nodes(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the nodes that currently report the group as running.

    An exclusive group also counts while it is starting, stopping or blocked.
    """
    running = ACTIVE_STATES if group.exclusive else (GroupRunState.STARTED,)
    states = {node: r.state for node, r in state.reports.of(group).items() if not state.peers[node].is_late(now_ns)}
    states[state.node_name] = group.lifecycle.run_state
    return sorted(node for node, run_state in states.items() if run_state in running)


def _add_director_alarms(node: str, director: LvsDirector, alarm: RaiseAlarm) -> None:
    """Raise the alarms of one load balancer. A standby checks the real servers too, but serves no clients."""
    if director.errors:
        reason = join_reasons(error.coded for error in director.errors)
        alarm("alarm-director", director.file, node=node, file=director.file, reason=reason)
    for service in director.services:
        args = {"node": node, "service": service.title or service.name or service.endpoint}
        if any(server.state in ("up", "unknown") for server in service.servers):
            if down := [server.endpoint for server in service.servers if server.state == "down"]:
                alarm("alarm-real-server", service.endpoint, servers=abbreviate_names(down), **args)
        elif director.serving:
            alarm("alarm-no-real-server", service.endpoint, **args)
        else:
            alarm("alarm-no-real-server-standby", service.endpoint, **args)


def _list_differing_peers(state: EngineState, inputs: StatusInputs) -> list[str]:
    """Return the peers that run this node's version with other settings, which therefore come from ha.cf."""
    if inputs.config.progress.current is not None:
        return []
    return [
        name
        for name, peer in state.peers.items()
        if peer.report.config_version == state.config.version
        and peer.report.config_digest not in (0, state.config_sync.digest, state.config_sync.pending_digest)
    ]


def _locate_config_mismatch(state: EngineState) -> str:
    """Return where the configuration differs from a peer's, for use in a message.

    That is the FILE:LINE of each group that a peer defines differently, or "haresources" if a peer has more groups.
    Otherwise only the digests differ, which does not tell ha.cf from hbcore.yaml.
    """
    lines = [
        f"{g.definition.location.file}:{g.definition.location.line}"
        for g in state.groups.values()
        if state.reports.has_definition_mismatch(g)
    ]
    local_ids = {group.wire_id for group in state.groups.values()}
    peer_has_more = any(not local_ids.issuperset(peer.group_reports) for peer in state.peers.values())
    return abbreviate_names(lines) or ("haresources" if peer_has_more else coded("config-settings-files"))


def _is_down(peer: PeerView, group: Group) -> bool:
    """True if the peer reports the group as stopped or failed."""
    report = peer.group_report(group.wire_id)
    return report is not None and report.state in STOPPED_STATES
