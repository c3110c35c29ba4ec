"""Measure the CPU time and memory of all processes of an idle node.

The CPU time of a process that has exited is counted with the parent that reaped it.
"""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from msgspec import Struct

from hbcore.daemon.monitors import installation
from hbcore.lab.machines.node import ECHO_PORT, PROCESS_MATCHERS
from tests.support.cluster.harness import Cluster
from tests.tools.bench.pair import AddressProber, GroupLayout, bench_cluster, print_progress

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
# A minute after its start, and then every ten minutes, the daemon checks that a new daemon could start. This takes 0.3
# s of CPU time: 0.05 % of a core on average, but 1 % of a 30-second measurement that includes it.
WARMUP_S = installation.FIRST_CHECK_DELAY_S + 10
PROCESSES = ("pulse", "daemon")  # reported separately; other processes count only toward the total


class NodeUsage(Struct, frozen=True):
    """A node's resource usage.

    Attributes:
        cpu: All processes together, in percent of one core.
        pulse: The part of `cpu` that pulse itself used.
        daemon: The part of `cpu` that the daemon itself used.
        memory: The PSS of all processes, in MB.
    """

    cpu: float
    pulse: float
    daemon: float
    memory: float


class CpuTicks(Struct, frozen=True):
    """The CPU time of a process, in clock ticks. `total` includes the children that it has reaped."""

    kind: str
    own: int
    total: int


def read_cpu_ticks(cluster: Cluster, node: str) -> dict[int, CpuTicks]:
    """Return the CPU time of the node's processes by PID, except for the lab's servers and the test database."""
    ticks = {}
    for pid in cluster.pids(node, "all"):
        with suppress(OSError):  # the process has exited
            cmdline = Path(f"/proc/{pid}/cmdline").read_bytes()
            if PROCESS_MATCHERS["web"](cmdline):
                continue
            if not cmdline.endswith((f"\0{ECHO_PORT}\0".encode(), b"/db\0write\0")):
                stat = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                user, system, child_user, child_system = map(int, stat[11:15])
                kind = next((kind for kind in PROCESSES if PROCESS_MATCHERS[kind](cmdline)), "")
                ticks[pid] = CpuTicks(kind, user + system, user + system + child_user + child_system)
    return ticks


def read_pss_mb(pid: int) -> float:
    with suppress(OSError):
        for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
            if line.startswith("Pss:"):
                return int(line.split()[1]) / 1000
    return 0.0


def compute_usage(before: dict[int, CpuTicks], after: dict[int, CpuTicks], seconds: float) -> NodeUsage:
    def percent(ticks: int) -> float:
        return round(100 * ticks / TICKS_PER_SECOND / seconds, 2)

    own = dict.fromkeys(PROCESSES, 0)
    for pid, current in after.items():
        if current.kind:
            own[current.kind] += current.own - (before[pid].own if pid in before else 0)
    total = sum(t.total for t in after.values()) - sum(t.total for t in before.values())
    megabytes = round(sum(map(read_pss_mb, after)), 1)
    return NodeUsage(cpu=percent(total), pulse=percent(own["pulse"]), daemon=percent(own["daemon"]), memory=megabytes)


def measure_nodes(cluster: Cluster, nodes: Sequence[str], seconds: float) -> list[NodeUsage]:
    """Return the usage of each node over the next `seconds`."""
    started, before = time.monotonic(), [read_cpu_ticks(cluster, node) for node in nodes]
    time.sleep(seconds)
    elapsed_s, after = time.monotonic() - started, [read_cpu_ticks(cluster, node) for node in nodes]
    return [compute_usage(old, new, elapsed_s) for old, new in zip(before, after, strict=True)]


def measure(layout: GroupLayout, seconds: float) -> dict[str, NodeUsage]:
    """Return the idle usage of the "owner" and the "standby" over `seconds`.

    Raises:
        MeasurementError: The addresses did not answer, or the cluster did not become idle, in time.
    """
    with bench_cluster("hbcored", layout) as pair:
        booted_at = time.monotonic()
        pair.cluster.start()
        with AddressProber(pair, "node1") as prober:
            prober.wait()
        pair.wait_idle()
        time.sleep(max(0.0, booted_at + WARMUP_S - time.monotonic()))
        print_progress(f"  cluster is idle; measuring for {seconds:g} s")
        return dict(zip(("owner", "standby"), measure_nodes(pair.cluster, ("node1", "node2"), seconds), strict=True))
