"""Generate docs/internals/model.md from the stored search results and the template tests/sim/model/model.md."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from tests.sim.model import result_store
from tests.sim.model.result_store import Record
from tests.support.paths import ROOT
from tests.tools.digest import RAW_RESULTS

PAGE = ROOT / "docs/internals/model.md"
TICK_S = 0.1
FAULT_TEXTS = {
    "wire A>B": "the wire loses A's heartbeats",
    "wire B>A": "the wire loses B's heartbeats",
    "beats A>B": "the switch loses A's heartbeats (multicast)",
    "beats B>A": "the switch loses B's heartbeats (multicast)",
    "card A": "A's service card is dead",
    "card B": "B's service card is dead",
    "A sends": "A's card sends nothing",
    "B sends": "B's card sends nothing",
    "A receives": "A's card receives nothing",
    "B receives": "B's card receives nothing",
    "management A": "A's management card is dead",
    "management B": "B's management card is dead",
    "management switch": "the management switch is dead",
    "switch": "the service switch is dead",
    "pair": "the service switch passes nothing between A and B",
    "ping": "the ping node is off",
    "gateway": "the gateway is off",
}
NODE_EVENT_TEXTS = {
    "off": "{} loses its power",
    "boot": "{} boots",
    "freeze": "all of ours on {} is stopped",
    "thaw": "all of ours on {} goes on",
    "thaw-late": "all of ours on {} goes on, the daemon before pulse",
}
FINDING_TEXTS = {
    "two-visible": "two owners, clients reach both",
    "two-apart": "two owners, clients reach one at most",
    "two-for-ever": "two owners that hear each other and stay",
    "outage": "nobody serves after one fault",
    "unserved": "nobody serves though all is healed",
    "idle": "nobody serves though one could",
    "blocked": "one waits for the operator",
    "restless": "no rest",
}


def format_path(steps: Iterable[Sequence[Any]]) -> str:
    """Describe a path of (tick, event) steps, with times in seconds since the first event."""
    steps = list(steps)
    return "; ".join(f"{(tick - steps[0][0]) * TICK_S:.1f} s {_format_event(event)}" for tick, event in steps)


def _format_event(event: str) -> str:
    action, _, target = event.partition(" ")
    if action == "break":
        return FAULT_TEXTS[target]
    return f"over: {FAULT_TEXTS[target]}" if action == "heal" else NODE_EVENT_TEXTS[action].format(target)


def write(records: list[Record], planned: int) -> Path:
    """Write the report and return its path. With fewer than `planned` searches, the tracked page is left as it is."""
    findings = [(record, f) for record in records for f in record["findings"]]
    violations = [(record, f) for record in records for f in result_store.list_violations(record)]
    total = sum(record["states"] for record in records)
    ticks = sum(record["engine_ticks"] for record in records)
    text = (ROOT / "tests/sim/model/model.md").read_text()
    text = text.replace("@DATE@", max((record["date"] for record in records), default="-"))
    text = text.replace("@COMMITS@", ", ".join(sorted({record["commit"] for record in records})))
    summary = f"{len(records)} of {planned} searches: {total:,} states of the pair, {ticks:,} ticks of the"
    text = text.replace("@SUM@", f"{summary}\nengine; outside the holes: {len(violations) or 'nothing'}.")
    text = text.replace("@SEARCHES@", "\n".join(_format_search_row(record) for record in records))
    text = text.replace("@HOLES@", "\n".join(_format_gap_rows(findings)))
    violation_lines = [
        f"- {record['run']}: {FINDING_TEXTS[f['what']]}: {format_path(f['path'])}" for record, f in violations
    ]
    text = text.replace("@BAD@", "\n".join(violation_lines) or "- nothing")
    page = PAGE if len(records) == planned else RAW_RESULTS / PAGE.name
    page.parent.mkdir(parents=True, exist_ok=True)
    page.write_text(text.rstrip() + "\n")
    return page


def _format_search_row(record: Record) -> str:
    gaps = sorted({f["hole"] or "NONE" for f in record["findings"]})
    return (
        f"| {record['run']} | {record['states']:,} | {record['depth']} | {record['engine_ticks']:,} | "
        f"{record['seconds']:.0f} | "
        f"{' '.join(gaps) or '-'} |"
    )


def _format_gap_rows(findings: list[tuple[Record, dict[str, Any]]]) -> list[str]:
    """Return a table row with the shortest path for each protection gap, kind of group and verdict."""
    shortest: dict[tuple[str, str, str], tuple[Record, dict[str, Any]]] = {}
    for record, f in sorted(findings, key=lambda item: (item[1]["faults"] + item[1]["heals"], item[1]["ticks"])):
        if f["hole"]:
            shortest.setdefault((f["hole"], record["kind"], f["what"]), (record, f))
    return [
        f"| {gap} | {kind} | {record['topology']} | {FINDING_TEXTS[verdict]} | "
        f"{format_path(f['path'])} | {f['ticks'] * TICK_S:.1f} s |"
        for (gap, kind, verdict), (record, f) in sorted(shortest.items())
    ]
