"""Plan the commands that begin with Patroni's switchover (docs/design/administration.md#switchovers).

The engine never moves a group away from its leader, and knows nothing of this. It is asked what the command would do if
the leader had changed, which gives the usual preview and refusals. `switchover_run` then has Patroni switch over, the
check moves the address, and only then does the engine receive what remains of the command. In the other order, a
standby would take the address from a leader whose switchover may yet fail.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Iterator, Mapping

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.patroni import PatroniView, list_patroni_views
from hbcore.api.schema.status import ClusterStatus
from hbcore.engine.groups.blockers import CONSTRAINT_BLOCKERS, FOLLOWER_BLOCKERS, STANDBY_BLOCKERS, Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.operator import planner
from hbcore.engine.policy import dependents, eligibility, health, influence
from hbcore.engine.policy.target_placement import find_active_node
from hbcore.engine.state import EngineState
from hbcore.model.commands import Command, CommandPlan, CommandRefusedError, CommandVerb, PlanStep
from hbcore.model.config import CheckDef
from hbcore.model.heartbeat import CheckHealth
from hbcore.model.override import StandbyOverride, StopOverride

VERBS = (CommandVerb.MOVE, CommandVerb.TAKEOVER, CommandVerb.STANDBY)
# The engine's refusals of a command that the switchover has completed.
NOTHING_LEFT = ("already-on-node", "already-standby", "nothing-to-move", "nothing-to-take-over")


class Switchover(Struct, frozen=True):
    """The change of one Patroni cluster's leader.

    Attributes:
        check: How to reach Patroni.
        groups: The groups that follow it.
        source: The leader's node.
        target: The node of the new leader.
        members: Patroni's names for those two.
    """

    check: CheckDef
    groups: tuple[str, ...]
    source: str
    target: str
    members: tuple[str, str]


class SwitchoverPlan(Struct, frozen=True):
    """A command that begins with switchovers. `preview` is only shown: the engine plans the rest again afterwards."""

    switchovers: tuple[Switchover, ...]
    preview: CommandPlan


def concerns_leader(state: EngineState, command: Command) -> bool:
    """True if the command may begin with a switchover, or take away the target of one."""
    moved = state.groups.get(command.group) if command.verb is CommandVerb.MOVE else None
    groups = state.groups.values() if moved is None else [moved]
    return command.verb in VERBS and any(group.definition.patroni_check for group in groups)


def revise_plan(
    state: EngineState, plan: CommandPlan, status: ClusterStatus | None, now_ns: int, *, is_busy: bool
) -> SwitchoverPlan | CommandPlan:
    """Return the engine's plan as the groups with a `patroni` check change it.

    Args:
        state: The engine's state.
        plan: What the engine would do by itself.
        status: The merged view. It is needed if `concerns_leader`, and for a node's loss if there is such a group.
        now_ns: The time.
        is_busy: Another command concerns the leader. It may change the leader, or make the target ineligible.
    """
    command = plan.command
    if command.verb is CommandVerb.SHUTDOWN:
        return _revise_shutdown(state, plan, now_ns)
    if status is None or state.membership.refused:
        return plan
    if command.verb is CommandVerb.IF_OFF:
        return _revise_node_loss(plan, status)
    if is_busy and concerns_leader(state, command):
        return CommandPlan(command, refused="switchover-in-progress", level=0)
    return _plan_switchovers(state, command, status, now_ns) or plan


def _list_displaced(state: EngineState, command: Command, all_leaders: Mapping[str, str]) -> dict[str, str]:
    """Return the leader's node for each group with a `patroni` check that the command would take from there."""
    node = command.node or state.node_name
    if command.verb is CommandVerb.MOVE:
        groups = [state.groups[command.group]] if command.group in state.groups else []
    elif command.verb is CommandVerb.TAKEOVER:
        groups = planner.select_takeover_groups(state, command)
    else:
        scope = "foreign" if command.scope == "failback" else command.scope
        groups = planner.select_takeover_groups(state, replace(command, scope=scope))
    leaders = {group.name: all_leaders[group.name] for group in groups if group.name in all_leaders}
    if command.verb is CommandVerb.STANDBY:
        return {name: leader for name, leader in leaders.items() if leader == node}
    if command.verb is CommandVerb.TAKEOVER:
        return {name: leader for name, leader in leaders.items() if leader != node and _may_run(state, name, node)}
    return {name: leader for name, leader in leaders.items() if leader != command.node}


def _may_run(state: EngineState, group: str, node: str) -> bool:
    return node in state.groups[group].definition.prefer


def _find_leader(state: EngineState, group: Group, view: PatroniView | None, now_ns: int) -> str:
    """Return the leader's node for a managed group with a `patroni` check; "" if that is not known.

    A leader that fails another check of the group, such as that of a connection pool, is known only from Patroni.
    """
    if group.definition.patroni_check is None or group.frozen or not state.is_enabled(group.name):
        return ""
    nodes = [node for node in health.list_live_nodes(state, group, now_ns) if health.is_healthy(state, group, node)]
    if not nodes and view is not None:
        return view.leader
    return nodes[0] if len(nodes) == 1 else ""


def _plan_switchovers(
    state: EngineState, command: Command, status: ClusterStatus, now_ns: int
) -> SwitchoverPlan | CommandPlan | None:
    """Plan a command, given the merged view. Return a refused `CommandPlan`, or None if it needs no switchover."""
    views = list_patroni_views(status)
    leaders = {
        name: node
        for name, group in state.groups.items()
        if (node := _find_leader(state, group, views.get(name), now_ns))
    }
    if not (displaced := _list_displaced(state, command, leaders)):
        return None
    switchovers: list[Switchover] = []
    try:
        for name in displaced:
            if all(name not in item.groups for item in switchovers):
                switchovers.append(_plan_one(state, command, state.groups[name], leaders, views.get(name), now_ns))
    except CommandRefusedError as refusal:
        return CommandPlan(command, refused=refusal.code, refused_args=refusal.message_args, level=0)
    if command.verb is CommandVerb.MOVE:  # the engine would choose by where the address is, not by who is in sync
        command = replace(command, node=switchovers[0].target)
    plan = planner.plan_command(_assume_switched(state, switchovers), command, now_ns)
    if plan.refused in NOTHING_LEFT:  # a leader in standby has no address to move
        plan = CommandPlan(command)
    if plan.refused:
        return plan
    return SwitchoverPlan(tuple(switchovers), _build_preview(state, plan, switchovers))


def _plan_one(
    state: EngineState,
    command: Command,
    group: Group,
    leaders: Mapping[str, str],
    view: PatroniView | None,
    now_ns: int,
) -> Switchover:
    source = leaders[group.name]
    check = group.definition.patroni_check
    assert check is not None, "only such a group has a leader here"
    args = {"group": group.name, "leader": source}
    if command.duration_s:
        raise CommandRefusedError("switchover-not-temporary", **args)
    if state.node_name not in group.definition.prefer:
        raise CommandRefusedError("switchover-not-here", node=state.node_name, **args)
    if view is None or view.leader != source:
        raise CommandRefusedError("switchover-unknown", **args)
    if command.verb is CommandVerb.TAKEOVER or (command.verb is CommandVerb.MOVE and command.node):
        candidates = [command.node or state.node_name]
        if candidates[0] in view.members and candidates[0] not in view.in_sync:
            raise CommandRefusedError("switchover-not-in-sync", node=candidates[0], **args)
    elif not (candidates := [node for node in state.rank_nodes(group) if node in view.in_sync]):
        raise CommandRefusedError("switchover-no-replica", **args)
    ignored = FOLLOWER_BLOCKERS | CONSTRAINT_BLOCKERS
    blockers = {node: eligibility.find_blocker(state, node, group, now_ns, ignored) for node in candidates}
    target = min(candidates, key=lambda node: bool(blockers[node]))
    if reason := blockers[target]:
        reason = "target-standby" if reason in STANDBY_BLOCKERS else reason
        raise CommandRefusedError("cannot-move", group=group.name, node=target, reason=reason)
    groups = tuple(
        name for name, node in leaders.items() if (node, _get_url(state.groups[name])) == (source, check.target)
    )
    for name in groups:
        if not _may_run(state, name, target):  # it would lose its leader, and stop
            raise CommandRefusedError("cannot-move", group=name, node=target, reason=Blocker.EXCLUDED)
    return Switchover(check, groups, source, target, (view.members[source].name, view.members[target].name))


def _get_url(group: Group) -> str:
    check = group.definition.patroni_check
    return check.target if check else ""


def _assume_switched(state: EngineState, switchovers: Iterable[Switchover]) -> EngineState:
    """Return a state in which the checks have noticed the switchovers. It shares all else: do not step it."""
    groups, peers = dict(state.groups), dict(state.peers)
    for item in switchovers:
        for name in item.groups:
            group = groups[name]
            for node, result in ((item.source, CheckHealth.FOLLOWER), (item.target, CheckHealth.PASSING)):
                if node == state.node_name:
                    groups[name] = dataclasses.replace(group, checks=replace(group.checks, health=result))
                elif (report := peers[node].group_report(group.wire_id)) is not None:
                    report = replace(report, unhealthy=False, unchecked=result is CheckHealth.FOLLOWER)
                    peers[node] = replace(
                        peers[node], group_reports={**peers[node].group_reports, group.wire_id: report}
                    )
    return dataclasses.replace(state, groups=groups, peers=peers)


def _build_preview(state: EngineState, plan: CommandPlan, switchovers: Iterable[Switchover]) -> CommandPlan:
    """Return the plan with the switchovers first. Their groups get no pin, and no undo takes them back."""
    steps = {step.subject: step for item in switchovers for step in _list_moves(state, item)}
    return replace(
        plan,
        steps=(*steps.values(), *(step for step in plan.steps if step.kind == "mode" or step.subject not in steps)),
        warnings=tuple(item for item in plan.warnings if item[0] != "standby-may-lead"),
        overrides=tuple(item for item in plan.overrides if item.subject not in steps or item.kind is StandbyOverride),
        expected=tuple(item for item in plan.expected if item[0] not in steps),
    )


def _list_moves(state: EngineState, item: Switchover) -> Iterator[PlanStep]:
    for name in item.groups:
        yield PlanStep("move", name, item.source, item.target, code="plan-switchover")
        for other in influence.list_dependents(state, state.groups[name]):
            yield PlanStep("move", other.name, item.source, item.target, code="plan-follows-switchover")


def _revise_shutdown(state: EngineState, plan: CommandPlan, now_ns: int) -> CommandPlan:
    """Return the plan of a shutdown without a refusal that only a group with a `patroni` check has caused.

    A shutdown cannot wait for a switchover, and one node after another would pass the leadership around. The group
    loses its address instead, and so do those that depend on it.
    """
    led = [group for group in state.groups.values() if group.definition.patroni_check and not group.frozen]
    if not plan.refused or not led:
        return plan
    tied = (other for group in led for find in (influence, dependents) for other in find.list_dependents(state, group))
    names = {group.name for group in (*led, *tied) if not group.frozen}
    overrides = state.overrides.copy()
    for name in sorted(names):
        overrides.put(StopOverride(name), state.unix_s(now_ns))
    rest = planner.plan_command(dataclasses.replace(state, overrides=overrides), plan.command, now_ns)
    if rest.refused:
        return rest
    loss = planner.plan_command(state, Command(CommandVerb.IF_OFF, state.node_name), now_ns)
    stops = (
        PlanStep("stop", name, node, code="plan-no-switchover" if node == state.node_name else "")
        for name in dict.fromkeys(step.subject for step in loss.steps if step.kind != "keep" and step.subject in names)
        if (node := find_active_node(state, state.groups[name], now_ns))
    )
    return replace(rest, steps=(*stops, *(step for step in rest.steps if step.subject not in names)))


def _revise_node_loss(plan: CommandPlan, status: ClusterStatus) -> CommandPlan:
    """Return the forecast of a node's loss, with what is known about the election that each group would await."""
    views = list_patroni_views(status)
    steps = (
        replace(step, code=f"plan-patroni-{views[step.subject].failover}")
        if step.code == "plan-awaits-leader" and step.subject in views
        else step
        for step in plan.steps
    )
    return replace(plan, steps=tuple(steps))
