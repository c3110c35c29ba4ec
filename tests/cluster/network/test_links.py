"""All kinds of UDP link on one port, a ping group, and the diagnosis of silent links, with real daemons.

The link states and reasons that each node reports are compared with the injected fault.
"""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Iterator

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import (
    HOST,
    alarms,
    group_status,
    last_event_id,
    peer_contact,
    reset_cluster,
    until,
    wait_event,
    wait_two_way,
    write_file,
)

pytestmark = pytest.mark.system

HA_CF = """\
logfile /var/log/ha-log
mcast eth0 225.100.0.1 694 1 0
bcast eth0
mcast6 eth0 ff05::694 694 1 0
ucast6 eth0 fd00:100::1
ucast6 eth0 fd00:100::2
ucast eth0 10.9.9.9
node node1.xiaofei.com
node node2.xiaofei.com
ping_group routers 192.168.100.254 fd00:100::254
"""
WORKING_LINKS = ("eth0", "eth0#2", "eth0#3")  # plus one ucast6 link
UNROUTABLE_LINK = "eth0#6"
KEYS = "auth 2\n2 sha1 {}\n"


@pytest.fixture(scope="module")
def joined(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    config = tmp_path_factory.mktemp("links") / "ha.d"
    shutil.copytree(TEMPLATE_DIR, config)
    (config / "ha.cf").write_text(HA_CF)
    with Cluster(config=config) as c:
        c.start()
        c.wait_served(by="node1", timeout=40)
        yield c


@pytest.fixture
def c(joined: Cluster) -> Cluster:
    reset_cluster(joined)
    until(lambda: all(links_are_up(joined, node) for node in HOST))
    return joined


def links(c: Cluster, node: str) -> dict[str, dict[str, object]]:
    return {str(link["name"]): link for link in c.status(node)["links"]}


def links_are_up(c: Cluster, node: str) -> bool:
    by_name = links(c, node)
    return all(by_name[name]["state"] == "up" for name in (*WORKING_LINKS, *peer_ucast6_link(node)))


def peer_ucast6_link(node: str) -> tuple[str]:
    """Return the name of the ucast6 link that points at the node's peer."""
    return ("eth0#5",) if node == "node1" else ("eth0#4",)


def reasons(c: Cluster, node: str) -> set[str]:
    """Return the failure reasons of the normally working links. A link that is up contributes "None"."""
    by_name = links(c, node)
    return {str(by_name[name]["reason"]) for name in (*WORKING_LINKS, *peer_ucast6_link(node))}


def wait_diagnosis(c: Cluster, node: str, *phrases: str) -> None:
    """Wait until every link's reason, and `hbctl status`, contain all the phrases."""
    until(lambda: all(all(phrase in reason for phrase in phrases) for reason in reasons(c, node)))
    until(lambda: all(phrase in " ".join(c.hbctl(node, "status").out.split()) for phrase in phrases))


def unroutable_reason(c: Cluster, node: str) -> str:
    """Return the reason for the unroutable link, or "" until it has been diagnosed."""
    reason = str(links(c, node)[UNROUTABLE_LINK]["reason"])
    return reason if "not in a subnet" in reason else ""


def test_all_link_types_come_up_and_an_unroutable_link_is_diagnosed(c: Cluster) -> None:
    for node in HOST:
        assert set(links(c, node)) == {*WORKING_LINKS, *peer_ucast6_link(node), UNROUTABLE_LINK}
        reason = until(lambda node=node: unroutable_reason(c, node))  # type: ignore[misc]
        assert "10.9.9.9" in reason and "192.168.100.0/24" in reason
        assert reasons(c, node) == {"None"}


def test_ping_group_is_a_single_connectivity_check(c: Cluster) -> None:
    """Both members are on the same link as the virtual IP, and one of them uses IPv6."""
    for node in HOST:
        assert [ping["name"] for ping in c.status(node)["pings"]] == ["routers"], (
            "the gateway must not be checked as well"
        )
    until(lambda: all(c.status(node)["pings"][0]["state"] == "up" for node in HOST))
    c.set_ping_node(False)
    until(lambda: all("alarm-ping-unreachable" in alarms(c, node) for node in HOST))
    assert "routers" in alarms(c, "node1")["alarm-ping-unreachable"]
    c.set_ping_node(True)
    until(lambda: not any("alarm-ping-unreachable" in alarms(c, node) for node in HOST))
    assert group_status(c, "node1")["state"] == "started"


def test_local_nftables_rule_that_drops_heartbeats_is_identified(c: Cluster) -> None:
    chain = "chain input { type filter hook input priority 0; policy accept;\nudp dport 694 drop\n}\n"
    assert c.run("node2", "nft", "-f", "-", stdin=f"table inet fw {{\n{chain}}}\n").code == 0
    wait_diagnosis(c, "node2", "`inet fw input`", "UDP port 694")
    until(lambda: all("do not reach it" in reason for reason in reasons(c, "node1")))
    assert c.run("node2", "nft", "delete", "table", "inet", "fw").code == 0
    wait_two_way(c)


@pytest.mark.slow
@pytest.mark.needs("iptables-legacy")
@pytest.mark.skipif(os.geteuid() != 0, reason="which tables of the old iptables there are is told to root only")
def test_legacy_iptables_rule_that_drops_heartbeats_is_identified(c: Cluster) -> None:
    """Such rules do not appear in nft's output."""
    rule = ("INPUT", "-p", "udp", "--dport", "694", "-j", "DROP")
    for family in ("ip", "ip6"):
        assert c.run("node2", f"{family}tables-legacy", "-A", *rule).code == 0
    wait_diagnosis(c, "node2", "tables-legacy -t filter INPUT`", "UDP port 694")
    for family in ("ip", "ip6"):
        assert c.run("node2", f"{family}tables-legacy", "-D", *rule).code == 0
    wait_two_way(c)


def test_loss_in_the_network_is_not_blamed_on_the_local_firewall(c: Cluster) -> None:
    c.cut_heartbeats()
    wait_diagnosis(c, "node1", "The local firewall does not drop them")


SEND_NOISE = """
import socket, sys, time
sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
sock.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
sock.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
sock.bind((sys.argv[1], 4000))
for _ in range(70):
    sock.sendto(b"not a heartbeat", ("192.168.100.255", 694))
    time.sleep(0.1)
"""


@pytest.mark.slow
def test_rejected_traffic_explains_silence_only_if_it_comes_from_the_peer(c: Cluster) -> None:
    chain = "chain output { type filter hook output priority 0;\nudp sport != 4000 udp dport 694 drop\n}\n"
    assert c.run("node2", "nft", "-f", "-", stdin=f"table inet fw {{\n{chain}}}\n").code == 0
    for source, is_named in (("192.168.100.77", False), ("192.168.100.2", True)):
        assert c.run("node2", sys.executable, "-c", SEND_NOISE, source).code == 0
        link = links(c, "node1")["eth0#2"]
        assert link["state"] == "down" and (source in str(link["reason"])) is is_named
    assert c.run("node2", "nft", "delete", "table", "inet", "fw").code == 0
    wait_two_way(c)


def test_unplugged_cable_is_diagnosed_as_no_carrier(c: Cluster) -> None:
    c.cut_link("node2")
    wait_diagnosis(c, "node2", "eth0 has no carrier")
    wait_diagnosis(c, "node1", "none are received")


def test_key_mismatch_is_diagnosed(c: Cluster) -> None:
    keys = c.directory("node2", "config") / "authkeys"
    old = keys.read_text()
    c.cut_heartbeats()  # a node that is in contact with its peer refuses a replaced key
    until(lambda: peer_contact(c, "node1") == peer_contact(c, "node2") == "lost")
    after = last_event_id(c, "node2")
    write_file(keys, KEYS.format("anotherkeyanotherkey"))
    c.kill("node2", "pulse", "HUP")
    wait_event(c, "node2", "authkeys-reloaded", after)
    c.heal()
    wait_diagnosis(c, "node1", "key 2 differs between the nodes")
    write_file(keys, old)
    c.kill("node2", "pulse", "HUP")
    wait_two_way(c)
