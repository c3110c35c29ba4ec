"""The kinds of random runs, and the one way in which the tools run a seed of any of them."""

from __future__ import annotations

import copy
import traceback
from collections.abc import Callable
from typing import Protocol

from msgspec import Struct

from hbcore.model.config import SECOND
from tests.sim.scenarios import (
    degraded_scenario,
    edit_scenario,
    lasting_fault_scenario,
    lifecycle_scenario,
    membership_scenario,
    random_cluster,
    replication_scenario,
    stepwise_scenario,
)
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.health_observer import HealthObserver
from tests.support.sim.rng import RandomStream
from tests.support.sim.run import run_plan
from tests.support.sim.scenario import draw_plan
from tests.support.sim.swarm import Swarm


class SeedRunner(Protocol):
    def __call__(self, seed: int, on_start: Callable[[SimWorld], None], *, swarm: Swarm) -> object: ...


class Scenario(Struct, frozen=True):
    """A kind of run. `share` is its weight among all runs."""

    share: int
    run_seed: SeedRunner


class FinishedRun(Struct, frozen=True):
    """A run's world, and a description of the first violation of each source: invariants, health and exceptions."""

    world: SimWorld
    violations: list[str]


def _run_two_nodes(seed: int, on_start: Callable[[SimWorld], None], *, swarm: Swarm) -> object:
    return run_plan(draw_plan(seed, swarm=swarm), on_start=on_start)


def _run_limited(seed: int, on_start: Callable[[SimWorld], None], *, swarm: Swarm) -> object:
    """Run another scenario with at least three servers, and with groups that are limited to some of them."""
    swarm = copy.copy(swarm)  # `FULL_MIX` is shared
    swarm.limits_groups = True
    name = RandomStream(seed, "limited").weighted_choice([("edits", 6.0), ("lasting", 3.5), ("replication", 0.5)])
    return SCENARIOS[name].run_seed(seed, on_start, swarm=swarm)


SCENARIOS = {
    "lasting": Scenario(31, lasting_fault_scenario.run_seed),
    "stepwise": Scenario(15, stepwise_scenario.run_seed),
    "edits": Scenario(23, edit_scenario.run_seed),
    "degraded": Scenario(15, degraded_scenario.run_seed),
    "lifecycle": Scenario(8, lifecycle_scenario.run_seed),
    "replication": Scenario(3, replication_scenario.run_seed),
    "two-node": Scenario(3, _run_two_nodes),
    "majority": Scenario(1, random_cluster.run_seed),
    "membership": Scenario(1, membership_scenario.run_seed),
    "limited": Scenario(5, _run_limited),
}


def run_scenario(run_seed: SeedRunner, seed: int, swarm: Swarm) -> FinishedRun:
    """Run one seed. An exception during the run counts as a violation, and its traceback is printed to stderr."""
    worlds: list[SimWorld] = []
    observers: list[HealthObserver] = []
    errors: list[str] = []

    def watch(world: SimWorld) -> None:
        worlds.append(world)
        observers.append(HealthObserver(world, is_sparse=swarm.enables("sparse-health-samples", 0.97)))

    try:
        run_seed(seed, watch, swarm=swarm)
    except Exception as error:
        if not worlds:
            raise
        traceback.print_exc()
        errors.append(f"exception: {error!r}")
    (world,) = worlds
    violations = [
        f"{violation.invariant}: {violation.text} (at {(violation.at_ns - world.started_ns) / SECOND:.3f} s)"
        for violation in world.checker.violations[:1]
    ]
    violations += [f"health: {text}" for observer in observers for text in observer.violations[:1]]
    return FinishedRun(world, violations + errors)
