"""The TUI's split-brain detection on simulated clusters.

Ordinary takeovers must raise no alarm, and a real partition must be reported in time.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from functools import partial

import pytest
from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.split_brain_advice import list_recovery_options
from hbcore.model.config import SECOND
from tests.sim.scenarios import random_cluster, scenario_file
from tests.support.engine.majority import MajoritySim
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import DEVICE, build_cluster
from tests.support.sim.invariants.checker import InvariantChecker
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.rng import RandomStream
from tests.support.sim.run import boot_machine, build_world
from tests.support.sim.status_observer import MAX_DELAY_NS, StatusObserver

pytestmark = pytest.mark.system

TAKEOVERS_PER_RUN = 25  # a run may slightly exceed this


class TakeoverRun(Struct):
    """The result of one run. `seen` counts all contradictions, even transient ones; `sure` lists the confirmed ones."""

    takeovers: int
    seen: int
    sure: list[str]


def _takeover(world: SimWorld, rng: RandomStream, owner: SimMachine, peer: SimMachine) -> None:
    group = world.config.groups[0].name
    peer.run_command("takeover", peer.name)
    world.run(rng.uniform(3, 6))
    peer.run_command("group-unpin", "", group)


def _standby(world: SimWorld, rng: RandomStream, owner: SimMachine, peer: SimMachine) -> None:
    owner.run_command("standby", owner.name)
    world.run(rng.uniform(3, 6))
    owner.run_command("online", owner.name)


def _power_cycle(world: SimWorld, rng: RandomStream, owner: SimMachine, peer: SimMachine) -> None:
    owner.power_off()
    world.run(rng.uniform(1, 6))
    owner.boot()


def _freeze(world: SimWorld, rng: RandomStream, owner: SimMachine, peer: SimMachine) -> None:
    owner.freeze()
    world.run(rng.uniform(0.3, 5))
    owner.thaw()


def _shut_down(world: SimWorld, rng: RandomStream, owner: SimMachine, peer: SimMachine) -> None:
    owner.request_shutdown()
    world.run(rng.uniform(3, 6))
    if owner.pulse is None:
        owner.start_hbcored()


def _kill_daemon(world: SimWorld, rng: RandomStream, owner: SimMachine, peer: SimMachine) -> None:
    owner.kill_daemon()


CAUSES: list[tuple[Callable[[SimWorld, RandomStream, SimMachine, SimMachine], None], float]] = [
    (_takeover, 3.0),
    (_standby, 3.0),
    (_power_cycle, 3.0),
    (_freeze, 2.0),
    (_shut_down, 1.0),
    (_kill_daemon, 0.5),
]


def run_takeovers(seed: int) -> TakeoverRun:
    """Run a cluster through repeated takeovers, with every cause except a network partition."""
    rng = RandomStream(seed, "ordinary")
    kinds, script_ms = (
        rng.choice(("non-exclusive", "exclusive", "non-exclusive exclusive", "bare")),
        int(rng.uniform(5, 900)),
    )
    plan, _ = scenario_file.parse_scenario(f"cluster {kinds}\nlinks eth0 eth1\nscripts {script_ms}\n")
    world = build_world(plan, InvariantChecker(check_accuracy=False))
    for number, at in enumerate(plan.boot_times_ns):
        world.schedule(at, partial(boot_machine, world, number))
    observer = StatusObserver(world, seed)
    world.run(8)
    takeovers = 0
    group = plan.config.groups[0].name
    while takeovers < TAKEOVERS_PER_RUN:
        owners = world.active_nodes(group)
        owner = world.machines[owners[0] if owners else 0]
        rng.weighted_choice(CAUSES)(world, rng, owner, owner.peer)
        new_owners = world.active_nodes(group)
        world.run(rng.uniform(2, 5))
        takeovers += (new_owners != owners) + (world.active_nodes(group) != new_owners)
    return TakeoverRun(takeovers, observer.seen_count, [f"seed {seed}: {key}" for key in observer.confirmed])


@pytest.mark.timeout(3600)
def test_ordinary_takeovers_raise_no_alarm(soak: bool) -> None:
    runs = 40 if soak else 1  # a thousand takeovers in `make soak`
    with ProcessPoolExecutor(len(os.sched_getaffinity(0)) if soak else 1) as pool:
        results = list(pool.map(run_takeovers, range(runs)))
    assert sum(result.takeovers for result in results) >= runs * TAKEOVERS_PER_RUN
    assert sum(result.seen for result in results) > runs * TAKEOVERS_PER_RUN // 2, (
        "the statuses differ in each takeover"
    )
    assert [key for result in results for key in result.sure] == []


@pytest.mark.parametrize("seed", range(5))
def test_partition_and_second_owner_are_reported_in_time(seed: int) -> None:
    """Protection gap H2: every path between the two nodes is cut, so both run the group."""
    plan, _ = scenario_file.parse_scenario(
        "cluster non-exclusive\nlinks eth0 eth1\n10.0 all-heartbeats\n10.0 pair eth0\n"
    )
    observers: list[StatusObserver] = []
    world, _ = scenario_file.run_scenario(
        plan, 20, on_start=lambda world: observers.append(StatusObserver(world, seed))
    )
    (observer,) = observers
    cut_ns = world.started_ns + 10 * SECOND
    bound_ns = cut_ns + plan.config.timing.deadtime_ns + 2 * SECOND
    confirmed_ns = {kind: at for (kind, _, _), at in observer.confirmed.items()}
    assert cut_ns < confirmed_ns["cut"] <= bound_ns
    assert cut_ns < confirmed_ns["owners"] <= bound_ns + SECOND // 2, "the second owner starts half a deadtime later"


def test_five_node_partition_reports_exactly_the_separated_pairs() -> None:
    config = build_cluster(5)
    world = SimWorld(config, MajorityChecker(), seed=1)
    observer = StatusObserver(world, 1)
    for machine in world.machines:
        machine.boot()
    world.run(10)
    assert not observer.confirmed
    for machine in world.machines:
        for other in machine.peers:
            if (machine.index < 2) != (other.index < 2):
                world.network.heartbeats_cut |= {
                    (device, machine.index, other.index) for device in world.network.link_interfaces
                }
    world.run(config.timing.deadtime_ns / SECOND + 2 + MAX_DELAY_NS / SECOND)
    assert {nodes for kind, nodes, _ in observer.confirmed if kind == "cut"} == {
        (f"node{left}", f"node{right}") for left in (1, 2) for right in (3, 4, 5)
    }


@pytest.mark.parametrize(
    ("node_count", "owners", "blocked", "unseen", "victim", "survivors"),
    [
        pytest.param(3, [3], [(1, 3), (3, 1), (2, 3)], "", 3, {1}, id="owner-without-quorum-is-still-heard"),
        pytest.param(3, [2], [(1, 2), (2, 1)], "node3", 1, {2}, id="no-status-from-the-third-node"),
        pytest.param(5, [1, 3], [(1, 2), (2, 1), (2, 3), (3, 2)], "", 2, {1, 3}, id="idle-node-cut-from-two-owners"),
        pytest.param(4, [4], [(2, 4), (4, 2), (3, 4), (4, 3)], "", 4, {2, 3}, id="first-node-reaches-everyone"),
    ],
)
def test_advice_after_a_partial_network_failure_stops_the_right_node(
    node_count: int, owners: list[int], blocked: list[tuple[int, int]], unseen: str, victim: int, survivors: set[int]
) -> None:
    """Each of `owners` runs a database. `blocked` has the sender and receiver of the heartbeats that are dropped."""
    config = build_cluster(node_count, len(owners), exclusive_groups=len(owners))
    groups = tuple(
        replace(group, prefer=tuple(sorted(group.prefer, key=f"node{owner}".__ne__)))
        for group, owner in zip(config.groups, owners, strict=True)
    )
    sim = MajoritySim(replace(config, groups=groups))
    observer = StatusObserver(sim.world)
    sim.world.run(2)
    sim.world.network.heartbeats_cut |= {(DEVICE, a - 1, b - 1) for a, b in blocked}
    sim.world.run(4)
    views = [view for view in observer.views.values() if view.node != unseen]
    options = list_recovery_options(views, observer.contradictions)
    ((target, via_node),) = [(option.action.node, option.via_node) for option in options if option.action]
    assert target == f"node{victim}"
    assert via_node in {f"node{number}" for number in survivors}


def test_last_status_of_a_lost_node_does_not_make_it_the_survivor() -> None:
    sim = MajoritySim(build_cluster(3))
    observer = StatusObserver(sim.world)
    sim.world.run(2)
    sim.node(1).power_off()
    sim.world.run(3)
    sim.world.network.heartbeats_cut |= {(DEVICE, 1, 2), (DEVICE, 2, 1)}
    sim.world.run(3)
    options = list_recovery_options(list(observer.views.values()), observer.contradictions)
    assert options and {option.via_node for option in options} <= {"node2", "node3"}


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_no_confirmed_contradiction_remains_after_faults_are_repaired(seed: int) -> None:
    """Random runs of three or more nodes, with all kinds of faults."""
    observers: list[StatusObserver] = []
    result = random_cluster.run_seed(seed, lambda world: observers.append(StatusObserver(world, seed)))
    assert result.violations == []
    assert (
        observers[0].views
        and [contradiction for contradiction in observers[0].contradictions if contradiction.confirmed] == []
    )
