"""A running cluster on a machine that is kept busy: no lapse, nobody called lost. In slices, each a line.

    python -m tests.tools.soak.load cpu|disk SECONDS     one slice, printed and not written down

Owns the hogs. Invariant: they end with their slice; what happened is read from both nodes' events and from the client.
Must not know limits or files of results.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.cluster.harness import Cluster, LabError
from tests.support.cluster.queries import HOST, events, last_event_id, reset_cluster
from tests.tools.soak.result_store import Record

RUN_S = 300.0
DISK_DIR = "/var/tmp"  # of the machine's own disk, not of memory
BUSY_LOOPS_PER_CORE = 4  # busy processes a processor
WRITERS = 4
LEASE_EXPIRY_CODES = frozenset({"lapsed", "lapsed-late"})
PEER_LOSS_CODES = frozenset({"peer-lost", "peer-one-way"})

BUSY_SCRIPT = "while True: pass"
# Writes pieces of a file in place and waits for the disk each time, as a database does.
WRITER_SCRIPT = """import os, random, sys
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
piece = os.urandom(256 << 10)
while True:
    os.pwrite(fd, piece, random.randrange(512) * len(piece))
    os.fsync(fd)
"""


@contextmanager
def background_load(kind: str, directory: Path) -> Iterator[list[subprocess.Popen[bytes]]]:
    cpu = [["-S", "-c", BUSY_SCRIPT]] * (BUSY_LOOPS_PER_CORE * (os.cpu_count() or 1))
    disk = [["-S", "-c", WRITER_SCRIPT, str(directory / f"hog{n}")] for n in range(WRITERS)]
    processes = [subprocess.Popen([sys.executable, *args]) for args in {"cpu": cpu, "disk": disk}[kind]]
    try:
        yield processes
    finally:
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()


def run_under_load(kind: str, seconds: float) -> Record:
    """On a fresh cluster, whose state lies on the disk that is hogged. `stalled`: the longest ms in which nothing ran
    on the machine at all.
    """
    with tempfile.TemporaryDirectory(dir=DISK_DIR) as directory:
        disk = Path(directory) / "nodes"
        with Cluster(disk=disk) as cluster:
            cluster.start()
            reset_cluster(cluster)
            before = {node: last_event_id(cluster, node) for node in HOST}
            started = time.monotonic()
            with cluster.capture() as capture, background_load(kind, Path(directory)) as processes:
                time.sleep(seconds)
                load = os.getloadavg()[0]
                assert all(process.poll() is None for process in processes), "a hog ended"
                report = cluster.report(started)
            codes = [event["code"] for node in HOST for event in events(cluster, node, before[node])]
            realtime = all(os.sched_getscheduler(pid) & 0xF == os.SCHED_RR for pid in cluster.pids("node1", "pulse"))
    expiries, losses = (sum(code in bad_codes for code in codes) for bad_codes in (LEASE_EXPIRY_CODES, PEER_LOSS_CODES))
    owners = sorted({owner["node"] for owner in report["owners"]})
    passed = expiries == losses == 0 and owners == ["node1"] and not capture["two_owners"]
    record: Record = {
        "ok": passed, "seconds": round(seconds), "lapses": expiries, "deaths": losses, "gap": report["echo"]["ms"],
        "page": report["page"]["ms"],
        "lost": report["lost"], "sent": report["sent"], "stalled": report["machine_ms"], "hogged": round(load, 1),
        "realtime": realtime,
    }  # fmt: skip
    return record if passed else {**record, "error": f"{owners}, {sorted(set(codes))}"[:300]}


def repeat_under_load(kind: str, count: int) -> Iterator[Record]:
    for _ in range(count):
        try:
            yield run_under_load(kind, RUN_S)
        except (AssertionError, LabError, OSError, TimeoutError) as error:
            yield {"ok": False, "error": f"{type(error).__name__}: {error}"[:300]}


if __name__ == "__main__":
    print(run_under_load(sys.argv[1], float(sys.argv[2])))
