"""Measure `hbctl status` against `pcs status` and an earlier hbctl: `check_targets --only status`.

The commands take turns on one node, so that other load affects them equally. CPU time includes every process that a
command starts, such as the Pacemaker backend. Run as a script, this module is the part that runs on the node.
"""

from __future__ import annotations

import contextlib
import ctypes
import json
import os
import resource
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path

from tests.support.cluster import pacemaker
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until
from tests.support.paths import ROOT
from tests.tools.bench.pair import MeasurementError, Record, require_program

ROUNDS_PER_RUN = 7  # a command is much quicker than the failovers that --runs counts
BASELINE_TOLERANCE = 1.02  # for noise
PR_SET_CHILD_SUBREAPER = 36  # prctl(2)
HBCTL = str(Path(sys.executable).with_name("hbctl"))


def time_command(program: str) -> tuple[float, float]:
    """Run `PROGRAM status`, and return its elapsed time and the CPU time of all its processes, in seconds."""

    def read_cpu_s() -> float:
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

    # PYTHONPATH would make an earlier hbctl run this checkout's code.
    env = {name: value for name, value in os.environ.items() if name not in ("PYTHONPATH", "PYTHONDONTWRITEBYTECODE")}
    cpu_s, started_s = read_cpu_s(), time.monotonic()
    subprocess.run([program, "status"], env=env, cwd="/", stdout=subprocess.DEVNULL, check=True)
    elapsed_s = time.monotonic() - started_s
    with contextlib.suppress(ChildProcessError):
        while True:
            os.wait()  # for the processes that outlive the command
    return elapsed_s, read_cpu_s() - cpu_s


def print_medians(count: int, programs: Sequence[str]) -> None:
    """Print the median elapsed and CPU time of each program as JSON. The first round only fills the caches."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1)
    rounds = [[time_command(program) for program in programs] for _ in range(1 + count)][1:]
    samples = zip(*rounds, strict=True)
    print(json.dumps([[statistics.median(values) for values in zip(*runs, strict=True)] for runs in samples]))


def _compare(cluster: Cluster, references: Mapping[str, str], count: int) -> Record:
    """Time hbctl and the `references`, which are programs by name, on node1."""
    programs = {"hbctl": HBCTL, **references}
    script = ("env", f"PYTHONPATH={ROOT}", sys.executable, "-m", __name__, str(count))
    result = cluster.run("node1", *script, *programs.values(), timeout=900)
    if result.code:
        raise MeasurementError(result.err[-300:])
    medians = dict(zip(programs, json.loads(result.out), strict=True))
    limits = {name: BASELINE_TOLERANCE if name == "baseline" else 1.0 for name in references}
    return {
        "result": "; ".join(f"{name} {s:.3f} s (CPU {cpu_s:.3f} s)" for name, (s, cpu_s) in medians.items()),
        "runs": count,
        "target": f"no slower than {' and '.join(references)}" if references else "reference",
        "met": all(medians["hbctl"][0] <= medians[name][0] * limit for name, limit in limits.items()),
    }


def measure_with_hbcored(baseline: Mapping[str, str], count: int) -> Record:
    with Cluster() as cluster:
        cluster.start()
        cluster.wait_served(by="node1")
        return _compare(cluster, baseline, count)


def measure_with_pacemaker(baseline: Mapping[str, str], count: int) -> Record:
    for program in ("pacemakerd", "pcs"):
        require_program(program)
    with Cluster(command=(sys.executable, "-m", "hbcore.lab.pacemaker"), nodes=pacemaker.NODES) as cluster:
        cluster.start()
        until(lambda: pacemaker.website_owner(cluster), pacemaker.START_TIMEOUT_S, 0.5)
        return _compare(cluster, {"pcs": "pcs", **baseline}, count)


def plan_measurements(runs: int, baseline_hbctl: str) -> dict[str, Callable[[], Record]]:
    """Return the measurements by name. `baseline_hbctl` is the path of an earlier hbctl, or ""."""
    baseline = {"baseline": baseline_hbctl} if baseline_hbctl else {}
    return {
        "target: hbctl status, hbcored": partial(measure_with_hbcored, baseline, runs * ROUNDS_PER_RUN),
        "target: hbctl status, Pacemaker": partial(measure_with_pacemaker, baseline, runs * ROUNDS_PER_RUN),
    }


if __name__ == "__main__":
    print_medians(int(sys.argv[1]), sys.argv[2:])
