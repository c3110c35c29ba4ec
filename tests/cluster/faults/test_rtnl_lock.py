"""Heartbeats, leases and the daemon keep running while the kernel's RTNL lock is held.

One lock protects all addresses and interfaces. Any user can hold it for seconds by deleting many interfaces in a
private namespace. Judged by the client's outage and the nodes' events.
"""

from __future__ import annotations

import os
import subprocess
import time
from collections.abc import Iterator

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import event_codes

MIN_HOLD_S = 1.5  # three deadtimes
DELETE_BRIDGES = """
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
    """Make the kernel hold the RTNL lock on `cpu` for at least `MIN_HOLD_S`, and return the duration in seconds."""
    count, held_s = 50, 0.0
    while held_s < MIN_HOLD_S:
        count *= 2
        result = subprocess.run(
            ["taskset", "--cpu-list", str(cpu), "unshare", "--net", "sh", "-c", DELETE_BRIDGES.format(count=count)],
            check=True,
            capture_output=True,
            text=True,
        )
        start_ns, end_ns = map(int, result.stdout.split())
        held_s = (end_ns - start_ns) / 1e9
    return held_s


@pytest.mark.slow
@pytest.mark.exclusive  # all network namespaces share the lock
@pytest.mark.needs("ip", "unshare")
def test_held_rtnl_lock_causes_no_lease_expiry_or_takeover(spare_cpu: int) -> None:
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        started_at = time.monotonic()
        held_s = hold_lock(spare_cpu)
        c.wait_served(by="node1")
        assert c.outage_ms(since=started_at) < held_s * 1000 / 2
        assert not {"lapsed", "abandoned", "claiming"} & {*event_codes(c, "node1"), *event_codes(c, "node2")}
