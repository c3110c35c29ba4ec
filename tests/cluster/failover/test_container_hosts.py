"""Hosts full of containers, with a new one every second: the service is taken over all the same.

`make soak` and the closing figures measure how fast; here it only has to happen.
"""

from __future__ import annotations

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST

MANY = (
    "for i in $(seq 150); do echo link add v$i type veth peer name w$i; echo addr add 10.9.$i.1/24 dev v$i; "
    "echo link set v$i up; echo link set w$i up; done | ip -batch -"
)
COMING = "for i in $(seq 200 230); do ip link add v$i type veth peer name w$i; ip link set v$i up; sleep 1; done"


@pytest.mark.slow
def test_a_takeover_among_150_containers() -> None:
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        for node in HOST:
            assert c.run(node, "sh", "-c", MANY, timeout=60).code == 0
            c.run(node, "sh", "-c", f"setsid sh -c '{COMING}' </dev/null >/dev/null 2>&1 &")
        c.power_off("node1")
        c.wait_served(by="node2", timeout=10)
