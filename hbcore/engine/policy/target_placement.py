"""The target placement: the node on which each group belongs (docs/design/placement.md#targets).

It is a pure function of the engine's state, and takes constraints, pins, standby, health checks, failures and the
failback policy into account. The engine moves groups toward it (`hbcore.engine.policy.placement`), and every preview
and forecast reports it. It grants no ownership, and does not say when a move happens.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from msgspec import Struct

from hbcore.engine.groups.blockers import (
    CONSTRAINT_BLOCKERS,
    FAILURE_BLOCKERS,
    STANDBY_BLOCKERS,
    START_ONLY_BLOCKERS,
    Blocker,
)
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy import eligibility, health, home, influence, replication
from hbcore.engine.policy.constraints import NodeOptions, PlacementCache, assign_nodes
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import ACTIVE_STATES, EngineState
from hbcore.model.heartbeat import CheckHealth, GroupRunState, NodeMode, OwnershipState
from hbcore.model.override import StopOverride, Tombstone

START_NOTICE_S = 2  # allowed for a peer to report that it is ready for a group that an operator has started
# These keep a group from starting on a node, but do not make it leave that node.
ARRIVAL_BLOCKERS = START_ONLY_BLOCKERS | {
    Blocker.CHECK_PENDING,
    Blocker.PEER_CHECK_UNKNOWN,
    Blocker.PEER_ISOLATED,
    Blocker.PEER_NO_QUORUM,
    Blocker.PEER_NOT_READY,
    Blocker.PEER_ONE_WAY,
    Blocker.PEER_REPLICA_NOT_IN_SYNC,
}


class Assumptions(Struct, frozen=True):
    """Changes that a forecast assumes, and that the nodes have not reported yet.

    Attributes:
        lost: Nodes that have failed or shut down.
        online: Nodes whose standby has ended.
        started: Groups that an operator has started.
        cleared: Groups whose failures have been cleared.
        evicted: For a group that has to move, the node that it must leave.
    """

    lost: frozenset[str] = frozenset()
    online: frozenset[str] = frozenset()
    started: frozenset[str] = frozenset()
    cleared: frozenset[str] = frozenset()
    evicted: dict[str, str] = {}


NO_ASSUMPTIONS = Assumptions()


def place_groups(
    state: EngineState, now_ns: int, assumed: Assumptions = NO_ASSUMPTIONS, subject: str = ""
) -> dict[str, str]:
    """Return the node on which each group belongs, by name; "" if it will not run.

    If `subject` names a group, the result omits the groups that cannot affect that one.
    """
    scope = state.constraint_index.find_scope(subject) if subject else state.groups
    groups = [group for name, group in state.groups.items() if name in scope]
    options = {group.name: _list_options(state, group, now_ns, assumed) for group in groups}
    return assign_nodes([group.configured for group in groups], options)


def find_target(state: EngineState, group: Group, now_ns: int, *, leaving: str = "") -> str:
    """Return the group's entry in `place_groups`, without placing the groups that cannot affect it.

    `leaving` is a node on which the group must not stay.
    """
    cache = state.placement_cache or PlacementCache()
    own = _list_options(state, group, now_ns, Assumptions(evicted={group.name: leaving}))
    if cache.options.get(group.name) == own and group.name in cache.targets:
        return cache.targets[group.name]
    scope = state.constraint_index.find_scope(group.name)
    groups = [other for name, other in state.groups.items() if name in scope] if len(scope) > 1 else [group]
    if cache.options.get(group.name, own) != own:
        cache.targets.clear()
    cache.options[group.name] = own
    for other in groups:
        if other.name not in cache.options:
            cache.options[other.name] = _list_options(state, other, now_ns, NO_ASSUMPTIONS)
    cache.targets |= assign_nodes([other.configured for other in groups], cache.options)
    return cache.targets[group.name]


@contextmanager
def cache_placement(state: EngineState) -> Iterator[None]:
    """Let `find_target` reuse what it has found out about other groups, during one pass over all groups."""
    state.placement_cache = PlacementCache()
    try:
        yield
    finally:
        state.placement_cache = None


def locate_group(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the node that holds the group according to local knowledge, or "" if there is none.

    The holder has not necessarily started the group. Under majority voting, a lost node does not count as the holder of
    a non-exclusive group, because its lease has expired by then.
    """
    if group.frozen:
        return state.running_node(group.name, now_ns)
    if group.is_owner or (group.holds_lease and (group.exclusive or not state.uses_majority)):
        return state.node_name
    holders = [
        peer
        for peer in state.peers.values()
        if (report := peer.group_report(group.wire_id)) is not None
        and report.ownership is OwnershipState.HOLDS
        and not peer.left
        and not (state.uses_majority and not group.exclusive and peer.state(now_ns) is PeerState.LOST)
    ]
    return max(holders, key=lambda peer: peer.heard_ns).name if holders else ""  # the latest report wins


def find_active_node(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the holder of the group if any of its resources may be active there; otherwise ""."""
    holder = locate_group(state, group, now_ns)
    if not holder or group.frozen:
        return holder
    if holder == state.node_name:
        return "" if group.phase is GroupPhase.IDLE else holder
    return holder if state.reports.of(group)[holder].state in ACTIVE_STATES else ""


def list_wanted_nodes(
    state: EngineState, group: Group, holder: str, assumed: Assumptions = NO_ASSUMPTIONS
) -> list[str]:
    """Return the nodes that take precedence over `holder` ("" for none), best first, whether or not they can run it.

    That is the target of a pending move or, with automatic failback, each higher-ranked node. A group with an
    anti-colocation fails back only to the first, because a lesser gain does not justify moving another group.
    """
    if group.definition.follows_leader:  # neither a failback nor a pin overrules the service's election
        return []
    ranking = state.rank_nodes(group)
    ahead = ranking[: ranking.index(holder)] if holder in ranking else ranking
    if state.is_move_pending(group):
        return ranking[:1]
    is_damped = state.is_failback_damped(group, holder) and group.name not in assumed.cleared
    if is_damped or not state.config.has_auto_failback(group.definition):
        return []
    return ranking[:1] if state.constraint_index.has_rivals(group.name) else ahead


def is_start_unacknowledged(state: EngineState, group: Group, node: str, now_ns: int) -> bool:
    """True if an operator has just started the group, and the peer `node` has not heard of that yet."""
    if node == state.node_name or state.peers[node].report.overrides_digest == state.overrides.digest():
        return False
    return is_just_started(state, group, now_ns)


def is_just_started(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if an operator has lifted the group's stop within the last START_NOTICE_S."""
    override = state.overrides.get_entry(StopOverride, group.name)
    return isinstance(override, Tombstone) and abs(state.unix_s(now_ns) - override.at_s) <= START_NOTICE_S


def find_candidate_blocker(
    state: EngineState, group: Group, node: str, now_ns: int, assumed: Assumptions = NO_ASSUMPTIONS
) -> str:
    """Return the code of the reason why `node` cannot become the group's target, apart from constraints; or ""."""
    if node in assumed.lost:
        return Blocker.PEER_LOST
    return eligibility.find_blocker(state, node, group, now_ns, _list_lifted(state, group, node, now_ns, assumed))


def stable_for_ns(state: EngineState, group: Group, node: str, now_ns: int) -> int:
    """Return how long the healthy peer `node` has been healthy, eligible and in two-way contact."""
    peer = state.peers[node]
    eligible_ns = peer.group_history(group.wire_id).eligible_since_ns or now_ns
    return min(now_ns - max(eligible_ns, health.changed_at_ns(state, group, node)), peer.two_way_for_ns(now_ns))


def _list_lifted(state: EngineState, group: Group, node: str, now_ns: int, assumed: Assumptions) -> set[str]:
    """Return the blockers that do not count against `node`."""
    lifted: set[str] = set(CONSTRAINT_BLOCKERS)
    if assumed.lost:
        lifted.add(Blocker.STARTED_ALONE)
    if node in assumed.online:
        lifted |= STANDBY_BLOCKERS
    if group.name in assumed.cleared:
        lifted |= FAILURE_BLOCKERS
    if group.name in assumed.started:
        lifted.add(Blocker.TAKEOVER_SCHEDULED)
    if group.name in assumed.started or is_start_unacknowledged(state, group, node, now_ns):
        # No peer is ready for a stopped group, so that says nothing about the peer.
        is_online = node in state.peers and state.peers[node].report.mode is NodeMode.ONLINE
        if is_online and not replication.is_blocked_on(state, group, node, now_ns):
            lifted.add(Blocker.PEER_NOT_READY)
    return lifted


def _list_options(state: EngineState, group: Group, now_ns: int, assumed: Assumptions) -> NodeOptions:
    """Return the nodes that suit the group. Its own health and failures count first, then those of its dependents."""
    if override := state.maintenance_of(group.name):
        return NodeOptions("" if override.owner in assumed.lost else override.owner)
    if not state.is_enabled(group.name):
        return NodeOptions()
    holder = _find_remaining_holder(state, group, now_ns, assumed)
    location = holder if holder == find_active_node(state, group, now_ns) else ""
    if location and (health.must_stop(state, group, location) or home.is_elsewhere(state, group, location)):
        holder = location = ""
    others = [
        node
        for node in state.rank_nodes(group)
        if node not in (holder, assumed.evicted.get(group.name))
        and not find_candidate_blocker(state, group, node, now_ns, assumed)
    ]
    may_stay = bool(holder) and _may_stay(state, group, holder, now_ns, assumed, is_active=bool(location))
    if group.definition.runs_with:  # its primary decides, whatever this group's health
        return NodeOptions(location, (holder, *others) if may_stay else tuple(others))

    if may_stay and _is_less_healthy(state, group, holder, others, is_active=bool(location)):
        may_stay = False
    others = _filter_by_drawbacks(state, group, others, assumed, may_stay=may_stay)

    if others and (losses := influence.estimate_losses(state, group, location, assumed.cleared)):
        loss_elsewhere = min(losses[node] for node in others)
        loss_on_holder = losses.get(holder, loss_elsewhere)
        others = [node for node in others if losses[node] == loss_elsewhere]
        if loss_elsewhere < loss_on_holder:
            may_stay = False
        if may_stay and not _dependents_allow_move(state, group, loss_on_holder, loss_elsewhere):
            others = []

    if not may_stay:
        wanted = [node for node in list_wanted_nodes(state, group, "", assumed) if node in others]
        return NodeOptions(location, tuple(others), tuple(wanted))
    wanted = [
        node
        for node in list_wanted_nodes(state, group, holder, assumed)
        if node == holder or (node in others and _has_failback_delay_passed(state, group, holder, node, now_ns))
    ]
    if any(map(state.maintenance_of, group.definition.prefers_apart)):  # its recorded owner may be out of date
        others = [node for node in others if node in wanted]
    return NodeOptions(location, (holder, *others), tuple(wanted))


def _find_remaining_holder(state: EngineState, group: Group, now_ns: int, assumed: Assumptions) -> str:
    """Return the group's holder, unless that node is gone or is already giving the group up; otherwise ""."""
    holder = locate_group(state, group, now_ns)
    if not holder or holder in assumed.lost:
        return ""
    # A node of a pair keeps a group that it stops for an operator. Heartbeats lack the reason, so that is presumed.
    is_kept = not state.uses_majority and group.name in assumed.started and is_just_started(state, group, now_ns)
    if holder == state.node_name:
        return "" if group.phase is GroupPhase.STOPPING and not is_kept else holder
    peer = state.peers[holder]
    report = peer.group_report(group.wire_id)
    is_stopping = report is not None and report.state is GroupRunState.STOPPING and not is_kept
    is_gone = peer.state(now_ns) is PeerState.LOST or peer.report.mode is NodeMode.LEAVING
    return "" if is_stopping or is_gone else holder


def _may_stay(
    state: EngineState, group: Group, holder: str, now_ns: int, assumed: Assumptions, *, is_active: bool
) -> bool:
    if holder == assumed.evicted.get(group.name):
        return False
    lifted = _list_lifted(state, group, holder, now_ns, assumed)
    return not eligibility.find_blocker(
        state, holder, group, now_ns, lifted | ARRIVAL_BLOCKERS if is_active else lifted
    )


def _is_less_healthy(state: EngineState, group: Group, holder: str, others: list[str], *, is_active: bool) -> bool:
    """True if the holder leaves the group to one of `others`. A missing result never moves an active group."""
    own = health.node_health(state, group, holder)
    is_unhealthy = own is CheckHealth.FAILING if is_active else own is not CheckHealth.PASSING
    return is_unhealthy and any(health.is_healthy(state, group, node) for node in others)


def _dependents_allow_move(
    state: EngineState, group: Group, before: influence.DependentLoss, after: influence.DependentLoss
) -> bool:
    """True if every dependent could run after the move, or if an operator has requested it and it is no worse."""
    if after.total == 0:
        return True
    return state.is_move_pending(group) and after <= before


def _filter_by_drawbacks(
    state: EngineState, group: Group, nodes: list[str], assumed: Assumptions, *, may_stay: bool
) -> list[str]:
    """Return the nodes without a drawback or, for a group that cannot stay where it is, the best that there are."""
    drawbacks = {node: _list_drawbacks(state, group, node, assumed) for node in nodes}
    if may_stay:
        return [node for node in nodes if not any(drawbacks[node])]
    return [node for node in nodes if drawbacks[node] == min(drawbacks.values())]


def _list_drawbacks(state: EngineState, group: Group, node: str, assumed: Assumptions) -> tuple[bool, bool]:
    """Return whether the node is unhealthy, and whether an earlier failure counts against it.

    If failures did not count, two nodes whose starts fail slowly would take turns while a third stayed idle. They
    do not count against the target of an operator's move.
    """
    is_requested = state.is_move_pending(group) and state.pinned_node(group.name) == node
    has_failed = (
        state.reports.has_failed_earlier(node, group) and not is_requested and group.name not in assumed.cleared
    )
    return not health.is_healthy(state, group, node), has_failed


def _has_failback_delay_passed(state: EngineState, group: Group, holder: str, node: str, now_ns: int) -> bool:
    """True unless a configured delay holds the group back. Only the holder knows when that ends."""
    delay_ns = group.definition.failback_delay_ns
    if not delay_ns or state.is_move_pending(group):
        return True
    return holder == state.node_name and stable_for_ns(state, group, node, now_ns) >= delay_ns
