"""Build the API's `ClusterStatus`, including the alarms, from the engine's state.

This module never changes the engine's state and makes no cluster decisions. Each message code in the status is
accompanied by its text.
"""

from __future__ import annotations

import datetime as dt
import time
from collections.abc import Iterable, Iterator
from functools import partial

from msgspec.structs import replace

from hbcore import __version__
from hbcore.api.analysis.alarms import KEY_MISMATCHES
from hbcore.api.analysis.refusals import add_refusals
from hbcore.api.errors import make_message
from hbcore.api.local_settings import build_local_settings
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.protocol import API_VERSION
from hbcore.api.schema.status import (
    Acknowledgment,
    Alarm,
    CheckState,
    ClusterStatus,
    EffectiveSetting,
    FenceDeviceStatus,
    GroupState,
    GroupStatus,
    LastServed,
    LinkStatus,
    LocationOverride,
    NodeState,
    NodeStatus,
    PingNodeStatus,
    Protection,
    ProtectionLevel,
    Quorum,
    ResourceStatus,
    RiskAcceptance,
    StateOverride,
    VersionRef,
)
from hbcore.daemon.api import alarm_summary, replicas
from hbcore.daemon.api.alarms import collect_alarms, expand_peer_alarms
from hbcore.daemon.api.reasons import (
    describe_maintenance,
    explain_leader_checks,
    explain_pending_change,
    find_maintained_holder,
    get_group_run_state,
    get_maintenance_stage,
    has_left_blocked,
    list_reasons,
)
from hbcore.daemon.api.refusals import find_refusal
from hbcore.daemon.api.status_inputs import StatusInputs, get_peer_flags, is_ping_up, list_ping_targets, to_unix_time
from hbcore.daemon.config_progress import list_reconciling
from hbcore.daemon.monitors.link_diagnosis import LinkCause
from hbcore.daemon.monitors.link_state import find_unrelated_links
from hbcore.daemon.monitors.split_brain import SPLIT_BRAIN_CODE
from hbcore.engine.engine import Engine
from hbcore.engine.groups.blockers import (
    CONSTRAINT_BLOCKERS,
    FOLLOWER_BLOCKERS,
    HOME_BLOCKERS,
    STANDBY_BLOCKERS,
    Blocker,
)
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.engine.groups.resource_state import MonitorFinding, ResourcePhase, ResourceState
from hbcore.engine.membership import off, quorum
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.membership.reports import definition_differs
from hbcore.engine.policy import eligibility, exclusion, health, home, interruption, replication
from hbcore.engine.policy.protection_gaps import find_protection_gaps, protection_level
from hbcore.engine.policy.target_placement import locate_group
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.messages.coded_text import coded
from hbcore.model.config import MS, SECOND, AcceptedRisk, Resource
from hbcore.model.heartbeat import AlarmFlag, Connectivity, NodeMode
from hbcore.model.override import (
    MaintenanceOverride,
    NodeMaintenanceOverride,
    OverrideKind,
    PinOverride,
    StandbyOverride,
    StopOverride,
)

CONNECTIVITY_LABELS = {
    Connectivity.NONE: "none",
    Connectivity.OK: "ok",
    Connectivity.FAILED: "failed",
    Connectivity.SUSPENDED: "suspended",
}
SIGNS_OF_A_DAEMON = (*KEY_MISMATCHES, "link-other-version")  # a peer that has left may be sending these heartbeats
PROTECTION_LEVELS: tuple[ProtectionLevel, ...] = ("none", "two-node", "address", "full")


def build_status(engine: Engine, inputs: StatusInputs, now_ns: int, *, for_merging: bool = False) -> ClusterStatus:
    """Return an immutable snapshot of the cluster as this node sees it.

    With `for_merging`, a group that simply runs on another node is only outlined, and does not count for `protection`.
    """
    state = engine.state.for_display()
    groups = state.groups.values()
    outlines = {
        g.name: outline for g in groups if for_merging and (outline := _outline_group(state, g, inputs, now_ns))
    }
    protections = {g.name: _build_protection(state, g, inputs, now_ns) for g in groups if g.name not in outlines}
    levels = {protection.level for protection in protections.values()}
    worst = next((level for level in PROTECTION_LEVELS if level in levels), PROTECTION_LEVELS[0])
    gaps = {gap.code: gap for protection in protections.values() for gap in protection.gaps}
    votes = quorum.count_voters(state, now_ns)
    alarms = collect_alarms(state, inputs, now_ns)
    peer_alarms = expand_peer_alarms(state, alarms, inputs, now_ns)
    unrelated = {name: find_unrelated_links(state, peer, inputs.own_links) for name, peer in state.peers.items()}
    status = ClusterStatus(
        api=API_VERSION,
        cluster=state.config.cluster,
        label=state.config.label,
        roll=inputs.roll,
        node=state.node_name,
        coordinator=None,
        generation=engine.generation,
        quorum=Quorum(
            quorate=quorum.is_quorate(state, quorum.two_way_peers(state, now_ns)),
            forced=state.quorum_forced,
            votes=votes,
            expected=len(state.config.nodes),
            mode="majority" if state.uses_majority else "two-node",
        ),
        protection=Protection(level=worst, gaps=list(gaps.values())),
        nodes=[_build_node(state, name, peer_alarms.get(name, []), inputs, now_ns) for name in state.config.nodes],
        links=[
            _build_link(state, peer, name, inputs, now_ns)
            for peer in state.peers.values()
            for name in peer.links
            if name not in unrelated[peer.name]
        ],
        groups=[outlines.get(g.name) or _build_group(state, g, protections[g.name], inputs, now_ns) for g in groups],
        location_overrides=[r for g in state.groups.values() if (r := _build_pin(state, g))],
        state_overrides=[*_build_overrides(state)],
        at=time.time(),
        version=__version__,
        pings=[_build_ping(state, name, now_ns) for name in list_ping_targets(state)],
        alarms=alarms,
        # A split brain's alarm ends with its acknowledgment, so one that is raised must never count as acknowledged.
        acknowledged=[ack for ack in map(_build_ack, inputs.acks.values()) if ack.code != SPLIT_BRAIN_CODE],
        settings=_build_settings(state),
        fence_devices=_build_fence_devices(inputs),
        checks=inputs.checks,
        replicas=list(replicas.build_replicas(state, inputs.replicas)),
        counters=dict(inputs.counters),
        pending=sum(1 for t in engine.pending_commands.values() if not t.finished_ns),
        local_settings=build_local_settings(replace(state.config, accepted_risks=inputs.accepted_risks)),
        applying=inputs.config.progress.current,
        reconciling=list_reconciling(state, now_ns),
        accepted_risks=[_build_acceptance(risk) for risk in inputs.accepted_risks],
    )
    return add_refusals(status, partial(find_refusal, engine.state, inputs, now_ns))


def compute_alarm_flags(state: EngineState, inputs: StatusInputs, now_ns: int) -> AlarmFlag:
    """Return the heartbeat flags that summarize this node's alarms and whether any health check is still pending."""
    state = state.for_display()
    flags = alarm_summary.summarize(collect_alarms(state, inputs, now_ns)) | inputs.disk_flag
    return flags | AlarmFlag.UNVERIFIED if any(_unverified_checks(state, inputs, now_ns)) else flags


# -- Nodes and links ---------------------------------------------------------------------------------------------------


def _build_node(state: EngineState, name: str, alarms: list[Alarm], inputs: StatusInputs, now_ns: int) -> NodeStatus:
    peer = state.peers.get(name)
    contact = peer.state(now_ns) if peer is not None else PeerState.TWO_WAY
    node_state = _get_node_state(state, name, contact, now_ns)
    if peer is None:
        connectivities = [state.group_connectivity(g, now_ns) for g in state.groups.values()]
        failures = sum(m.failures for g in state.groups.values() for m in g.lifecycle.resources)
        unverified = list(_unverified_checks(state, inputs, now_ns))
        incarnation = inputs.incarnation
        release = __version__
        digest = state.config_sync.digest
        version = state.config.version
        proposal = state.config_sync.proposal
    else:
        connectivities = [report.connectivity for report in peer.report.groups] if node_state != "offline" else []
        failures = sum(report.failed for report in peer.report.groups)
        unverified = []
        if AlarmFlag.UNVERIFIED in get_peer_flags(peer, now_ns):
            # The flag does not say which check is pending, but the configuration may leave only one.
            code = "unverified-peer" if _has_optional_checks(state, inputs) else "unverified-disk"
            unverified.append(make_message(code, node=name))
        incarnation = peer.incarnation
        release = peer.report.release
        digest = peer.report.config_digest
        version = peer.report.config_version
        proposal = peer.report.proposal
    worst = max(connectivities, key=lambda c: (c is Connectivity.FAILED, c), default=Connectivity.NONE)
    return NodeStatus(
        name=name,
        state=node_state,
        alarms=alarms,
        unverified=unverified,
        contact="self" if peer is None else contact.value,
        incarnation=incarnation,
        version=release,
        reasons=list(_explain_node(state, name, node_state, contact, inputs, now_ns)),
        failures=failures,
        connectivity=CONNECTIVITY_LABELS[worst],
        unreachable=inputs.unreachable.get(name),
        addresses=inputs.addresses.get(name, []),
        config_digest=f"{digest:08x}",
        config_version=VersionRef(number=version.number, digest=version.digest) if version.number else None,
        edited_files=proposal.digest,
        witness=name in state.config.witnesses,
    )


def _explain_node(
    state: EngineState, name: str, node_state: NodeState, contact: PeerState, inputs: StatusInputs, now_ns: int
) -> Iterator[Message]:
    override = state.overrides.get_entry(StandbyOverride, name)
    if node_state in ("standby", "offline") and override is not None:
        code = "standby-because" if override.reason else "standby-by"
        yield make_message(code, by=override.author or "-", reason=override.reason)
    peer = state.peers.get(name)
    if peer is None:
        return
    if peer.left and override is None and not any(_find_rejection(peer, link, inputs) for link in peer.links):
        yield make_message("node-stopped", node=name)  # a standby is probably rebooting, and needs no such advice
    if contact is PeerState.LOST and off.permits(state, peer, Purpose.SKIP_FENCING, now_ns):
        yield make_message("declared-off", node=name)


def _get_node_state(state: EngineState, name: str, contact: PeerState, now_ns: int) -> NodeState:
    peer = state.peers.get(name)
    mode = peer.report.mode if peer is not None else state.mode()
    if contact in (PeerState.LOST, PeerState.LEFT):
        return "offline"
    if peer is not None and peer.is_report_expired(now_ns):
        return "unknown"
    if mode in (NodeMode.JOINING, NodeMode.REFUSED):
        return "joining"
    if mode is NodeMode.UNMANAGED:
        return "unclean"
    if state.is_in_maintenance(name):
        return "maintenance"
    return "standby" if state.is_standby(name) or mode is NodeMode.STANDBY else "online"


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


def _build_link(state: EngineState, peer: PeerView, name: str, inputs: StatusInputs, now_ns: int) -> LinkStatus:
    link = peer.links[name]
    code, args = inputs.link_errors.get(name, ("", {}))
    link_state = link.state(now_ns, state.config.timing, state.lease)
    if link_state != "up" and name in inputs.link_causes:
        code, args = inputs.link_causes[name]
    elif peer.left and (rejection := _find_rejection(peer, name, inputs)):
        code, args = rejection  # a link that works with other peers is not diagnosed
    is_lost = link_state == "down"
    is_stopped = peer.left or (
        is_lost and any(has_left_blocked(state, peer, group, now_ns) for group in state.groups.values())
    )
    if is_stopped and code not in SIGNS_OF_A_DAEMON:
        code, args = "link-node-stopped", {}
    if not code and link_state != "up":
        code, args = f"link-is-{link_state}", {}
    return LinkStatus(
        name=name,
        peer=peer.name,
        state=link_state,
        rtt_ms=link.rtt_ns / MS if link.two_way_ns and link_state in ("up", "late") else None,
        reason=coded(code, **args) if code else None,
        media=link.media,
        age_ms=(now_ns - link.heard_ns) / MS if link.heard_ns else None,
        late=link.count_recent_late(now_ns),
    )


def _find_rejection(peer: PeerView, link: str, inputs: StatusInputs) -> LinkCause | None:
    """Return why the link rejects heartbeats for their key or version, unless another node is their source."""
    rejection = inputs.rejected.get(link)
    if rejection is None or rejection[0] not in SIGNS_OF_A_DAEMON:
        return None
    others = (addresses for node, addresses in inputs.addresses.items() if node != peer.name)
    return None if any(rejection[1]["source"] in addresses for addresses in others) else rejection


def _build_ping(state: EngineState, name: str, now_ns: int) -> PingNodeStatus:
    check = state.connectivity[name]
    ok = is_ping_up(state, name, now_ns)
    return PingNodeStatus(
        name=name,
        state="up" if ok else "down",
        rtt_ms=check.rtt_ns / MS if ok else None,
        age_ms=(now_ns - check.last_success_ns) / MS if check.last_success_ns else None,
    )


# -- Groups ------------------------------------------------------------------------------------------------------------


def _build_protection(state: EngineState, group: Group, inputs: StatusInputs, now_ns: int) -> Protection:
    gaps = find_protection_gaps(state, group, inputs.key_bits, now_ns)
    if group.name in inputs.unmonitored_groups:  # only systemd knows this, not the engine
        gaps.append(("no-process", ()))
    messages = [Message(code=code, text=coded(f"gap-{code}", **dict(args))) for code, args in gaps]
    return Protection(level=protection_level(gaps, group, uses_majority=state.uses_majority), gaps=messages)


def _build_group(
    state: EngineState, group: Group, protection: Protection, inputs: StatusInputs, now_ns: int
) -> GroupStatus:
    definition = group.definition
    holder = locate_group(state, group, now_ns) or _find_possible_holder(state, group, now_ns)
    if group.frozen:
        holder = find_maintained_holder(state, group, now_ns)
    run_state = get_group_run_state(state, group, holder, now_ns)
    since = to_unix_time(group.lifecycle.up_since_ns or group.lifecycle.since_ns, now_ns)
    if holder in state.peers:
        since = None if run_state == "unknown" else inputs.uptimes.get_remote_since(holder, group.wire_id)
    resources = _build_resources(state, group, holder, run_state if holder else "stopped", since, inputs, now_ns)
    uptime = inputs.uptimes.local.get(group.name)
    runs_here = run_state == "started" and holder == state.node_name
    if uptime and (runs_here or group.stays_up):
        since = uptime.since or since
    status = GroupStatus(
        name=group.name,
        title=definition.title,
        state=run_state,
        node=(holder or None) if run_state != "stopped" else None,
        prefer=list(definition.prefer),
        excluded_nodes=list(definition.excluded or ()),
        protection=protection,
        reasons=[*list_reasons(state, group, holder, inputs, now_ns), *explain_leader_checks(group)],
        resources=resources,
        exclusive=definition.exclusive,
        exclusive_reason=make_message(definition.exclusive_reason, source=definition.exclusive_source),
        epoch=group.ownership.epoch,
        since=since,
        target_state="started" if state.is_wanted(group.name) else "stopped",
        failback="auto" if state.config.has_auto_failback(definition) and not group.failback.manual else "manual",
        takeover="manual" if _needs_operator(state, group, holder) else "auto",
        home=(home.find_home(state, group, now_ns) or None) if definition.has_manual_failover else None,
        failover_blocker=_find_failover_blocker(state, inputs, group, holder, now_ns)
        if run_state == "started"
        else None,
        withheld_nodes=_list_withheld_nodes(state, group, holder, run_state, now_ns),
        has_checks=bool(definition.checks) or any(resource.check for resource in definition.resources),
        health=_build_health(state, group, now_ns) if definition.checks else {},
        interruption="" if run_state == "started" else interruption.classify(state, group, now_ns),
        last_served=_build_last_served(state, group, inputs),
    )
    return _apply_maintenance(status, state, group, holder, now_ns)


def _outline_group(state: EngineState, group: Group, inputs: StatusInputs, now_ns: int) -> GroupStatus | None:
    """Return the little that a merged view takes from a node about a group that runs elsewhere; otherwise None.

    The owner speaks for a started group (`hbcore.api.analysis.cluster_view`). If every node described it, a merged
    view would cost the cluster one description for each group and node.
    """
    if group.phase is not GroupPhase.IDLE or any(member.failures for member in group.lifecycle.resources):
        return None
    holder = locate_group(state, group, now_ns)
    if holder not in state.peers or get_group_run_state(state, group, holder, now_ns) != "started":
        return None
    return GroupStatus(
        name=group.name,
        state="started",
        node=holder,
        prefer=[],
        protection=Protection(level=PROTECTION_LEVELS[0], gaps=[]),
        reasons=[],
        resources=[],
        last_served=_build_last_served(state, group, inputs),
    )


def _build_last_served(state: EngineState, group: Group, inputs: StatusInputs) -> list[LastServed]:
    if state.node_name not in group.configured.prefer or group.is_removed:
        return []
    return [LastServed(node=state.node_name, at=inputs.last_served.get(group.name))]


def _apply_maintenance(status: GroupStatus, state: EngineState, group: Group, holder: str, now_ns: int) -> GroupStatus:
    """Return the status as it is shown while the group is in maintenance, if it is."""
    stage = get_maintenance_stage(state, group, now_ns)
    if not stage:
        return status
    code, args = describe_maintenance(state, group, now_ns)
    reasons = [make_message(code, **args), *explain_pending_change(state, group, now_ns)]
    status = replace(status, maintenance=stage, reasons=reasons, failover_blocker=None, interruption="")
    if group.frozen and stage != "pending":
        return replace(status, state="maintenance", node=holder or None)
    return status


def _build_resources(
    state: EngineState,
    group: Group,
    holder: str,
    run_state: str,
    since: float | None,
    inputs: StatusInputs,
    now_ns: int,
) -> list[ResourceStatus]:
    """Return the status of a group's resources, with the disabled ones last."""
    resources = []
    uptime = inputs.uptimes.local.get(group.name)
    for member in group.lifecycle.resources:
        resource = _build_resource(state, group, member, holder, run_state, since, now_ns)
        runs_here = resource.state == "started" and resource.node == state.node_name
        # A resource keeps its uptime while another one of the group is down.
        if runs_here and uptime and resource.name in uptime.resources:
            resource = replace(resource, since=uptime.resources[resource.name])
        resources.append(resource)
    is_doubtful = holder in state.peers and definition_differs(state.peers[holder], group)
    active_names = {resource.name for resource in group.definition.resources}
    for item in group.definition.disabled:
        if item.name not in active_names:
            resources.append(_build_disabled_resource(item, "unknown" if is_doubtful else "stopped"))
    return resources


def _build_health(state: EngineState, group: Group, now_ns: int) -> dict[str, CheckState]:
    """Return the combined result of the group's checks by node. What a lost node last reported is no longer known."""
    absent = {name for name, peer in state.peers.items() if peer.left or peer.is_report_expired(now_ns)}
    return {
        node: "unknown" if node in absent else health.node_health(state, group, node).value
        for node in group.definition.prefer
    }


def _find_possible_holder(state: EngineState, group: Group, now_ns: int) -> str:
    """Return a lost node that may be running the exclusive group, or "" if there is none. Majority mode only."""
    holders = exclusion.silent_holders(state, group, now_ns) if state.uses_majority else []
    names = [peer.name for peer in holders if not off.permits(state, peer, Purpose.TAKE_OVER, now_ns, group)]
    return next((node for node in (group.election.vote, *state.rank_nodes(group)) if node in names), "")


def _list_withheld_nodes(
    state: EngineState, group: Group, holder: str, run_state: GroupState, now_ns: int
) -> list[str]:
    """Return the value for `GroupStatus.withheld_nodes`. A pin withholds no node, because it is only a preference."""
    if run_state in ("started", "blocked") or not state.is_enabled(group.name):
        return []
    standbys = [node for node in group.definition.prefer if state.is_standby(node)]
    if not standbys or not quorum.is_quorate(state, quorum.two_way_peers(state, now_ns)):
        return []
    if run_state in ("starting", "stopping") and holder in standbys:
        return []
    # No node can start the group until its stop has succeeded, and heartbeats do not show whether a peer's has failed.
    has_failed_stop = any(entry.stop_failures for entry in group.lifecycle.resources)
    if run_state == "stopping" and (holder in state.peers or has_failed_stop):
        return []
    is_planned = interruption.classify(state, group, now_ns) == "planned"
    withheld = []
    for node in group.definition.prefer:
        if eligibility.find_blocker(state, node, group, now_ns, CONSTRAINT_BLOCKERS | STANDBY_BLOCKERS):
            continue
        if node in standbys:
            withheld.append(node)
        elif is_planned or not state.reports.has_failed_earlier(node, group):
            return []  # the advice must not change with each retry
    return withheld


def _needs_operator(state: EngineState, group: Group, owner: str) -> bool:
    """True if, by configuration, the group does not fail over automatically when its owner is lost."""
    config = state.config
    owner = owner or state.preferred_node(group)
    unprotected = bool(group.replicas) and replication.is_unprotected(state, group)
    return (
        group.definition.has_manual_failover
        or (group.exclusive and state.get_fencing_config(group).fence_method(owner, group.definition) == "manual")
        or bool(replication.forecast_takeover_blocker(config, group.definition, owner, unprotected=unprotected))
    )


def _find_failover_blocker(
    state: EngineState, inputs: StatusInputs, group: Group, owner: str, now_ns: int
) -> Message | None:
    """Return why no other node could take the group over if `owner` failed now; None if one could.

    Constraints are ignored, because the related groups would move too. State disks and fence devices raise alarms.
    A follower counts as a standby, because its service would elect a new leader.
    """
    name = group.definition.display_name
    standbys = [node for node in group.definition.prefer if node != owner]
    ignored = CONSTRAINT_BLOCKERS | FOLLOWER_BLOCKERS | HOME_BLOCKERS
    if inputs.config.progress.current is not None:  # every change leaves the standbys outdated for a moment
        ignored |= {Blocker.CONFIG_DIFFERS}
    if all(eligibility.find_blocker(state, node, group, now_ns, ignored) for node in standbys):
        return make_message("failover-no-standby", group=name, nodes=abbreviate_names(standbys) or "-")
    if state.uses_majority:
        survivors = (node for node in quorum.two_way_nodes(state, now_ns) if node != owner)
        if (votes := quorum.count_electors(state, group, survivors)) < state.majority:
            return make_message(
                "failover-no-votes", group=name, node=owner, votes=str(votes), needed=str(state.majority)
            )
    return None


def _build_resource(
    state: EngineState,
    group: Group,
    member: ResourceState,
    holder: str,
    run_state: str,
    since: float | None,
    now_ns: int,
) -> ResourceStatus:
    """Return the status of a resource. For one on another node, its group's state and `since` are reported."""
    is_local = holder == state.node_name or member.state not in (ResourcePhase.STOPPED,)
    resource_state: str = member.state.value
    node = state.node_name
    if not is_local:
        resource_state = run_state
        node = holder
        if group.frozen and resource_state == "starting":  # nothing starts it: it runs partly, and heartbeats omit how
            resource_state = "unknown"
    elif member.state is ResourcePhase.STOPPED:
        node = ""
    elif member.is_start_unconfirmed:
        resource_state = "starting"
    elif member.finding is MonitorFinding.FAILED:
        resource_state = "failed"
    return ResourceStatus(
        name=member.resource.name,
        agent=_format_agent(member.resource),
        state=resource_state,
        node=node or None,
        failcount=member.failures,
        detail=member.detail if is_local else "",
        since=to_unix_time(member.since_ns, now_ns) if is_local else since,
        reasons=[],
    )


def _build_disabled_resource(resource: Resource, run_state: str) -> ResourceStatus:
    return ResourceStatus(
        name=resource.name,
        agent=_format_agent(resource),
        state=run_state,
        node=None,
        failcount=0,
        reasons=[make_message("why-resource-disabled", resource=resource.name)],
        disabled=True,
    )


def _format_agent(resource: Resource) -> str:
    return "address" if resource.address else f"{resource.agent}:{resource.kind}"


def _build_pin(state: EngineState, group: Group) -> LocationOverride | None:
    override = state.overrides.get(PinOverride, group.name)
    if override is None:
        return None
    return LocationOverride(
        group=group.name,
        node=override.node,
        kind="pin",
        by=override.author,
        at=_format_iso_time(override.at_s),
        expires=_format_iso_time(override.expires_s) if override.expires_s else None,
        reason=override.reason or None,
        procedure=override.procedure.value,
    )


def _build_overrides(state: EngineState) -> Iterator[StateOverride]:
    """Yield the standby, stop and maintenance overrides whose node or group is still in the configuration."""
    listed: tuple[tuple[str, OverrideKind, Iterable[str]], ...] = (
        ("group-maintenance", MaintenanceOverride, state.groups),
        ("maintenance", NodeMaintenanceOverride, state.config.nodes),
        ("standby", StandbyOverride, state.config.nodes),
        ("stopped", StopOverride, state.overrides.identities.keys() & state.groups),
    )
    for label, kind, subjects in listed:
        for override in filter(None, (state.overrides.get(kind, subject) for subject in sorted(subjects))):
            yield StateOverride(
                kind=label,
                subject=override.subject,
                by=override.author,
                at=_format_iso_time(override.at_s),
                reason=override.reason,
                procedure=override.procedure.value,
            )


def _format_iso_time(unix_s: int) -> str:
    return dt.datetime.fromtimestamp(unix_s, dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


# -- Acknowledgments, fence devices and settings -----------------------------------------------------------------------


def _build_ack(event: ClusterEvent) -> Acknowledgment:
    code, _, about = event.subject.partition(" ")
    actor = event.actor
    by = (actor.name or str(actor.uid)) if actor is not None else "-"
    return Acknowledgment(
        code=code,
        subject=about,
        by=by,
        at=event.at,
        reason=actor.reason if actor is not None else "",
    )


def _format_duration(value_ns: int) -> str:
    return f"{value_ns / SECOND:g} s" if value_ns >= SECOND else f"{value_ns / MS:g} ms"


def _build_acceptance(risk: AcceptedRisk) -> RiskAcceptance:
    return RiskAcceptance(
        risk=risk.risk, reason=risk.reason, nodes=list(risk.nodes), groups=list(risk.groups), by=risk.by, date=risk.date
    )


def _build_fence_devices(inputs: StatusInputs) -> list[FenceDeviceStatus]:
    return [
        FenceDeviceStatus(node=device.node, agent=device.agent, checked_at=result.at or None, error=result.error)
        for device, result in inputs.fence_results.items()
    ]


def _build_settings(state: EngineState) -> list[EffectiveSetting]:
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
    settings = []
    for option, value in effective.items():
        setting = EffectiveSetting(option=option, value=value, source="file")
        if default := defaults.get(option):
            setting = replace(
                setting, source="default", heartbeat_default=default.heartbeat_default, profile=default.profile
            )
        settings.append(setting)
    return settings
