"""Build the API's `ClusterStatus`, including the alarms, from the engine's state.

This module never changes the engine's state and makes no cluster decisions. Each message code in the status is
accompanied by its text.
"""

from __future__ import annotations

import datetime as dt
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Literal

import msgspec
from msgspec import Struct, field
from msgspec.structs import replace

from hbcore import __version__
from hbcore.api import schema
from hbcore.api.errors import make_message
from hbcore.api.local_settings import build_local_settings
from hbcore.api.schema import API_VERSION, Alarm, ClusterEvent, LvsDirector, Message, Protection
from hbcore.config.mounts import Mount
from hbcore.daemon.api import alarm_summary, replicas
from hbcore.daemon.config_progress import ConfigState, add_version_alarms, list_reconciling
from hbcore.daemon.drivers.fencing import FenceResult, has_working_device
from hbcore.daemon.monitors.link_state import find_silent_links, find_unrelated_links, format_remaining_links
from hbcore.daemon.monitors.units import UnitWarning
from hbcore.daemon.uptime import Uptimes
from hbcore.drbd.details import ReplicaDetails
from hbcore.engine import controller, reconcile
from hbcore.engine.engine import Engine
from hbcore.engine.groups.blockers import CONSTRAINT_BLOCKERS, FOLLOWER_BLOCKERS, Blocker
from hbcore.engine.groups.group import CONFLICT_EXPIRY_NS, Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.engine.groups.resource_state import MonitorFinding, ResourcePhase, ResourceState
from hbcore.engine.membership import quorum
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.operator.overrides import FROZEN_OVERRIDE, NODE_MAINTENANCE_OVERRIDE
from hbcore.engine.operator.planner import locate_group
from hbcore.engine.policy import clearance, delayed_takeover, eligibility, health, maintenance, replication
from hbcore.engine.policy.placement import choose_placement
from hbcore.engine.policy.protection_gaps import find_protection_gaps, protection_level
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import ACTIVE_STATES, REACHABLE_STATES, EngineState, definition_differs
from hbcore.host.storage.atomic_file import QuarantinedFile
from hbcore.messages.coded_text import coded, get_argument, join_reasons
from hbcore.messages.time_format import format_duration, format_time
from hbcore.model.config import MANUAL_TAKEOVER, MS, RELATIONS, SECOND, AcceptedRisk, FenceDevice, Resource
from hbcore.model.heartbeat import AlarmFlag, CheckHealth, Connectivity, GroupRunState, NodeMode

CONNECTIVITY_LABELS = {
    Connectivity.NONE: "none",
    Connectivity.OK: "ok",
    Connectivity.FAILED: "failed",
    Connectivity.SUSPENDED: "suspended",
}
PROTECTION_LEVELS = ("none", "two-node", "address", "full")
STILL_SERVED_CODES = ("vip-answers", Blocker.STILL_ANSWERS)  # the group's owner is lost, but has not stopped it
# These announce a takeover or a start, which does not happen while no node may promote its DRBD replica.
TAKEOVER_PROGRESS_CODES = ("why-fencing", "why-grace-period", "why-initdead", "why-vote-pending", "why-probing")


class StatusInputs(Struct):
    """The data for the cluster status that comes from pulse and the daemon's components, not from the engine.

    It also stores the start times of alarms and of the group states on other nodes, which `build_status` updates.
    """

    key_bits: int = 0
    counters: Mapping[str, int] = field(default_factory=dict)
    link_errors: Mapping[str, tuple[str, Mapping[str, str]]] = field(default_factory=dict)
    own_links: tuple[str, ...] = ()
    # by link: the code and arguments that describe recently rejected traffic
    rejected: Mapping[str, tuple[str, Mapping[str, str]]] = field(default_factory=dict)
    # by link: why it is silent, from LinkDiagnoser.diagnose
    link_causes: Mapping[str, tuple[str, Mapping[str, str]]] = field(default_factory=dict)
    incarnation: int = 0
    alarm_since: dict[tuple[str, str], float] = field(default_factory=dict)  # Unix start time by (code, about)
    peer_alarm_since: dict[tuple[str, str], float] = field(default_factory=dict)  # the same, for the peers' summaries
    pending_since_ns: dict[str, int] = field(default_factory=dict)  # by group: since when it should run, but does not
    record_error: str = ""  # RecordStore.error
    disk_error: str = ""
    disk_flag: AlarmFlag = AlarmFlag(0)  # the kind of `disk_error`
    disk_probed: bool = True  # False until the first write to the state disk has finished
    fencing_probed: bool = True  # False while a fence device has no current monitor result
    directors: Mapping[str, LvsDirector | None] = field(default_factory=dict)  # by file; None if not current
    checks: list[schema.CheckStatus] = field(default_factory=list)  # CheckSupervisor.list_statuses
    new_hostname: str = ""  # the current hostname, if it has changed since the daemon started
    hung_mounts: tuple[Mount, ...] = ()  # network mounts whose server does not respond
    replicas: Mapping[str, ReplicaDetails] = field(default_factory=dict)  # by DRBD resource, once it is read
    scsi_key_error: str = ""  # ScsiKeyMonitor.error
    fence_results: Mapping[FenceDevice, FenceResult] = field(default_factory=dict)  # Fencer.results
    differing_secrets: Mapping[str, list[str]] = field(default_factory=dict)  # SecretMonitor.differing
    install_error: str = ""  # why a new daemon could not start, from installation.check_imports
    unit_warnings: list[UnitWarning] = field(default_factory=list)
    is_migrating: bool = False  # a migration to Pacemaker, or its rollback, is incomplete
    missing_devices: Mapping[str, tuple[str, ...]] = field(default_factory=dict)  # InterfaceMonitor.missing_devices
    duplicate_macs: tuple[bytes, ...] = ()  # MAC addresses of another host that uses this node's name
    peer_duplicate_macs: tuple[bytes, ...] = ()  # the same for a peer's name
    damaged_files: list[QuarantinedFile] = field(default_factory=list)
    failures: Mapping[tuple[str, str], str] = field(default_factory=dict)  # EventLog.failures
    uptimes: Uptimes = field(default_factory=Uptimes)
    unreachable: Mapping[str, Message] = field(default_factory=dict)  # PeerClients.unreachable
    addresses: Mapping[str, list[str]] = field(default_factory=dict)  # PeerClients.addresses
    acks: Mapping[str, ClusterEvent] = field(default_factory=dict)  # EventLog.acks
    config: ConfigState = field(default_factory=ConfigState)
    accepted_risks: tuple[AcceptedRisk, ...] = ()  # the engine's configuration lacks them


def build_status(engine: Engine, inputs: StatusInputs, now_ns: int) -> schema.ClusterStatus:
    """Return an immutable snapshot of the cluster as this node sees it."""
    state = engine.state
    protections = {g.name: _build_protection(state, g, inputs, now_ns) for g in state.groups.values()}
    worst = min((protection.level for protection in protections.values()), key=PROTECTION_LEVELS.index, default="none")
    gaps = {gap.code: gap for protection in protections.values() for gap in protection.gaps}
    votes = quorum.count_voters(state, now_ns)
    alarms = _collect_alarms(state, inputs, now_ns)
    peer_alarms = _expand_peer_alarms(state, alarms, inputs, now_ns)
    unrelated = {name: find_unrelated_links(state, peer, inputs.own_links) for name, peer in state.peers.items()}
    fields = {
        "api": API_VERSION,
        "cluster": state.config.cluster,
        "node": state.node_name,
        "coordinator": None,
        "generation": engine.generation,
        "quorum": {
            "quorate": quorum.is_quorate(state, quorum.two_way_peers(state, now_ns)),
            "forced": state.quorum_forced,
            "votes": votes,
            "expected": len(state.config.nodes),
            "mode": "majority" if state.uses_majority else "two-node",
        },
        "protection": {"level": worst, "gaps": list(gaps.values())},
        "nodes": [
            {**_build_node(state, name, inputs, now_ns), "alarms": peer_alarms.get(name, [])}
            for name in state.config.nodes
        ],
        "links": [
            _build_link(state, peer, name, inputs, now_ns)
            for peer in state.peers.values()
            for name in peer.links
            if name not in unrelated[peer.name]
        ],
        "groups": [_build_group(state, g, protections[g.name], inputs, now_ns) for g in state.groups.values()],
        "location_overrides": [r for g in state.groups.values() if (r := _build_pin(state, g, now_ns))],
        "state_overrides": [*_build_overrides(state)],
        "at": time.time(),
        "version": __version__,
        "pings": [_build_ping(state, name, now_ns) for name in _ping_targets(state)],
        "alarms": alarms,
        "acknowledged": [_build_ack(event) for event in inputs.acks.values()],
        "settings": _build_settings(state),
        "fence_devices": _build_fence_devices(inputs),
        "checks": inputs.checks,
        "replicas": list(replicas.build_replicas(state, inputs.replicas)),
        "counters": dict(inputs.counters),
        "pending": sum(1 for t in engine.pending_commands.values() if not t.finished_ns),
        "local_settings": build_local_settings(replace(state.config, accepted_risks=inputs.accepted_risks)),
        "applying": inputs.config.progress.current,
        "reconciling": list_reconciling(state, now_ns),
        "accepted_risks": msgspec.to_builtins(inputs.accepted_risks),
    }
    return msgspec.convert(fields, schema.ClusterStatus)


def compute_alarm_flags(state: EngineState, inputs: StatusInputs, now_ns: int) -> AlarmFlag:
    """Return the heartbeat flags that summarize this node's alarms and whether any health check is still pending."""
    flags = alarm_summary.summarize(_collect_alarms(state, inputs, now_ns), state.groups) | inputs.disk_flag
    return flags | AlarmFlag.UNVERIFIED if any(_unverified_checks(state, inputs, now_ns)) else flags


def _to_unix_time(at_ns: int, now_ns: int) -> float | None:
    return time.time() - (now_ns - at_ns) / SECOND if at_ns else None


# -- Nodes and links ---------------------------------------------------------------------------------------------------


def _build_node(state: EngineState, name: str, inputs: StatusInputs, now_ns: int) -> dict[str, object]:
    peer = state.peers.get(name)
    contact = peer.state(now_ns) if peer is not None else PeerState.TWO_WAY
    mode = peer.report.mode if peer is not None else state.mode()
    if contact in (PeerState.LOST, PeerState.LEFT, PeerState.NEVER_SEEN):
        node_state = "joining" if contact is PeerState.NEVER_SEEN else "offline"
    elif mode is NodeMode.UNMANAGED:
        node_state = "unclean"
    elif mode in (NodeMode.JOINING, NodeMode.REFUSED):
        node_state = "joining"
    elif state.is_in_maintenance(name):
        node_state = "maintenance"
    else:
        node_state = "standby" if state.is_standby(name) or mode is NodeMode.STANDBY else "online"
    if peer is None:
        connectivities = [state.group_connectivity(g, now_ns) for g in state.groups.values()]
        failures = sum(m.failures for g in state.groups.values() for m in g.lifecycle.resources)
    else:
        connectivities = [report.connectivity for report in peer.report.groups] if node_state != "offline" else []
        failures = sum(report.failed for report in peer.report.groups)
    worst = max(connectivities, key=lambda c: (c is Connectivity.FAILED, c), default=Connectivity.NONE)
    reasons = []
    override = state.overrides.get("mode", name)
    if node_state == "standby" and override is not None:
        code = "standby-because" if override.reason else "standby-by"
        reasons.append(make_message(code, by=override.by or "-", reason=override.reason))
    if peer is not None and peer.left:
        reasons.append(make_message("node-stopped", node=name))
    if peer is not None and contact is PeerState.LOST and state.is_known_off(peer):
        reasons.append(make_message("declared-off", node=name))
    if peer is None:
        unverified = list(_unverified_checks(state, inputs, now_ns))
    else:
        # The flag does not say which check is pending, but the configuration may leave only one.
        code = "unverified-peer" if _has_optional_checks(state, inputs) else "unverified-disk"
        unverified = [make_message(code, node=name)] if AlarmFlag.UNVERIFIED in _peer_flags(peer, now_ns) else []
    version = state.config.version if peer is None else peer.report.config_version
    proposal = state.config_sync.proposal if peer is None else peer.report.proposal
    return {
        "name": name,
        "state": node_state,
        "unverified": unverified,
        "contact": "self" if peer is None else contact.value,
        "incarnation": inputs.incarnation if peer is None else peer.incarnation,
        "version": __version__ if peer is None else peer.report.release,
        "reasons": reasons,
        "failures": failures,
        "connectivity": CONNECTIVITY_LABELS[worst],
        "unreachable": inputs.unreachable.get(name),
        "addresses": inputs.addresses.get(name, []),
        "config_digest": f"{state.config.digest() if peer is None else peer.report.config_digest:08x}",
        "config_version": msgspec.structs.asdict(version) if version.number else None,
        "edited_files": proposal.digest,
        "witness": name in state.config.witnesses,
    }


def _unverified_checks(state: EngineState, inputs: StatusInputs, now_ns: int) -> Iterator[Message]:
    """Yield a message for each local check that has no result: state disk, fence devices, groups and load balancers."""
    if not inputs.disk_probed:
        yield make_message("unverified-disk", node=state.node_name)
    if not inputs.fencing_probed and not state.is_witness:
        yield make_message("unverified-fencing", node=state.node_name)
    for group in state.groups.values() if not state.is_witness else ():
        if not inputs.config.progress.excuses(group.name) and (names := _list_checks_without_result(state, group)):
            args = {"group": group.definition.display_name, "checks": abbreviate_names(names)}
            yield make_message("unverified-check", node=state.node_name, **args)
        if names := _list_overdue_monitors(group, now_ns):
            args = {"group": group.definition.display_name, "resources": abbreviate_names(names)}
            yield make_message("unverified-monitor", node=state.node_name, **args)
        if names := replicas.list_unread_resources(state, group, inputs.replicas):
            yield make_message("unverified-drbd", node=state.node_name, resource=abbreviate_names(names))
    for file, director in inputs.directors.items() if not state.is_witness else ():
        if director is None or any(
            server.state == "unknown" for service in director.services for server in service.servers
        ):
            yield make_message("unverified-director", node=state.node_name, file=file)


def _has_optional_checks(state: EngineState, inputs: StatusInputs) -> bool:
    """True if `_unverified_checks` can wait for anything besides the state disk."""
    return bool(state.config.fencing or inputs.directors) or any(
        group.all_checks or group.services for group in state.config.groups
    )


def _list_checks_without_result(state: EngineState, group: Group) -> list[str]:
    """Return the names of the group's health checks that should be running on this node, but have no result."""
    checks = group.checks.by_name.values() if state.node_name in group.definition.prefer else ()
    return [check.definition.name for check in checks if check.passing is None] + [
        entry.resource.check.name
        for entry in group.lifecycle.running
        if entry.resource.check is not None and entry.check_passing is None
    ]


def _list_overdue_monitors(group: Group, now_ns: int) -> list[str]:
    """Return the names of the resources that count as started on this node without a recent successful monitor."""
    if group.phase not in (GroupPhase.RUNNING, GroupPhase.FOUND):
        return []
    return [entry.resource.name for entry in group.lifecycle.running if entry.is_monitor_overdue(now_ns)]


def _peer_flags(peer: PeerView, now_ns: int) -> AlarmFlag:
    """Return the alarm flags from a peer's heartbeats, or no flags if its heartbeats no longer arrive."""
    return AlarmFlag(peer.report.alarm_flags if peer.state(now_ns) in REACHABLE_STATES else 0)


def _build_link(state: EngineState, peer: PeerView, name: str, inputs: StatusInputs, now_ns: int) -> dict[str, object]:
    link = peer.links[name]
    code, args = inputs.link_errors.get(name, ("", {}))
    link_state = link.state(now_ns, state.config.timing, state.lease)
    if link_state != "up" and name in inputs.link_causes:
        code, args = inputs.link_causes[name]
    if peer.left:
        code, args = "link-node-stopped", {}
    reason = coded(code, **args) if code else coded(f"link-is-{link_state}") if link_state != "up" else None
    return {
        "name": name,
        "peer": peer.name,
        "state": link_state,
        "rtt_ms": link.rtt_ns / MS if link.two_way_ns and link_state in ("up", "late") else None,
        "reason": reason,
        "media": link.media,
        "age_ms": (now_ns - link.heard_ns) / MS if link.heard_ns else None,
        "late": link.count_recent_late(now_ns),
    }


def _ping_targets(state: EngineState) -> Iterable[str]:
    """Return the ping targets that matter to this node. A witness runs no groups, so it needs none."""
    return () if state.is_witness else state.connectivity


def _is_ping_up(state: EngineState, name: str, now_ns: int) -> bool:
    """True if the ping target replied within the `deadping` time.

    This is only for the status. Failover decisions accept a reply for only one lease period.
    """
    check = state.connectivity[name]
    return check.last_success_ns > 0 and now_ns - check.last_success_ns < state.config.timing.deadping_ns


def _build_ping(state: EngineState, name: str, now_ns: int) -> dict[str, object]:
    check = state.connectivity[name]
    ok = _is_ping_up(state, name, now_ns)
    return {
        "name": name,
        "state": "up" if ok else "down",
        "rtt_ms": check.rtt_ns / MS if ok else None,
        "age_ms": (now_ns - check.last_success_ns) / MS if check.last_success_ns else None,
    }


# -- Groups ------------------------------------------------------------------------------------------------------------


def _build_protection(state: EngineState, group: Group, inputs: StatusInputs, now_ns: int) -> Protection:
    gaps = find_protection_gaps(state, group, inputs.key_bits, now_ns)
    messages = [Message(code=code, text=coded(f"gap-{code}", **dict(args))) for code, args in gaps]
    return msgspec.convert(
        {"level": protection_level(gaps, group, uses_majority=state.uses_majority), "gaps": messages}, Protection
    )


def _build_group(
    state: EngineState, group: Group, protection: Protection, inputs: StatusInputs, now_ns: int
) -> dict[str, object]:
    definition = group.definition
    holder = locate_group(state, group, now_ns) or _find_possible_holder(state, group, now_ns)
    if group.frozen:
        holder = _find_maintained_holder(state, group, now_ns)
    run_state = _group_run_state(state, group, holder, now_ns)
    since = _to_unix_time(group.lifecycle.up_since_ns or group.lifecycle.since_ns, now_ns)
    if holder in state.peers:
        since = None if run_state == "unknown" else inputs.uptimes.get_remote_since(holder, group.wire_id)
    resources = [_build_resource(state, group, m, holder, since, now_ns) for m in group.lifecycle.resources]
    if uptime := inputs.uptimes.local.get(group.name):
        if (run_state, holder) == ("started", state.node_name) or group.stays_up:
            since = uptime.since or since
        # A resource keeps its uptime while another one of the group is down.
        for member, resource in zip(group.lifecycle.resources, resources, strict=True):
            if (resource["state"], resource["node"]) == ("started", state.node_name):
                resource["since"] = uptime.resources.get(member.resource.name, resource["since"])
    is_doubtful = holder in state.peers and definition_differs(state.peers[holder], group)
    active_names = {resource.name for resource in definition.resources}
    resources += (
        _build_disabled_resource(item, "unknown" if is_doubtful else "stopped")
        for item in definition.disabled
        if item.name not in active_names
    )
    fields: dict[str, object] = {
        "name": group.name,
        "title": definition.title,
        "state": run_state,
        "node": (holder or None) if run_state != "stopped" else None,
        "prefer": list(definition.prefer),
        "protection": protection,
        "reasons": [*_list_reasons(state, group, holder, inputs, now_ns), *_explain_leader_checks(group)],
        "resources": resources,
        "exclusive": definition.exclusive,
        "exclusive_reason": make_message(definition.exclusive_reason, source=definition.exclusive_source),
        "epoch": group.ownership.epoch,
        "since": since,
        "target_state": "started" if state.is_enabled(group.name) else "stopped",
        "failback": "auto" if state.config.has_auto_failback(definition) and not group.failback.manual else "manual",
        "takeover": "manual" if _needs_operator(state, group, holder) else "auto",
        "failover_blocker": _find_failover_blocker(state, group, holder, now_ns) if run_state == "started" else None,
        "health": _build_health(state, group, now_ns) if definition.checks else {},
    }
    if stage := _maintenance_stage(state, group, now_ns):
        code, _, args = _describe_maintenance(state, group, now_ns)
        reasons = [make_message(code, **args), *_explain_pending_change(state, group, now_ns)]
        fields |= {"maintenance": stage, "reasons": reasons, "failover_blocker": None}
        if group.frozen and stage != "pending":
            fields |= {"state": "maintenance", "node": holder or None}
    return fields


def _build_health(state: EngineState, group: Group, now_ns: int) -> dict[str, str]:
    """Return the combined result of the group's checks by node. What a lost node last reported is no longer known."""
    live = health.list_live_nodes(state, group, now_ns)
    return {
        node: health.node_health(state, group, node).value if node in live else "unknown"
        for node in group.definition.prefer
    }


def _maintenance_stage(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the value for `GroupStatus.maintenance`, or "" if the group is not in maintenance."""
    override = state.maintenance_of(group.name)
    if override is None:
        return ""
    if override.ending:
        return "ending"
    # Only the owner has to wait. A node that is lost after the owner has frozen changes nothing.
    if override.owner in state.peers:
        report = state.peers[override.owner].group_report(group.wire_id)
        return "on" if group.frozen and (report is None or report.frozen) else "pending"
    waiting = not group.frozen if override.owner else maintenance.find_unfrozen_nodes(state, group, now_ns)
    return "pending" if waiting else "on"


def _find_maintained_holder(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the node on which a group in maintenance runs or, if there is not exactly one, its recorded owner."""
    instances = maintenance.find_instances(state, group, now_ns)
    return instances[0] if len(instances) == 1 else state.running_node(group.name, now_ns)


def _describe_maintenance(state: EngineState, group: Group, now_ns: int) -> tuple[str, str, dict[str, str]]:
    """Return the message code, alarm severity and message arguments for a group in maintenance."""
    stage, holder = _maintenance_stage(state, group, now_ns), _find_maintained_holder(state, group, now_ns)
    args = {"group": group.definition.display_name, "node": holder}
    instances = maintenance.find_instances(state, group, now_ns)
    if holder in state.peers and state.peers[holder].state(now_ns) in (PeerState.LOST, PeerState.LEFT):
        return "maintenance-owner-lost", "critical", args
    if stage == "ending":
        code, nodes = maintenance.find_exit_obstacle(state, group, now_ns)
        return code or "maintenance-adopting", "warning", args | {"nodes": ", ".join(nodes)}
    if stage == "pending":
        nodes = maintenance.find_unfrozen_nodes(state, group, now_ns)
        return "maintenance-pending", "warning", args | {"nodes": ", ".join(nodes) or "-"}
    if _group_run_state(state, group, holder, now_ns) == "started":
        return "maintenance-running", "warning", args
    return "maintenance-partly-running" if instances else "maintenance-not-running", "warning", args


def _find_possible_holder(state: EngineState, group: Group, now_ns: int) -> str:
    """Return a lost node that may be running the exclusive group, or "" if there is none. Majority mode only."""
    holders = state.silent_holders(group, now_ns) if state.uses_majority else []
    names = [peer.name for peer in holders if not state.is_down(peer, group, now_ns)]
    return next((node for node in (group.election.vote, *state.rank_nodes(group)) if node in names), "")


def _needs_operator(state: EngineState, group: Group, owner: str) -> bool:
    """True if, by configuration, the group does not fail over automatically when its owner is lost."""
    config, owner = state.config, owner or state.preferred_node(group)
    provable = bool(config.watchdog) or owner in config.fenceable_nodes
    return (
        group.definition.takeover_delay_ns == MANUAL_TAKEOVER
        or (state.uses_majority and group.exclusive and not provable)
        or bool(replication.forecast_takeover_blocker(state, group, owner))
    )


def _find_failover_blocker(state: EngineState, group: Group, owner: str, now_ns: int) -> Message | None:
    """Return why no other node could take the group over if `owner` failed now; None if one could.

    Constraints are ignored, because the related groups would move too. State disks and fence devices raise alarms.
    A follower counts as a standby, because its service would elect a new leader.
    """
    name = group.definition.display_name
    standbys = [node for node in group.definition.prefer if node != owner]
    if all(
        eligibility.find_blocker(state, node, group, now_ns, CONSTRAINT_BLOCKERS | FOLLOWER_BLOCKERS)
        for node in standbys
    ):
        return make_message("failover-no-standby", group=name, nodes=abbreviate_names(standbys) or "-")
    if state.uses_majority:
        survivors = (node for node in quorum.two_way_nodes(state, now_ns) if node != owner)
        if (votes := quorum.count_electors(state, group, survivors)) < state.majority:
            return make_message(
                "failover-no-votes", group=name, node=owner, votes=str(votes), needed=str(state.majority)
            )
    return None


def _group_run_state(state: EngineState, group: Group, holder: str, now_ns: int) -> str:
    reports = state.peer_reports(group)
    peer_unknown = group.lifecycle.run_state is GroupRunState.STOPPED and any(
        r.state is GroupRunState.UNKNOWN for r in reports.values()
    )
    if holder == state.node_name or (not holder and not peer_unknown):
        return group.lifecycle.run_state.name.lower()
    if not holder:
        return "unknown"
    report = reports.get(holder)
    if report is None or state.peers[holder].state(now_ns) in (PeerState.LOST, PeerState.NEVER_SEEN):
        return "unknown"  # it may still be running on the silent node
    return report.state.name.lower()


def _build_resource(
    state: EngineState, group: Group, member: ResourceState, holder: str, since: float | None, now_ns: int
) -> dict[str, object]:
    """Return the status of a resource. For one on another node, its group's state and `since` are reported."""
    is_local = holder == state.node_name or member.state not in (ResourcePhase.STOPPED,)
    resource_state, node = member.state.value, state.node_name
    if not is_local:
        resource_state, node = _group_run_state(state, group, holder, now_ns) if holder else "stopped", holder
        if group.frozen and resource_state == "starting":  # nothing starts it: it runs partly, and heartbeats omit how
            resource_state = "unknown"
    elif member.state is ResourcePhase.STOPPED:
        node = ""
    elif member.is_settling:
        resource_state = "starting"
    elif member.finding is MonitorFinding.FAILED:
        resource_state = "failed"
    return {
        "name": member.resource.name,
        "agent": _format_agent(member.resource),
        "state": resource_state,
        "node": node or None,
        "failcount": member.failures,
        "detail": member.detail if is_local else "",
        "since": _to_unix_time(member.since_ns, now_ns) if is_local else since,
        "reasons": [],
    }


def _build_disabled_resource(resource: Resource, run_state: str) -> dict[str, object]:
    return {
        "name": resource.name,
        "agent": _format_agent(resource),
        "state": run_state,
        "node": None,
        "failcount": 0,
        "reasons": [make_message("why-resource-disabled", resource=resource.name)],
        "disabled": True,
    }


def _format_agent(resource: Resource) -> str:
    return "address" if resource.address else f"{resource.agent}:{resource.kind}"


def _message_args(state: EngineState, group: Group, inputs: StatusInputs, now_ns: int) -> dict[str, str]:
    return group_message_args(state, group, inputs.failures, now_ns)


def group_message_args(
    state: EngineState, group: Group, failures: Mapping[tuple[str, str], str], now_ns: int, peer: str = ""
) -> dict[str, str]:
    """Return every argument that a "why-*" message about the group may use.

    `failures` has the latest failure by node and group. `peer` defaults to the holder, or the best-ranked other node.
    """
    holder = locate_group(state, group, now_ns)
    peer = peer or next((node for node in (holder, *state.rank_nodes(group)) if node in state.peers), state.node_name)
    local_failure, peer_failure = (
        failures.get((node, group.name), coded("failed-unknown-cause", node=node)) for node in (state.node_name, peer)
    )
    return {
        "current_node": holder or "-",
        "failed_here": local_failure,
        "failed_there": peer_failure,
        "group": group.definition.display_name,
        "peer": peer,
        "node": state.node_name,
        # A plan gives "node" and "peer" other meanings, but a blocker about DRBD is always about the local replica.
        "replica_node": state.node_name,
        "partner_node": next((node for node in group.definition.prefer if node != state.node_name), "-"),
        "previous_owner": group.election.vote or group.election.unlisted_node,
        "active": abbreviate_names([node for node in state.active_nodes(group, now_ns) if node != group.election.vote])
        or "-",
        "unprobed": abbreviate_names(state.unprobed_nodes(group, now_ns)) or "-",
        "preferred_node": state.failback_node(group),
        **{kind: _format_groups(state, getattr(group.definition, kind)) for kind in RELATIONS},
        "failover_time": format_time(delayed_takeover.reservation_end_s(state, group)),
        "failback_delay": format_duration(group.definition.failback_delay_ns / SECOND),
        "checks": abbreviate_names([check.definition.name for check in group.checks.failing]) or "-",
        "ping_target": group.environment.ping_target or "-",
        "ip": abbreviate_names(group.address_probe.ips) or "-",
        "mac": _format_macs(group.address_probe.foreign_macs) or "-",
        "holder": _format_macs(group.address_probe.peer_macs) or "-",
    }


def _format_groups(state: EngineState, ids: Iterable[str]) -> str:
    names = [state.groups[name].definition.display_name if name in state.groups else name for name in ids]
    return abbreviate_names(names) or "-"


def _list_reasons(state: EngineState, group: Group, location: str, inputs: StatusInputs, now_ns: int) -> list[Message]:
    """Return the value for `GroupStatus.reasons`. A lack of current data comes first, as it outlasts the others."""
    reasons = _explain_group(state, group, location, inputs, now_ns)
    if (obstacle := _explain_missing_replica(state, group, inputs, now_ns)) is None:
        return reasons
    return [obstacle, *(reason for reason in reasons if reason.code not in (obstacle.code, *TAKEOVER_PROGRESS_CODES))]


def _explain_missing_replica(state: EngineState, group: Group, inputs: StatusInputs, now_ns: int) -> Message | None:
    """Return why no reachable node has a DRBD replica on which the stopped group may start; None if one has."""
    obstacle = eligibility.find_replica_obstacle(state, group, now_ns)
    if obstacle is None or (not group.is_owner and _explain_not_running(state, group, now_ns) in STILL_SERVED_CODES):
        return None
    code, node = obstacle
    peer = node if node in state.peers else ""
    return make_message(f"why-{code}", **group_message_args(state, group, inputs.failures, now_ns, peer))


def _explain_pending_change(state: EngineState, group: Group, now_ns: int) -> list[Message]:
    """Return the message that says what a change of the group is waiting for, if it waits."""
    if group.donors:
        holder = state.groups.get(group.donors[0], group).definition.display_name
        return [make_message("why-resource-held", holder=holder, node=state.node_name)]
    if (group.is_removed or not group.is_current) and reconcile.is_frozen(state, group, now_ns):
        return [make_message("why-change-frozen")]
    if group.is_removed:
        return [make_message("why-group-removed")]
    if not group.is_cleared and (nodes := clearance.list_awaited_nodes(state, group, now_ns)):
        return [make_message("why-change-awaits-nodes", nodes=abbreviate_names(nodes))]
    return []


def _explain_group(state: EngineState, group: Group, location: str, inputs: StatusInputs, now_ns: int) -> list[Message]:
    """Return the messages that explain why the group runs on this node, or why it does not."""
    args = _message_args(state, group, inputs, now_ns)
    if group.phase is GroupPhase.BLOCKED:
        return [make_message("group-blocked", **args)]
    if group.phase is GroupPhase.SUSPENDED:
        return [make_message("why-suspended")]
    if group.phase is GroupPhase.STOPPING:
        stop_errors = (
            [make_message("why-stop-fails", **args)] if any(m.stop_failures for m in group.lifecycle.resources) else []
        )
        return [
            *stop_errors,
            make_message("stopping-because", reason=coded(f"why-{group.lifecycle.stop_reason[0]}", **args), **args),
        ]
    pending = _explain_pending_change(state, group, now_ns)
    if group.donors or group.is_removed:
        return pending
    displaced = location and state.pinned_node(group.name) not in ("", location) and not state.is_move_pending(group)
    pin = [make_message("why-pinned-elsewhere", **args)] if displaced else []
    if group.is_owner:
        code = choose_placement(state, group, now_ns).code
        waits = (
            group.phase in (GroupPhase.IDLE, GroupPhase.FOUND, GroupPhase.STARTING) or group.lifecycle.needs_recovery
        )
        if waits and state.is_enabled(group.name):
            code = controller.find_exclusion_blocker(state, group, now_ns) or code
        reasons = [*pending, *([make_message(f"why-{code}", **args)] if code else []), *pin]
        if group.decision == "O7":
            reasons.append(make_message("why-alone-no-ping-target", **args))
        return reasons
    code = _explain_not_running(state, group, now_ns)
    if not code and location in state.peers:
        code = (
            "pinned"
            if state.pinned_node(group.name) == location
            else eligibility.find_local_blocker(state, group, now_ns)
        )
    if code == Blocker.WITNESS and location in state.peers:
        code = ""  # nobody expects the group here
    codes = [code] if code and code != Blocker.NOT_LEADER else []  # `_explain_leader_checks` covers that
    if any(_refuses_start(peer, group) for name, peer in state.peers.items() if name != location):
        codes.append("start-failed-peer")
    return [*(make_message(f"why-{code}", **args) for code in dict.fromkeys(codes)), *pending, *pin]


def _explain_leader_checks(group: Group) -> list[Message]:
    names = [check.name for check in group.definition.checks if check.leader]
    return [make_message("why-follows-leader", checks=abbreviate_names(names))] if names else []


def _explain_not_running(state: EngineState, group: Group, now_ns: int) -> str:
    code = controller.select_policy(state).explain_not_running(state, group, now_ns)
    if group.takeover_delayed and code in (Blocker.TAKEOVER_DELAYED, Blocker.WITNESS):
        return "takeover-scheduled" if delayed_takeover.reservation_end_s(state, group) else Blocker.TAKEOVER_DELAYED
    return code


def _refuses_start(peer: PeerView, group: Group) -> bool:
    """True if the peer reports that the group failed to start there and that it will not retry."""
    report = peer.group_report(group.wire_id)
    return report is not None and report.refuses_start


def _is_down(peer: PeerView, group: Group) -> bool:
    """True if the peer reports the group as stopped or failed."""
    report = peer.group_report(group.wire_id)
    return report is not None and report.state in (GroupRunState.STOPPED, GroupRunState.FAILED)


def _build_pin(state: EngineState, group: Group, now_ns: int) -> dict[str, object] | None:
    node = state.pinned_node(group.name)
    override = state.overrides.get("pin", group.name)
    if not node or override is None:
        return None
    return {
        "group": group.name,
        "node": node,
        "kind": "pin",
        "by": override.by,
        "at": _format_iso_time(override.at_s),
        "expires": _format_iso_time(override.expires_s) if override.expires_s else None,
        "reason": override.reason or None,
    }


def _build_overrides(state: EngineState) -> Iterator[dict[str, object]]:
    """Yield the standby, stop and maintenance overrides whose node or group is still in the configuration."""
    subjects = {"standby": tuple(state.config.nodes), "stopped": tuple(state.groups)}
    subjects |= {"maintenance": subjects["standby"], "group-maintenance": subjects["stopped"]}
    kinds = {NODE_MAINTENANCE_OVERRIDE: "maintenance", FROZEN_OVERRIDE: "group-maintenance"}
    for override in state.overrides.all():
        kind = override.value and kinds.get(override.kind, override.value)
        if override.subject in subjects.get(kind, ()):
            yield {
                "kind": kind,
                "subject": override.subject,
                "by": override.by,
                "at": _format_iso_time(override.at_s),
                "reason": override.reason,
            }


def _format_iso_time(unix_s: int) -> str:
    return dt.datetime.fromtimestamp(unix_s, dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


# -- Alarms ------------------------------------------------------------------------------------------------------------

# These only state that a link is silent, not why.
INCONCLUSIVE_CAUSES = ("link-nothing-received", "link-nothing-received-unfiltered", "link-serial-no-data")
SEVERITY_BY_BLOCKER = {
    "vip-answers": "critical",
    "host-answers": "critical",
    "vip-foreign": "critical",
    "node-list-differs": "critical",
    "timing-unconfirmed": "critical",
    "ping-target-lost": "critical",
    "start-failed-here": "critical",
    "config-differs": "warning",
    "edited-here": "warning",
    "script-missing-here": "warning",
    "secret-missing-here": "warning",
    "one-way": "warning",
    "failback-damped": "warning",
    "address-no-subnet": "warning",
    "address-no-prefix": "warning",
    "address-device-down": "warning",
    "address-on-port": "critical",
    "takeover-delayed": "critical",
    "unlisted": "critical",
    "unprobed": "warning",
    "unfenced": "critical",
    "still-answers": "critical",
    "takeover-scheduled": "critical",
}


def find_duplicate_names(state: EngineState, inputs: StatusInputs) -> Iterator[tuple[str, str, str]]:
    """Yield (alarm code, node name, MAC addresses) for each other live host that uses a node's name.

    Heartbeats that list only the peer's own MAC addresses are ignored: they come from an earlier run of hbcored on the
    peer, or are replayed.
    """
    if inputs.duplicate_macs:
        yield (
            "alarm-join-refused" if state.membership.refused else "alarm-duplicate-node-name",
            state.node_name,
            _format_macs(inputs.duplicate_macs),
        )
    if state.peer_macs and not set(inputs.peer_duplicate_macs) <= set(state.peer_macs):
        yield "alarm-duplicate-node-ignored", ", ".join(state.peers), _format_macs(inputs.peer_duplicate_macs)


def _format_macs(macs: Iterable[bytes]) -> str:
    return ", ".join(mac.hex(":") for mac in macs)


def _expand_peer_alarms(
    state: EngineState, local: list[Alarm], inputs: StatusInputs, now_ns: int
) -> dict[str, list[Alarm]]:
    """Return the alarms that the peers report in their heartbeats, by node."""
    local_flags, now_s = alarm_summary.summarize(local, state.groups), time.time()
    reported = {
        name: [
            replace(alarm, since=inputs.peer_alarm_since.get((alarm.code, name), now_s))
            for alarm in alarm_summary.expand(name, _peer_flags(peer, now_ns), local_flags, now_s)
        ]
        for name, peer in state.peers.items()
        if peer.report.alarm_flags
    }
    inputs.peer_alarm_since = {(alarm.code, name): alarm.since for name, alarms in reported.items() for alarm in alarms}
    return reported


def _collect_alarms(state: EngineState, inputs: StatusInputs, now_ns: int) -> list[Alarm]:
    """Return this node's alarms, critical and newest first, and update the start times in `inputs`."""
    for name in inputs.pending_since_ns.keys() - state.groups.keys():
        del inputs.pending_since_ns[name]
    alarms: list[Alarm] = []

    def alarm(code: str, about: str, severity: str, since_ns: int = 0, **args: str) -> None:
        since = _to_unix_time(since_ns, now_ns) or inputs.alarm_since.get((code, about), time.time())
        level: Literal["warning", "critical"] = "critical" if severity == "critical" else "warning"
        alarms.append(Alarm(code=code, text=coded(code, **args), since=since, subject=about, severity=level))

    for peer in state.peers.values():
        _add_peer_alarms(state, peer, inputs, now_ns, alarm)
    if not quorum.is_quorate(state, quorum.two_way_peers(state, now_ns)):
        votes, expected = str(quorum.count_voters(state, now_ns)), str(len(state.config.nodes))
        alarm("alarm-no-majority", state.node_name, "critical", node=state.node_name, votes=votes, expected=expected)
    if forced_node := state.find_forced_node(now_ns):
        alarm("alarm-forced-quorum", forced_node, "warning", node=forced_node)
    add_version_alarms(state, inputs.config, now_ns, alarm)
    if others := ", ".join(_list_differing_peers(state, inputs)):
        alarm("alarm-config", others, "warning", node=others, differences=_locate_config_mismatch(state))
    for code, node, macs in find_duplicate_names(state, inputs):
        alarm(code, node, "critical", node=node, macs=macs)
    if state.config.watchdog and not state.pulse.watchdog_usable:
        alarm(
            "alarm-watchdog",
            state.node_name,
            "warning",
            device=state.config.watchdog,
            node=state.node_name,
            error=state.pulse.watchdog_error,
        )
    if state.config.majority and len(state.config.nodes) == 2:
        alarm("alarm-membership-change", state.node_name, "warning", nodes=" and ".join(state.config.nodes))
    if inputs.disk_error:
        alarm("alarm-disk", state.node_name, "critical", node=state.node_name, error=inputs.disk_error)
    if inputs.record_error:
        alarm("record-unwritable", state.node_name, "warning", error=inputs.record_error)
    if inputs.install_error:
        alarm(
            "alarm-restart-would-fail", state.node_name, "critical", node=state.node_name, reason=inputs.install_error
        )
    for warning in inputs.unit_warnings:
        alarm(warning.code, warning.subject, "warning", 0, node=state.node_name, **warning.args)
    if inputs.is_migrating:
        alarm("alarm-migration", "", "warning")
    if inputs.new_hostname:
        alarm("alarm-hostname-changed", state.node_name, "warning", node=state.node_name, hostname=inputs.new_hostname)
    if inputs.scsi_key_error:
        alarm("alarm-disk-lock", state.node_name, "critical", node=state.node_name, error=inputs.scsi_key_error)
    for device, result in inputs.fence_results.items():
        if result.error:
            alarm(
                "alarm-fence-redundancy"
                if has_working_device(device.node, inputs.fence_results, keep_off=state.quorum_forced)
                else "alarm-fence-device",
                f"{device.agent} {device.node}",
                "warning",
                node=device.node,
                agent=device.agent,
                error=result.error,
            )
    for name, paths in inputs.differing_secrets.items():
        if paths:
            alarm(
                "alarm-secret-differs", name, "warning", node=state.node_name, peer=name, paths=abbreviate_names(paths)
            )
    for mount in inputs.hung_mounts:
        alarm(
            "alarm-share",
            mount.group.name,
            "critical",
            group=mount.group.display_name,
            share=mount.device,
            directory=mount.directory,
            node=state.node_name,
        )
    for name, uses in inputs.missing_devices.items():
        alarm(
            "alarm-interface-missing", name, "warning", node=state.node_name, device=name, uses=abbreviate_names(uses)
        )
    for damaged in inputs.damaged_files:
        alarm(damaged.code, Path(damaged.path).name, "warning", 0, **dict(damaged.args))
    for name in _ping_targets(state):
        check = state.connectivity[name]
        if check.is_flapping(now_ns):
            alarm("alarm-ping-flapping", name, "warning", node=state.node_name, ping_target=name)
        elif not _is_ping_up(state, name, now_ns):
            alarm(
                "alarm-ping-unreachable", name, "warning", check.last_success_ns, node=state.node_name, ping_target=name
            )
    for group in state.groups.values():
        _add_group_alarms(state, group, inputs, now_ns, alarm)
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


def _build_ack(event: ClusterEvent) -> dict[str, object]:
    code, _, about = event.subject.partition(" ")
    actor = event.actor
    by = (actor.name or str(actor.uid)) if actor is not None else "-"
    return {
        "code": code,
        "subject": about,
        "by": by,
        "at": event.at,
        "reason": actor.reason if actor is not None else "",
    }


def _add_peer_alarms(
    state: EngineState, peer: PeerView, inputs: StatusInputs, now_ns: int, alarm: Callable[..., None]
) -> None:
    contact, unrelated = peer.state(now_ns), find_unrelated_links(state, peer, inputs.own_links)
    causes = {
        name: cause
        for name, cause in inputs.link_causes.items()
        if cause[0] not in INCONCLUSIVE_CAUSES and name not in unrelated
    }
    # Link faults explain a lost node only if every link has one. Otherwise the node may have lost power, and the faulty
    # link may have been silent before.
    severity = "critical" if causes.keys() >= peer.links.keys() - unrelated else "warning"
    for name, (code, args) in causes.items() if contact is PeerState.LOST else ():
        since, reason = peer.links[name].heard_ns, coded(code, **args)
        alarm("alarm-no-heartbeat", name, severity, since, node=peer.name, link=name, reason=reason)
    if peer.fence_attempt.error and contact is PeerState.LOST and not state.is_known_off(peer):
        code = "alarm-not-confirmed-off" if peer.fence_attempt.status_only else "alarm-fence-failed"
        alarm(code, peer.name, "critical", node=peer.name, error=peer.fence_attempt.error)
    if contact is PeerState.LOST and state.uses_majority and peer.heard_ns:
        counts = {"votes": str(quorum.count_voters(state, now_ns)), "needed": str(state.majority)}
        alarm("alarm-lost-node-quorum", peer.name, "critical", peer.heard_ns, node=peer.name, **counts)
    elif contact is PeerState.LOST and not state.membership.refused:
        alarm(
            "alarm-lost-node" if peer.heard_ns else "alarm-node-not-seen",
            peer.name,
            "critical",
            peer.heard_ns,
            node=peer.name,
        )
    elif contact is PeerState.ONE_WAY and peer.does_not_hear_us(now_ns):
        alarm("alarm-one-way", peer.name, "warning", peer.two_way_ns, node=peer.name)
    elif peer.report.mode is NodeMode.UNMANAGED:
        alarm("alarm-unmanaged", peer.name, "critical", node=peer.name)
    for name in (silent_links := find_silent_links(peer, unrelated, now_ns)):
        remaining = format_remaining_links(peer, unrelated, silent_links)
        alarm("alarm-link", name, "warning", peer.links[name].heard_ns, node=peer.name, link=name, left=remaining)


def _add_group_alarms(
    state: EngineState, group: Group, inputs: StatusInputs, now_ns: int, alarm: Callable[..., None]
) -> None:
    name, display_name = group.name, group.definition.display_name
    if events := ", ".join(group.hooks.failed):
        alarm("alarm-hook-failed", name, "warning", group=display_name, events=events, node=state.node_name)
    if state.maintenance_of(name) is not None:
        code, severity, args = _describe_maintenance(state, group, now_ns)
        alarm(code, name, severity, **args)
    if group.replicas and not state.is_witness:
        _add_replication_alarms(state, group, inputs, now_ns, alarm)
    _add_overdue_alarm(state, group, inputs, now_ns, alarm)
    if group.frozen:
        if len(nodes := _running_nodes(state, group, now_ns)) > 1:
            severity = "critical" if group.exclusive else "warning"
            alarm("alarm-duplicate", name, severity, group=display_name, nodes=", ".join(nodes))
        return
    code = "" if group.is_owner else _explain_not_running(state, group, now_ns)
    # This applies even while a peer runs the group, because this node could not take it over.
    if group.environment.problem in SEVERITY_BY_BLOCKER:
        code = group.environment.problem
    if group.lifecycle.failed:
        code = "start-failed-here"
    progress = inputs.config.progress
    if code == Blocker.CONFIG_DIFFERS and progress.current is not None:
        code = ""
    if code == Blocker.UNPROBED and progress.excuses(name):
        code = ""
    if code in SEVERITY_BY_BLOCKER:
        alarm(
            f"why-{code}",
            name,
            SEVERITY_BY_BLOCKER[code],
            group.lifecycle.since_ns,
            **_message_args(state, group, inputs, now_ns),
        )
    for node, report in state.peer_reports(group).items() if state.uses_majority else ():
        peer = state.peers[node]  # a node that is lost or still joining is reported as such
        if (
            report.state is GroupRunState.UNKNOWN
            and peer.state(now_ns) is PeerState.TWO_WAY
            and peer.report.mode is not NodeMode.JOINING
            and not progress.excuses(name)
        ):
            alarm("alarm-group-state-unknown", name, "warning", group=display_name, node=node)
            break
    standbys = [state.peers[node] for node in group.definition.prefer if node in state.peers]
    all_failed = bool(standbys) and all(_refuses_start(peer, group) for peer in standbys)
    if all_failed and group.lifecycle.run_state is GroupRunState.STARTED:
        alarm(
            "alarm-no-failover-target",
            name,
            "warning",
            group.lifecycle.since_ns,
            **_message_args(state, group, inputs, now_ns),
        )
    elif all_failed and not group.holds_lease and all(_is_down(peer, group) for peer in standbys):
        alarm(
            "why-start-failed-peer",
            name,
            "critical",
            group.lifecycle.since_ns,
            **_message_args(state, group, inputs, now_ns),
        )
    if group.phase is GroupPhase.STOPPING and any(entry.stop_failures for entry in group.lifecycle.resources):
        alarm(
            "why-stop-fails", name, "warning", group.lifecycle.since_ns, **_message_args(state, group, inputs, now_ns)
        )
    if group.phase is GroupPhase.BLOCKED:
        is_served = group.lifecycle.is_precautionary_stop and state.running_node(name, now_ns)
        severity = "warning" if is_served else "critical"
        alarm("group-blocked", name, severity, group.lifecycle.since_ns, group=display_name, node=state.node_name)
    _add_resource_alarms(state, group, alarm)
    if devices := ", ".join(group.environment.no_carrier):
        alarm(
            "alarm-carrier",
            name,
            "warning",
            group.carrier_lost_ns,
            group=display_name,
            node=state.node_name,
            device=devices,
        )
    _add_check_alarms(state, group, now_ns, alarm)
    if group.slow_stop_ns:
        alarm(
            "stop-slow",
            name,
            "warning",
            group=display_name,
            node=state.node_name,
            seconds=f"{group.slow_stop_ns / SECOND:.0f}",
        )
    if group.ownership.contested:
        alarm("both-hold", name, "critical", 0, group=display_name, peer=", ".join(state.peers))
    elif len(nodes := _running_nodes(state, group, now_ns)) > 1:
        alarm("alarm-duplicate", name, "critical", group=display_name, nodes=", ".join(nodes))
    if group.failback.manual:
        alarm("why-failback-damped", name, "warning", 0, group=display_name, preferred_node=state.failback_node(group))
    live = (state.node_name, *state.live_peers(now_ns))
    if failed := [node for node in group.definition.prefer if node in live and state.has_failed_earlier(node, group)]:
        alarm("alarm-failed-earlier", name, "warning", group=display_name, nodes=abbreviate_names(failed))
    if group.conflict.at_ns and now_ns - group.conflict.at_ns < CONFLICT_EXPIRY_NS:
        code, args = group.conflict_message
        alarm(code, name, "critical", group.conflict.at_ns, group=display_name, mac=group.conflict.mac, **args)


def _add_resource_alarms(state: EngineState, group: Group, alarm: Callable[..., None]) -> None:
    """Raise the alarms for status results that contradict what should run on this node."""
    lifecycle = group.lifecycle
    args = {"group": group.definition.display_name, "node": state.node_name}
    if lifecycle.stray_copies:
        names = abbreviate_names(lifecycle.stray_copies)
        alarm("alarm-stray-copy", group.name, "warning", lifecycle.stray_since_ns, resources=names, **args)
    for finding, code, severity in (
        (MonitorFinding.FAILED, "alarm-failure-ignored", "critical"),
        (MonitorFinding.UNUSABLE, "status-unusable", "warning"),
        (MonitorFinding.NOT_STOPPED, "status-not-stopped", "warning"),
    ):
        if entry := next((entry for entry in lifecycle.resources if entry.finding is finding), None):
            alarm(code, group.name, severity, resource=entry.resource.name, detail=entry.detail, **args)


def _add_overdue_alarm(
    state: EngineState, group: Group, inputs: StatusInputs, now_ns: int, alarm: Callable[..., None]
) -> None:
    """Raise an alarm if a wanted group has run nowhere for longer than its operations may take.

    A group that is stopped, failed or blocked on every node is critical at once, without this alarm.
    """
    run_states = {group.lifecycle.run_state}
    run_states.update(report.state for report in state.live_reports(group, now_ns))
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
        alarm("alarm-group-overdue", group.name, "critical", since_ns, group=group.definition.display_name)


def _add_replication_alarms(
    state: EngineState, group: Group, inputs: StatusInputs, now_ns: int, alarm: Callable[..., None]
) -> None:
    replicas.add_replica_alarms(state, group, inputs.replicas, now_ns, alarm)
    if replicas.list_unread_resources(state, group, inputs.replicas):
        return
    if reason := _explain_missing_replica(state, group, inputs, now_ns):
        display_name, text = group.definition.display_name, reason.coded
        if reason.code in ("why-replica-stale", "why-replica-unverified"):
            text = coded("drbd-or-promote", reason=text, group=display_name, node=get_argument(text, "replica_node"))
        alarm("alarm-drbd-no-eligible-node", group.name, "critical", group=display_name, reason=text)


def _add_check_alarms(state: EngineState, group: Group, now_ns: int, alarm: Callable[..., None]) -> None:
    """Raise the alarms for failing health checks. For those of the group, every node derives the same from heartbeats.

    A failure is expected on a node in standby, and while an operator has stopped the group.
    """
    name, display_name = group.name, group.definition.display_name
    if ignored := [entry.resource.name for entry in group.lifecycle.running if entry.check_passing is False]:
        args = {"node": state.node_name, "resources": abbreviate_names(ignored)}
        alarm("alarm-resource-check", name, "critical", group=display_name, **args)
    if not group.definition.checks or not state.is_enabled(name):
        return
    live, serving = health.list_live_nodes(state, group, now_ns), state.running_node(name, now_ns)
    results = {node: health.node_health(state, group, node) for node in live}
    failing = [node for node in live if results[node] is CheckHealth.FAILING]
    standbys = [node for node in failing if node != serving and not state.is_standby(node)]
    if serving in failing:
        alarm("alarm-check-active", name, "critical", group=display_name, node=serving)
    if not serving and health.is_barred_everywhere(state, group, now_ns):
        code = "alarm-no-leader" if group.definition.follows_leader else "alarm-check-stopped"
        barred = [node for node in live if not state.is_standby(node)]
        alarm(code, name, "critical", group=display_name, nodes=abbreviate_names(barred))
    elif standbys:
        alarm("alarm-check-standby", name, "warning", group=display_name, nodes=abbreviate_names(standbys))
    leaders = [node for node in live if results[node] is CheckHealth.PASSING and group.definition.follows_leader]
    # In a switchover, the new leader's check may run before the old one's.
    if len(leaders) > 1 and not health.is_settling(state, group, now_ns):
        alarm("alarm-several-leaders", name, "critical", group=display_name, nodes=abbreviate_names(leaders))


def _running_nodes(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the nodes that currently report the group as running.

    An exclusive group also counts while it is starting, stopping or blocked.
    """
    running = ACTIVE_STATES if group.exclusive else (GroupRunState.STARTED,)
    states = {node: r.state for node, r in state.peer_reports(group).items() if not state.peers[node].is_late(now_ns)}
    states[state.node_name] = group.lifecycle.run_state
    return sorted(node for node, run_state in states.items() if run_state in running)


def _add_director_alarms(node: str, director: LvsDirector, alarm: Callable[..., None]) -> None:
    """Raise the alarms of one load balancer. A standby checks the real servers too, but serves no clients."""
    if director.errors:
        reason = join_reasons(error.coded for error in director.errors)
        alarm("alarm-director", director.file, "warning", node=node, file=director.file, reason=reason)
    for service in director.services:
        args = {"node": node, "service": service.title or service.name or service.endpoint}
        if any(server.state in ("up", "unknown") for server in service.servers):
            if down := [server.endpoint for server in service.servers if server.state == "down"]:
                alarm("alarm-real-server", service.endpoint, "warning", servers=abbreviate_names(down), **args)
        elif director.serving:
            alarm("alarm-no-real-server", service.endpoint, "critical", **args)
        else:
            alarm("alarm-no-real-server-standby", service.endpoint, "warning", **args)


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
        if state.has_definition_mismatch(g)
    ]
    local_ids = {group.wire_id for group in state.groups.values()}
    peer_has_more = any(not local_ids.issuperset(peer.group_reports) for peer in state.peers.values())
    return abbreviate_names(lines) or ("haresources" if peer_has_more else coded("config-settings-files"))


def _format_duration(value_ns: int) -> str:
    return f"{value_ns / SECOND:g} s" if value_ns >= SECOND else f"{value_ns / MS:g} ms"


def _build_fence_devices(inputs: StatusInputs) -> list[dict[str, object]]:
    return [
        {"node": device.node, "agent": device.agent, "checked_at": result.at or None, "error": result.error}
        for device, result in inputs.fence_results.items()
    ]


def _build_settings(state: EngineState) -> list[dict[str, object]]:
    defaults = {d.option: d for d in state.config.applied_defaults}
    timing = state.config.timing
    effective = {
        "keepalive": _format_duration(timing.keepalive_ns),
        "warntime": _format_duration(timing.warntime_ns),
        "deadtime": _format_duration(timing.deadtime_ns),
        "initdead": _format_duration(timing.initdead_ns),
        "deadping": _format_duration(timing.deadping_ns),
        "auto_failback": "on" if state.config.auto_failback else "off",
    }
    settings: list[dict[str, object]] = []
    for option, value in effective.items():
        default = defaults.get(option)
        from_profile = {"heartbeat_default": default.heartbeat_default, "profile": default.profile} if default else {}
        settings.append({"option": option, "value": value, "source": "default" if default else "file", **from_profile})
    return settings
