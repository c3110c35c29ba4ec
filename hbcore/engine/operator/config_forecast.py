"""Forecast the stops, moves and starts that new group definitions would cause.

The forecast builds the state that the engine would have once every live node has loaded the definitions, and compares
its target placement with the present one. The real state is never changed.

New groups are assumed to be able to run on every live node, their replicas to be current, and new health checks to
pass. Heartbeats do not tell which check fails, so a group that keeps any of its checks also keeps their results.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.checks import GroupChecks
from hbcore.engine.groups.group import Group, strip_check_locations
from hbcore.engine.groups.lifecycle import ACTIVE_PHASES
from hbcore.engine.membership.peer import PeerGroupHistory, PeerView
from hbcore.engine.operator import planner, undo
from hbcore.engine.operator.overrides import MAX_STORED_OVERRIDES
from hbcore.engine.policy import admission, eligibility, home, influence, moves
from hbcore.engine.policy.constraints import ConstraintIndex
from hbcore.engine.policy.target_placement import Assumptions, list_wanted_nodes, place_groups
from hbcore.engine.state import EngineState
from hbcore.model.commands import Command, CommandPlan, CommandRefusedError, CommandVerb, PlanStep
from hbcore.model.config import ConfigVersion, GroupDef
from hbcore.model.events import GroupEnvironment
from hbcore.model.group_change import get_kind, list_stops, subtract
from hbcore.model.group_identity import CONFLICT_CODES
from hbcore.model.heartbeat import GroupReport, GroupRunState, OwnershipState
from hbcore.model.override import OmissionOverride, Override, Tombstone
from hbcore.model.undo import StateChange

# The refusals that also apply to a change that is not structural.
REFUSAL_CODES = (
    "group-in-maintenance",
    "change-cannot-start",
    "change-needs-home",
    "undo-changed",
    "cannot-move",
    "too-many-overrides",
    admission.UNBINDS_HOME,
    *CONFLICT_CODES,
)


class ProposedGroups(Struct, frozen=True):
    """The part of a new configuration that determines placement.

    Attributes:
        predecessors: See `hbcore.model.group_identity.find_predecessors`.
        restore: If the change is an undo, the overrides and locations that it restores.
        overrides: See `ClusterConfig.overrides`.
        parent: The committed version that a structural change replaces, and that the engine must have loaded.
        superseded: See `admission.find_refusal`.
        local_only: See `admission.find_refusal`.
        is_preview: See `admission.find_refusal`.
    """

    groups: tuple[GroupDef, ...]
    auto_failback: bool
    predecessors: dict[str, str] = {}
    restore: tuple[StateChange, ...] = ()
    overrides: tuple[Override, ...] = ()
    parent: ConfigVersion | None = None
    superseded: tuple[ConfigVersion, ...] = ()
    local_only: bool = False
    is_preview: bool = False

    def fits(self, state: EngineState) -> bool:
        """True if the definitions refer only to each other and to the current nodes, as the forecasts require."""
        names, nodes = {group.name for group in self.groups}, set(state.config.nodes)
        return all(g.prefer and nodes.issuperset(g.prefer) and names.issuperset(g.related_groups) for g in self.groups)


def require_admission(state: EngineState, proposed: ProposedGroups, now_ns: int) -> None:
    """Raise CommandRefusedError unless the change may be committed now (`hbcore.engine.policy.admission`)."""
    if proposed.parent is not None and proposed.parent.number > state.config.version.number:
        raise CommandRefusedError(admission.PENDING, node=state.node_name)
    refusal = admission.find_refusal(
        state,
        proposed.groups,
        now_ns,
        auto_failback=proposed.auto_failback,
        superseded=proposed.superseded,
        local_only=proposed.local_only,
        is_preview=proposed.is_preview,
    )
    if refusal is not None:
        raise CommandRefusedError(refusal.code, **refusal.args)


def forecast_change(state: EngineState, proposed: ProposedGroups, now_ns: int) -> list[PlanStep]:
    """Return the stops, moves, restarts and starts of groups and resources. A restart is a move within one node.

    Raises:
        CommandRefusedError: The change is not admitted, or would stop what could not start again.
            Or it is an undo, and what it restores has changed since, or a group cannot return to its node.
    """
    planner.require_unchanged(state, proposed.restore, now_ns)
    require_admission(state, replace(proposed, is_preview=True), now_ns)
    future = _assume_loaded(state, proposed, now_ns)
    _require_return_nodes(state, future, proposed.restore, now_ns)
    current = {group.name: _find_active_node(state, group.name, now_ns) for group in state.config.groups}
    before = place_groups(state, now_ns)
    successors = {old: new for new, old in proposed.predecessors.items()}  # groups may exchange their addresses
    steps = [PlanStep("stop", name, node) for name, node in current.items() if node and name not in future.groups]
    concerned = moves.list_concerned(state, proposed.groups)
    for name, successor in successors.items():
        if name != successor and name in concerned and current[name]:
            moves.keep_location(future, future.groups[successor], current[name], now_ns)
    assumed = Assumptions(started=frozenset(filter(state.is_omitted, current)))
    targets = place_groups(future, now_ns, assumed)
    for name in sorted(moves.list_interrupted(state, proposed.groups)):
        if current.get(name) and name in successors:
            _require_prerequisites(future.groups[successors[name]].definition, targets)
            if _becomes_manual(state.groups[name], future.groups[successors[name]]):
                raise CommandRefusedError("change-needs-home", group=name)
    for name, successor in successors.items():
        group = future.groups[successor]
        if name in current and group.definition.runs_with != state.groups[name].definition.runs_with:
            _require_same_home(future, group, now_ns)
        if name in current and _becomes_manual(state.groups[name], group) and not home.find_home(future, group, now_ns):
            steps.append(PlanStep("blocked", successor, code=Blocker.NO_HOME))
    for name, target in targets.items():
        group, source = future.groups[name], current.get(name, "")
        was_enabled = name in current and (source or state.is_enabled(name))
        if future.is_enabled(name) and not was_enabled:
            steps.append(_forecast_start(future, group, target, now_ns))
        elif not source:
            if group.definition.ordered_primary and target and not before.get(name):
                steps.append(_forecast_start(future, group, target, now_ns))
            continue
        elif target == before[name]:  # a move that is due in any case is no effect of the change
            target = source
        elif not target:
            steps.append(PlanStep("stop", successors.get(name, name), source))
        elif target != source:
            is_failback = not group.definition.runs_with and target in list_wanted_nodes(future, group, source)
            code = "plan-moves-to-preferred" if is_failback else "plan-moves-by-constraint"
            code = "plan-leaves-excluded" if group.definition.excludes(source) else code
            steps.append(PlanStep("move", name, source, target, code=code))
        restarts_whole = name in concerned and bool(source) and target == source
        if restarts_whole:
            steps.append(PlanStep("move", name, source, source))
        if future.is_enabled(name):
            steps += _forecast_resources(state, group.definition, proposed, current, target, whole=restarts_whole)
    for name in current:
        if name in concerned or _interrupts_services(state.groups[name], future):
            unplanned = future.groups.keys() - {step.subject for step in steps if not step.group}
            restarts = planner.forecast_dependent_restarts(state, state.groups[name], now_ns)
            steps += [step for step in restarts if step.subject in unplanned and _stays_ordered(future, step, name)]
    return steps


def _becomes_manual(old: Group, new: Group) -> bool:
    return new.definition.has_manual_failover and not old.definition.has_manual_failover


def _require_same_home(future: EngineState, group: Group, now_ns: int) -> None:
    """Refuse to colocate groups with different homes. Neither would move, and this one could not start again."""
    primary = influence.find_primary(future, group)
    node = home.find_home(future, primary, now_ns) if home.is_bound(future, primary) else ""
    if node and home.is_elsewhere(future, group, node):
        raise CommandRefusedError("cannot-move", group=group.name, node=node, reason=Blocker.NOT_HOME)


def _require_prerequisites(group: GroupDef, targets: Mapping[str, str]) -> None:
    """Refuse to restart a group that has kept running without a group which it needs in order to start."""
    if targets[group.name] and not all(targets[name] for name in (*group.starts_after, *group.runs_with)):
        raise CommandRefusedError("change-cannot-start", group=group.name)


def _interrupts_services(group: Group, future: EngineState) -> bool:
    """True if the change removes the group, or stops or starts one of its services."""
    if group.name not in future.groups:
        return True
    new = future.groups[group.name].definition
    changed = (*list_stops(group.definition, new), *subtract(new.resources, group.definition.resources))
    return any(resource.is_service for resource in changed)


def _stays_ordered(future: EngineState, step: PlanStep, primary: str) -> bool:
    """True unless the change keeps `primary`, but ends its order with the step's group."""
    name = step.subject
    while name not in ("", primary):
        name = future.groups[name].definition.ordered_primary
    return name == primary or primary not in future.groups


def _require_return_nodes(state: EngineState, future: EngineState, restore: Sequence[StateChange], now_ns: int) -> None:
    """Refuse an undo that would send a group back to a node that is down or in standby, before it is committed."""
    for change in undo.list_returns(restore):
        node = change.before.value
        if change.subject not in state.groups or change.subject not in future.groups:
            continue
        if node not in future.groups[change.subject].definition.prefer:
            continue
        blocker = eligibility.find_blocker(future, node, future.groups[change.subject], now_ns)
        if blocker and (node in state.absent_nodes(now_ns) or state.is_standby(node)):
            raise CommandRefusedError("cannot-move", group=change.subject, node=node, reason=blocker)


def _forecast_start(future: EngineState, group: Group, target: str, now_ns: int) -> PlanStep:
    if not target:
        lacks_home = home.is_bound(future, group) and not home.find_home(future, group, now_ns)
        return PlanStep("blocked", group.name, code=Blocker.NO_HOME if lacks_home else "cannot-start-yet")
    if group.definition.follows_leader:
        return PlanStep("start", group.name, code="plan-starts-on-leader")  # its checks have not run yet
    return PlanStep("start", group.name, target)


def _find_active_node(state: EngineState, name: str, now_ns: int) -> str:
    """Like `EngineState.running_node`, but also for a group that runs only in part."""
    group = state.groups[name]
    if group.phase in ACTIVE_PHASES:
        return state.node_name
    starting = {node for node, report in state.reports.of(group).items() if report.state is GroupRunState.STARTING}
    return state.running_node(name, now_ns) or min(starting & state.live_peers(now_ns), default="")


def _forecast_resources(
    state: EngineState, new: GroupDef, proposed: ProposedGroups, current: Mapping[str, str], node: str, *, whole: bool
) -> Iterator[PlanStep]:
    """Yield the steps for the resources of a new or running group, which will run on `node` ("" for nowhere).

    With `whole`, its unchanged resources restart too.
    """
    old = state.groups[new.name].definition if current.get(new.name) else None
    stops = list_stops(old, new) if old else []
    added = subtract(new.resources, old.resources if old else ())
    sources = _find_sources(state, proposed, current)
    moved = [resource for resource in added if get_kind(resource) in sources]
    is_running = bool(old or moved or current.get(proposed.predecessors.get(new.name, "")))
    if is_running and added and not node:
        raise CommandRefusedError("change-cannot-start", group=new.name)
    owner = current.get(new.name, "")
    for resource in reversed(subtract(stops, new.resources)):
        if resource.name not in {successor.name for successor in moved}:
            yield PlanStep("stop", resource.name, owner, group=new.name)
    for resource in new.resources:
        if resource in moved:
            is_from_here = get_kind(resource) in map(get_kind, stops)
            source = owner if is_from_here else sources[get_kind(resource)]
            yield PlanStep("move", resource.name, source, node, group=new.name)
        elif resource.identity in {stopped.identity for stopped in stops} or (whole and resource not in added):
            yield PlanStep("move", resource.name, owner, owner, group=new.name)
        elif old and resource in added:
            yield PlanStep("start", resource.name, node, group=new.name)


def _find_sources(state: EngineState, proposed: ProposedGroups, current: Mapping[str, str]) -> dict[str, str]:
    """Return, by `get_kind`, the node of each running resource that the change alters or takes from its group."""
    wanted = {group.name: group.resources for group in proposed.groups}
    return {
        get_kind(resource): current[group.name]
        for group in state.config.groups
        if current[group.name]
        for resource in subtract(state.groups[group.name].definition.resources, wanted.get(group.name, ()))
        if not resource.is_notifier
    }


def _assume_loaded(state: EngineState, proposed: ProposedGroups, now_ns: int) -> EngineState:
    """Return a state in which all nodes have loaded the definitions. It shares parts with `state`: do not step it."""
    groups = {definition.name: _assume_definition(state, definition) for definition in proposed.groups}
    overrides = state.overrides.copy()
    overrides.configure(proposed.groups, proposed.overrides)
    for name in filter(state.is_omitted, state.groups):
        overrides.amend(Tombstone.of(OmissionOverride, name))
    stored = {(item.kind, item.subject) for item in overrides.all()}
    if any((item.kind, item.subject) not in stored for item in proposed.overrides):
        raise CommandRefusedError("too-many-overrides", max=str(MAX_STORED_OVERRIDES))
    returns = tuple(change for change in undo.list_returns(proposed.restore) if change.subject in state.groups)
    plan = CommandPlan(Command(CommandVerb.UNDO), returns=returns)
    planner.apply_overrides(overrides, plan, state.unix_s(now_ns), state.node_name)
    return dataclasses.replace(
        state,
        config=replace(state.config, groups=proposed.groups, auto_failback=proposed.auto_failback),
        groups=groups,
        peers={name: _assume_agreement(state, peer, groups) for name, peer in state.peers.items()},
        overrides=overrides,
        constraint_index=ConstraintIndex.from_groups(proposed.groups),
    )


def _assume_definition(state: EngineState, definition: GroupDef) -> Group:
    group = state.groups.get(definition.name)
    if group is None or group.is_removed or (state.ignores(group) and not definition.excludes(state.node_name)):
        group = Group.from_definition(definition, state.lease.deadtime_ns)
        group.lifecycle.skip_probe()
        group.environment = GroupEnvironment(definition.name)
        return dataclasses.replace(group, checks=GroupChecks(), replicas=())
    checks = group.checks if _keeps_a_check(state, definition) else GroupChecks()
    return dataclasses.replace(group, definition=definition, configured=definition, checks=checks)


def _keeps_a_check(state: EngineState, definition: GroupDef) -> bool:
    group = state.groups.get(definition.name)
    checks = strip_check_locations(definition).checks
    return group is not None and any(check in group.definition.checks for check in checks)


def _assume_agreement(state: EngineState, peer: PeerView, groups: Mapping[str, Group]) -> PeerView:
    """Return a view of the peer in which it shares all definitions, and is ready for the new groups."""
    reports = {}
    for group in groups.values():
        report = peer.group_report(group.wire_id)
        if report is None or (group.name in state.groups and state.groups[group.name].definition.excludes(peer.name)):
            report = GroupReport(group.wire_id, OwnershipState.NONE, 0, state=GroupRunState.STOPPED, ready=True)
        if not _keeps_a_check(state, group.definition):
            report = replace(report, unhealthy=False, unchecked=False)
        reports[group.wire_id] = replace(report, digest=group.digest)
    # A new definition restarts the failback delay.
    return replace(peer, group_reports=reports, group_histories={wire_id: PeerGroupHistory() for wire_id in reports})
