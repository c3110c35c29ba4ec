"""Measure how long it takes to add an address to the demo cluster: `check_targets --only edit`.

The first edit has to start each node's fork server, so it is reported separately, and must meet the same targets. CPU
time covers hbctl and every process on every node, less what they used in the same time just before.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import struct
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from statistics import median

import msgspec
from msgspec import Struct

from hbcore.api.requests.resource import AddResource
from hbcore.lab.demo.config import GROUP_COUNT
from tests.support.cluster import pacemaker
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until
from tests.support.processes.load import cpu_load
from tests.tools.bench.pair import MeasurementError, Record, require_program

HBCTL = (sys.executable, "-m", "hbcore.cli.hbctl")
CPU_LIMIT_S = 3.0
PREVIEW_LIMIT_S = 0.5
IDLE_SAMPLE_S = 2.0
PERF_EVENT_OPEN = {"x86_64": 298, "aarch64": 241}  # system call numbers
PERF_FLAG_FD_CLOEXEC = 8
# struct perf_event_attr: PERF_TYPE_SOFTWARE, its size, PERF_COUNT_SW_TASK_CLOCK, and the flag `inherit`
TASK_CLOCK_ATTRIBUTES = struct.pack("IIQ24xQ16x", 1, 64, 1, 2)


class Cost(Struct, frozen=True):
    elapsed_s: float
    cpu_s: float

    def __str__(self) -> str:
        return f"{self.elapsed_s:.2f} s (CPU {self.cpu_s:.2f} s)"


class TaskClock(contextlib.ExitStack):
    """The CPU time of some processes and of their future descendants, even detached ones (perf_event_open(2))."""

    def __init__(self, pids: Sequence[int]) -> None:
        super().__init__()
        self._fds: list[int] = []
        call = partial(ctypes.CDLL(None).syscall, PERF_EVENT_OPEN[os.uname().machine], TASK_CLOCK_ATTRIBUTES)
        for pid in pids:
            with contextlib.suppress(FileNotFoundError):
                for thread in os.listdir(f"/proc/{pid}/task"):
                    if (fd := call(int(thread), -1, -1, PERF_FLAG_FD_CLOEXEC)) >= 0:
                        self._fds.append(fd)
                        self.callback(os.close, fd)
        if not self._fds:
            raise MeasurementError("perf_event_open is not permitted")
        time.sleep(IDLE_SAMPLE_S)
        self._idle_cpu_s = self._read_s()
        self._started_s = time.monotonic()

    def measure(self) -> Cost:
        """Return the cost since the clock was created, without that of the idle nodes."""
        elapsed_s = time.monotonic() - self._started_s
        return Cost(elapsed_s, self._read_s() - self._idle_cpu_s * (1 + elapsed_s / IDLE_SAMPLE_S))

    def _read_s(self) -> float:
        return sum(int.from_bytes(os.read(fd, 8), sys.byteorder) for fd in self._fds) / 1e9


def _clock_nodes(cluster: Cluster) -> TaskClock:
    return TaskClock([pid for node in cluster.ready["nodes"] for pid in cluster.pids(node, "all")])


def measure_command(cluster: Cluster, *argv: str) -> Cost:
    """Run a command on node1. It starts from a waiting shell, so that the clock can be attached first."""
    log = cluster.directory("node1", "log")
    (log / "edit-status").unlink(missing_ok=True)
    script = 'cd /var/log; mkfifo go; (read _ <go; rm go; "$@"; echo $? >status; mv status edit-status) >edit 2>&1 &'
    cluster.run("node1", "sh", "-c", script, "-", *argv)
    with _clock_nodes(cluster) as clock:
        (log / "go").write_text("\n")
        status = until((log / "edit-status").read_text, 300, 0.01)
        cost = clock.measure()
    if int(status):
        raise MeasurementError((log / "edit").read_text()[-300:])
    return cost


def is_healthy(cluster: Cluster, group_count: int) -> bool:
    status = cluster.status("node1", timeout=20)
    is_online = all(node["state"] == "online" and not node.get("unverified") for node in status["nodes"])
    return is_online and [group["state"] for group in status["groups"]] == ["started"] * group_count


@contextlib.contextmanager
def run_demo(node_count: int) -> Iterator[Cluster]:
    with Cluster(demo=True, nodes=[f"node{number + 1}" for number in range(node_count)]) as cluster:
        cluster.start()
        until(lambda: is_healthy(cluster, GROUP_COUNT), 120, 0.5)
        yield cluster


def _list_addresses(runs: int) -> list[str]:
    return [f"192.168.100.{140 + number}" for number in range(1 + runs)]


def _compute_median(costs: Sequence[Cost]) -> Cost:
    return Cost(median(cost.elapsed_s for cost in costs), median(cost.cpu_s for cost in costs))


def _add_addresses(node_count: int, busy_count: int, runs: int) -> tuple[Cost, Cost]:
    """Return the cost of the first edit, and the median of the later ones."""
    command = (*HBCTL, "resource", "add", "--yes", "web")
    with run_demo(node_count) as cluster, cpu_load(busy_count):
        first, *later = [measure_command(cluster, *command, f"{ip}/24/eth0") for ip in _list_addresses(runs)]
    return first, _compute_median(later)


def _add_addresses_with_pcs(runs: int) -> Cost:
    require_program("pacemakerd")
    command = (require_program("pcs"), "resource", "create", "--wait")
    with Cluster(command=(sys.executable, "-m", "hbcore.lab.pacemaker"), nodes=pacemaker.NODES) as cluster:
        cluster.start()
        until(lambda: pacemaker.website_owner(cluster), pacemaker.START_TIMEOUT_S, 0.5)
        costs = [
            measure_command(cluster, *command, f"ip-{ip}", "ocf:heartbeat:IPaddr2", f"ip={ip}", "cidr_netmask=24")
            for ip in _list_addresses(runs)
        ]
    return _compute_median(costs)


def compare_with_pcs(runs: int) -> Record:
    reference = _add_addresses_with_pcs(runs)
    first, later = _add_addresses(3, 0, runs)
    return {
        "result": f"first {first}; later {later}; pcs {reference}",
        "runs": runs,
        "target": f"no slower than pcs, and under {CPU_LIMIT_S:g} s of CPU",
        "met": all(cost.elapsed_s <= reference.elapsed_s and cost.cpu_s < CPU_LIMIT_S for cost in (first, later)),
    }


def measure_edit(runs: int, *, node_count: int, busy_count: int, limit_s: float) -> Record:
    first, later = _add_addresses(node_count, busy_count, runs)
    return {
        "result": f"first {first}; later {later}",
        "runs": runs,
        "target": f"under {limit_s:g} s",
        "met": max(first.elapsed_s, later.elapsed_s) < limit_s,
    }


def measure_preview(runs: int) -> Record:
    """Request previews through the API, as the wizard does."""
    costs = []
    with run_demo(3) as cluster:
        for ip in _list_addresses(runs):
            request = msgspec.to_builtins(AddResource(group="web", resource=f"{ip}/24/eth0"))
            with _clock_nodes(cluster) as clock:
                preview = cluster.call_api("node1", "draft", 60, request=request)
                costs.append(clock.measure())
            if preview.get("refusal") or not preview["files"]:
                raise MeasurementError(str(preview))
    repeated = _compute_median(costs[1:])
    return {
        "result": f"first {costs[0]}; repeated {repeated}",
        "runs": runs,
        "target": f"repeated under {PREVIEW_LIMIT_S:g} s",
        "met": repeated.elapsed_s < PREVIEW_LIMIT_S,
    }


def plan_measurements(runs: int) -> dict[str, Callable[[], Record]]:
    """Return the measurements by name."""
    return {
        "target: edit, 3 nodes, against pcs": partial(compare_with_pcs, runs),
        "target: edit, 3 nodes, preview": partial(measure_preview, runs),
        "target: edit, 9 nodes": partial(measure_edit, runs, node_count=9, busy_count=0, limit_s=5),
        "target: edit, 20 busy processes": partial(measure_edit, runs, node_count=3, busy_count=20, limit_s=15),
    }
