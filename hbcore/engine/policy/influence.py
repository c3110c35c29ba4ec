"""How the groups that run with a primary affect the choice of its node (docs/design/placement.md#influence).

As with Pacemaker's colocation option `influence`, a primary avoids the nodes on which a dependent cannot run, unless no
node is better. Only failures, faults and homes count. A dependent that is merely not ready, as during a probe, a move
or the rollout of an edit, never moves its primary. Nothing here changes any state.
"""

from __future__ import annotations

from collections.abc import Container
from typing import NamedTuple

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy import health, home
from hbcore.engine.state import EngineState
from hbcore.model.config import AllFail
from hbcore.model.heartbeat import CheckHealth, GroupRunState, OwnershipState


class DependentLoss(NamedTuple):
    """The numbers of dependents that would not run on a node. Less is better."""

    total: int
    faulty: int  # those that cannot even retry there


def list_dependents(state: EngineState, group: Group) -> list[Group]:
    """Return the groups that run with this one, directly or not, and that no operator has stopped."""
    found: dict[str, Group] = {}
    pending = [group.name]
    while pending:
        for name in state.constraint_index.dependents.get(pending.pop(), ()):
            dependent = state.groups[name]
            if name in found or not state.is_enabled(name):
                continue
            found[name] = dependent
            pending.append(name)
    return list(found.values())


def find_primary(state: EngineState, group: Group) -> Group:
    """Return the group at the end of the chain of `runs_with`. A group without that option is its own primary."""
    if not group.definition.runs_with:
        return group
    return find_primary(state, state.groups[group.definition.runs_with[0]])


def must_keep_failure(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a dependent's failure here must not expire, because it or another dependent of its primary runs nowhere.

    The primary would otherwise move from node to node forever, in search of one that can run them all.
    """
    has_failure = group.lifecycle.failed or group.lifecycle.failed_earlier
    if not has_failure or not group.definition.runs_with or not state.is_enabled(group.name):
        return False
    dependents = list_dependents(state, find_primary(state, group))
    return any(not state.running_node(dependent.name, now_ns) for dependent in dependents)


def estimate_losses(
    state: EngineState, group: Group, location: str, cleared: Container[str] = ()
) -> dict[str, DependentLoss]:
    """Return what each node would cost the dependents of a primary; empty if they have no influence.

    Args:
        state: The engine's state.
        group: The primary.
        location: The node on which it is active, or "". There, and on the target of an operator's move, a failure
            counts only during its backoff, so that the dependent gets its retry.
        cleared: The groups whose failures are assumed to be cleared.
    """
    if group.definition.runs_with or group.definition.follows_leader:
        return {}
    dependents = list_dependents(state, group)
    if not dependents:
        return {}
    requested = state.pinned_node(group.name) if state.is_move_pending(group) else ""
    if location and any(_cannot_follow(state, other) for other in dependents):
        # Any automatic move would leave that group behind. A takeover is no such move: if it ignored the failures, the
        # groups would return to a node that was fenced for them, and two nodes would be fenced in turn forever.
        return {node: DependentLoss(0 if node in (location, requested) else 1, 0) for node in group.definition.prefer}
    losses = {}
    for node in group.definition.prefer:
        may_retry = node in (location, requested)
        faulty = [other for other in dependents if _is_faulty(state, other, node)]
        failed = [
            other
            for other in dependents
            if other.name not in cleared and _has_failed(state, other, node, may_retry=may_retry)
        ]
        homed_elsewhere = [other for other in dependents if home.is_elsewhere(state, other, node)]
        total = _count_lost(state, faulty + failed + homed_elsewhere)
        # A dependent that cannot run on its home is equally lost on every node.
        unbound = [other for other in faulty if not home.is_bound(state, other)]
        losses[node] = DependentLoss(total, _count_lost(state, unbound))
    return losses


def is_avoided(state: EngineState, group: Group, node: str, location: str) -> bool:
    """True if a dependent cannot run on `node`. The arguments are as for `estimate_losses`."""
    loss = estimate_losses(state, group, location).get(node)
    return loss is not None and loss.total > 0


def is_report_pending(state: EngineState, group: Group, node: str) -> bool:
    """True while the reports of the peer `node` may omit a dependent's earlier failure or its fault."""
    for dependent in list_dependents(state, group):
        report = state.peers[node].group_report(dependent.wire_id)
        if report is None or report.frozen:
            return True
        if report.state is GroupRunState.UNKNOWN or report.ownership is OwnershipState.CLAIMS:
            return True
        if dependent.definition.all_fail is AllFail.STOP and report.health is CheckHealth.UNKNOWN:
            return True
    return False


def has_barred_dependent(state: EngineState, group: Group) -> bool:
    """True if a dependent is stopped on this node, and has failed here or has another home."""
    stopped = (other for other in list_dependents(state, group) if other.phase is GroupPhase.IDLE)
    return any(other.lifecycle.failed or home.is_elsewhere(state, other, state.node_name) for other in stopped)


def has_lasting_fault(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if, for the grace period, a dependent has had a fault here while the peer `node` was ready for it.

    A fault that all nodes share, such as a rebooting switch, reaches them at different times, and so does its repair.
    """
    for other in list_dependents(state, group):
        ready_ns = state.peers[node].group_history(other.wire_id).eligible_since_ns
        if not other.fault_since_ns or not ready_ns or health.is_settling(state, other, now_ns):
            continue
        if now_ns - max(other.fault_since_ns, ready_ns) >= state.lease.grace_ns:
            return True
    return False


def _cannot_follow(state: EngineState, group: Group) -> bool:
    return bool(state.maintenance_of(group.name) or state.reports.blocked_nodes(group))


def _count_lost(state: EngineState, barred: list[Group]) -> int:
    """Return the number of groups that are in `barred`, or that cannot run without one of those."""
    return len({lost.name for group in barred for lost in (group, *list_dependents(state, group))})


def _is_faulty(state: EngineState, group: Group, node: str) -> bool:
    if node == state.node_name:
        return bool(group.fault_since_ns)
    report = state.peers[node].group_report(group.wire_id)
    return report is not None and report.faulty


def _has_failed(state: EngineState, group: Group, node: str, *, may_retry: bool) -> bool:
    if not may_retry and state.reports.has_failed_earlier(node, group):
        return True
    if node == state.node_name:
        return group.lifecycle.failed
    report = state.peers[node].group_report(group.wire_id)
    return report is not None and report.refuses_start
