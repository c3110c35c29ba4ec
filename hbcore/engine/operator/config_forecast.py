"""Forecast the stops, moves and starts that new group definitions would cause.

The forecast builds the state that the engine would have once every live node has loaded the definitions, and applies
the ordinary placement rules to it. Only the holder of a group decides whether it moves, so each node contributes
`forecast_local_moves`, and one node completes the result with `forecast_change`. The real state is never changed.

New groups are assumed to be able to run on every live node, their replicas to be current, and new health
checks to pass.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.groups.blockers import CONSTRAINT_BLOCKERS, Blocker
from hbcore.engine.groups.checks import GroupChecks
from hbcore.engine.groups.group import Group, strip_check_locations
from hbcore.engine.groups.lifecycle import ACTIVE_PHASES
from hbcore.engine.membership.peer import PeerGroupHistory, PeerView
from hbcore.engine.operator import planner, undo
from hbcore.engine.operator.overrides import OverrideSet
from hbcore.engine.operator.planner import CommandRefusedError
from hbcore.engine.policy import clearance, constraints, eligibility, reconfiguration
from hbcore.engine.policy.constraints import ConstraintIndex
from hbcore.engine.policy.placement import choose_placement
from hbcore.engine.state import EngineState
from hbcore.model.commands import Command, CommandPlan, CommandVerb, PlanStep
from hbcore.model.config import NEVER, GroupDef
from hbcore.model.events import GroupEnvironment
from hbcore.model.group_change import get_kind, list_stops, subtract
from hbcore.model.heartbeat import GroupReport, GroupRunState, OwnershipState
from hbcore.model.undo import StateChange

LONG_AGO_NS = -NEVER // 2  # makes every wait for a stable peer count as over
# See `forecast_change`.
REFUSAL_CODES = ("group-in-maintenance", "change-needs-nodes", "change-cannot-start", "undo-changed")


class ProposedGroups(Struct, frozen=True):
    """The part of a new configuration that determines placement.

    Attributes:
        renamed: The previous name of each renamed group, by its new name.
        restore: If the change is an undo, the overrides and locations that it restores.
    """

    groups: tuple[GroupDef, ...]
    auto_failback: bool
    renamed: dict[str, str] = {}
    restore: tuple[StateChange, ...] = ()

    def fits(self, state: EngineState) -> bool:
        """True if the definitions refer only to each other and to the current nodes, as the forecasts require."""
        names, nodes = {group.name for group in self.groups}, set(state.config.nodes)
        return all(g.prefer and nodes.issuperset(g.prefer) and names.issuperset(g.related_groups) for g in self.groups)


def forecast_local_moves(state: EngineState, proposed: ProposedGroups, now_ns: int) -> list[PlanStep]:
    """Return the moves of the groups that run on this node, except those that depend on where other groups end up.

    A group that `all_fail: stop` would stop has a "stop" step, without a destination.
    """
    future = _assume_loaded(state, proposed, now_ns)
    steps = []
    for name, group in future.groups.items():
        if future.running_node(name, now_ns) != state.node_name or group.definition.together:
            continue
        placement = choose_placement(future, group, now_ns)
        if placement.node and placement.node != state.node_name and placement.code not in CONSTRAINT_BLOCKERS:
            code = "plan-moves-to-preferred" if placement.code == "failback" else ""
            outage_ns = planner.estimate_outage_ns(group)
            steps.append(PlanStep("move", name, state.node_name, placement.node, outage_ns, code))
        elif placement.node is None and placement.code != Blocker.STOPPED and not group.frozen:
            steps.append(PlanStep("stop", name, state.node_name))
    return steps


def forecast_change(
    state: EngineState, proposed: ProposedGroups, moves: Mapping[str, str], now_ns: int
) -> list[PlanStep]:
    """Return the stops, restarts and starts of groups and resources, and the moves due to constraints.

    `moves` has the destination of each group in the results of `forecast_local_moves`. Those are not repeated.
    A restart is a move within one node.

    Raises:
        CommandRefusedError: The change affects a group in maintenance, or would stop what could not start again.
            Or it is an undo, and what it restores has changed since.
    """
    planner.require_unchanged(state, proposed.restore, now_ns)
    if name := reconfiguration.find_frozen_change(state, proposed.groups, state.config.voters, now_ns):
        raise CommandRefusedError("group-in-maintenance", group=name)
    future = _assume_loaded(state, proposed, now_ns)

    def can_run(name: str, node: str) -> bool:
        return not eligibility.find_blocker(future, node, future.groups[name], now_ns, CONSTRAINT_BLOCKERS)

    current = {group.name: _find_active_node(state, group.name, now_ns) for group in state.config.groups}
    new_groups = {
        name: group for name, group in future.groups.items() if name not in current and future.is_enabled(name)
    }
    locations = {name: moves.get(name, current.get(name, "")) for name in future.groups}
    for name, group in new_groups.items():
        node = planner.choose_target(future, group, "", now_ns, CONSTRAINT_BLOCKERS)
        has_prerequisites = all(
            locations[other] or other in new_groups for other in (*group.definition.after, *group.definition.together)
        )
        locations[name] = node if has_prerequisites and can_run(name, node) else ""
    frozen = {name for name in current if state.maintenance_of(name) is not None}
    predicted = constraints.predict_locations(future.ranked_definitions, locations, {*moves, *frozen}, (), can_run)
    steps = [PlanStep("stop", name, node) for name, node in current.items() if node and name not in future.groups]
    for name, node in predicted.items():
        if name in new_groups and node and new_groups[name].definition.follows_leader:
            steps.append(PlanStep("start", name, code="plan-starts-on-leader"))  # its checks have not run yet
        elif name in new_groups:
            steps.append(PlanStep("start", name, node) if node else PlanStep("blocked", name, code="cannot-start-yet"))
        elif current.get(name) and locations[name] not in ("", node) and name not in frozen:
            outage_ns = planner.estimate_outage_ns(future.groups[name])
            steps.append(PlanStep("move", name, current[name], node, outage_ns, "plan-moves-by-constraint"))
        if name in new_groups or current.get(name):
            steps += _forecast_resources(state, future.groups[name].definition, proposed, current, node, now_ns)
    return steps


def _find_active_node(state: EngineState, name: str, now_ns: int) -> str:
    """Like `EngineState.running_node`, but also for a group that runs only in part."""
    group = state.groups[name]
    if group.phase in ACTIVE_PHASES:
        return state.node_name
    starting = {node for node, report in state.peer_reports(group).items() if report.state is GroupRunState.STARTING}
    return state.running_node(name, now_ns) or min(starting & state.live_peers(now_ns), default="")


def _forecast_resources(
    state: EngineState, new: GroupDef, proposed: ProposedGroups, current: Mapping[str, str], node: str, now_ns: int
) -> Iterator[PlanStep]:
    """Yield the steps for the resources of a new or running group, which will run on `node` ("" for nowhere)."""
    old = state.groups[new.name].definition if new.name in current else None
    stops = list_stops(old, new) if old else []
    added = subtract(new.resources, old.resources if old else ())
    sources = _find_sources(state, proposed, current)
    moved = [resource for resource in added if get_kind(resource) in sources]
    is_running = bool(old or moved or current.get(proposed.renamed.get(new.name, "")))
    nodes = ", ".join(_list_unaccounted_servers(state, now_ns))
    if nodes and _needs_all_servers(state, new, proposed):
        if is_running:
            raise CommandRefusedError("change-needs-nodes", group=new.name, nodes=nodes)
        yield PlanStep("blocked", new.name, code="change-awaits-nodes", args=(("nodes", nodes),))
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
        elif resource.identity in {stopped.identity for stopped in stops}:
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


def _needs_all_servers(state: EngineState, new: GroupDef, proposed: ProposedGroups) -> bool:
    """True if the change could not be completed while a server is unaccounted for."""
    group = state.groups.get(new.name)
    added = list(new.resources)
    if group is not None and (group.exclusive or not new.exclusive):
        added = subtract(added, group.definition.resources)
    earlier_keys = {*state.exclusive_keys, *state.former_exclusive_keys}
    return clearance.needs_all_servers(new, added, earlier_keys, clearance.list_exclusive_keys(proposed.groups))


def _list_unaccounted_servers(state: EngineState, now_ns: int) -> list[str]:
    """Return the servers that could neither probe a new resource nor are known to run nothing."""
    absent = (state.peers[node] for node in state.absent_nodes(now_ns) if node not in state.config.witnesses)
    unaccounted = {peer.name for peer in absent if not clearance.runs_nothing(state, peer, now_ns)}
    return sorted(unaccounted.union(state.unfenced_nodes(now_ns)))


def _assume_loaded(state: EngineState, proposed: ProposedGroups, now_ns: int) -> EngineState:
    """Return a state in which all nodes have loaded the definitions. It shares parts with `state`: do not step it."""
    groups = {definition.name: _assume_definition(state, definition, now_ns) for definition in proposed.groups}
    overrides = OverrideSet(state.overrides.all())
    for name in groups.keys() - state.groups.keys():
        command = Command(
            CommandVerb.INHERIT, group=name, other=proposed.renamed.get(name, ""), restore=proposed.restore
        )
        plan = planner.plan_command(state, command, now_ns)
        planner.apply_overrides(overrides, plan, state.unix_s(now_ns), state.node_name)
    returns = tuple(change for change in undo.list_returns(proposed.restore) if change.subject in state.groups)
    plan = CommandPlan(Command(CommandVerb.UNDO), returns=returns)
    planner.apply_overrides(overrides, plan, state.unix_s(now_ns), state.node_name)
    return dataclasses.replace(
        state,
        config=replace(state.config, groups=proposed.groups, auto_failback=proposed.auto_failback),
        groups=groups,
        peers={name: _assume_agreement(peer, groups) for name, peer in state.peers.items()},
        overrides=overrides,
        constraint_index=ConstraintIndex.from_groups(proposed.groups),
    )


def _assume_definition(state: EngineState, definition: GroupDef, now_ns: int) -> Group:
    group = state.groups.get(definition.name)
    if group is None or group.is_removed:
        group = Group.from_definition(definition, state.lease.deadtime_ns)
        group.lifecycle.skip_probe()
        group.environment = GroupEnvironment(definition.name)
        return dataclasses.replace(group, checks=GroupChecks(), replicas=())
    has_same_checks = strip_check_locations(definition).checks == group.definition.checks
    checks = group.checks if has_same_checks else GroupChecks()
    return dataclasses.replace(group, definition=definition, configured=definition, checks=checks)


def _assume_agreement(peer: PeerView, groups: Mapping[str, Group]) -> PeerView:
    """Return a view of the peer in which it has long shared all definitions, and is ready for the new groups."""
    reports = {
        group.wire_id: replace(
            peer.group_report(group.wire_id)
            or GroupReport(group.wire_id, OwnershipState.NONE, 0, state=GroupRunState.STOPPED, ready=True),
            digest=group.digest,
        )
        for group in groups.values()
    }
    histories = {
        wire_id: PeerGroupHistory(eligible_since_ns=LONG_AGO_NS, health_since_ns=LONG_AGO_NS) for wire_id in reports
    }
    return replace(peer, group_reports=reports, group_histories=histories, two_way_since_ns=LONG_AGO_NS)
