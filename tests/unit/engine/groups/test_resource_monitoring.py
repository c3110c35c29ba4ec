"""Resource monitoring: failure detection, restart in place, and the move after repeated failures.

The tests run one engine with a scripted peer and scripted agents, and check its operations and log events.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.groups.resource_state import STATUS_RETRY_NS, ResourcePhase, ResourceState
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, SECOND, Address, OnFail, Resource, ResourcePolicy
from hbcore.model.effects import LogEvent, RunOperation
from hbcore.model.events import Actor, CommandReceived, OperationFinished, OperationOutcome
from hbcore.model.heartbeat import GroupRunState, NodeMode, OwnershipState
from hbcore.model.override import CleanupOverride, StopOverride
from tests.support.engine.single_node import SingleNode, owner_node
from tests.support.engine.state_cache import cached_state

MONITOR_INTERVAL_MS = 10_000
MAILER = Resource("mailer", "script", "mailer")


def resource_state(node: SingleNode, name: str = "httpd") -> ResourceState:
    return next(m for m in node.group.lifecycle.resources if m.resource.name == name)


def set_httpd_policy(node: SingleNode, **changes: object) -> None:
    httpd = resource_state(node)
    httpd.resource = replace(httpd.resource, policy=replace(httpd.resource.policy, **changes))


@cached_state
def monitored_owner(**options: object) -> SingleNode:
    """Return an owner on which a monitor has reported httpd as running, so that its status is trusted."""
    node = owner_node(**options)  # type: ignore[arg-type]
    node.run(MONITOR_INTERVAL_MS + 100, node.heartbeat(epoch=4), step_ms=100)
    assert resource_state(node).has_said_running
    node.effects.clear()
    return node


def crash_resource(node: SingleNode, name: str = "httpd") -> None:
    """Make a resource stop unexpectedly, and run for one monitor interval."""
    node.started.discard(name)
    node.run(MONITOR_INTERVAL_MS, node.heartbeat(epoch=4), step_ms=100)


def starts_and_stops(node: SingleNode) -> list[str]:
    return [
        f"{e.operation} {e.resource.name}"
        for e in node.effects
        if isinstance(e, RunOperation) and e.operation != "status"
    ]


def test_service_is_monitored_every_ten_seconds_but_its_address_is_not() -> None:
    node = owner_node()
    node.effects.clear()
    node.run(3 * MONITOR_INTERVAL_MS + 100, node.heartbeat(epoch=4), step_ms=100)
    operations = [e for e in node.effects if isinstance(e, RunOperation)]
    assert [(e.operation, e.resource.name, e.timeout_ns) for e in operations] == [("status", "httpd", 20 * SECOND)] * 3


def test_zero_monitor_interval_disables_monitoring() -> None:
    node = monitored_owner()
    set_httpd_policy(node, monitor_ns=0)
    resource_state(node).schedule_early_monitor(node.now)
    node.run(3 * MONITOR_INTERVAL_MS, node.heartbeat(epoch=4), step_ms=100)
    assert node.resources_run("status") == []


@pytest.mark.rule("order")
def test_failed_service_is_restarted_in_place_and_keeps_its_address() -> None:
    node = monitored_owner()
    crash_resource(node)
    assert starts_and_stops(node) == ["stop httpd", "start httpd"]
    assert node.codes == ["resource-failed", "group-started"] and resource_state(node).failures == 1
    assert node.group.is_owner and node.group.ownership.epoch == 4 and node.group.phase is GroupPhase.RUNNING
    assert not node.group.lifecycle.failed


@pytest.mark.rule("order")
def test_recovery_also_restarts_the_resources_after_the_failed_one() -> None:
    node = monitored_owner(extra_resources=(MAILER,))
    node.started |= {"mailer"}
    crash_resource(node)
    assert starts_and_stops(node) == ["stop mailer", "stop httpd", "start httpd", "start mailer"]
    node.effects.clear()
    crash_resource(node, "mailer")
    assert starts_and_stops(node) == ["stop mailer", "start mailer"], "earlier resources must keep running"


@pytest.mark.rule("order")
def test_recovery_keeps_an_address_that_follows_the_failed_resource() -> None:
    """Removing it would not help any client, and reopening its gate would require new ownership."""
    address = Resource("192.168.100.101", "address", "IPaddr", (), Address("192.168.100.101", 24, "eth0"))
    node = monitored_owner(extra_resources=(address,))
    crash_resource(node)
    assert starts_and_stops(node) == ["stop httpd", "start httpd"]


def test_recovering_group_is_reported_as_held_and_starting() -> None:
    node = monitored_owner()
    node.slow = True
    crash_resource(node)
    (monitor,) = [e for e in node.effects if isinstance(e, RunOperation)]
    node.step(OperationFinished(monitor.op, OperationOutcome.STOPPED))
    assert node.group.phase is GroupPhase.RECOVERING
    assert (node.last_report().ownership, node.last_report().state) == (OwnershipState.HOLDS, GroupRunState.STARTING)


@pytest.mark.rule("order")
def test_fourth_failure_in_ten_minutes_moves_the_group() -> None:
    node = monitored_owner()
    for _ in range(3):
        crash_resource(node)
        assert node.group.phase is GroupPhase.RUNNING
    node.effects.clear()
    crash_resource(node)
    assert "moving" in node.codes and starts_and_stops(node) == ["stop httpd", "stop 192.168.100.100"]
    assert not node.group.is_owner and node.group.lifecycle.failed and node.group.ownership.epoch == 5


def test_expired_failures_do_not_count_toward_a_move() -> None:
    node = monitored_owner()
    set_httpd_policy(node, failure_timeout_ns=15 * SECOND)
    for _ in range(6):
        crash_resource(node)
        node.run(MONITOR_INTERVAL_MS, node.heartbeat(epoch=4), step_ms=100)
    assert node.group.is_owner and resource_state(node).failures == 6 and "moving" not in node.codes


@pytest.mark.rule("order")
def test_restarts_are_unlimited_while_the_peer_cannot_take_the_group() -> None:
    node = monitored_owner()
    for _ in range(6):
        node.started.discard("httpd")
        node.run(MONITOR_INTERVAL_MS, node.heartbeat(epoch=4, mode=NodeMode.STANDBY), step_ms=100)
    assert node.codes.count("resource-failed") == 6 == node.codes.count("group-started")
    assert node.group.phase is GroupPhase.RUNNING and not node.group.lifecycle.failed, (
        "a successful restart must not mark the node as failed"
    )


def test_on_fail_move_moves_at_the_first_failure() -> None:
    node = monitored_owner()
    set_httpd_policy(node, on_fail=OnFail.MOVE)
    crash_resource(node)
    assert "moving" in node.codes and not node.group.is_owner


def test_on_fail_ignore_only_logs_and_counts_failures() -> None:
    node = monitored_owner()
    set_httpd_policy(node, on_fail=OnFail.IGNORE)
    for _ in range(5):
        crash_resource(node)
    assert (
        set(node.codes) == {"resource-failed"} and starts_and_stops(node) == [] and resource_state(node).failures == 5
    )
    set_httpd_policy(node, on_fail=OnFail.RESTART)
    crash_resource(node)
    failures = [item for item in node.effects if isinstance(item, LogEvent) and item.code == "resource-failed"]
    assert [item.severity for item in failures] == ["warning"] * 5 + ["error"], "only an error begins an outage"


@pytest.mark.rule("order")
def test_silent_status_is_a_failure_once_the_script_has_reported_running() -> None:
    node = monitored_owner()
    node.status_outcome = OperationOutcome.STOPPED_UNVERIFIED
    crash_resource(node)
    assert starts_and_stops(node)[:2] == ["stop httpd", "start httpd"]


@pytest.mark.rule("order")
def test_unknown_status_is_retried_soon_and_fails_the_second_time() -> None:
    node = monitored_owner()
    node.status_outcome = OperationOutcome.UNKNOWN
    due_ns = resource_state(node).next_monitor_ns
    node.run((due_ns - node.now) // MS + 40, node.heartbeat(epoch=4))
    assert node.codes == ["status-unknown"] and starts_and_stops(node) == []
    assert resource_state(node).next_monitor_ns - due_ns <= STATUS_RETRY_NS + 20 * MS
    node.run(STATUS_RETRY_NS // MS + 40, node.heartbeat(epoch=4))
    assert starts_and_stops(node)[:1] == ["stop httpd"], (
        "a resource in an unknown state must be stopped before it is started"
    )


@pytest.mark.rule("order")
def test_pending_monitor_does_not_delay_a_stop_and_its_late_result_is_ignored() -> None:
    node = monitored_owner()
    node.slow = True
    node.run(MONITOR_INTERVAL_MS, node.heartbeat(epoch=4), step_ms=100)
    (monitor,) = [e for e in node.effects if isinstance(e, RunOperation)]
    node.engine.state.overrides.put(StopOverride("web"), now_s=0)
    node.run(40, node.heartbeat(epoch=4))
    assert starts_and_stops(node) == ["stop httpd"]
    node.step(OperationFinished(monitor.op, OperationOutcome.STOPPED))
    assert resource_state(node).state is ResourcePhase.STOPPING and "resource-failed" not in node.codes


def test_failed_stop_during_recovery_eventually_blocks_the_group() -> None:
    node = monitored_owner()
    node.stop_outcome = OperationOutcome.FAILED
    node.status_outcome = OperationOutcome.UNKNOWN
    node.run(60_000, node.heartbeat(epoch=4), step_ms=100)
    assert (
        node.group.phase is GroupPhase.BLOCKED and node.resources_run("start") == [] and node.group.ownership.assigned
    )


def test_each_operation_uses_the_timeout_from_the_resource_policy() -> None:
    policy = ResourcePolicy(start_ns=SECOND, stop_ns=2 * SECOND, status_ns=3 * SECOND)
    node = owner_node(extra_resources=(replace(MAILER, policy=policy),))
    node.run(MONITOR_INTERVAL_MS + 100, node.heartbeat(epoch=4), step_ms=100)
    node.engine.state.overrides.put(StopOverride("web"), now_s=0)
    node.run(200, node.heartbeat(epoch=4))
    timeouts = {
        e.operation: e.timeout_ns for e in node.effects if isinstance(e, RunOperation) and e.resource.name == "mailer"
    }
    assert timeouts == {"start": SECOND, "stop": 2 * SECOND, "status": 3 * SECOND}


@pytest.mark.parametrize("spent", [False, True])
def test_clear_resets_the_failure_history(spent: bool) -> None:
    node = monitored_owner()
    for _ in range(3 + spent):
        crash_resource(node)
    node.engine.state.overrides.put(CleanupOverride("web"), now_s=0)
    node.run(100, node.heartbeat(epoch=5))
    assert (
        resource_state(node).failures == 0
        and resource_state(node).failure_times_ns == ()
        and not node.group.lifecycle.failed
    )


@pytest.mark.rule("order")
def test_start_with_an_unknown_outcome_counts_as_failed() -> None:
    node = SingleNode()
    node.start_outcome = OperationOutcome.UNKNOWN
    node.run(200, node.heartbeat(OwnershipState.RELEASED, 4))
    node.run(1000, node.heartbeat(epoch=4))
    assert "start-failed" in node.codes and "group-started" not in node.codes and node.resources_run("stop")


# -- Unverified status and special outcomes ----------------------------------------------------------------------------


def test_resource_with_an_unverified_running_status_is_started_anyway() -> None:
    node = SingleNode(status=OperationOutcome.RUNNING_UNVERIFIED)
    node.run(5000, node.heartbeat())
    assert node.resources_run("start").count("httpd") == 1 and "status-unconfirmed" in node.codes
    assert node.group.phase is GroupPhase.RUNNING and resource_state(node).failures == 0


def test_unverified_resource_starts_only_after_the_peer_has_released_the_group() -> None:
    """A script without a status action reports running on both nodes, but so does a database started at boot."""
    node = SingleNode(status=OperationOutcome.RUNNING_UNVERIFIED)
    node.run(2000, node.heartbeat(OwnershipState.HOLDS, epoch=3, state=GroupRunState.STARTED))
    assert (node.resources_run("start"), node.resources_run("stop").count("httpd")) == ([], 1)
    node.run(5000, node.heartbeat(OwnershipState.RELEASED, epoch=4))
    assert node.resources_run("start").count("httpd") == 1


def test_restarted_daemon_does_not_start_an_unverified_resource_again() -> None:
    record = owner_node().group.written_record
    assert record is not None
    node = SingleNode(status=OperationOutcome.RUNNING_UNVERIFIED, resumed=True, records=(record,))
    node.run(5000, node.heartbeat())
    assert node.group.phase is GroupPhase.RUNNING and node.resources_run("start") == []


@pytest.mark.parametrize("kind", ["MailTo", "heartbeat:MailTo"])
def test_failing_mailto_resource_does_not_block_the_group(kind: str) -> None:
    """The agent fails without a mail program, and hangs without a name server."""
    node = SingleNode(extra_resources=(Resource("MailTo", "script", kind, ("root@localhost",)), MAILER))
    node.failing = {"MailTo"}
    node.run(5000, node.heartbeat(OwnershipState.RELEASED, epoch=4))
    assert node.group.lifecycle.run_state is GroupRunState.STARTED and node.resources_run("start")[-2:] == [
        "MailTo",
        "mailer",
    ]
    assert "notification-failed" in node.codes and not node.group.lifecycle.failed
    node.run(3 * MONITOR_INTERVAL_MS, node.heartbeat(epoch=4), step_ms=100)
    assert "resource-failed" not in node.codes
    plan = node.engine.plan(node.now, Command(CommandVerb("group-stop"), "", "web"))
    node.step(CommandReceived(1, plan, Actor()))
    node.run(1000, node.heartbeat(epoch=4))
    assert node.group.lifecycle.stopped
    operations = [
        e
        for e in node.effects
        if isinstance(e, RunOperation) and e.resource.name == "MailTo" and e.operation != "status"
    ]
    assert {e.timeout_ns for e in operations} == {5 * SECOND}


@pytest.mark.parametrize("outcome", [OperationOutcome.REMOTE_UNRESPONSIVE, OperationOutcome.NOT_INSTALLED])
def test_unresponsive_server_or_missing_script_causes_no_recovery_or_move(outcome: OperationOutcome) -> None:
    """The peer would depend on the same hung file server, and a resource cannot be stopped without its script."""
    node = monitored_owner()
    node.status_outcome = outcome
    node.run(5 * MONITOR_INTERVAL_MS, node.heartbeat(epoch=4), step_ms=100)
    assert starts_and_stops(node) == [] and node.codes == ["status-unknown"] and resource_state(node).failures == 0
    node.status_outcome = OperationOutcome.STOPPED
    crash_resource(node)
    assert "resource-failed" in node.codes, "a definite result counts as a failure again"
