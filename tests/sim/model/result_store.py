"""Store the latest result of each search as one line of build/measurements/model.jsonl.

The file is replaced atomically.
"""

from __future__ import annotations

import fcntl
import json
from datetime import date
from pathlib import Path
from typing import Any

import msgspec

from tests.sim.model.runs import SearchSpec, list_excused_gaps
from tests.sim.model.search import SearchResult
from tests.tools.digest import RAW_RESULTS

RESULTS_FILE = RAW_RESULTS / "model.jsonl"
Record = dict[str, Any]


def load_records() -> list[Record]:
    return [json.loads(line) for line in RESULTS_FILE.read_text().splitlines()] if RESULTS_FILE.exists() else []


def has_record(name: str, digest: str) -> bool:
    return any(record["run"] == name and record["code"] == digest for record in load_records())


def save_record(run: SearchSpec, result: SearchResult, digest: str, commit: str) -> None:
    record = {"run": run.name, "code": digest, "commit": commit, "date": date.today().isoformat()}
    record |= msgspec.to_builtins(result)
    RESULTS_FILE.parent.mkdir(parents=True, exist_ok=True)
    with Path(__file__).open() as lock_file:
        fcntl.flock(lock_file, fcntl.LOCK_EX)  # two processes may finish at the same time
        others = [old for old in load_records() if old["run"] != run.name]
        text = "".join(json.dumps(entry, separators=(",", ":")) + "\n" for entry in [*others, record])
        temporary = RESULTS_FILE.with_suffix(".new")
        temporary.write_text(text)
        temporary.replace(RESULTS_FILE)


def list_violations(record: Record) -> list[dict[str, Any]]:
    """Return the findings that no protection gap excuses."""
    options = record["run"].split()
    gaps = list_excused_gaps(
        record["kind"], record["faults"], has_ping_node="no-ping" not in options, is_timed="timed" in options
    )
    return [f for f in record["findings"] if f["gap"] not in gaps]


def format_result(result: SearchResult) -> str:
    return (
        f"{result.states} states, depth {result.depth}, {result.node_states} node states, "
        f"{result.engine_ticks} engine ticks, {result.seconds:.0f} s"
    )
