"""A hand-started copy of an exclusive group is stopped whatever the owner was doing at the time."""

from __future__ import annotations

import pytest

from hbcore.model.config import SECOND
from tests.support.engine.majority import DB, MajoritySim, database_config, nodes_running, run_exclusively
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.configs import build_cluster

GROUP = "mysqld0"


def start_by_hand(machine: SimMachine) -> None:
    assert machine.daemon is not None
    machine.kernel.addresses.update(machine.world.ips[GROUP])
    machine.kernel.services.add(DB)
    machine.daemon.inspect_host()


@pytest.fixture(params=[(2, 0), (3, 1), (3, 0)], ids=["two nodes", "two and a witness", "three nodes"])
def play(request: pytest.FixtureRequest) -> MajoritySim:
    nodes, witnesses = request.param
    return MajoritySim(database_config(nodes, witnesses=witnesses))


def stop_group(play: MajoritySim) -> None:
    assert play.node(1).run_command("group-stop", group=GROUP) == ""
    play.run(2)  # past the hold-off, so that node1 starts the group again


def test_copy_of_a_stopped_group_is_stopped_before_the_group_starts(play: MajoritySim) -> None:
    stop_group(play)
    start_by_hand(play.node(2))
    play.world.run(1)
    assert play.node(1).run_command("group-start", group=GROUP) == ""
    run_exclusively(play, 2)
    assert nodes_running(play) == ["node1"]


def test_copy_is_stopped_while_the_owner_is_starting(play: MajoritySim) -> None:
    stop_group(play)
    play.node(1).agents[DB] = AgentBehavior(start_ns=2 * SECOND)
    assert play.node(1).run_command("group-start", group=GROUP) == ""
    play.run(0.2)
    start_by_hand(play.node(2))
    play.world.run(5)
    assert nodes_running(play) == ["node1"]


def test_copy_is_stopped_once_the_owner_is_heard_again(play: MajoritySim) -> None:
    play.partition(1)
    play.run(2)
    start_by_hand(play.node(2))
    play.world.run(1)
    play.world.network.heal()
    play.world.run(3)
    assert nodes_running(play) == ["node1"]


@pytest.mark.parametrize("exclusive_groups", [0, 1])
def test_address_of_a_stopped_group_is_removed_from_its_last_owner(exclusive_groups: int) -> None:
    config = build_cluster(2, exclusive_groups=exclusive_groups)
    group = config.groups[0].name
    play = MajoritySim(config)
    owner = play.node(1)
    assert owner.run_command("group-stop", group=group) == ""
    play.run(2)
    assert owner.daemon is not None
    owner.kernel.addresses.update(play.world.ips[group])
    owner.daemon.inspect_host()
    play.world.run(2)
    assert not owner.kernel.addresses
    assert owner.run_command("group-start", group=group) == ""
    play.world.run(3)
    assert play.owners(group) == ["node1"]
