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
from tests.tools.bench.pair import Asker, Shape, progress, running

HERTZ = os.sysconf("SC_CLK_TCK")
# A minute after its start, and then each ten minutes, a daemon tries whether another one could start. That is 0.3 s of
# work, 0.05 % of a core, but 1 % of the half minute in which it falls.
AT_REST_S = installation.FIRST_CHECK_DELAY_S + 10
PROCESSES = ("pulse", "daemon")  # named each by itself; all else together


class Member(Struct, frozen=True):
    """Percent of one core: all together, and of these the two processes themselves. Memory in MB (PSS)."""

    cpu: float
    pulse: float
    daemon: float
    memory: float


class Ticks(Struct, frozen=True):
    """`whole`: with the children that ended."""

    kind: str
    own: int
    whole: int


def processes(cluster: Cluster, node: str) -> dict[int, Ticks]:
    """What each process of the node has used so far. The lab's own echo in it does not count."""
    found = {}
    for pid in cluster.pids(node, "all"):
        with suppress(OSError):  # it ended meanwhile
            line = Path(f"/proc/{pid}/cmdline").read_bytes()
            if not line.endswith(f"\0{ECHO_PORT}\0".encode()):
                stat = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                user, system, user_ended, system_ended = map(int, stat[11:15])
                kind = next((kind for kind in PROCESSES if PROCESS_MATCHERS[kind](line)), "")
                found[pid] = Ticks(kind, user + system, user + system + user_ended + system_ended)
    return found


def memory(pid: int) -> float:
    with suppress(OSError):
        for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
            if line.startswith("Pss:"):
                return int(line.split()[1]) / 1000
    return 0.0


def used(before: dict[int, Ticks], after: dict[int, Ticks], seconds: float) -> Member:
    def percent(ticks: int) -> float:
        return round(100 * ticks / HERTZ / seconds, 2)

    own = dict.fromkeys(PROCESSES, 0)
    for pid, now in after.items():
        if now.kind:
            own[now.kind] += now.own - (before[pid].own if pid in before else 0)
    whole = sum(t.whole for t in after.values()) - sum(t.whole for t in before.values())
    megabytes = round(sum(map(memory, after)), 1)
    return Member(cpu=percent(whole), pulse=percent(own["pulse"]), daemon=percent(own["daemon"]), memory=megabytes)


def measure(shape: Shape, seconds: float) -> dict[str, Member]:
    """Of the owner and of the one that stands by. Raises NotMeasured."""
    with running("hbcored", shape) as pair:
        started = time.monotonic()
        pair.cluster.start()
        with Asker(pair, "node1") as asker:
            asker.wait()
        pair.wait_calm()
        time.sleep(max(0.0, started + AT_REST_S - time.monotonic()))
        progress(f"  all is calm; looking on for {seconds:g} s")
        nodes = {"owner": "node1", "standby": "node2"}
        begun, before = time.monotonic(), {role: processes(pair.cluster, node) for role, node in nodes.items()}
        time.sleep(seconds)
        took, after = time.monotonic() - begun, {role: processes(pair.cluster, node) for role, node in nodes.items()}
        return {role: used(before[role], after[role], took) for role in nodes}
