"""The examples of docs/reference/network.md work, and a node that loses an address keeps its own routes."""

from __future__ import annotations

import sys
import time
from pathlib import Path

import pytest

from hbcore.tunnel.protocol import node_socket_path
from tests.support.cluster import gateway
from tests.support.cluster.gateway import NODES, REMOTE, sh, wait_source_address, write_config
from tests.support.cluster.harness import VIP, Cluster, call_api
from tests.support.cluster.queries import event_codes, has_address, start_hbcored, until, wait_two_way, web_pids

OCF_GROUP = f"node1 {VIP}/24/eth0 ocf:heartbeat:IPsrcaddr::ipaddress={VIP}::cidr_netmask=24 httpd\n"
PUBLIC_IP = "203.0.113.10"
REPORT_SOURCE = """import socket
server = socket.create_server(("", 8000))
while True:
    connection, address = server.accept()
    connection.send(address[0].encode())
    connection.close()
"""
ASK_SOURCE = f"import socket; print(socket.create_connection(('{REMOTE}', 8000), 1).recv(99).decode())"

ENABLE_NAT = """
ip link set eth1 up
sysctl -w net.ipv4.ip_forward=1
nft add table ip gateway
nft add chain ip gateway postrouting '{ type nat hook postrouting priority srcnat; }'
nft add rule ip gateway postrouting oifname eth1 snat to 203.0.113.10
"""


@pytest.mark.slow
@pytest.mark.parametrize("links", [gateway.UNICAST, "mcast eth0 225.100.0.1 694 1 0"], ids=["ucast", "mcast"])
def test_source_address_returns_with_the_address_and_spares_cluster_traffic(tmp_path: Path, links: str) -> None:
    with Cluster(config=write_config(tmp_path, gateway.SOURCE_GROUP, links=links), nodes=NODES) as c:
        c.start()
        chain = f"type filter hook input priority 0; ip saddr {VIP} th dport 694 counter drop;"
        sh(c, "node2", f"nft 'table ip test {{ chain input {{ {chain} }}; }}'")
        wait_source_address(c, "node1")
        server = web_pids(c)

        sh(c, "node1", f"ip address del {VIP}/24 dev eth0")
        wait_source_address(c, "node1")
        assert web_pids(c) == server
        assert "resource-failed" not in event_codes(c, "node1")

        tunnel = node_socket_path(Path(c.socket("node1")).parent, "node2")
        assert until(lambda: call_api(str(tunnel), "status", 10))["node"] == "node2"
        assert "packets 0 " in sh(c, "node2", "nft list table ip test")


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["unplug", "pause", "kill"])
def test_former_owner_keeps_its_routes_and_can_take_over_again(tmp_path: Path, fault: str) -> None:
    yaml = gateway.NON_EXCLUSIVE
    if fault == "unplug":
        yaml = yaml.replace("exclusive: false", "exclusive: true\n    unfenced_disk: accept")
    with Cluster(command=(), config=write_config(tmp_path, OCF_GROUP, yaml), nodes=NODES) as c:
        c.start()
        routes = sh(c, "node1", "ip route").replace("linkdown ", "")
        for node in NODES:
            start_hbcored(c, node)
        wait_source_address(c, "node1")

        if fault == "unplug":
            c.cut_link("node1")
            until(lambda: not has_address(c, "node1"), 60, 0.2)
            wait_source_address(c, "node2")
            c.heal()
        elif fault == "pause":
            c.freeze("node1", whole_node=True)
            wait_source_address(c, "node2")
            c.thaw("node1")
        else:
            c.kill("node1", "hbcore")
            until(lambda: not has_address(c, "node1"), 60, 0.2)
            wait_source_address(c, "node2")
            start_hbcored(c, "node1")
        until(lambda: sh(c, "node1", "ip route") == routes, interval=0.2)

        wait_two_way(c)
        c.kill("node2", "pulse", "TERM")
        wait_source_address(c, "node1")


@pytest.mark.slow
@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat")
def test_nat_gateway_forwards_after_an_address_loss_and_a_failover(tmp_path: Path) -> None:
    """node3 is the provider's router, and node4 a client on the LAN."""
    config = write_config(tmp_path, gateway.NAT_GROUP)
    with Cluster(command=(), config=config, nodes=(*NODES, "node3", "node4")) as c:

        def wait_forwarding() -> None:
            until(lambda: c.run("node4", sys.executable, "-c", ASK_SOURCE).out.strip() == PUBLIC_IP, 60, 0.3)

        c.start()
        sh(c, "node3", f"ip addr flush dev eth0; ip addr add 203.0.113.9/29 dev eth0; ip addr add {REMOTE} dev lo")
        sh(c, "node3", f"setsid -f {sys.executable} -c '{REPORT_SOURCE}' >/dev/null 2>&1")
        sh(c, "node4", f"ip route replace default via {VIP}")
        for node in NODES:
            # Both networks share the lab's switch, so each interface must answer only for its own addresses.
            sh(c, node, "sysctl -w net.ipv4.conf.all.arp_ignore=1; ip link add link eth0 name eth1 type macvlan")
            sh(c, node, "ip route del default")
            sh(c, node, ENABLE_NAT)
            start_hbcored(c, node)
        wait_forwarding()

        sh(c, "node1", f"ip address del {PUBLIC_IP}/29 dev eth1")
        wait_forwarding()
        time.sleep(2)  # until the first monitor
        assert "resource-failed" not in event_codes(c, "node1")

        c.power_off("node1")
        wait_forwarding()


@pytest.mark.slow
@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat")
def test_route_spares_the_hosts_route_through_the_same_gateway(tmp_path: Path) -> None:
    group = f"node1 {VIP}/24/eth0 ocf:heartbeat:Route::destination=0.0.0.0/0::gateway=192.168.100.254 httpd\n"
    with Cluster(command=(), config=write_config(tmp_path, group), nodes=NODES) as c:
        c.start()
        for node in NODES:
            sh(c, node, "ip route del default; ip route add default via 192.168.100.254 proto dhcp metric 100")
        own_route = sh(c, "node1", "ip route show default").replace("linkdown ", "")
        for node in NODES:
            start_hbcored(c, node)
        c.wait_served(by="node1")
        assert sh(c, "node2", "ip route show default") == own_route
        assert len(sh(c, "node1", "ip route show default").splitlines()) == 2

        c.kill("node1", "pulse", "TERM")
        c.wait_served(by="node2")
        assert sh(c, "node1", "ip route show default") == own_route


@pytest.mark.slow
@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat")
def test_route_with_a_source_spares_heartbeats(tmp_path: Path) -> None:
    group = f"node1 {VIP}/24/eth0 ocf:heartbeat:Route::destination=192.168.100.0/25::device=eth0::source={VIP} httpd\n"
    with Cluster(config=write_config(tmp_path, group), nodes=NODES) as c:
        c.start()
        c.wait_served(by="node1")
        chain = f"type filter hook input priority 0; ip saddr {VIP} th dport 694 counter;"
        sh(c, "node2", f"nft 'table ip test {{ chain input {{ {chain} }}; }}'")
        time.sleep(6)  # until the source has been selected again
        assert "packets 0 " in sh(c, "node2", "nft list table ip test")


@pytest.mark.slow
@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat")
def test_ipv6_route_regains_its_source_and_leaves_with_its_group(tmp_path: Path) -> None:
    source = "fd00:1:1:1:1:1:1:9"
    route = f"ocf:heartbeat:Route::destination=fd01:0:0:0:0:0:0:0/64::device=eth0::source={source}"
    group = f"node1 {VIP}/24/eth0 {source}/64/eth0 {route} httpd\n"
    with Cluster(config=write_config(tmp_path, group), nodes=NODES) as c:
        c.start()
        c.wait_served(by="node1")
        sh(c, "node1", f"ip address del {source}/64 dev eth0")
        until(lambda: source in sh(c, "node1", "ip -6 route show fd01::/64"), 30, 0.2)
        assert "resource-failed" not in event_codes(c, "node1")

        c.cut_link("node1")
        until(lambda: not sh(c, "node1", "ip -6 route show fd01::/64"), 60, 0.2)
