"""A database that is limited to two of three servers. Its ledger and the kernel's mounts are the judges."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import pytest

from tests.support.cluster.database import THREE_NODES, DatabaseCluster
from tests.support.cluster.harness import VIP
from tests.support.cluster.queries import until, write_file
from tests.support.cluster.shared_disk import DISK_LINK, SharedDisk

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(600),
    pytest.mark.needs("mkfs.ext4", "losetup", "/usr/lib/ocf/resource.d/heartbeat/Filesystem"),
    pytest.mark.skipif(os.geteuid() != 0, reason="a loop device and its file system are root's to mount"),
]

YAML = f"profile: vm\ngroups:\n  {VIP}: {{name: db, failback: manual, nodes: [node1, node2]}}\n"


def run(c: DatabaseCluster, node: str, command: str, code: int = 0) -> Any:
    result = c.hbctl(node, *command.split(), "--json")
    assert result.code == code, result
    return json.loads(result.out)


def test_third_server_needs_neither_the_agent_nor_the_disk_until_it_is_listed(tmp_path: Path) -> None:
    with SharedDisk(tmp_path, THREE_NODES.servers) as disk, DatabaseCluster(THREE_NODES, yaml=YAML) as c:
        disk.attach(c)
        for node in c.nodes:
            line = f"node1 {VIP}/24 Filesystem::/etc/ha.d/{DISK_LINK}::/srv/data::ext4 db\n"
            write_file(c.directory(node, "config") / "haresources", line)
        config = c.directory("node3", "config")
        agent = (config / "resource.d/db").read_text()
        (config / "resource.d/db").unlink()
        (config / DISK_LINK).unlink()
        c.start()
        c.wait_serving("node1")
        until(lambda: c.hbctl("node3", "health").code == 0, 90, interval=2)
        assert c.hbctl("node3", "config", "check").code == 0
        assert c.status("node3")["groups"][0]["excluded_nodes"] == ["node3"]
        assert "limited to other nodes" in json.dumps(run(c, "node3", "group move db node3 --yes", code=1))
        refused = c.hbctl("node1", "group", "edit", "db", "--nodes", "", "--yes")
        assert refused.code == 1 and "node3" in refused.out + refused.err, refused

        c.power_off("node1")  # the failover needs the vote of node3
        c.wait_serving("node2")
        c.repair()
        c.wait_healthy()

        write_file(config / "resource.d/db", agent, 0o755)
        disk.attach(c)
        run(c, "node3", "group edit db --nodes node1,node2,node3 --yes")
        assert c.starts() == ["node1", "node2"]
        run(c, "node1", "group move db node3 --yes")
        c.wait_serving("node3")

        assert run(c, "node1", "group edit db --nodes node1,node2", code=1)["error"]["code"] == "change-needs-stop"
        run(c, "node1", "group edit db --nodes node1,node2 --yes")
        c.wait_serving("node1")
        assert c.starts() == ["node1", "node2", "node3", "node1"]
        assert (disk.mounted_on(), disk.double_mounts) == (["node1"], [])
