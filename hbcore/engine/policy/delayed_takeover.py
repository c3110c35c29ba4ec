"""Delayed and manual takeover (`failover` in hbcore.yaml).

When the owner of such a group is lost, the group is reserved for it until the delay has passed or an operator starts
the takeover. The reservation is an override that names the only node allowed to run the group, so it survives restarts
and reaches nodes that join later. The code that claims groups sees it as an ordinary blocker.
"""

from __future__ import annotations

from hbcore.engine.groups.group import Group
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.config import MANUAL_TAKEOVER, SECOND
from hbcore.model.heartbeat import OwnershipState

RESERVED_OVERRIDE = "reserved"
# Wait before reserving: if only this node has lost contact with the owner, the group is still running.
RESERVE_AFTER_DEADTIMES = 2


def update_reservation(state: EngineState, group: Group, now_ns: int) -> None:
    """Hold back a delayed or manual takeover by reserving the group for its lost owner.

    This also updates `group.takeover_delayed`. The next owner clears the reservation for the whole cluster.
    """
    reserved_for = state.overrides.value(RESERVED_OVERRIDE, group.name)
    if group.is_owner or not group.definition.takeover_delay_ns:
        group.takeover_delayed = False
        if reserved_for:
            state.overrides.withdraw(RESERVED_OVERRIDE, group.name, now_s=state.unix_s(now_ns), by=state.node_name)
        return
    lost_owner = find_lost_owner(state, group, now_ns)
    end_s = reservation_end_s(state, group)
    group.takeover_delayed = (
        reserved_for != state.node_name and bool(reserved_for or lost_owner) and not 0 < end_s <= state.unix_s(now_ns)
    )
    if lost_owner and not reserved_for and _is_loss_confirmed(state, group, lost_owner, now_ns):
        state.overrides.put(RESERVED_OVERRIDE, group.name, lost_owner, now_s=state.unix_s(now_ns), by=state.node_name)
        group.log.add("takeover-delayed", "error", "failure", peer=lost_owner)


def is_reservation_unknown(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the daemon started too recently to know whether the group is reserved for a lost owner.

    A new daemon does not know the previous owner. A peer that does know needs time to create the reservation.
    """
    if not group.definition.takeover_delay_ns or state.overrides.value(RESERVED_OVERRIDE, group.name):
        return False
    started_ns = max(peer.created_ns for peer in state.peers.values())
    return now_ns - started_ns < (RESERVE_AFTER_DEADTIMES + 1) * state.lease.deadtime_ns


def reservation_end_s(state: EngineState, group: Group) -> int:
    """Return the Unix time until which the group is reserved for its lost owner.

    The result is 0 if there is no reservation, or if the takeover is manual and the reservation has no end.
    """
    reservation, delay_ns = state.overrides.get(RESERVED_OVERRIDE, group.name), group.definition.takeover_delay_ns
    return (
        reservation.at_s + delay_ns // SECOND
        if reservation is not None and reservation.value and delay_ns != MANUAL_TAKEOVER
        else 0
    )


def find_lost_owner(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the group's last owner if that node is lost, otherwise "".

    The last owner is the holder with the highest epoch. In two-node mode, a node that restarted alone has no report
    from its peer, and infers from its stored state that the peer was the owner.
    """
    reports = state.peer_reports(group)
    newest_epoch = max([group.ownership.epoch, *(report.epoch for report in reports.values())])
    for name, peer in state.peers.items():
        if name in reports:
            was_owner = reports[name].ownership is OwnershipState.HOLDS and reports[name].epoch == newest_epoch
        else:
            was_owner = not state.uses_majority and group.ownership.epoch > 0 and not group.ownership.assigned
        if was_owner and peer.state(now_ns) is PeerState.LOST:
            return name
    return ""


def _is_loss_confirmed(state: EngineState, group: Group, owner: str, now_ns: int) -> bool:
    """True if no node has run the group for `RESERVE_AFTER_DEADTIMES` deadtimes."""
    peer = state.peers[owner]
    # A vote for an exclusive group does not expire, so such a group never counts as unclaimed.
    votes_for_owner = state.uses_majority and group.election.vote == owner
    since_ns = group.election.unclaimed_since_ns if state.uses_majority and not votes_for_owner else peer.lost_at_ns()
    if votes_for_owner and not state.is_lost_to_majority(peer, now_ns):
        return False
    return since_ns > 0 and now_ns - since_ns >= RESERVE_AFTER_DEADTIMES * state.lease.deadtime_ns
