"""Convert a Pacemaker snapshot to the API's `ClusterStatus`.

The functions are pure and tolerate missing attributes in the tools' output. Resource locations and states are taken
from crm_mon.
"""

from __future__ import annotations

import time
import zlib
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import chain, count
from xml.etree.ElementTree import Element

from msgspec import Struct

from hbcore.api.analysis.alarms import make_alarm
from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.api.schema.protocol import API_VERSION
from hbcore.api.schema.status import (
    Alarm,
    ClusterStatus,
    EffectiveSetting,
    GroupStatus,
    LinkStatus,
    LocationOverride,
    NodeState,
    NodeStatus,
    Protection,
    StateOverride,
)
from hbcore.messages.coded_text import coded
from hbcore.pacemaker import history, redundancy
from hbcore.pacemaker.cib import constraints
from hbcore.pacemaker.cib.attributes import MIGRATION_PASSIVE, MIGRATION_PROPERTY, SettingScope
from hbcore.pacemaker.cib.constraints import BAN_ID_PREFIX, MOVE_ID_PREFIX
from hbcore.pacemaker.group_status import (
    MAX_DETAIL_CHARS,
    STONITH_PREFIX,
    ResourceContext,
    build_group,
    collect_context,
)
from hbcore.pacemaker.history import FenceRecord, OperationRecord, parse_int
from hbcore.pacemaker.quorum import build_quorum
from hbcore.pacemaker.snapshot import LINK_STATE_KEY, LOCAL_HOSTNAME_KEY, PacemakerSnapshot
from hbcore.pacemaker.stop_reasons import StopCauses
from hbcore.redact import MASK, is_secret_name, mask_secrets

MAX_LINKS = 8  # corosync.conf(5), linknumber
TOKEN_KEY = "runtime.config.totem.token"  # the time after which a silent node is lost
DEFAULT_TOKEN_MS = "1000"  # corosync's own default (corosync.conf(5), token)
MAX_ATTRIBUTES = 100  # of a node or the cluster


class Observation(Struct, frozen=True):
    """A snapshot with the operation history and the status that are derived from it."""

    snapshot: PacemakerSnapshot
    operations: Sequence[OperationRecord]
    status: ClusterStatus

    @classmethod
    def from_snapshot(cls, snapshot: PacemakerSnapshot) -> Observation:
        operations = history.parse_operations(snapshot.cib)
        return cls(snapshot, operations, build_status(snapshot, operations, time.time()))

    def find_group(self, name: str | None) -> GroupStatus | None:
        return self.status.find_group(name)

    def is_unmanaged(self, group: GroupStatus) -> bool:
        """True if Pacemaker leaves a group alone, because it is unmanaged or all of its nodes are in maintenance."""
        flags = self.snapshot.list_node_flags()
        in_maintenance = {"maintenance" in flags.get(node, ()) for node in group.nodes} == {True}
        return in_maintenance or any(reason.code == "pcmk-group-unmanaged" for reason in group.reasons)


def build_status(
    snapshot: PacemakerSnapshot, operations: Sequence[OperationRecord], at: float, unlisted: Collection[str] = ()
) -> ClusterStatus:
    """Build the cluster status from a snapshot.

    Args:
        snapshot: The output of Pacemaker's and Corosync's tools.
        operations: `history.parse_operations` of the snapshot's CIB.
        at: When the snapshot was taken, in Unix seconds.
        unlisted: The nodes for which `stonith_admin --list` has found no fence device, if it was asked.
    """
    mon = snapshot.mon
    cib = snapshot.cib
    corosync = snapshot.corosync
    context = collect_context(snapshot, operations, at)
    dc = _find_or_empty(mon, "summary/current_dc")
    names_by_id = {node.get("id", ""): node.get("name", "") for node in mon.iterfind("nodes/node")}
    hostname = corosync.get(LOCAL_HOSTNAME_KEY, "")
    local_node = names_by_id.get(corosync.get("Node ID", "")) or (
        hostname if hostname in names_by_id.values() else next(iter(names_by_id.values()), "?")
    )
    reports = [build_group(item, context) for item in mon.iterfind("resources/*")]
    groups = [redundancy.assess_failover(group, snapshot, context) for group, _ in reports]
    # crm_mon lists the newest record first; reversing lets it override the older ones.
    fencings = {
        record.node: record for record in reversed([*history.parse_fence_history(mon)]) if record.action != "on"
    }
    fence_states = {node: record.state for node, record in fencings.items()}
    # Fencing erases a node's operation history, which a clean shutdown after an earlier fencing does not.
    for node_state in cib.iterfind("status/node_state[lrm]"):
        if fence_states.get(name := node_state.get("uname", "")) == "success":
            del fence_states[name]
    nodes = [
        _build_node(item, local_node, fence_states, context, _list_addresses(corosync, item.get("id", "")))
        for item in mon.iterfind("nodes/node")
    ]
    links = list(build_links(corosync, names_by_id))
    token_s = parse_int(corosync.get(TOKEN_KEY, DEFAULT_TOKEN_MS)) / 1000
    gaps = _find_protection_gaps(snapshot, groups)
    devices = {}
    if snapshot.get_fencing_enabled() != "false":
        devices = redundancy.map_fence_devices(snapshot, groups, context, local_node, unlisted)
    unfenceable = list[Message]()
    if not gaps and (names := [node for node, found in devices.items() if not found]):
        unfenceable = [make_message("pcmk-gap-node", nodes=", ".join(names))]
    fingerprint = repr([(n.name, n.state) for n in nodes] + [(g.name, g.state, g.node) for g in groups])
    return ClusterStatus(
        api=API_VERSION,
        cluster=corosync.get("totem.cluster_name") or snapshot.get_property("cluster-name") or "pacemaker",
        node=local_node,
        coordinator=dc.get("name"),
        generation=zlib.crc32(fingerprint.encode()),
        quorum=build_quorum(snapshot),
        protection=Protection(level="none" if gaps else "full", gaps=gaps or unfenceable),
        nodes=nodes,
        links=links,
        groups=groups,
        fence_devices=list(chain.from_iterable(devices.values())),
        location_overrides=list(_build_overrides(context)),
        state_overrides=[
            StateOverride(kind="standby", subject=name)
            for name, flags in context.node_flags.items()
            if "standby" in flags and "standby_onfail" not in flags
        ],
        at=at,
        version=f"Pacemaker {dc.get('version', '').partition('-')[0]}".strip(),
        alarms=[
            *_build_migration_alarm(snapshot, at),
            *_build_alarms(context.causes, operations, at),
            *_build_node_alarms(nodes, links, fencings, at, token_s),
            *(alarm for _, alarms in reports for alarm in alarms),
            *(make_alarm(gap.code, gap.coded, at) for gap in unfenceable),
        ],
        settings=list(_build_settings(cib, corosync)),
        pending=sum(record.outcome == "running" for record in operations),
    )


# -- Nodes and links ---------------------------------------------------------------------------------------------------


def _build_node(
    item: Element,
    local_node: str,
    fence_states: Mapping[str, str],
    context: ResourceContext,
    addresses: list[str],
) -> NodeStatus:
    name = item.get("name", "")
    flags = context.node_flags[name]
    # A guest or remote node is never `expected_up`. It fails with its container or its connection.
    guest = item.get("id_as_resource", "")
    has_failed = item.get("type") == "remote" and not context.failed.isdisjoint((name, guest))
    states: tuple[tuple[bool, NodeState, str], ...] = (
        (fence_states.get(name) == "pending", "fencing", "pcmk-node-fencing"),
        ("unclean" in flags, "unclean", "pcmk-node-unclean"),
        (name in context.silent_nodes, "unknown", "pcmk-node-silent"),
        ("pending" in flags, "joining", ""),
        ("online" not in flags and "expected_up" in flags, "offline", ""),
        ("online" not in flags and has_failed and name not in fence_states, "offline", "pcmk-node-failed"),
        ("online" not in flags and bool(guest) and name not in fence_states, "offline", "pcmk-node-guest-stopped"),
        ("online" not in flags, "offline", "pcmk-node-fenced" if name in fence_states else "pcmk-node-left"),
        ("maintenance" in flags, "maintenance", "pcmk-node-maintenance"),
        ("standby_onfail" in flags, "standby", "pcmk-node-on-fail"),
        ("standby" in flags, "standby", ""),
        (item.get("health") == "red", "online", "pcmk-node-health"),
    )
    state, reason_code = next(
        ((state, reason_code) for applies, state, reason_code in states if applies), ("online", "")
    )
    if name == local_node:
        contact = "self"
    elif name in context.silent_nodes:
        contact = "lost"
    elif "online" in flags:
        contact = "two-way"
    elif "expected_up" in flags or "unclean" in flags or name in fence_states:
        contact = "lost"
    else:
        contact = "left"
    return NodeStatus(
        name=name,
        state=state,
        contact=contact,
        reasons=[make_message(reason_code, node=name, resource=guest)] if reason_code else [],
        failures=sum(bool(by_node.get(name)) for by_node in context.fail_counts.values()),
        addresses=addresses,
        attributes=_mask_attributes(context.node_attributes[name]),
    )


def _mask_attributes(attributes: Mapping[str, str]) -> dict[str, str]:
    """Return the attributes to display: without the built-in ones and secrets, and limited in size."""
    pairs = [(name, value) for name, value in attributes.items() if not name.startswith("#")][:MAX_ATTRIBUTES]
    return {
        name[:MAX_DETAIL_CHARS]: MASK if is_secret_name(name) else mask_secrets(value)[:MAX_DETAIL_CHARS]
        for name, value in pairs
    }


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
        if match := LINK_STATE_KEY.fullmatch(key):
            node, link = match.groups()
            if node == corosync.get("Node ID"):
                continue  # each node has a link to itself
            up = value == "1"
            stem = key.removesuffix("connected")
            rtt_us = parse_int(corosync.get(stem + "latency_ave"))
            yield LinkStatus(
                name=link,
                peer=names.get(node, node),
                state="up" if up else "down",
                media="knet",
                rtt_ms=rtt_us / 1000 if up else None,
                reason=None if up else coded("pcmk-link-down"),
            )


# -- Overrides, alarms, protection and settings ------------------------------------------------------------------------


def _build_overrides(context: ResourceContext) -> Iterator[LocationOverride]:
    """Yield the constraints left by moves and bans, also of single members. Pacemaker records no author or time."""
    for location in chain.from_iterable(context.causes.locations.values()):
        if location.id.startswith((MOVE_ID_PREFIX, BAN_ID_PREFIX)):
            element = context.definitions.get(location.resource, Element("none"))
            enclosing = (name for name, item in context.definitions.items() if element in item.iter())
            yield LocationOverride(
                group=next(enclosing, location.resource),  # the outermost comes first
                node=location.node,
                kind="pin" if location.id.startswith(MOVE_ID_PREFIX) else "ban",
                by="",
                at="",
                expires=location.until or None,
                reason=None,
            )


def _build_migration_alarm(snapshot: PacemakerSnapshot, at: float) -> Iterator[Alarm]:
    if stage := snapshot.get_property(MIGRATION_PROPERTY):
        is_passive = stage == MIGRATION_PASSIVE
        text = coded("alarm-migration" if is_passive else "alarm-migration-committed")
        # While Pacemaker is passive, this explains the critical problems that follow, such as a stopped ping clone.
        yield make_alarm("alarm-migration", text, at, severity="critical" if is_passive else "warning")


def _build_node_alarms(
    nodes: Sequence[NodeStatus],
    links: Sequence[LinkStatus],
    fencings: Mapping[str, FenceRecord],
    at: float,
    token_s: float,
) -> Iterator[Alarm]:
    """Yield the alarms of lost nodes and of redundant links. `fencings` has the latest record of each node."""
    reachable = {link.peer for link in links if link.state == "up"}
    for node in nodes:
        record = fencings.get(node.name)
        has_token_expired = node.contact == "lost" and node.state != "unknown"
        since = at - token_s if has_token_expired else at
        if node.state in ("unclean", "fencing"):
            code = _choose_unclean_code(node, record, is_alive=node.contact == "self" or node.name in reachable)
            yield make_alarm(f"pcmk-node-{node.state}", coded(code, node=node.name), since, node.name)
        elif node.contact == "lost":
            is_fenced = any(reason.code == "pcmk-node-fenced" for reason in node.reasons)
            if is_fenced and record and record.at:
                since = min(since, record.at - token_s)
            text = coded("pcmk-alarm-fenced" if is_fenced else "pcmk-alarm-lost", node=node.name)
            yield make_alarm("alarm-lost-node", text, since, node.name)
    broken = [link for link in links if link.state != "up" and link.peer in reachable]
    for name in dict.fromkeys(link.name for link in links):
        if peers := [link.peer for link in broken if link.name == name]:
            yield make_alarm("pcmk-link", coded("pcmk-alarm-link", link=name, nodes=", ".join(peers)), at, name)


def _choose_unclean_code(node: NodeStatus, fencing: FenceRecord | None, *, is_alive: bool) -> str:
    """Return the message code for a node that is unclean or being fenced."""
    if fencing and fencing.state == "failed":
        return "pcmk-alarm-not-fenced"
    if node.state == "unclean" and is_alive:
        return "pcmk-alarm-unclean-alive"  # as after a cold start; it must not be confirmed off
    return f"pcmk-alarm-{node.state}"


def _build_alarms(causes: StopCauses, operations: Sequence[OperationRecord], at: float) -> Iterator[Alarm]:
    blocker = causes.cluster_blocker
    if blocker is not None:
        yield make_alarm(blocker.code, blocker.coded, at)
    failed: dict[tuple[str, str], list[OperationRecord]] = {}
    for op in operations:
        if op.outcome == "failed":
            failed.setdefault((op.resource, op.task), []).append(op)
    for (resource, task), failures in failed.items():
        node_list = ", ".join(dict.fromkeys(op.node for op in failures))
        text = coded("pcmk-alarm-failed", resource=resource, task=task, nodes=node_list, reason=failures[-1].reason)
        yield make_alarm("pcmk-failed", text, failures[-1].at or at, resource)


def _find_protection_gaps(snapshot: PacemakerSnapshot, groups: Sequence[GroupStatus]) -> list[Message]:
    devices = [item for group in groups for item in group.resources if item.agent.startswith(STONITH_PREFIX)]
    if snapshot.get_fencing_enabled() == "false":
        return [make_message("pcmk-gap-disabled")]
    if redundancy.has_watchdog_fencing(snapshot):
        return []
    if not devices:
        return [make_message("pcmk-gap-no-device")]
    return [] if any(item.state in ("started", "unknown") for item in devices) else [make_message("pcmk-gap-stopped")]


def _build_settings(cib: Element, corosync: Mapping[str, str]) -> Iterator[EffectiveSetting]:
    token = corosync.get(TOKEN_KEY, DEFAULT_TOKEN_MS)
    yield EffectiveSetting(option="deadtime", value=f"{token} ms", source="file")
    for name, value in _mask_attributes(SettingScope().read(cib)).items():
        yield EffectiveSetting(option=name, value=value, source="file")
    for ticket in cib.iterfind("status/tickets/ticket_state"):
        value = "granted" if constraints.is_ticket_granted(ticket) else "not granted"
        yield EffectiveSetting(option=f"ticket {ticket.get('id')}", value=value, source="file")


def _find_or_empty(root: Element, path: str) -> Element:
    element = root.find(path)
    return element if element is not None else Element("none")
