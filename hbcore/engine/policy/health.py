"""How a group's health checks affect the choice of its node, for every cluster size (docs/design/placement.md#health).

- `find_blocker`: with `all_fail: stop`, a node that does not pass is not eligible.
- `find_deferral`: in either mode, this node leaves the group to an eligible node that passes.
- `find_target_blocker`: a move that could wait, such as a failback, never goes to a node that does not pass.

A node without a result counts as unhealthy, but keeps what it already runs. A follower, on which only leader checks
fail, is barred like a failing node. Nothing here changes any state.
"""

from __future__ import annotations

from collections.abc import Iterable

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import UNSTARTED_PHASES
from hbcore.engine.membership import quorum
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND, AllFail, CheckDef
from hbcore.model.heartbeat import CheckHealth

CHECKER_STARTUP_NS = 3 * SECOND  # allowed for starting the checker process on a busy host
_LOCAL_BLOCKERS = {
    CheckHealth.FAILING: Blocker.CHECK_FAILED,
    CheckHealth.UNKNOWN: Blocker.CHECK_UNKNOWN,
    CheckHealth.FOLLOWER: Blocker.NOT_LEADER,
}
_PEER_BLOCKERS = {
    CheckHealth.FAILING: Blocker.PEER_CHECK_FAILED,
    CheckHealth.UNKNOWN: Blocker.PEER_CHECK_UNKNOWN,
    CheckHealth.FOLLOWER: Blocker.PEER_NOT_LEADER,
}


def node_health(state: EngineState, group: Group, node: str) -> CheckHealth:
    """Return the combined result of the group's checks on `node`. For a peer, that is what it last reported."""
    if node == state.node_name or not group.definition.checks:
        return group.checks.health
    report = state.peers[node].group_report(group.wire_id)
    return CheckHealth.UNKNOWN if report is None else report.health


def is_healthy(state: EngineState, group: Group, node: str) -> bool:
    """True if all of the group's checks pass on `node`, or if it has none."""
    return node_health(state, group, node) is CheckHealth.PASSING


def changed_at_ns(state: EngineState, group: Group, node: str) -> int:
    """Return when the result of `node_health` last changed; 0 for a group without checks."""
    if node == state.node_name or not group.definition.checks:
        return group.checks.since_ns
    return state.peers[node].group_history(group.wire_id).health_since_ns


def find_stop_reason(group: Group) -> str:
    """Return the blocker code if a check fails here and the group must not run even as a last resort; otherwise ""."""
    must_stop = group.definition.all_fail is AllFail.STOP and group.checks.health.has_failed
    return _LOCAL_BLOCKERS[group.checks.health] if must_stop else ""


def must_stop(state: EngineState, group: Group, node: str) -> bool:
    """True if a check fails on `node`, and the group must not run there even as a last resort."""
    return group.definition.all_fail is AllFail.STOP and node_health(state, group, node).has_failed


def list_live_nodes(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the nodes that may run the group and whose results are current, best-ranked first."""
    live = {state.node_name, *state.live_peers(now_ns)}
    return [node for node in state.rank_nodes(group) if node in live]


def is_barred_everywhere(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group has `all_fail: stop`, and a check fails on every live node that is not in standby."""
    if group.definition.all_fail is not AllFail.STOP:
        return False
    nodes = (node for node in list_live_nodes(state, group, now_ns) if not state.is_standby(node))
    return {node_health(state, group, node).has_failed for node in nodes} == {True}


def find_target_blocker(state: EngineState, group: Group, node: str) -> str:
    """Return the code of the reason why `node` is not healthy, or "" if it is."""
    blockers = _LOCAL_BLOCKERS if node == state.node_name else _PEER_BLOCKERS
    return blockers.get(node_health(state, group, node), "")


def find_blocker(state: EngineState, group: Group, node: str, now_ns: int) -> str:
    """Return the code of the reason why `all_fail: stop` bars `node` from running the group, or ""."""
    if group.definition.all_fail is not AllFail.STOP:
        return ""
    code = find_target_blocker(state, group, node)
    if code == Blocker.CHECK_UNKNOWN and _is_adopting(state, group, now_ns):
        return ""
    return (
        Blocker.CHECK_PENDING if code == Blocker.CHECK_UNKNOWN and _is_result_due(state, group, node, now_ns) else code
    )


def find_deferral(state: EngineState, group: Group, rivals: list[str], now_ns: int) -> str:
    """Return the code of the reason why this node should not run the group although it could, or "".

    CHECK_PENDING means that a result which is still due may decide where the group starts. LESS_HEALTHY means that an
    eligible peer passes its checks and this node does not. `rivals` are the eligible peers, best first.
    """
    healthy = [node for node in rivals if is_healthy(state, group, node)]
    if group.phase in UNSTARTED_PHASES and not _is_adopting(state, group, now_ns):
        if rivals and _is_choice_pending(state, group, rivals, now_ns):
            return Blocker.CHECK_PENDING
        return Blocker.LESS_HEALTHY if healthy and group.checks.health is not CheckHealth.PASSING else ""
    if group.checks.health is not CheckHealth.FAILING:
        return ""
    if not quorum.is_quorate(state, quorum.contact_peers(state, now_ns)):
        return ""  # nobody could start the group again
    return Blocker.LESS_HEALTHY if any(_is_worth_moving(state, group, node, now_ns) for node in healthy) else ""


def _is_adopting(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this node already serves the group, and so need not wait for its first results.

    That includes a group that was found running, but whose addresses pulse removed before ownership was decided.
    """
    lifecycle = group.lifecycle
    return lifecycle.fully_running or (
        lifecycle.found_complete and _is_result_due(state, group, state.node_name, now_ns)
    )


def _is_worth_moving(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if the active group should leave this node, where a check fails, for the healthy peer `node`.

    A fault that all nodes share, such as that of a backend, reaches their checks at different times, and so does its
    repair. An exclusive group is restarted only for a difference that outlasts this skew, and so is one with storage,
    whose stop hangs while its server is down. Any other group moves at once, because that costs less than waiting,
    unless the peer has just recovered from such a shared fault.
    """
    history, failed_ns = state.peers[node].group_history(group.wire_id), group.checks.since_ns
    skew_ns = _skew_ns(state, (check.definition for check in group.checks.failing))
    shared = abs(history.check_failed_ns - failed_ns) <= skew_ns <= history.health_since_ns - failed_ns
    is_costly = group.exclusive or any(resource.is_storage for resource in group.definition.resources)
    return not (is_costly or shared) or now_ns - max(failed_ns, history.health_since_ns) >= skew_ns


def is_settling(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a node's health changed so recently that a wait in this module may still be running."""
    if not group.definition.checks:
        return False
    changed_ns = max(changed_at_ns(state, group, node) for node in group.definition.prefer)
    return now_ns - changed_ns <= _skew_ns(state, group.definition.checks) + CHECKER_STARTUP_NS


def _is_choice_pending(state: EngineState, group: Group, rivals: list[str], now_ns: int) -> bool:
    """True if the group runs nowhere, and a node whose result is still due ranks above every healthy one.

    `rivals` are the other eligible nodes. An owner ranks first, because it starts the group if it passes.
    """
    if state.running_node(group.name, now_ns):
        return False
    for node in ([state.node_name] if group.is_owner else []) + state.rank_nodes(group):
        if node == state.node_name or node in rivals:
            if is_healthy(state, group, node):
                return False
            if _is_result_due(state, group, node, now_ns):
                return True
    return False


def _is_result_due(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if `node` has no result yet, and a working checker could still be producing the first one."""
    limit_ns = max(check.timeout_ns for check in group.definition.checks) + CHECKER_STARTUP_NS
    unknown = node_health(state, group, node) is CheckHealth.UNKNOWN
    return unknown and now_ns - changed_at_ns(state, group, node) < limit_ns


def _skew_ns(state: EngineState, checks: Iterable[CheckDef]) -> int:
    """Return how much later than this node a peer may notice, and report, the same change in one of the checks."""
    return max(check.interval_ns + check.timeout_ns for check in checks) + state.lease.lease_ns
