"""Commands for a group with a `patroni` check. The real engine runs in the simulator, with given reports."""

from __future__ import annotations

import asyncio
import io
from collections.abc import Coroutine
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace

from hbcore.admin.roll import patroni as roll
from hbcore.admin.roll.planning import order_nodes
from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.analysis.patroni import view_patroni
from hbcore.api.errors import ControlError
from hbcore.api.schema.patroni import PatroniStatus
from hbcore.api.schema.status import CheckStatus, ClusterStatus
from hbcore.checks.patroni import PatroniClient, PatroniError
from hbcore.cli.render import Colorizer
from hbcore.cli.status_text import format_patroni
from hbcore.daemon.api.switchover import SwitchoverPlan, revise_plan
from hbcore.daemon.api.switchover_run import SwitchoverRunner
from hbcore.engine.operator.repetition import Repetition
from hbcore.messages import format_message
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import MS, AllFail, CheckDef, CheckKind
from hbcore.model.events import Actor, CommandReceived
from hbcore.model.override import StandbyOverride
from hbtui.views.patroni import render_patroni
from tests.support.daemon.patroni import build_report
from tests.support.engine.backend import get_engine
from tests.support.engine.majority import MajoritySim
from tests.support.sim.configs import build_cluster
from tests.support.sim.health_observer import status_of

GROUP = "httpd0"
CHECK = CheckDef("pg", CheckKind.PATRONI, "http://127.0.0.1:8008", 200 * MS, 200 * MS, 1, 1, leader=True)
MOVE = Command(CommandVerb.MOVE, "node2", GROUP)
STANDBY = Command(CommandVerb.STANDBY, "node1")
DISPLACING = [
    MOVE,
    replace(MOVE, node=""),
    Command(CommandVerb.TAKEOVER, "node2"),
    STANDBY,
    replace(STANDBY, scope="local"),
]


def elect(sim: MajoritySim, leader: int) -> None:
    for number, machine in enumerate(sim.world.machines, 1):
        machine.failing_checks = set() if number == leader else {CHECK.name}


@pytest.fixture
def sim() -> MajoritySim:
    """Three servers. node1 is the leader, node2 its synchronous replica, and node3 another one."""
    config = build_cluster(3)
    group = replace(config.groups[0], checks=(CHECK,), all_fail=AllFail.STOP)
    return MajoritySim(replace(config, groups=(group,)), lambda sim: elect(sim, 1))


def build_view(sim: MajoritySim, *, in_sync: bool = True, **changed: PatroniStatus | None) -> ClusterStatus:
    status = status_of(sim.node(1))
    assert status is not None
    reports = {item.name: build_report(item.name, "node1", in_sync=in_sync, others=("node3",)) for item in status.nodes}
    checks = [
        CheckStatus(node=node, group=GROUP, name=CHECK.name, patroni=report)
        for node, report in {**reports, **changed}.items()
        if report
    ]
    return replace(status, checks=checks)


def plan(
    sim: MajoritySim, command: Command, status: ClusterStatus | None = None, *, node: int = 1, is_busy: bool = False
) -> SwitchoverPlan | CommandPlan:
    engine, now_ns = get_engine(sim, node), sim.node(node).now
    return revise_plan(engine.state, engine.plan(now_ns, command), status or build_view(sim), now_ns, is_busy=is_busy)


def get_refusal(result: SwitchoverPlan | CommandPlan) -> str:
    return result.refused if isinstance(result, CommandPlan) else ""


def execute(sim: MajoritySim, command: Command) -> None:
    sim.node(1).send_event(CommandReceived(1, get_engine(sim, 1).plan(sim.node(1).now, command), Actor()))
    sim.run(0.5)


@pytest.mark.parametrize("command", DISPLACING)
def test_command_previews_a_switchover_to_the_synchronous_replica_and_no_pin(
    sim: MajoritySim, command: Command
) -> None:
    for node in (1, 2, 3):
        result = plan(sim, command, node=node)
        assert isinstance(result, SwitchoverPlan)
        assert [item.members for item in result.switchovers] == [("pg-node1", "pg-node2")]
        steps = [(step.kind, step.node, step.to, step.code) for step in result.preview.steps if step.kind != "mode"]
        assert steps == [("move", "node1", "node2", "plan-switchover")]
        assert result.preview.overrides == ((StandbyOverride("node1"),) if command == STANDBY else ())
    sim.run(0.5)
    assert sim.owners() == ["node1"], "a preview has changed the state"


@pytest.mark.parametrize("command", DISPLACING)
def test_command_is_refused_unless_the_target_is_known_to_be_in_sync(sim: MajoritySim, command: Command) -> None:
    code = "switchover-not-in-sync" if command.node == "node2" else "switchover-no-replica"
    no_watchdog = replace(build_report("node2", "node1"), watchdog_failed=True)
    views = [build_view(sim, node2=report) for report in (None, PatroniStatus(error="silent"), no_watchdog)]
    for status in (build_view(sim, in_sync=False), *views):
        assert get_refusal(plan(sim, command, status)) == code
    assert get_refusal(plan(sim, command, build_view(sim, node1=PatroniStatus(error="silent")))) == "switchover-unknown"
    assert get_refusal(plan(sim, command, is_busy=True)) == "switchover-in-progress"


def test_group_that_runs_with_the_leader_moves_too_and_is_not_taken_back() -> None:
    config = build_cluster(3, groups=2)
    group, other = replace(config.groups[0], checks=(CHECK,), all_fail=AllFail.STOP), config.groups[1]
    sim = MajoritySim(replace(config, groups=(group, replace(other, runs_with=(GROUP,)))), lambda sim: elect(sim, 1))
    for command in DISPLACING:
        result = plan(sim, command)
        assert isinstance(result, SwitchoverPlan) and not result.preview.expected
        moves = [(step.subject, step.to, step.code) for step in result.preview.steps if step.kind != "mode"]
        assert moves == [(GROUP, "node2", "plan-switchover"), (other.name, "node2", "plan-follows-switchover")]
    shutdown = plan(sim, Command(CommandVerb.SHUTDOWN))
    assert isinstance(shutdown, CommandPlan)
    assert {step.subject for step in shutdown.steps if step.kind == "stop"} == {GROUP, other.name}


def test_leader_that_fails_another_check_is_switched_over() -> None:
    config = build_cluster(3)
    pool = CheckDef("pool", CheckKind.TCP, "127.0.0.1:6432", 200 * MS, 200 * MS, 1, 1)
    group = replace(config.groups[0], checks=(CHECK, pool), all_fail=AllFail.STOP)
    sim = MajoritySim(replace(config, groups=(group,)), lambda sim: elect(sim, 1))
    sim.node(1).failing_checks.add(pool.name)
    sim.run(2)
    assert sim.owners() == []
    for command in (MOVE, STANDBY):
        result = plan(sim, command)
        assert isinstance(result, SwitchoverPlan) and [item.target for item in result.switchovers] == ["node2"]
    sim.node(2).failing_checks.add(pool.name)
    sim.run(2)
    assert get_refusal(plan(sim, MOVE)) == "cannot-move"


def test_other_groups_matter_to_a_switchover_only_if_they_follow_the_same_leader() -> None:
    config = build_cluster(3, groups=3)
    group, limited = (replace(item, checks=(CHECK,), all_fail=AllFail.STOP) for item in config.groups[:2])
    limited = replace(limited, prefer=("node1", "node3"), excluded=("node2",))
    sim = MajoritySim(replace(config, groups=(group, limited, config.groups[2])), lambda sim: elect(sim, 1))
    assert get_refusal(plan(sim, MOVE)) == "cannot-move"
    assert get_refusal(plan(sim, replace(MOVE, group=config.groups[2].name), is_busy=True)) == ""


def test_member_of_a_silent_node_is_not_shown_in_sync_under_its_own_name(sim: MajoritySim) -> None:
    status = build_view(sim, node2=None)
    view = view_patroni(status, status.groups[0])
    assert view is not None and (view.in_sync, view.failover) == ([], "unknown")


def test_roll_takes_the_leader_last_even_if_it_is_idle(sim: MajoritySim) -> None:
    status = build_view(sim)
    others = [replace(status.groups[0], name=f"web{n}", node="node2") for n in range(2)]
    status = replace(status, groups=[*status.groups, *others])
    assert order_nodes(status, ["node1", "node2", "node3"], {}) == ["node3", "node2", "node1"]


def test_other_refusals(sim: MajoritySim) -> None:
    assert get_refusal(plan(sim, replace(MOVE, node="node3"))) == "switchover-not-in-sync"
    assert get_refusal(plan(sim, replace(MOVE, duration_s=60))) == "switchover-not-temporary"
    assert isinstance(plan(sim, replace(STANDBY, node="node2")), CommandPlan)
    execute(sim, replace(STANDBY, node="node2"))
    assert {get_refusal(plan(sim, command)) for command in (MOVE, STANDBY)} == {"cannot-move"}


def test_move_from_a_leader_in_standby_may_lead_to_the_preferred_node(sim: MajoritySim) -> None:
    execute(sim, replace(STANDBY, node="node2"))
    execute(sim, replace(STANDBY, node="node3"))
    elect(sim, 2)
    sim.run(0.5)
    status = build_view(sim, node1=build_report("node1", "node2"), node2=build_report("node2", "node2"), node3=None)
    result = plan(sim, replace(MOVE, node=""), status)
    assert isinstance(result, SwitchoverPlan) and result.switchovers[0].target == "node1"


def test_leader_in_standby_raises_an_alarm_and_can_be_moved(sim: MajoritySim) -> None:
    elect(sim, 2)
    sim.run(0.5)
    execute(sim, STANDBY)
    elect(sim, 1)
    sim.run(0.5)
    assert "alarm-standby-leader" in {problem.code for problem in evaluate_health(build_view(sim)).problems}
    assert list_incidents(build_view(sim))[0].cause.text == f"the leader of {GROUP} is in standby"
    assert all(isinstance(plan(sim, command), SwitchoverPlan) for command in DISPLACING[:4])


def test_status_advises_starting_hbcored_on_the_leader_and_that_restores_the_address(sim: MajoritySim) -> None:
    sim.node(1).request_shutdown()
    sim.run(3)
    status = status_of(sim.node(2))
    assert status is not None and sim.owners() == []
    incident = list_incidents(status)[0]
    assert (incident.kind, incident.nodes) == ("offline-leader", ["node1"])
    assert "`hbctl cluster start`" in incident.action.text.text
    sim.node(1).start_hbcored()
    sim.run(3)
    assert sim.owners() == ["node1"]
    elect(sim, 0)
    sim.run(1)
    assert list_incidents(build_view(sim))[0].kind == "no-leader"


@pytest.mark.parametrize(("node", "steps"), [(1, [("stop", "node1"), ("mode", "node1")]), (2, [("mode", "node2")])])
def test_shutdown_is_accepted_without_a_switchover(sim: MajoritySim, node: int, steps: list[tuple[str, str]]) -> None:
    result = plan(sim, Command(CommandVerb.SHUTDOWN), node=node)
    assert isinstance(result, CommandPlan) and not result.refused
    assert [(step.kind, step.node) for step in result.steps] == steps


def test_shutdown_that_costs_the_quorum_shows_the_stop(sim: MajoritySim) -> None:
    sim.partition(3)
    sim.run(3)
    result = plan(sim, Command(CommandVerb.SHUTDOWN), node=2)
    assert isinstance(result, CommandPlan) and not result.refused
    assert ("stop", "node1") in [(step.kind, step.node) for step in result.steps]


def test_outlook_is_the_same_in_the_forecast_the_displays_and_the_roll(sim: MajoritySim) -> None:
    leader = build_report("node1", "node1", others=("node3",))
    cases = [
        ("lossless", build_view(sim), []),
        ("impossible", build_view(sim, in_sync=False), [roll.NOT_IN_SYNC]),
        ("impossible", build_view(sim, node1=replace(leader, paused=True)), ["roll-patroni-async"]),
        ("lossy", build_view(sim, node1=replace(leader, synchronous=False)), ["roll-patroni-async"]),
        ("unknown", build_view(sim, node2=PatroniStatus(member="pg-node2", error="silent")), [roll.NOT_IN_SYNC]),
        ("unknown", build_view(sim, node1=None), [roll.NOT_IN_SYNC]),
    ]
    for outlook, status, obstacles in cases:
        view, forecast = view_patroni(status, status.groups[0]), plan(sim, Command(CommandVerb.IF_OFF, "node1"), status)
        assert view is not None and view.failover == outlook
        assert isinstance(forecast, CommandPlan) and forecast.steps[0].code == f"plan-patroni-{outlook}"
        line = f"   pg  stops  {format_message(forecast.steps[0].code)}"
        assert len(line) < 77, "the overview would cut off the outlook at 80 columns"
        assert [obstacle.code for obstacle in roll.list_obstacles(status, ())] == obstacles
        assert render_patroni(view)[-1] == ((view.format_failover(), "ok" if outlook == "lossless" else "warn"),)
        assert format_patroni(status, status.groups, Colorizer(io.StringIO()))[-1].strip() == view.format_failover()


def test_roll_warns_of_the_only_replica_and_refuses_to_block_commits(sim: MajoritySim) -> None:
    assert roll.list_warnings(build_view(sim), ["node1"], reboots=True) == []
    leader = replace(build_report("node1", "node1"), strict=True)
    status = build_view(sim, node1=leader, node3=None)
    with pytest.raises(ControlError, match="commit"):  # the third member is not known to run
        roll.list_warnings(status, ["node2"], reboots=True)
    status = replace(status, groups=[replace(status.groups[0], prefer=["node1", "node2"])])
    (warning,) = roll.list_warnings(status, ["node2"], reboots=False)
    assert warning.code == "roll-patroni-strict-warning"
    lenient = replace(build_view(sim, node1=replace(leader, strict=False), node3=None), groups=status.groups)
    assert [item.code for item in roll.list_warnings(lenient, ["node2"], reboots=True)] == ["roll-patroni-warning"]
    assert roll.list_warnings(status, ["node3"], reboots=True) == []
    with pytest.raises(ControlError) as error:
        roll.list_warnings(status, ["node2"], reboots=True)
    assert error.value.code == "roll-patroni-strict"


@pytest.mark.parametrize("command", [MOVE, STANDBY])
@pytest.mark.parametrize("succeeds", [True, False])
def test_engine_gets_the_rest_of_a_command_only_after_the_switchover(
    sim: MajoritySim, command: Command, *, succeeds: bool
) -> None:
    def switch_over(*arguments: str) -> None:
        assert arguments == ("pg-node1", "pg-node2", "", "secret")
        if not succeeds:
            raise PatroniError("HTTP 412")
        elect(sim, 2)
        sim.run(0.5)

    planned, log = plan(sim, command), mock.Mock()
    assert isinstance(planned, SwitchoverPlan)
    tasks: list[Coroutine[Any, Any, None]] = []
    rest: list[CommandPlan | Repetition] = []
    runner = SwitchoverRunner(get_engine(sim, 1), tasks.append, lambda _: {"password": "secret"}, log)
    with (
        mock.patch.object(PatroniClient, "switch_over", side_effect=switch_over),
        mock.patch("hbcore.host.clock.now_ns", lambda: sim.node(1).now),
    ):
        runner.start(7, planned, Actor(), rest.append)
        assert runner.is_busy
        asyncio.run(tasks[0])
    codes = [call.args[0].code for call in log.call_args_list]
    assert not runner.is_busy
    if not succeeds:
        assert (rest, runner.progress[7].unmet.code) == ([], "switchover-failed")
        assert codes == ["asked-switchover", "switchover-abandoned"]
    elif command == STANDBY:
        assert isinstance(rest[0], CommandPlan) and rest[0].overrides == (StandbyOverride("node1"),)
    else:
        assert isinstance(rest[0], Repetition) and not rest[0].find_unmet(get_engine(sim, 1).state, sim.node(1).now)


def test_switchover_fails_without_waiting_if_its_target_has_entered_standby(sim: MajoritySim) -> None:
    planned, proceed = plan(sim, STANDBY), mock.Mock()
    assert isinstance(planned, SwitchoverPlan)
    execute(sim, replace(STANDBY, node="node2"))
    elect(sim, 2)
    sim.run(0.5)
    runner = SwitchoverRunner(get_engine(sim, 1), asyncio.run, lambda _: {}, mock.Mock())
    with (
        mock.patch.object(PatroniClient, "switch_over"),
        mock.patch("hbcore.host.clock.now_ns", lambda: sim.node(1).now),
        mock.patch("asyncio.sleep", side_effect=AssertionError("the address cannot arrive")),
    ):
        runner.start(7, planned, Actor(), proceed)
    assert (runner.progress[7].unmet.code, proceed.called) == ("switchover-not-followed", False)
