"""What the recipes with data share: a pair with fencing, an empty disk, and a client that notices a lost write."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from hbcore.lab import fence_agent
from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.rack import Rack, run_rack
from tests.support.cluster.recipe import RecipeCluster, measure_outage
from tests.support.cluster.shared_disk import SharedDisk
from tests.support.cluster.stock.cluster import DatabaseDisk

DISK = "/dev/disk/by-id/wwn-0x5000c500a1b2c3d4"  # as the pages name it
# The quick start's commands, with the lab's power switch in place of IPMI.
CREATE_CLUSTER = """set -e
hbctl cluster setup node1 node2 --profile vm --yes
hbctl fence add node1 fence_lab port=node1 --yes
hbctl fence add node2 fence_lab port=node2 --yes
"""


@contextmanager
def create_fenced_pair(cluster: RecipeCluster) -> Iterator[Rack]:
    """Make the two nodes a cluster without groups, and yield the rack that switches their power."""
    with run_rack(cluster.network) as rack:
        for node in cluster.nodes.values():
            shutil.copy(fence_agent.__file__, node.path("/usr/sbin/fence_lab"))
            node.path("/usr/sbin/fence_lab").chmod(0o755)
        cluster.nodes["node1"].run(CREATE_CLUSTER)
        yield rack


@contextmanager
def attach_disk(cluster: RecipeCluster) -> Iterator[SharedDisk]:
    """Yield an empty disk that the containers have as `DISK`. Fail afterwards if it was ever mounted twice."""
    with DatabaseDisk(cluster.network.directory) as disk:
        subprocess.run(["wipefs", "--all", "--quiet", disk.image], check=True)
        for name, node in cluster.nodes.items():
            device = disk.devices[name]
            minor = os.minor(Path(device).stat().st_rdev)
            # A container has no udev, so tmpfiles.d(5) creates the device at each boot.
            node.path("/etc/tmpfiles.d/disk.conf").write_text(
                f"b {device} 0660 root disk - 7:{minor}\nL {DISK} - - - - {device}\n"
            )
            node.run("systemd-tmpfiles --create disk.conf")
        yield disk
        assert not disk.double_mounts


class Writer:
    """A client that stores numbered records, over a new connection each time."""

    def __init__(self, cluster: RecipeCluster, write_script: str, read_script: str, outage_limit_s: float = 30) -> None:
        """Prepare the client, without writing yet.

        Args:
            cluster: Its client runs the scripts.
            write_script: Stores the number in `$record`, and succeeds only if the server has acknowledged that.
            read_script: Prints the numbers of all stored records.
            outage_limit_s: The longest acceptable wait for an acknowledgment.
        """
        self._cluster = cluster
        self._write_script = write_script
        self._read_script = read_script
        self._outage_limit_s = outage_limit_s
        self._attempt_count = 0
        self._acknowledged: set[str] = set()

    def check_fault(self, title: str, fault: Callable[[], object]) -> Container:
        """Write through a fault, assert that no acknowledged record is lost, and return the node with the address."""
        outage_s = measure_outage(self._write, fault)
        print(f"Outage after {title}: {outage_s:.1f} s")
        assert outage_s < self._outage_limit_s
        assert self._acknowledged <= set(self._cluster.client.run(self._read_script).split())
        return self._cluster.find_owner(VIP)

    def _write(self) -> bool:
        self._attempt_count += 1
        record = str(self._attempt_count)
        if self._cluster.client.execute(f"record={record}; {self._write_script}").returncode:
            return False
        self._acknowledged.add(record)
        return True


def check_failovers(cluster: RecipeCluster, rack: Rack, writer: Writer, group: str, unit: str) -> None:
    """Kill a unit of a group that runs on node1, move the group, and cut the power of its new node."""
    node1, node2 = cluster.nodes.values()
    assert writer.check_fault("a kill", partial(node1.run, f"systemctl kill -s KILL {unit}")) is node1
    assert writer.check_fault("a move", partial(node1.run, f"hbctl group move {group} node2 --yes")) is node2
    assert not rack.resets
    with ExitStack() as outage:
        assert writer.check_fault("a power loss", partial(outage.enter_context, rack.power_loss(node2))) is node1
    assert ("node2", "ForceOff") in rack.resets
