"""The owner of a non-exclusive group receives nothing, and its daemon crashes before it has released the group."""

from __future__ import annotations

import pytest

from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster, with_ping_node, with_short_waits
from tests.support.sim.invariants.liveness import is_serving
from tests.support.sim.invariants.majority import MajorityChecker


@pytest.mark.parametrize("nodes", [2, 3])
@pytest.mark.parametrize("crash_after_s", [0.1, 0.6, 1.5])
def test_another_node_takes_over(nodes: int, crash_after_s: float) -> None:
    config = with_short_waits(with_ping_node(build_cluster(nodes)))
    (group,) = config.groups
    world = SimWorld(config, MajorityChecker())
    owner = world.machines[0]
    for machine in world.machines:
        machine.boot()
    world.run(3)
    assert is_serving(owner, group)

    world.network.interface_faults[owner.index, "eth0"] = "no-rx"
    world.run(crash_after_s)
    owner.kill_daemon()
    world.run(12)

    assert any(is_serving(peer, group) for peer in owner.peers)
    assert not world.has_resources(owner, group.name)
    assert world.checker.violations == []
