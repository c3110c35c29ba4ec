"""Decide when to fence another node, and record the result (safety.md 11).

Unless an operator requests it, a node is fenced only if an exclusive group waits for proof that it no longer runs
there, and only by a node that can run that group. The proof applies to the incarnation that was known when fencing was
requested.

In two-node mode, a peer that has not been heard since this node started is only queried for its power status. Otherwise
two nodes that boot with a broken heartbeat cable would fence each other forever. A majority does fence such a node.
"""

from __future__ import annotations

from collections.abc import Iterator

from hbcore.engine.groups.blockers import NOT_STOPPED_BLOCKERS
from hbcore.engine.groups.group import Group
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND
from hbcore.model.effects import FenceNode, LogEvent
from hbcore.model.events import FenceFinished
from hbcore.model.heartbeat import OwnershipState

FENCE_RETRY_NS = 60 * SECOND  # pause after all devices have failed
IN_FLIGHT_GRACE_NS = 2 * SECOND  # heartbeats sent before the node was fenced have arrived by then
FENCE_DELAY_NS = 10 * SECOND  # head start for the peer in a two-node fence race; longer than a device needs


def request_due_fences(state: EngineState, now_ns: int) -> Iterator[FenceNode]:
    """Yield a request for each node that must be fenced or queried now, and mark the attempt as started."""
    _revoke_confirmations(state, now_ns)
    for name in state.config.fenceable_nodes:
        peer = state.peers.get(name)
        if peer is None:
            continue
        _confirm_fenced(state, peer, now_ns)
        attempt = peer.fence_attempt
        if attempt.started_ns or not (attempt.requested or _is_fence_due(state, peer, now_ns)):
            continue
        status_only = not attempt.requested and not peer.heard_ns and not state.uses_majority
        if not attempt.requested and not status_only:
            state.log.append(LogEvent("fencing", (("node", name),), "warning", "fence", name))
        attempt.requested, attempt.started_ns, attempt.status_only = False, now_ns, status_only
        yield FenceNode(
            name, state.current_incarnation(peer, now_ns) if state.uses_majority else peer.incarnation, status_only
        )


def on_fence_result(state: EngineState, event: FenceFinished, now_ns: int) -> None:
    """Record the result of a fencing attempt. A failed attempt may be repeated after `FENCE_RETRY_NS`."""
    peer = state.peers[event.node]
    attempt = peer.fence_attempt
    attempt.started_ns, attempt.error = 0, event.error
    if event.error:
        attempt.retry_ns = now_ns + FENCE_RETRY_NS
        args = (("node", event.node), ("error", event.error))
        if not attempt.status_only:  # status queries repeat indefinitely, and the alarm already covers them
            state.log.append(LogEvent("fence-failed", args, "error", "failure", event.node))
        return
    state.log.append(LogEvent("fenced", (("node", event.node),), "warning", "fence", event.node))
    attempt.confirmed_off_ns, attempt.incarnation = now_ns, event.incarnation
    _confirm_fenced(state, peer, now_ns)


def _revoke_confirmations(state: EngineState, now_ns: int) -> None:
    """Clear the "off" override of each node that is heard again, so that its next loss needs a new proof.

    If the incarnation that was confirmed off is the one being heard, the confirmation was wrong, and an error is
    logged.
    """
    for peer in state.peers.values() if state.uses_majority else ():
        override = state.overrides.get("off", peer.name)
        if override is None or not override.value or peer.two_way_for_ns(now_ns) < IN_FLIGHT_GRACE_NS:
            continue
        if state.is_confirmed_off(peer):
            state.log.append(
                LogEvent("not-off", (("node", peer.name), ("by", override.by)), "error", "fence", peer.name)
            )
        state.overrides.put("off", peer.name, "", now_s=state.unix_s(now_ns), by=state.node_name)


def _confirm_fenced(state: EngineState, peer: PeerView, now_ns: int) -> None:
    """Accept the device's confirmation once the peer is lost, unless the peer was heard after it."""
    attempt = peer.fence_attempt
    if not attempt.confirmed_off_ns or peer.state(now_ns) is not PeerState.LOST:
        return
    silent, attempt.confirmed_off_ns = peer.heard_ns <= attempt.confirmed_off_ns, 0
    if silent and state.uses_majority:
        now_s = state.unix_s(now_ns)
        state.overrides.put(
            "off", peer.name, str(attempt.incarnation), now_s=now_s, by=state.node_name, reason="", expires_s=0
        )
    elif silent and peer.incarnation == attempt.incarnation:
        peer.fenced_incarnation = attempt.incarnation


def _is_fence_due(state: EngineState, peer: PeerView, now_ns: int) -> bool:
    groups = list(_groups_awaiting_fence(state, peer, now_ns))
    return bool(groups) and now_ns >= max(
        peer.fence_attempt.retry_ns, peer.lost_at_ns() + _fence_delay_ns(state, peer, groups, now_ns)
    )


def _groups_awaiting_fence(state: EngineState, peer: PeerView, now_ns: int) -> Iterator[Group]:
    """Yield the exclusive groups that this node could run once the peer is confirmed off."""
    if peer.state(now_ns) is not PeerState.LOST or peer.fenced or state.is_confirmed_off(peer):
        return
    lost_to_majority = state.uses_majority and state.is_lost_to_majority(peer, now_ns)
    for group in state.groups.values():
        awaits_fence = (
            lost_to_majority and _blocks_takeover(state, peer, group, now_ns)
            if state.uses_majority
            else group.decision == "F2"
        )
        if (
            awaits_fence
            and not group.light
            and not state.find_local_blocker(group, now_ns, ignore=NOT_STOPPED_BLOCKERS)
        ):
            yield group


def _blocks_takeover(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the group may still be running on this peer, and every node where it may be running can be fenced."""
    suspects = {group.ballot.vote, *state.nodes_not_stopped(group, now_ns)} & state.peers.keys()
    return (
        not group.is_owner
        and peer.name in suspects
        and all(
            node in state.config.fenceable_nodes and state.is_lost_to_majority(state.peers[node], now_ns)
            for node in suspects
        )
    )


def _fence_delay_ns(state: EngineState, peer: PeerView, groups: list[Group], now_ns: int) -> int:
    """Return how long this node waits after losing the peer before it fences the peer.

    In two-node mode the delay prevents a fence race: the node that runs fewer exclusive groups waits, or on a tie the
    one whose name sorts last. A node that runs none does not wait. In majority mode the highest-ranked eligible node
    goes first, and each further node waits until all devices could have timed out for the previous one.
    """
    if state.uses_majority:
        nodes_ahead = min(
            sum(
                not state.find_blocker(node, group, now_ns)
                for node in state.rank_nodes(group)
                if state.is_ranked_higher(group, node)
            )
            for group in groups
        )
        return nodes_ahead * sum(device.timeout_ns for device in state.config.fencing if device.node == peer.name)
    local_count = sum(not group.light and group.is_owner for group in state.groups.values())
    peer_count = sum(
        not group.light and report is not None and report.ownership is OwnershipState.HOLDS
        for group in state.groups.values()
        for report in [peer.group_report(group.wire_id)]
    )
    return FENCE_DELAY_NS if local_count and (local_count, peer.name) < (peer_count, state.node_name) else 0
