"""Follow docs/recipes/dns.md with dnsmasq, and judge each failover with dig."""

from __future__ import annotations

from functools import partial

from tests.support.cluster.containers import NET, VIP, Container
from tests.support.cluster.queries import until
from tests.support.cluster.recipe import NEEDS_CLEAN_SYSTEMS, WAIT_S, RecipeCluster, measure_outage

pytestmark = NEEDS_CLEAN_SYSTEMS

PAGE = "dns.md"
ADDRESSES = (VIP, f"{NET}.101")
PRINTER = f"{NET}.20"
OUTAGE_LIMIT_S = 5.0


def are_both_answering(client: Container) -> bool:
    # dig's own timeout is at least a second, which would hide a shorter outage.
    queries = (f"timeout 0.3 dig +short @{address} printer.home.arpa" for address in ADDRESSES)
    return client.execute(" && ".join(queries)).stdout.split() == [PRINTER, PRINTER]


def wait_one_address_each(cluster: RecipeCluster) -> None:
    cluster.wait_healthy()
    for node, address in zip(cluster.nodes.values(), ADDRESSES, strict=True):
        until(partial(node.run, f"ip -o address show to {address}"), WAIT_S)
        assert cluster.find_owner(address) is node


def boot_node(cluster: RecipeCluster, node: Container) -> None:
    node.boot()
    wait_one_address_each(cluster)


def test_both_addresses_answer_again_within_five_seconds(two_nodes: RecipeCluster) -> None:
    cluster = two_nodes
    node1, node2 = cluster.nodes.values()
    cluster.run_section(PAGE, "Set it up")
    wait_one_address_each(cluster)
    assert cluster.run_section(PAGE, "Test it").split().count(PRINTER) == 2
    wait_one_address_each(cluster)

    is_served = partial(are_both_answering, cluster.client)
    outages_s = {"move": measure_outage(is_served, partial(node1.run, "hbctl group move dns1 node2 --yes"))}
    assert cluster.find_owner(VIP) is node2
    node1.run("hbctl group unpin dns1 --yes")
    wait_one_address_each(cluster)

    for event, node, signal in (("kill", node2, "KILL"), ("hang", node1, "STOP")):
        outages_s[event] = measure_outage(is_served, partial(node.run, f"systemctl kill -s {signal} dnsmasq"))
        assert node.execute("hbctl health").returncode == 1, "a warning"
        node.run("systemctl start dnsmasq && systemctl kill -s CONT dnsmasq")
        wait_one_address_each(cluster)

    outages_s["power loss"] = measure_outage(is_served, node1.power_off)
    outages_s["return"] = measure_outage(is_served, partial(boot_node, cluster, node1))

    print(outages_s)
    assert max(outages_s.values()) < OUTAGE_LIMIT_S, outages_s
