"""PostgreSQL on one disk between two guest kernels, whose separate caches make a second mount destructive."""

from __future__ import annotations

import os
import shlex
import subprocess
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Self

import pytest

from tests.support.cluster import uml_agent
from tests.support.cluster.guest_pair import MOUNT_SCRIPT, NODES, START_HBCORED, VIP, GuestPair
from tests.support.cluster.guest_postgresql import POSTGRESQL_SCRIPT, create_database
from tests.support.cluster.queries import until
from tests.support.cluster.sql_writer import SqlWriter
from tests.support.cluster.stock.sessions import PostgresSession
from tests.support.cluster.uml import EXEC_LOOP, GUEST_ENVIRONMENT, INIT_SCRIPT

pytestmark = [
    pytest.mark.slow,
    pytest.mark.exclusive,
    pytest.mark.timeout(2400),
    pytest.mark.needs("linux.uml", "cc", "modprobe", "mkfs.ext4", "pg_virtualenv"),
    pytest.mark.skipif(os.geteuid() != 0, reason="the database belongs to the user postgres"),
]

POWER_LOSSES = 2  # one of each node, after a read-only and a writable mount
TIMEOUT_S = 300
DISK = "/dev/ubda"
HBCORE_YAML = f"""schema: 1
profile: vm
groups:
  {VIP}: {{failback: manual}}
fencing:
  node1: {{agent: fence_lab, port: node1, action: off}}
  node2: {{agent: fence_lab, port: node2, action: off}}
"""
FILES = {
    "etc/ha.d/haresources": f"node1 {VIP}/24/vec0 Filesystem::{DISK}::/srv/data::ext4 database\n",
    "etc/ha.d/hbcore.yaml": HBCORE_YAML,
    "etc/ha.d/resource.d/Filesystem": MOUNT_SCRIPT,
    "etc/ha.d/resource.d/database": POSTGRESQL_SCRIPT,
}
BOOT_SCRIPT = f"""cp -r /run/host/root/. /
rm -f /etc/hostname && echo $HOST_NAME >/etc/hostname
mkdir -p /srv/data /var/lib/hbcore && mkdir -m 1777 /dev/shm
mount /dev/ubdb /var/lib/hbcore
cat >/run/loop.sh <<'END'
export {shlex.join(f"{name}={value}" for name, value in GUEST_ENVIRONMENT.items())}
python -I -S {shlex.quote(uml_agent.__file__)} </dev/null &
{START_HBCORED}
wait
END
"""


class SharedDiskPair(GuestPair):
    """Guests that have the same data disk, and a state disk each."""

    def __enter__(self) -> Self:
        with ExitStack() as on_error:
            on_error.push(self)
            self._init_script = INIT_SCRIPT + BOOT_SCRIPT + EXEC_LOOP
            self._install_files(FILES)
            self.image = self._create_disk(128)
            create_database(self.image)
            for node in NODES:
                self._disks[node] = {"data": self.image, "state": self._create_disk(64)}
                subprocess.run(["mkfs.ext4", "-q", self._disks[node]["state"]], check=True)
            self._connect_host()
            super().__enter__()
            on_error.pop_all()
        return self

    def wait_for_claim(self, node: str) -> None:
        until(lambda: DISK in self.run(node, "readlink /proc/$(pgrep -x cat)/fd/3"), TIMEOUT_S, 2)


def test_no_row_is_lost_in_power_losses_after_attempted_mounts_on_the_standby(tmp_path: Path) -> None:
    with SharedDiskPair(tmp_path) as pair, SqlWriter(partial(pair.uplink.connect, VIP), PostgresSession) as writer:
        owner = until(lambda: writer.acknowledged, TIMEOUT_S)[-1].node
        for number in range(POWER_LOSSES):
            (standby,) = set(NODES) - {owner}
            pair.power_on(standby)
            pair.wait_for_claim(standby)
            mode = "rw" if number % 2 else "ro"
            assert "busy" in pair.run(standby, f"mount -o {mode} {DISK} /mnt 2>&1 && umount /mnt")
            pair.run(standby, f"dd if={DISK} of=/dev/null bs=1M")  # what this caches must not outlive the claim
            writer.wait_for_writes(owner, TIMEOUT_S, count=20)
            pair.power_off(owner)
            writer.wait_for_writes(standby, TIMEOUT_S)
            assert until(lambda: [writer.find_lost()], TIMEOUT_S) == [[]]
            print(f"power loss {number + 1}: all {len(writer.acknowledged)} acknowledged rows are on {standby}")
            owner = standby
        pair.call_api(owner, "act", verb="group-stop", group=VIP)
        until(lambda: pair.status(owner).groups[0].state == "stopped", TIMEOUT_S, 1)
        subprocess.run(["fsck.ext4", "-fn", pair.image], check=True)
        assert pair.fenced == []
