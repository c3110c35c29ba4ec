"""Two User Mode Linux guests that run MariaDB on a real DRBD 8.4 volume, with a separate replication link.

Each guest has three disks that survive a power loss: the data, DRBD's metadata and hbcored's state. A power loss
discards the guest's page cache, but causes no torn writes. The test process is the client, the ping node and the power
switch. hbctl runs on the host, through a relay to the guest's control socket, because it is much faster there.
"""

from __future__ import annotations

import compileall
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Any, NamedTuple, Self

import msgspec
from msgspec import Struct

from hbcore.api.schema.status import ClusterStatus
from hbcore.lab import fence_agent
from tests.support.cluster import uml_agent
from tests.support.cluster.database import AUTHKEYS, TUNNEL_KEY
from tests.support.cluster.harness import RunResult, call_api
from tests.support.cluster.queries import until, write_file
from tests.support.cluster.tutorial_setups import MOUNT_POINT, init_database
from tests.support.cluster.uml import (
    BOOT_TIMEOUT_S,
    EXEC_LOOP,
    EXEC_SYSTEMD,
    GUEST_ENVIRONMENT,
    INIT_SCRIPT,
    LOAD_MODULES,
    NET,
    PING,
    RUN_TIMEOUT_S,
    UmlCluster,
)
from tests.support.cluster.uml_uplink import Server, Uplink
from tests.support.paths import ROOT

NODES = ("node1", "node2")
VIP, GROUP, RESOURCE = f"{NET}.100", "drbddisk::r0", "r0"
HBCTL = Path(sys.executable).with_name("hbctl")
PROGRAMS = ("linux.uml", "cc", "modprobe", "drbdadm", "mariadbd", "mkfs.ext4")
DISKS_MB = {"data": 96, "metadata": 4, "state": 64}  # /dev/ubda, /dev/ubdb and /dev/ubdc
READ_TIMEOUT_S = 5.0
INITDEAD_S = 6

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
HA_CF = f"logfile /run/host/ha-log\nbcast vec0\nnode node1 node2\nping {PING}\ninitdead {INITDEAD_S}\n"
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
# These two scripts replace the OCF agent and systemd, which start hundreds of processes.
MOUNT_SCRIPT = """#!/bin/sh
mounted() { while read -r device _; do [ "$device" != "$1" ] || return 0; done </proc/mounts; return 1; }
case $4 in
start) mounted "$1" || exec mount -t "$3" "$1" "$2" ;;
stop) ! mounted "$1" || exec umount "$2" ;;
status) if mounted "$1"; then echo running; else echo stopped; fi ;;
esac
"""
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
START_HBCORED = "setsid hbcored >>/run/host/hbcored.err 2>&1 </dev/null &"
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
            "etc/hosts": f"127.0.0.1 localhost\n{NET}.1 node1\n{NET}.2 node2\n",
            "etc/drbd.conf": DRBD_CONF.format(policy=self.policy),
            "etc/ha.d/ha.cf": HA_CF,
            "etc/ha.d/authkeys": AUTHKEYS,
            "etc/ha.d/tunnel.key": TUNNEL_KEY,
            "etc/ha.d/haresources": f"{resources}\n",
            "etc/ha.d/hbcore.yaml": yaml + (f"fencing: {{{devices}}}\n" if self.fencing else ""),
            MY_CNF_PATH: MY_CNF.format(data_dir=f"{GUIDE_DATA_DIR if self.systemd else MOUNT_POINT}/mysql"),
            "etc/mysql/debian-start": "#!/bin/sh\n",  # it would check all tables after each start
            "usr/sbin/fence_lab": Path(fence_agent.__file__).read_text(),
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


class DrbdCluster(UmlCluster):
    """The two guests. On entering the context, both copies are in sync and hbcored has been started."""

    memory = "384M"

    def __init__(self, directory: Path, setup: DrbdSetup) -> None:
        super().__init__(NODES, directory, VIP)
        self.setup = setup
        self.replication_hub = self.add_network()
        self.fenced: list[str] = []  # the nodes that were running when the fence device switched them off
        self._init_script = INIT_SCRIPT + BOOT_SCRIPT + (MINIMAL_SYSTEMD + EXEC_SYSTEMD if setup.systemd else EXEC_LOOP)
        self._disks: dict[str, dict[str, str]] = {}
        self._power_lock = threading.RLock()
        self._cleanup = ExitStack()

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

    def __exit__(
        self, exc_type: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        with self._cleanup, self._power_lock:
            super().__exit__(exc_type, error, tb)

    def _install(self) -> None:
        compileall.compile_dir(ROOT / "hbcore", quiet=2)  # a guest would compile every module again at each boot
        for node in NODES:
            for name, text in self.setup.build_files().items():
                path = self.directory(node) / "root" / name
                path.parent.mkdir(parents=True, exist_ok=True)
                mode = 0o600 if text in (AUTHKEYS, TUNNEL_KEY) else 0o644
                write_file(path, text, 0o755 if text.startswith("#!") else mode)
            self._disks[node] = {name: self._create_disk(size_mb) for name, size_mb in DISKS_MB.items()}
            subprocess.run(["mkfs.ext4", "-q", self._disks[node]["state"]], check=True)
        with tempfile.TemporaryDirectory() as content:
            os.chmod(content, 0o755)
            if self.setup.database:
                init_database(Path(content, "mysql"))
            subprocess.run(["mkfs.ext4", "-q", "-b", "4096", "-d", content, self._disks["node1"]["data"]], check=True)
        shutil.copyfile(self._disks["node1"]["data"], self._disks["node2"]["data"])

    def _create_disk(self, size_mb: int) -> str:
        """Return the path of an image in memory, so that a guest's flushes never wait for the host's disk."""
        fd = os.memfd_create("disk")
        self._cleanup.callback(os.close, fd)
        os.ftruncate(fd, size_mb << 20)
        return f"/proc/{os.getpid()}/fd/{fd}"

    def _connect_host(self) -> None:
        self.uplink = Uplink()
        self._cleanup.callback(self.uplink.close)
        self.hub.add_port(self.uplink.port)
        switch = Server(self.uplink.create_socket(), (PING, fence_agent.PDU_PORT), self._answer_fence_agent)
        self._cleanup.callback(switch.close)
        for node in NODES:
            relay = Server(socket.socket(socket.AF_UNIX), str(self.socket_path(node)), partial(self._relay, node))
            self._cleanup.callback(relay.close)

    def _kernel_command(self, name: str) -> list[str]:
        # Each system call of a guest switches between host processes, which is several times faster on one core.
        cores = sorted(os.sched_getaffinity(0))
        disks = [f"ubd{number}={path}" for number, path in enumerate(self._disks[name].values())]
        core = cores[(os.getpid() + NODES.index(name)) % len(cores)]
        return ["taskset", "-c", str(core), *super()._kernel_command(name), *disks]

    # -- Faults --------------------------------------------------------------------------------------------------------

    def is_on(self, name: str) -> bool:
        return name in self._guests

    def power_off(self, name: str) -> None:
        with self._power_lock:
            if self.is_on(name):
                super().power_off(name)

    def power_on(self, name: str) -> None:
        """Switch the guest on unless it is running. This does not wait for it to boot."""
        with self._power_lock:
            if not self.is_on(name):
                self._start(name)

    def set_replication_link(self, *, up: bool) -> None:
        self.replication_hub.isolated = frozenset() if up else self.ports(self.replication_hub, *NODES)

    def set_heartbeat_link(self, *, up: bool) -> None:
        """Connect or separate the nodes on the LAN. Both always reach the client, ping node and power switch."""
        self.hub.isolated = frozenset() if up else self.ports(self.hub, *NODES)

    def _answer_fence_agent(self, connection: socket.socket) -> None:
        action, _, node = connection.recv(256).decode().strip().partition(" ")
        with self._power_lock:
            if action == "off" and self.is_on(node):
                self.fenced.append(node)
                self.power_off(node)
            elif action == "on":
                self.power_on(node)
            reply = " ".join(NODES) if action == "list" else "on" if self.is_on(node) else "off"
        connection.sendall(f"{reply}\n".encode())

    # -- Access --------------------------------------------------------------------------------------------------------

    def _connect_agent(self, node: str, service: bytes) -> socket.socket:
        if not self.is_on(node):
            raise ConnectionError(f"{node} is off")
        connection = self.uplink.connect(f"{NET}.{NODES.index(node) + 1}", uml_agent.PORT, READ_TIMEOUT_S)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.sendall(service)
        return connection

    def _call_agent(self, node: str, service: bytes, argument: str, timeout_s: float) -> str:
        with self._connect_agent(node, service) as connection:
            connection.settimeout(timeout_s)
            connection.sendall(argument.encode())
            connection.shutdown(socket.SHUT_WR)
            return uml_agent.receive_all(connection)

    def _relay(self, node: str, client: socket.socket) -> None:
        with self._connect_agent(node, uml_agent.CONTROL) as guest:
            uml_agent.relay(client, guest)

    def run(self, name: str, script: str) -> str:
        return self._call_agent(name, uml_agent.RUN, script, RUN_TIMEOUT_S)

    def read(self, node: str, path: str) -> str:
        """Return a guest's file, or "" if it is missing. Raises OSError if the guest is off or still booting."""
        return self._call_agent(node, uml_agent.READ, path, READ_TIMEOUT_S)

    def socket_path(self, node: str) -> Path:
        """Return a path on the host that leads to the node's control socket."""
        return self._directory / f"{node}.sock"

    def call_api(self, node: str, method: str, **params: Any) -> dict[str, Any]:
        return call_api(str(self.socket_path(node)), method, READ_TIMEOUT_S, **params)

    def status(self, node: str) -> ClusterStatus:
        """Return the node's status. Raises OSError while hbcored is not running there."""
        return msgspec.convert(self.call_api(node, "status"), ClusterStatus)

    def hbctl(self, node: str, *arguments: str, stdin: str = "") -> RunResult:
        argv = [str(HBCTL), "--socket", str(self.socket_path(node)), *arguments]
        result = subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=RUN_TIMEOUT_S, check=False)
        return RunResult(result.returncode, result.stdout, result.stderr)

    def count_role_changes(self) -> int:
        """Return how often the guests' kernels have logged a promotion or demotion."""
        return sum((self.directory(node) / "console").read_bytes().count(b" role( ") for node in NODES)

    def volume(self, node: str) -> VolumeState:
        match = re.search(r"cs:(\S+) ro:(\S+) ds:(\S+) . (.)", self.read(node, "/proc/drbd"))
        return VolumeState(match[1], match[2], match[3], match[4] == "s") if match else VolumeState()

    def wait_in_sync(self, timeout_s: float = BOOT_TIMEOUT_S) -> None:
        in_sync = ("Connected", "UpToDate/UpToDate")
        until(lambda: all((v.connection, v.disks) == in_sync for v in map(self.volume, NODES)), timeout_s, 0.3)
