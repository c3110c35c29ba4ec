"""The kernel has one lock for all addresses and interfaces, and who deletes many of his own holds it, an ordinary user,
too. Heartbeats, leases and the daemon go on meanwhile."""

from __future__ import annotations

import subprocess
import time

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import codes

LEAST_S = 1.5  # three deadtimes
DELETES = """
seq {count} | sed 's/.*/link add b& group 7 up type bridge/' | ip -batch -
date +%s%N; ip link del group 7; date +%s%N
"""


def held() -> float:
    """Has the lock held for LEAST_S and more; for how long."""
    count, took_s = 50, 0.0
    while took_s < LEAST_S:
        count *= 2
        done = subprocess.run(
            ["unshare", "--net", "sh", "-c", DELETES.format(count=count)], check=True, capture_output=True, text=True
        )
        begun, ended = map(int, done.stdout.split())
        took_s = (ended - begun) / 1e9
    return took_s


@pytest.mark.slow
@pytest.mark.exclusive  # all network namespaces share the lock
@pytest.mark.needs("ip", "unshare")
def test_nobody_waits_for_whoever_deletes_many_interfaces() -> None:
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        begun = time.monotonic()
        held_s = held()
        c.wait_served(by="node1")
        assert c.outage_ms(since=begun) < held_s * 1000 / 2
        assert not {"lapsed", "abandoned", "claiming"} & {*codes(c, "node1"), *codes(c, "node2")}
