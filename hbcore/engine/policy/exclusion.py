"""Decide where else a group may be running, and which of two copies must yield (docs/design/resources.md#starts).

An exclusive group starts only once it is known to be stopped on every other node. A node that has not probed it may be
running it as well as one that reports it as active, so both kinds are listed here, unless `off` has a proof about them.
"""

from __future__ import annotations

from hbcore.engine.groups.group import Group
from hbcore.engine.membership import off
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.membership.reports import REACHABLE_STATES, definition_differs
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import ACTIVE_STATES, STOPPED_STATES, EngineState
from hbcore.model.heartbeat import NOT_APPLIED, GroupRunState, NodeMode


def nodes_not_stopped(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the other nodes on which an exclusive group is not known to be stopped; none for other groups."""
    return [*active_nodes(state, group, now_ns), *unprobed_nodes(state, group, now_ns)] if group.exclusive else []


def active_nodes(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the other nodes whose last report shows resources of the group as active, and that are not down."""
    return [
        name
        for name, peer_report in state.reports.of(group).items()
        if peer_report.state in ACTIVE_STATES
        and not off.permits(state, state.peers[name], Purpose.TAKE_OVER, now_ns, group)
    ]


def unprobed_nodes(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the peers that could be running the group's resources because they have not checked for them.

    Nodes that are known to be down are omitted. Under forced quorum, `unfenced_nodes` are always included.
    """
    unfenced = unfenced_nodes(state, now_ns)
    return [
        name
        for name, peer in state.peers.items()
        if name in unfenced
        or (_is_unprobed(state, peer, group, now_ns) and not off.permits(state, peer, Purpose.TAKE_OVER, now_ns, group))
    ]


def _is_unprobed(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the peer's probe is pending, has failed or hangs, or the peer has not probed these resources."""
    report = peer.group_report(group.wire_id)
    if report is not None and report.state is GroupRunState.UNKNOWN and not peer.left:
        return True
    if state.is_forced_peer(peer) and not state.quorum_forced:  # it may start the group at any time, without votes
        return True
    if peer.name in state.config.witnesses or group.definition.excludes(peer.name) or peer.left:
        return False
    if report is not None and report.digest == group.digest:
        return False
    if is_idle_and_outdated(state, peer, group, now_ns):
        return False
    if report is not None and report.digest == NOT_APPLIED:
        return True
    return peer.state(now_ns) in REACHABLE_STATES or not group.is_located


def may_be_held_by_old_group(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a live peer has yet to probe the group, and still runs what a change has made obsolete.

    A node that was changed while hbcored was stopped may run the group's resources in their former group. That may be
    exclusive, so even a non-exclusive group waits.
    """
    return any(
        entry.digest == NOT_APPLIED and entry.state in ACTIVE_STATES
        for name, report in state.reports.live(group, now_ns).items()
        if report.state is GroupRunState.UNKNOWN
        for entry in state.peers[name].report.groups
    )


def is_idle_and_outdated(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if a live peer runs nothing and will start nothing, so that the group need not wait for its probe.

    The peer first gets the grace period to load this node's version. By then it also knows that it is outdated.
    """
    report = peer.report
    if report.config_version.number >= state.config.version.number:
        return False
    if min(peer.two_way_for_ns(now_ns), now_ns - group.configured_ns) < peer.grace_ns:
        return False
    is_idle = all(entry.state in STOPPED_STATES and not entry.frozen for entry in report.groups)
    return is_idle and report.mode in (NodeMode.ONLINE, NodeMode.STANDBY)


def unfenced_nodes(state: EngineState, now_ns: int) -> list[str]:
    """Under forced quorum, return the silent peers that are not confirmed off; otherwise an empty list.

    They keep exclusive groups from starting. They may have a majority of their own, so neither a watchdog nor a
    clean shutdown proves that they run nothing.
    """
    absent = state.absent_nodes(now_ns) if state.quorum_forced else []
    return [name for name in absent if not off.permits(state, state.peers[name], Purpose.FORCE_QUORUM, now_ns)]


def nodes_delaying_edit(state: EngineState, group: Group, now_ns: int) -> list[str]:
    """Return the nodes that keep the owner of an exclusive group from starting the services that an edit adds.

    They are the same as for any start (docs/design/resources.md#starts and docs/design/quorum.md#exclusive-groups).
    In a pair, the ownership accounts for a silent peer.
    """
    if not any(entry.deferral and entry.resource.is_service for entry in group.lifecycle.resources):
        return []
    live_peers = state.live_peers(now_ns)
    return [node for node in nodes_not_stopped(state, group, now_ns) if state.uses_majority or node in live_peers]


def silent_holders(state: EngineState, group: Group, now_ns: int) -> list[PeerView]:
    """Return the lost nodes that may be running an exclusive group that has no live owner. Majority mode only.

    These are the nodes that last reported it as active. If there is none, as after a boot, they are the node that
    has this node's vote and any server that is not known to have checked for the group's resources.
    """
    if not (group.exclusive or group.frozen) or group.holds_lease:
        return []
    reports = state.reports.of(group).items()
    holders = [state.peers[name] for name, report in reports if report.state in ACTIVE_STATES]
    if holders:
        return holders if all(peer.state(now_ns) is PeerState.LOST for peer in holders) else []
    lost = [peer for peer in state.peers.values() if peer.state(now_ns) is PeerState.LOST]
    suspects = {group.election.vote, *unprobed_nodes(state, group, now_ns)} if lost else set()
    return [peer for peer in lost if peer.name in suspects]


def can_report_located(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this node knows that no other node runs the exclusive group's resources.

    The node that it votes for is not considered. Heartbeats carry the result as `GroupReport.located`.
    """
    if not group.is_located:
        return False
    return set(nodes_not_stopped(state, group, now_ns)) <= {group.election.vote}


def is_outranked_by(state: EngineState, peer: PeerView, group: Group, *, wins_tie: bool) -> bool:
    """True if the peer has the better claim to a group that both nodes hold.

    A stray copy loses against any other, and an incomplete stray copy against a complete one. Otherwise the higher
    epoch decides, and then `wins_tie`.
    """
    report = peer.group_report(group.wire_id)
    if report is None:
        return False
    lifecycle = group.lifecycle
    if report.stray != lifecycle.is_stray:
        return not report.stray
    is_complete_there = report.state is GroupRunState.STARTED
    if report.stray and is_complete_there != (lifecycle.run_state is GroupRunState.STARTED):
        return is_complete_there
    if report.epoch != group.ownership.epoch:
        return report.epoch > group.ownership.epoch
    if definition_differs(peer, group):  # the nodes may disagree on which of them is preferred
        return peer.name < state.node_name
    return wins_tie
