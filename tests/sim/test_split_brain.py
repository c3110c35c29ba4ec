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
from hbcore.sim.cluster.machine import SimMachine
from hbcore.sim.cluster.world import SimWorld
from hbcore.sim.invariants.checker import InvariantChecker
from hbcore.sim.invariants.majority import MajorityChecker
from hbcore.sim.rng import RandomStream
from hbcore.sim.run import boot_machine, build_world
from tests.support.sim.status_observer import MAX_DELAY_NS, StatusObserver

pytestmark = pytest.mark.system

EACH = 25  # takeovers of a run, and a little more


class Course(Struct):
    """`seen`: contradictions of a moment; `sure`: those that were told."""

    takeovers: int
    seen: int
    sure: list[str]


def _takeover(world: SimWorld, s: RandomStream, owner: SimMachine, other: SimMachine) -> None:
    group = world.config.groups[0].name
    other.run_command("takeover", other.name)
    world.run(s.uniform(3, 6))
    other.run_command("group-clear", "", group)


def _standby(world: SimWorld, s: RandomStream, owner: SimMachine, other: SimMachine) -> None:
    owner.run_command("standby", owner.name)
    world.run(s.uniform(3, 6))
    owner.run_command("online", owner.name)


def _power(world: SimWorld, s: RandomStream, owner: SimMachine, other: SimMachine) -> None:
    owner.power_off()
    world.run(s.uniform(1, 6))
    owner.boot()


def _freeze(world: SimWorld, s: RandomStream, owner: SimMachine, other: SimMachine) -> None:
    owner.freeze()
    world.run(s.uniform(0.3, 5))
    owner.thaw()


def _leave(world: SimWorld, s: RandomStream, owner: SimMachine, other: SimMachine) -> None:
    owner.request_shutdown()
    world.run(s.uniform(3, 6))
    if owner.pulse is None:
        owner.start_hbcored()


def _daemon(world: SimWorld, s: RandomStream, owner: SimMachine, other: SimMachine) -> None:
    owner.kill_daemon()


CAUSES: list[tuple[Callable[[SimWorld, RandomStream, SimMachine, SimMachine], None], float]] = [
    (_takeover, 3.0), (_standby, 3.0), (_power, 3.0), (_freeze, 2.0), (_leave, 1.0), (_daemon, 0.5),
]  # fmt: skip


def ordinary(seed: int) -> Course:
    """A cluster whose groups go to and fro, for all reasons but a cut of the network."""
    s = RandomStream(seed, "ordinary")
    kinds, script_ms = s.choice(("light", "heavy", "light heavy", "bare")), int(s.uniform(5, 900))
    plan, _ = scenario_file.parse_scenario(f"cluster {kinds}\nlinks eth0 eth1\nscripts {script_ms}\n")
    world = build_world(plan, InvariantChecker(check_accuracy=False))
    for number, at in enumerate(plan.boot_times_ns):
        world.schedule(at, partial(boot_machine, world, number))
    window = StatusObserver(world, seed)
    world.run(8)
    takeovers = 0
    group = plan.config.groups[0].name
    while takeovers < EACH:
        owners = world.active_nodes(group)
        owner = world.machines[owners[0] if owners else 0]
        s.weighted_choice(CAUSES)(world, s, owner, owner.peer)
        moved = world.active_nodes(group)
        world.run(s.uniform(2, 5))
        takeovers += (moved != owners) + (world.active_nodes(group) != moved)
    return Course(takeovers, window.seen_count, [f"seed {seed}: {key}" for key in window.confirmed])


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
    plan, _ = scenario_file.parse_scenario("cluster light\nlinks eth0 eth1\n10.0 all-beats\n10.0 pair eth0\n")
    windows: list[StatusObserver] = []
    world, _ = scenario_file.run_scenario(plan, 20, on_start=lambda world: windows.append(StatusObserver(world, seed)))
    (window,) = windows
    cut_ns = world.started_ns + 10 * SECOND
    bound_ns = cut_ns + plan.config.timing.deadtime_ns + 2 * SECOND
    told = {kind: at for (kind, _, _), at in window.confirmed.items()}
    assert cut_ns < told["cut"] <= bound_ns
    assert cut_ns < told["owners"] <= bound_ns + SECOND // 2, "the second owner starts half a deadtime later"


def test_of_five_nodes_those_that_are_cut_off_are_one_side() -> None:
    config = majority_scenario.build_cluster(5)
    world = SimWorld(config, MajorityChecker(), seed=1)
    window = StatusObserver(world, 1)
    for machine in world.machines:
        machine.boot()
    world.run(10)
    assert not window.confirmed
    for machine in world.machines:
        for other in machine.peers:
            if (machine.index < 2) != (other.index < 2):
                world.network.heartbeats_cut |= {
                    (device, machine.index, other.index) for device in world.network.link_interfaces
                }
    world.run(config.timing.deadtime_ns / SECOND + 2 + MAX_DELAY_NS / SECOND)
    assert {nodes for kind, nodes, _ in window.confirmed if kind == "cut"} == {
        (f"node{one}", f"node{other}") for one in (1, 2) for other in (3, 4, 5)
    }


@pytest.mark.parametrize("seed", range(3))
def test_whatever_broke_nobody_contradicts_once_all_is_mended(seed: int) -> None:
    """Runs of three nodes and more with all kinds of faults."""
    windows: list[StatusObserver] = []
    majority_scenario.run_seed(seed, lambda world: windows.append(StatusObserver(world, seed)))
    assert windows[0].views and [one for one in windows[0].contradictions if one.confirmed] == []
