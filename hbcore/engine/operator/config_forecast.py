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
from hbcore.engine.groups.group import Group
from hbcore.engine.membership.peer import PeerGroupHistory, PeerView
from hbcore.engine.operator import planner
from hbcore.engine.operator.overrides import OverrideSet
from hbcore.engine.policy import constraints, reconfiguration
from hbcore.engine.policy.constraints import ConstraintIndex
from hbcore.engine.policy.placement import choose_placement
from hbcore.engine.state import EngineState
from hbcore.model.commands import Command, CommandVerb, PlanStep
from hbcore.model.config import NEVER, GroupDef
from hbcore.model.events import GroupEnvironment
from hbcore.model.heartbeat import GroupReport, GroupRunState, OwnershipState

LONG_AGO_NS = -NEVER // 2  # makes every wait for a stable peer count as over


class ProposedGroups(Struct, frozen=True):
    """The part of a new configuration that determines placement.

    Attributes:
        renamed: The previous name of each renamed group, by its new name.
    """

    groups: tuple[GroupDef, ...]
    auto_failback: bool
    renamed: dict[str, str] = {}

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
    """Return the stops of removed groups, the moves due to constraints, and the starts of new groups and resources.

    `moves` has the destination of each group in the results of `forecast_local_moves`. Those are not repeated.
    """
    future = _assume_loaded(state, proposed, now_ns)

    def can_run(name: str, node: str) -> bool:
        return not future.find_blocker(node, future.groups[name], now_ns, CONSTRAINT_BLOCKERS)

    current = {name: state.running_node(name, now_ns) for name in state.groups}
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
        elif current.get(name) and locations[name] and name not in frozen:
            if node != locations[name]:
                outage_ns = planner.estimate_outage_ns(future.groups[name])
                steps.append(PlanStep("move", name, current[name], node, outage_ns, "plan-moves-by-constraint"))
            steps += _start_added_resources(state.groups[name].definition, future.groups[name].definition, node)
    return steps


def _start_added_resources(before: GroupDef, after: GroupDef, node: str) -> Iterator[PlanStep]:
    for resource in reconfiguration.find_added_resources(before, after):
        yield PlanStep("start", resource.name, node)


def _assume_loaded(state: EngineState, proposed: ProposedGroups, now_ns: int) -> EngineState:
    """Return a state in which all nodes have loaded the definitions. It shares parts with `state`: do not step it."""
    groups = {definition.name: _assume_definition(state, definition, now_ns) for definition in proposed.groups}
    overrides = OverrideSet(state.overrides.all())
    for name in groups.keys() - state.groups.keys():
        command = Command(CommandVerb.INHERIT, group=name, other=proposed.renamed.get(name, ""))
        plan = planner.plan_command(state, command, now_ns)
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
    if group is None:
        group = Group.from_definition(definition, state.lease.deadtime_ns)
        group.lifecycle.skip_probe()
        group.environment = GroupEnvironment(definition.name)
        return dataclasses.replace(group, last_shared=definition, checks=GroupChecks(), replicas=())
    # A running group that would lose a resource keeps its definition until it next starts (docs/decisions/0010).
    deferred = not group.is_current or reconfiguration.find_added_resources(definition, group.definition)
    if deferred and state.running_node(group.name, now_ns):
        definition = group.adapt_definition(group.definition, definition)
    checks = group.checks if definition.checks == group.definition.checks else GroupChecks()
    return dataclasses.replace(
        group, definition=definition, configured=definition, last_shared=definition, checks=checks
    )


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
