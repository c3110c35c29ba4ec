"""Run a range of seeds of `edit_scenario` in one process, and print the violations and the coverage.

python -m tests.tools.soak.edits [--runs N] [--first SEED]
"""

from __future__ import annotations

import argparse
import gc
import time
from collections import Counter

from tests.sim.scenarios import edit_scenario
from tests.tools.soak.simulator import GC_THRESHOLD


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.soak.edits", description=__doc__)
    parser.add_argument("--runs", type=int, default=1000)
    parser.add_argument("--first", type=int, default=0)
    options = parser.parse_args()
    gc.set_threshold(GC_THRESHOLD)
    counts = Counter[str]()
    failed = 0
    started_s = time.process_time()
    for seed in range(options.first, options.first + options.runs):
        result = edit_scenario.run_seed(seed)
        counts += result.counts
        for violation in result.violations[:1]:
            failed += 1
            print(f"seed {seed}: {violation.invariant}: {violation.text}", flush=True)
    for name, count in sorted(counts.items()):
        if name.startswith(("blocked ", "boots ", "edit ", "fault ", "powered ", "version ")):
            print(f"{count:6} {name}")
    cpu_s = (time.process_time() - started_s) / options.runs
    print(f"{options.runs} runs, {failed} with violations, {cpu_s:.2f} s of CPU per run")
    return 1 if failed else 0


if __name__ == "__main__":
    raise SystemExit(main())
