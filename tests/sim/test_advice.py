"""The status advises a command only in a state in which the planner accepts it."""

from __future__ import annotations

import pytest

from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.schema.actions import Action
from hbcore.api.schema.status import ClusterStatus
from hbcore.daemon.api.joining import has_joined, must_await_join
from hbcore.engine.operator import planner
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.events import DuplicateNodeName
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import (
    DEVICE,
    build_cluster,
    with_constraint,
    with_ping_node,
    with_takeover_delay,
    with_watchdog,
)
from tests.support.sim.health_observer import status_of
from tests.support.sim.invariants.majority import MajorityChecker


def start_cluster(config: ClusterConfig) -> SimWorld:
    world = SimWorld(config, MajorityChecker(), ppm=(0.0,) * len(config.nodes), offset_ns=(0,) * len(config.nodes))
    for machine in world.machines:
        machine.boot()
    world.run(2)
    return world


def read_status(machine: SimMachine) -> ClusterStatus:
    status = status_of(machine)
    assert status is not None
    return status


def find_refusal(machine: SimMachine, command: str) -> str:
    refusal = read_status(machine).find_refusal(command)
    return refusal.code if refusal else ""


def is_shown(machine: SimMachine, command: str) -> bool:
    """True if a next action, a further step or a reason has the command."""
    status = read_status(machine)
    texts = [reason.text for group in status.groups for reason in group.reasons]
    for incident in list_incidents(status):
        texts += [f"`{incident.action.command}`", incident.action.text.text]
        texts += [step.text for step in incident.further_steps]
    return any(f"`{command}`" in text for text in texts)


def test_nothing_is_planned_for_the_status_of_a_healthy_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start_cluster(build_cluster(3, exclusive_groups=1))
    monkeypatch.delattr(planner, "plan_own_steps")
    assert [read_status(machine).refusals for machine in world.machines] == [[]] * 3


def test_start_of_a_stopped_group_is_advised_only_with_quorum() -> None:
    world = start_cluster(build_cluster(3))
    node, *others = world.machines
    (group,) = world.config.groups
    command = f"hbctl group start {group.display_name}"
    assert node.run_command("group-stop", group=group.name) == ""
    world.run(1)
    assert is_shown(node, command)
    for machine in others:
        machine.power_off()
    world.run(2)
    assert find_refusal(node, command) == "command-no-quorum"
    assert not is_shown(node, command)


def test_forced_quorum_is_not_advised_while_the_watchdog_may_be_awaited() -> None:
    world = start_cluster(with_watchdog(build_cluster(3, exclusive_groups=1)))
    (group,) = world.config.groups
    owner, *others = world.machines
    owner.agents[group.name, group.resources[-1].name] = AgentBehavior(stop_ns=10 * SECOND)
    for machine in others:
        machine.power_off()
    world.run(3)
    assert find_refusal(owner, "hbctl cluster force-quorum") == "force-watchdog"
    assert not is_shown(owner, "hbctl cluster force-quorum")


def test_forced_quorum_is_advised_after_initdead_and_only_on_a_server() -> None:
    world = start_cluster(build_cluster(3, witnesses=1))
    command = "hbctl cluster force-quorum"
    for node, refusal in ((world.machines[0], ""), (world.machines[2], "force-witness")):
        for machine in world.machines:
            machine.power_off()
        node.boot()
        world.run(2)
        assert not is_shown(node, command)
        world.run(world.config.timing.initdead_ns / SECOND + 2)
        assert (find_refusal(node, command), is_shown(node, command)) == (refusal, not refusal)


@pytest.mark.parametrize("is_answering", [True, False], ids=["answering", "off"])
def test_node_that_has_started_alone_advises_a_confirmation_only_once_it_accepts_one(is_answering: bool) -> None:
    config = with_takeover_delay(build_cluster(2, exclusive_groups=1))
    world = start_cluster(config)
    home, other = world.machines
    other.run_command("group-move", home.name, config.groups[0].name)
    world.run(1)
    command = f"hbctl fence confirm {home.name}"
    other.power_off()
    (home.freeze if is_answering else home.power_off)()
    other.boot()
    world.run(2)
    assert find_refusal(other, command) == "fence-node-awaited"
    assert not is_shown(other, command)
    world.run(config.timing.initdead_ns / SECOND + 2)
    assert find_refusal(other, command) == ("fence-vip-responds" if is_answering else "")
    assert is_shown(other, command) != is_answering


def test_retry_is_not_promised_on_a_lost_node() -> None:
    world = start_cluster(build_cluster(3))
    (group,) = world.config.groups
    _, target, observer = world.machines
    target.agents[group.name, group.resources[-1].name] = AgentBehavior(failing=frozenset({"start"}))
    assert observer.run_command("group-move", target.name, group.name) == ""
    world.run(2)
    assert "why-start-failed-peer" in {reason.code for reason in read_status(observer).groups[0].reasons}
    target.power_off()
    world.run(1)
    assert "why-start-failed-peer" not in {reason.code for reason in read_status(observer).groups[0].reasons}


def test_node_that_boots_unplugged_advises_checking_its_own_cable() -> None:
    world = start_cluster(with_ping_node(build_cluster(2, exclusive_groups=1)))
    node = world.machines[1]
    node.power_off()
    world.network.interface_faults[node.index, DEVICE] = "down"
    node.boot()
    world.run(world.config.timing.initdead_ns / SECOND + 5)
    assert list_incidents(read_status(node))[0].action.text.code == "remedy-alarm-carrier"


def test_primary_stays_in_maintenance_while_its_dependent_cannot_be_probed() -> None:
    world = start_cluster(with_constraint(build_cluster(2, groups=2), "runs_with", "starts_after"))
    dependent = world.config.groups[-1]
    owner = world.machines[world.active_nodes(dependent.name)[0]]
    key = dependent.name, dependent.resources[-1].name
    assert owner.run_command("maintenance-on") == ""
    world.run(1)
    owner.agents[key] = AgentBehavior(is_missing=True)
    assert owner.run_command("maintenance-off") == ""
    world.run(3)
    assert [group.maintenance for group in read_status(owner).groups] == ["ending", "ending"]
    owner.agents[key] = AgentBehavior()
    world.run(8)
    assert [(group.maintenance, group.state) for group in read_status(owner).groups] == [("off", "started")] * 2


def is_joined(machine: SimMachine) -> bool:
    assert machine.engine is not None
    machine.engine.state.extend_steady_state(machine.now)
    return has_joined(machine.engine.state, machine.now)


@pytest.mark.parametrize("size", [2, 3])
def test_node_joins_when_it_hears_a_peer_or_after_initdead(size: int) -> None:
    world = start_cluster(build_cluster(size))
    first, second, *_ = world.machines
    assert is_joined(first)
    for machine in world.machines:
        machine.power_off()
    first.boot()
    world.run(3)
    assert not is_joined(first)
    second.boot()
    world.run(2)
    assert is_joined(first)
    for machine in world.machines:
        machine.power_off()
    first.boot()
    world.run(world.config.timing.initdead_ns / SECOND + 1)
    assert is_joined(first)


def test_commands_that_keep_a_group_from_starting_do_not_await_the_join() -> None:
    engine = start_cluster(build_cluster(2)).machines[0].engine
    assert engine is not None
    verbs = ("group-stop", "standby", "maintenance-on", "online", "group-start", "group-move", "maintenance-off")
    assert [verb for verb in verbs if not must_await_join(engine.state, Action(verb=verb))] == list(verbs[:3])
    assert must_await_join(engine.state, Action(verb="standby", node="node2"))


@pytest.mark.parametrize("node_count", [2, 3])
def test_host_with_a_duplicate_name_refuses_every_command_without_waiting(node_count: int) -> None:
    machine = start_cluster(build_cluster(node_count, exclusive_groups=1)).machines[0]
    machine.send_event(DuplicateNodeName(machine.now, refused=True))
    assert machine.engine is not None
    state = machine.engine.state
    for verb in CommandVerb:
        plan = planner.plan_command(state, Command(verb, "node2", next(iter(state.groups))), machine.now)
        assert (plan.refused == "command-duplicate-name") == (verb is not CommandVerb.SHUTDOWN)
        assert not must_await_join(state, Action(verb=verb))
