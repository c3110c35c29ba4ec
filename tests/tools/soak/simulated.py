"""Run the soak test's 10,000 two-node simulations, with one record per batch of 100.

The number of stored records determines the next seeds, so an interrupted soak test resumes without repeating a seed.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from tests.support.sim.batch import MIN_COUNTS, Batch, run_batch
from tests.tools.soak.result_store import Record, load_records

BATCH_SIZE = 100
MIN_SPEEDUP = 200  # relative to real time, using all cores


def run_simulations(count: int) -> Iterator[Record]:
    """Run the next `count` batches and yield a record for each."""
    first_seed = len(load_records("sim")) * BATCH_SIZE
    for number in range(count):
        start_seed = first_seed + number * BATCH_SIZE
        batch = run_batch(range(start_seed, start_seed + BATCH_SIZE))
        yield {
            "ok": not batch.violations,
            "seeds": f"{start_seed}-{start_seed + BATCH_SIZE - 1}",
            "hours": round(batch.hours, 3),
            "speed": round(batch.speed),
            "cpu_s": round(batch.cpu_s, 1),
            "wall_s": round(batch.wall_s, 1),
            "counts": dict(sorted(batch.counts.items())),
            **(
                {
                    "error": "; ".join(
                        f"seed {seed}: {invariant} {text}" for seed, invariant, text in batch.violations
                    )[:300]
                }
                if batch.violations
                else {}
            ),
        }


def merge_batches(records: Sequence[Record]) -> Batch:
    """Sum the records into one batch. A failed record becomes one violation, whose text names the seeds."""
    batch = Batch(runs=len(records) * BATCH_SIZE)
    for record in records:
        batch.counts += Counter(record["counts"])
        batch.cpu_s += record["cpu_s"]
        batch.wall_s += record["wall_s"]
        batch.violations += [] if record["ok"] else [(0, "", record["error"])]
    return batch


def meets_targets(batch: Batch) -> bool:
    """True if there was no violation, all minimum event counts were reached, and the speed target was met."""
    return not batch.violations and not batch.below_minimum() and batch.speed >= MIN_SPEEDUP


def render_summary(batch: Batch) -> Iterator[str]:
    """Yield the lines of the simulator's section in the summary."""
    if not batch.runs:
        return
    faults = sum(n for name, n in batch.counts.items() if name.startswith("fault "))
    yield f"{batch.runs:,} runs of 120 simulated seconds with the production engine (seeds 0 to {batch.runs - 1:,}):"
    yield f"{batch.hours:,.0f} simulated hours with {faults:,} faults."
    yield f"Speed: {batch.speed:.0f} x real time (target: {MIN_SPEEDUP} x), or {batch.speed_per_cpu:.0f} x per core."
    yield f"Batches with a violation outside the protection gaps: {len(batch.violations)}."
    yield ""
    gaps = {name.removeprefix("gap "): n for name, n in batch.counts.items() if name.startswith("gap ")}
    yield (
        "Two owners inside a protection gap: "
        + (", ".join(f"{gap} {n} x" for gap, n in sorted(gaps.items())) or "none")
        + "."
    )
    yield ""
    yield "| event | count | required minimum |"
    yield "|---|---|---|"
    for name, floor in MIN_COUNTS.items():
        yield f"| {name} | {batch.counts[name]:,} | {floor * batch.runs // 1000:,} |"
    if below_floor := batch.below_minimum():
        yield ""
        yield "Below the minimum: " + ", ".join(below_floor)
    yield ""
