"""A pair starts an exclusive group only with proof that its lost owner has stopped it.

See docs/design/two-nodes.md#proof.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.incidents import list_incidents
from hbcore.engine.controller import find_obstacle
from hbcore.engine.groups.blockers import Obstacle
from hbcore.engine.operator.what_if import forecast_from_config
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, SECOND, ClusterConfig, FenceDevice, Timing
from hbcore.model.effects import PublishReport
from hbcore.model.heartbeat import GroupRunState, NodeMode, OwnershipState
from tests.support.engine.majority import DB, MajoritySim, database_config, nodes_running, run_exclusively
from tests.support.engine.single_node import SingleNode
from tests.support.engine.two_nodes import two_node_config
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import DEVICE, with_ping_node, with_takeover_delay, with_timed_takeover
from tests.support.sim.health_observer import status_of

# With these timers, a timed takeover happens within four seconds.
TIMING = Timing(initdead_ns=SECOND, grace_ns=500 * MS, stop_allowance_ns=500 * MS)
WAIT_S = 5
PAIR = replace(with_ping_node(database_config(2)), timing=TIMING)
DATABASE = replace(two_node_config(exclusive=True), timing=TIMING)


def without_address(config: ClusterConfig) -> ClusterConfig:
    (group,) = config.groups
    services = tuple(resource for resource in group.resources if resource.address is None)
    return replace(config, groups=(replace(group, resources=services),))


def lose_owner(config: ClusterConfig) -> MajoritySim:
    sim = MajoritySim(config)
    assert nodes_running(sim) == ["node1"]
    sim.node(1).power_off()
    run_exclusively(sim, WAIT_S)
    return sim


@pytest.mark.parametrize(
    "config",
    [
        PAIR,
        without_address(PAIR),
        replace(PAIR, pings=()),
        replace(PAIR, watchdog="/dev/watchdog"),
        replace(PAIR, fencing=(FenceDevice("node2", "fence_lab"),)),
        with_takeover_delay(PAIR, SECOND),
    ],
    ids=["plain", "no address", "no ping node", "watchdog", "only the standby has a device", "delayed"],
)
def test_group_waits_for_the_command_that_the_status_advises(config: ClusterConfig) -> None:
    assert forecast_from_config(config)[config.groups[0].name].code == Obstacle.NEEDS_PROOF
    sim = lose_owner(config)
    assert nodes_running(sim) == []
    status = status_of(sim.node(2))
    assert status is not None
    incident, *_ = list_incidents(status)
    assert (incident.state, incident.action.command) == ("critical", "hbctl fence confirm node1")
    assert sim.node(2).run_command("fence", "node1") == ""
    run_exclusively(sim, 2)
    assert nodes_running(sim) == ["node2"]


def test_only_a_group_that_accepts_the_risk_is_taken_over_after_a_timeout() -> None:
    assert nodes_running(lose_owner(with_timed_takeover(PAIR))) == ["node2"]


def test_removal_of_the_option_takes_effect_without_a_restart() -> None:
    sim = MajoritySim(with_timed_takeover(PAIR))
    assert sim.node(1).load_config(PAIR) and sim.node(2).load_config(PAIR)
    run_exclusively(sim, 1)
    sim.node(1).power_off()
    run_exclusively(sim, WAIT_S)
    assert nodes_running(sim) == []


def test_unplugged_owner_that_stops_slowly_is_the_only_writer() -> None:
    sim = MajoritySim(PAIR)
    sim.node(1).agents[DB] = AgentBehavior(stop_ns=(WAIT_S + 1) * SECOND)
    sim.world.network.interface_faults[0, DEVICE] = "silent"
    run_exclusively(sim, WAIT_S)
    assert nodes_running(sim) == ["node1"]
    sim.world.network.heal()
    run_exclusively(sim, WAIT_S + 1)
    assert len(nodes_running(sim)) == 1
    assert not sim.checker.counts["stop-slow"]


def test_owner_that_reboots_needs_no_operator() -> None:
    sim = lose_owner(PAIR)
    sim.node(1).boot()
    run_exclusively(sim, 3)
    assert len(nodes_running(sim)) == 1


@pytest.mark.parametrize(("before", "verb"), [("group-stop", CommandVerb.START), ("standby", CommandVerb.ONLINE)])
def test_plan_promises_no_start_that_needs_a_confirmation(before: str, verb: CommandVerb) -> None:
    sim = MajoritySim(PAIR)
    survivor, (name, _) = sim.node(2), DB
    node, group = ("node2", "") if verb is CommandVerb.ONLINE else ("", name)
    assert survivor.run_command(before, node, group) == ""
    run_exclusively(sim, 1)
    sim.node(1).power_off()
    run_exclusively(sim, 1.5)
    assert survivor.engine is not None
    plan = survivor.engine.plan(survivor.now, Command(verb, node, group))
    assert (plan.steps[-1].kind, plan.steps[-1].code, plan.expected) == ("blocked", Obstacle.NEEDS_PROOF, ())


def test_move_ends_a_delay_only_after_the_confirmation() -> None:
    sim = lose_owner(with_takeover_delay(PAIR, 60 * SECOND))
    survivor, (name, _) = sim.node(2), DB
    assert survivor.run_command("group-move", "node2", name) == "failover-needs-confirmation"
    assert survivor.run_command("fence", "node1") == ""
    assert survivor.run_command("group-move", "node2", name) == ""
    run_exclusively(sim, 2)
    assert nodes_running(sim) == ["node2"]


def standby(config: ClusterConfig = DATABASE) -> SingleNode:
    node = SingleNode(config=config, index=1)
    node.run(600, node.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED), step_ms=100)
    return node


@pytest.mark.parametrize(
    ("config", "ownership", "is_taken"),
    [
        (DATABASE, OwnershipState.NONE, False),
        (DATABASE, OwnershipState.RELEASED, True),
        (with_timed_takeover(DATABASE), OwnershipState.NONE, True),
    ],
)
def test_one_way_peer_must_have_released_the_group(
    config: ClusterConfig, ownership: OwnershipState, is_taken: bool
) -> None:
    """A report that it merely holds nothing may have been overtaken by a release from this node (row S3)."""
    node = standby(config)
    node.run(1000, node.heartbeat(OwnershipState.HOLDS, 4, two_way=False), step_ms=100)
    node.run(3000, node.heartbeat(ownership, 5, two_way=False), step_ms=100)
    assert node.group.is_owner is is_taken
    assert is_taken or find_obstacle(node.engine.state, node.group, node.now) == Obstacle.ONE_WAY


def test_release_is_not_accepted_from_a_peer_that_takes_this_node_for_shut_down() -> None:
    """That peer would claim the group back if the handshake broke off now."""
    peer = standby()
    peer.step(peer.heartbeat(OwnershipState.RELEASED, 5, mode=NodeMode.BYE))
    peer.run(100)
    departures = [effect for effect in peer.effects if isinstance(effect, PublishReport)][-1].report.departures

    node = SingleNode(config=DATABASE)
    event = node.heartbeat(OwnershipState.RELEASED, 7)
    report = replace(event.heartbeat.report, departures=departures)
    node.run(600, replace(event, heartbeat=replace(event.heartbeat, report=report)), step_ms=100)
    assert not node.group.is_owner
    node.run(200, node.heartbeat(OwnershipState.RELEASED, 7), step_ms=100)
    assert node.group.is_owner
