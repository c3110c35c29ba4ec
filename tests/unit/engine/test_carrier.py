"""Carrier tracking in the simulator. The group has a second address on an interface that carries no heartbeats."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.model.config import Address, Resource
from tests.support.engine.majority import MajoritySim
from tests.support.sim.configs import DEVICE, build_cluster, with_ping_node
from tests.support.sim.network_faults import report_carrier, restore_interface

PAIR = pytest.param(2, 0, id="two nodes")
WITNESS = pytest.param(3, 1, id="two and a witness")
THREE = pytest.param(3, 0, id="three nodes")
every_topology = pytest.mark.parametrize(("nodes", "witnesses"), [PAIR, WITNESS, THREE])
pair_and_witness = pytest.mark.parametrize(("nodes", "witnesses"), [PAIR, WITNESS])
pair_and_three = pytest.mark.parametrize(("nodes", "witnesses"), [PAIR, THREE])
BACKEND = "eth9"


def start(nodes: int, witnesses: int, *, exclusive_groups: int = 0) -> MajoritySim:
    config = with_ping_node(build_cluster(nodes, witnesses=witnesses, exclusive_groups=exclusive_groups))
    (group,) = config.groups
    second = Resource("10.8.1.100", "address", "10.8.1.100", (), Address("10.8.1.100", 24, BACKEND))
    sim = MajoritySim(
        replace(config, groups=(replace(group, resources=(group.resources[0], second, *group.resources[1:])),))
    )
    sim.run(2)
    sim.checker.counts.clear()
    return sim


def unplug(sim: MajoritySim, *numbers: int, device: str = BACKEND) -> None:
    for number in numbers:
        sim.world.network.interface_faults[number - 1, device] = "down"
        report_carrier(sim.node(number), device)


@pytest.mark.system
@pair_and_three
def test_non_exclusive_group_moves_at_once_and_returns_with_the_carrier(nodes: int, witnesses: int) -> None:
    sim = start(nodes, witnesses)
    unplug(sim, 1)
    sim.run(0.5)
    assert sim.owners() == ["node2"]
    sim.run(5)
    assert sim.checker.counts["moving"] == 1
    restore_interface(sim.world, sim.node(1), BACKEND)
    sim.run(6)
    assert sim.owners() == ["node1"]


@pytest.mark.system
@pair_and_witness
def test_exclusive_group_moves_only_after_the_grace_period(nodes: int, witnesses: int) -> None:
    sim = start(nodes, witnesses, exclusive_groups=1)
    unplug(sim, 1)
    sim.run(3)
    restore_interface(sim.world, sim.node(1), BACKEND)
    sim.run(1)
    unplug(sim, 1)
    sim.run(4.5)
    assert (sim.owners("mysqld0"), sim.checker.counts["moving"]) == (["node1"], 0)
    sim.run(2)
    assert sim.owners("mysqld0") == ["node2"]


@pair_and_witness
def test_group_with_nowhere_to_go_keeps_running(nodes: int, witnesses: int) -> None:
    sim = start(nodes, witnesses)
    unplug(sim, *range(1, nodes + 1))
    sim.run(7)
    assert (sim.owners(), sim.checker.counts["moving"]) == (["node1"], 0)
    restore_interface(sim.world, sim.node(2), BACKEND)
    sim.run(2)
    assert sim.owners() == ["node2"]


@pair_and_three
def test_switch_reboot_does_not_move_an_exclusive_group(nodes: int, witnesses: int) -> None:
    """The owner's port returns last."""
    sim = start(nodes, witnesses, exclusive_groups=1)
    unplug(sim, *range(1, nodes + 1))
    sim.run(7)
    for number in range(nodes, 0, -1):
        sim.run(3 if number == 1 else 0)
        restore_interface(sim.world, sim.node(number), BACKEND)
    sim.run(3)
    assert (sim.owners("mysqld0"), sim.checker.counts["moving"]) == (["node1"], 0)


@every_topology
def test_node_without_carrier_takes_over_only_as_a_last_resort(nodes: int, witnesses: int) -> None:
    sim = start(nodes, witnesses)
    unplug(sim, 2)
    sim.run(1)
    sim.node(1).power_off()
    sim.run(3)
    assert sim.owners() == ["node3" if nodes - witnesses == 3 else "node2"]


@every_topology
def test_brief_loss_on_the_heartbeat_interface_moves_nothing(nodes: int, witnesses: int) -> None:
    sim = start(nodes, witnesses)
    unplug(sim, 1, device=DEVICE)
    sim.run(0.1)
    restore_interface(sim.world, sim.node(1), DEVICE)
    sim.run(2)
    assert (sim.owners(), sim.checker.counts["moving"]) == (["node1"], 0)
