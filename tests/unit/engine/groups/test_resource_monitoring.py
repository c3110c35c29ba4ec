"""Resources that fail by themselves: noticed, mended in place, moved when that does not help."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.groups.resource_state import STATUS_RETRY_NS, ResourcePhase, ResourceState
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, SECOND, Address, OnFail, Resource, ResourcePolicy
from hbcore.model.effects import RunOperation
from hbcore.model.events import Actor, CommandReceived, OperationFinished, OperationOutcome
from hbcore.model.heartbeat import GroupRunState, NodeMode, OwnershipState
from tests.support.engine.single_node import SingleNode, owner_node

EVERY_MS = 10_000
BEHIND = Resource("mailer", "script", "mailer")


def member(lone: SingleNode, name: str = "httpd") -> ResourceState:
    return next(m for m in lone.group.lifecycle.resources if m.resource.name == name)


def care(lone: SingleNode, **wanted: object) -> None:
    """For httpd, from now on."""
    one = member(lone)
    one.resource = replace(one.resource, policy=replace(one.resource.policy, **wanted))


def proved(**more: object) -> SingleNode:
    """It runs, and its status said so."""
    lone = owner_node(**more)  # type: ignore[arg-type]
    lone.run(EVERY_MS + 100, lone.heartbeat(epoch=4))
    assert member(lone).status_trusted
    lone.effects.clear()
    return lone


def dies(lone: SingleNode, name: str = "httpd") -> None:
    """By itself, and one monitor passes."""
    lone.started.discard(name)
    lone.run(EVERY_MS, lone.heartbeat(epoch=4))


def begun(lone: SingleNode) -> list[str]:
    return [
        f"{e.operation} {e.resource.name}"
        for e in lone.effects
        if isinstance(e, RunOperation) and e.operation != "status"
    ]


def test_what_runs_is_asked_every_ten_seconds_but_not_its_address() -> None:
    lone = owner_node()
    lone.effects.clear()
    lone.run(3 * EVERY_MS + 100, lone.heartbeat(epoch=4))
    asked = [e for e in lone.effects if isinstance(e, RunOperation)]
    assert [(e.operation, e.resource.name, e.timeout_ns) for e in asked] == [("status", "httpd", 20 * SECOND)] * 3


def test_what_is_not_to_be_monitored_is_never_asked() -> None:
    lone = proved()
    care(lone, monitor_ns=0)
    member(lone).schedule_monitor(lone.now)
    lone.run(3 * EVERY_MS, lone.heartbeat(epoch=4))
    assert lone.resources_run("status") == []


@pytest.mark.rule("order")
def test_a_service_that_died_is_started_again_in_its_place_and_the_address_stays() -> None:
    lone = proved()
    dies(lone)
    assert begun(lone) == ["stop httpd", "start httpd"]
    assert lone.codes == ["resource-failed", "group-started"] and member(lone).failures == 1
    assert lone.group.is_owner and lone.group.ownership.epoch == 4 and lone.group.phase is GroupPhase.RUNNING
    assert not lone.group.lifecycle.failed


@pytest.mark.rule("order")
def test_all_that_started_after_it_is_stopped_first() -> None:
    lone = proved(extra_resources=(BEHIND,))
    lone.started |= {"mailer"}
    dies(lone)
    assert begun(lone) == ["stop mailer", "stop httpd", "start httpd", "start mailer"]
    lone.effects.clear()
    dies(lone, "mailer")
    assert begun(lone) == ["stop mailer", "start mailer"], "what stands before it is not touched"


@pytest.mark.rule("order")
def test_an_address_behind_it_stays_on_too() -> None:
    """No client is better off without, and its gate would ask for a new right."""
    address = Resource("192.168.100.101", "address", "IPaddr", (), Address("192.168.100.101", 24, "eth0"))
    lone = proved(extra_resources=(address,))
    dies(lone)
    assert begun(lone) == ["stop httpd", "start httpd"]


def test_while_it_is_mended_the_group_is_held_and_said_to_be_starting() -> None:
    lone = proved()
    lone.slow = True
    dies(lone)
    (asked,) = [e for e in lone.effects if isinstance(e, RunOperation)]
    lone.step(OperationFinished(asked.op, OperationOutcome.STOPPED))
    assert lone.group.phase is GroupPhase.RECOVERING
    assert (lone.last_report().ownership, lone.last_report().state) == (OwnershipState.HOLDS, GroupRunState.STARTING)


@pytest.mark.rule("order")
def test_the_fourth_failure_in_ten_minutes_moves_it() -> None:
    lone = proved()
    for _ in range(3):
        dies(lone)
        assert lone.group.phase is GroupPhase.RUNNING
    lone.effects.clear()
    dies(lone)
    assert "moving" in lone.codes and begun(lone) == ["stop httpd", "stop 192.168.100.100"]
    assert not lone.group.is_owner and lone.group.lifecycle.failed and lone.group.ownership.epoch == 5


def test_failures_of_long_ago_do_not_count() -> None:
    lone = proved()
    care(lone, forget_ns=15 * SECOND)
    for _ in range(6):
        dies(lone)
        lone.run(2 * EVERY_MS, lone.heartbeat(epoch=4))
    assert lone.group.is_owner and member(lone).failures == 6 and "moving" not in lone.codes


@pytest.mark.rule("order")
def test_where_the_other_cannot_take_it_it_is_mended_here_however_often_it_failed() -> None:
    lone = proved()
    for _ in range(6):
        lone.started.discard("httpd")
        lone.run(EVERY_MS, lone.heartbeat(epoch=4, mode=NodeMode.STANDBY))
    assert lone.codes.count("resource-failed") == 6 == lone.codes.count("group-started")
    assert lone.group.phase is GroupPhase.RUNNING and not lone.group.lifecycle.failed, (
        "it runs: nothing is held against this node"
    )


def test_on_fail_move_moves_at_the_first_failure() -> None:
    lone = proved()
    care(lone, on_fail=OnFail.MOVE)
    dies(lone)
    assert "moving" in lone.codes and not lone.group.is_owner


def test_on_fail_ignore_tells_and_does_nothing() -> None:
    lone = proved()
    care(lone, on_fail=OnFail.IGNORE)
    for _ in range(5):
        dies(lone)
    assert set(lone.codes) == {"resource-failed"} and begun(lone) == [] and member(lone).failures == 5


@pytest.mark.rule("order")
def test_a_status_that_never_said_yes_is_not_believed_when_it_says_no() -> None:
    lone = owner_node()
    lone.status_reliable = member(lone).status_trusted = False  # as after a start whose first monitor said no
    lone.effects.clear()
    for _ in range(3):
        dies(lone)
    assert lone.codes == ["monitor-blind"] and begun(lone) == [], "told once"
    lone.started.add("httpd")
    lone.run(EVERY_MS, lone.heartbeat(epoch=4))
    dies(lone)
    assert begun(lone) == ["stop httpd", "start httpd"], "from its first yes on"


def test_an_agent_with_exit_codes_is_believed_from_the_start() -> None:
    lone = owner_node()
    member(lone).status_trusted = False
    dies(lone)
    assert "resource-failed" in lone.codes


@pytest.mark.rule("order")
def test_an_answer_that_says_nothing_is_asked_again_soon_and_counts_the_second_time() -> None:
    lone = proved()
    lone.status_outcome = OperationOutcome.UNKNOWN
    due = member(lone).next_monitor_ns
    lone.run((due - lone.now) // MS + 40, lone.heartbeat(epoch=4))
    assert lone.codes == ["status-unknown"] and begun(lone) == []
    assert member(lone).next_monitor_ns - due <= STATUS_RETRY_NS + 20 * MS
    lone.run(STATUS_RETRY_NS // MS + 40, lone.heartbeat(epoch=4))
    assert begun(lone)[:1] == ["stop httpd"], "unknown is not stopped: it is stopped before it is started"


@pytest.mark.rule("order")
def test_a_monitor_under_way_holds_nothing_up_and_its_late_answer_counts_for_nothing() -> None:
    lone = proved()
    lone.slow = True
    lone.run(EVERY_MS, lone.heartbeat(epoch=4))
    (asked,) = [e for e in lone.effects if isinstance(e, RunOperation)]
    lone.engine.state.overrides.put("run", "web", "stopped", now_s=0)
    lone.run(40, lone.heartbeat(epoch=4))
    assert begun(lone) == ["stop httpd"]
    lone.step(OperationFinished(asked.op, OperationOutcome.STOPPED))
    assert member(lone).state is ResourcePhase.STOPPING and "resource-failed" not in lone.codes


def test_a_stop_that_fails_while_it_is_mended_is_tried_again_and_blocks_in_the_end() -> None:
    lone = proved()
    lone.stop_outcome = OperationOutcome.FAILED
    lone.status_outcome = OperationOutcome.UNKNOWN
    lone.run(60_000, lone.heartbeat(epoch=4))
    assert (
        lone.group.phase is GroupPhase.BLOCKED and lone.resources_run("start") == [] and lone.group.ownership.assigned
    )


def test_each_operation_has_the_time_its_care_gives_it() -> None:
    timing = ResourcePolicy(start_ns=SECOND, stop_ns=2 * SECOND, status_ns=3 * SECOND)
    lone = owner_node(extra_resources=(replace(BEHIND, policy=timing),))
    lone.run(EVERY_MS + 100, lone.heartbeat(epoch=4))
    lone.engine.state.overrides.put("run", "web", "stopped", now_s=0)
    lone.run(200, lone.heartbeat(epoch=4))
    given = {
        e.operation: e.timeout_ns for e in lone.effects if isinstance(e, RunOperation) and e.resource.name == "mailer"
    }
    assert given == {"start": SECOND, "stop": 2 * SECOND, "status": 3 * SECOND}


@pytest.mark.parametrize("spent", [False, True])
def test_clear_forgets_failures(spent: bool) -> None:
    lone = proved()
    for _ in range(3 + spent):
        dies(lone)
    lone.engine.state.overrides.put("clear", "web", "cleared", now_s=0)
    lone.run(100, lone.heartbeat(epoch=5))
    assert member(lone).failures == 0 and member(lone).failure_times_ns == () and not lone.group.lifecycle.failed


@pytest.mark.rule("order")
def test_a_start_that_hung_is_not_one_that_worked() -> None:
    lone = SingleNode()
    lone.start_outcome = OperationOutcome.UNKNOWN
    lone.run(200, lone.heartbeat(OwnershipState.RELEASED, 4))
    lone.run(1000, lone.heartbeat(epoch=4))
    assert "start-failed" in lone.codes and "group-started" not in lone.codes and lone.resources_run("stop")


# -- a status that says yes to everything ------------------------------------------------------------------------------


def test_what_seems_to_run_without_a_word_is_started_to_be_sure() -> None:
    lone = SingleNode(status=OperationOutcome.RUNNING_UNVERIFIED)
    lone.run(5000, lone.heartbeat())
    assert lone.resources_run("start").count("httpd") == 1 and "status-unproved" in lone.codes
    assert lone.group.phase is GroupPhase.RUNNING and member(lone).failures == 0


def test_it_is_started_only_after_the_other_node_stopped_it() -> None:
    """A script without a status says yes on both nodes; so does a database that is enabled at boot, and it runs."""
    lone = SingleNode(status=OperationOutcome.RUNNING_UNVERIFIED)
    lone.run(2000, lone.heartbeat(OwnershipState.HOLDS, epoch=3, state=GroupRunState.STARTED))
    assert (lone.resources_run("start"), lone.resources_run("stop").count("httpd")) == ([], 1)
    lone.run(5000, lone.heartbeat(OwnershipState.RELEASED, epoch=4))
    assert lone.resources_run("start").count("httpd") == 1


def test_a_new_daemon_does_not_start_again_what_the_former_one_started() -> None:
    lone = SingleNode(status=OperationOutcome.RUNNING_UNVERIFIED, resumed=True)
    lone.run(5000, lone.heartbeat())
    assert lone.group.phase is GroupPhase.RUNNING and lone.resources_run("start") == []


@pytest.mark.parametrize("kind", ["MailTo", "heartbeat:MailTo"])
def test_a_message_that_cannot_be_sent_keeps_no_service_away(kind: str) -> None:
    """The agent fails where there is no mail program, and hangs where there is no name server."""
    lone = SingleNode(extra_resources=(Resource("MailTo", "script", kind, ("root@localhost",)), BEHIND))
    lone.failing = {"MailTo"}
    lone.run(5000, lone.heartbeat(OwnershipState.RELEASED, epoch=4))
    assert lone.group.lifecycle.run_state is GroupRunState.STARTED and lone.resources_run("start")[-2:] == [
        "MailTo",
        "mailer",
    ]
    assert "notice-failed" in lone.codes and not lone.group.lifecycle.failed
    lone.run(3 * EVERY_MS, lone.heartbeat(epoch=4))
    assert "resource-failed" not in lone.codes
    plan = lone.engine.plan(lone.now, Command(CommandVerb("group-stop"), "", "web"))
    lone.step(CommandReceived(1, plan, Actor()))
    lone.run(1000, lone.heartbeat(epoch=4))
    assert lone.group.lifecycle.stopped
    sent = [
        e
        for e in lone.effects
        if isinstance(e, RunOperation) and e.resource.name == "MailTo" and e.operation != "status"
    ]
    assert {e.timeout_ns for e in sent} == {5 * SECOND}


@pytest.mark.parametrize("outcome", [OperationOutcome.REMOTE_UNRESPONSIVE, OperationOutcome.NOT_READY])
def test_what_nobody_can_answer_for_is_neither_stopped_nor_moved(outcome: OperationOutcome) -> None:
    """Its files are on a server that hangs, and the other node would ask the same one; or its script is gone, without
    which it cannot be stopped.
    """
    lone = proved()
    lone.status_outcome = outcome
    lone.run(5 * EVERY_MS, lone.heartbeat(epoch=4))
    assert begun(lone) == [] and lone.codes == [] and member(lone).failures == 0
    lone.status_outcome = OperationOutcome.STOPPED
    dies(lone)
    assert "resource-failed" in lone.codes, "it counts again once there is an answer"
