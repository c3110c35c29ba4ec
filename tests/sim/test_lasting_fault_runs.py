"""Runs in which a cluster is operated under faults, and one server then has a fault that nobody repairs."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.model.timing import PROFILES
from tests.sim.scenarios.lasting_fault_scenario import require_failover, run_seed
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster, with_fence_devices, with_ping_node
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.swarm import Swarm


@pytest.mark.system
def test_other_nodes_serve_although_the_fault_is_not_repaired() -> None:
    assert {seed: found[0] for seed in range(3) if (found := run_seed(seed, swarm=Swarm(seed)).violations)} == {}


@pytest.mark.system
def test_node_that_sends_only_arp_gives_way_after_a_restart_of_hbcored() -> None:
    config = replace(with_fence_devices(with_ping_node(build_cluster(2))), timing=PROFILES["vm"])
    world = SimWorld(config, MajorityChecker())
    world.checker.enable_strict_checks()
    owner, peer = world.machines
    owner.boot()
    peer.boot()
    world.run(6)
    world.network.output_dropped.add(owner.index)
    world.run(2.754)  # its lease has not expired yet
    owner.kill_pulse()
    world.run(2.4)
    peer.request_shutdown()
    world.run(4.6)
    peer.start_hbcored()
    require_failover(owner, config.groups)
    assert world.checker.violations == []
    assert [world.checker.counts[code] for code in ("group-found", "one-way-claim")] == [1, 1]
