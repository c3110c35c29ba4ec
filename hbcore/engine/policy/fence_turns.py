"""Let the nodes of a pair take turns to fence, so that they do not power each other off in a partition.

See docs/design/fencing.md#turns.
"""

from __future__ import annotations

from hbcore.engine.groups.group import Group
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.membership.reports import definition_differs
from hbcore.engine.policy.fence_causes import FenceCause
from hbcore.engine.state import EngineState
from hbcore.model.heartbeat import GroupRunState, OwnershipState

TURN_LENGTH_DIVISOR = 5  # a turn in a fence race lasts for this fraction of the fence delay
TURNS_BY_COUNT = 3  # the standby's, the owner's, and the standby's again


def is_race(peer: PeerView, cause: FenceCause) -> bool:
    """True if the peer may be trying to fence this node too, so that the two must take turns.

    It is not if it is in contact, as after a failed stop, or has left. One that was never heard is only queried.
    """
    return cause is not FenceCause.STOP_FAILED and not peer.left and peer.heard_ns > 0


def is_own_turn(state: EngineState, peer: PeerView, now_ns: int) -> bool:
    """True if this node may fence its only peer now (docs/design/fencing.md#turns).

    Turn 0 begins a grace period after the last contact, and another one after each fence delay. What a node observes
    can make it miss a turn, but does not move one. The first turns alternate by the number of exclusive groups that
    each node holds. A node takes them only if the peer knows its count, so two nodes that both do have compared the
    same numbers. The later turns alternate by name.
    """
    contact_ns = (peer.two_way_ns or peer.heard_since_ns) - peer.echo_lag_ns
    turn, elapsed_ns = divmod(now_ns - contact_ns - peer.turn_grace_ns, peer.fence_delay_ns)
    # The engine may step only once per heartbeat interval.
    length_ns = max(peer.fence_delay_ns // TURN_LENGTH_DIVISOR, 3 * state.lease.keepalive_ns // 2)
    if turn < 0 or elapsed_ns > length_ns:
        return False
    is_even = turn % 2 == 0
    if turn < TURNS_BY_COUNT:
        return _is_count_shared(state, peer) and is_even == _wins_by_count(state, peer)
    return is_even == (state.node_name < peer.name)


def _counts_as_held(ownership: OwnershipState, run_state: GroupRunState) -> bool:
    """True if a group counts in a fence race. Both nodes must judge by the same fields of a heartbeat.

    A stopped group keeps its owner, but must not give that node priority over one that serves clients.
    """
    return ownership is OwnershipState.HOLDS and run_state is not GroupRunState.STOPPED


def _list_held_groups(state: EngineState) -> list[Group]:
    """Return the groups that need fencing and that this node's heartbeats report as held."""
    groups = filter(state.needs_off_proof, state.groups.values())
    return [group for group in groups if _counts_as_held(group.ownership_state, group.lifecycle.run_state)]


def _count_peer_groups(state: EngineState, peer: PeerView) -> int:
    """Return how many groups that need fencing the peer last reported as held."""
    reports = (peer.group_report(group.wire_id) for group in state.groups.values() if state.needs_off_proof(group))
    return sum(report is not None and _counts_as_held(report.ownership, report.state) for report in reports)


def track_held_groups(state: EngineState, peer: PeerView, now_ns: int) -> None:
    """Record this node's count of held groups and when it last changed, for `_is_count_shared`."""
    attempt = peer.fence_attempt
    count = len(_list_held_groups(state))
    if count != attempt.held_count or not attempt.held_since_ns:
        attempt.held_count = count
        attempt.held_since_ns = now_ns


def _is_count_shared(state: EngineState, peer: PeerView) -> bool:
    """True if the peer has echoed a heartbeat with this node's current count, and defines those groups identically."""
    if peer.report_as_of_ns < peer.fence_attempt.held_since_ns:
        return False
    if state.config.fences_all_groups and peer.report.config_digest != state.config_sync.digest:
        return False  # the peer may count only exclusive groups
    return not any(definition_differs(peer, group) for group in _list_held_groups(state))


def _wins_by_count(state: EngineState, peer: PeerView) -> bool:
    """True if this node holds more exclusive groups than the peer or, on a tie, its name sorts first.

    If only one node holds any, the other one wins, so that an ordinary failover is not delayed.
    """
    local_count = peer.fence_attempt.held_count
    peer_count = _count_peer_groups(state, peer)
    if local_count == peer_count:
        return state.node_name < peer.name
    return local_count == 0 or 0 < peer_count < local_count
