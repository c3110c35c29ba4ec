"""Store the results of `make soak` in build/measurements/soak.jsonl and summarize them in
docs/internals/measurements.md.

The summary has one section per kind of run. A section without results for the current source is left as it is.
"""

from __future__ import annotations

import json
import math
import os
import platform
import re
import statistics
import time
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any

from msgspec import Struct

from tests.support.paths import ROOT
from tests.tools.digest import RAW_RESULTS, commit, digest

LINES = RAW_RESULTS / "soak.jsonl"
TABLE = ROOT / "docs/internals/measurements.md"
SIMULATED = ("model", "engine", "sim")
REAL = ("model", "engine", "pulse", "daemon", "host", "ipc", "links", "agents", "lab", "api", "alerts", "history")
Line = dict[str, Any]


class Row(Struct, frozen=True):
    """A figure: `field` of the lines of a kind, in ms. `limit`: promised for the `share` of them that must keep it."""

    kind: str
    field: str
    what: str
    limit: float | None = None
    share: str = "max"  # "max" or "p99"


ROWS = (
    Row("failover", "off", "power off: outage of the address", 1000),
    Row("failover", "off_page", "power off: outage of the page", 1000),
    Row("failover", "back", "failback: outage of the address", 300),
    Row("failover", "back_page", "failback: outage of the page"),
    Row("move", "outage", "planned move: outage of the address", 100, "p99"),
    Row("move", "page", "planned move: outage of the page"),
    Row("move", "stop", "... of it the service's own stop"),
    Row("move", "start", "... of it the service's own start"),
    Row("kill", "gone", "demo killed with -9: all as before after", 2000),
    Row("freeze", "silent", "all of ours frozen: its last frame for the address", 400),
    Row("freeze", "answered", "... the other node answers after", 1000),
    Row("freeze", "back", "... failback after the thaw: outage of the address", 300),
    Row("flush", "away", "nft flush ruleset: the guard is whole again after", 100),
    Row("flush", "gap", "... longest gap of the address"),
    Row("flush", "silent", "... frozen one second later: its last frame", 400),
    Row("load-cpu", "gap", "four busy processes a processor: longest gap of the address in 5 min"),
    Row("load-disk", "gap", "four writers that fsync: longest gap of the address in 5 min"),
)
TITLES = {
    "failover": "fresh clusters whose keys were rotated under traffic (no beat lost), then power off, takeover, "
    "power on, failback; never two owners",
    "move": "planned moves by takeover, standby, online, group move and group clear; never two owners",
    "sim": "slices of a hundred simulated runs, none of which broke outside the printed holes",
    "freeze": "freezes of everything of ours on the owner, then a thaw; judged by the frames on the switch, never two",
    "flush": "nft flush ruleset on a running owner, and a freeze one second later",
    "load-cpu": "slices of 5 minutes with four busy processes a processor: no lapse, nobody called lost, one owner",
    "load-disk": "slices of 5 minutes with four writers that fsync: no lapse, nobody called lost, one owner",
    "kill": "kill -9 of the demo at a random moment of its first 6 s: links, mounts and processes as before",
}


@cache
def code(kind: str) -> str:
    """Digest of the source that a result of this kind is about: one of another source counts for nothing."""
    return digest(f"hbcore/{room}/**/*.py" for room in (SIMULATED if kind == "sim" else REAL))


def lines(kind: str) -> list[Line]:
    """The results of the source as it is."""
    if not LINES.exists():
        return []
    found = map(json.loads, LINES.read_text().splitlines())
    return [line for line in found if line["kind"] == kind and line.get("code") == code(kind)]


def add(kind: str, line: Line) -> None:
    """Durable when it returns."""
    LINES.parent.mkdir(parents=True, exist_ok=True)
    at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    about = {
        "kind": kind,
        "at": at,
        "commit": commit(),
        "code": code(kind),
        "root": os.geteuid() == 0,
        "load": round(os.getloadavg()[0], 1),
    }
    with LINES.open("a") as file:
        file.write(json.dumps({**about, **line}) + "\n")
        file.flush()
        os.fsync(file.fileno())


def forget(*, all_of_it: bool) -> None:
    """What was measured of another source, or everything."""
    if not LINES.exists():
        return
    told = LINES.read_text().splitlines()
    kept = [] if all_of_it else [line for line in told if (one := json.loads(line)).get("code") == code(one["kind"])]
    if kept != told:
        LINES.write_text("".join(line + "\n" for line in kept))


def short(line: Line) -> str:
    return " ".join(f"{key}={value}" for key, value in line.items() if key != "counts")


def quantile(values: Sequence[float], share: float) -> float:
    """By nearest rank: a value that was measured. Raises ValueError where there is none."""
    if not values:
        raise ValueError("no values")
    return sorted(values)[max(0, math.ceil(share * len(values)) - 1)]


def kept(row: Row, values: Sequence[float]) -> bool:
    """Whether the promise was kept; what is not promised always is."""
    judged = quantile(values, 0.99) if row.share == "p99" else max(values)
    return row.limit is None or judged <= row.limit


def machine() -> str:
    told = Path("/proc/cpuinfo").read_text().splitlines()
    cpu = next((line.split(":")[1].strip() for line in told if "model name" in line), "")
    memory = int(Path("/proc/meminfo").read_text().split()[1]) / 1024**2
    return (
        f"{os.cpu_count()} cores of {cpu or platform.machine()}, {memory:.0f} GiB, Linux {platform.release()}, "
        f"Python {platform.python_version()}"
    )


def read_sections(page: Path) -> dict[str, str]:
    """Return the text under each "## " heading of a summary, by heading."""
    _, *parts = re.split(r"^## (.*)\n", page.read_text() if page.exists() else "", flags=re.MULTILINE)
    return {heading: text.strip() for heading, text in zip(parts[::2], parts[1::2], strict=True)}


def write_sections(page: Path, head: str, sections: Mapping[str, str]) -> None:
    """Write a summary with this introduction, replacing the given sections and keeping all others."""
    merged = {**read_sections(page), **sections}
    page.write_text("\n\n".join([head.strip(), *(f"## {name}\n\n{text}" for name, text in merged.items())]) + "\n")


def tell(promised: Mapping[str, int], more: Sequence[str] = (), *, kept_more: bool = True) -> bool:
    """Update the summary, adding `more` to the simulator's section.

    Return whether the current source met every limit in at least the `promised` number of runs of each kind.
    """
    every = {kind: lines(kind) for kind in promised}
    good = all(sum(line["ok"] for line in every[kind]) == len(every[kind]) >= promised[kind] for kind in promised)
    sections = {}
    for kind, found in every.items():
        if not found:
            continue
        figures = []
        for row in ROWS:
            if row.kind == kind and (values := [line[row.field] for line in found if line["ok"]]):
                good &= kept(row, values)
                figures.append(figure(row, values))
        body = more if kind == "sim" else [COLUMNS, *figures]
        sections[kind] = "\n".join([*conditions(kind, found), "", *body]).strip()
    write_sections(TABLE, HEAD, sections)
    return good and kept_more


def extent(values: Sequence[Any]) -> str:
    """Format the range from the least to the greatest value."""
    return " to ".join(str(value) for value in dict.fromkeys((min(values), max(values))))


def figure(row: Row, values: Sequence[float]) -> str:
    cells = [row.what, str(len(values))]
    cells += [f"{v:.0f}" for v in (statistics.median(values), quantile(values, 0.99), max(values))]
    cells += [f"{row.share} ≤ {row.limit:.0f}", "yes" if kept(row, values) else "NO"] if row.limit else ["-", "-"]
    return f"| {' | '.join(cells)} |"


def conditions(kind: str, found: Sequence[Line]) -> Iterator[str]:
    """List how many runs passed, the errors of the others, and when and where they ran."""
    yield f"- {sum(line['ok'] for line in found)} of {len(found)}: {TITLES[kind]}."
    yield from (f"  - {line['at']}: {line['error']}" for line in found if not line["ok"])
    commits = ", ".join(dict.fromkeys(line["commit"] for line in found))
    yield f"- date: {extent([line['at'][:10] for line in found])}; commits: {commits}"
    yield f"- machine: {machine()}; load average: {extent([line['load'] for line in found])}"


HEAD = """# Measurements

Generated by `make soak`; do not edit. The raw results are in `build/measurements/soak.jsonl`, which is not tracked.
Each section names the commits that it measured and stays until it is measured again (`make soak ARGS="--only KIND"`).
See also the [benchmarks](measurements/bench.md) and the [last run of all tests](measurements/test-all.md).

Except in the simulator, two lab nodes on one machine run real daemons and a real web server with the tutorial's
configuration (keepalive 100 ms, deadtime 500 ms). An outage is the longest gap between answers to a client that sends a
UDP request to the address every 2 ms and fetches the page every 15 ms. All times are in ms.
"""
COLUMNS = "| what | runs | median | p99 | max | promised | kept |\n|---|---|---|---|---|---|---|"
