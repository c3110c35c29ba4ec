"""A service whose disk is in another group loses no acknowledged file when that group moves or restarts."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster.database import MANUAL_FAILBACK, PAIR, DatabaseCluster
from tests.support.cluster.harness import VIP
from tests.support.cluster.ledger import SERVICE_SCRIPT
from tests.support.cluster.queries import until, write_file
from tests.support.cluster.shared_disk import DISK_LINK, SharedDisk

UPLOADS = "192.168.100.111"
HARESOURCES = f"node1 {VIP}/24 Filesystem::/etc/ha.d/{DISK_LINK}::/srv::ext4\nnode1 {UPLOADS}/24 uploads\n"
YAML = f"profile: vm\n{MANUAL_FAILBACK}  {UPLOADS}: {{runs_with: {VIP}, starts_after: {VIP}}}\n"
# It keeps no file open, so nothing but the order protects it from the unmount.
UPLOADS_SCRIPT = SERVICE_SCRIPT.replace('echo "$instance"', 'file=$EPOCHREALTIME; true >"/srv/$file"; echo "$file"')


@pytest.mark.system
@pytest.mark.needs("mkfs.ext4", "losetup", "/usr/lib/ocf/resource.d/heartbeat/Filesystem")
def test_dependent_writes_only_while_its_disk_is_mounted(tmp_path: Path) -> None:
    with SharedDisk(tmp_path, PAIR.servers) as disk, DatabaseCluster(PAIR, yaml=YAML) as c:

        def list_acknowledged(*nodes: str) -> set[str]:
            return set(c.read_logs("uploads.ledger", nodes).split())

        disk.attach(c)
        for node in c.servers:
            write_file(c.directory(node, "config") / "haresources", HARESOURCES)
            write_file(c.directory(node, "config") / "resource.d/uploads", UPLOADS_SCRIPT, 0o755)
            c.configure(node, "uploads-stop-seconds", 1)
        c.start()
        c.wait_healthy()
        until(lambda: list_acknowledged("node1"), 30)
        for command in (("standby", "node1"), ("resource", "add", VIP, "proxy"), ("group", "restart", VIP)):
            result = c.hbctl("node1", *command, "--yes")
            assert result.code == 0, result
            assert c.run("node2", "/etc/ha.d/resource.d/uploads", "status").code == 0, command
        assert list_acknowledged("node2")
        assert list_acknowledged() <= set(c.run("node2", "ls", "/srv").out.split())
        assert c.fence_count() == 0
