"""Decide whether an action has taken effect. docs/reference/pacemaker.md lists the postconditions for users.

Pacemaker's tools succeed once a request is stored, whether or not the cluster can follow it. Every verb therefore has
an entry in `POSTCONDITIONS` that checks the cluster's state. In addition, the groups that the action should leave
running must run.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from xml.etree.ElementTree import Element

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.errors import make_message
from hbcore.api.schema.actions import UNDO_VERB, Action, PlannedEffect
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import GroupStatus, ResourceStatus
from hbcore.api.undo_id import decode_record
from hbcore.messages.coded_text import add_remedy
from hbcore.model.undo import SettingKind
from hbcore.pacemaker import history, undo
from hbcore.pacemaker.cib import meta
from hbcore.pacemaker.cib.constraints import is_true
from hbcore.pacemaker.group_status import get_resource_id, get_worst_state
from hbcore.pacemaker.status import Observation
from hbcore.pacemaker.stop_reasons import find_score_blocker, strip_clone_suffix

GROUP_CHANGE_VERB = "group-made"  # the verb recorded for adding or editing a group
# These ask for no resource to run.
_PASSIVE_VERBS = ("maintenance-on", "group-stop")
# Database agents set their promotion scores in a recurring monitor, whose interval is commonly up to a minute.
PROMOTION_SCORE_WAIT_S = 70.0


class ActionGoal(Struct, frozen=True):
    """What an accepted action must achieve.

    Attributes:
        running: The groups that must run afterward, unless an operator has stopped them.
        active: The resources that the action names and that ran when it was planned.
        known_records: The fencing history, the failed operations and all operations of those resources at that time.
        moves: The moves and promotions of which a takeover consists.
    """

    action: Action
    running: frozenset[str]
    active: frozenset[str]
    known_records: frozenset[history.FenceRecord | history.OperationRecord]
    moves: Sequence[Action] = ()


def define_goal(action: Action, before: Observation, effects: Iterable[PlannedEffect] = ()) -> ActionGoal:
    """Return the goal of an action with these planned effects.

    It covers the action's group, or else the groups that ran before, and whatever the plan starts or moves. A group
    that was already down does not make an unrelated command fail.
    """
    running = {
        group.name
        for group in before.status.groups
        if not action.group and get_worst_state(group) == "started" and group.kind != "fencing"
    }
    if action.verb == UNDO_VERB:  # it may stop a group, and with it those that depend on it
        running.clear()
    running |= list_planned_groups(before, effects)
    running |= {action.group} if action.group else set()
    target = before.find_group(action.group)
    active = frozenset(
        get_resource_id(item) for item in (select_resources(action, target) if target else ()) if item.node
    )
    operations = (op for op in before.operations if op.outcome == "failed" or strip_clone_suffix(op.resource) in active)
    records = frozenset[history.FenceRecord | history.OperationRecord](
        (*history.parse_fence_history(before.snapshot.mon), *operations)
    )
    return ActionGoal(action, frozenset(() if action.verb in _PASSIVE_VERBS else running), active, records)


def list_planned_groups(cluster: Observation, effects: Iterable[PlannedEffect]) -> frozenset[str]:
    """Return the groups in which these effects start or move a resource."""
    planned = {name for effect in effects if effect.kind in ("start", "move") for name in effect.subject.split(", ")}
    return frozenset(
        group.name for group in cluster.status.groups if planned & {group.name, *map(get_resource_id, group.resources)}
    )


def find_unmet(goal: ActionGoal, now: Observation) -> list[Message]:
    """Return a message for each part of the goal that does not hold."""
    if goal.action.group and now.find_group(goal.action.group) is None:
        return [make_message("pcmk-no-group", group=goal.action.group)]
    return [*POSTCONDITIONS[goal.action.verb](goal, now), *_check_running(goal, now)]


def is_awaiting_promotion_score(group: GroupStatus, at: float) -> bool:
    """True if a clone has no primary only because its agent has not yet chosen one since its last operation."""
    return (
        any(reason.code == "pcmk-no-primary" for reason in group.reasons)
        and all(find_score_blocker(item.node, item.promotion_score) for item in group.placements)
        and at - (group.since or 0.0) < PROMOTION_SCORE_WAIT_S
    )


def _check_running(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    unclean = {node.name for node in now.status.nodes if node.state in ("unclean", "fencing")}
    for group in now.status.groups:
        if group.name not in goal.running or group.target_state == "stopped":
            continue
        if get_worst_state(group) != "started" and not all(resource.disabled for resource in group.resources):
            yield _describe_state(group)
        elif lost := unclean.intersection(group.primaries or group.nodes):
            yield make_message("pcmk-result-unclean", group=group.name, nodes=", ".join(sorted(lost)))


def _describe_state(group: GroupStatus) -> Message:
    reasons = group.all_reasons
    reason = add_remedy(reasons[0].coded) if reasons else ""
    return make_message("pcmk-result", group=group.name, state=get_worst_state(group), reason=reason)


def _describe_location(name: str, nodes: Iterable[str | None]) -> Message:
    return make_message("pcmk-result-running", group=name, nodes=", ".join(dict.fromkeys(filter(None, nodes))) or "-")


def _get_group(goal: ActionGoal, observation: Observation) -> GroupStatus:
    group = observation.find_group(goal.action.group)
    assert group is not None, "the planner and find_unmet have checked the name"
    return group


def select_resources(action: Action, group: GroupStatus) -> list[ResourceStatus]:
    """Return the resources that an action names: one member or instance, all instances of a member, or all."""
    return [item for item in group.resources if action.resource in (None, item.name, get_resource_id(item))]


def has_failures(action: Action, now: Observation) -> bool:
    """True if a resource that the action names has a fail count, or a failed operation, on any node."""
    group = now.find_group(action.group)
    names = set(map(get_resource_id, select_resources(action, group) if group is not None else []))
    # crm_mon omits the fail count of a resource that has only been probed on a node.
    pairs = now.snapshot.cib.iterfind("status/node_state/transient_attributes//nvpair")
    counted = {strip_clone_suffix(pair.get("name", "").partition("#")[0]) for pair in pairs if pair.get("value") != "0"}
    return any(f"fail-count-{name}" in counted for name in names) or any(
        operation.outcome == "failed" and strip_clone_suffix(operation.resource) in names
        for operation in now.operations
    )


# -- Nodes -------------------------------------------------------------------------------------------------------------


def _get_flags(goal: ActionGoal, now: Observation) -> frozenset[str]:
    return now.snapshot.list_node_flags().get(goal.action.node or "", frozenset())


def _check_standby(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    node = goal.action.node
    if "standby" not in _get_flags(goal, now):
        yield make_message("pcmk-result-not-standby", node=node)
    for group in now.status.groups:
        if any(resource.node == node for resource in group.resources):
            yield _describe_location(group.name, [node])


def _check_online(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    flags = _get_flags(goal, now)
    if "standby_onfail" in flags:
        yield make_message("pcmk-result-on-fail", node=goal.action.node)
    elif "standby" in flags:
        yield make_message("pcmk-still-standby", node=goal.action.node)
    elif "online" not in flags:
        yield make_message("pcmk-result-offline", node=goal.action.node)


def _check_taken_over(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    for move in goal.moves:
        yield from find_unmet(replace(goal, action=move, running=frozenset()), now)


def _check_fenced(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    """A node that was rebooted may be online again, so a new entry in the fencing history counts too."""
    flags = _get_flags(goal, now)
    records = set(history.parse_fence_history(now.snapshot.mon)) - goal.known_records
    is_recorded = any((record.node, record.state) == (goal.action.node, "success") for record in records)
    if "unclean" in flags or ("online" in flags and not is_recorded):
        yield make_message("pcmk-not-fenced", node=goal.action.node)


def _check_maintenance(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    action = goal.action
    is_wanted = goal.action.verb == "maintenance-on"
    if action.group:
        yield from (_check_unmanaged if is_wanted else _check_managed)(goal, now)
        return
    if action.node:
        is_on = "maintenance" in _get_flags(goal, now)
    else:
        is_on = now.snapshot.mon.find("summary/cluster_options[@maintenance-mode='true']") is not None
    if is_on != is_wanted:
        code = "pcmk-result-maintenance" if is_on else "pcmk-result-no-maintenance"
        yield make_message(code, name=action.node or now.status.cluster)


# -- Groups ------------------------------------------------------------------------------------------------------------


def _list_managed_flags(goal: ActionGoal, now: Observation, ignored: Sequence[str] = ()) -> set[str | None]:
    """Return crm_mon's `managed` for the group's resources, except the `ignored` ones and their members."""

    def iter_flags(item: Element) -> Iterator[str | None]:
        if strip_clone_suffix(item.get("id", "")) in ignored:
            return
        if item.tag == "resource":
            yield item.get("managed")
        for child in item:
            yield from iter_flags(child)

    items = (item for item in now.snapshot.mon.iterfind("resources/*") if item.get("id") == goal.action.group)
    return {flag for item in items for flag in iter_flags(item)}


def _check_unmanaged(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    if "true" in _list_managed_flags(goal, now):
        yield make_message("pcmk-result-managed", group=goal.action.group)


def _check_managed(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    unmanaged = meta.list_unmanaged(now.snapshot.cib, goal.action.group or "")
    if "false" in _list_managed_flags(goal, now, unmanaged):
        yield make_message("pcmk-result-unmanaged", group=goal.action.group)


def _check_started(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    group = _get_group(goal, now)
    is_demoted = any(reason.code == "pcmk-demoted" for reason in group.reasons)
    if group.target_state == "stopped" or is_demoted or any(resource.disabled for resource in group.resources):
        yield _describe_state(group)


def _check_stopped(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    group = _get_group(goal, now)
    if nodes := [resource.node for resource in group.resources if resource.node]:
        yield _describe_location(group.name, nodes)
        if group.target_state == "stopped":
            yield make_message("pcmk-result-stop-pending", group=group.name)
    elif group.target_state != "stopped":
        yield make_message("pcmk-result-enabled", group=group.name)


def _check_moved(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    """A group that an operator has stopped is only pinned."""
    group = _get_group(goal, now)
    if goal.action.node not in group.nodes and group.target_state == "started":
        yield _describe_location(group.name, group.nodes)
    else:
        yield from _check_override(goal, now, "pin")


def _check_promoted(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    group = _get_group(goal, now)
    if goal.action.node not in group.primaries:
        yield make_message("pcmk-result-promoted", group=group.name, nodes=", ".join(group.primaries) or "-")


def _check_banned(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    group = _get_group(goal, now)
    if any(resource.node == goal.action.node for resource in group.resources):
        yield _describe_location(group.name, [goal.action.node])
    yield from _check_override(goal, now, "ban")


def _check_override(goal: ActionGoal, now: Observation, kind: str) -> Iterator[Message]:
    action = goal.action
    group = _get_group(goal, now)
    overrides = {(item.group, item.node, item.kind) for item in now.status.location_overrides}
    if (action.group, action.node, kind) not in overrides and not (kind == "pin" and group.instances):
        yield make_message("pcmk-result-no-constraint", group=action.group, node=action.node)


def _check_unpinned(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    for item in now.status.location_overrides:
        if item.group == goal.action.group:
            yield make_message("pcmk-result-constraint", group=item.group, node=item.node)


def _check_cleaned(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    if has_failures(goal.action, now):
        yield make_message("pcmk-result-failures", name=goal.action.resource or goal.action.group)


def _check_restarted(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    """The CIB keeps a resource's last operation, which after a restart is a new start or promotion."""
    new = set(now.operations) - goal.known_records
    started = {
        strip_clone_suffix(op.resource) for op in new if op.outcome == "good" and op.task in ("start", "promote")
    }
    if names := sorted(goal.active - started):
        yield make_message("pcmk-result-not-restarted", names=", ".join(names))


def _check_disabled_members(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    for item in now.snapshot.mon.iterfind("resources/*"):
        for member in item.iter("resource") if item.get("id") == goal.action.group else ():
            if member.get("target_role", "").lower() == "stopped" and member.find("node") is not None:
                yield _describe_location(member.get("id", ""), (node.get("name") for node in member.iterfind("node")))


def _check_restored(goal: ActionGoal, now: Observation) -> Iterator[Message]:
    changes = decode_record(goal.action.undo_id).changes
    yield from undo.find_unrestored(changes, now)
    for change in changes:
        group = now.find_group(change.subject)
        if change.kind is SettingKind.STANDBY and is_true(change.before.value):
            yield from _check_standby(replace(goal, action=Action(verb="standby", node=change.subject)), now)
        elif change.kind is SettingKind.STOPPED and group is not None and group.target_state == "stopped":
            yield from _check_stopped(replace(goal, action=Action(verb="group-stop", group=group.name)), now)


POSTCONDITIONS: Mapping[str, Callable[[ActionGoal, Observation], Iterable[Message]]] = {
    "standby": _check_standby,
    "online": _check_online,
    "takeover": _check_taken_over,
    "maintenance-on": _check_maintenance,
    "maintenance-off": _check_maintenance,
    "fence": _check_fenced,
    "group-move": _check_moved,
    "group-promote": _check_promoted,
    "group-ban": _check_banned,
    "group-unpin": _check_unpinned,
    "group-stop": _check_stopped,
    "group-start": _check_started,
    "group-restart": _check_restarted,
    "cleanup": _check_cleaned,
    UNDO_VERB: _check_restored,
    GROUP_CHANGE_VERB: _check_disabled_members,
}
