"""What if nodes lost their power: played, and then compared with what happens."""

from __future__ import annotations

import pytest

from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.sim.majority_scenario import build_cluster, with_fence_devices, with_takeover_delay, with_watchdog
from tests.support.engine.majority import MajoritySim


def forecast(play: MajoritySim, *lost: str, asked: int = 3) -> CommandPlan:
    machine = play.node(asked)
    assert machine.engine is not None
    return machine.engine.plan(machine.now, Command(CommandVerb.IF_OFF, lost[0], also=lost[1:]))


def lines(plan: CommandPlan) -> list[tuple[str, str, str, str]]:
    return [(line.kind, line.subject, line.to, line.code) for line in plan.steps]


@pytest.mark.parametrize("asked", [1, 2, 3])
def test_each_group_goes_where_it_is_said_to_go(asked: int) -> None:
    play = MajoritySim(build_cluster(3, 2))
    plan = forecast(play, "node1", asked=asked)
    assert lines(plan) == [("move", "httpd0", "node2", "")]
    assert [code for code, _ in plan.warnings] == ["majority-left"]
    play.node(1).power_off()
    play.run(2)
    assert (play.owners("httpd0"), play.owners("httpd1")) == (["node2"], ["node2"])


def test_without_a_majority_what_must_not_run_twice_goes_on() -> None:
    play = MajoritySim(build_cluster(3, 2, heavy=1))
    plan = forecast(play, "node1", "node3")
    assert lines(plan) == [("stop", "httpd0", "", "")]
    assert [code for code, _ in plan.warnings] == ["majority-gone"]
    play.node(1).power_off()
    play.node(3).power_off()
    play.run(2)
    assert (play.owners("httpd0"), play.owners("mysqld1")) == ([], ["node2"])


HEAVY = build_cluster(3, heavy=1)


@pytest.mark.parametrize(
    ("config", "kind", "code"),
    [
        (HEAVY, "blocked", "waits-for-proof"),
        (with_watchdog(HEAVY), "move", "after-watchdog"),
        (with_fence_devices(HEAVY), "move", "after-device"),
        (with_takeover_delay(build_cluster(3)), "blocked", "takeover-waits"),
        (with_takeover_delay(build_cluster(3), 60 * SECOND), "blocked", "takeover-in-time"),
    ],
)
def test_what_a_group_waits_for(config: ClusterConfig, kind: str, code: str) -> None:
    play = MajoritySim(config)
    ((said, _, to, why),) = lines(forecast(play, "node1"))
    assert (said, to, why) == (kind, "node2", code)


def test_a_group_that_no_other_node_may_run_stops() -> None:
    play = MajoritySim(build_cluster(3))
    for node in ("node2", "node3"):
        assert play.node(1).run_command("standby", node) == ""
    play.run(1)
    assert lines(forecast(play, "node1")) == [("stop", "httpd0", "", "no-node-left")]
    assert lines(forecast(play, "node2")) == []


def test_a_forecast_changes_nothing() -> None:
    play = MajoritySim(build_cluster(3))
    before = play.votes()
    forecast(play, "node1")
    play.run(1)
    assert (play.votes(), play.owners()) == (before, ["node1"])
