"""Follow docs/recipes/nfs.md with the kernel's NFS server and client, LVM and udev, in three guests.

The packages are installed and the cluster is created while the machines are still containers. An application on the
client then holds a lock and writes through each fault. It must never get an error.
"""

from __future__ import annotations

import shlex
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import pytest

from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.guests import boot_guests, create_disk_image
from tests.support.cluster.queries import until
from tests.support.cluster.recipe import NEEDS_CLEAN_SYSTEMS, WAIT_S, RecipeCluster, measure_outage
from tests.support.cluster.storage_recipe import DISK, create_fenced_pair

pytestmark = [*NEEDS_CLEAN_SYSTEMS, pytest.mark.needs("linux.uml", "cc")]

PAGE = "nfs.md"
OUTAGE_LIMIT_S = 80.0  # less than the grace period, which must end once the client has its lock back
# Appends each line of its input to a locked file, and repeats the line once it is synced. It also opens another file,
# because the grace period delays only new opens and locks. A write fails with EIO if the lock was lost (fcntl(2)).
WRITER = """
import fcntl, os, sys
ledger = os.open("/mnt/ledger", os.O_RDWR | os.O_CREAT)
fcntl.lockf(ledger, fcntl.LOCK_EX)
for line in sys.stdin:
    os.write(ledger, line.encode())
    os.fsync(ledger)
    os.close(os.open("/mnt/other", os.O_WRONLY | os.O_CREAT))
    print(line, end="", flush=True)
"""
LEDGER = "/srv/nfs/export/ledger"
LIST_LOCKS = f"grep :$(stat -c %i {LEDGER})' ' /proc/locks"
VOLUME = "nfs-data"
LIST_VOLUMES = "ls /dev/mapper"


class Writer:
    """The application on the client."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.synced: list[str] = []
        self._process = process

    def write(self) -> bool:
        """Write the next record, and wait for as long as the mount does. Raises AssertionError after any error."""
        assert self._process.stdin and self._process.stdout
        time.sleep(0.2)  # leaves CPU time to the guests
        record = str(len(self.synced))
        print(record, file=self._process.stdin, flush=True)
        assert self._process.stdout.readline() == f"{record}\n", "the application has ended"
        self.synced.append(record)
        return True


@contextmanager
def run_writer(client: Container) -> Iterator[Writer]:
    # Without a limit, a server that never returns would block the test's thread for good.
    argv = ["timeout", "900", *client.build_command(f"python3 -c {shlex.quote(WRITER)}")]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Writer(process)
        finally:
            process.terminate()


def kill_mountd(node: Container) -> None:
    """Kill rpc.mountd, and wait for its successor. The client notices nothing until that restart."""
    node.run("pkill -KILL -x rpc.mountd")
    until(partial(node.run, "pgrep -x rpc.mountd", check=False), WAIT_S, 2)


def check_fault(cluster: RecipeCluster, writer: Writer, title: str, fault: Callable[[], object]) -> Container:
    """Cause a fault, assert that the owner then has every synced record and the lock, and return the owner."""
    outage_s = measure_outage(writer.write, fault)
    print(f"Outage after {title}: {outage_s:.1f} s")
    assert outage_s < OUTAGE_LIMIT_S
    owner = cluster.find_owner(VIP)
    assert owner.run(f"cat {LEDGER}").split() == writer.synced
    assert " WRITE " in owner.run(LIST_LOCKS)
    return owner


def test_client_keeps_its_mount_its_lock_and_its_writes(two_nodes: RecipeCluster, tmp_path: Path) -> None:
    cluster = two_nodes
    cluster.run_section(PAGE, "What you need")
    with create_fenced_pair(cluster) as rack:
        disk = create_disk_image(tmp_path / "disk.img")
        boot_guests(cluster, {"node1": disk, "node2": disk, "client": None}, DISK)
        node1, node2 = cluster.nodes.values()
        cluster.wait_healthy()
        cluster.run_section(PAGE, "Set it up")
        assert cluster.run_section(PAGE, "Test it").splitlines()[-2:] == ["saved", "again"]

        with run_writer(cluster.client) as writer:
            check = partial(check_fault, cluster, writer)
            # This ends the kernel's threads. Their unit stays active, so only the check can notice it.
            assert check("a kill of nfsd", partial(node1.run, "rpc.nfsd 0")) is node1
            assert check("a move", partial(node1.run, "hbctl group move nfs node2 --yes")) is node2
            assert VOLUME not in node1.run(LIST_VOLUMES)
            assert check("a kill of mountd", partial(kill_mountd, node2)) is node2
            assert not rack.resets

            with ExitStack() as outage:
                assert check("a power loss", partial(outage.enter_context, rack.power_loss(node2))) is node1
            assert ("node2", "ForceOff") in rack.resets
            assert VOLUME in node1.run(LIST_VOLUMES)
            assert VOLUME not in node2.run(LIST_VOLUMES), "it was activated at boot"
