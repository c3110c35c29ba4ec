"""Store and summarize the results of `make soak`, in build/measurements/COMMIT/soak.jsonl."""

from __future__ import annotations

import json
import math
import os
import statistics
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from msgspec import Struct

from tests.tools.digest import current_commit, describe_machine, get_results_directory

Record = dict[str, Any]


class Metric(Struct, frozen=True):
    """A measured time: `field` in the records of `kind`, in milliseconds.

    If `limit` is set, the `statistic` of all values must not exceed it.
    """

    kind: str
    field: str
    description: str
    limit: float | None = None
    statistic: str = "max"  # "max" or "p99"


METRICS = (
    Metric("failover", "failover_ms", "power loss: address outage", 1000),
    Metric("failover", "failover_page_ms", "power loss: HTTP outage", 1000),
    Metric("failover", "failback_ms", "failback: address outage", 300),
    Metric("failover", "failback_page_ms", "failback: HTTP outage"),
    Metric("move", "outage_ms", "planned move: address outage", 100, "p99"),
    Metric("move", "page_ms", "planned move: HTTP outage"),
    Metric("move", "stop_ms", "planned move: service stop time"),
    Metric("move", "start_ms", "planned move: service start time"),
    Metric("kill", "cleanup_ms", "SIGKILL of the demo: time until cleanup is complete", 2000),
    Metric("freeze", "silent_ms", "owner frozen: time until its last frame from the address", 400),
    Metric("freeze", "takeover_ms", "owner frozen: time until the peer answers", 1000),
    Metric("freeze", "failback_ms", "failback after resuming: address outage", 300),
    Metric("flush", "missing_ms", "ruleset flushed: time until the guard is restored", 100),
    Metric("flush", "gap_ms", "ruleset flushed: address outage"),
    Metric("flush", "silent_ms", "owner frozen 1 s later: time until its last frame", 400),
    Metric("load-cpu", "gap_ms", "CPU load: longest address outage in 5 min"),
    Metric("load-disk", "gap_ms", "disk load: longest address outage in 5 min"),
)
TITLES = {
    "failover": "key rotation under traffic on a new cluster (no heartbeat lost), then power off, takeover, "
    "power on, failback; never two owners",
    "move": "planned moves by takeover, standby, online, group move and group unpin; never two owners",
    "sim": "batches of 100 simulated runs; no violation outside the documented protection gaps",
    "freeze": "all hbcored processes on the owner frozen, then resumed; never two owners in the switch's capture",
    "flush": "`nft flush ruleset` on the owner, followed by a freeze one second later",
    "load-cpu": "5 minutes with ten busy processes per core; no lease expiry, no lost peer, one owner",
    "load-disk": "5 minutes with four writers that call fsync; no lease expiry, no lost peer, one owner",
    "kill": "SIGKILL of the demo at a random time in its first 6 s; no interface, mount or process left behind",
}


def get_results_file() -> Path:
    return get_results_directory() / "soak.jsonl"


def load_records(kind: str) -> list[Record]:
    """Return the records of this kind that were measured at the current commit."""
    path = get_results_file()
    records = map(json.loads, path.read_text().splitlines() if path.exists() else ())
    return [record for record in records if record["kind"] == kind]


def append_record(kind: str, record: Record) -> None:
    """Append a record durably, together with the conditions of its run."""
    timestamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    metadata = {
        "kind": kind,
        "at": timestamp,
        "root": os.geteuid() == 0,
        "load": round(os.getloadavg()[0], 1),
    }
    with get_results_file().open("a") as file:
        file.write(json.dumps({**metadata, **record}) + "\n")
        file.flush()
        os.fsync(file.fileno())


def format_record(record: Record) -> str:
    return " ".join(f"{key}={value}" for key, value in record.items() if key != "counts")


def quantile(values: Sequence[float], fraction: float) -> float:
    """Return the nearest-rank quantile, which is always one of the values.

    Raises:
        ValueError: `values` is empty.
    """
    if not values:
        raise ValueError("no values")
    return sorted(values)[max(0, math.ceil(fraction * len(values)) - 1)]


def is_within_limit(metric: Metric, values: Sequence[float]) -> bool:
    """True if the values meet the metric's limit, or if it has none."""
    measured = quantile(values, 0.99) if metric.statistic == "p99" else max(values)
    return metric.limit is None or measured <= metric.limit


def print_summary(
    required_runs: Mapping[str, int], sim_summary: Sequence[str] = (), *, sim_passed: bool = True
) -> bool:
    """Print a section for each kind of run, with `sim_summary` as the body of the simulator's section.

    Returns:
        True if `sim_passed` and, at the current commit, each kind has at least its `required_runs`, all runs passed
        and all limits were met.
    """
    by_kind = {kind: load_records(kind) for kind in required_runs}
    passed = all(
        sum(record["ok"] for record in by_kind[kind]) == len(by_kind[kind]) >= required_runs[kind]
        for kind in required_runs
    )
    print(HEADER)
    for kind, records in by_kind.items():
        if not records:
            continue
        rows = []
        for metric in METRICS:
            if metric.kind == kind and (values := [record[metric.field] for record in records if record["ok"]]):
                passed &= is_within_limit(metric, values)
                rows.append(format_row(metric, values))
        body = sim_summary if kind == "sim" else [TABLE_HEADER, *rows]
        print(f"## {kind}", "", *describe_conditions(kind, records), "", *body, "", sep="\n")
    return passed and sim_passed


def format_range(values: Sequence[Any]) -> str:
    """Format the range from the least to the greatest value."""
    return " to ".join(str(value) for value in dict.fromkeys((min(values), max(values))))


def format_row(metric: Metric, values: Sequence[float]) -> str:
    cells = [metric.description, str(len(values))]
    cells += [f"{v:.0f}" for v in (statistics.median(values), quantile(values, 0.99), max(values))]
    cells += (
        [f"{metric.statistic} ≤ {metric.limit:.0f}", "yes" if is_within_limit(metric, values) else "NO"]
        if metric.limit
        else ["-", "-"]
    )
    return f"| {' | '.join(cells)} |"


def describe_conditions(kind: str, records: Sequence[Record]) -> Iterator[str]:
    """List how many runs passed, the errors of the others, and when and where they ran."""
    yield f"- {sum(record['ok'] for record in records)} of {len(records)} passed: {TITLES[kind]}."
    yield from (f"  - {record['at']}: {record['error']}" for record in records if not record["ok"])
    yield f"- date: {format_range([record['at'][:10] for record in records])}; commit: {current_commit()}"
    yield f"- machine: {describe_machine()}; load average: {format_range([record['load'] for record in records])}"


HEADER = """# Soak tests

Except in the simulator, two lab nodes on one machine run real daemons and a real web server with the tutorial's
configuration (keepalive 100 ms, deadtime 500 ms). An outage is the longest gap between answers to a client that sends a
UDP request to the address every 2 ms (address outage) and fetches a web page every 15 ms (HTTP outage). All times are
in milliseconds.
"""
TABLE_HEADER = "| measurement | runs | median | p99 | max | limit | met |\n|---|---|---|---|---|---|---|"
