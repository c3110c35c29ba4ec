"""Plan a roll. The backend's own planner says where groups can go, so nothing here knows the rules of placement.

Each turn ends with the groups where they were before it. All turns can therefore be forecast from the present state,
and a group moves twice: away from its node, and back.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping

from msgspec.structs import replace

from hbcore.admin.name_matching import resolve_cluster_group, resolve_name
from hbcore.admin.roll import patroni, readiness
from hbcore.api.analysis.patroni import list_patroni_views
from hbcore.api.client.public import ApiClient
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.roll import RollOptions, RollPlan, RollTurn
from hbcore.api.schema.actions import Action, ActionPlan, PlannedEffect
from hbcore.api.schema.status import ClusterStatus, GroupStatus

MAX_MOVES = 2
# The warnings of a forecast after which the remaining nodes cannot run groups, or are not known to be able to.
_QUORUM_CODES = ("quorum-lost", "no-nodes-remaining", "pcmk-quorum-lost", "pcmk-quorum-unknown")


async def plan_roll(client: ApiClient, options: RollOptions) -> RollPlan:
    """Return the plan of a roll. Raises ControlError if it would be unsafe, or an option names nothing."""
    status = await client.get_full_status()
    options = _resolve_names(options, status)
    nodes = [node.name for node in status.nodes if node.name not in options.skip]
    if not nodes:
        raise ControlError("roll-no-nodes")
    obstacle = readiness.find_cluster_obstacle(status, nodes)
    if obstacle is not None and obstacle.code not in readiness.TEMPORARY_CODES:
        raise ControlError.from_message(obstacle)
    turns = [
        await plan_turn(client, status, node, options, is_provisional=obstacle is not None)
        for node in order_nodes(status, nodes, options.place)
    ]
    _require_few_moves(turns, status)
    warnings = [make_message("roll-waits-first", obstacle=obstacle.coded)] if obstacle is not None else []
    warnings += patroni.list_warnings(status, nodes, reboots=options.reboot)
    for turn in turns:
        if down := _join_names([*turn.manual, *turn.dependents], status):
            warnings.append(make_message("roll-outage-warning", groups=down, node=turn.node))
    return RollPlan(cluster=status.cluster, options=options, turns=turns, warnings=warnings)


def _resolve_names(options: RollOptions, status: ClusterStatus) -> RollOptions:
    nodes = [node.name for node in status.nodes]
    skip = [resolve_name("node", name, nodes) for name in options.skip]
    place = {
        resolve_cluster_group(name, status): resolve_name("node", node, nodes) for name, node in options.place.items()
    }
    for group in status.groups:
        if place.get(group.name, group.node) == group.node:
            place.pop(group.name, None)
        elif readiness.is_manual(group, status) or group.node in (None, *skip):
            raise ControlError("roll-cannot-place", group=group.display_name, node=place[group.name])
    return replace(options, skip=skip, place=place)


def order_nodes(status: ClusterStatus, nodes: Collection[str], place: Mapping[str, str]) -> list[str]:
    """Return the nodes by the number of their groups, so that a bad update shows on an idle node first.

    The target of a group in `place` precedes its source. Otherwise that group would have to move three times.
    Patroni's leader goes last. It is not taken back, so the turn of its successor would switch over again.

    Raises:
        ControlError: No order satisfies `place`.
    """
    services = readiness.list_services(status)
    load = Counter(node for group in services for node in (group.primaries if group.instances else group.nodes))
    edges = [(group.node, place[group.name]) for group in services if group.name in place]
    leaders = {view.leader for view in list_patroni_views(status).values()}
    remaining = sorted(nodes, key=lambda node: (node in leaders, load[node], node))
    order = []
    while remaining:
        waiting = {source for source, target in edges if target in remaining}
        node = next((node for node in remaining if node not in waiting), None)
        if node is None:
            raise ControlError("roll-place-cycle", nodes=", ".join(remaining))
        remaining.remove(node)
        order.append(node)
    return order


async def plan_turn(
    client: ApiClient, status: ClusterStatus, node: str, options: RollOptions, *, is_provisional: bool = False
) -> RollTurn:
    """Forecast the turn of one node.

    Args:
        client: A connection to any node.
        status: Its merged view.
        node: The node whose turn it would be.
        options: The options of the roll.
        is_provisional: The cluster has a temporary obstacle, because of which it may refuse a standby for now.

    Raises:
        ControlError: The turn would cost quorum or a service, or needs a consent that `options` lack.
    """
    services = readiness.list_services(status)
    manual = [group.name for group in services if group.node == node and readiness.is_manual(group, status)]
    if manual and not options.stop_manual:
        raise ControlError("roll-manual-groups", groups=_join_names(manual, status), node=node)
    down = set(manual)
    for name in manual:
        stop = await require_plan(client, Action(verb="group-stop", group=name))
        down.update(group.name for group, effect in _match_groups(stop.effects, status) if effect.kind == "stop")
    placed = []
    for group in services:
        if group.node == node and group.name in options.place:
            placed += list_moves(await require_plan(client, build_move(group, options.place[group.name])), status)
    if homebound := [move.subject for move in placed if move.subject in manual]:
        raise ControlError("roll-cannot-place", group=_join_names(homebound[:1], status), node=placed[0].to)
    loss = await require_spare(client, status, node, down)
    standby = await client.plan_action(Action(verb="standby", node=node))
    if standby.refusal is None:
        require_no_outage(standby.effects, status, node, down)
        _require_healthy_targets([*placed, *list_moves(standby, status)], status)
    elif not (is_provisional or manual):  # the refusal may concern a group that will have been stopped
        raise ControlError("roll-standby-refused", node=node, reason=standby.refusal.coded)
    else:
        standby = loss
        if not is_provisional:
            require_no_outage((effect for effect in loss.effects if effect.kind == "stop"), status, node, down)
    settled = down | {move.subject for move in placed}
    member = status.find_node(node)
    return RollTurn(
        node=node,
        stays_standby=member is not None and member.state == "standby",
        moves=[move for move in list_moves(standby, status) if move.subject not in settled],
        placed=placed,
        manual=manual,
        dependents=sorted(down.difference(manual)),
    )


async def require_plan(client: ApiClient, action: Action) -> ActionPlan:
    plan = await client.plan_action(action)
    if plan.refusal is not None:
        raise ControlError.from_message(plan.refusal)
    return plan


async def require_spare(client: ApiClient, status: ClusterStatus, node: str, down: Collection[str]) -> ActionPlan:
    """Return the forecast for the loss of a node. Raises ControlError if the others need it to run their groups."""
    loss = await require_plan(client, Action(verb="if-off", node=node))
    for warning in loss.warnings:
        if warning.code in _QUORUM_CODES:
            raise ControlError("roll-loses-quorum", node=node, reason=warning.coded)
    for group, effect in _match_groups(loss.effects, status):
        if effect.kind == "stop" and node not in group.nodes and group.name not in down:
            raise ControlError("roll-last-node", group=group.display_name, node=node)
    return loss


def require_no_outage(
    effects: Iterable[PlannedEffect], status: ClusterStatus, node: str, down: Collection[str]
) -> None:
    """Raise ControlError if a node's standby would stop a service that is not `down`. Pacemaker would not refuse."""
    for group, effect in _match_groups(effects, status):
        is_demotion = effect.message is not None and effect.message.code == "pcmk-effect-demote"
        is_spare_instance = effect.kind == "stop" and group.started_instances > 1 and not is_demotion
        if effect.kind in ("stop", "blocked") and not is_spare_instance and group.name not in down:
            raise ControlError("roll-last-node", group=group.display_name, node=node)


def _require_healthy_targets(moves: Iterable[PlannedEffect], status: ClusterStatus) -> None:
    """Refuse to move a working group to a node on which its checks fail. A standby would, as a last resort."""
    health = {group.name: group.health for group in status.groups}
    for move in moves:
        results = health[move.subject]
        if results.get(move.node or "") == "passing" and results.get(move.to or "") in ("failing", "unknown"):
            raise ControlError("roll-check-fails", group=_join_names([move.subject], status), node=move.to)


def build_move(group: GroupStatus, node: str) -> Action:
    return Action(verb="group-promote" if group.promoted_max else "group-move", group=group.name, node=node)


def list_moves(plan: ActionPlan, status: ClusterStatus) -> list[PlannedEffect]:
    """Return one move or restart for each service that has one in the plan, with the ID of its group as the subject."""
    is_loss = plan.action == "if-off"  # its waits and downtimes are those of a failure
    moves: dict[str, PlannedEffect] = {}
    for group, effect in _match_groups(plan.effects, status):
        if group.instances and effect.node not in group.primaries:
            continue
        if effect.to and (effect.kind == "move" or (is_loss and effect.kind == "blocked")):
            move = PlannedEffect(kind="move", subject=group.name, node=effect.node, to=effect.to)
            if not is_loss:
                move = replace(move, outage_ms=effect.outage_ms, is_measured=effect.is_measured)
            if effect.is_switchover:
                move = replace(move, message=effect.message)
            moves.setdefault(group.name, move)
    return list(moves.values())


def _match_groups(
    effects: Iterable[PlannedEffect], status: ClusterStatus
) -> Iterator[tuple[GroupStatus, PlannedEffect]]:
    """Yield the effects that concern a service, each with its group. Pacemaker may name some of its resources."""
    services = readiness.list_services(status)
    groups = {resource.name.partition("@")[0]: group for group in services for resource in group.resources}
    groups |= {group.name: group for group in services}
    for effect in effects:
        if effect.kind != "mode" and (group := groups.get(effect.group or effect.subject.partition(", ")[0])):
            yield group, effect


def _require_few_moves(turns: Iterable[RollTurn], status: ClusterStatus) -> None:
    """Refuse a roll in which the standby of other nodes displaces a group, as Pacemaker's does without stickiness."""
    counts: Counter[str] = Counter()
    for turn in turns:
        counts.update(move.subject for move in (*turn.placed, *turn.moves, *turn.moves) if move.to != move.node)
    for name, count in counts.most_common(1):
        if count > MAX_MOVES:
            code = "roll-needs-stickiness" if status.is_pacemaker else "roll-too-many-moves"
            raise ControlError(code, group=_join_names([name], status), count=count)


def _join_names(groups: Iterable[str], status: ClusterStatus) -> str:
    return ", ".join(status.display_names.get(name, name) for name in groups)
