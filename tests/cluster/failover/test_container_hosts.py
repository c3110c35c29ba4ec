"""Failover on hosts with 150 veth pairs and a new one every second, as on busy container hosts.

The client only has to be served again. `make soak` and the benchmarks measure how fast.
"""

from __future__ import annotations

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST

CREATE_VETHS = (
    "for i in $(seq 150); do echo link add v$i type veth peer name w$i; echo addr add 10.9.$i.1/24 dev v$i; "
    "echo link set v$i up; echo link set w$i up; done | ip -batch -"
)
KEEP_CREATING_VETHS = (
    "for i in $(seq 200 230); do ip link add v$i type veth peer name w$i; ip link set v$i up; sleep 1; done"
)


@pytest.mark.slow
def test_failover_succeeds_with_150_container_interfaces() -> None:
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        for node in HOST:
            assert c.run(node, "sh", "-c", CREATE_VETHS, timeout=60).code == 0
            c.run(node, "sh", "-c", f"setsid sh -c '{KEEP_CREATING_VETHS}' </dev/null >/dev/null 2>&1 &")
        c.power_off("node1")
        c.wait_served(by="node2", timeout=10)
