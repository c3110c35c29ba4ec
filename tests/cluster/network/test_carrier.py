"""Carrier tracking with real daemons and interfaces, judged by which node serves the client."""

from __future__ import annotations

import time
from collections.abc import Sequence

import msgspec
import pytest

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.schema.status import ClusterStatus
from tests.support.cluster.harness import Cluster
from tests.support.cluster.membership import NODES, wait_members, write_config
from tests.support.cluster.queries import GROUP, event_codes, last_event_id, until, write_file


def ip(c: Cluster, node: str, line: str) -> None:
    result = c.run(node, "ip", *line.split())
    assert result.code == 0, result


def write_exclusive_group(c: Cluster, nodes: Sequence[str], resources: str) -> None:
    write_config(c, nodes)
    for node in nodes:
        directory = c.directory(node, "config")
        write_file(directory / "haresources", f"node1 {resources}\n")
        write_file(directory / "hbcore.yaml", f"schema: 1\ngroups: {{{GROUP}: {{exclusive: true}}}}\n")


@pytest.mark.system
@pytest.mark.needs("ip")
def test_group_moves_when_its_second_interface_loses_carrier() -> None:
    nodes = NODES[:2]
    with Cluster(nodes=nodes) as c:
        write_config(c, nodes)
        for node in nodes:
            write_file(
                c.directory(node, "config") / "haresources", "node1 192.168.100.100/24/eth0 10.8.1.100/24/back httpd\n"
            )
        c.start()
        for node in nodes:
            for line in ("link add back type veth peer name port", "link set port up", "link set back up"):
                ip(c, node, line)
        wait_members(c, *nodes)
        c.wait_served(by="node1")
        ip(c, "node1", "link set port down")
        c.wait_served(by="node2")
        until(lambda: "alarm-carrier" in {alarm["code"] for alarm in c.status("node1")["alarms"]})
        ip(c, "node1", "link set port up")
        c.wait_served(by="node1")


@pytest.mark.system
@pytest.mark.needs("ip")
def test_exclusive_group_rides_out_the_loss_of_its_nodes_address() -> None:
    """The commands are those of a network manager. The address names no interface, so it needs the node's own."""
    nodes = NODES[:2]
    with Cluster(nodes=nodes) as c:
        write_exclusive_group(c, nodes, f"{GROUP}/24 httpd")
        c.start()
        wait_members(c, *nodes)
        c.wait_served(by="node1")
        after = last_event_id(c, "node1")
        for fault in ("addr flush dev eth0", "link set eth0 down"):
            ip(c, "node1", fault)
            time.sleep(1)
            ip(c, "node1", "link set eth0 up")
            ip(c, "node1", "addr replace 192.168.100.1/24 dev eth0")
            c.wait_served(by="node1", steady=1)
        assert "group-stopped" not in event_codes(c, "node1", after)


@pytest.mark.system
@pytest.mark.needs("ip")
def test_exclusive_group_that_waits_for_its_subnet_is_critical_on_every_node() -> None:
    """The heartbeats use another interface, and no node can take the group, so nothing else ends the wait."""
    nodes = NODES[:2]
    with Cluster(nodes=nodes) as c:
        write_exclusive_group(c, nodes, f"{GROUP}/24 10.0.0.100/24 httpd")
        c.start()
        ip(c, "node1", "link add eth1 up type veth peer name port")
        ip(c, "node1", "link set port up")
        ip(c, "node1", "addr add 10.0.0.1/24 dev eth1")
        wait_members(c, *nodes)
        c.wait_served(by="node1")
        after = last_event_id(c, "node1")

        def read_health() -> set[str]:
            return {evaluate_health(msgspec.convert(c.status(node), ClusterStatus)).state for node in nodes}

        ip(c, "node1", "addr flush dev eth1")
        until(lambda: read_health() == {"critical"})
        ip(c, "node1", "addr add 10.0.0.1/24 dev eth1")
        until(lambda: read_health() == {"warning"})  # node2 still lacks the subnet
        assert "group-stopped" not in event_codes(c, "node1", after)
