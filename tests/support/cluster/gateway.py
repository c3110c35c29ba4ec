"""Lab clusters from the examples in docs/reference/network.md."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import group_status, until
from tests.support.paths import ROOT

NODES = ("node1", "node2")
REMOTE = "198.51.100.1"  # reached by the default route
UNICAST = "ucast eth0 192.168.100.1\nucast eth0 192.168.100.2"
# The last block makes SOURCE_GROUP non-exclusive, as NON_EXCLUSIVE does too.
NAT_GROUP, NON_EXCLUSIVE, SOURCE_GROUP, _ = re.findall(
    r"^```\w*\n(# /etc/ha\.d/.*?)^```", (ROOT / "docs/reference/network.md").read_text(), re.M | re.S
)


def write_config(parent: Path, group: str, yaml: str = NON_EXCLUSIVE, links: str = UNICAST) -> Path:
    """Write a configuration directory with the lab's key and web server."""
    directory = parent / "ha.d"
    shutil.copytree(ROOT / "hbcore/lab/ha.d", directory)
    (directory / "ha.cf").write_text(
        f"logfile /var/log/ha-log\n{links}\nnode node1 node2\nping 192.168.100.254\nkeepalive 200ms\ndeadtime 2\n"
    )
    (directory / "haresources").write_text(group)
    (directory / "hbcore.yaml").write_text(yaml)
    return directory


def sh(c: Cluster, node: str, script: str) -> str:
    result = c.run(node, "sh", "-ec", script, timeout=60)
    assert result.code == 0, result
    return result.out


def wait_source_address(c: Cluster, node: str) -> None:
    """Wait until the node serves, and would connect to its subnet and to other networks from the virtual IP."""
    query = f"ip route get {REMOTE}; ip route get 192.168.100.254"
    until(lambda: c.run(node, "sh", "-c", query).out.count(f" src {VIP} ") == 2, 60, 0.2)
    until(lambda: group_status(c, node)["state"] == "started")
    c.wait_served(by=node)
