"""A path of the model, played in the simulator: times to the nanosecond, agents that take theirs, its own judge.

Owns the translation. Invariant: nothing of the model but names of events is used. Must not know what to expect.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from typing import Any

from hbcore.model.config import SECOND
from hbcore.sim.cluster.world import SimWorld
from hbcore.sim.invariants.checker import InvariantChecker
from tests.sim.model.node import TICK
from tests.sim.model.runs import Run
from tests.sim.model.topology import SERVICE, TOPOLOGIES

SETTLED_NS = 20 * SECOND


def replay(
    run: Run, path: Iterable[Sequence[Any]], *, offset_ns: int = 0, seconds: float = 10
) -> tuple[SimWorld, InvariantChecker]:
    """The world some seconds after the last event. `offset_ns`: how far after node 1's beats the events are."""
    topology = TOPOLOGIES[run.topology]
    settings = run.settings(topology.link)
    judge = InvariantChecker(check_accuracy=False)
    world = SimWorld(settings.config, judge, service_interface=SERVICE)
    world.network = topology.network(0)
    for machine in world.machines:
        machine.boot()
    broken, last = [0], 0

    def strike(event: str) -> None:
        judge.observe()
        what, _, which = event.partition(" ")
        if what in ("break", "heal"):
            broken[0] ^= 1 << topology.faults.index(which)
            world.network = topology.network(broken[0])
        else:
            machine = world.machines["AB".index(which)]
            {"off": machine.power_off, "boot": machine.boot, "freeze": machine.freeze}.get(what, machine.thaw)()
        judge.observe()

    for tick, event in path:
        last = SETTLED_NS + tick * TICK + offset_ns
        world.schedule(last, partial(strike, event))
    end = world.now + last + int(seconds * SECOND)
    while world.advance(end):
        judge.measure_outages()
    judge.observe()
    return world, judge
