"""Check in generated cases that the cluster does what its previews say, and that no group moves twice.

    python -m tests.tools.placement [--cases 2000] [--first 0] [--processes N]
    python -m tests.tools.placement SEED    print one case with its log

The cases are described in `tests.support.sim.placement_cases`. The exit code is 1 if one fails.
"""

from __future__ import annotations

import argparse
import multiprocessing
import os
import sys
from collections import Counter

from tests.support.sim import transcript
from tests.support.sim.placement_cases import run_case


def _run_seed(seed: int) -> tuple[int, list[str], Counter[str]]:
    case = run_case(seed)
    return seed, case.problems, case.counts


def _print_case(seed: int) -> int:
    case = run_case(seed)
    config = case.config
    print(*transcript.format_entries(case.world.log), sep="\n")
    print({node: config.fence_method(node) for node in config.nodes})
    for group in config.groups:
        options = ("prefer", "exclusive", "failback", "runs_with", "prefers_apart", "starts_after")
        print(group.name, *(f"{option}={getattr(group, option)}" for option in options if getattr(group, option)))
    print(*case.history, *case.problems, sep="\n")
    return 1 if case.problems else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("seed", type=int, nargs="?")
    parser.add_argument("--cases", type=int, default=2000)
    parser.add_argument("--first", type=int, default=0)
    parser.add_argument("--processes", type=int, default=os.cpu_count())
    options = parser.parse_args()
    if options.seed is not None:
        return _print_case(options.seed)
    failures = 0
    total: Counter[str] = Counter()
    with multiprocessing.get_context("fork").Pool(options.processes) as pool:
        for seed, problems, counts in pool.imap(_run_seed, range(options.first, options.first + options.cases)):
            total += counts
            if problems:
                failures += 1
                print(f"seed {seed}: {problems[0]}", flush=True)
    print(", ".join(f"{name} {count}" for name, count in total.most_common()))
    print(f"{options.cases} cases, {failures} failed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
