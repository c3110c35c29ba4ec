"""The kernel has one lock for all addresses and interfaces, and who deletes many of his own holds it, an ordinary user,
too. Heartbeats, leases and the daemon go on meanwhile."""

from __future__ import annotations

import os
import subprocess
import time
from collections.abc import Iterator

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import event_codes

LEAST_S = 1.5  # three deadtimes
DELETES = """
seq {count} | sed 's/.*/link add b& group 7 up type bridge/' | ip -batch -
date +%s%N; ip link del group 7; date +%s%N
"""


@pytest.fixture
def spare_cpu() -> Iterator[int]:
    """Keep the cluster off one CPU. A kernel without preemption runs nothing else on the CPU that deletes."""
    allowed = os.sched_getaffinity(0)
    os.sched_setaffinity(0, allowed - {max(allowed)})
    yield max(allowed)
    os.sched_setaffinity(0, allowed)


def hold_lock(cpu: int) -> float:
    """Make the kernel hold the RTNL lock on `cpu` for at least LEAST_S. Return the duration in seconds."""
    count, took_s = 50, 0.0
    while took_s < LEAST_S:
        count *= 2
        done = subprocess.run(
            ["taskset", "--cpu-list", str(cpu), "unshare", "--net", "sh", "-c", DELETES.format(count=count)],
            check=True,
            capture_output=True,
            text=True,
        )
        begun, ended = map(int, done.stdout.split())
        took_s = (ended - begun) / 1e9
    return took_s


@pytest.mark.slow
@pytest.mark.exclusive  # all network namespaces share the lock
@pytest.mark.needs("ip", "unshare")
def test_nobody_waits_for_whoever_deletes_many_interfaces(spare_cpu: int) -> None:
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        begun = time.monotonic()
        held_s = hold_lock(spare_cpu)
        c.wait_served(by="node1")
        assert c.outage_ms(since=begun) < held_s * 1000 / 2
        assert not {"lapsed", "abandoned", "claiming"} & {*event_codes(c, "node1"), *event_codes(c, "node2")}
