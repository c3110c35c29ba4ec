"""Run one seed of the simulator, and print its cluster, its enabled features, its log and its violations."""

from __future__ import annotations

import argparse
from collections.abc import Callable

from msgspec import json

from hbcore.model.config import RELATIONS, SECOND
from tests.sim.scenarios import random_cluster
from tests.sim.scenarios.registry import SCENARIOS, FinishedRun, SeedRunner, run_scenario
from tests.support.sim import transcript
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.majority_scenario import run_majority_plan
from tests.support.sim.run import run_plan
from tests.support.sim.scenario import RunPlan, draw_plan
from tests.support.sim.shrink import shrink_plan
from tests.support.sim.swarm import FULL_MIX, Swarm

PLANNERS: dict[str, Callable[..., RunPlan]] = {"two-node": draw_plan, "majority": random_cluster.draw_plan}


def _build_runner(plan: RunPlan) -> SeedRunner:
    def run_seed(seed: int, on_start: Callable[[SimWorld], None], *, swarm: Swarm) -> object:
        return (run_majority_plan if plan.config.uses_majority else run_plan)(plan, on_start=on_start)

    return run_seed


def _print_run(run: FinishedRun, swarm: Swarm, faults: list[str]) -> None:
    world = run.world
    for entry in world.log:
        args = " ".join(f"{name}={value}" for name, value in entry.args if value not in ("", "0"))
        print(f"{(entry.at_ns - world.started_ns) / SECOND:8.3f} {entry.node or '*':6} {entry.code} {args}")
    config = world.machines[0].config
    print("\nnodes:", ", ".join(f"{node} (fencing: {config.fence_method(node)})" for node in config.nodes))
    for group in config.groups:
        traits = ["exclusive" if group.exclusive else "not exclusive", f"prefers {group.prefer[0]}"]
        traits += [f"not on {node}" for node in group.excluded or ()]
        traits += [f"{relation} {name}" for relation in RELATIONS for name in getattr(group, relation)]
        print(f"group {group.name}:", *(resource.name for resource in group.resources), f"({', '.join(traits)})")
    for category, names in swarm.features.items():
        print(f"{category}: {', '.join(names) or 'none'}")
    print(*faults, *(run.violations or ["no violations"]), sep="\n")


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.sim", description=__doc__)
    parser.add_argument("scenario", choices=SCENARIOS)
    parser.add_argument("seed", type=int)
    parser.add_argument("--full-mix", action="store_true", help="draw from all faults, as most tests with a seed do")
    parser.add_argument("--shrink", action="store_true", help="reduce the run to the shortest one that fails alike")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()
    swarm = FULL_MIX if options.full_mix else Swarm(options.seed)
    run_seed = SCENARIOS[options.scenario].run_seed
    faults: list[str] = []
    if options.full_mix and options.scenario == "lasting":
        parser.error("lasting always selects its features; omit --full-mix")
    if options.shrink:
        if options.scenario not in PLANNERS:
            parser.error(f"--shrink needs one of these scenarios: {', '.join(PLANNERS)}")
        plan = shrink_plan(PLANNERS[options.scenario](options.seed, swarm=swarm))
        run_seed = _build_runner(plan)
        faults += transcript.format_faults(plan)
    run = run_scenario(run_seed, options.seed, swarm)
    if options.json:
        report = {
            "features": swarm.features,
            "shrunk_faults": faults,
            "violations": run.violations,
            "log": run.world.log,
        }
        print(json.encode(report).decode())
    else:
        _print_run(run, swarm, faults)
    return 1 if run.violations else 0


if __name__ == "__main__":
    raise SystemExit(main())
