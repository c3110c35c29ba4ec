"""Structural changes happen one at a time, on a simulated cluster whose owner is node1.

See docs/design/configuration.md#changes.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.operator.config_forecast import ProposedGroups, forecast_change, require_admission
from hbcore.engine.policy.admission import NO_MAJORITY, NODE_UNREACHABLE, PENDING, find_refusal
from hbcore.engine.state import EngineState
from hbcore.model.commands import CommandRefusedError
from hbcore.model.config import SECOND, ConfigVersion, GroupDef, Resource
from hbcore.model.timing import PROFILES
from tests.support.engine.majority import DB, PROXY, MajoritySim, boot, cold_start, database_config, nodes_running
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine

PAIR, WITH_WITNESS, THREE = (
    replace(database_config(nodes, witnesses=witnesses), timing=PROFILES["vm"], version=ConfigVersion(1, 1))
    for nodes, witnesses in ((2, 0), (3, 1), (3, 0))
)
NEW_GROUP = GroupDef("mail", ("node1", "node2"), (Resource("mail", "script", "mail"),), False)
Groups = tuple[GroupDef, ...]


def read_state(machine: SimMachine) -> EngineState:
    assert machine.engine is not None
    machine.engine.state.extend_steady_state(machine.now)
    return machine.engine.state


def judge(
    machine: SimMachine,
    groups: Groups | None = None,
    *,
    superseded: tuple[ConfigVersion, ...] = (),
    local_only: bool = False,
) -> str:
    """Return the code of the refusal, or "". By default, the change adds a group."""
    if groups is None:
        groups = (*machine.config.groups, NEW_GROUP)
    refusal = find_refusal(read_state(machine), groups, machine.now, superseded=superseded, local_only=local_only)
    return refusal.code if refusal else ""


def commit(groups: Groups, *machines: SimMachine) -> None:
    for machine in machines:
        number = machine.config.version.number + 1
        assert machine.load_config(replace(machine.config, groups=groups, version=ConfigVersion(number, number)))


def retitle(groups: Groups) -> Groups:
    return tuple(replace(group, title="shop") for group in groups)


def drop_proxy(groups: Groups) -> Groups:
    return tuple(replace(group, resources=group.resources[:-1]) for group in groups)


def test_lost_server_bars_only_structural_changes_until_it_is_confirmed_off() -> None:
    sim = MajoritySim(THREE)
    sim.node(3).power_off()
    sim.run(5)
    for groups in (None, (), drop_proxy(THREE.groups)):
        assert judge(sim.node(1), groups) == NODE_UNREACHABLE
    assert judge(sim.node(1), retitle(THREE.groups)) == ""
    assert judge(sim.node(1), (replace(THREE.groups[0], prefer=("node1", "node2")),)) == "", "as in `node remove`"
    assert judge(sim.node(1), THREE.groups, superseded=(ConfigVersion(2, 9),)) == NODE_UNREACHABLE
    assert sim.node(1).run_command("fence", "node3") == ""
    assert judge(sim.node(1)) == ""


def test_server_that_has_never_started_must_be_confirmed_off() -> None:
    sim = cold_start(THREE)
    boot(sim, 1, 2)
    sim.run(THREE.timing.initdead_ns / SECOND + 3)
    assert judge(sim.node(1)) == NODE_UNREACHABLE
    assert sim.node(1).run_command("fence", "node3") == ""
    assert judge(sim.node(1)) == ""


def test_witness_counts_only_toward_the_majority() -> None:
    sim = MajoritySim(WITH_WITNESS)
    commit(retitle(WITH_WITNESS.groups), sim.node(1), sim.node(2))
    sim.run(1)
    assert judge(sim.node(1)) == ""
    sim.node(2).request_shutdown()
    sim.run(2)
    assert judge(sim.node(1)) == PENDING
    commit(retitle(WITH_WITNESS.groups), sim.node(3))
    sim.run(1)
    assert judge(sim.node(1)) == ""
    sim.node(3).power_off()
    sim.run(4)
    assert judge(sim.node(1)) == NO_MAJORITY


def test_forced_quorum_needs_a_confirmation_even_for_nodes_that_have_left() -> None:
    sim = MajoritySim(THREE)
    sim.node(2).request_shutdown()
    sim.node(3).request_shutdown()
    sim.run(10)
    assert sim.node(1).run_command("force-quorum") == ""
    for node in ("node2", "node3"):
        sim.run(1)
        assert judge(sim.node(1)) == NODE_UNREACHABLE
        assert sim.node(1).run_command("fence", node) == ""
    assert judge(sim.node(1)) == ""


def test_server_with_another_version_is_awaited_unless_the_change_replaces_that_version() -> None:
    sim = MajoritySim(PAIR)
    sim.run(4)
    commit((), sim.node(2))
    sim.world.run(1)
    assert judge(sim.node(1)) == judge(sim.node(2)) == PENDING
    assert judge(sim.node(1), local_only=True) == PENDING, "edited files must not skip the removal"
    assert judge(sim.node(1), superseded=(sim.node(2).config.version,)) == ""


def test_version_that_is_committed_but_not_loaded_is_awaited() -> None:
    machine = MajoritySim(PAIR).node(1)
    undo = ProposedGroups(PAIR.groups, False, parent=ConfigVersion(2, 2))
    with pytest.raises(CommandRefusedError, match=PENDING):
        require_admission(read_state(machine), undo, machine.now)


@pytest.mark.parametrize("groups", [(), drop_proxy(PAIR.groups)], ids=["group", "resource"])
@pytest.mark.parametrize("crash", ["daemon", pytest.param("pulse", marks=pytest.mark.slow)])
def test_removal_is_applied_only_once_the_resources_have_stopped(groups: Groups, crash: str) -> None:
    """Neither a version that is not structural nor new daemons hide what still runs."""
    sim = MajoritySim(PAIR)
    sim.run(4)
    machines = sim.world.machines
    sim.node(1).agents[PROXY] = AgentBehavior(stop_ns=4 * SECOND)
    commit(groups, *machines)
    sim.world.run(0.5)
    assert judge(sim.node(1), local_only=True) == PENDING
    assert judge(sim.node(2), retitle(groups)) == ""
    commit(retitle(groups), *machines)
    for machine in machines:
        sim.world.crash(machine, crash)
    refusals = set()
    for _ in range(120):
        sim.world.run(0.1)
        if nodes_running(sim, PROXY):
            refusals |= {judge(machine) for machine in machines if machine.engine}
    assert PENDING in refusals and "" not in refusals
    assert judge(sim.node(1)) == judge(sim.node(2)) == ""


@pytest.mark.system
@pytest.mark.parametrize("is_removed", [True, False], ids=["group", "resource"])
@pytest.mark.parametrize("exclusive", [True, False])
def test_failed_stop_bars_changes_until_the_cleanup(exclusive: bool, is_removed: bool) -> None:
    config = replace(PAIR, groups=(replace(PAIR.groups[0], exclusive=exclusive),))
    sim = MajoritySim(config)
    sim.run(4)
    sim.node(1).agents[PROXY] = AgentBehavior(failing=frozenset({"stop"}))
    commit(() if is_removed else drop_proxy(config.groups), *sim.world.machines)
    sim.world.run(15)
    assert judge(sim.node(1)) == judge(sim.node(2)) == "change-stop-failed"
    sim.node(1).kernel.services.discard(PROXY)
    assert sim.node(1).run_command("cleanup", group=DB[0]) == ""
    sim.world.run(8)
    assert judge(sim.node(1)) == judge(sim.node(2)) == ""


@pytest.mark.system
@pytest.mark.parametrize("fault", ["failing", "hanging"])
def test_change_whose_start_fails_can_be_undone_at_any_time(fault: str) -> None:
    sim = MajoritySim(PAIR)
    sim.run(4)
    for machine in sim.world.machines:
        machine.agents[PROXY] = replace(AgentBehavior(start_ns=SECOND), **{fault: frozenset({"start"})})
    (group,) = PAIR.groups
    *kept, proxy = group.resources
    commit((replace(group, resources=(*kept, replace(proxy, args=("typo",)))),), *sim.world.machines)
    for _ in range(20):
        sim.world.run(0.5)
        for machine in sim.world.machines:
            forecast_change(read_state(machine), ProposedGroups(PAIR.groups, False), machine.now)


def test_group_in_maintenance_gets_no_new_ordered_dependent() -> None:
    sim = MajoritySim(PAIR)
    sim.run(4)
    primary = PAIR.groups[0].name
    colocated = replace(NEW_GROUP, runs_with=(primary,))
    groups = (*PAIR.groups, replace(colocated, starts_after=(primary,)))
    assert judge(sim.node(1), groups) == ""
    assert sim.node(1).run_command("maintenance-on", group=primary) == ""
    sim.run(1)
    assert judge(sim.node(1), groups) == "change-primary-in-maintenance"
    assert judge(sim.node(2), groups, local_only=True) == "change-primary-in-maintenance"
    assert judge(sim.node(1), (*PAIR.groups, colocated)) == ""
