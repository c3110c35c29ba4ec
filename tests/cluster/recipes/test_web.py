"""Follow the recipes for a web site, a reverse proxy and a load balancer, and judge each failover with curl."""

from __future__ import annotations

from functools import partial

import pytest

from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.guests import boot_guests
from tests.support.cluster.queries import until
from tests.support.cluster.recipe import NEEDS_CLEAN_SYSTEMS, WAIT_S, RecipeCluster, measure_outage, wait_node_healthy

pytestmark = NEEDS_CLEAN_SYSTEMS

OUTAGE_LIMIT_S = 10.0


def fetch_page(client: Container) -> str:
    """Return the name of the web server that has answered, or ""."""
    return client.execute(f"curl --fail --max-time 0.3 http://{VIP}/").stdout.strip()


def is_site_up(client: Container) -> bool:
    """Return whether four requests in a row succeed, which are enough to reach each web server."""
    return all(fetch_page(client) for _ in range(4))


def test_web_site_is_served_again(two_nodes: RecipeCluster) -> None:
    cluster = two_nodes
    node1, node2 = cluster.nodes.values()
    cluster.run_section("web-site.md", "Set it up")
    assert cluster.run_section("web-site.md", "Test it").split()[-1] == "node2"

    measure = partial(measure_outage, partial(is_site_up, cluster.client))
    outages_s = {"move": measure(partial(node1.run, "hbctl group move web node1 --yes"))}
    assert node2.execute("pgrep apache2").returncode, "Apache is left on the standby"
    outages_s["kill"] = measure(partial(node1.run, "systemctl kill -s KILL apache2"))
    assert fetch_page(cluster.client) == "node1"
    outages_s["power loss"] = measure(node1.power_off)
    assert fetch_page(cluster.client) == "node2"

    print(outages_s)
    assert max(outages_s.values()) < OUTAGE_LIMIT_S, outages_s


def test_address_follows_a_working_proxy(four_nodes: RecipeCluster) -> None:
    cluster = four_nodes
    node1, node2, _, _ = cluster.nodes.values()
    cluster.run_section("reverse-proxy.md", "What you need")
    cluster.run_section("reverse-proxy.md", "Set it up")
    assert sorted(cluster.run_section("reverse-proxy.md", "Test it").split()[-2:]) == ["node3", "node4"]
    until(partial(node1.run, f"ip -o address show to {VIP}"), WAIT_S)
    wait_node_healthy(node1)

    measure = partial(measure_outage, partial(is_site_up, cluster.client))
    outages_s = {"move": measure(partial(node1.run, "hbctl group move proxy node2 --yes"))}
    outages_s["kill"] = measure(partial(node2.run, "systemctl kill -s KILL haproxy"))
    assert cluster.find_owner(VIP) is node2
    outages_s["hang"] = measure(partial(node2.run, "systemctl kill -s STOP haproxy"))
    assert cluster.find_owner(VIP) is node1
    node2.run("systemctl kill -s CONT haproxy")
    until(partial(node2.run, f"ip -o address show to {VIP}"), WAIT_S)
    outages_s["power loss"] = measure(node2.power_off)

    print(outages_s)
    assert max(outages_s.values()) < OUTAGE_LIMIT_S, outages_s


@pytest.mark.needs("linux.uml", "cc")
def test_load_balancer_survives_a_real_server_and_a_director(four_nodes: RecipeCluster) -> None:
    cluster = four_nodes
    cluster.run_section("load-balancer.md", "What you need")
    boot_guests(cluster, {"node1": None, "node2": None})
    node1, node2, node3, _ = cluster.nodes.values()
    cluster.run_section("load-balancer.md", "Set it up")
    assert sorted(cluster.run_section("load-balancer.md", "Test it").split()[-2:]) == ["node3", "node4"]

    measure = partial(measure_outage, partial(is_site_up, cluster.client))
    outages_s = {"move": measure(partial(node1.run, "hbctl group move lb node2 --yes"))}
    assert node2.run(f"ip -o address show to {VIP}")
    outages_s["kill"] = measure(partial(node3.run, "systemctl kill -s KILL nginx"))
    outages_s["power loss"] = measure(node2.power_off)
    assert fetch_page(cluster.client) == "node4"

    print(outages_s)
    assert max(outages_s.values()) < OUTAGE_LIMIT_S, outages_s
