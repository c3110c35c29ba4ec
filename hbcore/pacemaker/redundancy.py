"""Determine whether a failover would succeed: that takes another eligible node, quorum and a fence device."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from math import inf
from xml.etree.ElementTree import Element

from msgspec.structs import replace

from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import FenceDeviceStatus, GroupStatus, ResourceStatus
from hbcore.messages.coded_text import coded, join_reasons, ref_of
from hbcore.pacemaker.cib.constraints import BAN_ID_PREFIX, is_true, match_names
from hbcore.pacemaker.group_status import STONITH_PREFIX, ResourceContext, get_resource_id
from hbcore.pacemaker.quorum import build_quorum, forecast_quorum
from hbcore.pacemaker.snapshot import PacemakerSnapshot
from hbcore.pacemaker.stop_reasons import StopCauses, find_placement_blocker, find_score_blocker

_REPAIRS = {  # by the reason why a node is not eligible
    "pcmk-ineligible-standby": "pcmk-repair-online",
    "pcmk-ineligible-maintenance": "remedy-pcmk-result-node-maintenance",
    "pcmk-ineligible-failed": "remedy-alarm-failed-earlier",
    "pcmk-ineligible-no-score": "pcmk-repair-replica",
    "pcmk-ineligible-negative-score": "pcmk-repair-replica",
    "pcmk-ineligible-promotion-banned": "pcmk-repair-constraint",
    "pcmk-ineligible-banned": "pcmk-repair-constraint",
    "pcmk-ineligible-banned-until": "pcmk-repair-constraint",
    "pcmk-ineligible-no-location": "pcmk-repair-constraint",
}


def assess_failover(group: GroupStatus, snapshot: PacemakerSnapshot, context: ResourceContext) -> GroupStatus:
    """Return the group with `failover_blocker` set if no other node could take it, or its primary, over.

    If the configuration confines it to one node, which is the administrator's choice, its failover is manual instead.
    Colocations are ignored, because the related groups would move too.
    """
    if group.state != "started" or group.node is None or group.kind == "fencing" or group.failover_blocker:
        return group
    causes = context.causes
    names = [group.name, *dict.fromkeys(get_resource_id(item) for item in group.resources if not item.disabled)]
    if group.instances:
        has_scores = any(item.promotion_score is not None for item in group.placements)
        blockers = [
            find_placement_blocker(causes, names, item.node, promoted=True)
            or (find_score_blocker(item.node, item.promotion_score) if has_scores else "")
            for item in group.placements
            if item.role == "unpromoted"
        ]
        if not blockers or not group.primaries:
            return group
    else:
        others = [node for node in context.clone_hosts if node != group.node and not _is_excluded(causes, names, node)]
        if not others:
            return replace(group, takeover="manual")
        blockers = [find_placement_blocker(causes, names, node, promoted=False) for node in others]
    if all(blockers):
        repair = _advise_on_blockers(group.name, blockers)
        blocker = make_message("pcmk-failover-blocked", group=group.name, reasons=join_reasons(blockers), repair=repair)
        return replace(group, failover_blocker=blocker)
    return replace(group, failover_blocker=_check_quorum(group.name, group.node, snapshot))


def _advise_on_blockers(group: str, blockers: Sequence[str]) -> str:
    """Return the easiest step that would make one of the other nodes eligible. Each blocker is about one node."""
    references = [ref for ref in map(ref_of, blockers) if ref is not None]
    if any(str(ref["args"].get("id", "")).startswith(BAN_ID_PREFIX) for ref in references):
        return coded("pcmk-repair-unpin", group=group)
    nodes = {ref["code"]: ref["args"].get("node", "") for ref in references}
    for code, step in _REPAIRS.items():
        if code in nodes:
            return coded(step, group=group, node=nodes[code])
    return coded("step-check-node", node=", ".join(map(str, nodes.values())))


def _is_excluded(causes: StopCauses, names: Sequence[str], node: str) -> bool:
    """True if the configuration keeps a resource off a node for good, unlike a ban or a rule on node attributes."""
    locations = [item for name in names for item in causes.locations.get(name, ()) if item.node == node]
    return (not causes.symmetric and not locations) or any(
        item.score == -inf and not (item.conditional or item.until or item.id.startswith(BAN_ID_PREFIX))
        for item in locations
    )


def _check_quorum(group: str, node: str, snapshot: PacemakerSnapshot) -> Message | None:
    quorum = build_quorum(snapshot)
    forecast = forecast_quorum(snapshot, [node])
    if forecast.is_kept or not quorum.needed or not quorum.quorate or quorum.mode == "ignore":
        return None
    return make_message("failover-no-votes", group=group, node=node, votes=forecast.votes, needed=quorum.needed)


# -- Fencing -----------------------------------------------------------------------------------------------------------


def has_watchdog_fencing(snapshot: PacemakerSnapshot) -> bool:
    """True if a lost node resets itself through SBD, and Pacemaker has been told how long to wait for that."""
    has_timeout = any(digit in snapshot.get_property("stonith-watchdog-timeout") for digit in "123456789")
    return has_timeout and is_true(snapshot.get_property("have-watchdog"))


def map_fence_devices(
    snapshot: PacemakerSnapshot,
    groups: Sequence[GroupStatus],
    context: ResourceContext,
    local_node: str,
    unlisted: Collection[str],
) -> dict[str, list[FenceDeviceStatus]]:
    """Return the enabled fence devices of each node. The list is empty if they do not suffice to fence it.

    A device counts only if another member may use it, because a lost node cannot fence itself. Guest nodes are omitted,
    because they are fenced by stopping their containers.

    Args:
        snapshot: The state of the cluster.
        groups: The status of all groups.
        context: The lookup tables.
        local_node: The name of this node.
        unlisted: The nodes for which `stonith_admin --list` has found no device. It knows only the devices that may
            run on this node, so it counts only for those, and only if the CIB does not name their targets.
    """
    nodes = [node.get("name", "") for node in snapshot.mon.iterfind("nodes/node") if not node.get("id_as_resource")]
    members = [node.get("name", "") for node in snapshot.mon.iterfind("nodes/node[@type='member']")]
    covered: dict[str, list[str]] = {}  # by device
    states: dict[str, FenceDeviceStatus] = {}
    for group in groups:
        for item in group.resources:
            if not item.agent.startswith(STONITH_PREFIX) or item.disabled or group.target_state == "stopped":
                continue
            name = get_resource_id(item)
            if name not in states or item.state == "started":  # one instance of a cloned device suffices
                states[name] = _describe_device(item)
            node_attributes = context.node_attributes.get(local_node, {})
            parameters = context.parameters.read(context.definitions.get(name), node_attributes, context.at)
            if (targets := _read_targets(parameters)) is not None:
                covered[name] = [node for node in nodes if node.lower() in targets]
            elif find_placement_blocker(context.causes, [name, group.name], local_node, promoted=False):
                covered[name] = nodes
            else:
                covered[name] = [node for node in nodes if node not in unlisted]
            users = {node for node in members if _may_use_device(context.causes, {name, group.name}, node)}
            covered[name] = [node for node in covered[name] if users - {node} or members == [node]]

    def list_devices(node: str) -> list[FenceDeviceStatus]:
        devices = [name for name, targets in covered.items() if node in targets]
        if can_fence(snapshot.cib, node, context.node_attributes.get(node, {}), devices):
            return [replace(states[name], node=node) for name in devices]
        return [FenceDeviceStatus(node=node, agent="watchdog")] if has_watchdog_fencing(snapshot) else []

    return {node: list_devices(node) for node in nodes}


def _may_use_device(causes: StopCauses, names: Collection[str], node: str) -> bool:
    """True if pacemaker-fenced registers the device on `node`. Any negative score prevents that, but no standby."""
    scores = [item.score for name in names for item in causes.locations.get(name, ()) if item.node == node]
    return (causes.symmetric or bool(scores)) and -inf not in scores and sum(scores) >= 0


def _describe_device(resource: ResourceStatus) -> FenceDeviceStatus:
    """Return the state of a fence device, without a node. Pacemaker checks a device when it starts or monitors it."""
    has_failed = resource.state in ("failed", "blocked")
    return FenceDeviceStatus(
        node="",
        agent=resource.agent.removeprefix(STONITH_PREFIX),
        checked_at=resource.since if has_failed or resource.state == "started" else None,
        error=coded("incident-fence-resource", subject=get_resource_id(resource)) if has_failed else "",
    )


def can_fence(cib: Element, node: str, node_attributes: Mapping[str, str], devices: Collection[str]) -> bool:
    """True if the devices that cover a node suffice to fence it.

    A node with fencing levels needs all devices of one level, because Pacemaker tries no others.
    """
    levels = _list_levels(cib, node, node_attributes)
    return any(all(name in devices for name in level) for level in levels) if levels else bool(devices)


def _list_levels(cib: Element, node: str, node_attributes: Mapping[str, str]) -> list[list[str]]:
    """Return the devices of each fencing level of a node. Levels that name it replace those that only match it."""
    levels = cib.findall("configuration/fencing-topology/fencing-level")
    selected = [level for level in levels if level.get("target", "").lower() == node.lower()] or [
        level
        for level in levels
        if match_names(level.get("target-pattern", ""), [node])
        or (level.get("target-attribute"), level.get("target-value")) in node_attributes.items()
    ]
    return [level.get("devices", "").split(",") for level in selected]


def _read_targets(parameters: Mapping[str, str]) -> set[str] | None:
    """Return the nodes in a device's static list, in lower case, or None if it has none (pacemaker-fenced(7))."""
    if parameters.get("pcmk_host_check", "static-list") != "static-list":
        return None
    entries = " ".join(parameters.get(name, "") for name in ("pcmk_host_list", "pcmk_host_map"))
    return {re.split("[:=]", entry)[0] for entry in re.findall(r"[^\s,;]+", entries.lower())} or None
