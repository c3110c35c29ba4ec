"""Two User Mode Linux guests that run MariaDB on a real DRBD 8.4 volume, with a separate replication link.

Each guest has three disks that survive a power loss: the data, DRBD's metadata and hbcored's state. A power loss
discards the guest's page cache, but causes no torn writes.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple, Self

from msgspec import Struct

from tests.support.cluster import uml_agent
from tests.support.cluster.guest_pair import HBCTL, MOUNT_SCRIPT, NODES, START_HBCORED, VIP, GuestPair
from tests.support.cluster.queries import until
from tests.support.cluster.tutorial_setups import MOUNT_POINT, init_database
from tests.support.cluster.uml import (
    BOOT_TIMEOUT_S,
    EXEC_LOOP,
    EXEC_SYSTEMD,
    GUEST_ENVIRONMENT,
    INIT_SCRIPT,
    LOAD_MODULES,
)
from tests.support.paths import ROOT

GROUP = "drbddisk::r0"
RESOURCE = "r0"
PROGRAMS = ("linux.uml", "cc", "modprobe", "drbdadm", "mariadbd", "mkfs.ext4")
DISKS_MB = {"data": 144, "metadata": 4, "state": 64}  # /dev/ubda, /dev/ubdb and /dev/ubdc

GUIDE = (ROOT / "docs/guide/drbd.md").read_text()
GUIDE_RESOURCES = next(line for line in GUIDE.splitlines() if line.startswith("node1 ")).replace("eth0", "vec0")
GUIDE_DATA_DIR = "/var/lib/mysql"
# The first code block in the guide that names the handler.
RECOMMENDED_POLICY = next(
    block.partition("\n")[2] for block in GUIDE.split("```")[1::2] if '"/usr/bin/hbctl drbd fence-peer"' in block
)
DEFAULT_POLICY = re.sub(r"(fencing|fence-peer) [^;]+;", "", RECOMMENDED_POLICY)  # with the same timers
DRBD_CONF = """global {{ usage-count no; }}
common {{ disk {{ c-plan-ahead 0; resync-rate 50M; }} }}
resource r0 {{
    device /dev/drbd0;
    disk /dev/ubda;
    meta-disk /dev/ubdb;
    on node1 {{ address 10.0.1.1:7788; }}
    on node2 {{ address 10.0.1.2:7788; }}
{policy}}}
"""
MY_CNF_PATH = "etc/mysql/mariadb.conf.d/99-lab.cnf"
MY_CNF = """[mysqld]
user=mysql
datadir={data_dir}
bind-address=0.0.0.0
socket=/run/mysqld/mysqld.sock
pid-file=/run/mysqld/mysqld.pid
tmpdir=/run/mysqld
skip-name-resolve
innodb_flush_log_at_trx_commit=1
innodb_buffer_pool_size=16M
loose_innodb_buffer_pool_size_max=16M
innodb_buffer_pool_load_at_startup=0
innodb_buffer_pool_dump_at_shutdown=0
innodb_log_file_size=16M
innodb_log_buffer_size=2M
innodb_temp_data_file_path=ibtmp1:3M:autoextend
innodb_use_native_aio=0
aria_pagecache_buffer_size=1M
key_buffer_size=64K
"""
# Replaces systemd, which starts hundreds of processes.
MARIADB_SCRIPT = f"""#!/bin/bash
alive() {{ read -r pid </run/mariadb.pid && kill -0 "$pid"; }} 2>/dev/null
pause() {{ read -r -t 0.1 <>/run/mysqld/pause || :; }}
case $1 in
start)
    alive && exit
    setsid mariadbd --defaults-file=/{MY_CNF_PATH} </dev/null >>/run/host/mariadb.log 2>&1 &
    echo $! >/run/mariadb.pid
    until [ -s /run/mysqld/mysqld.pid ]; do alive || exit 1; pause; done ;;
stop)
    if alive; then kill "$pid"; fi
    while alive; do pause; done
    rm -f /run/mariadb.pid /run/mysqld/mysqld.pid ;;
status) if alive; then echo running; else echo stopped; fi ;;
esac
"""
# Brings the volume up as drbd.service does, but does not sit out `wfc-timeout` if the peer is missing.
BOOT_SCRIPT = f"""cp -r /run/host/root/. / && ln -sf {shlex.quote(str(HBCTL))} /usr/bin/hbctl
mkdir -p /dev/shm /run/lock /run/mysqld /var/lib/drbd /var/lib/hbcore /var/log {MOUNT_POINT} {GUIDE_DATA_DIR}
ln -s /run/lock /run /var/
mkfifo /run/mysqld/pause && chown mysql /run/mysqld
mount /dev/ubdc /var/lib/hbcore
ip link set vec1 up && ip addr add 10.0.1.${{HOST_ADDRESS##*.}}/24 dev vec1
{LOAD_MODULES % "drbd"}
[ -e /run/host/installed ] || drbdadm create-md --force {RESOURCE}
cat >/run/loop.sh <<'END'
export {shlex.join(f"{name}={value}" for name, value in GUEST_ENVIRONMENT.items())}
drbdadm up {RESOURCE}
python -I -S {shlex.quote(uml_agent.__file__)} </dev/null &
if [ -e /run/host/autostart ]; then
    timeout 2 drbdadm wait-connect {RESOURCE}
    {START_HBCORED}
fi
wait
END
"""
# mariadb.service needs nothing of the usual boot, which takes many times as long.
MINIMAL_SYSTEMD = """rm -rf /lib/systemd/system-generators /etc/systemd/system/*.wants /usr/bin/galera_recovery
rm -rf /lib/systemd/system/sysinit.target.wants /lib/systemd/system/timers.target.wants
"""


class DrbdSetup(Struct, frozen=True):
    """What is installed on the guests.

    Attributes:
        policy: The sections of the DRBD resource that decide whether it is protected.
        fencing: Each node has a fence device that switches it off.
        database: The group includes MariaDB.
        systemd: Boot with systemd, and use the guide's line in haresources. The group is then named after its address.
        hbcored: Start hbcored at boot.
        group_options: The group's entry in hbcore.yaml, in flow style without the braces.
    """

    policy: str = RECOMMENDED_POLICY
    fencing: bool = True
    database: bool = True
    systemd: bool = False
    hbcored: bool = True
    group_options: str = "failback: auto"

    def build_files(self) -> dict[str, str]:
        """Return the contents of the files that a guest installs at every boot, by relative path."""
        database = "mariadb" if self.database else ""
        resources = f"node1 drbddisk::{RESOURCE} Filesystem::/dev/drbd0::{MOUNT_POINT}::ext4 {database} {VIP}/24/vec0"
        group, resources = (VIP, GUIDE_RESOURCES) if self.systemd else (GROUP, resources)
        devices = ", ".join(f"{node}: {{agent: fence_lab, port: {node}, action: off}}" for node in NODES)
        yaml = f"schema: 1\nprofile: vm\ngroups:\n  {group}: {{{self.group_options}}}\n"
        files = {
            "etc/drbd.conf": DRBD_CONF.format(policy=self.policy),
            "etc/ha.d/haresources": f"{resources}\n",
            "etc/ha.d/hbcore.yaml": yaml + (f"fencing: {{{devices}}}\n" if self.fencing else ""),
            MY_CNF_PATH: MY_CNF.format(data_dir=f"{GUIDE_DATA_DIR if self.systemd else MOUNT_POINT}/mysql"),
            "etc/mysql/debian-start": "#!/bin/sh\n",  # it would check all tables after each start
        }
        if not self.systemd:
            files |= {"etc/ha.d/resource.d/Filesystem": MOUNT_SCRIPT, "etc/ha.d/resource.d/mariadb": MARIADB_SCRIPT}
        return files


class VolumeState(NamedTuple):
    """A node's line in /proc/drbd. `roles` and `disks` have the form "local/peer"."""

    connection: str = ""
    roles: str = ""
    disks: str = ""
    suspended: bool = False


class DrbdCluster(GuestPair):
    """The two guests. On entering the context, both copies are in sync and hbcored has been started."""

    def __init__(self, directory: Path, setup: DrbdSetup) -> None:
        super().__init__(directory)
        self.setup = setup
        self.replication_hub = self.add_network()
        self._init_script = INIT_SCRIPT + BOOT_SCRIPT + (MINIMAL_SYSTEMD + EXEC_SYSTEMD if setup.systemd else EXEC_LOOP)

    def __enter__(self) -> Self:
        with ExitStack() as on_error:
            on_error.push(self)
            self._install()
            self._connect_host()
            super().__enter__()
            until(lambda: all(self.volume(node).connection == "Connected" for node in NODES), BOOT_TIMEOUT_S, 0.2)
            self.run("node1", f"drbdadm new-current-uuid --clear-bitmap {RESOURCE}/0")  # the disks are identical
            self.wait_in_sync()
            for node in NODES:
                (self.directory(node) / "installed").touch()
                if self.setup.hbcored:
                    (self.directory(node) / "autostart").touch()
                    self.run(node, START_HBCORED)
            on_error.pop_all()
        return self

    def _install(self) -> None:
        self._install_files(self.setup.build_files())
        for node in NODES:
            self._disks[node] = {name: self._create_disk(size_mb) for name, size_mb in DISKS_MB.items()}
            subprocess.run(["mkfs.ext4", "-q", self._disks[node]["state"]], check=True)
        with tempfile.TemporaryDirectory() as content:
            os.chmod(content, 0o755)
            if self.setup.database:
                init_database(Path(content, "mysql"))
            subprocess.run(["mkfs.ext4", "-q", "-b", "4096", "-d", content, self._disks["node1"]["data"]], check=True)
        shutil.copyfile(self._disks["node1"]["data"], self._disks["node2"]["data"])

    def set_replication_link(self, *, up: bool) -> None:
        self.replication_hub.isolated = frozenset() if up else self.ports(self.replication_hub, *NODES)

    def count_role_changes(self) -> int:
        """Return how often the guests' kernels have logged a promotion or demotion."""
        return sum((self.directory(node) / "console").read_bytes().count(b" role( ") for node in NODES)

    def volume(self, node: str) -> VolumeState:
        match = re.search(r"cs:(\S+) ro:(\S+) ds:(\S+) . (.)", self.read(node, "/proc/drbd"))
        return VolumeState(match[1], match[2], match[3], match[4] == "s") if match else VolumeState()

    def wait_in_sync(self, timeout_s: float = BOOT_TIMEOUT_S) -> None:
        in_sync = ("Connected", "UpToDate/UpToDate")
        until(lambda: all((v.connection, v.disks) == in_sync for v in map(self.volume, NODES)), timeout_s, 0.3)
