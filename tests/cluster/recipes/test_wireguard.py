"""Follow docs/recipes/wireguard.md, and judge each failover by the traffic of a client behind the router.

The machines get wireguard-go, because the kernel may lack WireGuard. The network's gateway is the page's router, and
also the host in the LAN that the client talks to.
"""

from __future__ import annotations

import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

import pytest

from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.rack import GATEWAY
from tests.support.cluster.recipe import NEEDS_CLEAN_SYSTEMS, WAIT_S, RecipeCluster, measure_outage

pytestmark = [*NEEDS_CLEAN_SYSTEMS, pytest.mark.needs("nft")]

PAGE = "wireguard.md"
PUBLIC_ADDRESS = "203.0.113.1"
TUNNEL_ADDRESS = "10.8.0.2"
# A client repeats its handshake after 15 s without a reply, and then every 5 s (the WireGuard paper, 6.4 and 6.5).
OUTAGE_LIMIT_S = 25.0
INSTALL_WIREGUARD_GO = """set -e
apt-get install -q -y --no-install-recommends wireguard-go
ln -s /usr/bin/wireguard /usr/local/bin/wireguard-go  # the name that wg-quick looks for
mkdir /dev/net
mknod /dev/net/tun c 10 200
"""
CONFIGURE_ROUTER = f"""
echo 1 >/proc/sys/net/ipv4/ip_forward
ip address add {PUBLIC_ADDRESS}/24 dev br0
ip route add 10.8.0.0/24 via {VIP}
nft 'add table ip router; add chain ip router prerouting {{ type nat hook prerouting priority dstnat; }}'
nft add rule ip router prerouting ip daddr {PUBLIC_ADDRESS} udp dport 51820 dnat to {VIP}
"""
LEAVE_LAN = f"""set -e
ip address flush dev eth0
ip address add 203.0.113.2/24 dev eth0
ip route add default via {PUBLIC_ADDRESS}
"""


def is_lan_reachable(client: Container) -> bool:
    return client.execute(f"ping -I wg0 -c 1 -W 0.3 {GATEWAY}").returncode == 0


@contextmanager
def accept_echo_client(cluster: RecipeCluster) -> Iterator[socket.socket]:
    """Yield the LAN's end of a TCP connection from the client, which sends back what it receives."""
    with cluster.network.create_socket() as listener:
        listener.settimeout(WAIT_S)
        listener.bind((GATEWAY, 7))
        listener.listen()
        with subprocess.Popen(cluster.client.build_command(f"bash -c 'cat <>/dev/tcp/{GATEWAY}/7 >&0'")) as echo:
            try:
                connection, (source, _) = listener.accept()
                with connection:
                    assert source == TUNNEL_ADDRESS
                    connection.settimeout(WAIT_S)
                    yield connection
            finally:
                echo.kill()


def test_client_gets_its_tunnel_back(two_nodes: RecipeCluster) -> None:
    cluster = two_nodes
    node1, node2 = cluster.nodes.values()
    for machine in cluster.network.containers:
        machine.run(INSTALL_WIREGUARD_GO)
    cluster.network.run(CONFIGURE_ROUTER)
    cluster.run_section(PAGE, "Set it up")
    cluster.wait_healthy()
    cluster.client.run(LEAVE_LAN)
    cluster.run_section(PAGE, "Test it")
    cluster.wait_healthy()
    assert cluster.find_owner(VIP) is node2

    is_served = partial(is_lan_reachable, cluster.client)
    with accept_echo_client(cluster) as connection:
        outages_s = {"move": measure_outage(is_served, partial(node1.run, "hbctl group move vpn node1 --yes"))}
        assert cluster.find_owner(VIP) is node1
        assert node2.execute("ip link show wg0").returncode, "the tunnel is left on the standby"
        outages_s["wg-quick down"] = measure_outage(is_served, partial(node1.run, "wg-quick down wg0"))
        # With the kernel's WireGuard, there is no process to kill.
        if node1.execute("pidof wireguard-go").returncode == 0:
            outages_s["kill"] = measure_outage(is_served, partial(node1.run, "systemctl kill -s KILL wg-quick@wg0"))
        outages_s["power loss"] = measure_outage(is_served, cluster.find_owner(VIP).power_off)
        connection.sendall(b"!")
        assert connection.recv(1) == b"!"

    print(outages_s)
    assert max(outages_s.values()) < OUTAGE_LIMIT_S, outages_s
