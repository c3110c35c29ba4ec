"""What-if forecasts for the power loss of nodes, compared with the expected steps and with the simulated outcome."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.operator.what_if import forecast_from_config
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import SECOND, ClusterConfig
from tests.support.engine.majority import MajoritySim
from tests.support.sim.configs import (
    SLOW_TIMING,
    build_cluster,
    with_fence_devices,
    with_ping_node,
    with_takeover_delay,
    with_timed_takeover,
    with_watchdog,
)


def forecast(sim: MajoritySim, *lost: str, asked: int = 3) -> CommandPlan:
    machine = sim.node(asked)
    assert machine.engine is not None
    return machine.engine.plan(machine.now, Command(CommandVerb.IF_OFF, lost[0], also=lost[1:]))


def step_summaries(plan: CommandPlan) -> list[tuple[str, str, str, str]]:
    return [(step.kind, step.subject, step.to, step.code) for step in plan.steps]


@pytest.mark.parametrize("asked", [1, 2, 3])
def test_groups_move_as_forecast_by_any_node(asked: int) -> None:
    sim = MajoritySim(build_cluster(3, 2))
    plan = forecast(sim, "node1", asked=asked)
    assert step_summaries(plan) == [("move", "httpd0", "node2", "")]
    assert [code for code, _ in plan.warnings] == ["quorum-kept"]
    sim.node(1).power_off()
    sim.run(2)
    assert (sim.owners("httpd0"), sim.owners("httpd1")) == (["node2"], ["node2"])


def test_forecast_of_quorum_loss_stops_only_non_exclusive_groups() -> None:
    sim = MajoritySim(build_cluster(3, 2, exclusive_groups=1))
    plan = forecast(sim, "node1", "node3")
    assert step_summaries(plan) == [("stop", "httpd0", "", "")]
    assert [code for code, _ in plan.warnings] == ["quorum-lost"]
    sim.node(1).power_off()
    sim.node(3).power_off()
    sim.run(2)
    assert (sim.owners("httpd0"), sim.owners("mysqld1")) == ([], ["node2"])


@pytest.mark.system
def test_unfenced_pair_waits_only_once_for_a_group_and_its_dependent() -> None:
    config = with_ping_node(with_timed_takeover(build_cluster(2, 2, exclusive_groups=2)))
    first, second = config.groups
    second = replace(second, prefer=first.prefer, runs_with=(first.name,))
    sim = MajoritySim(replace(config, groups=(first, second)))
    (outage_ns,) = {step.outage_ns for step in forecast(sim, "node1", asked=2).steps}
    sim.node(1).power_off()
    sim.world.run(outage_ns / SECOND + 2)
    assert sim.owners(second.name) == ["node2"]


def test_unfenced_pair_takes_over_at_the_forecast_time() -> None:
    config = replace(with_timed_takeover(build_cluster(2, exclusive_groups=1)), timing=SLOW_TIMING)
    (step,) = forecast_from_config(config).values()
    sim = MajoritySim(config)
    sim.world.run(3)
    sim.node(1).power_off()
    sim.world.run(step.outage_ns / SECOND - 1)
    assert sim.owners(step.subject) == []
    sim.world.run(1.2)
    assert sim.owners(step.subject) == ["node2"]


EXCLUSIVE = build_cluster(3, exclusive_groups=1)


@pytest.mark.parametrize(
    ("config", "kind", "code"),
    [
        (EXCLUSIVE, "blocked", "waits-for-fencing"),
        (with_watchdog(EXCLUSIVE), "move", "after-watchdog"),
        (with_fence_devices(EXCLUSIVE), "move", "after-fencing"),
        (with_takeover_delay(build_cluster(3)), "blocked", "home-absent"),
        (with_takeover_delay(build_cluster(3), 60 * SECOND), "blocked", "takeover-after-delay"),
        (with_takeover_delay(EXCLUSIVE, 60 * SECOND), "blocked", "waits-for-fencing"),
    ],
)
def test_forecast_names_what_a_takeover_waits_for(config: ClusterConfig, kind: str, code: str) -> None:
    sim = MajoritySim(config)
    ((step_kind, _, target, step_code),) = step_summaries(forecast(sim, "node1"))
    assert (step_kind, target, step_code) == (kind, "node2", code)
    assert tuple(forecast_from_config(config).values()) == forecast(sim, "node1").steps


def test_forecast_stops_a_group_that_has_no_eligible_node() -> None:
    sim = MajoritySim(build_cluster(3))
    for node in ("node2", "node3"):
        assert sim.node(1).run_command("standby", node) == ""
    sim.run(1)
    assert step_summaries(forecast(sim, "node1")) == [("stop", "httpd0", "", "no-node-left")]
    assert step_summaries(forecast(sim, "node2")) == []


def test_forecast_does_not_change_the_cluster() -> None:
    sim = MajoritySim(build_cluster(3))
    before = sim.votes()
    forecast(sim, "node1")
    sim.run(1)
    assert (sim.votes(), sim.owners()) == (before, ["node1"])
