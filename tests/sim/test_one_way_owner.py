"""A firewall cuts off the owner of a group in one direction, and a process or node restarts before the release."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.model.commands import CommandVerb
from hbcore.model.config import SECOND, GroupDef
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import (
    SLOW_TIMING,
    build_cluster,
    with_fence_devices,
    with_ping_node,
    with_short_waits,
    with_takeover_delay,
)
from tests.support.sim.invariants.liveness import is_serving
from tests.support.sim.invariants.majority import MajorityChecker


def start_cluster(nodes: int, delay_ns: int = 0) -> tuple[SimWorld, GroupDef]:
    config = replace(with_takeover_delay(build_cluster(nodes), delay_ns), timing=SLOW_TIMING)
    world = SimWorld(with_short_waits(with_ping_node(config)), MajorityChecker())
    (group,) = world.config.groups
    for machine in world.machines:
        machine.boot()
    world.run(4)
    assert is_serving(world.machines[0], group)
    return world, group


@pytest.mark.parametrize("nodes", [2, 3])
def test_deaf_owner_releases_a_group_that_its_new_daemon_has_found(nodes: int) -> None:
    world, group = start_cluster(nodes)
    owner = world.machines[0]

    world.network.interface_faults[owner.index, "eth0"] = "no-rx"
    world.run(2)  # its lease has expired
    owner.kill_daemon()
    world.run(15)

    assert any(is_serving(peer, group) for peer in owner.peers)
    assert not world.has_resources(owner, group.name)
    assert world.checker.violations == []


@pytest.mark.parametrize("has_crashed", [True, False])
@pytest.mark.parametrize("is_standby_ready", [True, False])
def test_mute_owner_yields_to_a_restarted_peer_only_if_that_was_ready(
    is_standby_ready: bool, has_crashed: bool
) -> None:
    world, group = start_cluster(2)
    owner, standby = world.machines
    if not is_standby_ready:
        standby.run_command(CommandVerb.STANDBY, standby.name)
        world.run(1)

    world.network.output_dropped.add(owner.index)
    if has_crashed:
        world.crash(standby, "pulse")
    else:
        standby.request_shutdown()
        world.run(2)
        standby.boot()
    world.run(30)

    assert world.active_nodes(group.name) == [standby.index if is_standby_ready else owner.index]
    assert world.checker.violations == []


@pytest.mark.parametrize("victim", [0, 1])
def test_mute_owner_yields_a_delayed_group_only_after_its_delay(victim: int) -> None:
    world, group = start_cluster(2, delay_ns=15 * SECOND)
    owner, standby = world.machines
    world.network.output_dropped.add(owner.index)
    world.run(3)

    world.crash(world.machines[victim], "pulse")
    world.run(14)
    assert world.active_nodes(group.name) == [owner.index]
    world.run(40)

    assert world.active_nodes(group.name) == [standby.index]
    assert world.checker.violations == []


def test_mute_owner_keeps_the_group_if_its_returned_peer_enters_standby() -> None:
    world, group = start_cluster(2)
    owner, standby = world.machines
    standby.request_shutdown()
    world.run(2)
    world.network.output_dropped.add(owner.index)
    standby.boot()
    world.run(1)

    assert standby.run_command(CommandVerb.STANDBY, standby.name) == ""
    world.run(30)

    assert world.active_nodes(group.name) == [owner.index]


@pytest.mark.parametrize("hears_witness", [False, True])
def test_rebooted_server_fences_a_deaf_owner_only_if_that_has_lost_the_witness(hears_witness: bool) -> None:
    config = replace(build_cluster(3, witnesses=1, exclusive_groups=1), timing=SLOW_TIMING)
    world = SimWorld(with_short_waits(with_fence_devices(config)), MajorityChecker())
    (group,) = world.config.groups
    owner, standby, witness = world.machines
    for machine in world.machines:
        machine.boot()
    world.run(6)
    assert is_serving(owner, group)

    unheard = [standby] if hears_witness else [standby, witness]
    world.network.heartbeats_cut |= {("eth0", machine.index, owner.index) for machine in unheard}
    standby.power_off()
    world.run(1)
    standby.boot()
    world.run(40)

    assert world.active_nodes(group.name) == [owner.index if hears_witness else standby.index]
    assert world.checker.counts["powered off by fencing"] == (0 if hears_witness else 1)
    assert world.checker.violations == []
