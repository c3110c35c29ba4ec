"""How fast many addresses start, and move when their owner loses its power, on a machine that has other work.

Owns the play, which is the same for hbcored and keepalived. Invariant: times are those of answers on the network; of
the daemon's words only the moment of its decision is taken, after all was measured. Must not know how it is kept.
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
DECISION_CODES = ("claiming", "taken-over", "peer-two-way")  # two that boot together start once they hear each other
Metrics = dict[str, Any]


def read_decision_time(pair: BenchCluster) -> float:
    """When node1 decided to start, by CLOCK_MONOTONIC."""
    events: Any = pair.cluster.call_api("node1", "events", timeout=20, limit=2000)
    first: float = min(event["at"] for event in events if event["code"] in DECISION_CODES)
    return first - time.time() + time.monotonic()


def measure_once(program: str, layout: GroupLayout) -> Metrics:
    """One first start and one loss of power. Raises NotMeasured."""
    with cpu_load(BUSY_LOOPS), bench_cluster(program, layout) as pair:
        boot_together = program == "hbcored"  # of keepalived's, who boots late may leave the other one some instances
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
        if program == "hbcored":  # that the other one is lost is told rightly
            metrics["errors"] = sum(count for code, count in pair.count_errors().items() if code != "peer-lost")
        return metrics


def measure(program: str, layout: GroupLayout, runs: int) -> Metrics:
    """The medians of so many runs, and these. Raises NotMeasured where already the first one comes to nothing."""
    if program == "keepalived":
        require_program(program)
    results: list[Metrics] = []
    failed: list[str] = []
    for number in range(1, runs + 1):
        print_progress(f"  run {number} of {runs}")
        try:
            results.append(measure_once(program, layout))
            print_progress(f"  {results[-1]}")
        except MeasurementError as error:
            if not results:
                raise
            failed.append(str(error))
            print_progress(f"  {error}")
    medians = {name: round(statistics.median(run[name] for run in results), 2) for name in results[0]}
    return {**medians, "unfinished": len(failed), "runs": results, "failed": failed}
