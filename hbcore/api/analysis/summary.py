"""Derive the summary values that `hbctl status` and the TUI's overview show for the cluster, a node or a group."""

from __future__ import annotations

from collections import Counter

from hbcore.api.schema.status import (
    CheckState,
    ClusterStatus,
    FenceDeviceStatus,
    GroupStatus,
    LinkStatus,
    NodeStatus,
    ResourceStatus,
)
from hbcore.messages import format_message

_CHECK_STATES_WORST_FIRST: tuple[CheckState, ...] = ("failing", "unknown", "follower", "passing")


def format_quorum(status: ClusterStatus) -> str:
    """Return "quorum yes", "quorum NO", or what makes the node quorate without a majority."""
    quorum = status.quorum
    if quorum.quorate and not quorum.has_majority:
        if quorum.forced:
            return format_message("show-quorum-forced")
        return format_message("show-quorum-alone" if quorum.votes == 1 else "show-quorum-presumed")
    return format_message("show-quorum-yes" if quorum.quorate else "show-quorum-no")


def format_applying(status: ClusterStatus) -> str:
    """Return "applying version 7 (2 of 3 nodes)", or "" if no configuration change is in progress."""
    if (progress := status.applying) is None:
        return ""
    return format_message("show-applying", version=progress.version, done=progress.done, total=progress.total)


def format_instances(group: GroupStatus) -> str:
    """Return how many instances of a clone or bundle run and where it is promoted, or "" for another group."""
    if not group.instances:
        return ""
    count = format_message("pcmk-instances", running=group.started_instances, wanted=group.instances)
    if group.primaries:
        return f"{count}, {format_message('pcmk-promoted-on', nodes=', '.join(group.primaries))}"
    return f"{count}, {format_message('pcmk-no-primary')}" if group.promoted_max else count


def is_in_standby(status: ClusterStatus, node: NodeStatus) -> bool:
    """True if a node is in standby, or will be when it returns."""
    overrides = ((item.kind, item.subject) for item in status.state_overrides)
    return node.state == "standby" or ("standby", node.name) in overrides


def is_stopped_standby(status: ClusterStatus, node: NodeStatus) -> bool:
    """True if a node has left cleanly while in standby, as it does for a planned reboot."""
    return node.state == "offline" and node.contact == "left" and is_in_standby(status, node)


def get_node_state(status: ClusterStatus, node: NodeStatus) -> str:
    """Return a node's state for display. A node that fell silent is not known to be off, so it is "unreachable"."""
    if is_stopped_standby(status, node):
        return "standby"  # `describe_idle_node` tells the rest
    return "unreachable" if node.state == "offline" and node.contact == "lost" else node.state


def describe_idle_node(status: ClusterStatus, node: NodeStatus) -> str:
    """Return in a few words why a node cannot run groups, if its state does not say so; otherwise ""."""
    if is_stopped_standby(status, node):
        return format_message("show-standby-stopped")
    return format_message("show-witness") if node.witness else ""


def get_address(resource: ResourceStatus) -> str:
    """Return the virtual IP address that a resource manages, or "" if it is another kind of resource."""
    return resource.name if resource.agent == "address" else resource.address


def list_addresses(group: GroupStatus) -> list[str]:
    """Return the group's virtual IP addresses."""
    return [address for resource in group.resources if (address := get_address(resource))]


def get_check_state(status: ClusterStatus, group: GroupStatus, resource: str | None = None) -> str:
    """Return the worst state of the health checks of a group, or of one resource, where it runs; "" if it has none.

    A group whose checks have no result is "unknown" if it may be running, and otherwise "idle".
    """
    states = {
        check.state
        for check in status.list_group_checks(group)
        if check.node in group.nodes and resource in (None, check.resource)
    }
    if not states and resource is None and group.has_checks:
        return "unknown" if group.state in ("started", "unknown", "blocked") else "idle"
    return next((state for state in _CHECK_STATES_WORST_FIRST if state in states), "")


def list_links(status: ClusterStatus, node: NodeStatus) -> list[LinkStatus]:
    """Return the links to a node. For the responding node, those are the links to all peers."""
    return [link for link in status.links if node.name in (link.peer, status.node)]


def count_links(status: ClusterStatus, node: NodeStatus) -> tuple[int, int]:
    """Return the number of links to a node as (up, all). For the responding node, count those to its best peer."""
    links = list_links(status, node)  # a unicast link has another name for each peer
    up, total = Counter(link.peer for link in links if link.state == "up"), Counter(link.peer for link in links)
    return max(up.values(), default=0), max(total.values(), default=0)


def list_fence_devices(status: ClusterStatus, node: NodeStatus) -> list[FenceDeviceStatus]:
    """Return the devices that fence a node."""
    return [device for device in status.fence_devices if device.node == node.name]


def get_fencing_state(status: ClusterStatus, node: NodeStatus) -> str:
    """Return "ok", "failed", "unknown" or "none" for a node's fence devices, or "" if no node has any."""
    devices = list_fence_devices(status, node)
    if not devices:
        return "none" if status.fence_devices else ""
    if any(device.error for device in devices):
        return "failed"
    return "ok" if all(device.checked_at for device in devices) else "unknown"


def is_unfenced_pair(status: ClusterStatus) -> bool:
    """True in two-node mode, unless both nodes have a fence device."""
    return status.quorum.mode == "two-node" and not all(list_fence_devices(status, node) for node in status.nodes)
