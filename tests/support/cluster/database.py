"""A lab cluster that runs the ledger's database at default timing, on nodes that differ from each other.

Every node has its own interface name, boot time and disk speed, and a witness has no services installed. The only group
consists of an address, `db` and `proxy`; its preferred node is node1.
"""

from __future__ import annotations

import shlex
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple, Self

from tests.support.cluster.harness import VIP, Cluster, LabError
from tests.support.cluster.ledger import SERVICE_SCRIPT, Ledger, find_overlaps
from tests.support.cluster.queries import HBCORED, repair, until, write_file


class Topology(NamedTuple):
    name: str
    servers: tuple[str, ...]
    witnesses: tuple[str, ...] = ()


PAIR = Topology("two nodes", ("node1", "node2"))
PAIR_WITH_WITNESS = Topology("two nodes and a witness", ("node1", "node2"), ("node3",))
THREE_NODES = Topology("three nodes", ("node1", "node2", "node3"))
TOPOLOGIES = (PAIR, PAIR_WITH_WITNESS, THREE_NODES)

INTERFACES = ("eth0", "ens3", "enp1s0", "bond0", "eno1")
BOOT_SECONDS = (0, 1, 2, 0, 1)
FSYNC_MS = (0, 20, 60, 5, 0)
STATE_DIR, STATE_MB = "/var/lib/hbcore", 8
HA_CF = "logfile /var/log/ha-log\nmcast {interface} 225.100.0.1 694 1 0\nnode {nodes}\nping 192.168.100.254\n"
AUTHKEYS = f"auth 1\n1 sha256 {'5d9a8133' * 8}\n"
TUNNEL_KEY = f"{'7c41e0b6' * 8}\n"  # for machines that are not in a lab, which provides its own
INSTALL_AGENT = shlex.join(
    (sys.executable, "-c", "from hbcore.lab.pacemaker import install_fence_agent; install_fence_agent()")
)
SLOW_DISK = shlex.join((sys.executable, "-I", "-S", str(Path(__file__).with_name("slow_disk.py")), "/var/log/fsync-ms"))
BOOT_SCRIPT = f"""[ -x /usr/sbin/fence_lab ] || {INSTALL_AGENT}
if [ -e /var/log/next-boot ]; then . /var/log/next-boot; rm /var/log/next-boot; fi
sleep "$(cat /var/log/boot-seconds)"
exec {SLOW_DISK} "$@"
"""
DROP_INPUT = "add table inet fault; add chain inet fault input { type filter hook input priority 0; policy drop; }"
UNDO_FAULTS = f"nft delete table inet fault; [ -w {STATE_DIR} ] || umount -l {STATE_DIR}"
# No timed takeover (`unfenced_disk: accept`) takes longer: lease, grace period, deadtime, stop allowance and a margin.
LONGEST_TAKEOVER_S = 20
MANUAL_FAILBACK = f"groups:\n  {VIP}: {{failback: manual}}\n"


class DatabaseCluster(Cluster):
    """A lab cluster that runs the test database.

    With `fencing`, every server has a fence device that power-cycles it. `yaml` is appended to hbcore.yaml.
    """

    def __init__(
        self, topology: Topology, *, fencing: bool = True, yaml: str = "", hbcored: tuple[str, ...] = HBCORED
    ) -> None:
        self.servers = topology.servers
        self.nodes = tuple(sorted(topology.servers + topology.witnesses))
        self.fencing = fencing
        devices = "".join(f"  {node}: {{agent: fence_lab}}\n" for node in self.servers)
        self._yaml = f"schema: 1\nwitness: [{', '.join(topology.witnesses)}]\n{yaml}"
        self._yaml += f"fencing:\n{devices}" if fencing else ""
        command = ("sh", "-c", BOOT_SCRIPT, "boot", *hbcored)
        super().__init__(command, nodes=self.nodes, interfaces=INTERFACES, state_mb=STATE_MB)

    def __enter__(self) -> Self:
        super().__enter__()
        self.ledger = Ledger(self, self.servers)
        for node, interface, boot_s, fsync_ms in zip(self.nodes, INTERFACES, BOOT_SECONDS, FSYNC_MS, strict=False):
            config = self.directory(node, "config")
            write_file(config / "ha.cf", HA_CF.format(interface=interface, nodes=" ".join(self.nodes)))
            write_file(config / "haresources", f"node1 {VIP}/24 db proxy\n")
            write_file(config / "hbcore.yaml", self._yaml)
            write_file(config / "authkeys", AUTHKEYS)
            if node in self.servers:
                write_file(config / "resource.d/proxy", SERVICE_SCRIPT, 0o755)
            self.configure(node, "boot-seconds", boot_s)
            self.configure(node, "fsync-ms", fsync_ms)
        return self

    # -- Faults --------------------------------------------------------------------------------------------------------

    def configure(self, node: str, setting: str, value: object = "") -> None:
        """Set `boot-seconds`, `fsync-ms`, `check-fails`, `next-boot` (a one-time script) or `db-*` (ledger.py)."""
        write_file(self.directory(node, "log") / setting, str(value))

    def start_at_next_boot(self, node: str, service: str) -> None:
        self.configure(node, "next-boot", f"/etc/ha.d/resource.d/{service} start")

    def save_state(self, node: str) -> None:
        """Take a snapshot of the node's state disk. Temporary files may vanish meanwhile."""
        snapshot = self.directory(node, "log") / "snapshot"
        subprocess.run(["cp", "-aT", self.directory(node, "state"), snapshot], check=False, stderr=subprocess.DEVNULL)
        (snapshot / "fill").unlink(missing_ok=True)

    def roll_back_at_next_boot(self, node: str) -> None:
        self.configure(node, "next-boot", f"find {STATE_DIR} -mindepth 1 -delete; cp -aT /var/log/snapshot {STATE_DIR}")

    def fill_disk(self, node: str) -> None:
        with suppress(OSError), (self.directory(node, "state") / "fill").open("ab", buffering=0) as file:
            while True:
                file.write(bytes(1 << 20))

    def make_disk_read_only(self, node: str) -> None:
        self.run(node, "sh", "-c", f"[ ! -w {STATE_DIR} ] || mount -o bind,ro {STATE_DIR} {STATE_DIR}")

    def drop_input(self, node: str) -> None:
        self.run(node, "nft", DROP_INPUT)

    def repair(self) -> None:
        """Undo every fault. Slow disks and slow stops remain."""
        for node in self.nodes:
            (self.directory(node, "log") / "db-stop-fails").unlink(missing_ok=True)
            (self.directory(node, "log") / "check-fails").unlink(missing_ok=True)
            (self.directory(node, "state") / "fill").unlink(missing_ok=True)
        try:
            repair(self)
        except LabError:  # a fence device has just switched a node on or off
            repair(self)
        self.set_ping_node(on=True)
        for node in self.nodes:
            with suppress(LabError):  # a fence device has just switched it off
                self.run(node, "sh", "-c", UNDO_FAULTS)

    # -- Observations --------------------------------------------------------------------------------------------------

    def sole_writer(self, records: int = 20) -> str | None:
        """Return the node whose database alone writes the next `records` records (50 ms apart), or None."""
        count, deadline = len(self.ledger.records()), time.monotonic() + 1 + records / 5
        while len(recent := self.ledger.records()[count:]) < records and time.monotonic() < deadline:
            time.sleep(0.2)
        return recent[0].partition("/")[0] if len(recent) >= records and len(set(recent)) == 1 else None

    def wait_serving(self, node: str, timeout: float = 90) -> None:
        """Wait until this node alone runs the database and answers for the address."""
        until(lambda: self.sole_writer() == node, timeout)
        self.wait_served(by=node, page=False)

    def wait_healthy(self, timeout: float = 90) -> None:
        """Wait until `hbctl health` reports OK, which means that a failover could succeed."""
        until(lambda: self.hbctl("node2", "health").code == 0, timeout, interval=2)

    def starts(self) -> list[str]:
        """Return the node of each database start in order. Raises AssertionError if two instances ever overlapped."""
        records = self.ledger.records()
        assert not find_overlaps(records), find_overlaps(records)
        return [instance.partition("/")[0] for instance in dict.fromkeys(records)]

    def read_logs(self, name: str, nodes: Sequence[str] = ()) -> str:
        paths = [self.directory(node, "log") / name for node in nodes or self.nodes]
        return "".join(path.read_text(errors="replace") for path in paths if path.exists())

    def fence_count(self) -> int:
        """Return how often a fence device has confirmed that a node is off."""
        return self.read_logs("ha-log").count(": fenced: ")
