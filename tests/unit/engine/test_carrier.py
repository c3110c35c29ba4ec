"""Carrier tracking in the simulator. The group has a second address on an interface that carries no heartbeats."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.model.config import Address, Resource
from hbcore.sim.majority_scenario import DEVICE, build_cluster, with_ping_node
from hbcore.sim.network_faults import report_carrier, restore_interface
from tests.support.engine.majority import MajoritySim

pytestmark = pytest.mark.parametrize(
    ("nodes", "witnesses"), [(2, 0), (3, 1), (3, 0)], ids=["two nodes", "two and a witness", "three nodes"]
)
BACKEND = "eth9"


def start(nodes: int, witnesses: int, *, heavy: int = 0) -> MajoritySim:
    config = with_ping_node(build_cluster(nodes, witnesses=witnesses, heavy=heavy))
    (group,) = config.groups
    second = Resource("10.8.1.100", "address", "10.8.1.100", (), Address("10.8.1.100", 24, BACKEND))
    play = MajoritySim(
        replace(config, groups=(replace(group, resources=(group.resources[0], second, *group.resources[1:])),))
    )
    play.run(2)
    play.checker.counts.clear()
    return play


def unplug(play: MajoritySim, *numbers: int, device: str = BACKEND) -> None:
    for number in numbers:
        play.world.network.interface_faults[number - 1, device] = "down"
        report_carrier(play.node(number), device)


def test_non_exclusive_group_moves_at_once_and_returns_with_the_carrier(nodes: int, witnesses: int) -> None:
    play = start(nodes, witnesses)
    unplug(play, 1)
    play.run(0.5)
    assert play.owners() == ["node2"]
    play.run(5)
    assert play.checker.counts["moving"] == 1
    restore_interface(play.world, play.node(1), BACKEND)
    play.run(6)
    assert play.owners() == ["node1"]


def test_exclusive_group_moves_only_after_the_grace_period(nodes: int, witnesses: int) -> None:
    play = start(nodes, witnesses, heavy=1)
    unplug(play, 1)
    play.run(3)
    restore_interface(play.world, play.node(1), BACKEND)
    play.run(1)
    unplug(play, 1)
    play.run(4.5)
    assert (play.owners("mysqld0"), play.checker.counts["moving"]) == (["node1"], 0)
    play.run(2)
    assert play.owners("mysqld0") == ["node2"]


def test_group_with_nowhere_to_go_keeps_running(nodes: int, witnesses: int) -> None:
    play = start(nodes, witnesses)
    unplug(play, *range(1, nodes + 1))
    play.run(7)
    assert (play.owners(), play.checker.counts["moving"]) == (["node1"], 0)
    restore_interface(play.world, play.node(2), BACKEND)
    play.run(2)
    assert play.owners() == ["node2"]


def test_switch_reboot_does_not_move_an_exclusive_group(nodes: int, witnesses: int) -> None:
    """The owner's port returns last."""
    play = start(nodes, witnesses, heavy=1)
    unplug(play, *range(1, nodes + 1))
    play.run(7)
    for number in range(nodes, 0, -1):
        play.run(3 if number == 1 else 0)
        restore_interface(play.world, play.node(number), BACKEND)
    play.run(3)
    assert (play.owners("mysqld0"), play.checker.counts["moving"]) == (["node1"], 0)


def test_node_without_carrier_takes_over_only_as_a_last_resort(nodes: int, witnesses: int) -> None:
    play = start(nodes, witnesses)
    unplug(play, 2)
    play.run(1)
    play.node(1).power_off()
    play.run(3)
    assert play.owners() == ["node3" if nodes - witnesses == 3 else "node2"]


def test_brief_loss_on_the_heartbeat_interface_moves_nothing(nodes: int, witnesses: int) -> None:
    play = start(nodes, witnesses)
    unplug(play, 1, device=DEVICE)
    play.run(0.1)
    restore_interface(play.world, play.node(1), DEVICE)
    play.run(2)
    assert (play.owners(), play.checker.counts["moving"]) == (["node1"], 0)
