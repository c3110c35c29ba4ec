"""Patch and reboot a proxy and PostgreSQL with `hbctl cluster roll`, while their clients keep working.

The nodes really reboot: `systemctl reboot` shuts a container down, and the site's firmware boots it again. Every
scenario must keep these invariants:

- No acknowledged row is lost, the disk is never mounted twice, and no node is fenced.
- Two nodes are never off at once.
- Each group ends where it began, and no pin is left behind.
"""

from __future__ import annotations

import itertools
import json
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from tests.support.cluster.containers import Container
from tests.support.cluster.rack import WEBHOOK_URL
from tests.support.cluster.stock.cluster import StockCluster, wait_for
from tests.support.wait import until

ROLL_SERVICES = ("haproxy", "postgresql")
PACKAGES = "haproxy postgresql-15 libssl3 python3.11"  # the services, and what hbtui itself runs on
UPGRADE = f"DEBIAN_FRONTEND=noninteractive apt-get -qy -o Dpkg::Options::=--force-confold install {PACKAGES}"
VERSIONS = f"dpkg-query --show {PACKAGES}"
COUNT_RUN = "echo ran >>/var/log/roll-runs"
ROLL_TIMEOUT_S = 1800.0


class RollSite:
    """A cluster whose nodes boot again when they have rebooted. The proxy runs on node2, and the database on node1.

    Attributes:
        boots: The node of each reboot, in order.
        held: The nodes that stay off after their shutdown.
        overlaps: The nodes that were found off at the same time.
    """

    def __init__(self, cluster: StockCluster) -> None:
        self.c = cluster
        self.boots: list[str] = []
        self.held: set[str] = set()
        self.overlaps: list[list[str]] = []
        self.homes = {"haproxy": "node2", "postgresql": "node1"}
        self.order = [*(node.name for node in cluster.nodes[2:]), "node1", "node2"]  # the idle node is first

    def run_firmware(self, stopping: threading.Event) -> None:
        while not stopping.wait(0.2):
            for node in self.c.nodes:
                if node.has_halted:
                    self.c.rack.switch.power_off(node)
                    self.boots.append(node.name)
                    if len(off := [other.name for other in self.c.nodes if not other.pid or other.has_halted]) > 1:
                        self.overlaps.append(off)
                    if node.name not in self.held:
                        self.c.rack.switch.power_on(node)

    def roll(self, *arguments: str, code: int = 0, host: str = "node1") -> str:
        """Run the command on the workstation, and return its output."""
        return self.c.admin.run("--host", host, "cluster", "roll", *arguments, code=code)

    def count_runs(self) -> dict[str, int]:
        """Return how often each node has run `COUNT_RUN` since the last call."""
        script = "cat /var/log/roll-runs; rm -f /var/log/roll-runs"
        return {node.name: len(node.run(script, check=False).split()) for node in self.c.nodes}

    def assert_served(self) -> None:
        for service in self.c.services:
            self.c.wait_served(service)

    def wait_alert(self, text: str) -> None:
        wait_for(lambda: any(text in alert["message"] for alert in self.c.rack.alerts), f"an alert with {text!r}")

    def wait_healthy(self) -> None:
        wait_for(lambda: self.c.node1.execute("hbctl health").returncode == 0, "health to be OK")

    def run_scenario(self, scenario: Callable[[RollSite], None]) -> str:
        """Run a scenario, assert the invariants, and return what the clients have seen."""
        since = time.monotonic()
        self.boots.clear()
        self.c.rack.alerts.clear()
        scenario(self)
        self.wait_healthy()
        assert not self.c.rack.resets, f"unexpected fencing: {self.c.rack.resets}"
        assert not self.overlaps, f"off at the same time: {self.overlaps}"
        assert not self.c.node1.status()["location_overrides"]
        for node in self.c.nodes:
            node.run("! ls /etc/systemd/system/hbtui-roll.service /etc/systemd/system/*.wants/hbtui-roll.service")
        results = [f"passed in {time.monotonic() - since:.0f} s with {len(self.boots)} reboots"]
        for service in self.c.services:
            assert self.c.wait_served(service) == self.homes[service.name]
            assert not (service in self.c.disks and self.c.disks[service].double_mounts)
            writes = self.c.clients[service].list_writes(since)
            outage_s = max(later.sent_at - earlier.sent_at for earlier, later in itertools.pairwise(writes))
            answers = f"{len(writes)} {'rows kept' if service.data_dir else 'pages'}"
            results.append(f"{service.name}: {answers}, {self.count_moves(service.name, since)} moves")
            results[-1] += f", longest outage {outage_s:.1f} s"
        return "; ".join(results)

    def count_moves(self, name: str, since: float) -> int:
        """Return how often the service's client has seen another node answer."""
        client = next(client for service, client in self.c.clients.items() if service.name == name)
        return len(list(itertools.groupby(write.node for write in client.list_writes(since)))) - 1


@contextmanager
def run_roll_site(c: StockCluster) -> Iterator[RollSite]:
    """Add the groups to a new cluster, and yield it as a site."""
    site = RollSite(c)
    for node in c.nodes:
        c.admin.share_credentials(node)
    for service in c.services:
        arguments = service.format_group_add(service.unit)
        c.hbctl(arguments.replace("--prefer node1", f"--prefer {site.homes[service.name]}"))
    c.node1.run(f"echo {WEBHOOK_URL} >/root/url; hbctl alert add ops --url-file /root/url --yes")
    c.hbctl("group remove vip --yes")  # the address of setup
    site.wait_healthy()
    site.assert_served()
    stopping = threading.Event()
    firmware = threading.Thread(target=site.run_firmware, args=(stopping,))
    firmware.start()
    try:
        yield site
    finally:
        stopping.set()
        firmware.join()


# -- Scenarios ---------------------------------------------------------------------------------------------------------


def upgrade_and_reboot(site: RollSite) -> None:
    """Install the pending security updates of `PACKAGES`. At least one of them must have one."""
    before = site.c.node1.run(VERSIONS)
    since = time.monotonic()
    output = site.roll("--run", UPGRADE, "--reboot", "--yes")
    assert site.boots == site.order
    assert not site.c.rack.alerts, "planned work has sent an alert"
    for node in site.c.nodes:
        assert f"{node.name} | Setting up " in output
        assert node.run(VERSIONS) == site.c.node1.run(VERSIONS) != before
    site.assert_served()
    assert [site.count_moves(name, since) for name in ROLL_SERVICES] == [2, 2]


def fail_and_resume(site: RollSite) -> None:
    """The command fails on the database's node, which must stay in standby and must not reboot."""
    command = f"{COUNT_RUN}; [ ! -e /root/broken ] || {{ echo 'E: no space left'; exit 100; }}"
    site.c.node1.run("touch /root/broken")
    output = site.roll("--run", command, "--reboot", "--yes", code=1)
    for text in ("node1 | E: no space left", "exit status 100", "--resume", "--abandon", "hbctl online node1"):
        assert text in output
    assert site.boots == site.order[:-2]
    site.assert_served()
    site.wait_alert("The roll has stopped")
    assert "unfinished" in site.roll("--reboot", "--yes", code=1)
    site.c.node1.run("rm /root/broken")
    site.roll("--resume", "--yes", host="node2")
    assert site.boots == site.order
    assert site.count_runs() == dict.fromkeys(site.order, 1) | {"node1": 2}


def lose_node(site: RollSite) -> None:
    """The database's node hangs in its firmware. When it finally returns, it must wait for the operator."""
    site.held.add("node1")
    output = site.roll("--run", COUNT_RUN, "--reboot", "--timeout", "90s", "--yes", code=1)
    assert "node1 has not returned" in output
    assert site.boots == site.order[:-1]
    site.assert_served()
    site.wait_alert("node1 has not returned")
    site.roll("--resume", "--yes", host="node2", code=1)
    site.held.clear()
    site.c.rack.switch.power_on(site.c.node1).result()
    wait_for(lambda: site.c.node1.execute("systemctl is-active hbtui-roll").returncode, "node1 to stop its turn")
    assert _get_node_state(site.c.node2, "node1") == "standby"
    site.roll("--resume", "--yes", host="node2")
    assert site.boots == site.order
    assert site.count_runs() == dict.fromkeys(site.order, 1)


def close_terminal(site: RollSite) -> None:
    """Start the roll in an SSH session on the node that reboots first, and hang up while the command runs."""
    first = next(node for node in site.c.nodes if node.name == site.order[0])
    command = f"hbctl cluster roll --yes --reboot --run 'echo begun; {COUNT_RUN}'"
    argv = [*site.c.admin.network.prefix, "ssh", "-tt", "-F", site.c.admin.environment["HBCORE_SSH_CONFIG"]]
    with subprocess.Popen([*argv, first.name, command], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as ssh:
        assert ssh.stdout is not None
        assert any(b"| begun" in line for line in ssh.stdout)
        ssh.send_signal(signal.SIGKILL)
    until(lambda: site.boots == site.order, ROLL_TIMEOUT_S, 1)
    result = json.loads(site.roll("--follow", "--json").splitlines()[-1])
    assert result["state"] == "done"
    assert site.count_runs() == dict.fromkeys(site.order, 1)


def stop_manual_group(site: RollSite) -> None:
    """A database with manual failover is stopped on its home, and never runs anywhere else."""
    site.c.hbctl("group edit postgresql --failover manual --yes")
    site.wait_healthy()
    since = time.monotonic()
    assert "--stop-manual" in site.roll("--reboot", "--yes", code=1)
    site.roll("--reboot", "--stop-manual", "--yes")
    assert site.boots == site.order
    site.assert_served()
    assert site.count_moves("postgresql", since) == 0


def migrate_to_pacemaker(site: RollSite) -> None:
    site.c.hbctl("cluster migrate pacemaker --yes")
    assert site.c.node1.status()["version"].startswith("Pacemaker")


def _get_node_state(observer: Container, name: str) -> str:
    return str(next(node["state"] for node in observer.status()["nodes"] if node["name"] == name))


_FAILURES = (fail_and_resume, lose_node, close_terminal)
# The number of nodes, and the scenarios in order. Each cluster is new, because an update can be installed only once.
ROLL_CLUSTERS: dict[str, tuple[int, Sequence[Callable[[RollSite], None]]]] = {
    "three": (3, (upgrade_and_reboot, *_FAILURES)),
    "pair": (2, (upgrade_and_reboot, lose_node, stop_manual_group)),
    "pacemaker": (3, (migrate_to_pacemaker, upgrade_and_reboot, *_FAILURES)),
}
