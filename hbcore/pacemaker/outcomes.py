"""Say why Pacemaker has not done what a command asked for, and what has failed on the way.

A postcondition only states what does not hold, such as "web is running on node1". The cause is in the status of the
groups that the command concerns, so all commands are explained here, in the same way.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import GroupStatus
from hbcore.messages.coded_text import add_remedy
from hbcore.pacemaker.group_status import get_resource_id
from hbcore.pacemaker.history import OperationRecord
from hbcore.pacemaker.planner import explain_no_arrival, is_at_destination
from hbcore.pacemaker.postconditions import ActionGoal
from hbcore.pacemaker.status import Observation
from hbcore.pacemaker.stop_reasons import find_cluster_blocker, strip_clone_suffix


def explain_result(goal: ActionGoal, now: Observation, unmet: Sequence[Message]) -> list[Message]:
    """Return the messages that end a command: the `unmet` parts of its goal, followed by their causes.

    A failed operation is reported even if the goal was reached on another node, because it has cost time, and keeps
    the resource off its node until a cleanup.
    """
    causes = list(map(_describe_failure, _list_new_failures(goal, now)))
    if unmet:
        causes += (Message(code=item.code, text=add_remedy(item.coded)) for item in _list_obstacles(goal, now))
        causes = causes or list(_list_lost_moves(goal, now))
    messages = list(unmet)
    for cause in causes:
        if not any(cause.text in message.text for message in messages):
            messages.append(cause)
    return messages


def has_restart_failed(goal: ActionGoal, now: Observation) -> bool:
    """True if `crm_resource --restart` may be waiting in vain, as it does until its timeout.

    A failed stop alone proves nothing: Pacemaker may fence the node, after which the restart goes on.
    """
    group = now.find_group(goal.action.group)
    is_blocked = group is not None and group.state == "blocked"
    return any(is_blocked or op.task in ("start", "promote") for op in _list_new_failures(goal, now))


def _list_new_failures(goal: ActionGoal, now: Observation) -> list[OperationRecord]:
    """Return the operations that have failed since the command, in the groups that it concerns."""
    resources = {get_resource_id(item) for group in _list_concerned(goal, now) for item in group.resources}
    failed = (op for op in now.operations if op.outcome == "failed" and op not in goal.known_records)
    return [op for op in failed if strip_clone_suffix(op.resource) in resources]


def _list_concerned(goal: ActionGoal, now: Observation) -> list[GroupStatus]:
    """Return the groups that a command names or must leave running, and for a node's command, those on that node."""
    action = goal.action
    names = {action.group, *goal.running, *(move.group for move in goal.moves)}
    node = None if action.group else action.node
    return [group for group in now.status.groups if group.name in names or node in group.nodes]


def _describe_failure(operation: OperationRecord) -> Message:
    resource = strip_clone_suffix(operation.resource)
    return make_message(
        "pcmk-result-failed", resource=resource, task=operation.task, node=operation.node, reason=operation.reason
    )


def _list_obstacles(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    """Yield what keeps Pacemaker from acting on the groups."""
    if (blocker := find_cluster_blocker(now.snapshot)) is not None:
        yield blocker
        return
    for group in filter(now.is_unmanaged, _list_concerned(goal, now)):
        reasons = [reason for reason in group.reasons if reason.code == "pcmk-group-unmanaged"]
        yield from reasons or (make_message("pcmk-result-node-maintenance", node=node) for node in group.nodes)


def _list_lost_moves(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    """Yield why each group would no longer be moved to the node for which the scheduler had planned it."""
    for move in goal.moves or [goal.action]:
        group = now.find_group(move.group)
        if move.verb in ("group-move", "group-promote") and group is not None and not is_at_destination(move, group):
            yield explain_no_arrival(move, now)
