"""Judge a `MigrationCluster` from outside: by its units, Pacemaker's own files and tools, and a client's packets."""

from __future__ import annotations

import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree

from tests.support.cluster.containers import Container
from tests.support.cluster.migration import LEDGER_VIP, LEDGER_VIP6, MigrationCluster
from tests.support.wait import until

MIGRATE = ("cluster", "migrate", "pacemaker", "--host", "node1", "--yes")
PING_INTERVAL_S = 0.05
UNITS = ("hbcored", "corosync", "pacemaker", "hbtui-pacemaker")
READ_CIBS = "cat /var/lib/pacemaker/cib/cib.xml; printf '\\0'; timeout 20 cibadmin --query --local"
HASH_FILES = (
    "find /etc/ha.d /etc/corosync /usr/lib/ocf/resource.d/hbcore /var/lib/pacemaker/lrm -type f | sort | xargs md5sum"
)


def list_units(node: Container, state: str) -> set[str]:
    """Return those of `UNITS` that are "active" or "enabled"."""
    return {unit for unit in UNITS if node.run(f"systemctl is-{state} {unit}", check=False) == f"{state}\n"}


def describe_setup(node: Container) -> tuple[str, set[str]]:
    """Return the hashes of both managers' configuration files, and the units that start at boot."""
    return node.run(HASH_FILES), list_units(node, "enabled")


def read_cibs(node: Container) -> list[ElementTree.Element]:
    """Return the CIB on the node's disk and the one in its memory, as far as they exist and have resources."""
    texts = node.run(READ_CIBS, check=False).split("\0")
    cibs = [ElementTree.fromstring(text) for text in texts if text.strip()]  # noqa: S314  # written by Pacemaker
    return [cib for cib in cibs if cib.find(".//primitive") is not None]


def can_pacemaker_act(node: Container) -> bool:
    """True if Pacemaker may start, stop or fence on this node, now or once somebody starts it."""
    for cib in read_cibs(node):
        properties = {pair.get("name"): pair.get("value") for pair in cib.iterfind(".//crm_config//nvpair")}
        if (properties.get("maintenance-mode"), properties.get("stonith-enabled")) != ("true", "false"):
            return True
    return False


def assert_hbcored_cannot_run(node: Container) -> None:
    assert "hbcored" not in list_units(node, "active"), node.name
    assert node.execute("timeout 60 hbcored").returncode not in (0, 124), node.name


def assert_one_manager(c: MigrationCluster) -> None:
    """Assert that hbcored can run nowhere if Pacemaker can act anywhere, and that the ledger's group runs only once."""
    nodes = [node for node in c.nodes if node.pid]
    if any(map(can_pacemaker_act, nodes)):
        for node in nodes:
            assert_hbcored_cannot_run(node)
    c.read_ledger()
    for address in (LEDGER_VIP, LEDGER_VIP6):  # a move can fall between the queries of the two nodes
        assert len(c.list_holders(address)) < 2 or len(c.list_holders(address)) < 2, address


def assert_migrated(c: MigrationCluster) -> None:
    c.wait_healthy()
    for node in c.nodes:
        assert list_units(node, "active") == list_units(node, "enabled") == set(UNITS) - {"hbcored"}
        assert can_pacemaker_act(node)
        assert node.run("crm_attribute --query --quiet --name stonith-enabled") == "true\n"
        assert_hbcored_cannot_run(node)
        assert "hbcore" not in node.run("nft list tables")
        assert not re.search(r"valid_lft \d", node.run("ip address show"))


@contextmanager
def ping(c: MigrationCluster, address: str) -> Iterator[Path]:
    """Send echo requests from the workstation while the context is open. Yield the log for `measure_outage_s`."""
    log = c.directory / f"ping-{address}"
    argv = [*c.network.prefix, "ping", "-n", "-O", "-i", str(PING_INTERVAL_S), address]
    with log.open("w") as output, subprocess.Popen(argv, stdout=output) as process:
        try:
            until(lambda: " ttl=" in log.read_text(), interval=0.1)
            yield log
        finally:
            process.send_signal(signal.SIGINT)


def measure_outage_s(log: Path) -> float:
    """Return the longest period without an echo reply. It is counted in requests, so a stalled machine adds nothing."""
    text = log.read_text()
    answered = sorted(int(number) for number in re.findall(r"icmp_seq=(\d+) ttl=", text))
    sent = int(re.findall(r"(\d+) packets transmitted", text)[0])
    return max(b - a - 1 for a, b in zip(answered, [*answered[1:], sent + 1], strict=True)) * PING_INTERVAL_S
