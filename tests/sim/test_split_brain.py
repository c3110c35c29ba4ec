"""What a window makes of the statuses of a simulated cluster: takeovers raise nothing, a real cut does, in time."""

from __future__ import annotations

import os
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from functools import partial

import pytest
from msgspec import Struct

from hbcore.model.config import SECOND
from hbcore.sim import majority_scenario, scenario_file
from hbcore.sim.cluster.machine import Machine
from hbcore.sim.cluster.world import World
from hbcore.sim.invariants.checker import Judge
from hbcore.sim.invariants.majority import Majority
from hbcore.sim.rng import Stream
from hbcore.sim.run import boot, build
from tests.support.sim.status_observer import LATE_NS, Window

pytestmark = pytest.mark.system

EACH = 25  # takeovers of a run, and a little more


class Course(Struct):
    """`seen`: contradictions of a moment; `sure`: those that were told."""

    takeovers: int
    seen: int
    sure: list[str]


def _takeover(world: World, s: Stream, owner: Machine, other: Machine) -> None:
    group = world.config.groups[0].name
    other.order("takeover", other.name)
    world.run(s.between(3, 6))
    other.order("group-clear", "", group)


def _standby(world: World, s: Stream, owner: Machine, other: Machine) -> None:
    owner.order("standby", owner.name)
    world.run(s.between(3, 6))
    owner.order("online", owner.name)


def _power(world: World, s: Stream, owner: Machine, other: Machine) -> None:
    owner.power_off()
    world.run(s.between(1, 6))
    owner.boot()


def _freeze(world: World, s: Stream, owner: Machine, other: Machine) -> None:
    owner.freeze()
    world.run(s.between(0.3, 5))
    owner.thaw()


def _leave(world: World, s: Stream, owner: Machine, other: Machine) -> None:
    owner.leave()
    world.run(s.between(3, 6))
    if owner.pulse is None:
        owner.start_ours()


def _daemon(world: World, s: Stream, owner: Machine, other: Machine) -> None:
    owner.kill_daemon()


CAUSES: list[tuple[Callable[[World, Stream, Machine, Machine], None], float]] = [
    (_takeover, 3.0), (_standby, 3.0), (_power, 3.0), (_freeze, 2.0), (_leave, 1.0), (_daemon, 0.5),
]  # fmt: skip


def ordinary(seed: int) -> Course:
    """A cluster whose groups go to and fro, for all reasons but a cut of the network."""
    s = Stream(seed, "ordinary")
    kinds, script_ms = s.pick(("light", "heavy", "light heavy", "bare")), int(s.between(5, 900))
    plan, _ = scenario_file.parse(f"cluster {kinds}\nlinks eth0 eth1\nscripts {script_ms}\n")
    world = build(plan, Judge(accurate=False))
    for number, at in enumerate(plan.boots_ns):
        world.later(at, partial(boot, world, number))
    window = Window(world, seed)
    world.run(8)
    takeovers = 0
    group = plan.config.groups[0].name
    while takeovers < EACH:
        owners = world.owners(group)
        owner = world.machines[owners[0] if owners else 0]
        s.weighted(CAUSES)(world, s, owner, owner.other)
        moved = world.owners(group)
        world.run(s.between(2, 5))
        takeovers += (moved != owners) + (world.owners(group) != moved)
    return Course(takeovers, window.seen, [f"seed {seed}: {key}" for key in window.sure])


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("runs", [pytest.param(2, marks=pytest.mark.system), pytest.param(8, marks=pytest.mark.slow)])
def test_ordinary_takeovers_raise_no_alarm(runs: int, soak: bool) -> None:
    runs *= 5 if soak else 1  # a thousand takeovers in `make soak`
    with ProcessPoolExecutor(len(os.sched_getaffinity(0)) if soak else 1) as pool:
        courses = list(pool.map(ordinary, range(runs)))
    assert sum(one.takeovers for one in courses) >= runs * EACH
    assert sum(one.seen for one in courses) > runs * EACH // 2, "the statuses differ in each takeover"
    assert [key for one in courses for key in one.sure] == []


@pytest.mark.parametrize("seed", range(5))
def test_a_cut_is_told_in_time(seed: int) -> None:
    """Hole H2: every path between two nodes is cut, and both run the group then."""
    plan, _ = scenario_file.parse("cluster light\nlinks eth0 eth1\n10.0 all-beats\n10.0 pair eth0\n")
    windows: list[Window] = []
    world, _ = scenario_file.play(plan, 20, watch=lambda world: windows.append(Window(world, seed)))
    (window,) = windows
    cut_ns = world.begun + 10 * SECOND
    bound_ns = cut_ns + plan.config.timing.deadtime_ns + 2 * SECOND
    told = {kind: at for (kind, _, _), at in window.sure.items()}
    assert cut_ns < told["cut"] <= bound_ns
    assert cut_ns < told["owners"] <= bound_ns + SECOND // 2, "the second owner starts half a deadtime later"


def test_of_five_nodes_those_that_are_cut_off_are_one_side() -> None:
    config = majority_scenario.cluster(5)
    world = World(config, Majority(), seed=1)
    window = Window(world, 1)
    for machine in world.machines:
        machine.boot()
    world.run(10)
    assert not window.sure
    for machine in world.machines:
        for other in machine.others:
            if (machine.number < 2) != (other.number < 2):
                world.network.beats_cut |= {(device, machine.number, other.number) for device in world.network.links}
    world.run(config.timing.deadtime_ns / SECOND + 2 + LATE_NS / SECOND)
    assert {nodes for kind, nodes, _ in window.sure if kind == "cut"} == {
        (f"node{one}", f"node{other}") for one in (1, 2) for other in (3, 4, 5)
    }


@pytest.mark.parametrize("seed", range(3))
def test_whatever_broke_nobody_contradicts_once_all_is_mended(seed: int) -> None:
    """Runs of three nodes and more with all kinds of faults."""
    windows: list[Window] = []
    majority_scenario.play(seed, lambda world: windows.append(Window(world, seed)))
    assert windows[0].views and [one for one in windows[0].found if one.confirmed] == []
