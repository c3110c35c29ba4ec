"""Merge the statuses of several nodes into one view of the cluster.

Heartbeats tell a node where each group runs and whether its peers have a problem, but no details. The merged view is
one node's status, completed from the statuses of the others. The daemon builds it for "full-status", and the TUI from
its own connections. The rules are:

- The node that is asked speaks for membership. A client that can choose asks a node with quorum.
- The owner speaks for its group, and each node for its own alarms, checks and replicas, and what it has served.
- Nodes that are cut off are listed as other partitions, with the groups that they run. Their alarms describe the
  cluster from outside, so they stay with their partition.
- A witness is not trusted. It speaks only for a limited number of its own alarms.
- Heartbeats are newer than any other node's status. Where the two disagree, the heartbeats are kept.

The functions are pure. The caller leaves out statuses that are too old.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.refusals import omit_from_reasons
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import (
    Alarm,
    CheckStatus,
    ClusterStatus,
    FenceDeviceStatus,
    GroupStatus,
    LastServed,
    NodeStatus,
    PartitionStatus,
    ReplicaStatus,
    ResourceStatus,
    VersionRef,
)

MIN_CLOCK_OFFSET_S = 0.5  # a smaller offset cannot be told from the delay of the reply
MAX_WITNESS_ALARMS = 20  # each may become an incident; a node lists its critical alarms first


class PeerStatus(Struct, frozen=True):
    """Another node's own status. `received_at` is its arrival in Unix time, by the clock of the view's node."""

    status: ClusterStatus
    received_at: float

    def to_local_time(self, at: float) -> float:
        """Convert a past Unix time from the peer's clock. The result is plausible, whatever the peer has sent."""
        offset_s = self.received_at - self.status.at
        if abs(offset_s) >= MIN_CLOCK_OFFSET_S:
            at += offset_s
        return min(max(at, 0.0), self.received_at + MIN_CLOCK_OFFSET_S)

    def to_optional_local_time(self, at: float | None) -> float | None:
        return self.to_local_time(at) if at else None

    def list_alarms(self) -> list[Alarm]:
        """Return the peer's own alarms, with local times."""
        return [
            replace(alarm, node=self.status.node, since=self.to_local_time(alarm.since)) for alarm in self.status.alarms
        ]


def merge_statuses(status: ClusterStatus, peers: Iterable[PeerStatus]) -> ClusterStatus:
    """Return `status`, completed from the current statuses of other nodes.

    Pacemaker's status describes the whole partition already, so it only gains `other_partitions` and `roll`.
    """
    current = _select_peers(status, peers)
    if not current:
        return status
    statuses = {status.node: status} | {name: peer.status for name, peer in current.items()}
    own_side, *other_sides = _split_by_contact(statuses)
    status = replace(status, other_partitions=[_describe_partition(side, current) for side in other_sides])
    members = {name: peer for name, peer in current.items() if name in own_side}
    if status.roll is None or status.roll.state not in ("running", "stopped"):  # the roll may skip this node
        rolls = (peer.status.roll for peer in members.values())
        status = replace(status, roll=next((roll for roll in rolls if roll and roll.is_active), status.roll))
    if status.is_pacemaker:
        return status
    # In the order of the configuration, so that the result does not depend on which node is asked.
    side = [statuses[node.name] for node in status.nodes if node.name in own_side]
    merged = replace(
        status,
        nodes=[_merge_node(node, members[node.name]) if node.name in members else node for node in status.nodes],
        groups=_GroupMerger(status, members, side).merge_groups(),
        fence_devices=_select_fence_devices(status, members),
        checks=[*status.checks, *(check for peer in current.values() for check in _list_checks(peer))],
        replicas=_merge_replicas(status.replicas, current.values()),
    )
    return omit_from_reasons(merged)  # a peer's reason may advise what only that peer accepts


def list_duplicates(status: ClusterStatus) -> list[str]:
    """Return the groups that seem to be active in several partitions of a merged view.

    The statuses were taken at different moments. `hbcore.api.analysis.split_brain` confirms such a duplicate.
    """
    if not status.other_partitions:
        return []
    in_contact = {status.node, *_list_contacts(status)}
    counts = Counter(group.name for group in status.groups if any(map(group.is_active_on, in_contact)))
    for partition in status.other_partitions:
        counts.update(partition.groups)
    clones = {group.name for group in status.groups if group.instances}
    return [name for name, count in counts.items() if count > 1 and name not in clones]


def split_nodes(nodes: Iterable[str], is_linked: Callable[[str, str], bool]) -> list[list[str]]:
    """Split nodes into partitions, beginning with that of the first node.

    A node belongs to a partition if `is_linked(member, node)` holds for any member.
    """
    remaining = list(nodes)
    partitions = []
    while remaining:
        partition = [remaining.pop(0)]
        for member in partition:  # grows during the loop
            linked = [node for node in remaining if is_linked(member, node)]
            partition += linked
            remaining = [node for node in remaining if node not in linked]
        partitions.append(partition)
    return partitions


# -- Membership --------------------------------------------------------------------------------------------------------


def _list_contacts(status: ClusterStatus) -> set[str]:
    return {node.name for node in status.nodes if node.contact == "two-way"}


def _select_peers(status: ClusterStatus, peers: Iterable[PeerStatus]) -> dict[str, PeerStatus]:
    """Return the usable statuses by node, in the order of the configuration.

    A status that claims contact with a node that has lost its sender was taken before that loss. Likewise, one
    that still waits for a first answer from a server that is in contact with its sender was taken before the sender
    joined, and its lack of quorum is over.
    """
    by_node = {peer.status.node: peer for peer in peers}
    servers = [by_node[node.name].status for node in status.nodes if node.name in by_node and not node.witness]
    contacts = {other.node: _list_contacts(other) for other in (*servers, status)}
    selected = {}
    for node in status.nodes:
        peer = by_node.get(node.name)
        if peer is None or node.name == status.node:
            continue
        is_outdated = node.contact in ("lost", "left") and status.node in _list_contacts(peer.status)
        awaited = (other.name for other in peer.status.nodes if other.contact in ("never", "one-way"))
        has_joined_since = any(node.name in contacts.get(name, ()) for name in awaited)
        if not (is_outdated or has_joined_since):
            selected[node.name] = _restrict_witness(peer) if node.witness else peer
    return selected


def _restrict_witness(peer: PeerStatus) -> PeerStatus:
    """Return a witness's status without what only a server can know."""
    status = peer.status
    nodes = [
        replace(node, failures=0, unverified=[item for item in node.unverified if item.code.startswith("unverified-")])
        for node in status.nodes
    ]
    alarms = status.alarms[:MAX_WITNESS_ALARMS]
    status = replace(status, nodes=nodes, alarms=alarms, groups=[], fence_devices=[], checks=[], replicas=[])
    return replace(peer, status=replace(status, roll=None))


def _split_by_contact(statuses: Mapping[str, ClusterStatus]) -> list[list[str]]:
    contacts = {name: _list_contacts(status) for name, status in statuses.items()}
    return split_nodes(statuses, lambda member, node: node in contacts[member])


def _describe_partition(side: Collection[str], peers: Mapping[str, PeerStatus]) -> PartitionStatus:
    members = [peer for name, peer in peers.items() if name in side]
    active = (group.name for peer in members for group in peer.status.groups if group.is_active_on(peer.status.node))
    quorums = (peer.status.quorum for peer in members)
    return PartitionStatus(
        nodes=[peer.status.node for peer in members],
        quorum=max(quorums, key=lambda quorum: (quorum.quorate, quorum.votes)),
        groups=list(dict.fromkeys(active)),
        alarms=[alarm for peer in members for alarm in peer.list_alarms()],
    )


def _find_own_entry(status: ClusterStatus) -> NodeStatus | None:
    return status.find_node(status.node)


def _find_config_version(status: ClusterStatus) -> VersionRef | None:
    own = _find_own_entry(status)
    return own.config_version if own is not None else None


def _merge_node(node: NodeStatus, peer: PeerStatus) -> NodeStatus:
    """Return a node with its own details. A problem that so far only its heartbeats report is kept."""
    own = _find_own_entry(peer.status) or node
    return replace(
        node,
        alarms=peer.list_alarms() or node.alarms,
        unverified=own.unverified or node.unverified,
        failures=own.failures or node.failures,
    )


# -- Groups ------------------------------------------------------------------------------------------------------------


class _GroupMerger:
    """Completes each group from the statuses of the nodes in one partition."""

    def __init__(self, status: ClusterStatus, peers: Mapping[str, PeerStatus], side: Sequence[ClusterStatus]) -> None:
        self._status = status
        self._peers = peers
        self._side = side
        self._groups: dict[str, dict[str, GroupStatus]] = {}  # by node and name; filled on demand
        self._failcounts = _sum_failcounts(side)
        version = _find_config_version(status)
        self._up_to_date = {name for name, peer in peers.items() if _find_config_version(peer.status) == version}

    def merge_groups(self) -> list[GroupStatus]:
        groups = (self._add_failcounts(self._merge_group(group)) for group in self._status.groups)
        return [replace(group, last_served=self._collect_last_served(group)) for group in groups]

    def _find_group(self, status: ClusterStatus, name: str) -> GroupStatus | None:
        if status.node not in self._groups:
            self._groups[status.node] = {group.name: group for group in status.groups}
        return self._groups[status.node].get(name)

    def _merge_group(self, group: GroupStatus) -> GroupStatus:
        if group.state != "started":
            group = replace(group, withheld_nodes=self._merge_withheld_nodes(group))
        if group.node is None:
            return replace(group, reasons=self._collect_reasons(group))
        if group.node == self._status.node and group.state == "blocked":
            return replace(group, reasons=[*group.reasons, *self._collect_fence_obstacles(group)])
        owner = self._peers.get(group.node)
        if owner is None:
            return group
        own = self._find_group(owner.status, group.name)
        if own is None or not _is_same_state(own, group):
            return group
        # The nodes finish a change at different moments, and only the owner knows whether its blocker is a step of one.
        applying = owner.status.applying
        is_excused = applying is not None and group.name in applying.groups
        blocker = None if is_excused else own.failover_blocker
        return replace(
            group,
            resources=[
                self._merge_resource(known, reported, owner)
                for known, reported in zip(group.resources, own.resources, strict=True)
            ],
            reasons=[*own.reasons, *self._collect_fence_obstacles(group)],
            since=owner.to_optional_local_time(own.since),
            failback=own.failback,
            failover_blocker=blocker or group.failover_blocker,
        )

    def _merge_withheld_nodes(self, group: GroupStatus) -> list[str]:
        if group.state not in ("starting", "stopping"):
            return [node for node in group.withheld_nodes if self._is_withheld(group, node)]
        # Only the owner knows whether it is retrying a failed start.
        owner = self._peers.get(group.node or "")
        own = self._find_group(owner.status, group.name) if owner is not None else None
        return (own or group).withheld_nodes

    def _is_withheld(self, group: GroupStatus, node: str) -> bool:
        """True unless the node denies it. The heartbeats of a standby do not show whether it has other obstacles."""
        own = self._find_group(self._peers[node].status, group.name) if node in self._peers else None
        return own is None or node in own.withheld_nodes

    def _merge_resource(self, known: ResourceStatus, reported: ResourceStatus, owner: PeerStatus) -> ResourceStatus:
        if known.node == self._status.node:  # a second copy, of which the owner knows nothing
            return known
        since = owner.to_optional_local_time(reported.since)
        return reported if since == reported.since else replace(reported, since=since)

    def _collect_reasons(self, group: GroupStatus) -> list[Message]:
        """Return why a group runs nowhere. Each node knows only what keeps it from starting the group itself."""
        reasons: dict[str, Message] = {}
        witnesses = {node.name for node in self._status.nodes if node.witness}  # the responding node may be one
        bystanders = witnesses.union(group.excluded_nodes)
        for status in self._side:
            own = self._find_group(status, group.name)
            if own is not None and status.node not in bystanders and _is_same_state(own, group):
                for reason in own.reasons:
                    reasons.setdefault(reason.code, reason)
        for code in ("why-left-to-peer", "why-owner-waits"):  # that peer has the reason
            reasons.pop(code, None)
        # These do not explain why the other nodes do not start the group.
        ranks = {"why-standby-here": 1, "why-not-home": 2}
        return sorted(reasons.values(), key=lambda reason: ranks.get(reason.code, 0)) or group.reasons

    def _collect_fence_obstacles(self, group: GroupStatus) -> list[Message]:
        """Return why a blocked owner is not fenced, which only the other nodes know."""
        reasons = self._collect_reasons(group) if group.state == "blocked" else []
        return [reason for reason in reasons if reason.code in ("why-peer-needed", "why-peer-spared")]

    def _collect_last_served(self, group: GroupStatus) -> list[LastServed]:
        """Return each node's own entry. That of a node with another configuration may be about other resources."""
        records = {record.node: record for record in group.last_served}
        for name, peer in self._peers.items():
            own = self._find_group(peer.status, group.name)
            if own is None or name not in self._up_to_date:
                continue
            for record in own.last_served:
                if record.node == name:
                    records[name] = replace(record, at=peer.to_optional_local_time(record.at))
        return [records[node] for node in group.prefer if node in records]

    def _add_failcounts(self, group: GroupStatus) -> GroupStatus:
        if not (counts := self._failcounts.get(group.name)):
            return group
        return replace(group, resources=[replace(item, failcount=counts[item.name]) for item in group.resources])


def _is_same_state(first: GroupStatus, second: GroupStatus) -> bool:
    """True if two nodes agree on where a group is, on its state and on its resources."""
    if (first.node, first.state, first.target_state) != (second.node, second.state, second.target_state):
        return False
    return [item.name for item in first.resources] == [item.name for item in second.resources]


def _sum_failcounts(statuses: Iterable[ClusterStatus]) -> dict[str, Counter[str]]:
    """Return the failures on all nodes by group and resource, for the groups that have any."""
    counts: dict[str, Counter[str]] = {}
    for status in statuses:
        own = _find_own_entry(status)
        if own is None or not own.failures:
            continue
        for group in status.groups:
            for resource in group.resources:
                if resource.failcount:
                    counts.setdefault(group.name, Counter())[resource.name] += resource.failcount
    return counts


# -- Fence devices, checks and replicas --------------------------------------------------------------------------------


def _select_fence_devices(status: ClusterStatus, peers: Mapping[str, PeerStatus]) -> list[FenceDeviceStatus]:
    """Return each node's devices as seen by the node that found the most failures, since any may have to fence."""

    def rank(devices: Sequence[FenceDeviceStatus]) -> tuple[int, int, bool]:
        failed = sum(bool(device.error) for device in devices)
        checked = sum(device.checked_at is not None for device in devices)  # no node checks its own
        return failed, checked, bool(devices)

    reports = [status.fence_devices]
    for peer in peers.values():
        found = peer.status.fence_devices
        reports.append([replace(device, checked_at=peer.to_optional_local_time(device.checked_at)) for device in found])
    selected = []
    for node in dict.fromkeys(device.node for report in reports for device in report):
        candidates = [[device for device in report if device.node == node] for report in reports]
        worst = max(candidates, key=rank)
        selected += worst
    return selected


def _list_checks(peer: PeerStatus) -> list[CheckStatus]:
    return [
        replace(
            check,
            since=peer.to_optional_local_time(check.since),
            checked_at=peer.to_optional_local_time(check.checked_at),
        )
        for check in peer.status.checks
        if check.node == peer.status.node
    ]


def _merge_replicas(known: Sequence[ReplicaStatus], peers: Iterable[PeerStatus]) -> list[ReplicaStatus]:
    """Return each replica as its own node reports it, or else as the first node that can see it does."""
    replicas = {(item.node, item.group, item.resource): item for item in known}
    for peer in peers:
        for item in peer.status.replicas:
            key = item.node, item.group, item.resource
            if key not in replicas or item.reported_by != peer.status.node:
                continue
            if item.is_own_report or not replicas[key].reported_by:
                replicas[key] = item
    return list(replicas.values())
