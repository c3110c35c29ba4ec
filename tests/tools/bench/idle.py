"""What a member at rest costs: processor time and memory of all its processes.

Owns the counting. Invariant: what a process that ended had used is counted with whoever waited for it. Must not know
what the member runs.
"""

from __future__ import annotations

import os
import time
from contextlib import suppress
from pathlib import Path

from msgspec import Struct

from hbcore.daemon.monitors import installation
from hbcore.lab.machines.node import ECHO_PORT, PROCESS_MATCHERS
from tests.support.cluster.harness import Cluster
from tests.tools.bench.pair import AddressProber, GroupLayout, bench_cluster, print_progress

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
# A minute after its start, and then each ten minutes, a daemon tries whether another one could start. That is 0.3 s of
# work, 0.05 % of a core, but 1 % of the half minute in which it falls.
WARMUP_S = installation.FIRST_CHECK_DELAY_S + 10
PROCESSES = ("pulse", "daemon")  # named each by itself; all else together


class NodeUsage(Struct, frozen=True):
    """Percent of one core: all together, and of these the two processes themselves. Memory in MB (PSS)."""

    cpu: float
    pulse: float
    daemon: float
    memory: float


class CpuTicks(Struct, frozen=True):
    """`whole`: with the children that ended."""

    kind: str
    own: int
    total: int


def read_cpu_ticks(cluster: Cluster, node: str) -> dict[int, CpuTicks]:
    """What each process of the node has used so far. The lab's own echo in it does not count."""
    ticks = {}
    for pid in cluster.pids(node, "all"):
        with suppress(OSError):  # it ended meanwhile
            cmdline = Path(f"/proc/{pid}/cmdline").read_bytes()
            if not cmdline.endswith(f"\0{ECHO_PORT}\0".encode()):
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


def measure(layout: GroupLayout, seconds: float) -> dict[str, NodeUsage]:
    """Of the owner and of the one that stands by. Raises NotMeasured."""
    with bench_cluster("hbcored", layout) as pair:
        booted_at = time.monotonic()
        pair.cluster.start()
        with AddressProber(pair, "node1") as prober:
            prober.wait()
        pair.wait_idle()
        time.sleep(max(0.0, booted_at + WARMUP_S - time.monotonic()))
        print_progress(f"  all is calm; looking on for {seconds:g} s")
        nodes = {"owner": "node1", "standby": "node2"}
        started, before = time.monotonic(), {role: read_cpu_ticks(pair.cluster, node) for role, node in nodes.items()}
        time.sleep(seconds)
        elapsed_s, after = (
            time.monotonic() - started,
            {role: read_cpu_ticks(pair.cluster, node) for role, node in nodes.items()},
        )
        return {role: compute_usage(before[role], after[role], elapsed_s) for role in nodes}
