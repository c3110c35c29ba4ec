"""A virtual machine that is reverted to a snapshot with its memory rejoins the cluster without a restart."""

from __future__ import annotations

import pytest

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.schema.status import ClusterStatus
from tests.support.engine.majority import MajoritySim, database_config, nodes_running, run_exclusively
from tests.support.sim.cluster.machine import MachineSnapshot
from tests.support.sim.configs import with_fence_devices, with_ping_node
from tests.support.sim.health_observer import status_of

PAST_ALL_DELAYS_S = 17  # the grace period, the fence delay and the fence device

pytestmark = pytest.mark.system


@pytest.fixture(params=[(2, 0), (3, 1), (3, 0)], ids=["two nodes", "two and a witness", "three nodes"])
def play(request: pytest.FixtureRequest) -> MajoritySim:
    nodes, witnesses = request.param
    play = MajoritySim(with_fence_devices(with_ping_node(database_config(nodes, witnesses=witnesses))))
    assert nodes_running(play) == ["node1"]
    return play


def take_snapshot(play: MajoritySim, node: int) -> MachineSnapshot:
    snapshot = play.node(node).take_snapshot()
    assert snapshot is not None
    return snapshot


def statuses(play: MajoritySim) -> list[ClusterStatus]:
    return [status for machine in play.world.machines if (status := status_of(machine))]


def assert_recovers(play: MajoritySim, owner: str) -> None:
    """The database stays on `owner`, nobody is fenced, and the node rejoins long before the old sequence ends."""
    starts = play.checker.counts["starts"]
    run_exclusively(play, 4)
    assert {node.state for status in statuses(play) for node in status.nodes} == {"online"}
    run_exclusively(play, PAST_ALL_DELAYS_S)
    assert {evaluate_health(status).state for status in statuses(play)} == {"ok"}
    assert (nodes_running(play), play.checker.counts["starts"], play.checker.counts["powered off by fencing"]) == (
        [owner],
        starts,
        0,
    )


@pytest.mark.parametrize("node", [1, 2], ids=["owner", "standby"])
def test_restored_node_is_heard_again(play: MajoritySim, node: int) -> None:
    snapshot = take_snapshot(play, node)
    play.world.run(15)
    play.node(node).restore_snapshot(snapshot)
    assert_recovers(play, "node1")


def test_node_restored_to_an_earlier_boot_is_heard_again(play: MajoritySim) -> None:
    snapshot = take_snapshot(play, 2)
    play.node(2).power_off()
    play.node(2).boot()
    play.world.run(5)
    play.node(2).restore_snapshot(snapshot)
    assert_recovers(play, "node1")


@pytest.mark.parametrize("rebooted", [False, True], ids=["same boot", "earlier boot"])
def test_restored_former_owner_stops_its_database(play: MajoritySim, rebooted: bool) -> None:
    """The snapshot contains a running database, so the overlap cannot be prevented (protection gap H5)."""
    snapshot = take_snapshot(play, 1)
    assert play.node(1).run_command("group-move", "node2", "mysqld0") == ""
    play.world.run(5)
    if rebooted:
        play.node(1).power_off()
        play.node(1).boot()
    play.world.run(10)
    play.node(1).restore_snapshot(snapshot)
    assert nodes_running(play) == ["node1", "node2"]
    play.world.run(2)
    assert nodes_running(play) == ["node2"]
    assert_recovers(play, "node2")


def test_node_is_heard_again_if_its_peer_was_restored_before(play: MajoritySim) -> None:
    for node, age_s in ((2, 3), (1, 15)):
        snapshot = take_snapshot(play, node)
        play.world.run(age_s)
        play.node(node).restore_snapshot(snapshot)
        if node == 2:
            play.world.run(4)
    assert_recovers(play, "node1")
