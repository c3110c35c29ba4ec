"""Interfaces that appear, disappear or join a bridge after hbcored has started.

Covers heartbeat links and service interfaces, judged by the nodes' status, alarms and events.
"""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.database import INTERFACES, LONGEST_TAKEOVER_S, PAIR, DatabaseCluster
from tests.support.cluster.harness import Cluster
from tests.support.cluster.hotplug import BRIDGE, VETH, add_second_link
from tests.support.cluster.queries import HOST, event_codes, until

pytestmark = pytest.mark.system

HOTPLUG_VIP = "10.91.0.100"


def add_bridge(c: Cluster, node: str) -> None:
    for line in (f"link add {BRIDGE} type bridge", f"link set {BRIDGE} up"):
        result = c.run(node, "ip", *line.split())
        assert result.code == 0, result


def move_to_bridge(c: Cluster, node: str, device: str) -> None:
    """Make the interface a port of a new bridge, which has another MAC address and gets the node's IP address."""
    add_bridge(c, node)
    number = node.removeprefix("node")
    for line in (
        f"link set {BRIDGE} address 02:00:00:00:99:0{number}",
        f"link set {device} master {BRIDGE}",
        f"addr del 192.168.100.{number}/24 dev {device}",
        f"addr add 192.168.100.{number}/24 brd + dev {BRIDGE}",
    ):
        assert c.run(node, "ip", *line.split()).code == 0


def hotplug_group(c: Cluster, node: str) -> dict[str, Any]:
    groups: list[dict[str, Any]] = c.status(node)["groups"]
    return next(group for group in groups if group["name"] == HOTPLUG_VIP)


def runs_group(c: Cluster, node: str) -> bool:
    group = hotplug_group(c, node)
    return (group["state"], group["node"]) == ("started", HOST[node])


def missing_interfaces(c: Cluster, node: str) -> set[str]:
    return {alarm["subject"] for alarm in c.status(node)["alarms"] if alarm["code"] == "alarm-interface-missing"}


@pytest.mark.needs("ip", "nsenter")
def test_interface_is_used_as_soon_as_it_appears(tmp_path: Path) -> None:
    config = tmp_path / "ha.d"
    shutil.copytree(TEMPLATE_DIR, config)
    with (config / "ha.cf").open("a") as file:
        file.write(f"mcast {VETH} 225.100.0.2 694 1 0\n")
    with (config / "haresources").open("a") as file:
        file.write(f"{HOST['node1']} {HOTPLUG_VIP}/24/{BRIDGE}\n")
    with Cluster(config=config) as c:
        c.start()
        c.wait_served(by="node1")  # the other group is unaffected
        for node in HOST:
            until(lambda node=node: missing_interfaces(c, node) == {BRIDGE, VETH})  # type: ignore[misc]
            stderr = (c.directory(node, "log") / "hbcored.err").read_text()
            assert f"interface-missing: interface {BRIDGE} does not exist" in stderr
        assert hotplug_group(c, "node1")["state"] == "stopped"

        add_bridge(c, "node2")
        until(lambda: runs_group(c, "node2"))  # node1 is preferred, but lacks the interface
        add_second_link(c)
        for node in HOST:
            until(lambda node=node: {link["name"]: link["state"] for link in c.status(node)["links"]}[VETH] == "up")  # type: ignore[misc]
        add_bridge(c, "node1")
        until(lambda: runs_group(c, "node1"))
        until(lambda: not missing_interfaces(c, "node1") | missing_interfaces(c, "node2"))

        c.power_off("node2")
        assert c.run("node1", "ip", "link", "del", BRIDGE).code == 0
        until(lambda: hotplug_group(c, "node1")["state"] == "stopped")
        add_bridge(c, "node1")  # same name, new interface index
        until(lambda: runs_group(c, "node1"))
        assert not {"start-failed", "stop-failed"} & set(event_codes(c, "node1"))


@pytest.mark.needs("ip")
def test_interface_that_becomes_a_bridge_port_is_reported_and_causes_no_takeover() -> None:
    """The bridge then receives all of the interface's traffic, including heartbeats and replies to address probes."""
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        for node in ("node2", "node1"):
            move_to_bridge(c, node, "eth0")

        def is_reported() -> bool:
            alarms = {alarm["code"]: alarm["text"] for alarm in c.status("node2")["alarms"]}
            return (
                "alarm-lost-node" in alarms
                and "why-address-on-port" in alarms
                and BRIDGE in alarms.get("alarm-no-heartbeat", "")
            )

        until(is_reported)
        assert "link-on-member-interface" in c.hbctl("node2", "config", "check", "--json").out
        assert not {"claiming", "taken-over"} & set(event_codes(c, "node2"))


@pytest.mark.slow
@pytest.mark.needs("ip")
@pytest.mark.parametrize(("node", "device"), list(zip(PAIR.servers, INTERFACES, strict=False)))
def test_node_whose_only_link_becomes_a_bridge_port_neither_fences_nor_is_fenced(node: str, device: str) -> None:
    with DatabaseCluster(PAIR) as c:
        c.start()
        c.wait_serving("node1")
        c.wait_healthy()
        move_to_bridge(c, node, device)
        c.watch(LONGEST_TAKEOVER_S)
        assert "peer-lost" in event_codes(c, node)
        assert (c.fence_count(), c.starts(), c.sole_writer()) == (0, ["node1"], "node1")
