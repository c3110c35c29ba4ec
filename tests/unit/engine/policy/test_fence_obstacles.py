"""What the status names as the reason why a group has not been taken over from node1."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.blockers import Obstacle
from hbcore.model.commands import CommandVerb
from hbcore.model.config import ClusterConfig
from hbcore.model.heartbeat import GroupRunState
from tests.support.engine.fenced_cluster import (
    DATABASE,
    DEADTIME_MS,
    GRACE_MS,
    build_fenced_cluster,
    settle,
)
from tests.support.engine.scripted_cluster import ScriptedCluster

THREE = build_fenced_cluster(3)
WITH_WITNESS = build_fenced_cluster(3, witnesses=1)


def lose_owner(config: ClusterConfig, name: str, ms: int = DEADTIME_MS + 1000) -> ScriptedCluster:
    cluster = settle(config, name)
    cluster.silence("node1")
    cluster.run(ms)
    return cluster


@pytest.mark.parametrize(("name", "obstacle"), [("node2", Obstacle.NEEDS_PROOF), ("node3", Obstacle.NO_MAJORITY)])
def test_isolated_server_needs_a_proof_and_an_isolated_witness_a_majority(name: str, obstacle: Obstacle) -> None:
    cluster = settle(WITH_WITNESS, name)
    cluster.silence()
    cluster.run(DEADTIME_MS + 1000)
    assert cluster.obstacle == obstacle


def test_owner_without_a_device_needs_a_proof() -> None:
    assert lose_owner(replace(THREE, fencing=THREE.fencing[1:]), "node2").obstacle == Obstacle.NEEDS_PROOF


def test_owner_whose_device_has_failed_needs_a_proof() -> None:
    cluster = lose_owner(THREE, "node2", GRACE_MS)
    cluster.finish_fence("no route")
    assert cluster.obstacle == Obstacle.NEEDS_PROOF


def test_fence_command_ends_the_grace_period() -> None:
    cluster = lose_owner(THREE, "node2")
    assert cluster.obstacle == Obstacle.GRACE_PERIOD
    cluster.command(CommandVerb.FENCE, "node1", device=True)
    assert cluster.obstacle == Obstacle.FENCING


def test_pair_names_the_grace_period_even_before_the_step_that_follows_the_loss() -> None:
    cluster = lose_owner(build_fenced_cluster(2), "node2", DEADTIME_MS - 1000)
    cluster.pause(1)
    assert cluster.obstacle == Obstacle.GRACE_PERIOD


@pytest.mark.parametrize(
    ("report", "obstacle"),
    [
        pytest.param({}, Obstacle.FENCING, id="votes for the owner"),
        pytest.param({"vote": "", "located": False}, Obstacle.FENCING, id="has lost its vote"),
        pytest.param({"vote": ""}, Obstacle.NEEDS_PROOF, id="saw a shutdown"),
        pytest.param({"state": GroupRunState.FAILED, "failed": True}, Obstacle.NO_SUCCESSOR, id="cannot start"),
    ],
)
def test_witness_infers_the_obstacle_from_the_surviving_server(report: dict[str, Any], obstacle: Obstacle) -> None:
    cluster = lose_owner(WITH_WITNESS, "node3", GRACE_MS)
    cluster.report("node2", **report)
    cluster.run(1000)
    assert cluster.obstacle == obstacle


@pytest.mark.parametrize(
    ("verb", "node", "group", "obstacle"),
    [
        (CommandVerb.STANDBY, "node2", "", Obstacle.SUCCESSORS_IN_STANDBY),
        (CommandVerb.STOP, "", DATABASE, Obstacle.NO_SUCCESSOR),
    ],
)
def test_witness_knows_that_a_command_prevents_fencing(
    verb: CommandVerb, node: str, group: str, obstacle: Obstacle
) -> None:
    cluster = lose_owner(WITH_WITNESS, "node3")
    cluster.command(verb, node, group)
    assert cluster.obstacle == obstacle


def test_witness_reports_no_successor_if_every_server_is_lost() -> None:
    cluster = settle(build_fenced_cluster(5, witnesses=3), "node3")
    cluster.silence("node1", "node2")
    cluster.run(DEADTIME_MS + 1000)
    assert cluster.obstacle == Obstacle.NO_SUCCESSOR


def test_failed_stop_is_the_obstacle_only_while_its_node_is_heard() -> None:
    cluster = settle(replace(THREE, fencing=()), "node2")
    cluster.report("node1", state=GroupRunState.STOPPING)
    cluster.run(1000)
    assert cluster.obstacle == Obstacle.LEFT_TO_PEER
    cluster.report("node1", state=GroupRunState.BLOCKED)
    cluster.run(1000)
    assert cluster.obstacle == Obstacle.PEER_BLOCKED
    cluster.peers["node1"].deaf_to = {"node2"}
    cluster.run(GRACE_MS)
    assert cluster.obstacle == Obstacle.PEER_BLOCKED
    cluster.silence("node1")
    cluster.run(GRACE_MS)
    assert cluster.obstacle == Obstacle.NEEDS_PROOF


def test_failed_stop_of_a_stray_copy_is_no_obstacle_while_the_group_runs() -> None:
    cluster = settle(THREE, "node2")
    cluster.report("node3", state=GroupRunState.BLOCKED, stray=True)
    cluster.run(1000)
    assert cluster.obstacle == Obstacle.LEFT_TO_PEER
