"""Configuration and helpers for changing the node list of a running cluster."""

from __future__ import annotations

import time
from collections.abc import Sequence
from functools import partial

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import assert_nothing_lost, until, write_file

NODES = ("node1", "node2", "node3", "node4")
HA_CF = "logfile /var/log/ha-log\nmcast eth0 225.100.0.1 694 1 0\nnode {nodes}\nping 192.168.100.254\n"
HARESOURCES = "node1 192.168.100.100/24/eth0 httpd\n"
AUTHKEYS = "auth 1\n1 sha256 00112233445566778899aabbccddeeff\n"


def write_config(c: Cluster, nodes: Sequence[str], ha_cf: str = HA_CF) -> None:
    for node in nodes:
        write_file(c.directory(node, "config") / "ha.cf", ha_cf.format(nodes=" ".join(nodes)))
        write_file(c.directory(node, "config") / "haresources", HARESOURCES)


def copy_config(c: Cluster, source: str, target: str) -> None:
    """Copy the configuration to another node, as the administrator must after `--no-copy`."""
    for name in ("ha.cf", "haresources", "hbcore.yaml"):
        if (file := c.directory(source, "config") / name).exists():
            write_file(c.directory(target, "config") / name, file.read_text())


def change_membership(c: Cluster, node: str, *args: str) -> str:
    """Run `hbctl node ARGS --yes` on the node, and return its output. It must succeed and interrupt no service."""
    started = time.monotonic()
    result = c.hbctl(node, "node", *args, "--yes")
    assert result.code == 0, result
    assert args[0] != "remove" or f"{args[1]} is down" not in result.out, "a removed node is not expected to rejoin"
    assert_nothing_lost(c.report(started))
    return result.out


def _sees_online(c: Cluster, node: str, nodes: set[str]) -> bool:
    return {member["name"] for member in c.status(node)["nodes"] if member["state"] == "online"} == nodes


def wait_members(c: Cluster, *nodes: str) -> None:
    """Wait until each of these nodes sees exactly these nodes online."""
    for node in nodes:
        until(partial(_sees_online, c, node, set(nodes)))
