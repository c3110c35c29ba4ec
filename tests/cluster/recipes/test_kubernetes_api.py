"""Follow docs/recipes/kubernetes-api.md with three API servers and etcd, and judge each failover with kubectl."""

from __future__ import annotations

import shutil
from functools import partial

import pytest

from tests.support.cluster.containers import VIP
from tests.support.cluster.kubernetes import is_ready, make_etcd_leader, start_control_plane, wait_ready
from tests.support.cluster.recipe import NEEDS_CLEAN_SYSTEMS, RecipeCluster, measure_outage
from tests.support.guides import read_recipe

pytestmark = [
    *NEEDS_CLEAN_SYSTEMS,
    pytest.mark.skipif(not shutil.which("micromamba"), reason="Kubernetes is installed with micromamba"),
]

PAGE = "kubernetes-api.md"
OUTAGE_LIMIT_S = 5.0
# No server is ready while etcd has no leader. A round of its election takes 1 to 2 s, and a vote can be split.
ELECTION_OUTAGE_LIMIT_S = 10.0


def test_client_reaches_a_ready_server_within_five_seconds(three_nodes: RecipeCluster) -> None:
    cluster = three_nodes
    create_address, add_check = read_recipe(PAGE, "Set it up")
    cluster.run_step(create_address)
    start_control_plane(cluster)
    cluster.run_step(add_check)
    cluster.wait_healthy()
    assert "kube-system" in cluster.run_section(PAGE, "Test it")
    cluster.wait_healthy()
    assert cluster.find_owner(VIP).name != "node1", "the address has left the frozen server, and does not fail back"

    is_served = partial(is_ready, cluster.client)
    node1 = cluster.nodes["node1"]
    outages_s = {"move": measure_outage(is_served, partial(node1.run, "hbctl group move k8s node1 --yes"))}
    assert cluster.find_owner(VIP) is node1
    node1.run("hbctl group unpin k8s --yes")

    for event, signal in (("kill", "KILL"), ("hang", "STOP")):
        owner = cluster.find_owner(VIP)
        outages_s[event] = measure_outage(is_served, partial(owner.run, f"systemctl kill -s {signal} kube-apiserver"))
        assert cluster.find_owner(VIP) is not owner
        owner.run("systemctl start kube-apiserver && systemctl kill -s CONT kube-apiserver")
        wait_ready(cluster.client, owner)
        cluster.wait_healthy()

    owner = cluster.find_owner(VIP)
    make_etcd_leader(next(node for node in cluster.nodes.values() if node is not owner))
    outages_s["power loss"] = measure_outage(is_served, owner.power_off)
    owner.boot()
    owner.run("systemctl start etcd kube-apiserver")
    wait_ready(cluster.client, owner)
    cluster.wait_healthy()

    owner = cluster.find_owner(VIP)
    make_etcd_leader(owner)
    election_outage_s = measure_outage(is_served, owner.power_off)
    cluster.client.run("kubectl create namespace after-power-loss")

    print(outages_s, "power loss of etcd's leader:", election_outage_s)
    assert max(outages_s.values()) < OUTAGE_LIMIT_S, outages_s
    assert election_outage_s < ELECTION_OUTAGE_LIMIT_S
