"""Commands on a group whose DRBD replica must not be promoted end at once, and give the reason."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.operator.postconditions import PendingCommand
from hbcore.engine.operator.repetition import find_repetition
from hbcore.model.config import Resource
from tests.support.engine.two_nodes import TwoNodeSim, two_node_config


def boot_cluster() -> TwoNodeSim:
    """Return a cluster without fencing, in which node1 has written alone."""
    config = two_node_config(exclusive=True, failback=False)
    (group,) = config.groups
    resources = (Resource("drbddisk", "script", "drbddisk", ("r0",)), *group.resources)
    sim = TwoNodeSim(replace(config, groups=(replace(group, resources=resources),)))
    sim.boot(0)
    sim.boot(1)
    sim.until(lambda: sim.vip_owners() == (0,))
    sim.world.network.cut_replication()
    sim.run(15)
    return sim


def get_last_command(sim: TwoNodeSim) -> PendingCommand:
    engine = sim.nodes[1].engine
    assert engine is not None
    return engine.pending_commands[max(engine.pending_commands)]


@pytest.fixture(scope="module")
def stale() -> TwoNodeSim:
    """Only node2 is left, with an outdated replica."""
    sim = boot_cluster()
    sim.power_off(0)
    sim.run(5)
    return sim


@pytest.mark.parametrize("verb", ["group-start", "group-move", "takeover"])
def test_start_on_an_outdated_replica_is_refused_with_the_reason(stale: TwoNodeSim, verb: str) -> None:
    plan = stale.command(1, verb, "node2", "web")
    assert dict(plan.refused_args)["reason"] == "replica-stale"


def test_cleanup_does_not_succeed_while_the_replica_keeps_the_group_down(stale: TwoNodeSim) -> None:
    plan, machine = stale.command(1, "cleanup", group="web"), stale.nodes[1].machine
    assert machine.engine is not None
    repetition = find_repetition(machine.engine.state, plan, machine.now)
    unmet = repetition.find_unmet(machine.engine.state, machine.now) if repetition else get_last_command(stale).unmet
    assert [condition.code for condition in unmet if condition.final] == ["why-replica-stale"]


@pytest.mark.system
@pytest.mark.parametrize("is_peer_up", [True, False])
def test_start_of_a_stopped_group_fails_only_without_a_current_replica(is_peer_up: bool) -> None:
    sim = boot_cluster()
    assert not sim.command(1, "group-stop", group="web").refused
    sim.run(2)
    if not is_peer_up:
        sim.power_off(0)
    sim.run(5)
    plan = sim.command(1, "group-start", group="web")
    assert [(step.kind, step.node) for step in plan.steps] == [
        ("start", "node1") if is_peer_up else ("blocked", "node2")
    ]
    sim.until(lambda: bool(get_last_command(sim).finished_ns), 5)
    command = get_last_command(sim)
    assert bool(command.done_ns) == is_peer_up
    assert ("why-replica-stale" in {unmet.code for unmet in command.unmet}) != is_peer_up
