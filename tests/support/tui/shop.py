"""The status of a typical cluster with named groups, in good health and after the loss of a node."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.api.schema.base import Message
from hbcore.api.schema.status import Alarm, ClusterStatus, FenceDeviceStatus, LinkStatus, NodeStatus, Quorum
from tests.support.tui.memory_cluster import healthy_status, make_group

SERVICES = {"web": "apache2", "db": "postgresql", "cache": "redis", "proxy": "haproxy", "mail": "postfix"}


def shop_status(nodes: int = 3, groups: int = 8, node: str = "node2") -> ClusterStatus:
    """Return `node`'s status of a healthy cluster, in which each group has an address and a service."""
    base, names = healthy_status(), [f"node{number}" for number in range(1, nodes + 1)]
    titles = [*SERVICES, *(f"app{number}" for number in range(len(SERVICES) + 1, groups + 1))][:groups]
    group_statuses = []
    for index, title in enumerate(titles):
        address, prefer = f"192.168.100.{100 + index}", [names[(index + step) % nodes] for step in range(nodes)]
        resources = (address, "address", f"{address}/24 eth0"), (SERVICES.get(title, f"{title}d"), "systemd", "")
        group = make_group(address, prefer[0], prefer, base.at - 1_050_000, *resources)
        group_statuses.append(replace(group, title=title, health={prefer[0]: "passing"} if index < 3 else {}))
    return replace(
        base,
        cluster="shop",
        node=node,
        quorum=Quorum(quorate=True, votes=nodes, expected=nodes, mode="majority"),
        nodes=[NodeStatus(name=name, state="online", contact="self" if name == node else "two-way") for name in names],
        links=[
            LinkStatus(name="eth0", peer=name, state="up", rtt_ms=0.4, reason=None, media="ucast")
            for name in names
            if name != node
        ],
        fence_devices=[FenceDeviceStatus(node=name, agent="fence_ipmilan", checked_at=base.at) for name in names[:2]],
        groups=group_statuses,
    )


def lose_first_node(status: ClusterStatus) -> ClusterStatus:
    """Return a `shop_status` after node1 has failed: its first group has moved to node2, and the others are blocked."""
    lost, groups = status.nodes[0].name, []
    for index, group in enumerate(status.groups):
        if group.node != lost:
            groups.append(group)
        elif index == 0:
            resources = [replace(item, node="node2", since=status.at - 41) for item in group.resources]
            groups.append(replace(group, node="node2", since=status.at - 41, resources=resources))
        else:
            resources = [replace(item, state="unknown") for item in group.resources]
            reason = Message(code="why-unfenced", text=f"waiting until {lost} is fenced")
            groups.append(replace(group, state="blocked", resources=resources, reasons=[reason]))
    text = f"{lost} is unreachable (no heartbeat). Check its power and network. Votes: 2, needed: 2"
    return replace(
        status,
        quorum=replace(status.quorum, votes=status.quorum.votes - 1),
        nodes=[replace(status.nodes[0], state="offline", contact="lost"), *status.nodes[1:]],
        links=[replace(link, state="down", rtt_ms=None) if link.peer == lost else link for link in status.links],
        groups=groups,
        alarms=[
            Alarm(code="alarm-lost-node-quorum", text=text, since=status.at - 44, subject=lost, severity="critical")
        ],
    )
