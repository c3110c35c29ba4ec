"""Replay a path of the model in the simulator.

The simulator has nanosecond timing, agents that take time, and its own invariant checker. Only the events' names and
ticks are taken from the model's path, so a replay confirms a finding independently.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from typing import Any

from hbcore.model.config import SECOND
from tests.sim.model.node import TICK_NS
from tests.sim.model.runs import SearchSpec
from tests.sim.model.topology import SERVICE, TOPOLOGIES
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.invariants.checker import InvariantChecker

SETTLED_NS = 20 * SECOND


def replay_path(
    run: SearchSpec, path: Iterable[Sequence[Any]], *, offset_ns: int = 0, seconds: float = 10
) -> tuple[SimWorld, InvariantChecker]:
    """Replay a path and return the world and its checker, `seconds` after the last event.

    `offset_ns` is how long after a heartbeat of node1 each event occurs.
    """
    topology = TOPOLOGIES[run.topology]
    settings = run.build_settings(topology.link)
    checker = InvariantChecker(check_accuracy=False)
    world = SimWorld(settings.config, checker, service_interface=SERVICE)
    world.network = topology.build_network(0)
    for machine in world.machines:
        machine.boot()
    broken, last_ns = [0], 0

    def apply_event(event: str) -> None:
        checker.observe()
        action, _, target = event.partition(" ")
        if action in ("break", "heal"):
            broken[0] ^= 1 << topology.faults.index(target)
            world.network = topology.build_network(broken[0])
        else:
            machine = world.machines["AB".index(target)]
            {"off": machine.power_off, "boot": machine.boot, "freeze": machine.freeze}.get(action, machine.thaw)()
        checker.observe()

    for tick, event in path:
        last_ns = SETTLED_NS + tick * TICK_NS + offset_ns
        world.schedule(last_ns, partial(apply_event, event))
    end_ns = world.now + last_ns + int(seconds * SECOND)
    while world.advance(end_ns):
        checker.end_overlaps()
    checker.observe()
    return world, checker
