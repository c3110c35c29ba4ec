"""Print a digest of the engine's effects in each simulator run, to show that a refactoring changes no behavior.

The digest covers every step of every engine: its time, its node, and its effects in order. Run this before and after
the change, and compare the outputs with `diff`. For a run that differs, compare the outputs of `--trace` likewise.
"""

from __future__ import annotations

import argparse
import gc
import hashlib
import itertools
from collections.abc import Callable

from msgspec import json

from tests.sim.scenarios.registry import SCENARIOS, run_scenario
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.swarm import Swarm
from tests.tools.soak.simulator import GC_THRESHOLD, iter_seeds


def trace_run(scenario: str, seed: int, write: Callable[[bytes], None]) -> list[str]:
    """Run one seed, pass each step to `write` as the JSON array [time in ns, node, effects], and return violations."""
    encode = json.Encoder(order="deterministic").encode

    def run_seed(seed: int, on_start: Callable[[SimWorld], None], *, swarm: Swarm) -> object:
        def watch(world: SimWorld) -> None:
            world.on_effects = lambda node, effects: write(encode((world.now - world.started_ns, node, effects)))
            on_start(world)

        return SCENARIOS[scenario].run_seed(seed, watch, swarm=swarm)

    return run_scenario(run_seed, seed, Swarm(seed)).violations


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.effects", description=__doc__)
    parser.add_argument("--runs", type=int, default=500, help="the number of runs (default: 500)")
    parser.add_argument("--scenario", action="append", choices=SCENARIOS, help="run only this one; can be repeated")
    parser.add_argument("--first", type=int, default=0, help="skip this many runs; with one scenario, the first seed")
    parser.add_argument("--trace", action="store_true", help="print each step as JSON instead of the digest")
    parser.add_argument("--json", action="store_true", help="print one JSON object per run")
    options = parser.parse_args()
    gc.set_threshold(GC_THRESHOLD)
    seeds = iter_seeds(options.scenario or SCENARIOS)
    for scenario, seed in itertools.islice(seeds, options.first, options.first + options.runs):
        if options.trace:
            trace_run(scenario, seed, lambda step: print(step.decode()))
            continue
        hasher = hashlib.blake2b(digest_size=8)
        violations = trace_run(scenario, seed, hasher.update)
        if options.json:
            result = {"scenario": scenario, "seed": seed, "digest": hasher.hexdigest(), "violations": violations}
            print(json.encode(result).decode(), flush=True)
        else:
            print(scenario, seed, hasher.hexdigest(), *violations, flush=True)


if __name__ == "__main__":
    main()
