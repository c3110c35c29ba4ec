"""The largest supported cluster, as `hbctl cluster setup` configures it on two networks, under faults and edits."""

from __future__ import annotations

import time
from collections.abc import Sequence

import pytest

from hbcore.config.members import MAX_SUPPORTED_NODES
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import assert_one_owner, group_status, has_address, start_hbcored, until
from tests.support.cluster.setup_command import run_setup

NODES = tuple(f"node{number}" for number in range(1, MAX_SUPPORTED_NODES + 1))
MINORITY = NODES[: (len(NODES) - 1) // 2]
MAJORITY = NODES[len(MINORITY) :]
TIMEOUT_S = 120
DROP_HEARTBEATS_ON_ETH0 = """table inet fault {
    chain input { type filter hook input priority 0; iifname eth0 udp dport 694 drop; }
}"""


def boot(c: Cluster, nodes: Sequence[str]) -> None:
    """Power on the nodes, and connect them to the second network."""
    for node in nodes:
        c.power_on(node)
        address = f"10.0.0.{NODES.index(node) + 1}/24"
        script = f"""sysctl -w net.ipv4.conf.all.arp_ignore=1
            ip link add link eth0 name eth1 up type macvlan
            ip addr add {address} dev eth1"""
        assert c.run(node, "sh", "-ec", script).code == 0


def wait_members(c: Cluster, nodes: Sequence[str]) -> None:
    until(lambda: all(c.status(node)["quorum"]["votes"] == len(nodes) for node in nodes), TIMEOUT_S, 1)


def rename_group(c: Cluster, name: str) -> None:
    edit = ("group", "edit", VIP, "--name", name)
    # The tunnels connect later than the heartbeats.
    until(lambda: c.hbctl(NODES[-1], *edit, "--dry-run").code == 0, TIMEOUT_S, 1)
    result = c.hbctl(NODES[-1], *edit, "--yes")
    assert result.code == 0, result


def wait_group_name(c: Cluster, name: str) -> None:
    until(lambda: all(group_status(c, node)["title"] == name for node in NODES), TIMEOUT_S, 1)


@pytest.mark.slow
@pytest.mark.exclusive  # so many real-time processes starve other tests
@pytest.mark.needs("sshd")
@pytest.mark.timeout(600)
def test_unicast_cluster_survives_faults_and_edits() -> None:
    with Cluster(command=(), nodes=NODES) as c:
        boot(c, NODES)
        run_setup(c, "--interface", "eth0", "--interface", "eth1")
        assert (c.directory("node1", "config") / "ha.cf").read_text().count("\nucast ") == 2 * len(NODES)
        # A majority that formed without the preferred node would start the group elsewhere, and keep it there.
        for node in NODES[: len(MAJORITY)]:
            start_hbcored(c, node)
        c.wait_served(by="node1", timeout=TIMEOUT_S)
        for node in NODES[len(MAJORITY) :]:
            start_hbcored(c, node)
        wait_members(c, NODES)
        started = c.wait_served(by="node1", timeout=TIMEOUT_S)
        rename_group(c, "shop")
        wait_group_name(c, "shop")

        # The second network alone keeps the owner's lease.
        assert c.run("node1", "nft", "-f", "-", stdin=DROP_HEARTBEATS_ON_ETH0).code == 0
        time.sleep(4)
        wait_members(c, NODES)
        c.wait_served(by="node1")

        # The owner is isolated, and then the largest possible minority loses power.
        c.cut_link("node1", silent=True)
        c.wait_served(by="node2", timeout=TIMEOUT_S)
        until(lambda: not has_address(c, "node1"))
        for node in reversed(MINORITY):
            c.power_off(node)
        c.heal()
        c.wait_served(by=MAJORITY[0], timeout=TIMEOUT_S)
        wait_members(c, MAJORITY)

        # The minority fetches the edit that it missed.
        rename_group(c, "store")
        boot(c, MINORITY)
        for node in MINORITY:
            start_hbcored(c, node)
        wait_members(c, NODES)
        wait_group_name(c, "store")
        c.wait_served(timeout=TIMEOUT_S)
        assert_one_owner(c.report(started))
