"""Search for violations in random simulator runs, each of which uses only a few features.

The runs have a fixed order, in which the scenarios alternate. `python -m tests.sim SCENARIO SEED` prints one of them.

Nothing is written without --record, which saves the totals and their summary in build/measurements/COMMIT after every
100 runs, and resumes from there.
"""

from __future__ import annotations

import argparse
import gc
import itertools
import math
import multiprocessing
import os
import signal
import sys
import time
from collections import Counter, deque
from collections.abc import Collection, Generator, Iterable, Iterator
from concurrent.futures import Future, ProcessPoolExecutor
from contextlib import closing

from msgspec import Struct, field, json

from hbcore.model.config import SECOND
from tests.sim.scenarios.registry import SCENARIOS, run_scenario
from tests.support.sim import majority_scenario
from tests.support.sim.swarm import Swarm
from tests.tools.digest import get_results_directory

TOTALS_FILE, SUMMARY_FILE = "simulator.json", "simulator.txt"
RUNS, BATCH_SIZE = 10_000, 100
GC_THRESHOLD = 200_000  # at the default, garbage collection takes a quarter of the time
RUN_CPU_LIMIT_S = 120  # a run that takes longer is in an endless loop
EVENTS = ("powered off by fencing", "quorum forced", "restored with memory", "restarted by the watchdog")


class Outcome(Struct, frozen=True):
    """One run. `gaps` lists the protection gap of each excused overlap; `counts` has the faults and `EVENTS`."""

    scenario: str
    seed: int
    nodes: int
    seconds: float
    violations: list[str]
    gaps: list[str]
    counts: dict[str, int]
    features: dict[str, list[str]]
    cpu_s: float


def run_seed(name: str, seed: int) -> Outcome:
    """Run one seed of a scenario, in a process that `_prepare_worker` has set up."""
    started_s = time.process_time()
    swarm = Swarm(seed)
    signal.setitimer(signal.ITIMER_VIRTUAL, RUN_CPU_LIMIT_S)
    run = run_scenario(SCENARIOS[name].run_seed, seed, swarm)
    signal.setitimer(signal.ITIMER_VIRTUAL, 0)
    world = run.world
    counts = world.checker.counts
    return Outcome(
        name,
        seed,
        nodes=len(world.machines),
        seconds=(world.now - world.started_ns) / SECOND,
        violations=run.violations,
        gaps=[overlap.gap for overlap in world.checker.overlaps],
        counts={key: counts[key] for key in counts if key.startswith(("fault ", "action ", "edit ")) or key in EVENTS},
        features=swarm.features,
        cpu_s=time.process_time() - started_s,
    )


def _prepare_worker() -> None:
    def abort_run(*_: object) -> None:
        raise TimeoutError(f"the run took more than {RUN_CPU_LIMIT_S} CPU seconds")

    gc.set_threshold(GC_THRESHOLD)
    signal.signal(signal.SIGVTALRM, abort_run)


def run_seeds(seeds: Iterable[tuple[str, int]], processes: int) -> Generator[Outcome, None, None]:
    """Yield the outcome of each (scenario, seed), in order. Only a few runs are begun ahead of the consumer."""
    pending = deque[Future[Outcome]]()
    pool = ProcessPoolExecutor(processes, multiprocessing.get_context("fork"), initializer=_prepare_worker)
    try:
        for name, seed in seeds:
            pending.append(pool.submit(run_seed, name, seed))
            if len(pending) > 8 * (processes - 1):
                yield pending.popleft().result()
        yield from (future.result() for future in pending)
    finally:
        pool.shutdown(cancel_futures=True)


class Failure(Struct, frozen=True):
    """A failed run. `found_after_cpu_s` includes all earlier runs of the search."""

    scenario: str
    seed: int
    violations: list[str]
    features: dict[str, list[str]]
    found_after_cpu_s: float


class SearchReport(Struct):
    """The result of one invocation, as `--json` prints it."""

    runs: int = 0
    cpu_s: float = 0
    cpu_s_by_scenario: dict[str, float] = field(default_factory=dict)
    failures: list[Failure] = field(default_factory=list)

    def add(self, outcome: Outcome) -> None:
        name = outcome.scenario
        self.runs += 1
        self.cpu_s += outcome.cpu_s
        self.cpu_s_by_scenario[name] = self.cpu_s_by_scenario.get(name, 0) + outcome.cpu_s
        if outcome.violations:
            self.failures.append(Failure(name, outcome.seed, outcome.violations, outcome.features, self.cpu_s))

    def __str__(self) -> str:
        return f"{self.runs} runs in {self.cpu_s:.0f} CPU seconds, {len(self.failures)} with violations"


class Totals(Struct):
    """The sum of all runs so far. `sizes` (node counts) and `gaps` are counted per scenario."""

    runs: int = 0
    seconds: float = 0
    violations: list[str] = field(default_factory=list)
    sizes: dict[str, dict[str, int]] = field(default_factory=dict)
    gaps: dict[str, dict[str, int]] = field(default_factory=dict)
    counts: dict[str, int] = field(default_factory=dict)

    def add(self, outcome: Outcome) -> None:
        self.runs += 1
        self.seconds += outcome.seconds
        if outcome.violations:
            self.violations.append(f"{outcome.scenario} {outcome.seed}: {'; '.join(outcome.violations)}")
        for table, keys in ((self.sizes, [str(outcome.nodes)]), (self.gaps, outcome.gaps)):
            table[outcome.scenario] = dict(Counter(table.get(outcome.scenario)) + Counter(keys))
        self.counts = dict(Counter(self.counts) + Counter(outcome.counts))

    @classmethod
    def load(cls) -> Totals:
        """Return the totals that were recorded at the current commit."""
        path = get_results_directory() / TOTALS_FILE
        return json.decode(path.read_bytes(), type=cls) if path.exists() else cls()

    def save(self) -> None:
        directory = get_results_directory()
        (directory / TOTALS_FILE).write_bytes(json.encode(self))
        (directory / SUMMARY_FILE).write_text("\n".join(summarize_totals(self)) + "\n")


def _format_counts(counts: dict[str, int]) -> str:
    return ", ".join(f"{key}: {count:,}" for key, count in sorted(counts.items())) or "none"


def summarize_totals(totals: Totals) -> Iterator[str]:
    progress = f"{totals.runs:,}" if totals.runs >= RUNS else f"Incomplete: {totals.runs:,} of {RUNS:,}"
    yield f"{progress} runs and {totals.seconds / 3600:.0f} simulated hours, with {len(totals.violations)} violations."
    yield from (f"- {violation}" for violation in totals.violations)
    yield "\n| scenario | runs | by number of nodes | overlaps inside a protection gap |\n|---|---|---|---|"
    for name in filter(totals.sizes.__contains__, SCENARIOS):
        sizes, gaps = totals.sizes[name], totals.gaps[name]
        yield f"| {name} | {sum(sizes.values()):,} | {_format_counts(sizes)} | {_format_counts(gaps)} |"
    yield "\n| fault or event | count |\n|---|---|"
    yield from (f"| {name} | {count:,} |" for name, count in sorted(totals.counts.items()))


def iter_seeds(names: Collection[str]) -> Iterator[tuple[str, int]]:
    """Yield (scenario, seed) without end. The scenarios are spread evenly, so a short search has the same mix."""
    shares = {name: SCENARIOS[name].share for name in names}
    order = sorted(((index + 0.5) / share, name, index) for name, share in shares.items() for index in range(share))
    for batch in itertools.count():
        for _, name, index in order:
            yield name, batch * shares[name] + index


def _parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.soak.simulator", description=__doc__)
    parser.add_argument(
        "--runs", type=int, help=f"the number of runs (default: {RUNS}, or no limit with --cpu-seconds)"
    )
    parser.add_argument("--cpu-seconds", type=float, default=math.inf, help="stop once the runs have used this much")
    parser.add_argument("--fail-fast", action="store_true", help="stop at the first violation")
    parser.add_argument("--scenario", action="append", choices=SCENARIOS, help="run only this one; can be repeated")
    parser.add_argument("--first", type=int, default=0, help="skip this many runs")
    parser.add_argument("--processes", type=int, default=len(os.sched_getaffinity(0)))
    parser.add_argument("--json", action="store_true", help="print the result as JSON; progress goes to stderr")
    parser.add_argument("--record", action="store_true", help="save the totals in build/measurements, and resume")
    parser.add_argument("--fresh", action="store_true", help="with --record, discard earlier results")
    options = parser.parse_args()
    if options.record and (options.scenario or options.first or options.fail_fast):
        parser.error("--record needs the complete sequence of runs; omit --scenario, --first and --fail-fast")
    if options.runs is None and options.cpu_seconds == math.inf:
        options.runs = RUNS
    return options


def main() -> int:
    options = _parse_options()
    totals = Totals.load() if options.record and not options.fresh else Totals()
    for violation in totals.violations:
        print(violation, file=sys.stderr)
    report = SearchReport()
    seeds = itertools.islice(iter_seeds(options.scenario or SCENARIOS), options.first, None)
    with closing(run_seeds(itertools.islice(seeds, totals.runs, options.runs), options.processes)) as outcomes:
        for outcome in outcomes:
            totals.add(outcome)
            report.add(outcome)
            if outcome.violations:
                command = f"python -m tests.sim {outcome.scenario} {outcome.seed}"
                print(command, *outcome.violations, sep="\n  ", file=sys.stderr)
            if report.cpu_s >= options.cpu_seconds or (options.fail_fast and report.failures):
                break
            if totals.runs % BATCH_SIZE == 0:
                print(report, file=sys.stderr)
                if options.record:
                    totals.save()
    if options.record:
        totals.save()
    print(json.encode(report).decode() if options.json else report)
    missing = [kind for kind in (*majority_scenario.FAULT_WEIGHTS, "switch") if f"fault {kind}" not in totals.counts]
    if missing and totals.runs >= RUNS and not options.scenario:
        print(f"faults that were never injected: {', '.join(missing)}", file=sys.stderr)
        return 1
    return 1 if totals.violations else 0


if __name__ == "__main__":
    raise SystemExit(main())
