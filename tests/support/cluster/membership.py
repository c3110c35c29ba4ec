"""Configuration and helpers for changing the node list of a running cluster."""

from __future__ import annotations

import time
from collections.abc import Sequence
from functools import partial

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import assert_nothing_lost, until, write

NODES = ("node1", "node2", "node3", "node4")
HA_CF = "logfile /var/log/ha-log\nmcast eth0 225.100.0.1 694 1 0\nnode {nodes}\nping 192.168.100.254\n"
WEB = "node1 192.168.100.100/24/eth0 httpd\n"
KEY = "auth 1\n1 sha256 00112233445566778899aabbccddeeff\n"  # long enough to permit changes on other nodes


def files(c: Cluster, nodes: Sequence[str], ha_cf: str = HA_CF) -> None:
    for node in nodes:
        write(c.folder(node, "config") / "ha.cf", ha_cf.format(nodes=" ".join(nodes)))
        write(c.folder(node, "config") / "haresources", WEB)


def copy(c: Cluster, source: str, target: str) -> None:
    """What --no-copy leaves to the administrator."""
    for name in ("ha.cf", "haresources", "hbcore.yaml"):
        if (file := c.folder(source, "config") / name).exists():
            write(c.folder(target, "config") / name, file.read_text())


def changed(c: Cluster, node: str, *words: str) -> None:
    """No answer is lost while the list changes."""
    begun = time.monotonic()
    ran = c.hbctl(node, "node", *words, "--yes")
    assert ran.code == 0, ran
    assert_nothing_lost(c.report(begun))


def _is_whole(c: Cluster, node: str, nodes: set[str]) -> bool:
    return {one["name"] for one in c.status(node)["nodes"] if one["state"] == "online"} == nodes


def together(c: Cluster, *nodes: str) -> None:
    """They are the cluster, and hear each other."""
    for node in nodes:
        until(partial(_is_whole, c, node, set(nodes)))
