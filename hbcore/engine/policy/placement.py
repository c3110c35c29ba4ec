"""Decide what the owner of a group does to reach the target placement, and why.

`hbcore.engine.policy.target_placement` says where a group belongs. This module decides whether a move may begin now: a
fault moves the group at once, while a failback or an anti-colocation waits for a stable peer. The caller performs it.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.engine.groups.blockers import DISK_LOCKED, SCRIPT_MISSING, START_ONLY_BLOCKERS, Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership import quorum
from hbcore.engine.policy import (
    eligibility,
    health,
    home,
    influence,
    self_fencing,
    target_placement,
)
from hbcore.engine.policy.target_placement import find_target, stable_for_ns
from hbcore.engine.state import EngineState
from hbcore.model.heartbeat import CheckHealth

# The group has a failure on the target that has not expired. A retry there would interrupt a working service.
FAILBACK_FAILED_EARLIER = "failback-failed-earlier"
FAILBACK_DAMPED = "failback-damped"  # see `hbcore.engine.groups.failback`
FAILBACK_DELAYED = "failback-delayed"  # the target has not been eligible for `GroupDef.failback_delay_ns` yet
FAILBACK_AFTER_START = "failback-after-start"  # a move now would add a second start to the same outage
DEPENDENT_WAITS = "dependent-waits"  # a move for a dependent is due, but may not begin yet
FAILBACK_WAITS = ("failback-waits", FAILBACK_DELAYED, DEPENDENT_WAITS)  # these end with time alone
# Reasons for moves that are neither requested nor urgent. These moves are rate-limited.
AUTOMATIC_MOVES = ("failback", Blocker.APART, Blocker.DEPENDENT)


class Placement(Struct, frozen=True):
    """Where a group should run.

    Attributes:
        node: The node, or None if the group must not run now.
        code: Message code of the reason; "" if the group simply stays on its preferred node.
        awaited: If `code` is the obstacle to a move, the node to which the group would move; otherwise "".
    """

    node: str | None
    code: str
    awaited: str = ""


def choose_placement(state: EngineState, group: Group, now_ns: int) -> Placement:
    """Return where a group that this node holds should run now."""
    ignored = () if group.lifecycle.is_down else START_ONLY_BLOCKERS
    local_blocker = eligibility.find_local_blocker(state, group, now_ns, ignored)
    if not local_blocker and must_leave_for_agent(state, group, now_ns):
        local_blocker = SCRIPT_MISSING
    if local_blocker in (Blocker.STOPPED, Blocker.OMITTED, Blocker.EXCLUDED):
        return Placement(None, local_blocker)
    if not home.permits(state, group, state.node_name, now_ns):
        successor = _choose_successor(state, group, now_ns)
        return Placement(successor or None, local_blocker)
    if local_blocker == Blocker.CHECK_PENDING or _is_loading(state, group, local_blocker, now_ns):
        return Placement(state.node_name, local_blocker)
    if local_blocker and (successor := _choose_successor(state, group, now_ns)):
        return Placement(successor, local_blocker)
    if reason := health.find_stop_reason(group):
        return Placement(None, reason)
    if (
        group.definition.runs_with
        and group.lifecycle.failed
        and find_target(state, group, now_ns) not in ("", state.node_name)
    ):
        return Placement(None, Blocker.FAILED_HERE)  # a restart in place would clear the failure that moves its primary
    if group.phase is GroupPhase.IDLE and not local_blocker and _is_primary_leaving(state, group, now_ns):
        return Placement(None, Blocker.TOGETHER)
    if group.checks.health is CheckHealth.FAILING:  # only `health.find_deferral` moves it, not a failback or a pin
        return Placement(state.node_name, local_blocker or Blocker.CHECK_FAILED)
    if group.definition.follows_leader or home.is_bound(state, group):  # neither a failback nor a pin overrules these
        return Placement(state.node_name, local_blocker)
    if _may_belong_elsewhere(state, group, now_ns):
        target = find_target(state, group, now_ns)
        if target not in ("", state.node_name):
            return _move_toward(state, group, target, now_ns)
    stay = _stay(state, group, now_ns)
    return stay if stay.code else Placement(state.node_name, local_blocker)


def would_hand_over(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this node would pass a stopped group on to its target each time that it had acquired it."""
    if state.constraint_index.has_rivals(group.name):
        return False  # it would do so only once
    target = find_target(state, group, now_ns)
    return target not in ("", state.node_name) and _move_toward(state, group, target, now_ns).node == target


def must_leave_for_agent(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a resource has lost its agent. Its stop will fail, so an exclusive group needs fencing to move."""
    if not _has_lost_agent(group, now_ns):
        return False
    if group.exclusive:
        return self_fencing.can_fence_this_node(state, group, now_ns)
    return bool(_choose_successor(state, group, now_ns))


def is_faulty_dependent(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group runs with another, and a fault of this node is a reason for both to leave it."""
    if not group.definition.runs_with:
        return False
    if eligibility.is_barred_by_fault(state, group, now_ns):
        return True
    if not _has_lost_agent(group, now_ns):
        return False
    return not group.exclusive or self_fencing.can_fence_this_node(state, group, now_ns)


def _is_loading(state: EngineState, group: Group, blocker: str, now_ns: int) -> bool:
    """True for up to a grace period while this node inspects and probes a definition that it has just loaded.

    That includes registering its key on a new disk. A peer that is ready by then has only loaded the definition
    earlier, which is no reason to hand the group over.
    """
    is_recent = now_ns - group.configured_ns < state.lease.grace_ns
    return is_recent and blocker in (Blocker.HOST_NOT_INSPECTED, Blocker.CHANGE_PENDING, DISK_LOCKED)


def _has_lost_agent(group: Group, now_ns: int) -> bool:
    if group.environment.problem != SCRIPT_MISSING:
        return False
    return any(entry.has_lost_agent(now_ns) for entry in group.lifecycle.resources)


def _choose_successor(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the peer that gets a group which this node cannot keep; "" if none can start it now."""
    peers = (node for node in state.rank_nodes(group) if node != state.node_name)
    eligible = [node for node in peers if not eligibility.find_blocker(state, node, group, now_ns)]
    if len(eligible) < 2:
        return next(iter(eligible), "")
    target = find_target(state, group, now_ns, leaving=state.node_name)
    return target if target in eligible else eligible[0]


def _may_belong_elsewhere(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a move could begin now. Otherwise the target is not needed, which keeps a settled cluster cheap."""
    if group.definition.runs_with:  # it moves once its primary runs elsewhere, which is a local blocker
        return False
    if group.phase is GroupPhase.IDLE:
        # If it has come back unstarted, the nodes disagree about its rivals. Any node is then better than none.
        return not group.ownership.declined_start
    if _is_occupied(state, group, state.node_name, now_ns) or _is_avoided(state, group, state.node_name):
        return True
    wanted = target_placement.list_wanted_nodes(state, group, state.node_name)
    # The other group may be due to leave that node, but a failback waits until it has.
    return any(
        node != state.node_name and (state.is_move_pending(group) or not _is_occupied(state, group, node, now_ns))
        for node in wanted
    )


def _is_occupied(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if `node` runs a group to which this one has to give way.

    For another node, only the constraints of the dependents that run here count. The others may be stopped for good.
    A rival that is starting or recovering there counts too, or each of its restarts would begin a failback.
    """
    if node == state.node_name:
        return _has_started_rival(state, group, node, now_ns)
    return any(
        target_placement.find_active_node(state, state.groups[other], now_ns) == node
        for member, other in state.constraint_index.gives_way_to.get(group.name, ())
        if member == group.name or state.running_node(member, now_ns) == state.node_name
    )


def _has_started_rival(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    rivals = state.constraint_index.gives_way_to.get(group.name, ())
    return any(state.running_node(other, now_ns) == node for _, other in rivals)


def _is_avoided(state: EngineState, group: Group, node: str) -> bool:
    """True if a dependent of a group that this node holds cannot run on `node`."""
    return influence.is_avoided(state, group, node, "" if group.phase is GroupPhase.IDLE else state.node_name)


def _is_primary_leaving(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a group with which this one is colocated is about to move away from this node."""
    for name in group.definition.runs_with:
        other = state.groups[name]
        if other.is_owner and choose_placement(state, other, now_ns).node not in (None, state.node_name):
            return True
        if _is_primary_leaving(state, other, now_ns):
            return True
    return False


def _move_toward(state: EngineState, group: Group, target: str, now_ns: int) -> Placement:
    """Return the move to the peer `target` if it may begin now, and otherwise the reason why the group stays."""
    is_wanted = target in target_placement.list_wanted_nodes(state, group, state.node_name)
    if _is_avoided(state, group, state.node_name) and not (is_wanted and state.is_move_pending(group)):
        wait = _find_dependent_delay(state, group, target, now_ns)
        return Placement(state.node_name, wait, target) if wait else Placement(target, Blocker.DEPENDENT)
    has_rivals = state.constraint_index.has_rivals(group.name)
    if is_wanted:
        reason = "pinned" if state.is_move_pending(group) else "failback"
    elif has_rivals:
        reason = Blocker.APART
    else:  # a local blocker will say why it has to leave
        return Placement(state.node_name, "")
    # A stopped group may go to a node on which its rival is stopping. A failback waits until the rival has left.
    has_rival = _is_occupied if is_wanted else _has_started_rival
    is_joining_rival = reason != "pinned" and has_rival(state, group, target, now_ns)
    if is_joining_rival and not _is_occupied(state, group, state.node_name, now_ns):
        return Placement(state.node_name, Blocker.APART, target)  # only the rival's owner knows whether it will leave
    if group.phase is GroupPhase.IDLE and (has_rivals or target_placement.is_just_started(state, group, now_ns)):
        return Placement(target, reason)  # a start here would only be followed by a move
    if not is_wanted and not _is_occupied(state, group, state.node_name, now_ns):
        return _stay(state, group, now_ns)  # until the other group has arrived
    wait = eligibility.find_move_blocker(state, target, group, now_ns)
    if not wait and reason == "failback":
        wait = _find_failback_delay(state, group, target, now_ns)
    elif not wait and reason == Blocker.APART:
        wait = _find_move_delay(state, group, target, now_ns)
    return Placement(state.node_name, wait, target) if wait else Placement(target, reason)


def _stay(state: EngineState, group: Group, now_ns: int) -> Placement:
    """Return the placement of a group whose target is this node, with the obstacle to a better node if there is one."""
    here = state.node_name
    first = state.failback_node(group)
    if first == here:
        return Placement(here, "pinned" if state.pinned_node(group.name) else "")
    if state.is_move_pending(group):
        constraint = Blocker.DEPENDENT if _is_avoided(state, group, first) else Blocker.APART
        return Placement(here, eligibility.find_move_blocker(state, first, group, now_ns) or constraint, first)
    if not state.config.has_auto_failback(group.definition):
        if state.is_standby(first):
            return Placement(here, Blocker.PEER_STANDBY, first)
        return Placement(here, "failback-off")
    wanted = target_placement.list_wanted_nodes(state, group, here)
    # A failure outlasts the other delays, so a node without one is the target of the next failback.
    node = min(
        (node for node in wanted if not eligibility.find_move_blocker(state, node, group, now_ns)),
        key=lambda node: state.reports.has_failed_earlier(node, group),
        default=first,
    )
    return Placement(here, _find_failback_obstacle(state, group, node, now_ns), node)


def _find_failback_obstacle(state: EngineState, group: Group, node: str, now_ns: int) -> str:
    if code := eligibility.find_move_blocker(state, node, group, now_ns):
        return code
    if _is_occupied(state, group, node, now_ns):
        return Blocker.APART
    if _is_avoided(state, group, node):
        return Blocker.DEPENDENT
    code = _find_failback_delay(state, group, node, now_ns)
    return code or (Blocker.APART if state.constraint_index.has_rivals(group.name) else "")


def _find_dependent_delay(state: EngineState, group: Group, node: str, now_ns: int) -> str:
    """Like `_find_move_delay`, for a move away from this node because a dependent cannot run here."""
    if code := eligibility.find_move_blocker(state, node, group, now_ns):
        return code
    if group.phase is GroupPhase.IDLE:
        return ""
    if not influence.has_barred_dependent(state, group):  # failures need no damping, because each bars a node
        if group.failback.manual:
            return FAILBACK_DAMPED
        if group.lifecycle.is_starting or not influence.has_lasting_fault(state, group, node, now_ns):
            return DEPENDENT_WAITS
    is_stable = stable_for_ns(state, group, node, now_ns) >= state.lease.failback_delay_ns
    is_quorate = quorum.is_quorate(state, quorum.contact_peers(state, now_ns))
    return "" if is_stable and is_quorate and not influence.is_report_pending(state, group, node) else DEPENDENT_WAITS


def _find_failback_delay(state: EngineState, group: Group, node: str, now_ns: int) -> str:
    """Like `_find_move_delay`, for a failback."""
    if code := _find_move_delay(state, group, node, now_ns):
        return code
    if stable_for_ns(state, group, node, now_ns) < group.definition.failback_delay_ns:
        return FAILBACK_DELAYED
    return FAILBACK_AFTER_START if group.lifecycle.is_starting else ""


def _find_move_delay(state: EngineState, group: Group, node: str, now_ns: int) -> str:
    """Return the code of the reason why an automatic move to `node` must wait, or "" if it may begin."""
    if group.failback.manual:
        return FAILBACK_DAMPED
    if state.reports.has_failed_earlier(node, group):
        return FAILBACK_FAILED_EARLIER
    if group.phase is not GroupPhase.IDLE and influence.is_report_pending(state, group, node):
        return "failback-waits"
    stable_ns = state.lease.failback_delay_ns
    if group.failback.unplanned:
        stable_ns = max(stable_ns, state.lease.grace_ns if group.exclusive else 0)
        stable_ns <<= group.failback.count_recent(state.unix_s(now_ns))
    if not quorum.is_quorate(state, quorum.contact_peers(state, now_ns)):
        return "failback-waits"  # without quorum, nobody could start the group again
    return "failback-waits" if stable_for_ns(state, group, node, now_ns) < stable_ns else ""
