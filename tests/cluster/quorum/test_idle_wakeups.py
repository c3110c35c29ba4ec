"""An idle pulse wakes up only for heartbeats."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from hbcore.model.config import SECOND
from hbcore.model.timing import STANDARD
from tests.support.cluster import majority
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until

OTHER_WAKEUPS_PER_S = 10  # for the daemon's messages and the kernel's locks


def count_wakeups(pid: int) -> int:
    return int(Path(f"/proc/{pid}/status").read_text().partition("\nvoluntary_ctxt_switches:")[2].split()[0])


def measure_wakeups_per_s(pids: list[int]) -> float:
    """Return the rate of the busiest process."""
    before = {pid: count_wakeups(pid) for pid in pids}
    started = time.monotonic()
    time.sleep(2)
    return max(count_wakeups(pid) - before[pid] for pid in pids) / (time.monotonic() - started)


@pytest.mark.slow
def test_pulse_wakes_up_once_per_heartbeat() -> None:
    with Cluster(nodes=majority.NODES) as c:
        majority.write_config(c)
        c.start()
        c.wait_served(by="node1")
        pids = [pid for node in majority.NODES for pid in c.pids(node, "pulse")]
        heartbeats_per_s = len(majority.NODES) * SECOND / STANDARD.keepalive_ns
        until(lambda: measure_wakeups_per_s(pids) <= heartbeats_per_s + OTHER_WAKEUPS_PER_S, 20)
