"""Test which plans of a simulated cluster need consent, and that the backend refuses them without it."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.schema.actions import CONSENT_LEVEL, Action, ActionPlan
from hbcore.model import commands
from hbcore.model.config import MANUAL_TAKEOVER
from hbcore.model.events import AlarmsChanged
from hbcore.model.heartbeat import AlarmFlag
from tests.support.engine.backend import get_engine, run_script
from tests.support.engine.majority import MajoritySim, database_config
from tests.support.sim.configs import with_fence_devices

GROUP = "mysqld0"


def lacks_consent(plan: ActionPlan) -> bool:
    return plan.refusal is not None and plan.refusal.code == "consent-required"


def test_engine_and_api_agree_on_the_level() -> None:
    assert commands.CONSENT_LEVEL == CONSENT_LEVEL


@pytest.mark.parametrize(
    "action",
    [
        Action(verb="group-stop", group=GROUP),
        Action(verb="group-start", group=GROUP),
        Action(verb="group-restart", group=GROUP),
        Action(verb="group-move", group=GROUP, node="node2"),
        Action(verb="standby", node="node1"),
        Action(verb="takeover", node="node2"),
        Action(verb="cleanup", group=GROUP),
        Action(verb="maintenance-on"),
        Action(verb="acknowledge", alarm="alarm-lost-node node3"),
    ],
    ids=lambda action: action.verb,
)
def test_plain_command_runs_in_a_script(action: Action) -> None:
    assert run_script(MajoritySim(with_fence_devices(database_config())), 2, action).refusal is None


@pytest.mark.parametrize(
    "action",
    [Action(verb="fence", node="node1"), Action(verb="acknowledge", alarm=f"alarm-split-brain {GROUP}")],
    ids=lambda action: action.verb,
)
def test_dangerous_command_is_refused_in_a_script(action: Action) -> None:
    sim = MajoritySim(with_fence_devices(database_config()))
    assert lacks_consent(run_script(sim, 2, action))
    sim.run(2)
    assert sim.node(1).powered


def test_move_that_gets_the_lost_owner_fenced_needs_consent() -> None:
    config = with_fence_devices(database_config())
    sim = MajoritySim(replace(config, groups=(replace(config.groups[0], takeover_delay_ns=MANUAL_TAKEOVER),)))
    sim.partition(1)
    sim.run(2)
    plan = run_script(sim, 2, Action(verb="group-move", group=GROUP, node="node2"))
    assert lacks_consent(plan)
    assert "plan-power-off" in [effect.message.code for effect in plan.effects if effect.message]


@pytest.mark.parametrize("nodes", [2, 3])
@pytest.mark.parametrize(
    ("obstacle", "action"),
    [
        (("group-stop", "", GROUP), Action(verb="group-start", group=GROUP)),
        (("standby", "node2", ""), Action(verb="online", node="node2")),
        (("maintenance-on", "node2", ""), Action(verb="maintenance-off", node="node2")),
    ],
    ids=["start", "online", "maintenance-off"],
)
def test_command_that_lets_a_lost_owner_be_fenced_needs_consent(
    nodes: int, obstacle: tuple[str, str, str], action: Action
) -> None:
    sim = MajoritySim(with_fence_devices(database_config(nodes, witnesses=nodes - 2)))
    sim.node(1).power_off()
    sim.run(1.5)
    assert sim.node(2).run_command(*obstacle) == ""
    sim.run(1)
    assert lacks_consent(run_script(sim, 2, action))
    assert sim.node(2).run_command("fence", "node1") == ""
    sim.run(1)
    assert run_script(sim, 2, action).refusal is None


def test_only_a_cleanup_with_consent_ends_the_wait_for_a_removed_node() -> None:
    sim = MajoritySim(database_config())
    group = get_engine(sim, 3).state.groups[GROUP]
    group.election.unlisted_node = "node9"
    assert lacks_consent(run_script(sim, 3, Action(verb="cleanup", group=GROUP)))
    assert sim.node(2).run_command("cleanup", group=GROUP) == ""  # its plan does not mention node9
    sim.run(1)
    assert group.election.unlisted_node == "node9"
    assert sim.node(3).run_command("cleanup", group=GROUP) == ""
    sim.run(1)
    assert group.election.unlisted_node == ""


@pytest.mark.parametrize("node", [2, 3])
def test_cleanup_that_ends_the_alarm_of_a_stray_copy_needs_consent(node: int) -> None:
    sim = MajoritySim(database_config())
    lifecycle = get_engine(sim, 3).state.groups[GROUP].lifecycle
    lifecycle.stray_copies, lifecycle.stray_since_ns = ("mysqld",), sim.node(3).now
    lifecycle.resources[1].failures = 1
    sim.node(3).send_event(AlarmsChanged(int(AlarmFlag.GROUP_WARNING)))
    sim.run(1)
    assert lacks_consent(run_script(sim, node, Action(verb="cleanup", group=GROUP)))
