"""Edits by command and by hand, under faults, on the three topologies (docs/design/configuration.md)."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from hbcore.engine import reconcile
from hbcore.model import config_sync
from tests.sim.scenarios.config_follower import SimConfigFollower, SimFiles
from tests.sim.scenarios.edit_scenario import EditScenario, run_seed
from tests.sim.scenarios.edits import ADDRESSES, SERVICES, build_group
from tests.sim.scenarios.registry import SCENARIOS, run_scenario
from tests.support.sim.swarm import Swarm


@pytest.mark.system
def test_edits_are_safe_and_the_cluster_converges() -> None:
    assert {seed: result.violations[0] for seed in range(3) if (result := run_seed(seed)).violations} == {}


@pytest.mark.system
def test_start_is_not_advised_while_a_hanging_stop_holds_up_a_change() -> None:
    seed = 92040
    assert run_seed(seed, swarm=Swarm(seed)).violations == []


def start_cluster(seed: int = 0) -> EditScenario:
    scenario = EditScenario(seed)
    scenario.repair()
    scenario.world.run(5)
    return scenario


def edit_files(node: SimConfigFollower, change: int, *, address: int = 0, instance: int = 0) -> None:
    """Leave only the database's group in the node's files, with this address and instance of the database."""
    config = node.files.config
    group = build_group(config.resource_nodes, ADDRESSES[address], SERVICES["fs"][0], SERVICES["db"][instance])
    node.files = SimFiles(replace(config, groups=(group,)), node.files.changes | {change})


def commit_comment(scenario: EditScenario, node: SimConfigFollower, change: int) -> None:
    """Make a local change that needs no confirmation, because it alters no resource."""
    node.files = replace(node.files, changes=node.files.changes | {change})
    assert scenario.apply_locally(node)


def diverge(scenario: EditScenario) -> None:
    first, second = scenario.nodes
    for change, node in enumerate((first, second, second)):
        commit_comment(scenario, node, change)


def create_siblings(scenario: EditScenario) -> None:
    for change, node in enumerate(scenario.nodes):
        commit_comment(scenario, node, change)


def boot_with_edited_files(scenario: EditScenario) -> None:
    for node in scenario.nodes:
        node.machine.power_off()
    edit_files(scenario.nodes[0], 1, instance=1)
    scenario.repair()


def fail_over_before_hot_restart(scenario: EditScenario) -> None:
    first, second = scenario.nodes
    edit_files(second, 1, instance=1)
    second.files = replace(second.files, config=replace(second.files.config, logfile="/var/log/other"))
    assert scenario.apply(second, second.files)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(second, "reload", lambda: None)
        scenario.world.run(1)
        first.machine.request_shutdown()
        scenario.world.run(4)


def change_argument(scenario: EditScenario) -> None:
    edit_files(scenario.nodes[0], 1, instance=1)
    assert scenario.apply(scenario.nodes[0], scenario.nodes[0].files)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("story", "module", "rule", "result", "invariant"),
    [
        (diverge, config_sync, "is_ancestor", True, "C1"),
        (boot_with_edited_files, config_sync, "list_edited_groups", [], "C2"),
        (fail_over_before_hot_restart, config_sync, "is_compatible", True, "C3"),
        (create_siblings, config_sync, "are_siblings", False, "L1"),
        (change_argument, reconcile, "list_stops", [], "S1"),
    ],
)
def test_invariant_fails_without_its_rule(
    monkeypatch: pytest.MonkeyPatch,
    story: Callable[[EditScenario], None],
    module: object,
    rule: str,
    result: object,
    invariant: str,
) -> None:
    def find_violations() -> set[str]:
        scenario = start_cluster()
        story(scenario)
        scenario.world.run(5)
        if not scenario.settle():
            scenario.checker.fail_convergence()
        return {violation.invariant for violation in scenario.checker.violations}

    assert find_violations() == set()
    monkeypatch.setattr(module, rule, lambda *_: result)
    assert invariant in find_violations()


@pytest.mark.slow
@pytest.mark.parametrize("topology", range(3))
def test_node_with_a_longer_history_starts_no_second_database(topology: int) -> None:
    scenario = start_cluster(topology)
    first, second, *others = scenario.nodes
    first.machine.request_shutdown()
    scenario.world.run(4)
    edit_files(second, 1, address=2)
    assert scenario.apply(second, second.files)
    scenario.world.run(6)
    for change in (2, 3):
        commit_comment(scenario, first, change)
    scenario.repair()
    scenario.world.run(8)
    assert second.reports_divergence
    assert len(second.machine.kernel.services) == 2
    scenario.world.network.interface_faults[second.machine.index, "eth0"] = "silent"
    scenario.world.run(4)
    if others:
        scenario.apply(first, first.files, force=True)
    scenario.world.run(15)
    assert scenario.settle()
    assert scenario.checker.violations == []


def test_edited_files_are_not_reverted_on_a_diverged_node_that_has_committed_them() -> None:
    scenario = start_cluster()
    first, second = scenario.nodes
    for node in scenario.nodes:
        node.machine.power_off()
    config = first.files.config
    for change, node in enumerate(scenario.nodes):  # the groups swap a service, which takes two versions
        services = ([SERVICES["web"][0]], []) if node is first else ([], [SERVICES["web"][0]])
        groups = (build_group(config.resource_nodes, ADDRESSES[n], *services[n], exclusive=False) for n in range(2))
        node.files = SimFiles(replace(config, groups=tuple(groups)), frozenset({change}))
        assert scenario.apply_locally(node)
    first.files = edited = second.files
    scenario.repair()
    scenario.world.run(10)
    assert first.files == second.files == second.head.files == edited
    assert first.reports_divergence and not first.machine.omitted_groups
    assert scenario.apply(first, edited, force=True)
    scenario.world.run(10)
    assert first.head.ref == second.head.ref and first.head.files == edited
    assert scenario.checker.violations == []


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 1, 2, 114, 174])
def test_groups_that_are_limited_to_some_nodes_are_safe_and_converge(seed: int) -> None:
    assert run_scenario(SCENARIOS["limited"].run_seed, seed, Swarm(seed)).violations == []
