"""Plan operator commands and execute the plans. `postconditions` tracks their completion.

A plan shows the operator a command's impact before it is confirmed. Execution applies the given plan as it is and does
not plan again. Each `_plan_*` function returns a `CommandPlan` or raises `CommandRefusedError`, and changes no state.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from functools import cache
from itertools import dropwhile, takewhile

from msgspec.structs import replace

from hbcore.engine.groups.address_probe import ROUND_TIMEOUT_NS
from hbcore.engine.groups.blockers import (
    CONSTRAINT_BLOCKERS,
    FAILURE_BLOCKERS,
    NOT_STOPPED_BLOCKERS,
    STANDBY_BLOCKERS,
    Blocker,
    Obstacle,
)
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.engine.membership import off, quorum
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.reports import definition_differs
from hbcore.engine.operator import failover, maintenance_plans, pins, restart, undo
from hbcore.engine.operator.overrides import OverrideSet
from hbcore.engine.operator.postconditions import VERBS_THAT_END_A_REMOVAL, PendingCommand, is_started_on, track_command
from hbcore.engine.operator.what_if import forecast_node_loss, warn_of_unhealthy_targets
from hbcore.engine.policy import (
    constraints,
    delayed_takeover,
    dependents,
    eligibility,
    exclusion,
    fence_causes,
    forced_quorum,
    health,
    home,
    influence,
    replication,
)
from hbcore.engine.policy.placement import FAILBACK_DAMPED, FAILBACK_DELAYED, FAILBACK_FAILED_EARLIER
from hbcore.engine.policy.target_placement import (
    Assumptions,
    find_active_node,
    find_target,
    list_wanted_nodes,
    locate_group,
    place_groups,
)
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import STOPPED_STATES, EngineState
from hbcore.model.commands import (
    CONSENT_LEVEL,
    MAINTENANCE_VERBS,
    PREVIEW_ONLY,
    Command,
    CommandPlan,
    CommandRefusedError,
    CommandVerb,
    MessageArgs,
    PlanStep,
)
from hbcore.model.effects import LogEvent
from hbcore.model.events import Actor, CommandReceived
from hbcore.model.heartbeat import CheckHealth, GroupRunState
from hbcore.model.override import (
    CleanupOverride,
    ForcedQuorumOverride,
    HomeOverride,
    IgnoreArpOverride,
    MaintenanceOverride,
    NodeMaintenanceOverride,
    OffOverride,
    OffProof,
    Override,
    PinOverride,
    Procedure,
    StandbyOverride,
    StopOverride,
    Tombstone,
)
from hbcore.model.undo import Setting, SettingKind, Settings, StateChange, find_conflict, is_restored, list_changes

MAX_PENDING_COMMANDS = 64
MOVE_MAY_FAIL = "move-may-fail"  # the group has an unexpired failure on the target
PEER_FAILURES_CLEARED = "plan-node-failures-cleared"  # a step for failures that heartbeats omit
FENCE_FIRST = "plan-fence-first"  # a step that the cluster takes because of the command
NOTHING_TO_CLEAN = "nothing-to-clean"
CLUSTER_VERBS = (*MAINTENANCE_VERBS, CommandVerb.UNDO)  # without a node or group, these concern the whole cluster
# These cannot succeed without quorum.
QUORUM_VERBS = (
    CommandVerb.TAKEOVER,
    CommandVerb.MOVE,
    CommandVerb.START,
    CommandVerb.RESTART,
    CommandVerb.MAINTENANCE_OFF,
    CommandVerb.DRBD_PROMOTE,
    CommandVerb.UNDO,
)
# The plans of these verbs already cover every group, or move none.
SELF_CONTAINED_VERBS = (
    CommandVerb.IF_OFF,
    CommandVerb.FENCE,
    CommandVerb.FORCE_QUORUM,
    CommandVerb.RESTART,
    *MAINTENANCE_VERBS,
)


def plan_command(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Return what `command` would do in the current state. A refusal is reported in the plan's `refused` field."""
    plan = plan_own_steps(state, command, now_ns)
    if plan.refused:
        return plan
    plan = _add_fencing(state, _add_consequences(state, plan, now_ns), now_ns)
    # Whatever its verb, a command that gets a node fenced is as dangerous as `hbctl node fence`.
    is_fencing = any(step.code == FENCE_FIRST for step in plan.steps)
    return replace(plan, level=CONSENT_LEVEL) if is_fencing and command.verb not in PREVIEW_ONLY else plan


def plan_own_steps(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Like `plan_command`, without the effects on other groups. It has every refusal, but must not be executed."""
    try:
        # A host with a duplicate name cannot join until hbcored restarts, and it sends no overrides to its peers.
        if state.membership.refused and command.verb is not CommandVerb.SHUTDOWN:
            raise CommandRefusedError("command-duplicate-name", node=state.node_name)
        maintenance_plans.require_no_conflict(state, command, now_ns)
        if command.verb in QUORUM_VERBS:
            _require_quorum(state, now_ns)
        return _guard_homes(state, PLANNERS[command.verb](state, command, now_ns), now_ns)
    except CommandRefusedError as refused:
        return CommandPlan(command, refused=refused.code, refused_args=refused.message_args, level=0)


def _require_quorum(state: EngineState, now_ns: int) -> None:
    if not quorum.can_accept_commands(state, now_ns):
        raise CommandRefusedError("command-no-quorum", node=state.node_name)


def execute_plan(
    state: EngineState, pending_commands: dict[int, PendingCommand], event: CommandReceived, now_ns: int
) -> None:
    """Apply the plan's overrides and fence request, log the command and start tracking it.

    A plan that first fences a home applies nothing else: `deferred_commands` submits the command again. The command is
    added to `pending_commands` under `event.command_id`. If that table is full, the oldest entry is dropped.
    """
    plan, stored = event.plan, state.to_stored()
    if plan.fenced_home:
        state.deferred_commands[plan.fenced_home] = event
        _apply_plan(state, CommandPlan(Command(CommandVerb.FENCE, plan.fenced_home, device=True)), event.actor, now_ns)
    else:
        _apply_plan(state, plan, event.actor, now_ns)
    while len(pending_commands) >= MAX_PENDING_COMMANDS:
        del pending_commands[min(pending_commands)]
    persist_seq = state.next_persist_seq if state.to_stored() != stored else 0
    pending_commands[event.command_id] = track_command(state, plan, persist_seq, now_ns)


def _apply_plan(state: EngineState, plan: CommandPlan, actor: Actor, now_ns: int) -> None:
    command = plan.command
    apply_overrides(state.overrides, plan, state.unix_s(now_ns), actor.name or str(actor.uid), actor.reason)
    for subject in plan.list_subjects(HomeOverride):
        if subject in state.groups:
            home.confirm(state, state.groups[subject])
    if command.verb in (CommandVerb.FENCE, CommandVerb.DRBD_PROMOTE):
        state.membership.may_start_alone = True
    if command.device:
        state.peers[command.node].fence_attempt.requested = True
    elif command.verb is CommandVerb.FENCE:
        state.peers[command.node].confirm_off(now_ns, by_device=False)
    elif command.verb is CommandVerb.DRBD_PROMOTE:
        replication.confirm_promotion(state.groups[command.group], now_ns)
    default_subject = (state.config.cluster or "*") if command.verb in CLUSTER_VERBS else state.node_name
    log_subject = command.group or command.node or default_subject
    args = (("verb", command.verb), ("about", log_subject), ("scope", command.scope))
    code = "asked-power-off" if command.device else f"asked-{command.verb}"
    state.log.append(LogEvent(code, args, "info", LOG_KIND_BY_VERB.get(command.verb, "other"), log_subject, actor))


def apply_overrides(overrides: OverrideSet, plan: CommandPlan, now_s: int, by: str, reason: str = "") -> None:
    """Write a plan's overrides, with the given Unix time, author and reason."""
    for planned in plan.overrides:
        restored = undo.find_restored(plan.command, planned)
        procedure = restored.procedure or plan.command.procedure
        override = replace(planned, by=by, reason=restored.reason or reason, procedure=procedure)
        if isinstance(override, PinOverride):
            pins.set_pin(overrides, override, now_s)
        else:
            overrides.put(override, now_s)
    for change in plan.returns:
        pins.begin_return(overrides, change.subject, change.before.value, now_s=now_s, held=change.before.held)


def apply_clear_overrides(state: EngineState, now_ns: int) -> None:
    """Clear the failures of each group that has a new `CleanupOverride`.

    `hbctl group cleanup` is replicated as an override so that it takes effect on all nodes, whichever one received it.
    """
    for group in state.groups.values():
        override = state.overrides.get(CleanupOverride, group.name)
        if override is not None and override.version > group.cleanup_version:
            group.cleanup_version = override.version
            for peer in state.peers.values():  # what they have reported so far may predate it
                peer.has_matched_overrides = False
            _clear_failures(group, now_ns, confirms_stop=override.confirms_stop)


def _clear_failures(group: Group, now_ns: int, *, confirms_stop: bool) -> None:
    """Reset the group's failures and failback limit. With `confirms_stop`, also stop waiting for a removed node.

    A group that is blocked by a failed stop is probed again.
    """
    if group.phase is GroupPhase.BLOCKED:
        group.ownership.revoke_confirmation()
    group.failback.reset()
    group.hooks.failed = ()
    if confirms_stop:
        group.election.unlisted_node = ""
    group.lifecycle.clear_failures(now_ns, confirms_stop=confirms_stop)


LOG_KIND_BY_VERB = {
    CommandVerb.STANDBY: "standby",
    CommandVerb.ONLINE: "node",
    CommandVerb.FENCE: "fence",
    CommandVerb.FORCE_QUORUM: "node",
    CommandVerb.TAKEOVER: "move",
    CommandVerb.MOVE: "move",
}


# -- Location and move helpers -----------------------------------------------------------------------------------------


def _forecast_writes(
    state: EngineState, command: Command, now_ns: int, *writes: Override, subject: str = ""
) -> dict[str, str]:
    """Return the target placement after the command has made `writes`, which are as in `CommandPlan.overrides`."""
    return _forecast_plan(state, CommandPlan(command, overrides=writes), now_ns, subject)


def _forecast_plan(state: EngineState, plan: CommandPlan, now_ns: int, subject: str = "") -> dict[str, str]:
    """Return the target placement once all nodes have the plan's overrides. `subject` is as in `place_groups`."""
    if plan.command.verb is CommandVerb.SHUTDOWN:
        return place_groups(state, now_ns, Assumptions(lost=frozenset({state.node_name})))
    future = _assume_executed(state, plan, now_ns)
    assumed = Assumptions(
        online=frozenset(node for node in state.config.nodes if state.is_standby(node) and not future.is_standby(node)),
        started=frozenset(name for name in state.groups if future.is_enabled(name) and not state.is_enabled(name)),
        cleared=frozenset(filter(future.is_enabled, plan.list_subjects(CleanupOverride))),
    )
    return place_groups(future, now_ns, assumed, subject)


def _build_move_step(
    state: EngineState,
    group: Group,
    source: str,
    target: str,
    now_ns: int,
    ignore: Collection[str] = (),
    *,
    last_resort: bool = False,
) -> PlanStep:
    """Return a "move" step from `source` to `target`, or a "blocked" step with the reason.

    `ignore` contains the blockers that the command itself removes. With `last_resort`, the group cannot stay where it
    is, so `all_fail: keep` accepts an unhealthy target. Constraints are left to the target placement.
    """
    find_blocker = eligibility.find_blocker if last_resort else eligibility.find_move_blocker
    code = find_blocker(state, target, group, now_ns, {*ignore, *CONSTRAINT_BLOCKERS})
    if (
        target == state.node_name
        and not code
        and source in state.peers
        and state.peers[source].state(now_ns) is not PeerState.TWO_WAY
    ):
        code = Blocker.PEER_ONE_WAY
    involved_peers = (
        [state.peers[node] for node in (source, target) if node in state.peers]
        if state.uses_majority
        else state.peers.values()
    )
    if not code and any(definition_differs(peer, group) for peer in involved_peers):
        code = Blocker.CONFIG_DIFFERS  # a planned move requires identical group definitions
    if code in STANDBY_BLOCKERS and target != source:
        code = "target-standby"
    if code:
        return PlanStep("blocked", group.name, source, target, -1, code, (("node", target),))
    step = PlanStep("move", group.name, source, target)
    if Blocker.PEER_FAILED not in ignore and state.reports.has_failed_earlier(target, group):
        return replace(step, code=MOVE_MAY_FAIL, args=(("node", target),))
    return step


def _find_wait_for_operator(state: EngineState, group: Group, now_ns: int) -> PlanStep | None:
    """Return the step of a group that this node of a pair cannot start before an operator supplies the proof."""
    if eligibility.awaits_confirmation(state, group, now_ns):
        code = Obstacle.NEEDS_PROOF
    elif fence_causes.is_fencing_withheld(state, group, now_ns):
        code = Obstacle.FENCING_WITHHELD
    else:
        return None
    args = (("previous_owner", state.peer.name), ("peer", state.peer.name))
    return PlanStep("blocked", group.name, state.node_name, code=code, args=args)


def _block_by_constraint(state: EngineState, step: PlanStep, targets: Mapping[str, str]) -> PlanStep:
    """Return a "blocked" step for a move or start that only a constraint keeps out of the placement `targets`."""
    node = step.to or step.node
    blockers = constraints.find_blockers(state.groups[step.subject].configured, node, targets.__getitem__)
    is_avoided = influence.is_avoided(state, state.groups[step.subject], node, "")
    code = next(blockers, Blocker.DEPENDENT if is_avoided else Blocker.APART)
    return replace(step, kind="blocked", code=code, args=(("node", node),))


def _build_failback_step(
    state: EngineState,
    group: Group,
    preferred_node: str,
    targets: Mapping[str, str],
    now_ns: int,
    ignore: Collection[str],
) -> PlanStep | None:
    """Return the failback that the placement `targets` implies, or the reason why there is none.

    The result is None if the group does not fail back automatically, goes to another node, or needs a takeover.
    """
    location = locate_group(state, group, now_ns)
    is_lost = location in state.peers and state.peers[location].state(now_ns) is PeerState.LOST
    if is_lost and state.needs_off_proof(group) and state.can_fence(location, group):
        return None
    if location in ("", preferred_node) or not state.config.has_auto_failback(group.definition):
        return None
    if group.definition.runs_with or targets[group.name] not in (location, preferred_node):
        return None
    step = _build_move_step(state, group, location, preferred_node, now_ns, ignore)
    if step.kind == "blocked":
        return step
    if targets[group.name] == preferred_node:
        return replace(step, code="by-failback")
    if step.code == MOVE_MAY_FAIL:
        return replace(step, kind="blocked", code=FAILBACK_FAILED_EARLIER, args=(("preferred_node", preferred_node),))
    if group.definition.failback_delay_ns:  # a command does not wait that long
        return replace(step, kind="blocked", code=FAILBACK_DELAYED)
    if state.is_failback_damped(group, location):
        return replace(step, kind="blocked", code=FAILBACK_DAMPED)
    return _block_by_constraint(state, step, targets)


def _add_consequences(state: EngineState, plan: CommandPlan, now_ns: int) -> CommandPlan:
    """Extend the plan with every other stop, start and move by which it changes the target placement."""
    if plan.command.verb in SELF_CONTAINED_VERBS:
        return plan
    before = place_groups(state, now_ns)
    targets = _forecast_plan(state, plan, now_ns)
    planned = {step.subject for step in plan.steps if step.kind in ("move", "start") and not step.group}
    added = []
    for name, target in targets.items():
        group = state.groups[name]
        source = find_active_node(state, group, now_ns)
        if name in planned or target in ("", source, before[name]):
            continue
        if wait := _find_wait_for_operator(state, group, now_ns):
            added.append(wait)
        elif source:
            code = _explain_move(state, group, source, target)
            added.append(PlanStep("move", name, source, target, code=code))
        else:
            added.append(PlanStep("start", name, target))
    stops = _build_dependent_stops(
        state, plan, [name for name in targets if before[name] and not targets[name]], now_ns
    )
    expected = [(step.subject, step.to or step.node) for step in added if step.kind != "blocked"]
    expected += [(step.subject, "") for step in stops]
    steps = (*stops, *plan.steps, *added)
    fences = [
        fence
        for step in steps
        if step.kind == "move"
        for fence in _forecast_fencing(state, state.groups[step.subject], step.node, now_ns)
        if fence not in steps
    ]
    return replace(
        plan,
        steps=(*dict.fromkeys(fences), *steps),
        warnings=tuple(dict.fromkeys((*plan.warnings, *warn_of_unhealthy_targets(state, added)))),
        expected=(*plan.expected, *expected),
    )


def _add_fencing(state: EngineState, plan: CommandPlan, now_ns: int) -> CommandPlan:
    """Begin the plan with the fencing of each lost holder that is spared only because no node may replace it yet."""
    verb = plan.command.verb
    if plan.fenced_home or (verb in SELF_CONTAINED_VERBS and verb is not CommandVerb.MAINTENANCE_OFF):
        return plan
    fences = {
        name: steps
        for name, group in state.groups.items()
        if (steps := list(_forecast_fencing(state, group, locate_group(state, group, now_ns), now_ns)))
        and not fence_causes.is_fencing_withheld(state, group, now_ns)
    }
    if not fences:
        return plan
    before, targets = place_groups(state, now_ns), _forecast_plan(state, plan, now_ns)
    after = _assume_executed(state, plan, now_ns)
    added = (
        step
        for name, steps in fences.items()
        for step in steps
        if before[name] in ("", step.node) and targets[name] not in ("", step.node) and step not in plan.steps
        if not failover.is_awaited(after, state.groups[name], now_ns)
    )
    return replace(plan, steps=(*dict.fromkeys(added), *plan.steps))


def _build_dependent_stops(state: EngineState, plan: CommandPlan, unplaced: list[str], now_ns: int) -> list[PlanStep]:
    """Return the stops of the ordered dependents among the groups that the plan leaves without a target."""
    planned = {step.group or step.subject for step in plan.steps if step.kind == "stop"}
    reachable = {state.node_name, *state.live_peers(now_ns)}
    steps = []
    for name in unplaced:
        group = state.groups[name]
        node = find_active_node(state, group, now_ns)
        if group.primaries and node in reachable and name not in planned and not group.frozen:
            steps.append(PlanStep("stop", name, node, code="plan-stops-with-primary"))
    return steps


def forecast_dependent_restarts(state: EngineState, primary: Group, now_ns: int) -> list[PlanStep]:
    """Return a restart for each active, ordered dependent, or a stop if it needs another group that is not running."""
    steps = []
    for group in dependents.list_dependents(state, primary):
        node = find_active_node(state, group, now_ns)
        if not node or not state.is_enabled(group.name):
            continue
        chain = [group, *dependents.list_primaries(state, group)]
        restarted = takewhile(lambda member: member is not primary, chain)
        needed = {name for member in restarted for name in member.definition.starts_after}
        if all(find_active_node(state, state.groups[name], now_ns) for name in needed):
            steps.append(PlanStep("move", group.name, node, node, code="plan-restarts-with-primary"))
        else:
            steps.append(PlanStep("stop", group.name, node, code="plan-stops-with-primary"))
    return steps


def _explain_move(state: EngineState, group: Group, source: str, target: str) -> str:
    """Return the message code for a move that a command causes without asking for it; "" if it is not known."""
    if group.definition.runs_with:
        return "plan-moves-with-other-group"
    if health.node_health(state, group, source) is CheckHealth.FAILING:
        return "plan-moves-to-healthy-node"
    if target == state.failback_node(group) and target in list_wanted_nodes(state, group, source):
        return "by-failback"
    is_constrained = state.constraint_index.has_rivals(group.name) or influence.is_avoided(state, group, source, source)
    return "plan-moves-by-constraint" if is_constrained else ""


def _exclude_followers(groups: list[Group]) -> list[Group]:
    """Return `groups` without those that a `runs_with` constraint ties to another group in the list."""
    names = {group.name for group in groups}
    return [group for group in groups if names.isdisjoint(group.definition.runs_with)]


def _select_groups(state: EngineState, command: Command, node: str) -> list[Group]:
    """Return the groups in the command's scope.

    As in Linux-HA heartbeat, "local" groups prefer `node` and "foreign" groups prefer another node.
    """
    groups = list(state.groups.values())
    if command.scope == "local":
        return [group for group in groups if state.preferred_node(group) == node]
    if command.scope in ("foreign", "failback"):
        return [group for group in groups if state.preferred_node(group) != node]
    return groups


def select_takeover_groups(state: EngineState, command: Command) -> list[Group]:
    """Return the groups in the scope of a takeover. As in hb_takeover, "failback" means the same as "local"."""
    scope = "local" if command.scope == "failback" else command.scope
    return _select_groups(state, replace(command, scope=scope), command.node or state.node_name)


def _choose_alternative(state: EngineState, group: Group, source: str, now_ns: int) -> str:
    """Return the group's target if it had to leave `source`, or else the best-ranked other node."""
    target = find_target(state, group, now_ns, leaving=source)
    if target not in ("", source):
        return target
    others = [node for node in state.rank_nodes(group) if node != source]
    eligible = (
        node for node in others if not eligibility.find_blocker(state, node, group, now_ns, CONSTRAINT_BLOCKERS)
    )
    return next(eligible, others[0])


def _list_serving(state: EngineState, groups: Iterable[Group], now_ns: int) -> list[str]:
    """Return the groups that serve. One that is recovering may have writes that no other node has received."""
    return [
        group.name for group in groups if GroupRunState.STARTED in state.reports.live_run_states(group, now_ns).values()
    ]


def _add_homes(state: EngineState, plan: CommandPlan, destinations: Mapping[str, str]) -> CommandPlan:
    """Extend the plan with a new home for each of `state.unbound_groups` that has manual failover and changes nodes.

    `destinations` has the node of each group that the plan starts or moves. The groups that run with it follow.
    """
    homes = {}
    for name, node in destinations.items():
        primary = state.groups[name]
        for group in (primary, *influence.list_dependents(state, primary)):
            if group.definition.has_manual_failover and group.name in state.unbound_groups:
                homes[group.name] = node
    steps = list(plan.steps)
    overrides = list(plan.overrides)
    repinned = plan.list_subjects(PinOverride)
    for name, node in homes.items():
        steps.append(_build_home_step(name, node))
        overrides.append(HomeOverride(name, node))
        if name not in repinned and state.pinned_node(name) not in ("", node):  # the group would never return there
            steps.append(_build_pin_step(name, "", state.pinned_node(name), 0))
            overrides.append(Tombstone.of(PinOverride, name))
    return replace(plan, steps=tuple(steps), overrides=tuple(overrides))


def _build_home_step(group: str, node: str) -> PlanStep:
    return PlanStep("override", group, node, code="plan-new-home", args=(("node", node),))


def _guard_homes(state: EngineState, plan: CommandPlan, now_ns: int) -> CommandPlan:
    """Return the plan with what it takes to replace a home that cannot hand its group over, or refuse it.

    Every plan passes through here, so that no command replaces such a home as a side effect.
    """
    command = plan.command
    for name in plan.list_subjects(HomeOverride):
        group = state.groups[name]
        if not failover.is_stranded(state, group, now_ns):
            continue
        # A move is refused for a DRBD replica that may be stale, so `drbd promote` has to count as well.
        if name != command.group or not (_is_explicit_move(command) or command.verb is CommandVerb.DRBD_PROMOTE):
            raise _build_wait_refusal(state, group, now_ns)
        if refusal := failover.find_proof_refusal(state, group, now_ns):
            raise CommandRefusedError(refusal.code, **refusal.args)
        plan = replace(plan, level=CONSENT_LEVEL)
        if node := failover.find_unproven_home(state, group, now_ns):
            fencing = _plan_power_off(state, Command(CommandVerb.FENCE, node, device=True), now_ns)
            moved = {name, *(other.name for other in influence.list_dependents(state, group))}
            steps = [step for step in fencing.steps if step.kind == "mode" or step.subject not in moved]
            steps += (step for step in plan.steps if step.code != FENCE_FIRST)
            plan = replace(plan, steps=tuple(steps), fenced_home=node)
    return plan


def _is_explicit_move(command: Command) -> bool:
    """True for `hbctl group move GROUP NODE`. One that expires, as in `group test`, is meant to be reversible."""
    return command.verb is CommandVerb.MOVE and bool(command.node) and not command.duration_s


def _build_wait_refusal(state: EngineState, group: Group, now_ns: int) -> CommandRefusedError:
    """Return the refusal of any other command for a group that only an explicit move can fail over."""
    return CommandRefusedError("needs-failover", group=group.name, reason=_explain_wait(state, group, now_ns))


def _explain_wait(state: EngineState, group: Group, now_ns: int) -> str:
    if not group.definition.has_manual_failover:
        return Blocker.TAKEOVER_SCHEDULED
    return eligibility.find_failover_blocker(state, group, now_ns) or Blocker.HOME_ABSENT


# -- Planners, one per command -----------------------------------------------------------------------------------------


def _build_evacuation_steps(
    state: EngineState, groups: list[Group], node: str, targets: Mapping[str, str], now_ns: int
) -> list[PlanStep]:
    """Return the steps that move `groups` from `node` to their `targets`.

    Raises:
        CommandRefusedError: One of them has nowhere to go.
    """
    if groups:
        _require_quorum(state, now_ns)
    steps = []
    for group in groups:
        if home.is_bound(state, group) and not find_active_node(state, group, now_ns):
            continue  # it is down, and keeps its home
        can_leave = targets[group.name] not in ("", node)
        target = targets[group.name] if can_leave else _choose_alternative(state, group, node, now_ns)
        step = _build_move_step(state, group, node, target, now_ns, last_resort=True)
        if step.kind == "move" and not can_leave:
            if not find_active_node(state, group, now_ns):
                continue  # it waits for another group, wherever it is held
            step = _block_by_constraint(state, step, targets)
        elif step.kind == "move" and group.definition.runs_with:
            step = replace(step, code="plan-moves-with-other-group")
        steps.append(step)
    _require_moves(state, steps, node)
    return steps


def _require_moves(state: EngineState, steps: list[PlanStep], node: str) -> None:
    """Raise CommandRefusedError if one of the steps that take groups off `node` is blocked."""
    for step in steps:
        if step.kind == "blocked" and state.maintenance_of(step.subject) is not None:
            raise CommandRefusedError("group-in-maintenance", group=step.subject)
        if step.code == Blocker.NOT_HOME:
            if state.groups[step.subject].definition.runs_with:  # `group move` would be refused
                raise CommandRefusedError("needs-standby", group=step.subject, node=node)
            raise CommandRefusedError("needs-explicit-move", group=step.subject, node=node, other=step.to)
        if step.kind == "blocked":
            raise CommandRefusedError("no-other-node", node=node, other=step.to, group=step.subject, reason=step.code)


def _plan_shutdown(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan stopping hbcored on this node. Unlike standby, this also removes the node's vote."""
    node = state.node_name
    forecast = forecast_node_loss(state, Command(CommandVerb.IF_OFF, node), now_ns)
    active_groups = {
        name: group
        for name, group in state.groups.items()
        if state.is_enabled(name)
        and not group.frozen
        and (group.phase is not GroupPhase.IDLE or locate_group(state, group, now_ns) != node)
    }
    lost_groups = ", ".join(
        step.subject for step in forecast.steps if step.kind == "stop" and step.subject in active_groups
    )
    if lost_groups and "quorum-lost" in dict(forecast.warnings):
        raise CommandRefusedError("shutdown-loses-quorum", node=node, groups=lost_groups)
    local_groups = [group for group in active_groups.values() if locate_group(state, group, now_ns) == node]
    steps = _build_evacuation_steps(state, local_groups, node, _forecast_writes(state, command, now_ns), now_ns)
    if lost_groups:  # groups on other nodes, for which too few voters would remain
        raise CommandRefusedError("shutdown-stops-groups", node=node, groups=lost_groups)
    steps += [
        PlanStep("keep", name, node, code="plan-maintenance-unmanaged")
        for name, group in state.groups.items()
        if group.frozen and group.lifecycle.running
    ]
    steps.append(PlanStep("mode", node, node, "", -1, "mode-shutdown", (("node", node),)))
    return CommandPlan(command, tuple(steps), forecast.warnings)


def _require_two_way_contact(state: EngineState, node: str, now_ns: int) -> None:
    if node != state.node_name and state.peers[node].state(now_ns) is not PeerState.TWO_WAY:
        raise CommandRefusedError("no-two-way-heartbeat", node=node)


def _plan_standby(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan putting a node in standby.

    With a scope other than "all", the node stays online, and the groups in that scope are pinned to other nodes.
    """
    node = command.node or state.node_name
    other_nodes = [other for other in state.config.resource_nodes if other != node]
    online_nodes = [other for other in other_nodes if not state.is_standby(other)]
    all_groups = command.scope == "all"
    if all_groups and state.is_standby(node):
        raise CommandRefusedError("already-standby", node=node)
    if all_groups and not online_nodes:
        raise CommandRefusedError("other-standby", node=node, other=", ".join(other_nodes))
    held = [group for group in _select_groups(state, command, node) if locate_group(state, group, now_ns) == node]
    groups_to_move = [group for group in held if state.is_enabled(group.name) or group.frozen]
    local = (group for group in state.groups.values() if locate_group(state, group, now_ns) == node)
    state = home.assume_unbound(state, _list_serving(state, local, now_ns))
    standby = StandbyOverride(node)
    if all_groups:
        targets = _forecast_writes(state, command, now_ns, standby)
        steps = _build_evacuation_steps(state, groups_to_move, node, targets, now_ns)
    else:
        if groups_to_move:
            _require_quorum(state, now_ns)
        destinations = {
            group.name: _choose_alternative(state, group, node, now_ns) for group in _exclude_followers(groups_to_move)
        }
        steps = _build_requested_moves(state, command, destinations, now_ns)
        _require_moves(state, steps, node)
    expected = tuple((step.subject, step.to) for step in steps)
    _require_two_way_contact(state, node, now_ns)
    if not all_groups and not groups_to_move:
        raise CommandRefusedError("nothing-to-move", node=node, scope=command.scope)
    if not all_groups:
        return _build_pin_plan(state, command, steps, now_ns)
    steps.append(PlanStep("mode", node, node, "", -1, "mode-standby", (("node", node),)))
    warnings = list(warn_of_unhealthy_targets(state, steps))
    warnings += [
        ("standby-may-lead", (("group", group.name), ("node", node)))
        for group in state.groups.values()
        if group.definition.follows_leader and node in group.definition.prefer
    ]
    if len(online_nodes) == 1:
        warnings.append(("no-backup-left", (("node", online_nodes[0]),)))
    plan = CommandPlan(command, tuple(steps), tuple(warnings), overrides=(standby,), expected=expected)
    return _add_homes(state, plan, dict(expected))


def _plan_online(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan ending a node's standby, including the failbacks that follow."""
    node = command.node or state.node_name
    if not state.is_standby(node):
        raise CommandRefusedError("not-standby", node=node)
    steps = [PlanStep("mode", node, node, "", -1, "mode-online", (("node", node),))]
    online = Tombstone.of(StandbyOverride, node)
    targets = _forecast_writes(state, command, now_ns, online)
    for group in state.groups.values():
        if state.is_enabled(group.name) and state.failback_node(group) == node:
            steps += filter(None, [_build_failback_step(state, group, node, targets, now_ns, STANDBY_BLOCKERS)])
    return CommandPlan(
        command,
        tuple(steps),
        level=1,
        overrides=(online,),
        expected=tuple((step.subject, step.to) for step in steps if step.kind == "move"),
    )


def _plan_takeover(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan moving groups to the named node (default: this node), as hb_takeover does."""
    node = command.node or state.node_name
    groups = select_takeover_groups(state, command)
    stranded = [group for group in groups if failover.is_stranded(state, group, now_ns)]
    down = [group for group in groups if group not in stranded and _is_down_elsewhere(state, group, node, now_ns)]
    elsewhere = [group for group in groups if group in (*stranded, *down) or locate_group(state, group, now_ns) != node]
    if not elsewhere:
        raise CommandRefusedError("nothing-to-take-over", node=node, scope=command.scope)
    groups_to_move = [group for group in _exclude_followers(elsewhere) if group not in (*stranded, *down)]
    moves = _plan_pinned_moves(state, command, groups_to_move, node, now_ns)
    startable = [group for group in down if influence.find_primary(state, group) not in stranded]
    starts = _plan_failover(state, command, startable, node, now_ns)
    blocked = (
        PlanStep("blocked", group.name, to=node, code=_explain_wait(state, group, now_ns), args=(("node", node),))
        for group in stranded
    )
    plan = replace(
        moves,
        steps=(*starts.steps, *moves.steps, *blocked),
        warnings=(*starts.warnings, *moves.warnings),
        overrides=(*starts.overrides, *moves.overrides),
        expected=(*starts.expected, *moves.expected),
    )
    return _require_any_move(plan)


def _plan_pinned_moves(
    state: EngineState, command: Command, groups: list[Group], target: str, now_ns: int
) -> CommandPlan:
    """Plan moving `groups` to `target` and pinning them there."""
    followers = (other for group in groups for other in influence.list_dependents(state, group))
    state = home.assume_unbound(state, [*(group.name for group in groups), *_list_serving(state, followers, now_ns)])
    steps = _build_requested_moves(state, command, {group.name: target for group in groups}, now_ns)
    return _build_pin_plan(state, command, steps, now_ns)


def _require_any_move(plan: CommandPlan) -> CommandPlan:
    """Return the plan, or raise CommandRefusedError if all of its moves are blocked."""
    if all(step.kind == "blocked" for step in plan.steps):
        first = plan.steps[0]
        raise CommandRefusedError("cannot-move", group=first.subject, node=first.to, reason=first.code)
    return plan


def _build_requested_moves(
    state: EngineState, command: Command, destinations: Mapping[str, str], now_ns: int
) -> list[PlanStep]:
    """Return a step for each group in `destinations`. It is blocked unless a pin would take the group to that node."""
    steps = {}
    for name, node in destinations.items():
        group = state.groups[name]
        steps[name] = _build_move_step(state, group, locate_group(state, group, now_ns), node, now_ns)
    while moves := [step for step in steps.values() if step.kind == "move"]:
        targets = _forecast_writes(state, command, now_ns, *(PinOverride(step.subject, step.to) for step in moves))
        overruled = [
            step for step in moves if targets[step.subject] != step.to and _has_constraints(state, step.subject)
        ]
        if not overruled:
            break
        # Without this pin, the others may succeed. Later groups give way first.
        steps[overruled[-1].subject] = _block_by_constraint(state, overruled[-1], targets)
    return list(steps.values())


def _has_constraints(state: EngineState, group: str) -> bool:
    return group in state.constraint_index.influences or group in state.constraint_index.dependents


def _compute_pin_expiry(state: EngineState, command: Command, now_ns: int) -> int:
    """Return the Unix time at which the command's pins expire, or 0 if they do not."""
    return state.unix_s(now_ns) + command.duration_s if command.duration_s else 0


def _build_pin_plan(state: EngineState, command: Command, steps: list[PlanStep], now_ns: int) -> CommandPlan:
    """Return the plan that pins each group that `steps` move or keep to its destination, for the command's duration."""
    moves = [step for step in steps if step.kind in ("move", "keep")]
    expires_s = _compute_pin_expiry(state, command, now_ns)
    code = "plan-pinned-for" if expires_s else "plan-pinned"
    duration = (("duration_s", str(command.duration_s)),) if expires_s else ()
    pin_steps = [
        PlanStep("override", move.subject, move.to, "", -1, code, (("node", move.to), *duration)) for move in moves
    ]
    warnings = list(warn_of_unhealthy_targets(state, steps))
    for move in moves if expires_s else ():
        group = state.groups[move.subject]
        if state.config.has_auto_failback(group.definition) and move.to != state.preferred_node(group):
            warnings.append(("move-expires", (("group", group.name), ("node", state.preferred_node(group)), *duration)))
    plan = CommandPlan(
        command,
        (*steps, *pin_steps),
        tuple(warnings),
        overrides=tuple(PinOverride(move.subject, move.to, expires_s=expires_s) for move in moves),
        expected=tuple((move.subject, move.to) for move in moves),
    )
    return _add_homes(state, plan, dict(plan.expected))


def _require_group(state: EngineState, command: Command) -> Group:
    group = state.groups.get(command.group)
    if group is None or (group.is_removed and command.verb not in VERBS_THAT_END_A_REMOVAL):
        known = ", ".join(definition.name for definition in state.config.groups)
        raise CommandRefusedError("no-such-group", group=command.group, known=known)
    return group


def _plan_group_move(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan moving a group to the named node or, by default, to the best alternative."""
    group = _require_group(state, command)
    location = locate_group(state, group, now_ns)
    is_awaited = failover.is_awaited(state, group, now_ns)
    if is_awaited and not _is_explicit_move(command):
        raise _build_wait_refusal(state, group, now_ns)
    target = command.node or _choose_move_target(state, group, location, now_ns)
    if is_awaited or _is_down_elsewhere(state, group, target, now_ns):
        return _plan_failover(state, command, [group], target, now_ns)
    if location == target:
        raise CommandRefusedError("already-on-node", group=group.name, node=target)
    return _require_any_move(_plan_pinned_moves(state, command, [group], target, now_ns))


def _choose_move_target(state: EngineState, group: Group, location: str, now_ns: int) -> str:
    if home.is_bound(state, group):
        location = home.find_home(state, group, now_ns)
    unbound = home.assume_unbound(state, state.groups)
    return _choose_alternative(unbound, group, location or state.preferred_node(group), now_ns)


def list_misplaced_groups(state: EngineState, command: Command, now_ns: int) -> list[Group]:
    """Return the groups of a move or takeover that do not belong on its node for the requested duration from now."""
    node = command.node or state.node_name

    def is_placed(group: Group) -> bool:
        pin = state.overrides.get(PinOverride, group.name)
        if pin is None:
            return state.preferred_node(group) == node
        if pin.temporary:  # that pin ends when the group arrives
            return False
        return (pin.node, pin.expires_s) == (node, _compute_pin_expiry(state, command, now_ns))

    if command.verb is CommandVerb.MOVE:
        groups = [state.groups[command.group]]
    else:
        leaders = _exclude_followers(select_takeover_groups(state, command))
        groups = [group for group in leaders if state.is_enabled(group.name) and not group.frozen]
    return [group for group in groups if not is_placed(group)]


def pin_in_place(state: EngineState, plan: CommandPlan, now_ns: int) -> CommandPlan:
    """Replace the refusal of a move or takeover whose node already runs the groups, if they might not stay there.

    The new plan only pins them. Any other plan is returned as it is.
    """
    if plan.refused not in ("already-on-node", "nothing-to-take-over"):
        return plan
    node, groups = plan.command.node or state.node_name, list_misplaced_groups(state, plan.command, now_ns)

    def is_running_or_arriving(group: Group) -> bool:
        is_arriving = state.is_move_pending(group) and state.pinned_node(group.name) == node
        return is_started_on(state, group, node, now_ns) or (is_arriving and state.is_enabled(group.name))

    if not groups or not all(map(is_running_or_arriving, groups)):
        return plan
    return _build_pin_plan(state, plan.command, [PlanStep("keep", group.name, node, node) for group in groups], now_ns)


def _plan_unpin(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan removing the group's pin, including the failback that follows."""
    group = _require_group(state, command)
    pinned_node = state.pinned_node(group.name)
    if not pinned_node:
        raise CommandRefusedError("not-pinned", group=group.name)
    steps = [PlanStep("override", group.name, pinned_node, "", -1, "plan-pin-removed", (("node", pinned_node),))]
    if state.is_enabled(group.name):
        targets = _forecast_writes(state, command, now_ns, Tombstone.of(PinOverride, group.name))
        steps += filter(None, [_build_failback_step(state, group, state.preferred_node(group), targets, now_ns, ())])
    return CommandPlan(
        command,
        tuple(steps),
        level=1,
        overrides=(Tombstone.of(PinOverride, group.name),),
        expected=tuple((step.subject, step.to) for step in steps if step.kind == "move"),
    )


def _plan_group_start(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan starting a group that is stopped or has failed. Scripts repeat this command, so it fails nothing over."""
    group = _require_group(state, command)
    if state.is_omitted(group.name):
        raise CommandRefusedError("alarm-change-incomplete", group=group.name)
    location = locate_group(state, group, now_ns)
    lifted_stop = Tombstone.of(StopOverride, group.name)
    if code := eligibility.find_failover_blocker(state, group, now_ns):
        if state.is_enabled(group.name):
            raise _build_wait_refusal(state, group, now_ns)
        waiting = PlanStep("blocked", group.name, code=code)
        return CommandPlan(command, (waiting,), level=1, overrides=(lifted_stop,))
    if health.is_barred_everywhere(state, group, now_ns) and not state.running_node(group.name, now_ns):
        if state.is_enabled(group.name):
            raise CommandRefusedError("start-no-healthy-node", group=group.name)
        waiting = PlanStep("blocked", group.name, state.preferred_node(group), code="no-healthy-node")
        return CommandPlan(command, (waiting,), level=1, overrides=(lifted_stop,))
    if obstacle := eligibility.find_replica_obstacle(state, group, now_ns):
        raise CommandRefusedError("start-no-replica", group=group.name, node=obstacle[1], reason=obstacle[0])
    blocker = "" if state.is_enabled(group.name) else replication.find_local_blocker(state, group, now_ns)
    if blocker and (
        blocker == Blocker.REPLICA_SPLIT_BRAIN or not replication.find_peer(state, group).is_in_contact(now_ns)
    ):
        # The stop is still lifted, because `hbctl drbd promote` does not start a stopped group.
        waiting = PlanStep("blocked", group.name, state.node_name, code=blocker)
        return CommandPlan(command, (waiting,), level=1, overrides=(lifted_stop,))
    if state.is_enabled(group.name):
        return _plan_start_retry(state, command, group, location, now_ns)
    can_replicate = state.uses_majority or state.peer.state(now_ns) is PeerState.TWO_WAY
    targets = _forecast_writes(state, command, now_ns, lifted_stop, subject=group.name)
    step = _build_start_step(state, group, targets, now_ns)
    expected: tuple[tuple[str, str], ...] = ((group.name, step.node),)
    if step.kind == "blocked":
        expected = ()
    elif wait := _find_wait_for_operator(state, group, now_ns):
        step, expected = wait, ()
    elif not can_replicate and location != state.node_name:
        expected, report = (), state.peer.group_report(group.wire_id)
        if not location or report is None or report.state in STOPPED_STATES:
            step = PlanStep(
                "start", group.name, state.node_name, code="plan-start-if-vip-free", args=(("other", state.peer.name),)
            )
    return CommandPlan(
        command,
        (step,),
        level=1,
        overrides=(lifted_stop,),
        expected=expected,
    )


def _build_start_step(state: EngineState, group: Group, targets: Mapping[str, str], now_ns: int) -> PlanStep:
    """Return the step that starts a stopped group on its node in `targets`, or says for which group it waits."""
    holder = locate_group(state, group, now_ns)
    if state.quorum_forced and not holder and group.exclusive and exclusion.unfenced_nodes(state, now_ns):
        raise CommandRefusedError("cannot-move", group=group.name, node=state.node_name, reason=Blocker.UNFENCED)
    if holder in state.absent_nodes(now_ns) and find_active_node(state, group, now_ns):
        return PlanStep("start", group.name, holder)  # it has missed the stop, and may still run the group
    if home.is_bound(state, group):
        holder = home.find_home(state, group, now_ns)
        if state.is_standby(holder):
            return PlanStep("blocked", group.name, holder, code="target-standby", args=(("node", holder),))
    # A blocker that the command cannot foresee the end of, such as a failed stop, leaves the group without a target.
    step = PlanStep("start", group.name, targets[group.name] or holder or state.failback_node(group))
    if not targets[group.name] and any(constraints.find_blockers(group.configured, step.node, targets.__getitem__)):
        return _block_by_constraint(state, step, targets)
    return step


def _is_down_elsewhere(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if the group should run, is active nowhere, and would need `node` as its new home."""
    is_down = state.is_enabled(group.name) and not find_active_node(state, group, now_ns)
    return is_down and not home.permits(state, group, node, now_ns)


def _plan_failover(state: EngineState, command: Command, groups: list[Group], node: str, now_ns: int) -> CommandPlan:
    """Plan starting groups with a manual or delayed failover on `node`, although no owner hands them over."""
    steps: list[PlanStep] = []
    returns = []
    warnings: list[tuple[str, MessageArgs]] = []
    level = 2
    ignored = CONSTRAINT_BLOCKERS if command.verb is CommandVerb.TAKEOVER else ()  # the groups they need come along
    for group in groups:
        if refusal := failover.find_target_refusal(state, group, node, now_ns, ignored):
            raise CommandRefusedError(refusal.code, **refusal.args)
        if group.definition.has_manual_failover:
            warnings.append(("failover-may-lose-writes", (("group", group.name), ("node", node))))
        elif refusal := failover.find_confirmation_refusal(state, group, now_ns):
            raise CommandRefusedError(refusal.code, **refusal.args)
        else:  # a temporary pin ends the delay, and the takeover then gets its usual proof
            owner = delayed_takeover.find_lost_owner(state, group, now_ns) or group.election.vote
            steps += _forecast_fencing(state, group, owner, now_ns)
            returns.append(StateChange(SettingKind.LOCATION, group.name, Setting(node)))
            level = CONSENT_LEVEL if state.needs_off_proof(group) else level
        steps.append(PlanStep("start", group.name, node))
    expected = tuple((group.name, node) for group in groups)
    plan = CommandPlan(command, tuple(steps), tuple(warnings), level=level, returns=tuple(returns), expected=expected)
    return _add_homes(home.assume_unbound(state, (group.name for group in groups)), plan, dict(expected))


def _forecast_fencing(state: EngineState, group: Group, owner: str, now_ns: int) -> Iterator[PlanStep]:
    """Yield the fencing of the group's owner if that is lost. It is not fenced until a node may take the group over."""
    if owner == state.node_name or not state.can_fence(owner, group) or not state.needs_off_proof(group):
        return
    peer = state.peers[owner]
    if peer.state(now_ns) is PeerState.LOST and not off.permits(state, peer, Purpose.SKIP_FENCING, now_ns, group):
        yield PlanStep("mode", owner, owner, code=FENCE_FIRST, args=(("node", owner),))


def _has_failed_locally(group: Group) -> bool:
    """True if the group has a failure on this node that has neither expired nor been cleared."""
    return group.lifecycle.failed or group.lifecycle.failed_earlier


def _plan_start_retry(state: EngineState, command: Command, group: Group, location: str, now_ns: int) -> CommandPlan:
    """Plan starting a group that no operator has stopped: clear its failures so that it is tried again."""
    reports = state.reports.of(group)
    blocked = state.reports.blocked_nodes(group)
    if location and is_started_on(state, group, location, now_ns):
        raise CommandRefusedError("already-running", group=group.name, node=location)
    if not blocked and not _has_failed_locally(group) and not any(report.failed for report in reports.values()):
        raise CommandRefusedError("not-stopped", group=group.name)
    cleanup_plan = _plan_failure_reset(state, replace(command, verb=CommandVerb.CLEANUP), now_ns)
    start_step = _build_start_step(state, group, _forecast_plan(state, cleanup_plan, now_ns), now_ns)
    steps = cleanup_plan.steps if start_step in cleanup_plan.steps else (*cleanup_plan.steps, start_step)
    expected = ((group.name, start_step.node),) if start_step.kind == "start" else ()
    return replace(cleanup_plan, command=command, steps=steps, expected=expected)


def _plan_group_stop(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan stopping a group. If its holder is unreachable, the stop takes effect once communication resumes."""
    group = _require_group(state, command)
    if not state.is_wanted(group.name):
        stop = state.overrides.get(StopOverride, group.name)
        if stop is None or stop.procedure is not Procedure.CLUSTER_STOP:
            raise CommandRefusedError("already-stopped", group=group.name)
        step = PlanStep("override", group.name, state.node_name, "", -1, "plan-stop-kept", (("group", group.name),))
        return CommandPlan(command, (step,), level=1, overrides=(StopOverride(group.name),))
    location = locate_group(state, group, now_ns)
    steps = [
        PlanStep("stop", tracker.resource.name, location, group=group.name)
        for tracker in reversed(group.lifecycle.resources)
    ]
    expected: tuple[tuple[str, str], ...] = ((group.name, ""),)
    warnings: list[tuple[str, MessageArgs]] = [("service-down", (("group", group.name),))]
    unreachable = [name for name, peer in state.peers.items() if peer.state(now_ns) is not PeerState.TWO_WAY]
    if unreachable:
        if location in unreachable:
            steps = [PlanStep("override", group.name, location, "", -1, "plan-stop-deferred", (("node", location),))]
            expected = ()
        elif not group.exclusive and not state.uses_majority:
            warnings.append(("peer-may-take-over", (("other", state.peer.name), ("group", group.name))))
    return CommandPlan(
        command,
        tuple(steps),
        tuple(warnings),
        level=3,
        overrides=(StopOverride(group.name),),
        expected=expected,
    )


def _plan_group_restart(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan restarting the group's services in place: all of them, or `command.resource` and those after it."""
    group = _require_group(state, command)
    affected = dropwhile(lambda resource: command.resource not in ("", resource.name), group.definition.resources)
    services = [resource.name for resource in affected if resource.agent != "address"]
    if not services:
        raise CommandRefusedError("nothing-to-restart", group=group.name)
    owner = locate_group(state, group, now_ns)
    if not state.is_enabled(group.name) or not owner or not is_started_on(state, group, owner, now_ns):
        raise CommandRefusedError("restart-not-running", group=group.name)
    if owner != state.node_name and state.peers[owner].state(now_ns) is not PeerState.TWO_WAY:
        raise CommandRefusedError("no-two-way-heartbeat", node=owner)
    if owner != state.node_name and definition_differs(state.peers[owner], group):
        raise CommandRefusedError("restart-config-differs", group=group.name, node=owner)
    code = "plan-restart"
    args: MessageArgs = (("resources", abbreviate_names(services)),)
    if command.resource not in ("", services[0]):
        code, args = "plan-restart-after-address", (*args, ("address", command.resource))
    step = PlanStep("move", group.name, owner, owner, code=code, args=args)
    request = restart.build_request(state, group, owner, services[0], now_ns)
    steps = (step, *forecast_dependent_restarts(state, group, now_ns))
    return CommandPlan(command, steps, overrides=(request,), expected=tuple((item.subject, item.to) for item in steps))


def _plan_failure_reset(
    state: EngineState, command: Command, now_ns: int, *, confirms_stop: bool = False
) -> CommandPlan:
    """Plan resetting the group's failures and failback damping, including the start or failback that follows."""
    group = _require_group(state, command)
    steps = []
    reports = state.reports.of(group)
    has_failures = any(entry.failures for entry in group.lifecycle.resources)
    if has_failures or _has_failed_locally(group) or group.hooks.failed:
        steps.append(PlanStep("override", group.name, state.node_name, "", -1, "plan-failures-cleared"))
    for node, report in reports.items():
        if report.failed or report.is_blocked:
            steps.append(PlanStep("override", group.name, node, "", -1, "plan-failures-cleared"))
    if group.failback.manual:
        steps.append(PlanStep("override", group.name, state.node_name, "", -1, "plan-failback-resumed"))
    elif group.is_owner and group.failback.unplanned and group.failback.count_recent(state.unix_s(now_ns)):
        steps.append(PlanStep("override", group.name, state.node_name, "", -1, "plan-failback-wait-reset"))
    if group.election.unlisted_node and confirms_stop:
        args = (("node", group.election.unlisted_node),)
        steps.append(PlanStep("override", group.name, state.node_name, code="plan-confirm-removed-node", args=args))
    preferred_node = state.failback_node(group)
    overrides = (CleanupOverride(group.name, confirms_stop=confirms_stop),)
    targets = _forecast_writes(state, command, now_ns, *overrides, subject=group.name)
    failback_step = None
    if steps:
        failback_step = _build_failback_step(state, group, preferred_node, targets, now_ns, FAILURE_BLOCKERS)
    location = locate_group(state, group, now_ns)
    if not steps and location in state.peers:  # heartbeats omit the peer's failure counts
        steps.append(_build_peer_cleanup_step(group.name, location))
    if failback_step is not None:
        steps.append(failback_step)
    expect_failback = failback_step is not None and failback_step.kind == "move"
    expected = ((group.name, preferred_node),) if expect_failback else ()
    failed_everywhere = group.lifecycle.failed and all(report.refuses_start for report in reports.values())
    if failed_everywhere and failback_step is None and state.is_enabled(group.name):  # clearing triggers a retry
        node = targets[group.name] or location or preferred_node
        steps.append(PlanStep("start", group.name, node))
        expected = ((group.name, node),)
    if not steps and group.configured.hooks:  # heartbeats omit failed hooks
        steps += [_build_peer_cleanup_step(group.name, node) for node in state.peers if node in group.definition.prefer]
    if not steps:
        raise CommandRefusedError(NOTHING_TO_CLEAN, group=group.name)
    return CommandPlan(command, tuple(steps), level=1, overrides=overrides, expected=expected)


def _plan_cleanup(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan `group cleanup`.

    For an exclusive group that is blocked, or waits for a removed node, it is the operator's word that the resources
    are stopped. `group start` clears failures too, but never gives that word.
    """
    group = _require_group(state, command)
    blocked = state.reports.blocked_nodes(group) if group.exclusive else []
    confirms_stop = bool(blocked or group.election.unlisted_node)
    plan = _plan_failure_reset(state, command, now_ns, confirms_stop=confirms_stop)
    if blocked:
        args = (("group", group.name), ("nodes", abbreviate_names(blocked)))
        plan = replace(plan, warnings=(("cleanup-confirms-stop", args),))
    return replace(plan, level=CONSENT_LEVEL) if confirms_stop else plan


def _build_peer_cleanup_step(group: str, node: str) -> PlanStep:
    return PlanStep("override", group, node, "", -1, PEER_FAILURES_CLEARED, (("node", node),))


def revise_cleanup(plan: CommandPlan, has_failures: Mapping[str, bool]) -> CommandPlan:
    """Correct a cleanup that found no failure in the heartbeats, which omit fail counts and failed hooks.

    `has_failures` tells, for each peer that answered a query, whether it has a failure of the group. Any other plan is
    returned as it is.
    """
    command = plan.command
    if command.verb is not CommandVerb.CLEANUP or plan.refused not in ("", NOTHING_TO_CLEAN):
        return plan
    if any(step.code != PEER_FAILURES_CLEARED for step in plan.steps):
        return plan
    suspected = {step.node: True for step in plan.steps} | dict(has_failures)
    steps = tuple(_build_peer_cleanup_step(command.group, node) for node, failed in suspected.items() if failed)
    if not steps:
        return CommandPlan(command, refused=NOTHING_TO_CLEAN, refused_args=(("group", command.group),), level=0)
    return CommandPlan(command, steps, level=1, overrides=(CleanupOverride(command.group),))


def _plan_fence(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan fencing a node with its device, or accepting the operator's confirmation that it is off."""
    if command.node == state.node_name:
        raise CommandRefusedError("fence-self", node=command.node)
    if command.node not in state.peers:
        raise CommandRefusedError("no-such-node", node=command.node, known=", ".join(state.config.nodes))
    if command.device:
        return _plan_power_off(state, command, now_ns)
    peer_state = state.peers[command.node].state(now_ns)
    if state.peers[command.node].is_unreadable(now_ns):
        raise CommandRefusedError("node-unreadable", node=command.node)
    if peer_state is PeerState.NEVER_SEEN:
        raise CommandRefusedError("fence-node-awaited", node=command.node)
    if peer_state is PeerState.ONE_WAY and state.peers[command.node].is_report_expired(now_ns):
        raise CommandRefusedError("fence-after-stall", node=command.node)
    # Forced quorum and the end of a maintenance need a confirmation for a node that has left, too.
    if peer_state not in (PeerState.LOST, PeerState.LEFT):
        raise CommandRefusedError("fence-node-alive", node=command.node, contact=peer_state.value)
    if state.is_witness and not _is_probed_by_server(state, command.node, state.groups.values(), now_ns):
        raise CommandRefusedError("fence-witness-unprobed", node=command.node)
    for group in filter(state.ignores, state.groups.values()):  # without a live server for it, nothing would start
        servers = state.live_peers(now_ns).intersection(group.definition.prefer)
        is_held = state.peers[command.node] in exclusion.silent_holders(state, group, now_ns)
        if servers and is_held and not _is_probed_by_server(state, command.node, [group], now_ns):
            raise CommandRefusedError("fence-excluded-unprobed", node=command.node, other=min(servers))
    trusts_arp = state.config.trusts_arp and not command.ignore_arp
    if trusts_arp:
        _require_silence(state, command.node, now_ns)
    steps = [PlanStep("mode", command.node, command.node, "", -1, "declared-off", (("node", command.node),))]
    warnings: list[tuple[str, MessageArgs]] = [("confirm-off-warning", (("node", command.node),))]
    incarnation = off.current_incarnation(state, state.peers[command.node], now_ns)
    overrides: list[Override] = []
    if command.ignore_arp:
        warnings.append(("ignore-arp-warning", (("node", command.node),)))
        overrides.append(IgnoreArpOverride(command.node, incarnation))
    if state.uses_majority:  # the command does not wait for the vote that starts the groups
        steps += _forecast_unblocked_starts(state, command.node, now_ns)
        for name, blocker, node in _list_replica_obstacles(state, command.node, now_ns):
            if node != state.node_name:  # its heartbeats do not tell whether it only waits for this confirmation
                warnings.append(("fence-replica-blocked", (("group", name), ("node", node))))
            elif blocker != Blocker.REPLICA_PEER_UNFENCED:
                steps.append(PlanStep("blocked", name, node, code=blocker))
        overrides.append(OffOverride(command.node, incarnation, OffProof.OPERATOR))
        return CommandPlan(command, tuple(steps), tuple(warnings), level=CONSENT_LEVEL, overrides=tuple(overrides))
    steps += _forecast_lone_starts(state, now_ns)
    warnings += _warn_of_missed_changes(state)
    expected = [(step.subject, step.node) for step in steps if step.kind == "start"]
    waiting_groups = [
        group
        for group in state.groups.values()
        if trusts_arp and group.address_probe.peer_host_answered and (group.exclusive or not group.definition.addresses)
    ]
    warnings += [("fence-host-responds", (("node", command.node), ("group", group.name))) for group in waiting_groups]
    return CommandPlan(
        command,
        tuple(steps),
        tuple(warnings),
        level=CONSENT_LEVEL,
        overrides=tuple(overrides),
        expected=tuple(expected),
    )


def _forecast_lone_starts(state: EngineState, now_ns: int) -> Iterator[PlanStep]:
    """Yield whether this node of a pair starts each group that it does not own, once its peer is known to be off."""
    targets = place_groups(state, now_ns, Assumptions(lost=frozenset(state.peers)))
    args = (("node", state.node_name),)
    for group in state.groups.values():
        if group.is_owner:
            continue
        lifted = {Blocker.REPLICA_PEER_UNFENCED, Blocker.STARTED_ALONE}
        if targets[group.name]:
            lifted |= CONSTRAINT_BLOCKERS
        code = eligibility.find_local_blocker(state, group, now_ns, ignore=lifted)
        yield PlanStep("blocked" if code else "start", group.name, state.node_name, code=code, args=args)


def _warn_of_missed_changes(state: EngineState) -> Iterator[tuple[str, MessageArgs]]:
    if state.has_started_alone:
        yield "started-alone-warning", (("node", state.node_name),)


def _require_silence(state: EngineState, node: str, now_ns: int) -> None:
    """Raise CommandRefusedError if address probes contradict that the node is off, or are about to tell."""
    for group in state.groups.values():
        if state.uses_majority and state.peers[node] not in exclusion.silent_holders(state, group, now_ns):
            continue
        # Two nodes store each other's MAC address, and cannot attribute a reply only if they have never met.
        if (state.uses_majority or state.peer_macs) and group.address_probe.is_peer_answering(now_ns):
            raise CommandRefusedError(
                "fence-vip-responds", node=node, group=group.name, ip=abbreviate_names(group.address_probe.ips)
            )
        # Two nodes accept the confirmation, and take over only once the machine is silent. A majority would not wait.
        if (
            state.uses_majority
            and group.address_probe.peer_host_answered
            and not off.is_replicated(state, state.peers[node])
        ):
            base_ips = abbreviate_names(group.address_probe.peer_base_ips)
            raise CommandRefusedError("fence-vip-responds", node=node, group=group.name, ip=base_ips)
        if state.uses_majority and _is_first_probe_pending(state, group, node, now_ns):
            raise CommandRefusedError("fence-probing", node=node)


def _forecast_unblocked_starts(state: EngineState, lost_node: str, now_ns: int) -> list[PlanStep]:
    """Return the starts of the groups that only wait for proof that `lost_node` is off, and of their dependents."""
    voters = quorum.two_way_nodes(state, now_ns)
    targets = place_groups(state, now_ns)

    @cache
    def will_start(name: str) -> bool:
        group = state.groups[name]
        if not targets[name] or state.running_node(name, now_ns) or not quorum.can_elect(state, group, voters):
            return False
        if (
            group.frozen
            or failover.is_awaited(state, group, now_ns)
            or eligibility.find_replica_obstacle(state, group, now_ns)
        ):
            return False
        holders = {
            peer.name
            for peer in exclusion.silent_holders(state, group, now_ns)
            if not off.permits(state, peer, Purpose.TAKE_OVER, now_ns, group)
        }
        prerequisites = (*group.definition.starts_after, *group.definition.runs_with)
        awaited = [other for other in prerequisites if not state.running_node(other, now_ns)]
        return bool(holders or awaited) and holders <= {lost_node} and all(map(will_start, awaited))

    return [PlanStep("start", name, target) for name, target in targets.items() if will_start(name)]


def _list_replica_obstacles(state: EngineState, lost_node: str, now_ns: int) -> list[tuple[str, str, str]]:
    """Return (group, blocker, node) for each DRBD group of `lost_node` that the replica on `node` keeps down."""
    return [
        (group.name, *obstacle)
        for group in state.groups.values()
        if lost_node in group.definition.prefer
        and (obstacle := eligibility.find_replica_obstacle(state, group, now_ns))
    ]


def _is_probed_by_server(state: EngineState, node: str, groups: Iterable[Group], now_ns: int) -> bool:
    """True if servers that have lost `node` too have probed it in vain, for those `groups` that it may be running."""
    index = state.encode_vote(node) - 1
    observers = [
        peer for peer in quorum.two_way_peers(state, now_ns) if peer.echo_age_ns(index) >= state.lease.deadtime_ns
    ]
    probed = {report.group for peer in observers for report in peer.report.groups if report.holders_silent}
    target = state.peers[node]
    held = {group.wire_id for group in groups if target in exclusion.silent_holders(state, group, now_ns)}
    return bool(held) and held <= probed


def _is_first_probe_pending(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if the node was lost so recently that no probe can have shown whether it still answers.

    The wait is bounded, because a probe may be impossible to send.
    """
    lost_ns = state.peers[node].lost_at_ns()
    is_probed = state.is_enabled(group.name) and bool(group.environment.device)
    return is_probed and group.address_probe.round_start_ns < lost_ns and now_ns - lost_ns < ROUND_TIMEOUT_NS


def _plan_power_off(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan fencing a node with its device, whether or not the node is reachable."""
    if command.node not in state.config.fenceable_nodes:
        raise CommandRefusedError("fence-no-device", node=command.node)
    if state.is_witness:
        raise CommandRefusedError("witness-cannot-fence", node=state.node_name)
    attempt = state.peers[command.node].fence_attempt
    if attempt.started_ns and not (attempt.ready_ns and attempt.cancellable):  # an operator need not wait for a turn
        raise CommandRefusedError("fence-in-progress", node=command.node)
    effect = _describe_fence_effect(state, command.node)
    fence_step = PlanStep("mode", command.node, command.node, "", -1, effect, (("node", command.node),))
    forecast = forecast_node_loss(state, command, now_ns)
    expected = tuple((step.subject, step.to) for step in forecast.steps if step.kind == "move")
    steps = [fence_step, *forecast.steps]
    if state.has_started_alone:  # no group is known to run on the peer, so the forecast has none
        steps += _forecast_lone_starts(state, now_ns)
    warnings = (*forecast.warnings, *_warn_of_missed_changes(state))
    return replace(forecast, steps=tuple(steps), warnings=warnings, level=CONSENT_LEVEL, expected=expected)


def _describe_fence_effect(state: EngineState, node: str) -> str:
    """Return the code of the message that says what the node's fence devices do to it."""
    if state.config.has_power_fencing(node):
        return "plan-power-off"
    if all(device.is_storage_fence for device in state.config.fencing if device.node == node):
        return "plan-lock-out"
    return "plan-lock-out-or-power-off"


def _plan_force_quorum(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan forcing quorum on this node. Exclusive groups start only once every absent node is known to be off."""
    node = state.node_name
    if command.node not in ("", node):
        raise CommandRefusedError("force-other-node", node=command.node)
    forced_quorum.require_forcible(state, now_ns)
    absent, stale = state.absent_nodes(now_ns), forced_quorum.find_stale_confirmations(state, now_ns)
    unfenced = [
        name
        for name in absent
        if name in stale or not off.permits(state, state.peers[name], Purpose.FORCE_QUORUM, now_ns)
    ]
    steps = [PlanStep("mode", node, node, "", -1, "mode-forced", (("node", node),))]
    steps += [
        PlanStep("mode", name, name, "", -1, "declared-off", (("node", name),))
        for name in absent
        if name not in unfenced
    ]
    waiting = [
        group
        for group in state.groups.values()
        if state.is_enabled(group.name) and not state.running_node(group.name, now_ns)
    ]
    for group in waiting:
        code = eligibility.find_local_blocker(
            state, group, now_ns, ignore=(*NOT_STOPPED_BLOCKERS, *CONSTRAINT_BLOCKERS)
        )
        code = code or (Blocker.UNFENCED if unfenced and group.exclusive else "")
        steps.append(PlanStep("blocked" if code else "start", group.name, node, "", -1, code, (("node", node),)))
    warnings: list[tuple[str, MessageArgs]] = [("force-risk", (("nodes", ", ".join(absent)),))]
    if unfenced and any(group.exclusive for group in waiting):
        warnings.append(("force-needs-fencing", (("nodes", ", ".join(unfenced)),)))
    overrides: list[Override] = [Tombstone.of(OffOverride, name) for name in stale]
    overrides.append(ForcedQuorumOverride(node, state.membership.incarnation))
    expected = tuple((step.subject, node) for step in steps if step.kind == "start")
    return CommandPlan(
        command, tuple(steps), tuple(warnings), level=CONSENT_LEVEL, overrides=tuple(overrides), expected=expected
    )


def _plan_drbd_promote(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan starting a group on this node although its DRBD replica may lack acknowledged writes.

    This lifts only the blockers about stale data. The peer is still fenced, or confirmed off, as for any takeover.
    """
    group, node = _require_group(state, command), state.node_name
    if not group.replicas:
        raise CommandRefusedError("group-no-drbd", group=group.name)
    if command.node not in ("", node) or node not in group.definition.prefer:
        target = command.node if command.node in group.definition.prefer else ", ".join(group.definition.prefer)
        raise CommandRefusedError("promote-other-node", node=target)
    state = home.assume_unbound(state, [group.name])
    peer = replication.find_peer(state, group)
    other, blocker = peer.name, replication.find_local_blocker(state, group, now_ns)
    if not blocker:
        raise CommandRefusedError("promote-not-needed", group=group.name, node=node)
    if state.running_node(group.name, now_ns) == other or not eligibility.find_blocker(state, other, group, now_ns):
        raise CommandRefusedError("promote-peer-current", group=group.name, other=other)
    if reason := eligibility.find_promotion_blocker(state, group, now_ns):
        raise CommandRefusedError("cannot-move", group=group.name, node=node, reason=reason)
    args = (("node", node), ("other", other))
    loss = "promote-loses-writes" if blocker == Blocker.REPLICA_STALE else "promote-may-lose-writes"
    steps = [PlanStep("start", group.name, node)]
    warnings = [(loss, args), ("promote-may-split", args), *_warn_of_missed_changes(state)]
    expected: tuple[tuple[str, str], ...] = ((group.name, node),)
    is_silent = peer.state(now_ns) in (PeerState.LOST, PeerState.NEVER_SEEN)
    if wait := _find_wait_for_operator(state, group, now_ns):
        steps, expected = [wait], ()
        if wait.code == Obstacle.NEEDS_PROOF:
            warnings.append(("promote-awaits-confirmation", args))
    elif (
        is_silent
        and state.can_fence(other, group)
        and not off.permits(state, peer, Purpose.SKIP_FENCING, now_ns, group)
    ):
        steps.insert(0, PlanStep("mode", other, other, code=FENCE_FIRST, args=(("node", other),)))
    plan = CommandPlan(command, tuple(steps), tuple(warnings), level=CONSENT_LEVEL, expected=expected)
    return _add_homes(state, plan, dict(plan.expected))


# -- Undo --------------------------------------------------------------------------------------------------------------


def read_settings(state: EngineState, now_ns: int) -> Settings:
    """Return the current overrides, and the location of each group that has started."""
    return undo.read_settings(state, {name: state.running_node(name, now_ns) for name in state.groups})


def _assume_executed(state: EngineState, plan: CommandPlan, now_ns: int) -> EngineState:
    """Return a state with the plan's overrides. It shares all other parts with `state`: do not step it."""
    overrides = state.overrides.copy()
    apply_overrides(overrides, plan, state.unix_s(now_ns), state.node_name)
    return dataclasses.replace(state, overrides=overrides)


def record_changes(
    state: EngineState, plan: CommandPlan, now_ns: int, held: Container[str] = ()
) -> tuple[StateChange, ...]:
    """Return what a plan is about to change, for `Command.restore`; nothing if it cannot be undone.

    `held` has the groups whose failback is suspended on a peer, which heartbeats do not tell.
    """
    if not undo.is_undoable(plan):
        return ()
    locations = {name: state.running_node(name, now_ns) for name in state.groups} | dict(plan.expected)
    if plan.command.verb is CommandVerb.MAINTENANCE_OFF:  # it does not wait for the failbacks to a node
        locations = _forecast_plan(state, plan, now_ns)
    after = undo.read_settings(_assume_executed(state, plan, now_ns), locations)
    before = {
        (kind, subject): replace(setting, held=True) if kind is SettingKind.LOCATION and subject in held else setting
        for (kind, subject), setting in read_settings(state, now_ns).items()
    }
    return list_changes(before, after, also=plan.list_subjects(MaintenanceOverride))


def require_unchanged(state: EngineState, changes: Sequence[StateChange], now_ns: int) -> None:
    """Raise CommandRefusedError if one of the recorded settings has changed since."""
    if conflict := find_conflict(changes, read_settings(state, now_ns), state.unix_s(now_ns)):
        raise CommandRefusedError("undo-changed", subject=conflict.subject)


def _check_record(state: EngineState, changes: Sequence[StateChange]) -> None:
    """Raise CommandRefusedError if no command could have made these changes in the current configuration."""
    directions = {bool(change.before.value) for change in changes if change.kind in undo.MAINTENANCE_KINDS}
    if not changes or len(directions) > 1 or not all(undo.is_valid(state, change) for change in changes):
        raise CommandRefusedError("undo-invalid")
    for change in changes:
        if change.kind in undo.NODE_KINDS:
            is_known = change.subject in state.config.nodes
        else:
            group = state.groups.get(change.subject)
            is_known = group is not None and not group.is_removed
            if group is not None and change.kind not in undo.FIXED_VALUES:
                is_known = is_known and change.before.value in ("", *group.definition.prefer)
        if not is_known:
            raise CommandRefusedError("undo-changed", subject=change.subject)


def _plan_undo(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Plan restoring the overrides and locations in `command.restore`."""
    changes = command.restore
    now_s = state.unix_s(now_ns)
    _check_record(state, changes)
    if is_restored(changes, read_settings(state, now_ns), now_s):
        raise CommandRefusedError("undo-already")
    require_unchanged(state, changes, now_ns)
    plan = _plan_maintenance_undo(state, command, now_ns)
    overrides = tuple(undo.list_overrides(changes, now_s))
    plan = replace(plan, overrides=(*plan.overrides, *overrides))
    plan = replace(plan, returns=_select_returns(state, plan, now_ns))
    groups = [override.subject for override in overrides if override.kind is not StandbyOverride]
    for name in (*groups, *(change.subject for change in plan.returns)):
        if state.maintenance_of(name) is not None:
            raise CommandRefusedError("group-in-maintenance", group=name)
    steps = [*plan.steps, *_build_undo_moves(state, plan, now_ns)]
    warnings = [*plan.warnings, *warn_of_unhealthy_targets(state, steps)]
    level = 2
    for override in overrides:
        subject = override.subject
        if override.kind is StandbyOverride:
            code = "mode-online" if isinstance(override, Tombstone) else "mode-standby"
            steps.append(PlanStep("mode", subject, subject, code=code, args=(("node", subject),)))
        elif isinstance(override, PinOverride):
            steps.append(_build_pin_step(subject, override.node, "", override.expires_s and override.expires_s - now_s))
        elif override.kind is PinOverride and state.pinned_node(subject):
            steps.append(_build_pin_step(subject, "", state.pinned_node(subject), 0))
        elif override.kind is HomeOverride:
            steps.append(_build_home_step(subject, override.node if isinstance(override, HomeOverride) else ""))
        elif isinstance(override, StopOverride):
            stop = _plan_group_stop(state, Command(CommandVerb.STOP, group=subject), now_ns)
            steps += stop.steps
            warnings += stop.warnings
            level = stop.level
    expected = tuple((step.subject, step.to or step.node) for step in steps if step.kind in ("move", "start"))
    return replace(plan, steps=tuple(steps), warnings=tuple(warnings), level=level, expected=expected)


def _plan_maintenance_undo(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Return the part of an undo that begins or ends a maintenance, which may be empty."""
    change = next((change for change in command.restore if change.kind in undo.MAINTENANCE_KINDS), None)
    if change is None:
        return CommandPlan(command)
    plan = (maintenance_plans.plan_on if change.before.value else maintenance_plans.plan_off)(state, command, now_ns)
    recorded = {change.subject for change in command.restore}
    nodes = {override.subject for override in plan.overrides if isinstance(override, NodeMaintenanceOverride)}
    for name in state.groups:  # a group that has arrived since would stay managed on a node in maintenance
        if name not in recorded and state.maintenance_of(name) is None and state.running_node(name, now_ns) in nodes:
            raise CommandRefusedError("undo-changed", subject=name)
    return plan


def _build_pin_step(group: str, node: str, current_node: str, duration_s: int) -> PlanStep:
    """Return the step that pins a group to `node`, or that removes its pin to `current_node` if `node` is ""."""
    if not node:
        return PlanStep("override", group, current_node, code="plan-pin-removed", args=(("node", current_node),))
    if duration_s:
        args = (("node", node), ("duration_s", str(duration_s)))
        return PlanStep("override", group, node, code="plan-pinned-for", args=args)
    return PlanStep("override", group, node, code="plan-pinned", args=(("node", node),))


def _select_returns(state: EngineState, plan: CommandPlan, now_ns: int) -> tuple[StateChange, ...]:
    """Return the locations that an undo restores. `plan` has its overrides.

    If a better node has become available since the command, a group fails back directly instead of moving twice.
    """
    future = _assume_executed(state, plan, now_ns)
    targets = _forecast_plan(state, plan, now_ns)
    locations = undo.list_returns(plan.command.restore)

    def fails_back(group: Group, earlier: Setting) -> bool:
        definition = group.definition
        if earlier.held or definition.failback_delay_ns or not state.config.has_auto_failback(definition):
            return False
        if definition.runs_with or state.constraint_index.has_rivals(group.name):
            return False
        ranking = future.rank_nodes(group)
        node = targets[group.name]
        if node not in ranking[: ranking.index(earlier.value)] or state.reports.has_failed_earlier(node, group):
            return False
        return not eligibility.find_move_blocker(future, node, group, now_ns, CONSTRAINT_BLOCKERS)

    # A group with manual failover goes to its restored home in any case, so that move must be checked.
    find_scope = state.constraint_index.find_scope
    manual = {name for name, group in state.groups.items() if group.definition.has_manual_failover}
    unbound = [change for change in locations if manual.isdisjoint(find_scope(change.subject))]
    failing_back = {change.subject for change in unbound if fails_back(state.groups[change.subject], change.before)}
    failing_back |= {change.subject for change in unbound if failing_back & find_scope(change.subject)}
    return tuple(change for change in locations if change.subject not in failing_back)


def _build_undo_moves(state: EngineState, plan: CommandPlan, now_ns: int) -> list[PlanStep]:
    """Return the steps that take groups back. Raise CommandRefusedError if a group cannot go where it has to."""
    future = _assume_executed(state, plan, now_ns)
    targets = _forecast_plan(state, plan, now_ns)
    steps = []
    for change in plan.returns:
        group = state.groups[change.subject]
        source = find_active_node(state, group, now_ns)
        node = change.before.value
        ignore = set() if future.is_standby(node) else set(STANDBY_BLOCKERS)
        if not state.is_enabled(group.name):  # no peer is ready for a stopped group
            ignore.add(Blocker.PEER_NOT_READY)
        step = _build_move_step(future, group, source, node, now_ns, ignore, last_resort=True)
        if step.kind == "move" and targets[group.name] != node:
            step = _block_by_constraint(state, step, targets)
            step = replace(step, code=health.find_target_blocker(state, group, node) or step.code)
        if step.kind == "blocked" and not source == node == targets[group.name]:
            raise (
                _build_wait_refusal(state, group, now_ns)  # the obstacle is the lost home, and not the one in `future`
                if step.code == Blocker.HOME_UNCONFIRMED and failover.find_absent_home(state, group, now_ns)
                else CommandRefusedError("cannot-move", group=group.name, node=node, reason=step.code)
            )
        if source != node:
            steps.append(step if source else PlanStep("start", group.name, node))
    for node in (override.subject for override in plan.overrides if isinstance(override, StandbyOverride)):
        others = [other for other in state.config.resource_nodes if other != node]
        if all(map(future.is_standby, others)):
            raise CommandRefusedError("other-standby", node=node, other=", ".join(others))
        _require_two_way_contact(state, node, now_ns)
        returning = {change.subject for change in plan.returns}
        remaining = [
            group
            for name, group in state.groups.items()
            if name not in returning and future.is_enabled(name) and find_active_node(state, group, now_ns) == node
        ]
        steps += _build_evacuation_steps(state, remaining, node, targets, now_ns)
    return steps


PLANNERS: dict[CommandVerb, Callable[[EngineState, Command, int], CommandPlan]] = {
    CommandVerb.STANDBY: _plan_standby,
    CommandVerb.ONLINE: _plan_online,
    CommandVerb.TAKEOVER: _plan_takeover,
    CommandVerb.MOVE: _plan_group_move,
    CommandVerb.START: _plan_group_start,
    CommandVerb.STOP: _plan_group_stop,
    CommandVerb.RESTART: _plan_group_restart,
    CommandVerb.UNPIN: _plan_unpin,
    CommandVerb.CLEANUP: _plan_cleanup,
    CommandVerb.FENCE: _plan_fence,
    CommandVerb.FORCE_QUORUM: _plan_force_quorum,
    CommandVerb.DRBD_PROMOTE: _plan_drbd_promote,
    CommandVerb.MAINTENANCE_ON: maintenance_plans.plan_on,
    CommandVerb.MAINTENANCE_OFF: maintenance_plans.plan_off,
    CommandVerb.UNDO: _plan_undo,
    CommandVerb.IF_OFF: forecast_node_loss,
    CommandVerb.SHUTDOWN: _plan_shutdown,
}
