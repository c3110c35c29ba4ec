"""Twelve common faults, and the cluster that they are injected into.

The cluster has three nodes with power fencing and one exclusive group, "web", which runs on node1. The lab's client
fetches its page throughout.
"""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec
from msgspec import Struct

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import HBCORED, alarms, until, write_file

NODES = ("node1", "node2", "node3")
SECOND_LINK = "eth1"
HA_CF = f"""cluster shop
logfile /var/log/ha-log
mcast eth0 225.100.0.1 694 1 0
node {" ".join(NODES)}
ping 192.168.100.254
"""
YAML = """schema: 1
profile: vm
fencing:
  node1: {{agent: fence_lab, port: node1, action: {action}}}
  node2: {{agent: fence_lab, port: node2, action: {action}}}
  node3: {{agent: fence_lab, port: node3, action: {action}}}
groups:
  192.168.100.100:
    name: web
    exclusive: true
    resources:
      httpd:
        monitor_interval: 1
        check: {{http: "http://127.0.0.1/", interval: 2}}
"""
# The lab's web server, whose operations fail with the text of /etc/ha.d/OPERATION-error while that file exists.
HTTPD = """#!/bin/sh
[ ! -e /etc/ha.d/$1-error ] || { cat /etc/ha.d/$1-error >&2; exit 1; }
exec sh /etc/ha.d/resource.d/server "$@"
"""
INSTALL_AGENT = (sys.executable, "-c", "from hbcore.lab.pacemaker import install_fence_agent; install_fence_agent()")
BOOT = ("sh", "-c", f"{shlex.join(INSTALL_AGENT)} && exec {shlex.join(HBCORED)}")


class Fault(Struct, frozen=True):
    """A fault, and the state in which it leaves the cluster.

    Attributes:
        inject: Causes the fault.
        kind: The `Incident.kind` that it leads to.
        owner: The node that serves the page afterward, or None if none does.
        observers: The nodes on the serving side or, without quorum, those that still run.
        is_outage: Whether the client loses the page.
        fence_action: With "reboot", a fenced node comes back while the fault persists.
        has_second_link: Whether the nodes have two heartbeat links.
    """

    inject: Callable[[Cluster], object]
    kind: str
    owner: str | None
    observers: tuple[str, ...] = NODES
    is_outage: bool = True
    fence_action: str = "off"
    has_second_link: bool = False


@contextmanager
def running_cluster(fault: Fault, directory: Path) -> Iterator[Cluster]:
    """Start the cluster that `fault` needs, with its configuration in `directory`, and wait until it is healthy."""
    second_link = f"mcast {SECOND_LINK} 225.100.0.2 694 1 0\n" if fault.has_second_link else ""
    (directory / "resource.d").mkdir(parents=True)
    write_file(directory / "ha.cf", HA_CF + second_link)
    write_file(directory / "haresources", f"node1 {VIP}/24/eth0 httpd\n")
    write_file(directory / "hbcore.yaml", YAML.format(action=fault.fence_action))
    write_file(directory / "authkeys", "auth 1\n1 sha256 6b1f0c9a7e2d4f58b3a1c0d9e8f70615\n")
    write_file(directory / "resource.d/httpd", HTTPD, 0o755)
    write_file(directory / "resource.d/server", (TEMPLATE_DIR / "resource.d/httpd").read_text(), 0o755)
    with Cluster(command=BOOT, config=directory, nodes=NODES, state_mb=4) as c:
        c.start()
        if fault.has_second_link:
            _add_second_link(c)
        c.wait_served(by="node1", timeout=90)
        until(lambda: all(_is_healthy(c, node) for node in NODES), 90, 0.3)
        yield c


def read_view(c: Cluster, node: str) -> tuple[ClusterStatus, list[ClusterEvent]]:
    """Return the merged view and the events through a node."""
    status = msgspec.convert(c.call_api(node, "full-status", 10), ClusterStatus)
    return status, msgspec.convert(c.call_api(node, "events", 10, limit=1000), list[ClusterEvent])


def inject_and_settle(c: Cluster, fault: Fault) -> None:
    """Cause the fault, and wait until every observer has recognized it and the cluster has finished its recovery."""

    def is_settled(node: str) -> bool:
        status, events = read_view(c, node)
        (group,) = status.groups
        is_recovered = fault.owner is None or (group.state, group.node) == ("started", fault.owner)
        return is_recovered and any(incident.kind == fault.kind for incident in list_incidents(status, events))

    fault.inject(c)
    until(lambda: all(map(is_settled, fault.observers)), 90, 0.5)
    if fault.owner is not None:
        c.wait_served(by=fault.owner)


def _is_healthy(c: Cluster, node: str) -> bool:
    status, events = read_view(c, node)
    return (
        evaluate_health(status).state == "ok"
        and {check.state for check in status.checks} == {"passing"}
        and {event.node for event in events} == set(NODES)
    )


def _add_second_link(c: Cluster) -> None:
    """Connect the nodes to a second bridge in the switch's network namespace."""
    lines = ["link add second type bridge mcast_snooping 0", "link set second up"]
    for node in NODES:
        pid = c.pids(node, "all")[0]
        lines.append(f"link add {node}-second type veth peer name {SECOND_LINK} netns {pid}")
        lines.append(f"link set {node}-second master second up")
    _configure_switch(c, *lines)
    for number, node in enumerate(NODES, 1):
        _sh(c, node, f"ip address add 10.92.0.{number}/24 dev {SECOND_LINK} && ip link set {SECOND_LINK} up")


def _configure_switch(c: Cluster, *lines: str) -> None:
    namespaces = ["--net"] if os.geteuid() == 0 else ["--net", "--user", "--preserve-credentials"]
    argv = ["nsenter", "-t", str(c.ready["pid"]), *namespaces, "ip", "-batch", "-"]
    subprocess.run(argv, input="\n".join(lines) + "\n", text=True, check=True)


def _sh(c: Cluster, node: str, line: str) -> None:
    result = c.run(node, "sh", "-c", line)
    assert result.code == 0, result


def _block_heartbeats(c: Cluster) -> None:
    chain = "type filter hook input priority 0; udp dport 694 drop;"
    _sh(c, "node3", f"nft 'table inet filter {{ chain input {{ {chain} }}; }}'")


def _isolate_owner(c: Cluster) -> None:
    """Cut node1 off, and wait until it has been fenced, has booted and has alarms of its own about the others."""
    c.cut_link("node1", silent=True)
    until(lambda: "alarm-node-not-seen" in alarms(c, "node1"), 90, 0.5)


def _make_unstartable(c: Cluster) -> None:
    for node in NODES:
        write_file(c.directory(node, "config") / "start-error", "Syntax error on line 12 of /etc/httpd.conf\n")
    c.kill("node1", "web")
    until(lambda: all("why-start-failed-here" in alarms(c, node) for node in NODES), 90, 0.5)


def _fail_stop(c: Cluster) -> None:
    write_file(c.directory("node1", "config") / "stop-error", "httpd did not exit\n")
    c.call_api("node2", "act", 10, verb="group-move", group=VIP, node="node2")


def _kill_fence_device(c: Cluster) -> None:
    """Make node1's device refuse connections. A reload checks it now, instead of within ten minutes."""
    edit = 's/(PDU_ADDRESS, PDU_PORT), /(PDU_ADDRESS, 1 if node == "node1" else PDU_PORT), /'
    for node in NODES:
        _sh(c, node, f"sed -i '{edit}' /usr/sbin/fence_lab")
    for node in NODES:
        assert c.hbctl(node, "system", "reload").code == 0
    until(lambda: not any(item.unverified for node in NODES for item in read_view(c, node)[0].nodes), 90, 0.5)


def _lose_quorum(c: Cluster) -> None:
    c.power_off("node2")
    c.power_off("node3")


def _lose_link(c: Cluster) -> None:
    _configure_switch(c, "link set node2-second down")


def _fill_disk(c: Cluster) -> None:
    _sh(c, "node2", "! cat /dev/zero >/var/lib/hbcore/core")


SURVIVORS = ("node2", "node3")
FAULTS = {
    "power-loss": Fault(lambda c: c.power_off("node1"), "node-fenced", "node2", SURVIVORS),
    "partition": Fault(_isolate_owner, "node-fenced", "node2", SURVIVORS, fence_action="reboot"),
    "lost-link": Fault(_lose_link, "link", "node1", is_outage=False, has_second_link=True),
    "firewall": Fault(_block_heartbeats, "firewall", "node1", ("node1", "node2"), is_outage=False),
    "lost-gateway": Fault(lambda c: c.set_ping_node(False), "ping", "node1", is_outage=False),
    "crashed-service": Fault(lambda c: c.kill("node1", "web"), "service-failed", "node1"),
    "hung-service": Fault(lambda c: c.kill("node1", "web", "STOP"), "service-hung", "node1"),
    "unstartable-service": Fault(_make_unstartable, "start-failed", None),
    "failed-stop": Fault(_fail_stop, "stop-fenced", "node2", SURVIVORS),
    "dead-fence-device": Fault(_kill_fence_device, "fence-device", "node1", is_outage=False),
    "full-disk": Fault(_fill_disk, "disk-full", "node1", is_outage=False),
    "lost-quorum": Fault(_lose_quorum, "no-quorum", "node1", ("node1",), is_outage=False),
}
