"""Follow docs/recipes/gateway.md, and judge each failover by the packets of a client in the LAN."""

from __future__ import annotations

from functools import partial

from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.rack import GATEWAY
from tests.support.cluster.recipe import NEEDS_CLEAN_SYSTEMS, WAIT_S, RecipeCluster, measure_outage

pytestmark = NEEDS_CLEAN_SYSTEMS

PAGE = "gateway.md"
PUBLIC_ADDRESS = "203.0.113.10"
REMOTE = "198.51.100.1"
OUTAGE_LIMIT_S = 5.0
CREATE_PROVIDER = f"""
ip link add provider address 02:68:62:00:01:fe type bridge
ip address add 203.0.113.9/29 dev provider
ip link set provider up
ip address add {REMOTE}/32 dev lo
"""


def connect_to_provider(cluster: RecipeCluster, node: Container) -> None:
    """Give a node its `eth1`. The other end of that cable has the node's name."""
    cluster.network.run(f"ip link add {node.name} type veth peer name eth1 netns {node.pid}")
    cluster.network.run(f"ip link set {node.name} master provider up")
    node.run(f"ip link set eth1 up && ip route delete default && ip route add default via {GATEWAY} metric 100")


def is_remote_reachable(client: Container) -> bool:
    return client.execute(f"ping -c 1 -W 0.2 {REMOTE}").returncode == 0


def find_source_address(cluster: RecipeCluster) -> str:
    """Return the address from which the remote host sees a connection of the client."""
    with cluster.network.create_socket() as listener:
        listener.settimeout(WAIT_S)
        listener.bind((REMOTE, 0))
        listener.listen()
        cluster.client.run(f"bash -c ': </dev/tcp/{REMOTE}/{listener.getsockname()[1]}'")
        connection, (source, _) = listener.accept()
        connection.close()
    return str(source)


def test_client_reaches_the_provider_again(two_nodes: RecipeCluster) -> None:
    cluster = two_nodes
    node1, node2 = cluster.nodes.values()
    cluster.run_section(PAGE, "What you need")
    cluster.network.run(CREATE_PROVIDER)
    for node in cluster.nodes.values():
        connect_to_provider(cluster, node)
    cluster.run_section(PAGE, "Set it up")
    cluster.run_section(PAGE, "Test it")
    assert find_source_address(cluster) == PUBLIC_ADDRESS

    measure = partial(measure_outage, partial(is_remote_reachable, cluster.client))
    outages_s = {"move": measure(partial(node2.run, "hbctl group move gateway node1 --yes"))}
    node2.run("hbctl group unpin gateway --yes")
    assert cluster.find_owner(VIP) is node1
    outages_s["cable"] = measure(partial(cluster.network.run, "ip link set node1 down"))
    assert cluster.find_owner(VIP) is node2
    cluster.network.run("ip link set node1 up")
    cluster.wait_healthy()
    outages_s["power loss"] = measure(node2.power_off)
    assert find_source_address(cluster) == PUBLIC_ADDRESS

    print(outages_s)
    assert max(outages_s.values()) < OUTAGE_LIMIT_S, outages_s
