"""Decide where the owner of a group should run it, and why.

Placement takes health checks, failback, pins, standby and operator stops into account. It proposes a move only to a
peer that can run the group. The caller performs the move.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.engine.groups.blockers import START_ONLY_BLOCKERS, Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.membership import quorum
from hbcore.engine.policy import eligibility, health
from hbcore.engine.state import EngineState
from hbcore.model.heartbeat import CheckHealth

# The group has a failure on the target that has not expired. A retry there would interrupt a working service.
FAILBACK_FAILED_EARLIER = "failback-failed-earlier"
FAILBACK_DELAYED = "failback-delayed"  # the target has not been eligible for `GroupDef.failback_delay_ns` yet
FAILBACK_AFTER_START = "failback-after-start"  # a move now would add a second start to the same outage
FAILBACK_WAITS = ("failback-waits", FAILBACK_DELAYED)  # these end with time alone
# Reasons for moves that are neither requested nor urgent. These moves are rate-limited.
AUTOMATIC_MOVES = ("failback", Blocker.APART)


class Placement(Struct, frozen=True):
    """Where a group should run.

    Attributes:
        node: The node, or None if the operator or `all_fail: stop` has stopped the group.
        code: Message code of the reason; "" if the group simply stays on its preferred node.
    """

    node: str | None
    code: str


def choose_placement(state: EngineState, group: Group, now_ns: int) -> Placement:
    """Return where a group that this node holds should run now."""
    is_stopped = group.lifecycle.stopped and not group.lifecycle.is_restarting
    local_blocker = eligibility.find_local_blocker(
        state, group, now_ns, ignore=() if is_stopped else START_ONLY_BLOCKERS
    )
    if local_blocker == Blocker.STOPPED:
        return Placement(None, local_blocker)
    if local_blocker == Blocker.CHECK_PENDING:
        return Placement(state.node_name, local_blocker)
    peer_blockers = {
        node: eligibility.find_blocker(state, node, group, now_ns)
        for node in state.rank_nodes(group)
        if node != state.node_name
    }
    eligible = eligibility.sort_candidates(
        state, [node for node, code in peer_blockers.items() if not code], group, now_ns
    )
    if local_blocker == Blocker.APART and eligible and (delay := _find_move_delay(state, group, eligible[0], now_ns)):
        return Placement(state.node_name, delay)
    if local_blocker and eligible:
        return Placement(eligible[0], local_blocker)
    if reason := health.find_stop_reason(group):
        return Placement(None, reason)
    if group.checks.health is CheckHealth.FAILING:  # only `health.find_deferral` moves it, not a failback or a pin
        return Placement(state.node_name, local_blocker or Blocker.CHECK_FAILED)
    if group.definition.follows_leader:  # neither a failback nor a pin overrules the service's election
        return Placement(state.node_name, local_blocker)
    pinned = state.pinned_node(group.name)
    if pinned == state.node_name:
        return Placement(pinned, "pinned")
    if pinned in peer_blockers and state.is_move_pending(group):
        code = eligibility.find_move_blocker(state, pinned, group, now_ns)
        return Placement(state.node_name, code) if code else Placement(pinned, "pinned")
    ahead = eligibility.nodes_ahead(state, group, now_ns)
    target = next((node for node in eligible if node in ahead), state.failback_node(group))
    code = evaluate_failback(state, group, target, now_ns)
    return Placement(target, code) if code == "failback" else Placement(state.node_name, code or local_blocker)


def evaluate_failback(state: EngineState, group: Group, target: str, now_ns: int) -> str:
    """Decide whether the group should fail back to `target` now.

    Returns:
        "failback" if it should, "" if this is the preferred node, otherwise the code of the reason why it stays.
    """
    if state.failback_node(group) == state.node_name:
        return ""
    if not state.config.has_auto_failback(group.definition):
        return "failback-off"
    if code := eligibility.find_move_blocker(state, target, group, now_ns) or _find_move_delay(
        state, group, target, now_ns
    ):
        return code
    if _stable_for_ns(state, group, target, now_ns) < group.definition.failback_delay_ns:
        return FAILBACK_DELAYED
    return FAILBACK_AFTER_START if group.lifecycle.is_starting else "failback"


def _find_move_delay(state: EngineState, group: Group, node: str, now_ns: int) -> str:
    """Return the code of the reason why an automatic move to `node` must wait, or "" if it may begin."""
    if group.failback.manual:
        return "failback-damped"
    if state.has_failed_earlier(node, group):
        return FAILBACK_FAILED_EARLIER
    stable_ns = state.lease.failback_delay_ns
    if group.failback.unplanned:
        stable_ns = max(stable_ns, state.lease.grace_ns if group.exclusive else 0)
        stable_ns <<= group.failback.count_recent(state.unix_s(now_ns))
    if not quorum.is_quorate(state, quorum.contact_peers(state, now_ns)):
        return "failback-waits"  # without quorum, nobody could start the group again
    return "failback-waits" if _stable_for_ns(state, group, node, now_ns) < stable_ns else ""


def _stable_for_ns(state: EngineState, group: Group, node: str, now_ns: int) -> int:
    """Return how long the healthy peer `node` has been healthy, eligible and in two-way contact."""
    peer = state.peers[node]
    eligible_ns = peer.group_history(group.wire_id).eligible_since_ns or now_ns
    return min(now_ns - max(eligible_ns, health.changed_at_ns(state, group, node)), peer.two_way_for_ns(now_ns))
