"""Measure how long a peer has been unreachable, for the decisions that wait for the grace period.

A peer's silence is meaningful only while this node could have heard it. The time therefore counts from the latest
of these: the last two-way contact, the return of this node's connectivity (two nodes) or of quorum, and the end of a
local stall. After a switch has rebooted, every node gets a full grace period to reappear.
See docs/design/fencing.md#grace-period.
"""

from __future__ import annotations

from hbcore.engine.groups.group import Group
from hbcore.engine.membership import quorum
from hbcore.engine.membership.connectivity import ConnectivityCheck
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND

# A few lost pings must not restart the grace period, or a lossy network would postpone a takeover indefinitely.
PING_LOSS_TOLERANCE_NS = SECOND


def update_timers(state: EngineState, now_ns: int) -> None:
    """Start or reset the timers that `unreachable_for_ns` reads. Call this in every step."""
    in_contact = quorum.contact_peers(state, now_ns)
    quorate = quorum.is_quorate(state, in_contact)
    membership = state.membership
    membership.observing_since_ns = (membership.observing_since_ns or now_ns) if quorate else 0
    for check in () if state.uses_majority else state.connectivity.values():
        connected = _is_connected(state, check, now_ns, has_contact=bool(in_contact))
        check.connected_since_ns = (check.connected_since_ns or now_ns) if connected else 0
    for peer in state.peers.values():
        if peer.left or peer.is_in_contact(now_ns) or not _majority_lacks_contact(state, peer, in_contact, now_ns):
            peer.unreachable_since_ns = 0
        elif not peer.unreachable_since_ns:
            peer.unreachable_since_ns = now_ns - state.lease.deadtime_ns  # the time that it took to notice
            if not state.uses_majority and peer.name in state.config.fenceable_nodes:
                peer.unreachable_since_ns -= peer.echo_lag_ns  # or this node could miss the first turn to fence


def _is_connected(state: EngineState, check: ConnectivityCheck, now_ns: int, *, has_contact: bool) -> bool:
    """True if this node's network works, as shown by a recent reply from the ping target.

    While the target answers no node, contact with a peer (`has_contact`) or a neighbor's probe reply counts instead.
    """
    limit_ns = state.lease.lease_ns + PING_LOSS_TOLERANCE_NS
    answers_ns = [check.last_success_ns]
    if check.suspended:
        if has_contact:
            return True
        groups = (group for group in state.groups.values() if group.environment.ping_target == check.name)
        answers_ns += [group.address_probe.neighbour_seen_ns for group in groups]
    return 0 < max(answers_ns) >= now_ns - limit_ns


def _majority_lacks_contact(state: EngineState, peer: PeerView, in_contact: list[PeerView], now_ns: int) -> bool:
    """True if a majority of the nodes, counting this one, lacks two-way contact with the peer.

    Always True in two-node mode.
    """
    if not state.uses_majority:
        return True
    deadtime_ns, index = state.lease.deadtime_ns, state.encode_vote(peer.name) - 1
    is_heard = peer.state(now_ns) is PeerState.ONE_WAY and peer.silent_ns(now_ns) < deadtime_ns
    lacking = sum(
        other.echo_age_ns(index) >= deadtime_ns
        or other.report.deaf_node == index + 1
        or (is_heard and peer.echo_age_ns(state.encode_vote(other.name) - 1) >= deadtime_ns)
        for other in in_contact
        if other.last_header is not None
    )
    return 1 + lacking >= state.majority


def encode_deaf_node(state: EngineState, now_ns: int) -> int:
    """Return this node's `NodeReport.deaf_node`.

    A voter that has booted since that node stopped receiving cannot complete a handshake with it, and so learns nothing
    from its heartbeats. From this node's echoes alone, it would conclude that the rest of the majority has contact.
    """
    peers = state.peers.values() if state.uses_majority else ()
    deaf = (peer for peer in peers if peer.is_persistently_one_way(now_ns) and not peer.is_in_contact(now_ns))
    return next((state.encode_vote(peer.name) for peer in deaf), 0)


def unreachable_for_ns(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> int:
    """Return how long the peer has been unreachable while this node was connected to the group's network; or 0."""
    if not state.uses_majority and group.environment.device in group.environment.no_carrier:
        return 0
    starts = [peer.unreachable_since_ns, state.membership.observing_since_ns]
    # Quorum proves connectivity. Requiring ping replies as well would prevent a takeover whenever the gateway fails
    # together with the owner, since a witness cannot confirm that it answers nobody.
    if not state.uses_majority and (check := state.connectivity.get(group.environment.ping_target)):
        starts.append(check.connected_since_ns)
    return now_ns - max(starts) if all(starts) else 0


def has_grace_expired(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the peer has been unreachable for the grace period. This alone never permits a start."""
    return peer.unreachable_since_ns > 0 and unreachable_for_ns(state, peer, group, now_ns) >= peer.grace_ns
