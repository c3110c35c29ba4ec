"""Relations between groups: one follows another one, keeps apart, or starts after it. Two nodes and three."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import ClusterConfig
from hbcore.sim.majority_scenario import build_cluster
from tests.support.engine.majority import MajoritySim

SIZES = pytest.mark.parametrize("nodes", [2, 3])
WEB, DB = "httpd1", "httpd0"  # their homes are node2 and node1


def related(nodes: int, **relations: tuple[str, ...]) -> ClusterConfig:
    """The second group says this of the first."""
    config = build_cluster(nodes, 2)
    first, second = config.groups
    return replace(config, groups=(first, replace(second, **relations)))


def begun(config: ClusterConfig) -> MajoritySim:
    play = MajoritySim(config)
    play.run(6)
    return play


def plan(play: MajoritySim, at: int, order: Command) -> CommandPlan:
    engine = play.node(at).engine
    assert engine is not None
    return engine.plan(play.world.now, order)


@SIZES
def test_it_follows_the_other_one_wherever_that_goes(nodes: int) -> None:
    play = begun(related(nodes, together=(DB,)))
    assert (play.owners(DB), play.owners(WEB)) == (["node1"], ["node1"]), "though its home is node2"
    play.node(1).power_off()
    play.run(5)
    assert (play.owners(DB), play.owners(WEB)) == (["node2"], ["node2"])
    play.node(1).boot()
    play.run(10)
    assert (play.owners(DB), play.owners(WEB)) == (["node1"], ["node1"])


@SIZES
def test_a_plan_names_those_that_follow(nodes: int) -> None:
    play = begun(related(nodes, together=(DB,)))
    assert plan(play, 1, Command(CommandVerb.MOVE, "node2", WEB)).refused == "cannot-move"
    moved = plan(play, 1, Command(CommandVerb.MOVE, "node2", DB))
    assert [(line.subject, line.to) for line in moved.steps if line.kind == "move"] == [(DB, "node2"), (WEB, "node2")]
    off = plan(play, 2, Command(CommandVerb.IF_OFF, "node1"))
    assert [(line.subject, line.to) for line in off.steps] == [(DB, "node2"), (WEB, "node2")]
    assert play.node(1).run_command("standby", "node1") == ""
    play.run(5)
    assert (play.owners(DB), play.owners(WEB)) == (["node2"], ["node2"])


@SIZES
def test_a_plan_sends_no_group_to_the_node_that_is_left(nodes: int) -> None:
    play = begun(related(nodes, apart=(DB,)))
    for verb in (CommandVerb.STANDBY, CommandVerb.IF_OFF):
        moved = {line.subject: line.to for line in plan(play, 2, Command(verb, "node1")).steps if line.kind == "move"}
        assert moved == {DB: f"node{nodes}"}, verb


@SIZES
def test_it_keeps_apart_as_long_as_another_node_can_take_it(nodes: int) -> None:
    play = begun(related(nodes, apart=(DB,)))
    assert (play.owners(DB), play.owners(WEB)) == (["node1"], ["node2"])
    for number in range(2, nodes + 1):
        play.node(number).request_shutdown()
        play.run(3)
    alone = ["node1"] if nodes == 2 else []
    assert (play.owners(DB), play.owners(WEB)) == (alone, alone)
    play.node(2).start_hbcored()
    play.run(10)
    assert (play.owners(DB), play.owners(WEB)) == (["node1"], ["node2"])


def test_neither_of_them_starts_beside_the_other_while_a_node_is_free() -> None:
    play = begun(related(3, apart=(DB,)))
    play.node(1).power_off()
    play.run(2)
    assert (play.owners(DB), play.owners(WEB)) == (["node3"], ["node2"]), "though node2 comes first"


@SIZES
def test_it_starts_after_the_other_one_and_is_not_stopped_with_it(nodes: int) -> None:
    play = begun(related(nodes, after=(DB,)))
    assert (play.owners(DB), play.owners(WEB)) == (["node1"], ["node2"])
    assert play.node(1).run_command("group-stop", "", DB) == ""
    play.run(3)
    assert (play.owners(DB), play.owners(WEB)) == ([], ["node2"])
    assert play.node(2).run_command("group-stop", "", WEB) == ""
    play.run(3)
    assert play.node(2).run_command("group-start", "", WEB) == ""
    play.run(5)
    assert play.owners(WEB) == [], "it waits"
    assert play.node(1).run_command("group-start", "", DB) == ""
    play.run(5)
    assert (play.owners(DB), play.owners(WEB)) == (["node1"], ["node2"])
