"""Two or three servers that run hbcored, and have Pacemaker installed as Debian's packages leave it. Requires root.

The servers are containers with systemd and sshd, and have different interface names. Each has a Redfish controller as
its fence device, and alerts go to a webhook (`rack`). node1 is the preferred node of every group.
"""

from __future__ import annotations

import grp
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support.cluster.containers import NET, VIP, Container, create_network
from tests.support.cluster.database import TUNNEL_KEY
from tests.support.cluster.ledger import SERVICE_SCRIPT, find_overlaps
from tests.support.cluster.rack import BMC_PASSWORD, GATEWAY, WEBHOOK_URL, Rack, describe_fence_device, run_rack
from tests.support.cluster.shared_disk import DISK_LINK, SharedDisk
from tests.support.cluster.tutorial_setups import (
    DISK_RESOURCE,
    MOUNT_POINT,
    MYSQL_RESOURCE,
    SETUPS,
    apache,
    populate_disk,
    write_setup_config,
)
from tests.support.cluster.web_site import NEEDED_PROGRAMS
from tests.support.cluster.workstation import NEEDS_SERVERS, Workstation
from tests.support.wait import until

REQUIREMENTS = [
    *NEEDS_SERVERS,
    pytest.mark.needs(*NEEDED_PROGRAMS, "pacemakerd", "corosync", "crm_mon", "fence_redfish", "ping", "openssl"),
    pytest.mark.slow,
]
TIMEOUT_S = 180.0  # for a cluster to form and start its groups
INTERFACES = {"node1": "eth0", "node2": "ens3", "node3": "eno1"}
NET6 = "fd00:100:"
LEDGER_VIP, LEDGER_VIP6 = f"{NET}.101", f"{NET6}:101"
TUTORIAL_GROUP = f"node1 {VIP}/24 {DISK_RESOURCE} {MYSQL_RESOURCE} {apache()}\n"
LEDGER_GROUP = f"node1 {LEDGER_VIP}/24 {LEDGER_VIP6}/64 db\n"
HA_CF = f"logfile /var/log/ha-log\nmcast {{interface}} 225.100.0.1 694 1 0\nnode {{nodes}}\nping {GATEWAY}\n"
HBCORE_YAML = f"""schema: 1
profile: vm
alerts:
  to: {WEBHOOK_URL}
fencing:
"""
# The ledger's service, which also records who starts and stops it. The control group names the caller's unit.
DB_SCRIPT = SERVICE_SCRIPT.replace(
    "case $1 in\n",
    """case $1 in start | stop) echo "$1 $HOSTNAME $(sed -n 's,^0::.*/,,p' /proc/$$/cgroup)" >>/var/log/db.calls ;; esac
case $1 in
""",
)
SHARED_LOGS = ("db.ledger", "db.calls")
# Does what udev, the network configuration and systemd-tmpfiles-setup do on a real server.
HARDWARE_UNIT = """[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=systemd-tmpfiles --create resource-agents.conf fence-agents.conf mariadb.conf
ExecStart=ip address add {address}/64 dev {interface} nodad
{disk}
[Install]
WantedBy=sysinit.target
"""
PREPARE_SCRIPT = f"""set -e
groupadd --gid {{haclient}} haclient
mkdir -p {MOUNT_POINT} /etc/corosync/uidgid.d /var/log/journal /root/.ssh
rm -f /var/lib/pacemaker/cib/* /var/lib/pacemaker/pengine/* /var/log/pacemaker/*.log /var/log/ha-log
touch /var/log/ha-log
chmod -R go= /etc/ha.d/authkeys /etc/ha.d/tunnel.* /etc/ha.d/secrets
hbctl system install service
systemctl daemon-reload
systemctl add-wants sysinit.target systemd-journald.service systemd-journal-flush.service
systemctl start systemd-journald systemd-journal-flush
systemctl disable --now apache2
systemctl enable --now hardware
systemctl enable hbcored
"""


class ServiceCall(NamedTuple):
    """A start or stop of the ledger's service. `unit` is the caller's, such as "pacemaker.service"."""

    action: str
    node: str
    unit: str


class MigrationCluster:
    """The servers, their rack and the administrator's workstation. `disk` exists only with the tutorial's group."""

    def __init__(self, admin: Workstation, rack: Rack, disk: SharedDisk | None, size: int) -> None:
        self.admin, self.network, self.rack, self.disk = admin, admin.network, rack, disk
        self.directory = self.network.directory
        self.nodes = [admin.add_server(device) for device in list(INTERFACES.values())[:size]]
        self.node1, self.node2 = self.nodes[:2]
        address = ["ip", "address", "add", f"{NET6}:254/64", "dev", "br0", "nodad"]
        subprocess.run([*self.network.prefix, *address], check=True)

    def install(self, config_dir: Path) -> None:
        """Install the configuration and enable hbcored, but do not start it."""
        names = " ".join(node.name for node in self.nodes)
        for number, node in enumerate(self.nodes, 1):
            interface, create_disk = INTERFACES[node.name], ""
            shutil.copytree(config_dir, node.path("/etc/ha.d"))
            node.path("/etc/ha.d/ha.cf").write_text(HA_CF.format(interface=interface, nodes=names))
            if self.disk is not None:
                device = self.disk.devices[node.name]
                node.path(f"/etc/ha.d/{DISK_LINK}").symlink_to(device)
                create_disk = f"ExecStart=mknod {device} b 7 {os.minor(os.stat(device).st_rdev)}"
            unit = HARDWARE_UNIT.format(address=f"{NET6}:{number}", interface=interface, disk=create_disk)
            node.path("/etc/systemd/system/hardware.service").write_text(unit)
            node.run(PREPARE_SCRIPT.format(haclient=grp.getgrnam("haclient").gr_gid))
            shutil.copy("/etc/corosync/corosync.conf", node.path("/etc/corosync"))
            self.admin.share_credentials(node)
        for name in SHARED_LOGS:
            (self.directory / name).touch()
            for node in self.nodes:
                os.link(self.directory / name, node.disk / "var/log" / name)

    def run_everywhere(self, script: str) -> list[str]:
        """Run a shell script on all nodes at the same time, and return its outputs."""
        with ThreadPoolExecutor() as pool:
            return list(pool.map(lambda node: node.run(script), self.nodes))

    def start_default_pacemaker(self) -> None:
        """Enable and start Pacemaker with Debian's one-node configuration, as installing the packages does."""
        self.run_everywhere("systemctl enable --now corosync pacemaker")

    def wait_healthy(self) -> None:
        """Wait until `hbctl health` reports OK, with either manager."""
        until(lambda: self.node1.run("hbctl health"), TIMEOUT_S, 2, retry_on=(AssertionError,))

    def list_holders(self, address: str) -> list[str]:
        """Return the nodes that are on and have the address."""
        return [node.name for node in self.nodes if node.pid and node.run(f"ip -oneline address show to {address}")]

    def wait_page(self, node: Container) -> None:
        """Wait until the node serves the tutorial's page, which reads from the database."""
        until(lambda: f"<h1>{node.name}</h1>" in self.network.fetch_page(), TIMEOUT_S, 1)

    def connect(self, port: int, timeout_s: float) -> socket.socket:
        """Connect to the address of the tutorial's group."""
        return self.network.open_connection(VIP, port, timeout_s)

    # -- The ledger ----------------------------------------------------------------------------------------------------

    def clear_records(self) -> None:
        """Forget the ledger, the service's calls and the power commands so far."""
        self.read_ledger()
        self.rack.resets.clear()
        for name in SHARED_LOGS:
            os.truncate(self.directory / name, 0)

    def read_ledger(self) -> list[str]:
        """Return the writer of each record, as "node/start time". Raises AssertionError if two ever overlapped."""
        records = (self.directory / "db.ledger").read_text().split("\n")[:-1]
        assert not find_overlaps(records), find_overlaps(records)
        return records

    def list_writers(self) -> list[str]:
        """Return the node of each instance that has ever written, in order."""
        return [instance.partition("/")[0] for instance in dict.fromkeys(self.read_ledger())]

    def wait_writing(self, node: Container) -> None:
        count = len(self.read_ledger())
        until(lambda: any(r.startswith(f"{node.name}/") for r in self.read_ledger()[count:]), TIMEOUT_S, 0.3)

    def list_calls(self) -> list[ServiceCall]:
        return [ServiceCall(*line.split()) for line in (self.directory / "db.calls").read_text().splitlines()]


@contextmanager
def run_cluster(
    directory: Path, haresources: str, yaml: str = "", files: Mapping[str, str] | None = None, size: int = 2
) -> Iterator[MigrationCluster]:
    """Yield a healthy cluster. Afterwards, assert that no disk was mounted twice and the ledger had one writer.

    Args:
        directory: An empty directory for the servers' disks, the ledger and the other files.
        haresources: `TUTORIAL_GROUP`, `LEDGER_GROUP` or both.
        yaml: Appended to hbcore.yaml.
        files: Further files in /etc/ha.d. Those in resource.d are executable.
        size: The number of nodes. The tutorial's group needs exactly two.
    """
    devices = "".join(f"  {node}: {describe_fence_device(node, 'secrets/bmc')}\n" for node in list(INTERFACES)[:size])
    config_dir = write_setup_config(SETUPS["e"], directory)
    texts = {
        "haresources": haresources,
        "hbcore.yaml": HBCORE_YAML + devices + yaml,
        "authkeys": f"auth 1\n1 sha256 {'5d9a8133' * 8}\n",
        "tunnel.key": TUNNEL_KEY,
        "secrets/bmc": f"{BMC_PASSWORD}\n",
        "resource.d/db": DB_SCRIPT,
    }
    for name, text in {**texts, **(files or {})}.items():
        (config_dir / name).parent.mkdir(exist_ok=True)
        (config_dir / name).write_text(text)
        (config_dir / name).chmod(0o755 if name.startswith("resource.d/") else 0o644)
    with ExitStack() as stack:
        disk = stack.enter_context(SharedDisk(directory)) if DISK_RESOURCE in haresources else None
        if disk is not None:
            populate_disk(SETUPS["e"], disk)
        network = stack.enter_context(create_network(directory))
        cluster = MigrationCluster(Workstation(network), stack.enter_context(run_rack(network)), disk, size)
        cluster.install(config_dir)
        cluster.run_everywhere("systemctl start hbcored")
        cluster.wait_healthy()
        yield cluster
        cluster.read_ledger()
        assert disk is None or not disk.double_mounts, disk.double_mounts
