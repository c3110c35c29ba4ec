"""Measure the project's performance targets: `check_targets --only target`.

Every run builds a new cluster with default timing. Outages are measured by the lab's client, and database starts by the
ledger that the test database writes. Each measurement returns its result and whether it meets the target.
"""

from __future__ import annotations

import os
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory

from hbcore.model.config import SECOND
from hbcore.model.timing import STANDARD
from tests.support.cluster import majority, setup_command
from tests.support.cluster.database import HA_CF, INSTALL_AGENT
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.ledger import Ledger, find_overlaps
from tests.support.cluster.queries import HBCORED, HOST, events, until, write_file
from tests.support.processes.load import cpu_load
from tests.tools.bench import idle
from tests.tools.bench.pair import (
    KEEPALIVED,
    AddressProber,
    GroupLayout,
    MeasurementError,
    Record,
    bench_cluster,
    print_progress,
    require_program,
    spread_delays,
)
from tests.tools.bench.setups import DEFAULT_KEEPALIVED, MAX_FAILOVER_RATIO

PREFIX = "target: "
VIP_RUNS = 5
SETTLE_S = 3.0  # from the first answer to the steady state
FENCED_MARGIN_S, UNFENCED_LIMIT_S = 1.0, 20.0
IDLE_CPU_PERCENT, IDLE_MEMORY_MB, IDLE_TOLERANCE = 2.0, 60.0, 1.1
BUSY_LOOPS_PER_CORE, OVERLOAD_LIMIT_S = 10, 55.0


def summarize(seconds: Sequence[float]) -> str:
    return f"{statistics.median(seconds):.2f} s, {max(seconds):.2f} s"


# -- Virtual IP failover -----------------------------------------------------------------------------------------------


def _measure_outage(cluster: Cluster, delay_s: float) -> float:
    """Power off node1 `delay_s` after it began to serve the address. Return the client's outage in seconds."""
    cluster.start()
    cluster.wait_served(by="node1", steady=0.01, page=False)
    time.sleep(delay_s)
    power_off_at = cluster.power_off("node1")["at"]
    cluster.wait_served(by="node2", steady=0.2, page=False)
    seconds = cluster.outage_ms(since=power_off_at) / 1000
    print_progress(f"  {seconds:.3f} s")
    return seconds


@cache
def _measure_keepalived_outages() -> list[float]:
    require_program("keepalived")
    outages = []
    with TemporaryDirectory(prefix="hbtui-bench-") as directory:
        Path(directory, "keepalived.conf").write_text(DEFAULT_KEEPALIVED.render_files()["keepalived.conf"])
        for phase_s in spread_delays(VIP_RUNS, DEFAULT_KEEPALIVED.heartbeat_s):
            with Cluster(command=KEEPALIVED, config=Path(directory)) as cluster:
                outages.append(_measure_outage(cluster, DEFAULT_KEEPALIVED.heartbeat_s + phase_s))
    return outages


def measure_keepalived_failover() -> Record:
    return {"result": summarize(_measure_keepalived_outages()), "runs": VIP_RUNS, "target": "reference"}


def measure_vip_failover(node_count: int, delay_s: float) -> Record:
    """Compare a cluster that the README's setup command has configured with keepalived's defaults."""
    reference, outages = _measure_keepalived_outages(), []
    for phase_s in spread_delays(VIP_RUNS, STANDARD.keepalive_ns / SECOND):
        with Cluster(nodes=majority.NODES[:node_count]) as cluster:
            setup_command.write_config(cluster)
            outages.append(_measure_outage(cluster, delay_s + phase_s))
    ratios = [summary(outages) / summary(reference) for summary in (statistics.median, max)]
    return {
        "result": f"{summarize(outages)}; {ratios[0]:.3f}, {ratios[1]:.3f} times keepalived",
        "runs": VIP_RUNS,
        "target": f"under {MAX_FAILOVER_RATIO} times keepalived",
        "met": max(ratios) < MAX_FAILOVER_RATIO,
    }


# -- Database failover -------------------------------------------------------------------------------------------------


@contextmanager
def _fenced_cluster(node_count: int) -> Iterator[Cluster]:
    nodes = majority.NODES[:node_count]
    devices = "".join(f"  {node}: {{agent: fence_lab}}\n" for node in nodes)
    with Cluster(nodes=nodes, command=("sh", "-c", f'{INSTALL_AGENT}; exec "$@"', "boot", *HBCORED)) as cluster:
        for node in nodes:
            config = cluster.directory(node, "config")
            write_file(config / "ha.cf", HA_CF.format(interface="eth0", nodes=" ".join(nodes)))
            write_file(config / "haresources", f"node1 {VIP}/24/eth0 db\n")
            write_file(config / "hbcore.yaml", f"schema: 1\nfencing:\n{devices}")
        yield cluster


def _measure_database_start(cluster: Cluster) -> float:
    """Power off the database's node. Return the seconds until another instance begins to write."""
    ledger = Ledger(cluster, list(cluster.ready["nodes"]))
    cluster.start()
    first = until(ledger.records)[0]
    time.sleep(SETTLE_S)
    power_off_at = cluster.power_off("node1")["at"] + time.time() - time.monotonic()
    second = until(lambda: next((record for record in ledger.records() if record != first), None), timeout=60)
    if find_overlaps(ledger.records()):
        raise MeasurementError("two instances wrote at the same time")
    seconds = float(second.partition("/")[2].replace(",", ".")) - float(power_off_at)
    print_progress(f"  {seconds:.3f} s")
    return seconds


def _read_fence_seconds(cluster: Cluster) -> float:
    """Return how long the fence device took, from the request to its confirmation."""
    for node in list(cluster.ready["nodes"])[1:]:
        times = {event["code"]: event["at"] for event in events(cluster, node)}
        if {"fencing", "fenced"} <= times.keys():
            return float(times["fenced"] - times["fencing"])
    raise MeasurementError("no node logged a fence")


def measure_fenced_failover(node_count: int, runs: int) -> Record:
    starts, fences = [], []
    for _ in range(runs):
        with _fenced_cluster(node_count) as cluster:
            starts.append(_measure_database_start(cluster))
            fences.append(_read_fence_seconds(cluster))
    grace_s = STANDARD.grace_ns / SECOND
    margins = [start - grace_s - fence for start, fence in zip(starts, fences, strict=True)]
    return {
        "result": f"{summarize(starts)}; fence time {summarize(fences)}; remainder {summarize(margins)}",
        "runs": runs,
        "target": f"grace ({grace_s:g} s) + fence time + {FENCED_MARGIN_S:g} s",
        "met": max(margins) <= FENCED_MARGIN_S,
    }


def measure_unfenced_failover(runs: int) -> Record:
    starts = []
    for _ in range(runs):
        with Cluster() as cluster:
            for node in HOST:
                write_file(cluster.directory(node, "config") / "haresources", f"{HOST['node1']} {VIP}/24/eth0 db\n")
                yaml = f"schema: 1\ngroups: {{{VIP}: {{unfenced_disk: accept}}}}\n"
                write_file(cluster.directory(node, "config") / "hbcore.yaml", yaml)
            starts.append(_measure_database_start(cluster))
    met = max(starts) <= UNFENCED_LIMIT_S
    return {"result": summarize(starts), "runs": runs, "target": f"{UNFENCED_LIMIT_S:g} s", "met": met}


# -- Idle cost and overload --------------------------------------------------------------------------------------------


def measure_idle_cost(seconds: float) -> Record:
    usages = idle.measure(GroupLayout(1, 1), seconds)
    return {
        "result": "; ".join(f"{role} {usage.cpu} %, {usage.memory} MB" for role, usage in usages.items()),
        "runs": 1,
        "target": f"{IDLE_CPU_PERCENT:g} % of a core and {IDLE_MEMORY_MB:g} MB, within {IDLE_TOLERANCE - 1:.0%}",
        "met": all(
            usage.cpu <= IDLE_CPU_PERCENT * IDLE_TOLERANCE and usage.memory <= IDLE_MEMORY_MB * IDLE_TOLERANCE
            for usage in usages.values()
        ),
    }


def measure_overloaded_start() -> Record:
    layout, loops = GroupLayout(50, 500), BUSY_LOOPS_PER_CORE * len(os.sched_getaffinity(0))
    with bench_cluster("hbcored", layout) as pair:
        booted_at = pair.cluster.start()["at"]
        with AddressProber(pair, "node1") as prober, cpu_load(loops):
            prober.wait(OVERLOAD_LIMIT_S)
        seconds = max(prober.times.answered.values()) - booted_at
        errors = sum(pair.count_errors().values())
    return {
        "result": f"all answer {seconds:.1f} s after boot, with {loops} busy loops; {errors} errors",
        "runs": 1,
        "target": "all start",
        "met": True,
    }


def plan_measurements(idle_seconds: float, database_runs: int) -> dict[str, Callable[[], Record]]:
    """Return the measurements by name. The overload comes last, so that it disturbs no other."""
    measurements: dict[str, Callable[[], Record]] = {"virtual IP failover, keepalived": measure_keepalived_failover}
    for node_count in (2, 3):
        for moment, delay_s in (("steady state", SETTLE_S), ("right after start", 0.0)):
            name = f"virtual IP failover, {node_count} nodes, {moment}"
            measurements[name] = partial(measure_vip_failover, node_count, delay_s)
    for node_count in (2, 3):
        name = f"database failover, {node_count} nodes, fenced"
        measurements[name] = partial(measure_fenced_failover, node_count, database_runs)
    measurements["database failover, 2 nodes, unfenced_disk: accept"] = partial(
        measure_unfenced_failover, database_runs
    )
    measurements["idle node"] = partial(measure_idle_cost, idle_seconds)
    measurements["overloaded start, 50 groups of 10 addresses"] = measure_overloaded_start
    return {PREFIX + name: measure for name, measure in measurements.items()}
