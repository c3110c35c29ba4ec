"""Measure how fast many addresses start, and fail over after a power loss.

The procedure is the same for hbcored and keepalived. Times are those of replies on the network. Only the time of
hbcored's decision to start comes from its event log, which is read after the start has been measured.
"""

from __future__ import annotations

import statistics
import time
from typing import Any

from tests.support.processes.load import cpu_load
from tests.tools.bench.pair import (
    AddressProber,
    BenchCluster,
    GroupLayout,
    MeasurementError,
    bench_cluster,
    print_progress,
    require_program,
)

BUSY_LOOPS = 2
# Nodes that boot together start their groups as soon as they have two-way contact.
DECISION_CODES = ("claiming", "taken-over", "peer-two-way")
Metrics = dict[str, Any]


def read_decision_time(pair: BenchCluster) -> float:
    """Return when node1 decided to start, in seconds on CLOCK_MONOTONIC."""
    events: Any = pair.cluster.call_api("node1", "events", timeout=20, limit=2000)
    first: float = min(event["at"] for event in events if event["code"] in DECISION_CODES)
    return first - time.time() + time.monotonic()


def measure_once(program: str, layout: GroupLayout) -> Metrics:
    """Measure one cold start, in seconds, and one failover after a power loss, in milliseconds.

    Raises:
        MeasurementError: The addresses did not answer, or the cluster did not become idle, in time.
    """
    with bench_cluster(program, layout) as pair:
        # If two keepalived nodes boot together, the later one may leave some instances to the other.
        boot_together = program == "hbcored"
        booted_at = pair.cluster.start(*(() if boot_together else ("node1",)))["at"]
        with AddressProber(pair, "node1") as prober:
            prober.wait()
        if not boot_together:
            pair.cluster.start("node2")
        all_up_at = max(prober.times.answered.values())
        start = {"start": round(all_up_at - booted_at, 2)}
        pair.wait_idle()
        if program == "hbcored":
            start["decided"] = round(all_up_at - read_decision_time(pair), 2)
        with AddressProber(pair, "node2") as prober:
            power_off_at = pair.cluster.power_off("node1")["at"]
            prober.wait()
        answered, announced = (
            sorted(timestamps.values()) for timestamps in (prober.times.answered, prober.times.announced)
        )
        times = {"first": answered[0], "median": statistics.median(answered), "last": answered[-1]}
        times["announced"] = announced[-1]
        metrics: Metrics = {**start, **{name: round((at - power_off_at) * 1000) for name, at in times.items()}}
        if program == "hbcored":  # "peer-lost" is expected after the power loss
            metrics["errors"] = sum(count for code, count in pair.count_errors().items() if code != "peer-lost")
        return metrics


def measure(program: str, layout: GroupLayout, runs: int) -> Metrics:
    """Return the medians of `runs` runs on a busy machine, along with the individual results and failures.

    Raises:
        MeasurementError: The program is not installed, or the first run failed.
    """
    if program == "keepalived":
        require_program(program)
    results: list[Metrics] = []
    failed: list[str] = []
    for number in range(1, runs + 1):
        print_progress(f"  run {number} of {runs}")
        try:
            with cpu_load(BUSY_LOOPS):
                results.append(measure_once(program, layout))
            print_progress(f"  {results[-1]}")
        except MeasurementError as error:
            if not results:
                raise
            failed.append(str(error))
            print_progress(f"  {error}")
    medians = {name: round(statistics.median(run[name] for run in results), 2) for name in results[0]}
    return {**medians, "unfinished": len(failed), "runs": results, "failed": failed}
