"""Faults that keepalived and Pacemaker users have reported, reproduced on the tutorial cluster.

After each one, the client must be served by the preferred node again, with an outage no longer than a takeover.
tests/data/heartbeat-cases.txt cites the reports.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

import pytest

from tests.support.cluster.audit import Auditor
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import GROUP, assert_one_owner, net_outage_ms, reset_cluster, start_hbcored, until

pytestmark = pytest.mark.system

NODE_ADDRESSES = {"node1": "192.168.100.1", "node2": "192.168.100.2"}
ROUTE = "ip route replace default via 192.168.100.254"
MAX_OUTAGE_MS = 2000.0


def sh(c: Cluster, node: str, script: str) -> None:
    result = c.run(node, "sh", "-ec", script)
    assert result.code == 0, result


def flush_addresses(c: Cluster, node: str, then: str = "sleep 1") -> None:
    """Flush eth0 and restore only the node's own address, like a restart of systemd-networkd or NetworkManager."""
    sh(c, node, f"ip addr flush dev eth0; {then}; ip addr add {NODE_ADDRESSES[node]}/24 brd + dev eth0; {ROUTE}")


def addresses_are_flushed(c: Cluster) -> None:
    flush_addresses(c, "node1")


def addresses_are_flushed_on_the_peer_first(c: Cluster) -> None:
    flush_addresses(c, "node2")
    time.sleep(1)
    flush_addresses(c, "node1")


def interface_restarts_then_the_peer_leaves(c: Cluster) -> None:
    flush_addresses(c, "node1", "ip link set eth0 down; sleep 3; ip link set eth0 up")
    time.sleep(3)
    c.kill("node2", "pulse", "TERM")
    c.wait_served(by="node1")
    start_hbcored(c, "node2")


def address_added_manually_on_the_peer(c: Cluster) -> None:
    sh(c, "node2", f"ip addr add {VIP}/24 dev eth0")
    until(lambda: VIP not in c.run("node2", "ip", "addr").out)


def address_added_manually_before_the_start(c: Cluster) -> None:
    assert c.hbctl("node1", "group", "stop", GROUP, "--wait").code == 0
    sh(c, "node1", f"ip addr add {VIP}/24 dev eth0")
    assert c.hbctl("node1", "group", "start", GROUP, "--wait").code == 0


def dhcp_assigns_a_new_address(c: Cluster) -> None:
    sh(
        c,
        "node1",
        f"ip addr add 192.168.100.31/24 brd + dev eth0; ip addr del {NODE_ADDRESSES['node1']}/24 dev eth0; {ROUTE}",
    )
    time.sleep(3)
    sh(
        c,
        "node1",
        f"ip addr add {NODE_ADDRESSES['node1']}/24 brd + dev eth0; ip addr del 192.168.100.31/24 dev eth0; {ROUTE}",
    )


def default_route_is_removed_temporarily(c: Cluster) -> None:
    sh(c, "node1", f"ip route del default; sleep 3; {ROUTE}")


def machine_is_paused_for_a_snapshot(c: Cluster) -> None:
    c.freeze("node1", whole_node=True)
    time.sleep(3)
    c.thaw("node1")


def interface_is_down_at_startup(c: Cluster) -> None:
    c.kill("node1", "pulse", "TERM")
    c.wait_served(by="node2")
    sh(c, "node1", "ip link set eth0 down")
    start_hbcored(c, "node1")
    time.sleep(5)
    sh(c, "node1", f"ip link set eth0 up; {ROUTE}")


def second_interface_in_the_same_subnet(c: Cluster) -> None:
    sh(c, "node1", "ip link add link eth0 name eth7 type macvlan; ip addr add 192.168.100.77/24 dev eth7")
    sh(c, "node1", "ip link set eth7 up; sleep 3; ip link del eth7")


CASES: tuple[Callable[[Cluster], None], ...] = (
    addresses_are_flushed,
    addresses_are_flushed_on_the_peer_first,
    interface_restarts_then_the_peer_leaves,
    address_added_manually_on_the_peer,
    address_added_manually_before_the_start,
    dhcp_assigns_a_new_address,
    default_route_is_removed_temporarily,
    machine_is_paused_for_a_snapshot,
    interface_is_down_at_startup,
    second_interface_in_the_same_subnet,
)
QUICK = (addresses_are_flushed,)
STOPPED = (address_added_manually_before_the_start,)  # the group is stopped on purpose, so the outage is not limited
DUPLICATE_REPLIES = (  # two hosts answer briefly, or one host answers on two interfaces
    address_added_manually_on_the_peer,
    second_interface_in_the_same_subnet,
)


@pytest.fixture
def c(shared: tuple[Cluster, Auditor]) -> Iterator[Cluster]:
    cluster, auditor = shared
    reset_cluster(cluster)
    yield cluster
    reset_cluster(cluster)
    auditor.check()


@pytest.mark.parametrize(
    "case", [pytest.param(case, marks=() if case in QUICK else pytest.mark.slow, id=case.__name__) for case in CASES]
)
def test_service_recovers_from_reported_fault(c: Cluster, case: Callable[[Cluster], None]) -> None:
    started_at = time.monotonic()
    case(c)
    reset_cluster(c)
    report = c.report(started_at)
    if case not in DUPLICATE_REPLIES:
        assert_one_owner(report)
    gap = report["echo"]
    assert gap is not None, report
    if case not in STOPPED:
        assert net_outage_ms(c, gap) < MAX_OUTAGE_MS, gap
