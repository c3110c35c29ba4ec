"""Run many seeded simulations on all CPUs, for the simulator tests and the soak test.

Apart from its timings, a batch's result depends only on its seeds. A cluster that never starts anything violates no
safety rule, so a batch is meaningful only if it also reaches `MIN_COUNTS`.
"""

from __future__ import annotations

import multiprocessing
import os
import time
from collections import Counter
from collections.abc import Iterable

from msgspec import Struct, field

from hbcore.model.config import SECOND
from tests.support.sim.run import run_plan
from tests.support.sim.scenario import RUN_DURATION_NS, draw_plan

RUN_S = RUN_DURATION_NS // SECOND
# The minimum number of occurrences per 1000 runs. Typical counts are far higher.
MIN_COUNTS = {
    "starts": 2000,
    "takeovers": 200,
    "claims": 200,
    "claims withdrawn": 20,
    "handovers": 100,
    "lease expiries": 80,
    "lease expiries enforced by the kernel": 10,
    "gates reopened after an expiry": 10,
    "ownership conflicts resolved": 10,
    "peer losses": 400,
    "rejoins": 1000,
    "isolations": 20,
    "crashes at critical points": 30,
    "guard removals": 50,
    "groups found running": 60,
    "groups yielded to the peer": 20,
    "groups abandoned after a daemon failure": 1,
    "replays": 2000,
    "renewals refused": 20,
    "stalls": 60,
    "starts failed": 4,
    "stops failed": 4,
    "services failed": 10,
    "ownership passed on": 10,
    "row O1": 300,
    "row O3": 10,
    "row O4": 200,
    "row O5": 3,
    "row O6": 50,
    "row O7": 20,
    "row O8": 6,
    "row S0": 20,
    "row S1": 300,
    "row S3": 60,
    "row S4": 50,
    "row S5": 200,
    "row S6": 60,
    "row S7": 30,
    "row S8": 3,
    "row S9": 5,
    "row F1": 2,
    "ownership by release": 100,
    "ownership by bye": 2,
    "ownership by found": 20,
    "ownership by stored": 3,
}


class Batch(Struct):
    """The combined results of several runs.

    Attributes:
        counts: How often each kind of occurrence was seen.
        violations: (seed, invariant, description) for the first violation of each failed run.
        cpu_s: The CPU time of all workers together.
        wall_s: The elapsed time.
    """

    runs: int = 0
    counts: Counter[str] = field(default_factory=Counter)
    violations: list[tuple[int, str, str]] = field(default_factory=list)
    cpu_s: float = 0.0
    wall_s: float = 0.0

    @property
    def hours(self) -> float:
        return self.runs * RUN_S / 3600

    @property
    def speed(self) -> float:
        """Simulated seconds per elapsed second, for all workers together."""
        return self.runs * RUN_S / max(self.wall_s, 0.001)

    @property
    def speed_per_cpu(self) -> float:
        return self.runs * RUN_S / max(self.cpu_s, 0.001)

    def below_minimum(self) -> dict[str, tuple[int, int]]:
        """Return (actual count, minimum) by name for everything that occurred too rarely."""
        minimums = {name: minimum * self.runs // 1000 for name, minimum in MIN_COUNTS.items()}
        return {name: (self.counts[name], minimum) for name, minimum in minimums.items() if self.counts[name] < minimum}


def run_batch(seeds: Iterable[int], processes: int = os.cpu_count() or 1) -> Batch:
    started = time.monotonic()
    batch = Batch()
    with multiprocessing.get_context("fork").Pool(processes) as pool:
        for counts, violations, cpu_s in pool.imap_unordered(_run_seed, seeds):
            batch.runs += 1
            batch.counts += counts
            batch.violations += violations
            batch.cpu_s += cpu_s
        pool.close()  # let the workers exit on their own, because terminating them prints noise
        pool.join()
    batch.wall_s = time.monotonic() - started
    return batch


def _run_seed(seed: int) -> tuple[Counter[str], list[tuple[int, str, str]], float]:
    started = time.process_time()
    result = run_plan(draw_plan(seed))
    violations = [(seed, b.invariant, b.text) for b in result.violations[:1]]
    return result.counts, violations, time.process_time() - started
