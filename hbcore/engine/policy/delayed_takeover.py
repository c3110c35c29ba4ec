"""Find a group's lost owner, and wait longer for it if the group has `failover: after DURATION`.

Nothing is stored. The wait counts from the loss of the owner, and begins again on a node that restarts.
"""

from __future__ import annotations

from hbcore.engine.groups.group import Group
from hbcore.engine.membership import off
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.heartbeat import NodeMode, OwnershipState


def is_waiting(state: EngineState, group: Group, now_ns: int) -> bool:
    """True while this node must leave the group to its lost owner. The pin that `group move` sets ends that."""
    if now_ns >= find_wait_end_ns(state, group, now_ns):
        return False
    return not (state.is_move_pending(group) and state.pinned_node(group.name) == state.node_name)


def find_wait_end_ns(state: EngineState, group: Group, now_ns: int) -> int:
    """Return the time at which the wait for the group's lost owner ends; 0 if there is no such wait."""
    if group.definition.takeover_delay_ns <= 0 or group.is_owner:
        return 0
    delay_ns = state.lease.deadtime_ns + group.definition.takeover_delay_ns
    if owner := find_lost_owner(state, group, now_ns):
        if owner in state.reports.blocked_nodes(group):  # it was fenced for a failed stop, so its return would not help
            return 0
        return (state.peers[owner].heard_ns or state.pulse_started_ns) + delay_ns
    if _may_have_unheard_owner(state, group):
        return state.pulse_started_ns + delay_ns
    return 0


def _may_have_unheard_owner(state: EngineState, group: Group) -> bool:
    """True if the group has been down since this node started, and its last owner may be a server that is too."""
    if not state.uses_majority or group.last_active_ns or state.reports.next_epoch(group) == 1:
        return False
    servers = (peer for peer in state.server_peers if not group.definition.excludes(peer.name))
    return any(not peer.heard_ns and not off.is_departure_relayed(state, peer) for peer in servers)


def find_lost_owner(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the group's last owner if that node is lost, otherwise "".

    The last owner is the holder with the highest epoch. In two-node mode, a node that restarted alone has no report
    from its peer, and infers from its stored state that the peer was the owner.
    """
    reports = state.reports.of(group)
    newest_epoch = max([group.ownership.epoch, *(report.epoch for report in reports.values())])
    for name, peer in state.peers.items():
        is_abandoned = peer.report.mode is NodeMode.UNMANAGED and not state.uses_majority and not group.is_owner
        if name in reports:
            was_owner = reports[name].epoch == newest_epoch and (
                reports[name].ownership is OwnershipState.HOLDS
                or (reports[name].ownership is OwnershipState.RELEASED and is_abandoned)
            )
        else:
            was_owner = _is_assigned_to_peer(state, group)
        if was_owner and peer.state(now_ns) is PeerState.LOST and not off.is_departure_relayed(state, peer):
            return name
    return ""


def _is_assigned_to_peer(state: EngineState, group: Group) -> bool:
    """True in two-node mode if this node's own record says that the group has had an owner, and is not its own."""
    return not state.uses_majority and group.ownership.epoch > 0 and not group.ownership.assigned
