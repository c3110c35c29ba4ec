"""Configuration of a three-node cluster with majority quorum."""

from __future__ import annotations

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import write_file

NODES = ("node1", "node2", "node3")
HA_CF = "logfile /var/log/ha-log\nmcast eth0 225.100.0.1 694 1 0\nnode node1 node2 node3\nping 192.168.100.254\n"
HARESOURCES = "node1 192.168.100.100/24/eth0 httpd\n"


def write_config(c: Cluster, yaml: str = "schema: 1\n") -> None:
    for node in NODES:
        for name, text in (("ha.cf", HA_CF), ("haresources", HARESOURCES), ("hbcore.yaml", yaml)):
            write_file(c.directory(node, "config") / name, text)
