"""`hbctl simulate drill`: simulate this cluster's configuration under random faults and summarize the results.

The simulations run in the client, on all CPUs at the lowest priority, so that they do not delay production work. The
same configuration and number of seeds always give the same results, apart from the reported speed.
"""

from __future__ import annotations

import math
import multiprocessing
import os
import signal
import sys
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor, as_completed
from concurrent.futures.process import BrokenProcessPool
from typing import Any

import click
from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.admin.drill import transcript
from hbcore.admin.drill.scenario import DrillSetup, decode_drill_setup
from hbcore.api.errors import ControlError
from hbcore.api.requests.simulation import PrepareDrill
from hbcore.cli.changes import run_query
from hbcore.cli.command import Invocation, command, config_option, option
from hbcore.cli.output import print_json, print_lines
from hbcore.lab.machines.syscalls import die_with_parent
from hbcore.messages import format_exclusivity, format_message
from hbcore.messages.text_width import display_width
from hbcore.model.config import MS, SECOND
from hbcore.sim.cluster.world import START_TIME_NS
from hbcore.sim.invariants.replication import LOST_WRITES, SPLIT_BRAINS
from hbcore.sim.majority_scenario import MajorityRunResult, draw_majority_plan, run_majority_plan
from hbcore.sim.run import TwoNodeRunResult, run_plan
from hbcore.sim.scenario import RunPlan, draw_plan
from hbcore.sim.shrink import MAX_SHRINK_RUNS, shrink_plan

NICE = 19
MAX_SEEDS = 1_000_000
MAX_FAILURES_SHOWN = 3
MAX_TRANSCRIPT_LINES = 40
_EXIT_INTERRUPTED = 130  # 128 + SIGINT, as in shells

RunResult = TwoNodeRunResult | MajorityRunResult


class FailedRun(Struct, frozen=True):
    """A run that violated an invariant, with the plan that reproduces it."""

    plan: RunPlan
    result: RunResult


class DrillTotals(Struct):
    """The accumulated results of all runs.

    Attributes:
        runs: The number of completed runs.
        simulated_ns: The total simulated time.
        heal_ns: The time within a run at which all faults are repaired.
        counts: The sum of the runs' counters, such as faults by kind and takeovers.
        outages_ms: The durations of unplanned outages, by group.
        open_outages: How many of these outages lasted until the faults were repaired, by group.
        overlaps_ms: The durations for which a group had two owners, by the code of the protection gap.
        failed_runs: The runs that violated an invariant, ordered by seed.
        settle_limit_ns: The longest time that any run was allowed for reaching a steady state.
    """

    runs: int = 0
    simulated_ns: int = 0
    heal_ns: int = 0
    counts: Counter[str] = field(default_factory=Counter)
    outages_ms: dict[str, list[float]] = field(default_factory=dict)
    open_outages: Counter[str] = field(default_factory=Counter)
    overlaps_ms: dict[str, list[float]] = field(default_factory=dict)
    failed_runs: list[RunResult] = field(default_factory=list)
    settle_limit_ns: int = 0

    def add(self, result: RunResult) -> None:
        self.runs += 1
        self.simulated_ns += result.duration_ns
        self.heal_ns = result.repair_ns
        self.counts += result.counts
        self.settle_limit_ns = max(self.settle_limit_ns, result.settle_ns)
        for outage in result.outages:
            if outage.unplanned:
                self.outages_ms.setdefault(outage.group, []).append(outage.duration_ns / MS)
                self.open_outages[outage.group] += outage.unresolved
        for overlap in result.overlaps:
            if overlap.gap:
                until_ns = overlap.until_ns or START_TIME_NS + result.duration_ns
                self.overlaps_ms.setdefault(overlap.gap, []).append((until_ns - overlap.from_ns) / MS)
        if result.violations:
            self.failed_runs.append(result)
            self.failed_runs.sort(key=lambda failed: failed.seed)


@command
@option("--seeds", metavar="N", type=click.IntRange(1, MAX_SEEDS), default=200, help="help-seeds")
@config_option
def drill(invocation: Invocation, seeds: int) -> int:
    """Run the simulations, print the report and return the exit code.

    Ctrl-C stops the simulations or the shrinking of failed runs, and the results so far are still printed.

    Returns:
        1 if a run violated an invariant, otherwise 130 if interrupted, otherwise 0.

    Raises:
        ControlError: The configuration is invalid, or a worker process died.
    """
    setup = decode_drill_setup(run_query(invocation, PrepareDrill()))
    os.nice(NICE)  # this may be a production node; the workers inherit the priority
    started = time.monotonic()
    elapsed_s = 0.0
    totals = DrillTotals()
    examples: list[FailedRun] = []
    exit_code = 0
    try:
        _print_status_line(_format_progress(totals, seeds, elapsed_s))
        for result in _run_seeds(setup, seeds):
            totals.add(result)
            elapsed_s = time.monotonic() - started
            _print_status_line(_format_progress(totals, seeds, elapsed_s))
        for result in totals.failed_runs[:MAX_FAILURES_SHOWN]:
            examples.append(_shrink_run(FailedRun(_draw_plan(result.seed, setup), result)))
    except KeyboardInterrupt:
        exit_code = _EXIT_INTERRUPTED
    _print_status_line("")
    for result in totals.failed_runs[len(examples) : MAX_FAILURES_SHOWN]:
        examples.append(FailedRun(_draw_plan(result.seed, setup), result))
    speed = _compute_speed(totals, elapsed_s)
    if invocation.json:
        print_json({"requested_runs": seeds, **_to_json(setup, totals, examples, speed)})
    elif totals.runs:
        print_lines(list(_format_report(setup, totals, examples, speed)))
    return 1 if totals.failed_runs else exit_code


def _run_seeds(setup: DrillSetup, seeds: int) -> Iterator[RunResult]:
    """Yield the result of each seed in order of completion. Raise ControlError if a worker process dies."""
    context = multiprocessing.get_context("fork")
    with ProcessPoolExecutor(len(os.sched_getaffinity(0)), context, _init_worker) as pool:
        try:
            for future in as_completed([pool.submit(_run_seed, seed, setup) for seed in range(seeds)]):
                yield future.result()
        except BrokenProcessPool:
            raise ControlError("drill-worker-killed") from None
        finally:  # abort the remaining runs; the pool then shuts down, and `with` waits for it
            for child in multiprocessing.active_children():
                child.terminate()


def _init_worker() -> None:
    """Make a worker leave Ctrl-C to its parent, and exit when the parent dies."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    die_with_parent()


def _draw_plan(seed: int, setup: DrillSetup) -> RunPlan:
    if setup.config.uses_majority:
        plan = draw_majority_plan(seed, setup.config)
    else:
        plan = draw_plan(seed, setup.config, setup.guard_capable)
    return replace(plan, drbd_protected=setup.drbd_protected)


def _run_seed(seed: int, setup: DrillSetup) -> RunResult:
    plan = _draw_plan(seed, setup)
    return run_majority_plan(plan) if plan.config.uses_majority else run_plan(plan, measure_outages=True)


def _shrink_run(run: FailedRun) -> FailedRun:
    """Reduce a failed run to the fewest faults that still make it violate an invariant, or return it unchanged."""
    plan = shrink_plan(
        run.plan,
        on_progress=lambda tried: _print_status_line(
            format_message("drill-minimizing", seed=run.plan.seed, tried=tried, max=MAX_SHRINK_RUNS)
        ),
    )
    if plan == run.plan:
        return run
    return FailedRun(plan, run_majority_plan(plan) if plan.config.uses_majority else run_plan(plan))


def _format_progress(totals: DrillTotals, seeds: int, elapsed_s: float) -> str:
    remaining = f"{elapsed_s / totals.runs * (seeds - totals.runs):.0f}" if totals.runs else "?"
    return format_message(
        "drill-progress",
        done=totals.runs,
        total=seeds,
        speed=f"{_compute_speed(totals, elapsed_s):.0f}",
        left=remaining,
    )


def _compute_speed(totals: DrillTotals, elapsed_s: float) -> float:
    """Return the simulated seconds per second of real time."""
    return totals.simulated_ns / SECOND / max(0.001, elapsed_s)


def _print_status_line(text: str) -> None:
    """Overwrite the progress line on stderr if that is a terminal. An empty text clears it."""
    if sys.stderr.isatty():
        print(f"\r{text}\x1b[K", end="", file=sys.stderr, flush=True)


# -- Output ------------------------------------------------------------------------------------------------------------


def _format_report(
    setup: DrillSetup, totals: DrillTotals, examples: Sequence[FailedRun], speed: float
) -> Iterator[str]:
    config = setup.config
    timing = config.timing
    groups = ", ".join(f"{g.display_name} ({format_exclusivity(g.exclusive)})" for g in config.groups)
    yield format_message(
        "drill-cluster",
        cluster=config.cluster,
        nodes=", ".join(config.nodes),
        groups=groups,
        keepalive=_format_ms(timing.keepalive_ns / MS),
        deadtime=_format_ms(timing.deadtime_ns / MS),
    )
    for code, args in setup.assumptions:
        yield format_message(code, **dict(args))
    faults = {name.removeprefix("fault "): n for name, n in totals.counts.items() if name.startswith("fault ")}
    yield format_message(
        "drill-summary",
        runs=totals.runs,
        simulated=_format_long_duration(totals.simulated_ns // SECOND),
        speed=f"{speed:.0f}",
        faults=sum(faults.values()),
    )
    for name, n in sorted(faults.items(), key=lambda item: (-item[1], item[0])):
        yield f"  {n:6} x  {format_message(f'kind-{name}')}"
    yield ""
    if not totals.counts["takeovers"]:
        yield format_message("drill-inconclusive")
    if not totals.failed_runs:
        yield format_message("drill-passed", bound=_format_ms(totals.settle_limit_ns / MS))
    else:
        yield format_message("drill-failed", count=len(totals.failed_runs), runs=totals.runs)
    yield from _format_recoveries(setup, totals)
    for gap, durations_ms in sorted(totals.overlaps_ms.items()):
        yield format_message(
            "drill-gap",
            gap=gap,
            count=len(durations_ms),
            longest=_format_ms(max(durations_ms)),
            text=format_message(f"drill-{gap}"),
        )
    lost = totals.counts[LOST_WRITES]
    split = totals.counts[SPLIT_BRAINS]
    if lost or split:
        yield format_message("drill-stale-data", lost=lost, split=split)
    elif not totals.overlaps_ms:
        yield format_message("drill-no-gaps")
    for example in examples:
        yield from _format_failed_run(example.result, config.display_names)


def _format_recoveries(setup: DrillSetup, totals: DrillTotals) -> Iterator[str]:
    for group in setup.config.groups:
        durations_ms = sorted(totals.outages_ms.get(group.name, ()))
        if not durations_ms:
            yield format_message("drill-no-recovery", group=group.display_name)
            continue
        yield format_message(
            "drill-recovery",
            group=group.display_name,
            count=len(durations_ms),
            median=_format_ms(_percentile(durations_ms, 0.5)),
            p99=_format_ms(_percentile(durations_ms, 0.99)),
            longest=_format_ms(durations_ms[-1]),
        )
        if totals.open_outages[group.name]:
            yield format_message(
                "drill-unrecovered",
                group=group.display_name,
                count=totals.open_outages[group.name],
                after=_format_ms(totals.heal_ns / MS),
            )
        yield from _format_histogram(durations_ms)


BUCKET_EDGES_MS = (250, 500, 750, 1000, 2000, 5000, 15_000, 60_000)


def _format_histogram(durations_ms: Sequence[float]) -> Iterator[str]:
    """Yield a line with a bar for each bucket that is not empty."""
    low = 0
    for high in (*BUCKET_EDGES_MS, math.inf):
        n = sum(1 for ms in durations_ms if low <= ms < high)
        if n:
            code = "drill-from-to" if high != math.inf else "drill-over"
            label = format_message(code, low=_format_ms(low), high=_format_ms(high) if high != math.inf else "")
            yield (
                f"  {' ' * (20 - display_width(label))}{label}  {n:5} x  "
                f"{'█' * max(1, round(40 * n / len(durations_ms)))}"
            )
        low = int(high) if high != math.inf else low


def _format_failed_run(result: RunResult, display_names: Mapping[str, str]) -> Iterator[str]:
    """Yield a failed run's transcript up to its first violation: all faults, and the latest events."""
    yield ""
    yield format_message(
        "drill-seed", seed=result.seed, count=sum(n for name, n in result.counts.items() if name.startswith("fault "))
    )
    events = [
        event for event in result.log if event.at_ns <= result.violations[0].at_ns and event.code != "rules-changed"
    ]
    recent = events[-MAX_TRANSCRIPT_LINES:]
    yield from transcript.format_entries(
        [event for event in events[:-MAX_TRANSCRIPT_LINES] if event.code.startswith("fault-")] + recent, display_names
    )


def _percentile(values: Sequence[float], fraction: float) -> float:
    """Return the nearest-rank percentile of `values`, which must be sorted."""
    return values[max(0, math.ceil(fraction * len(values)) - 1)]


def _format_ms(ms: float) -> str:
    return f"{ms:.0f} ms" if ms < 1000 else f"{ms / 1000:.1f} s".replace(".0 s", " s")


def _format_long_duration(seconds: int) -> str:
    return f"{seconds / 60:.0f} min" if seconds < 3600 else f"{seconds / 3600:.1f} h"


def _to_json(setup: DrillSetup, totals: DrillTotals, examples: Sequence[FailedRun], speed: float) -> dict[str, Any]:
    return {
        "cluster": setup.config.cluster,
        "assumptions": [{"code": code, "text": format_message(code, **dict(args))} for code, args in setup.assumptions],
        "runs": totals.runs,
        "simulated_s": totals.simulated_ns // SECOND,
        "speed": round(speed),
        "counts": dict(sorted(totals.counts.items())),
        "bound_ms": totals.settle_limit_ns / MS,
        "recoveries_ms": {
            name: {
                "count": len(ms),
                "median": _percentile(ms, 0.5),
                "p99": _percentile(ms, 0.99),
                "max": ms[-1],
                "open": totals.open_outages[name],
            }
            for name, ms in ((name, sorted(outages)) for name, outages in sorted(totals.outages_ms.items()))
        },
        "protection_gaps": {
            gap: {"count": len(ms), "longest_ms": max(ms)} for gap, ms in sorted(totals.overlaps_ms.items())
        },
        "violations": [
            {"seed": result.seed, "invariant": violation.invariant, "group": violation.group, "text": violation.text}
            for result in totals.failed_runs
            for violation in result.violations[:1]
        ],
        "shortest": [
            {"seed": example.plan.seed, "faults": list(transcript.format_faults(example.plan))} for example in examples
        ],
    }
