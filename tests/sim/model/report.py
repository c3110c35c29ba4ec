"""Summarize the stored search results in build/measurements/model.txt."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from tests.sim.model import result_store
from tests.sim.model.result_store import Record
from tests.tools.digest import RAW_RESULTS

REPORT = RAW_RESULTS / "model.txt"
TICK_S = 0.1
FAULT_TEXTS = {
    "wire A>B": "the heartbeat link drops A's heartbeats",
    "wire B>A": "the heartbeat link drops B's heartbeats",
    "heartbeats A>B": "the switch drops A's multicast heartbeats",
    "heartbeats B>A": "the switch drops B's multicast heartbeats",
    "interface A": "A's service NIC fails",
    "interface B": "B's service NIC fails",
    "A sends": "A's NIC stops sending",
    "B sends": "B's NIC stops sending",
    "A receives": "A's NIC stops receiving",
    "B receives": "B's NIC stops receiving",
    "management A": "A's management NIC fails",
    "management B": "B's management NIC fails",
    "management switch": "the management switch fails",
    "switch": "the service switch fails",
    "pair": "the service switch drops all traffic between A and B",
    "ping": "the ping node fails",
    "gateway": "the gateway fails",
}
NODE_EVENT_TEXTS = {
    "off": "{} loses power",
    "boot": "{} boots",
    "freeze": "hbcored freezes on {}",
    "thaw": "hbcored resumes on {}",
    "thaw-late": "hbcored resumes on {} (daemon before pulse)",
}
FINDING_TEXTS = {
    "two-visible": "two owners, both reachable by clients",
    "two-apart": "two owners, at most one reachable by clients",
    "two-for-ever": "two owners persist despite two-way contact",
    "outage": "outage after a single fault",
    "unserved": "outage after all faults are repaired",
    "idle": "outage although a node could serve",
    "blocked": "takeover waits for the operator",
    "restless": "no steady state",
}


def format_path(steps: Iterable[Sequence[Any]]) -> str:
    """Describe a path of (tick, event) steps, with times in seconds since the first event."""
    steps = list(steps)
    return "; ".join(f"{(tick - steps[0][0]) * TICK_S:.1f} s {_format_event(event)}" for tick, event in steps)


def _format_event(event: str) -> str:
    action, _, target = event.partition(" ")
    if action == "break":
        return FAULT_TEXTS[target]
    return f"repaired: {FAULT_TEXTS[target]}" if action == "heal" else NODE_EVENT_TEXTS[action].format(target)


def write(records: list[Record], planned: int) -> Path:
    """Write the report and return its path. `planned` is the number of searches in a complete check."""
    findings = [(record, f) for record in records for f in record["findings"]]
    violations = [(record, f) for record in records for f in result_store.list_violations(record)]
    total = sum(record["states"] for record in records)
    ticks = sum(record["engine_ticks"] for record in records)
    lines = [
        f"{len(records)} of {planned} searches completed: {total:,} states, {ticks:,} engine ticks.",
        f"Violations outside the protection gaps: {len(violations) or 'none'}.",
        *(f"- {record['run']}: {FINDING_TEXTS[f['verdict']]}: {format_path(f['path'])}" for record, f in violations),
        "",
        "| search | states | depth in ticks | engine ticks | seconds | protection gaps found |",
        "|---|---|---|---|---|---|",
        *map(_format_search_row, records),
        "",
        "| gap | group | topology | result | shortest path | after |",
        "|---|---|---|---|---|---|",
        *_format_gap_rows(findings),
    ]
    REPORT.parent.mkdir(parents=True, exist_ok=True)
    REPORT.write_text("\n".join(lines) + "\n")
    return REPORT


def _format_search_row(record: Record) -> str:
    gaps = sorted({f["gap"] or "NONE" for f in record["findings"]})
    return (
        f"| {record['run']} | {record['states']:,} | {record['depth']} | {record['engine_ticks']:,} | "
        f"{record['seconds']:.0f} | "
        f"{' '.join(gaps) or '-'} |"
    )


def _format_gap_rows(findings: list[tuple[Record, dict[str, Any]]]) -> list[str]:
    """Return a table row with the shortest path for each protection gap, kind of group and verdict."""
    shortest: dict[tuple[str, str, str], tuple[Record, dict[str, Any]]] = {}
    for record, f in sorted(findings, key=lambda item: (item[1]["faults"] + item[1]["heals"], item[1]["ticks"])):
        kind = record["kind"] + (", timed" if "timed" in record["run"].split() else "")
        if f["gap"]:
            shortest.setdefault((f["gap"], kind, f["verdict"]), (record, f))
    return [
        f"| {gap} | {kind} | {record['topology']} | {FINDING_TEXTS[verdict]} | "
        f"{format_path(f['path'])} | {f['ticks'] * TICK_S:.1f} s |"
        for (gap, kind, verdict), (record, f) in sorted(shortest.items())
    ]
