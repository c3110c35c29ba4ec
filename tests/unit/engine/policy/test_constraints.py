"""The constraints between groups, judged by where groups run on two and three simulated nodes."""

from __future__ import annotations

from itertools import product

import pytest
from msgspec.structs import replace

from hbcore.engine.policy.constraints import NodeOptions, assign_nodes
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import ClusterConfig, GroupDef
from tests.support.engine.majority import MajoritySim
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import build_cluster, with_constraint

SIZES = pytest.mark.parametrize("nodes", [2, 3])
WEB, DB = "httpd1", "httpd0"  # they prefer node2 and node1, respectively


def constrained_config(nodes: int, **relations: tuple[str, ...]) -> ClusterConfig:
    """Return a cluster of two groups in which the second has the given constraints on the first."""
    config = build_cluster(nodes, 2)
    first, second = config.groups
    return replace(config, groups=(first, replace(second, **relations)))


def settled_sim(config: ClusterConfig) -> MajoritySim:
    sim = MajoritySim(config)
    sim.run(6)
    return sim


def plan(sim: MajoritySim, node: int, command: Command) -> CommandPlan:
    engine = sim.node(node).engine
    assert engine is not None
    return engine.plan(sim.world.now, command)


@pytest.mark.system
@SIZES
def test_together_group_follows_failover_and_failback(nodes: int) -> None:
    sim = settled_sim(constrained_config(nodes, runs_with=(DB,)))
    assert (sim.owners(DB), sim.owners(WEB)) == (["node1"], ["node1"]), (
        "the constraint overrides the preference for node2"
    )
    sim.node(1).power_off()
    sim.run(5)
    assert (sim.owners(DB), sim.owners(WEB)) == (["node2"], ["node2"])
    sim.node(1).boot()
    sim.run(10)
    assert (sim.owners(DB), sim.owners(WEB)) == (["node1"], ["node1"])


def test_chain_of_colocated_groups_moves_for_its_last_member() -> None:
    sim = MajoritySim(with_constraint(build_cluster(2, 3), "runs_with"))
    last = sim.world.config.groups[-1]
    sim.node(1).agents[last.name, last.resources[-1].name] = AgentBehavior(failing=frozenset({"start"}))
    assert sim.node(1).run_command("group-restart", "", last.name) == ""
    sim.run(4)
    assert [sim.owners(group.name) for group in sim.world.config.groups] == [["node2"]] * 3


@SIZES
def test_plan_includes_the_moves_of_colocated_groups(nodes: int) -> None:
    sim = settled_sim(constrained_config(nodes, runs_with=(DB,)))
    assert plan(sim, 1, Command(CommandVerb.MOVE, "node2", WEB)).refused == "cannot-move"
    move_plan = plan(sim, 1, Command(CommandVerb.MOVE, "node2", DB))
    assert [(step.subject, step.to) for step in move_plan.steps if step.kind == "move"] == [
        (DB, "node2"),
        (WEB, "node2"),
    ]
    forecast = plan(sim, 2, Command(CommandVerb.IF_OFF, "node1"))
    assert [(step.subject, step.to) for step in forecast.steps] == [(DB, "node2"), (WEB, "node2")]
    assert sim.node(1).run_command("standby", "node1") == ""
    sim.run(5)
    assert (sim.owners(DB), sim.owners(WEB)) == (["node2"], ["node2"])


@SIZES
def test_plan_moves_no_group_to_the_node_being_vacated(nodes: int) -> None:
    sim = settled_sim(constrained_config(nodes, prefers_apart=(DB,)))
    for verb in (CommandVerb.STANDBY, CommandVerb.IF_OFF):
        moved = {step.subject: step.to for step in plan(sim, 2, Command(verb, "node1")).steps if step.kind == "move"}
        assert moved == {DB: f"node{nodes}"}, verb


@pytest.mark.system
@SIZES
def test_apart_groups_share_a_node_only_while_no_other_is_available(nodes: int) -> None:
    sim = settled_sim(constrained_config(nodes, prefers_apart=(DB,)))
    assert (sim.owners(DB), sim.owners(WEB)) == (["node1"], ["node2"])
    for number in range(2, nodes + 1):
        sim.node(number).request_shutdown()
        sim.run(3)
    expected_owners = ["node1"] if nodes == 2 else []
    assert (sim.owners(DB), sim.owners(WEB)) == (expected_owners, expected_owners)
    sim.node(2).start_hbcored()
    sim.run(10)
    assert (sim.owners(DB), sim.owners(WEB)) == (["node1"], ["node2"])


def test_apart_constraint_also_applies_to_the_referenced_group() -> None:
    sim = settled_sim(constrained_config(3, prefers_apart=(DB,)))
    sim.node(1).power_off()
    sim.run(2)
    assert (sim.owners(DB), sim.owners(WEB)) == (["node3"], ["node2"]), (
        "node2 is next in preference, but runs the other group"
    )


@pytest.mark.system
@SIZES
def test_after_constraint_delays_the_start_but_does_not_propagate_a_stop(nodes: int) -> None:
    sim = settled_sim(constrained_config(nodes, starts_after=(DB,)))
    assert (sim.owners(DB), sim.owners(WEB)) == (["node1"], ["node2"])
    assert sim.node(1).run_command("group-stop", "", DB) == ""
    sim.run(3)
    assert (sim.owners(DB), sim.owners(WEB)) == ([], ["node2"])
    assert sim.node(2).run_command("group-stop", "", WEB) == ""
    sim.run(3)
    assert sim.node(2).run_command("group-start", "", WEB) == ""
    sim.run(5)
    assert sim.owners(WEB) == [], "the group must wait for its dependency"
    assert sim.node(1).run_command("group-start", "", DB) == ""
    sim.run(5)
    assert (sim.owners(DB), sim.owners(WEB)) == (["node1"], ["node2"])


def test_group_does_not_fail_back_to_a_node_that_its_rival_is_about_to_take() -> None:
    config = constrained_config(3, prefers_apart=(DB,), prefer=("node1", "node2", "node3"))
    sim = settled_sim(config)
    assert sim.node(1).run_command("standby", "node1") == ""
    sim.run(2)
    assert (sim.owners(DB), sim.owners(WEB)) == (["node3"], ["node2"])
    assert plan(sim, 2, Command(CommandVerb.ONLINE, "node1")).expected == ((DB, "node1"),)
    sim.checker.counts.clear()
    assert sim.node(2).run_command("online", "node1") == ""
    sim.run(4)
    assert (sim.owners(DB), sim.owners(WEB), sim.checker.counts["group-stopped"]) == (["node1"], ["node2"], 1)


def test_preview_omits_a_failback_that_the_owner_has_suspended() -> None:
    sim = settled_sim(build_cluster(3))
    assert sim.node(1).run_command("standby", "node1") == ""
    sim.run(2)
    engine, online = sim.node(3).engine, Command(CommandVerb.ONLINE, "node1")
    assert engine is not None
    assert engine.plan(sim.world.now, online).expected == ((DB, "node1"),)
    damped_plan = engine.plan(sim.world.now, online, [DB])
    assert (damped_plan.expected, damped_plan.steps[-1].code) == ((), "failback-damped")


def test_targets_stay_valid_in_whatever_order_the_groups_move() -> None:
    """Three mutual rivals on two nodes: one that arrives early must not push the others elsewhere."""
    nodes = ("node1", "node2")
    groups = [GroupDef(name, nodes, (), prefers_apart=tuple("abc"[:number])) for number, name in enumerate("abc")]

    def assign(locations: tuple[str, ...]) -> dict[str, str]:
        return assign_nodes(
            groups, {name: NodeOptions(node, nodes) for name, node in zip("abc", locations, strict=True)}
        )

    targets = assign(("", "", ""))
    assert targets["a"] != targets["b"]
    assert all(assign(locations) == targets for locations in product(*(("", node) for node in targets.values())))
