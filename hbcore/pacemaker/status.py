"""Convert a Pacemaker snapshot to the API's `ClusterStatus`.

The functions are pure and tolerate missing attributes in the tools' output. Resource locations and states are taken
from crm_mon.
"""

from __future__ import annotations

import zlib
from collections.abc import Container, Iterator, Mapping, Sequence
from itertools import count
from xml.etree.ElementTree import Element

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.errors import make_message
from hbcore.api.schema import (
    API_VERSION,
    Alarm,
    CloneInstance,
    ClusterStatus,
    EffectiveSetting,
    GroupState,
    GroupStatus,
    LinkStatus,
    LocationOverride,
    Message,
    NodeState,
    NodeStatus,
    Protection,
    Quorum,
    ResourceStatus,
)
from hbcore.config.parsers.haresources import is_secret
from hbcore.messages.coded_text import coded
from hbcore.pacemaker import history
from hbcore.pacemaker.cib import constraints
from hbcore.pacemaker.cib.constraints import BAN_ID_PREFIX, MOVE_ID_PREFIX, LocationConstraint
from hbcore.pacemaker.history import OperationRecord, parse_int
from hbcore.pacemaker.snapshot import LOCAL_HOSTNAME_KEY, PacemakerSnapshot
from hbcore.pacemaker.stop_reasons import StopCauses, collect_stop_causes, explain_stopped, strip_clone_suffix
from hbcore.redact import mask_secrets

MAX_LINKS = 8  # corosync.conf(5), linknumber
DEFAULT_TOKEN_MS = "1000"  # corosync's own default (corosync.conf(5), token)
STONITH_PREFIX = "stonith:"
MAX_DETAIL_CHARS = 200
INFINITY = 1_000_000  # Pacemaker's INFINITY; a single fatal failure sets the fail count to it
PROMOTED_ROLES = ("Promoted", "Master")  # Pacemaker 2.1 renamed the roles
UNPROMOTED_ROLES = ("Unpromoted", "Slave")
STATE_PRECEDENCE: tuple[GroupState, ...] = ("blocked", "failed", "stopping", "starting")


class ResourceContext(Struct, frozen=True):
    """Lookup tables for building the status of resources. The mappings are keyed by resource name."""

    operations: Mapping[str, list[OperationRecord]]
    causes: StopCauses
    primitives: Mapping[str, Element]  # from the CIB
    fail_counts: Mapping[str, dict[str, int]]  # resource -> node -> count
    unclean_nodes: frozenset[str]


def build_status(snapshot: PacemakerSnapshot, operations: Sequence[OperationRecord], at: float) -> ClusterStatus:
    """Build the cluster status from a snapshot.

    Args:
        snapshot: The output of Pacemaker's and Corosync's tools.
        operations: `history.parse_operations` of the snapshot's CIB.
        at: When the snapshot was taken, in Unix seconds.
    """
    mon, cib, corosync = snapshot.mon, snapshot.cib, snapshot.corosync
    ops_by_resource: dict[str, list[OperationRecord]] = {}
    for record in operations:
        ops_by_resource.setdefault(strip_clone_suffix(record.resource), []).append(record)
    primitives = {item.get("id", ""): item for item in cib.iterfind("configuration/resources//primitive")}
    context = ResourceContext(
        ops_by_resource,
        collect_stop_causes(snapshot, operations),
        primitives,
        _parse_fail_counts(mon),
        _find_unclean_nodes(mon),
    )
    dc, options = _find_or_empty(mon, "summary/current_dc"), _find_or_empty(mon, "summary/cluster_options")
    names_by_id = {node.get("id", ""): node.get("name", "") for node in mon.iterfind("nodes/node")}
    hostname = corosync.get(LOCAL_HOSTNAME_KEY, "")
    local_node = names_by_id.get(corosync.get("Node ID", "")) or (
        hostname if hostname in names_by_id.values() else next(iter(names_by_id.values()), "?")
    )
    groups = [_build_group(item, context) for item in mon.iterfind("resources/*")]
    # crm_mon lists the newest record first; reversing lets it override the older ones.
    fence_states = {record.node: record.state for record in reversed([*history.parse_fence_history(mon)])}
    nodes = [
        _build_node(item, local_node, fence_states, context.fail_counts, _list_addresses(corosync, item.get("id", "")))
        for item in mon.iterfind("nodes/node")
    ]
    fence_failed = {name for name, fence_state in fence_states.items() if fence_state == "failed"}
    gaps = _find_protection_gaps(options, groups)
    fingerprint = repr([(n.name, n.state) for n in nodes] + [(g.name, g.state, g.node) for g in groups])
    return ClusterStatus(
        api=API_VERSION,
        cluster=corosync.get("totem.cluster_name") or _get_cluster_property(cib, "cluster-name") or "pacemaker",
        node=local_node,
        coordinator=dc.get("name"),
        generation=zlib.crc32(fingerprint.encode()),
        quorum=Quorum(
            quorate=dc.get("with_quorum") == "true",
            votes=parse_int(corosync.get("Total votes")) or sum(node.contact in ("self", "two-way") for node in nodes),
            expected=parse_int(corosync.get("Expected votes")) or len(nodes),
            mode=options.get("no-quorum-policy", ""),
        ),
        protection=Protection(level="none" if gaps else "full", gaps=gaps),
        nodes=nodes,
        links=list(build_links(corosync, names_by_id)),
        groups=groups,
        location_overrides=list(_build_overrides(cib)),
        at=at,
        version=f"Pacemaker {dc.get('version', '').partition('-')[0]}".strip(),
        alarms=list(_build_alarms(context.causes, operations, nodes, fence_failed, at)),
        settings=list(_build_settings(cib, corosync)),
        pending=sum(record.outcome == "running" for record in operations),
    )


# -- Nodes and links ---------------------------------------------------------------------------------------------------


def _build_node(
    item: Element,
    local_node: str,
    fence_states: Mapping[str, str],
    fail_counts: Mapping[str, Mapping[str, int]],
    addresses: list[str],
) -> NodeStatus:
    name, flags = item.get("name", ""), {key for key, value in item.items() if value == "true"}
    states: tuple[tuple[bool, NodeState, str], ...] = (
        (fence_states.get(name) == "pending", "fencing", "pcmk-node-fencing"),
        ("unclean" in flags, "unclean", "pcmk-node-unclean"),
        ("pending" in flags, "joining", ""),
        ("online" not in flags and "expected_up" in flags, "offline", ""),
        ("online" not in flags, "offline", "pcmk-node-fenced" if name in fence_states else "pcmk-node-left"),
        ("maintenance" in flags, "maintenance", "pcmk-node-maintenance"),
        ("standby_onfail" in flags, "standby", "pcmk-node-on-fail"),
        ("standby" in flags, "standby", ""),
        (item.get("health") == "red", "online", "pcmk-node-health"),
    )
    state, reason_code = next(
        ((state, reason_code) for applies, state, reason_code in states if applies), ("online", "")
    )
    contact = (
        "self"
        if name == local_node
        else "two-way"
        if "online" in flags
        else "lost"
        if "expected_up" in flags
        else "left"
    )
    return NodeStatus(
        name=name,
        state=state,
        contact=contact,
        reasons=[make_message(reason_code, node=name)] if reason_code else [],
        failures=sum(bool(by_node.get(name)) for by_node in fail_counts.values()),
        addresses=addresses,
    )


def _list_addresses(corosync: Mapping[str, str], node_id: str) -> list[str]:
    """Return a node's link addresses (corosync.conf(5), ringX_addr)."""
    for index in count():
        prefix = f"nodelist.node.{index}."
        if prefix + "nodeid" not in corosync:
            break
        if corosync[prefix + "nodeid"] == node_id:
            return [corosync[key] for link in range(MAX_LINKS) if (key := f"{prefix}ring{link}_addr") in corosync]
    return []


def build_links(corosync: Mapping[str, str], names: Mapping[str, str]) -> Iterator[LinkStatus]:
    """Yield the state of each Corosync link, from knet's statistics. Older transports have none.

    `names` maps Corosync node IDs to node names.
    """
    for key, value in corosync.items():
        if key.startswith("stats.knet.node") and key.endswith(".connected"):
            node, link = key.removeprefix("stats.knet.node").split(".")[:2]
            if node == corosync.get("Node ID"):
                continue  # each node has a link to itself
            up, stem = value == "1", key.removesuffix("connected")
            rtt_us = parse_int(corosync.get(stem + "latency_ave"))
            yield LinkStatus(
                name=link,
                peer=names.get(node, node),
                state="up" if up else "down",
                media="knet",
                rtt_ms=rtt_us / 1000 if up else None,
                reason=None if up else coded("pcmk-link-down"),
            )


# -- Groups ------------------------------------------------------------------------------------------------------------


def _build_group(item: Element, context: ResourceContext) -> GroupStatus:
    """Build the status of a top-level group, clone, bundle or primitive. Clone instances are named NAME@NODE."""
    name, kind = item.get("id", ""), _classify_group(item)
    multi_instance = item.tag in ("clone", "bundle")
    resources = [
        _build_resource(element, [name] if element is not item else [], context, multi_instance)
        for element in item.iter("resource")
    ]
    running = [entry for entry in resources if entry.node]
    members = running if multi_instance and running else resources
    if not multi_instance:
        members = _explain_waiting_members(members, name, context)
    states = {entry.state for entry in members}
    default_state: GroupState = "started" if states == {"started"} or (multi_instance and running) else "stopped"
    disabled = name in context.causes.stopped or item.get("disabled") == "true" or item.get("target_role") == "Stopped"
    state = next((state for state in STATE_PRECEDENCE if state in states), default_state)
    placements = (
        [
            CloneInstance(node=entry.node, role=role, state=entry.state)
            for entry, role in zip(resources, _list_roles(item), strict=True)
            if entry.node
        ]
        if multi_instance
        else []
    )
    promoted = [entry.node for entry in placements if entry.role == "promoted"]
    nodes = promoted or list(dict.fromkeys(entry.node for entry in running if entry.node))
    unmanaged = item.get("managed") == "false" and state != "blocked"
    reasons = [make_message("pcmk-group-unmanaged")] if unmanaged else []
    first_stopped = next((entry for entry in members if not entry.node and entry.reasons), None)
    return GroupStatus(
        name=name,
        state=state,
        node=nodes[0] if len(nodes) == 1 else None,
        placements=placements,
        kind=kind,
        prefer=[] if multi_instance else _list_preferred_nodes(context.causes.locations.get(name, ())),
        protection=Protection(level="full", gaps=[]),
        reasons=[*reasons, *(first_stopped.reasons[:1] if first_stopped is not None else [])],
        resources=[replace(entry, reasons=[]) if entry is first_stopped else entry for entry in members],
        since=max((entry.since or 0.0 for entry in members), default=0.0) or None,
        target_state="stopped" if disabled else "started",
        failback="",
        failover_blocker=make_message("failover-unmanaged", group=name) if unmanaged and state == "started" else None,
    )


def _find_unclean_nodes(mon: Element) -> frozenset[str]:
    return frozenset(node.get("name", "") for node in mon.iterfind("nodes/node[@unclean='true']"))


def _classify_group(item: Element) -> str:
    if item.get("resource_agent", "").startswith(STONITH_PREFIX):
        return "fencing"
    return "promotable" if item.get("multi_state") == "true" else item.tag


def _list_roles(item: Element) -> Iterator[str]:
    for member in item.iter("resource"):
        role = member.get("role", "")
        yield "promoted" if role in PROMOTED_ROLES else "unpromoted" if role in UNPROMOTED_ROLES else ""


def _explain_waiting_members(
    members: list[ResourceStatus], group: str, context: ResourceContext
) -> list[ResourceStatus]:
    """Return a group's members, with each stopped one explained as waiting for the first member that is not running.

    Members start in order, so none can start before that one. Its own explanation is unchanged.
    """
    first_stopped = next((index for index, member in enumerate(members) if not member.node), len(members))
    return [
        replace(
            member,
            reasons=[explain_stopped(context.causes, [member.name, group], predecessor=members[first_stopped].name)],
        )
        if index > first_stopped and not member.node and member.state == "stopped"
        else member
        for index, member in enumerate(members)
    ]


def _build_resource(
    item: Element, parents: list[str], context: ResourceContext, multi_instance: bool
) -> ResourceStatus:
    """Build the status of one resource. `parents` names the enclosing group, clone or bundle, if any."""
    name, role = strip_clone_suffix(item.get("id", "")), item.get("role", "")
    nodes = [node.get("name", "") for node in item.iterfind("node")]
    node = nodes[0] if nodes else None
    fail_count = sum(
        count for failed_node, count in context.fail_counts.get(name, {}).items() if node in (None, failed_node)
    )
    operations = [op for op in context.operations.get(name, ()) if node in (None, op.node)]
    primitive = context.primitives.get(name)
    state = _derive_state(item, bool(nodes), fail_count)
    last_failure = [op for op in operations if op.outcome == "failed"][-1:]
    code = "pcmk-failed-before" if state == "started" else "pcmk-op-failed"
    reasons = [make_message(code, task=op.task, node=op.node, reason=op.reason) for op in last_failure]
    if len(nodes) > 1:
        reasons = [make_message("pcmk-why-multiple-active", nodes=", ".join(nodes))]
    elif item.get("orphaned") == "true":
        reasons = [make_message("pcmk-why-orphan", name=name)]
    elif state == "blocked":
        reasons = [make_message("pcmk-why-blocked", name=name, reason=last_failure[0].reason if last_failure else "-")]
    elif node in context.unclean_nodes:
        reasons = [make_message("pcmk-why-unclean", node=node)]
    elif node is None and state != "starting":
        reasons = [explain_stopped(context.causes, [name, *parents])]
    return ResourceStatus(
        name=f"{name}@{node}" if multi_instance and node else name,
        agent=item.get("resource_agent", ""),
        state=state,
        node=node,
        failcount=fail_count,
        detail=role.lower() if role in (*PROMOTED_ROLES, *UNPROMOTED_ROLES) else _format_detail(primitive),
        since=max((op.at for op in operations), default=None),
        reasons=reasons,
    )


def _derive_state(item: Element, running: bool, fail_count: int) -> GroupState:
    role = item.get("role", "").lower()
    if item.get("blocked") == "true":
        return "blocked"
    if role in ("starting", "stopping"):
        return "starting" if role == "starting" else "stopping"
    if item.get("failed") == "true":
        return "failed"
    if running:
        return "started"
    return "failed" if fail_count else "stopped"


def _format_detail(primitive: Element | None) -> str:
    """Return the first parameter that is not a secret, with embedded passwords masked.

    The first parameter is usually the most informative: an address, a device or a file.
    """
    pairs = primitive.iterfind("instance_attributes/nvpair") if primitive is not None else ()
    values = (pair.get("value", "") for pair in pairs if not is_secret(f"{pair.get('name')}="))
    return mask_secrets(next(values, ""))[:MAX_DETAIL_CHARS]


def _list_preferred_nodes(locations: Sequence[LocationConstraint]) -> list[str]:
    preferences = [
        location
        for location in locations
        if location.score > 0 and not location.id.startswith(MOVE_ID_PREFIX) and not location.role
    ]
    return [location.node for location in sorted(preferences, key=lambda location: -location.score)]


def _parse_fail_counts(mon: Element) -> dict[str, dict[str, int]]:
    """Return the fail counts by resource and node. INFINITY counts as one failure."""
    counts: dict[str, dict[str, int]] = {}
    for node in mon.iterfind("node_history/node"):
        for entry in node.iterfind("resource_history[@fail-count]"):
            count = parse_int(entry.get("fail-count"))
            counts.setdefault(strip_clone_suffix(entry.get("id", "")), {})[node.get("name", "")] = (
                count if count < INFINITY else 1
            )
    return counts


# -- Overrides, alarms, protection and settings ------------------------------------------------------------------------


def _build_overrides(cib: Element) -> Iterator[LocationOverride]:
    """Yield the constraints left by moves and bans. Pacemaker does not record their author or creation time."""
    for location in constraints.parse_locations(cib):
        if location.id.startswith((MOVE_ID_PREFIX, BAN_ID_PREFIX)):
            yield LocationOverride(
                group=location.resource,
                node=location.node,
                kind="pin" if location.id.startswith(MOVE_ID_PREFIX) else "ban",
                by="",
                at="",
                expires=location.until or None,
                reason=None,
            )


def _build_alarms(
    causes: StopCauses,
    operations: Sequence[OperationRecord],
    nodes: Sequence[NodeStatus],
    fence_failed: Container[str],
    at: float,
) -> Iterator[Alarm]:
    blocker = causes.cluster_blocker
    if blocker is not None:
        critical = blocker.code in ("pcmk-why-no-quorum", "pcmk-why-no-dc")
        yield Alarm(code=blocker.code, text=blocker.coded, since=at, severity="critical" if critical else "warning")
    for node in nodes:
        if node.state in ("unclean", "fencing"):
            code = "pcmk-alarm-not-fenced" if node.name in fence_failed else f"pcmk-alarm-{node.state}"
            text = coded(code, node=node.name)
            yield Alarm(code=f"pcmk-node-{node.state}", text=text, since=at, subject=node.name, severity="critical")
    failed: dict[tuple[str, str], list[OperationRecord]] = {}
    for op in operations:
        if op.outcome == "failed":
            failed.setdefault((op.resource, op.task), []).append(op)
    for (resource, task), failures in failed.items():
        node_list = ", ".join(dict.fromkeys(op.node for op in failures))
        text = coded("pcmk-alarm-failed", resource=resource, task=task, nodes=node_list, reason=failures[-1].reason)
        yield Alarm(code="pcmk-failed", text=text, since=failures[-1].at or at, subject=resource)


def _find_protection_gaps(options: Element, groups: Sequence[GroupStatus]) -> list[Message]:
    devices = [group for group in groups if group.kind == "fencing"]
    if options.get("stonith-enabled") == "false":
        return [make_message("pcmk-gap-disabled")]
    if not devices:
        return [make_message("pcmk-gap-no-device")]
    return [] if any(group.state == "started" for group in devices) else [make_message("pcmk-gap-stopped")]


def _build_settings(cib: Element, corosync: Mapping[str, str]) -> Iterator[EffectiveSetting]:
    token = corosync.get("runtime.config.totem.token", DEFAULT_TOKEN_MS)
    yield EffectiveSetting(option="deadtime", value=f"{token} ms", source="file")
    for pair in cib.iterfind("configuration/crm_config/cluster_property_set/nvpair"):
        name = pair.get("name", "")
        if name not in ("dc-version", "cluster-infrastructure", "cluster-name", "last-lrm-refresh", "have-watchdog"):
            yield EffectiveSetting(option=name, value=pair.get("value", ""), source="file")
    for ticket in cib.iterfind("status/tickets/ticket_state"):
        value = "granted" if constraints.is_ticket_granted(ticket) else "not granted"
        yield EffectiveSetting(option=f"ticket {ticket.get('id')}", value=value, source="file")


def _get_cluster_property(cib: Element, name: str) -> str:
    pair = cib.find(f"configuration/crm_config/cluster_property_set/nvpair[@name='{name}']")
    return pair.get("value", "") if pair is not None else ""


def _find_or_empty(root: Element, path: str) -> Element:
    element = root.find(path)
    return element if element is not None else Element("none")
