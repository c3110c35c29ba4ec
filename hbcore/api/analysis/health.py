"""Evaluate the health of a cluster from one node's status.

This is the only definition of health. `hbctl status`, `hbctl health`, the TUI, the metrics and the alerts use it, with
both backends. The result is "ok" only if the status is fresh, every group that should be running runs exactly once, a
failover could succeed now, and no node reports an alarm. docs/reference/health.md lists the checks and their maximum
ages.

The functions are pure, so they also work on recorded and simulated statuses.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Literal

from msgspec import UNSET, Struct, UnsetType

from hbcore.api.analysis.alarms import (
    GROUP_DOWN,
    GROUP_DOWN_IN_MAINTENANCE,
    GROUP_IN_MAINTENANCE,
    GROUP_OWNER_LOST,
    GROUP_PENDING,
    INCOMPATIBLE_VERSION,
    NODE_NOT_SEEN,
    get_alarm_kind,
)
from hbcore.api.schema.base import TextStruct
from hbcore.api.schema.status import Alarm, ClusterStatus, GroupStatus
from hbcore.messages.coded_text import MessageRef, coded
from hbcore.messages.i18n import _

HealthState = Literal["ok", "warning", "critical", "unknown"]
WORST_FIRST: tuple[HealthState, ...] = ("critical", "warning", "unknown", "ok")
MAX_STATUS_AGE_S = 30.0  # of a status that was requested; a working daemon builds a new one for each request


class HealthProblem(TextStruct, frozen=True, kw_only=True):
    """One reason why the cluster is not healthy. `subject` names a node, group or link, or is empty."""

    state: HealthState
    code: str
    subject: str
    text: str
    text_ref: MessageRef | UnsetType = UNSET


class ClusterHealth(Struct, frozen=True):
    """The result of `evaluate_health`.

    Attributes:
        state: The state of the worst problem, or "ok" if there is none.
        problems: The problems, worst first.
        manual_failover: The groups that should be running and that, by configuration, wait for an operator if their
            node is lost. This is a risk that the administrator has chosen, not a problem.
    """

    state: HealthState
    problems: Sequence[HealthProblem] = ()
    manual_failover: Sequence[str] = ()


def evaluate_health(status: ClusterStatus, *, stale: bool = False) -> ClusterHealth:
    """Evaluate a status. If the caller knows that it is `stale`, the result is always "unknown"."""
    if stale:
        return ClusterHealth("unknown", [_make_problem("unknown", "health-stale", status.node, coded("health-stale"))])
    problems = [describe_alarm(alarm) for alarm in status.all_alarms]
    explained = {(problem.subject, problem.state) for problem in problems}
    problems += [
        problem
        for problem in find_status_problems(status)
        if explained.isdisjoint({(problem.subject, problem.state), (problem.subject, "critical")})
    ]
    problems.sort(key=lambda problem: WORST_FIRST.index(problem.state))
    manual = [
        group.display_name for group in status.groups if group.target_state == "started" and group.takeover == "manual"
    ]
    return ClusterHealth(problems[0].state if problems else "ok", problems, manual)


def classify_alarm(alarm: Alarm) -> HealthState:
    """Return the health state that an alarm implies."""
    return "warning" if get_alarm_kind(alarm.code).is_redundancy_only else alarm.severity


def describe_alarm(alarm: Alarm) -> HealthProblem:
    return _make_problem(classify_alarm(alarm), alarm.code, alarm.subject, alarm.coded)


def find_status_problems(status: ClusterStatus) -> Iterator[HealthProblem]:
    """Yield the problems that the status shows apart from its alarms, including those that an alarm explains."""
    for find in (find_group_problems, _find_cluster_problems, _find_replica_problems, _find_failover_problems):
        yield from find(status)


def _make_problem(state: HealthState, code: str, subject: str, text: str) -> HealthProblem:
    return HealthProblem(state=state, code=code, subject=subject, text=text)


def find_group_problems(status: ClusterStatus) -> Iterator[HealthProblem]:
    """Yield a problem for each group that is not confirmed to be in its target state. Fence devices are skipped."""
    absent = {node.name for node in status.nodes if node.state in ("offline", "unclean", "fencing")}
    for group in status.groups:
        if group.kind == "fencing" or group.state == "started":
            continue
        if _is_being_applied(status, group) and group.interruption != "unplanned":
            continue
        if may_run_elsewhere(status, group):
            text = coded("health-group-not-here", group=group.display_name)
            yield _make_problem("critical", GROUP_DOWN, group.name, text)
        elif group.is_down and group.state == "stopped" and group.interruption == "planned":
            yield _make_group_problem("warning", GROUP_PENDING, group)
        elif group.is_down:
            yield _make_group_problem("critical", GROUP_DOWN, group)
        elif group.target_state == "started" and group.node in absent:
            yield _make_group_problem("critical", GROUP_OWNER_LOST, group)
        elif group.state == "maintenance":
            yield _make_group_problem("warning", _choose_maintenance_code(status, group), group)
        elif group.interruption == "unplanned":
            yield _make_group_problem("critical", GROUP_PENDING, group)
        elif group.state != "stopped":
            yield _make_group_problem("unknown" if group.state == "unknown" else "warning", GROUP_PENDING, group)


def _choose_maintenance_code(status: ClusterStatus, group: GroupStatus) -> str:
    failing = (check for check in status.checks if check.group == group.name and check.state == "failing")
    is_failing = any(check.node == group.node for check in failing)
    if group.target_state == "started" and (is_failing or not group.is_up):
        return GROUP_DOWN_IN_MAINTENANCE
    return GROUP_IN_MAINTENANCE


def may_run_elsewhere(status: ClusterStatus, group: GroupStatus) -> bool:
    """True if the group is down on a side that cannot tell whether the other nodes run it.

    That side has no quorum, cannot read their heartbeats, or is one node of a pair that has not seen the other.
    """
    if not group.is_down or group.state != "stopped":
        return False
    if len(status.nodes) == 2 and any(alarm.code == NODE_NOT_SEEN for alarm in status.alarms):
        return not any(node.is_declared_off for node in status.nodes)
    if status.quorum.quorate and all(alarm.code != INCOMPATIBLE_VERSION for alarm in status.alarms):
        return False
    return any(node.contact in ("lost", "never", "one-way") and not node.witness for node in status.nodes)


def _is_being_applied(status: ClusterStatus, group: GroupStatus) -> bool:
    return status.applying is not None and group.name in status.applying.groups


def _make_group_problem(state: HealthState, code: str, group: GroupStatus) -> HealthProblem:
    text = coded(code, group=group.display_name, state=group.state, node=group.node)
    return _make_problem(state, code, group.name, text)


def _find_cluster_problems(status: ClusterStatus) -> Iterator[HealthProblem]:
    """Yield the problems of quorum, nodes, heartbeat links and ping nodes, and the disabled resources."""
    quorum = status.quorum
    if not quorum.quorate:
        text = coded("health-quorum", votes=quorum.votes, expected=quorum.expected)
        yield _make_problem("critical", "health-quorum", "", text)
    for node in status.nodes:
        if node.state != "online":
            code = f"health-{node.state}" if node.state in ("standby", "maintenance") else "health-node"
            yield _make_problem("warning", code, node.name, coded(code, node=node.name, state=node.state))
    offline = {node.name for node in status.nodes if node.state == "offline"}
    for link in status.links:
        if link.state != "up" and link.peer not in offline:
            text = coded("health-link", link=link.name, node=link.peer, state=link.state)
            yield _make_problem("warning", "health-link", link.name, text)
    for ping in status.pings:
        if ping.state == "down":
            yield _make_problem("warning", "health-ping", ping.name, coded("health-ping", ping=ping.name))
    for group in status.groups:
        if group.target_state == "started" and (first := next((r for r in group.resources if r.disabled), None)):
            text = coded("health-resource-disabled", resource=first.name, group=group.display_name)
            yield _make_problem("warning", "health-resource-disabled", group.name, text)


def _find_replica_problems(status: ClusterStatus) -> Iterator[HealthProblem]:
    """Yield the DRBD replicas that are not in sync. A peer's own report says more than its alarm flags."""
    for replica in status.replicas:
        if replica.is_own_report and replica.state not in ("in-sync", "unknown"):  # "unknown" is an unverified check
            state: HealthState = "critical" if replica.state in ("split-brain", "io-suspended") else "warning"
            text = coded("health-drbd", resource=replica.resource, node=replica.node, state=_(replica.state))
            yield _make_problem(state, "health-drbd", replica.group, text)


def _find_failover_problems(status: ClusterStatus) -> Iterator[HealthProblem]:
    """Yield what would prevent a failover now, and the preconditions that have not been verified."""
    for group in status.groups:
        if group.kind == "fencing":
            if group.state != "started":
                text = coded("health-fence-device", device=group.display_name, state=group.state)
                yield _make_problem("warning", "health-fence-device", group.name, text)
        elif (blocker := group.failover_blocker) and not _is_being_applied(status, group):
            yield _make_problem("warning", blocker.code, group.name, blocker.coded)
    for node in status.nodes:
        for check in node.unverified:
            yield _make_problem("unknown", check.code, node.name, check.coded)
