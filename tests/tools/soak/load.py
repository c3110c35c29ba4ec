"""Check that CPU or disk load causes no lease expiry and no lost peer in a running cluster.

    python -m tests.tools.soak.load cpu|disk SECONDS

The cluster is configured by the README's setup command. This command prints the result of one run without recording
it, and exits with status 1 if the run failed. A run is judged by both nodes' events and by the lab's client. The load
processes end with the run.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path

from tests.support.cluster import setup_command
from tests.support.cluster.harness import Cluster, LabError
from tests.support.cluster.queries import events, last_event_id, wait_two_way
from tests.tools.soak.result_store import Record

RUN_S = 300.0
DISK_DIR = "/var/tmp"  # on a real disk, not tmpfs
NODES = ("node1", "node2")
BUSY_LOOPS_PER_CORE = 10
WRITERS = 4
LEASE_EXPIRY_CODES = frozenset({"lapsed", "lease-expired-stall"})
PEER_LOSS_CODES = frozenset({"peer-lost", "peer-one-way"})

# A loop has its own session, because autogroup scheduling divides the CPU among sessions (sched(7)).
BUSY_SCRIPT = f"import os\nos.setsid()\nwhile os.getppid() == {os.getpid()}: pass"
# Overwrites blocks of a file and calls fsync after each one, as a database does.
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
    """Run a new cluster under "cpu" or "disk" load and return the run's record.

    The nodes keep their state on the loaded disk. The record's "stalled" is the longest stall of the whole machine, in
    milliseconds.
    """
    with tempfile.TemporaryDirectory(dir=DISK_DIR) as directory:
        disk = Path(directory) / "nodes"
        with Cluster(nodes=NODES, disk=disk) as cluster:
            setup_command.write_config(cluster)
            cluster.start()
            wait_two_way(cluster)
            cluster.wait_served(by="node1")
            before = {node: last_event_id(cluster, node) for node in NODES}
            started = time.monotonic()
            # The capture of a longer run would be too large. The client's ARP probes see a second owner as well.
            capturing = cluster.capture() if seconds <= RUN_S else nullcontext(Record())
            with capturing as capture, background_load(kind, Path(directory)) as processes:
                time.sleep(seconds)
                load = os.getloadavg()[0]
                assert all(process.poll() is None for process in processes), "a load process exited"
                ended = time.monotonic()
            report = cluster.report(started, ended)
            codes = [event["code"] for node in NODES for event in events(cluster, node, before[node])]
            realtime = all(os.sched_getscheduler(pid) & 0xF == os.SCHED_RR for pid in cluster.pids("node1", "pulse"))
    expiries, losses = (sum(code in bad_codes for code in codes) for bad_codes in (LEASE_EXPIRY_CODES, PEER_LOSS_CODES))
    owners = sorted({owner["node"] for owner in report["owners"]})
    passed = expiries == losses == 0 and owners == ["node1"] and not capture.get("two_owners")
    record: Record = {
        "ok": passed,
        "seconds": round(seconds),
        "lease_expiries": expiries,
        "peer_losses": losses,
        "gap_ms": report["echo"]["ms"],
        "page_ms": report["page"]["ms"],
        "lost": report["lost"],
        "sent": report["sent"],
        "stalled_ms": report["machine_ms"],
        "load_average": round(load, 1),
        "realtime": realtime,
    }
    return record if passed else {**record, "error": f"{owners}, {sorted(set(codes))}"[:300]}


def repeat_under_load(kind: str, count: int) -> Iterator[Record]:
    for _ in range(count):
        try:
            yield run_under_load(kind, RUN_S)
        except (AssertionError, LabError, OSError, TimeoutError) as error:
            yield {"ok": False, "error": f"{type(error).__name__}: {error}"[:300]}


if __name__ == "__main__":
    result = run_under_load(sys.argv[1], float(sys.argv[2]))
    print(result)
    sys.exit(int(not result["ok"]))
