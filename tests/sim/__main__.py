"""Run one seed of the simulator and print its faults and violations.

    python -m tests.sim SEED [--majority] [--shrink] [--all]

`--majority` draws three to seven nodes instead of two. `--shrink` first reduces the plan to the shortest one that fails
in the same way. `--all` prints the whole event log, even if no invariant was violated.
"""

from __future__ import annotations

import argparse

from tests.sim.scenarios import random_cluster
from tests.support.sim import transcript
from tests.support.sim.cluster.world import SimLogEntry, SimWorld
from tests.support.sim.majority_scenario import run_majority_plan
from tests.support.sim.run import run_plan
from tests.support.sim.scenario import draw_plan
from tests.support.sim.shrink import shrink_plan


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.sim", description=__doc__)
    parser.add_argument("seed", type=int)
    parser.add_argument("--majority", action="store_true")
    parser.add_argument("--shrink", action="store_true")
    parser.add_argument("--all", action="store_true")
    options = parser.parse_args()
    seed_plan = random_cluster.draw_plan(options.seed) if options.majority else draw_plan(options.seed)
    if options.shrink:
        seed_plan = shrink_plan(seed_plan)
    worlds: list[SimWorld] = []
    result = (run_majority_plan if options.majority else run_plan)(seed_plan, on_start=worlds.append)
    config = seed_plan.config
    print(f"groups {[(g.name, g.prefer) for g in config.groups]} links {[link.device for link in config.links]}")
    print(f"ping {config.pings} deadtime {config.timing.deadtime_ns // 10**6} ms, failback {config.auto_failback}")
    print(
        f"boots {seed_plan.boot_times_ns} ppm {seed_plan.ppm} noise {seed_plan.noise} "
        f"neighbours {seed_plan.has_neighbors} capable {seed_plan.supports_guard}"
    )
    print(*transcript.format_faults(seed_plan), sep="\n")
    events: list[SimLogEntry] = worlds[0].log
    if result.violations and not options.all:
        events = [event for event in events if event.at_ns <= result.violations[0].at_ns][-60:]
    print(*transcript.format_entries(events if result.violations or options.all else []), sep="\n")
    print(
        "BROKEN" if result.violations else "held",
        [(violation.invariant, violation.text) for violation in result.violations[:3]],
    )
    return 1 if result.violations else 0


if __name__ == "__main__":
    raise SystemExit(main())
