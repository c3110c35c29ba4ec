"""The cluster does what its previews and forecasts say. `python -m tests.tools.placement` runs many more cases."""

from __future__ import annotations

from itertools import compress, product

import pytest
from msgspec.structs import replace

from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import SECOND, FenceDevice, GroupDef
from hbcore.model.events import Actor, CommandReceived
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import build_cluster
from tests.support.sim.placement_cases import PlacementCase, get_engine, run_case

# Only the first node is lost, so the other two of three nodes are interchangeable.
FENCED_SUBSETS = [
    pytest.param(flags, id="".join(str(int(flag)) for flag in flags))
    for nodes in (2, 3)
    for flags in product((False, True), repeat=nodes)
    if flags[1:] != (False, True)
]


@pytest.mark.system
@pytest.mark.parametrize("seed", range(2))
def test_generated_case_follows_its_previews(seed: int) -> None:
    case = run_case(seed)
    assert case.problems == [], case.history
    assert case.counts["if-off"] == 1 and case.counts.total() > 2


@pytest.mark.system
@pytest.mark.parametrize("has_device", FENCED_SUBSETS)
def test_forecast_and_risks_agree_with_the_engine_on_fencing(has_device: tuple[bool, ...]) -> None:
    config = build_cluster(len(has_device), exclusive_groups=1)
    fencing = tuple(FenceDevice(node, "fence_lab") for node in compress(config.nodes, has_device))
    case = PlacementCase(0, replace(config, fencing=fencing))
    machines = case.world.machines
    for machine in machines:
        get_engine(machine).state.extend_steady_state(machine.now)
    statuses = [build_status(get_engine(machine), StatusInputs(), machine.now) for machine in machines]
    assert len({(status.protection.level, *(gap.code for gap in status.protection.gaps)) for status in statuses}) == 1
    (step,) = case.lose_node(machines[0]).steps
    assert case.problems == []
    assert (step.code == "after-fencing") is any(entry.code == "fenced" for entry in case.world.log) is has_device[0]
    assert {status.groups[0].takeover for status in statuses} == {"auto" if case.locate()["mysqld0"] else "manual"}


@pytest.mark.parametrize(("nodes", "exclusive"), [(2, False), (3, True)])
def test_group_runs_although_the_nodes_disagree_about_its_target(nodes: int, exclusive: bool) -> None:
    case, rival, group = _damp_failback_of_rival(nodes, exclusive)
    first, second = case.world.config.resource_nodes
    assert case.settle() == {group.name: 1}
    assert case.locate() == {rival.name: second, group.name: first}


@pytest.mark.parametrize("nodes", [2, 3])
def test_started_group_is_not_passed_to_the_node_of_its_rival(nodes: int) -> None:
    case, rival, group = _damp_failback_of_rival(nodes, exclusive=False, shares_preference=True)
    first, second = case.world.config.resource_nodes
    case.settle()
    case.execute(Command(CommandVerb.STOP, group=group.name), case.world.machines[0])
    logged, start = len(case.world.log), Command(CommandVerb.START, group=group.name)
    machine = case.world.machines[0]
    assert get_engine(machine).plan(machine.now, start, [rival.name]).expected == ((group.name, first),)
    case.execute(start, machine)
    assert "handed-over" not in [entry.code for entry in case.world.log[logged:]]
    assert case.locate() == {rival.name: second, group.name: first}


def test_group_starts_once_on_the_node_that_its_rival_is_leaving() -> None:
    config = build_cluster(2, 2)
    first, second = config.resource_nodes
    rival, group = (replace(item, failback=False, prefer=(first, second)) for item in config.groups)
    case = PlacementCase(0, replace(config, groups=(rival, replace(group, prefers_apart=(rival.name,)))))
    machine, owner = case.world.machines
    case.execute(Command(CommandVerb.MOVE, second, rival.name), machine)
    case.execute(Command(CommandVerb.STOP, group=group.name), machine)
    owner.agents[rival.name, rival.resources[-1].name] = AgentBehavior(stop_ns=3 * SECOND)
    plan = get_engine(machine).plan(machine.now, Command(CommandVerb.MOVE, first, rival.name))
    machine.send_event(CommandReceived(99, plan, Actor(0)))
    case.world.run(0.3)
    logged = len(case.world.log)
    case.execute(Command(CommandVerb.START, group=group.name), machine)
    case.world.run(15)
    assert sorted(entry.node for entry in case.world.log[logged:] if entry.code == "group-started") == [first, second]
    assert case.locate() == {rival.name: first, group.name: second}


@pytest.mark.parametrize("nodes", [2, 3])
def test_group_does_not_fail_back_while_its_rival_restarts_there(nodes: int) -> None:
    case, rival, _ = _damp_failback_of_rival(nodes, exclusive=False)
    case.settle()
    case.world.run(30)
    locations, owner = case.locate(), case.world.machines[1]
    service = (rival.name, rival.resources[-1].name)
    owner.agents[service] = AgentBehavior(start_ns=5 * SECOND)
    owner.kernel.services.discard(service)
    logged = len(case.world.log)
    case.world.run(40)
    codes = [entry.code for entry in case.world.log[logged:]]
    assert "resource-failed" in codes and "moving" not in codes
    assert case.locate() == locations


def _damp_failback_of_rival(
    nodes: int, exclusive: bool, shares_preference: bool = False
) -> tuple[PlacementCase, GroupDef, GroupDef]:
    """Only the owner knows that the rival's failback is damped, so each server takes the other for the target."""
    config = build_cluster(nodes, 2, nodes - 2)
    first, second = config.resource_nodes
    rival, group = (replace(item, exclusive=exclusive, failback=True) for item in config.groups)
    rival = replace(rival, prefer=(first, second))
    group = replace(group, prefer=rival.prefer if shares_preference else (second, first), prefers_apart=(rival.name,))
    case = PlacementCase(0, replace(config, groups=(rival, group)))
    owner = case.world.machines[1]
    case.execute(Command(CommandVerb.STANDBY, first), owner)
    get_engine(owner).state.groups[rival.name].failback.hold()
    plan = get_engine(owner).plan(owner.now, Command(CommandVerb.ONLINE, first))
    owner.send_event(CommandReceived(99, plan, Actor(0)))
    return case, rival, group
