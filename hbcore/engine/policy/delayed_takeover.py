"""Delayed and manual takeover (`failover` in hbcore.yaml).

Such a group is reserved for its owner. The reservation is an override that names the only node allowed to start the
group, so it survives restarts and reaches nodes that join later. Its author tells what it means:

- The node that it names writes it before each start, and withdraws it when it gives the group up of its own accord. A
  pair omits this, because the stored ownership of either node identifies the owner.
- Another node writes it once the owner is lost. A delay counts from then.
- It has `NO_AUTHOR` if the owner lost the group to an isolation or a maintenance. A delay counts from then too.
- An operator writes it with `hbctl group start`, which approves the takeover.

An owner that returns from a loss may have data that no other node has. With manual failover, it keeps the reservation
until the group has served again, also in a pair.

With voting, a node relies on its copy only while a majority reports the same overrides (docs/decisions/0021).
"""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import OwnershipLoss
from hbcore.engine.membership import off
from hbcore.engine.operator.overrides import RESERVED_OVERRIDE
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import ACTIVE_STATES, REACHABLE_STATES, EngineState
from hbcore.model.config import MANUAL_TAKEOVER, SECOND
from hbcore.model.heartbeat import GroupReport, GroupRunState, NodeMode, OwnershipState
from hbcore.model.override import Override

# Wait before recording a loss: if only this node has lost contact with the owner, the group is still running.
CONFIRM_LOSS_DEADTIMES = 2
RECOVERY = "recovery"  # `Override.reason` of a reservation that its node has renewed without having given the group up
NO_AUTHOR = ""  # `Override.by` of a reservation that expires although its node may be up
_CUT_OFF_LOSSES = (OwnershipLoss.LEASE_EXPIRED, OwnershipLoss.ISOLATED, OwnershipLoss.ONE_WAY_CLAIM)


def update_reservation(state: EngineState, group: Group, now_ns: int) -> None:
    """Keep the group's reservation current, and set `group.takeover_delayed` if this node has to wait."""
    owner = find_awaited_owner(state, group, now_ns)
    # In a pair, an owner that was cut off releases the group. That makes its peer the owner, but approves no start.
    # Nor does the ownership of a stray copy, or of a first resource that an edit has given to another group.
    if group.is_owner and (group.lifecycle.is_managed or not owner):
        group.takeover_delayed = False
        _update_as_owner(state, group, now_ns)
        return
    group.takeover_delayed = bool(owner) and _is_takeover_delayed(state, group, owner, now_ns)
    if group.takeover_delayed and _is_loss_confirmed(state, group, owner, now_ns):
        _record_loss(state, group, owner, now_ns)


def _get_reservation(state: EngineState, group: Group) -> Override | None:
    reservation = state.overrides.get(RESERVED_OVERRIDE, group.name)
    return reservation if reservation is not None and reservation.value else None


# -- The owner ---------------------------------------------------------------------------------------------------------


def reserve_for_start(state: EngineState, group: Group, now_ns: int) -> bool:
    """Reserve the group for this node, which has been elected. Return True once a majority has that on disk.

    A group with automatic failover needs no reservation. Each election writes a new one, to outrank whatever an absent
    node has written but not replicated.
    """
    if not group.definition.takeover_delay_ns:
        return True
    if find_awaited_owner(state, group, now_ns) or not _is_backed_by_majority(state, group, now_ns):
        return False
    # A vote from the disk has no time. A reservation by an earlier run of hbcored must not count for this election.
    since_ns = max(group.election.since_ns, state.pulse_started_ns)
    if not _has_reserved(state, group, since_s=state.unix_s(since_ns)):
        reason = RECOVERY if _is_still_reserved(state, group) else ""
        _reserve(state, group, state.node_name, now_ns, reason)
        return False
    copies = sum(not report.reservation_unsaved for report in _list_agreeing_reports(state, group, now_ns))
    if not is_reservation_unsaved(state, group):
        copies += 1
    return copies >= state.majority


def reserve_as_last_owner(state: EngineState, group: Group, now_ns: int) -> None:
    """Reserve a group with manual failover that this node owned until a crash, isolation, maintenance or edit."""
    if group.definition.takeover_delay_ns == MANUAL_TAKEOVER:
        _reserve_if_free(state, group, state.node_name, now_ns, by=state.node_name)


def begin_delay(state: EngineState, group: Group, owner: str, now_ns: int) -> None:
    """Reserve a group with a delayed failover for an `owner` that has lost it, until the delay has passed from now.

    The owner is not the author: that reservation would never end in a pair if it stayed up but could not run the group.
    """
    if owner and group.definition.takeover_delay_ns not in (0, MANUAL_TAKEOVER):
        _reserve_if_free(state, group, owner, now_ns, by=NO_AUTHOR)


def _reserve_if_free(state: EngineState, group: Group, node: str, now_ns: int, *, by: str) -> None:
    if _get_reservation(state, group) or not state.is_wanted(group.name):
        return
    ended = state.overrides.get(RESERVED_OVERRIDE, group.name)
    version = ended.version + 1 if ended else 1  # the lowest, so that a takeover approved meanwhile outranks it
    state.overrides.merge([Override(RESERVED_OVERRIDE, group.name, node, version, state.unix_s(now_ns), by=by)])


def may_begin_start(state: EngineState, group: Group, now_ns: int) -> bool:
    """True unless the group may be reserved for another node. In a pair, a release can arrive before a reservation."""
    return is_reservation_current(state, group, now_ns) and not find_awaited_owner(state, group, now_ns)


def end_reservation(state: EngineState, group: Group, reason: str, now_ns: int) -> None:
    """Let any node start a stopped group, if `reason` means that this node gives it up of its own accord.

    A node of a pair that was cut off reserves the group instead, because its peer may not have recorded the loss.
    """
    if reason in _CUT_OFF_LOSSES and not state.uses_majority:
        reserve_as_last_owner(state, group, now_ns)
        begin_delay(state, group, state.node_name, now_ns)
    if state.is_omitted(group.name) and state.is_wanted(group.name):
        return
    is_requested = reason == "pinned" or state.is_standby(state.node_name)
    if reason in tuple(OwnershipLoss) or (awaits_recovery(state, group) and not is_requested):
        return
    if state.overrides.value(RESERVED_OVERRIDE, group.name) == state.node_name:
        state.overrides.withdraw(RESERVED_OVERRIDE, group.name, now_s=state.unix_s(now_ns), by=state.node_name)


def must_delay_shutdown(state: EngineState, group: Group, now_ns: int) -> bool:
    """True while a peer may not have heard that the reservation has ended, for at most the grace period."""
    if not state.uses_majority or not group.definition.takeover_delay_ns:
        return False
    return now_ns - group.lifecycle.since_ns < state.lease.grace_ns and not state.has_same_overrides(now_ns)


def _update_as_owner(state: EngineState, group: Group, now_ns: int) -> None:
    """Reserve a group that is already running, as after an edit or a maintenance, or remove a needless reservation.

    Only the owner removes one. Another node may merely lack the version that has made the failover manual.
    """
    if state.is_omitted(group.name):  # the ownership would not pass to a new first resource
        reserve_as_last_owner(state, group, now_ns)
        return
    is_recovering = awaits_recovery(state, group)
    if is_recovering and not group.lifecycle.is_serving:
        return
    if not state.uses_majority or not group.definition.takeover_delay_ns:
        state.overrides.withdraw(RESERVED_OVERRIDE, group.name, now_s=state.unix_s(now_ns), by=state.node_name)
    elif (is_recovering or not _has_reserved(state, group)) and _is_backed_by_majority(state, group, now_ns):
        _reserve(state, group, state.node_name, now_ns)


def awaits_recovery(state: EngineState, group: Group) -> bool:
    """True if the group's failover is manual, and this node has lost it and not yet recorded that it serves again."""
    reservation = _get_reservation(state, group)
    if reservation is None or group.definition.takeover_delay_ns != MANUAL_TAKEOVER:
        return False
    is_ordinary_start = state.uses_majority and group.is_owner and reservation.reason != RECOVERY
    return _is_still_reserved(state, group) and not is_ordinary_start


def _is_still_reserved(state: EngineState, group: Group) -> bool:
    """True if the group is reserved for this node as its last owner, and not by an operator."""
    reservation = _get_reservation(state, group)
    return reservation is not None and reservation.value == state.node_name and reservation.by in state.config.nodes


def _has_reserved(state: EngineState, group: Group, since_s: int = 0) -> bool:
    """True if this node has reserved the group for itself, at or after the Unix time `since_s`."""
    reservation = _get_reservation(state, group)
    if reservation is None:
        return False
    return reservation.value == reservation.by == state.node_name and reservation.at_s >= since_s


def _reserve(state: EngineState, group: Group, node: str, now_ns: int, reason: str = "") -> None:
    now_s = state.unix_s(now_ns)
    state.overrides.put(RESERVED_OVERRIDE, group.name, node, now_s=now_s, by=state.node_name, reason=reason)


# -- Agreement of a majority -------------------------------------------------------------------------------------------


def is_reservation_current(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if this node cannot have missed a reservation that a majority has stored, or the group needs none.

    In a pair, it must have the overrides of a peer that is in contact.
    """
    if not group.definition.takeover_delay_ns:
        return True
    if not state.uses_majority:
        return state.has_same_overrides(now_ns)
    return 1 + len(_list_agreeing_reports(state, group, now_ns)) >= state.majority


def is_reservation_unsaved(state: EngineState, group: Group) -> bool:
    """True if the group's reservation is not on this node's disk yet. Always False in two-node mode."""
    reservation = _get_reservation(state, group)
    if reservation is None or not state.uses_majority:
        return False
    return reservation != group.election.written_reservation or group.election.reservation_seq > state.durable_seq


def note_state_write(state: EngineState) -> None:
    """Record that the latest state write contains the current reservations."""
    for group in state.groups.values():
        reservation = _get_reservation(state, group)
        if reservation != group.election.written_reservation:
            group.election.written_reservation = reservation
            group.election.reservation_seq = state.persist_seq


def _is_backed_by_majority(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if a majority votes for this node, and has the same overrides."""
    vote = state.encode_vote(state.node_name)
    return 1 + sum(report.vote == vote for report in _list_agreeing_reports(state, group, now_ns)) >= state.majority


def _list_agreeing_reports(state: EngineState, group: Group, now_ns: int) -> list[GroupReport]:
    """Return the reports of the peers that have had exactly this node's overrides within the last lease time."""
    return [
        report
        for peer in state.peers.values()
        if now_ns - peer.report_as_of_ns < state.lease.lease_ns
        and peer.report.overrides_digest == state.overrides.digest()
        and (report := peer.group_report(group.wire_id)) is not None
    ]


# -- The other nodes ---------------------------------------------------------------------------------------------------


def find_awaited_owner(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the other node that alone may start the group; "" if this node may start it."""
    if not group.definition.takeover_delay_ns or 0 < reservation_end_s(state, group) <= state.unix_s(now_ns):
        return ""
    owner = state.overrides.value(RESERVED_OVERRIDE, group.name) or find_lost_owner(state, group, now_ns)
    return "" if owner == state.node_name else owner


def reservation_end_s(state: EngineState, group: Group) -> int:
    """Return the Unix time until which the group is reserved for its lost owner.

    The result is 0 if no loss has been recorded, or if the takeover is manual and the reservation has no end.
    """
    reservation = _get_reservation(state, group)
    delay_ns = group.definition.takeover_delay_ns
    if reservation is None or reservation.by == reservation.value or delay_ns == MANUAL_TAKEOVER:
        return 0
    return reservation.at_s + delay_ns // SECOND


def find_lost_owner(state: EngineState, group: Group, now_ns: int) -> str:
    """Return the group's last owner if that node is lost, otherwise "".

    The last owner is the holder with the highest epoch. In two-node mode, a node that restarted alone has no report
    from its peer, and infers from its stored state that the peer was the owner.
    """
    reports = state.peer_reports(group)
    newest_epoch = max([group.ownership.epoch, *(report.epoch for report in reports.values())])
    for name, peer in state.peers.items():
        is_abandoned = peer.report.mode is NodeMode.UNMANAGED and not state.uses_majority and not group.is_owner
        if name in reports:
            was_owner = reports[name].epoch == newest_epoch and (
                reports[name].ownership is OwnershipState.HOLDS
                or (reports[name].ownership is OwnershipState.RELEASED and is_abandoned)
            )
        else:
            was_owner = state.is_assigned_to_peer(group)
        if was_owner and peer.state(now_ns) is PeerState.LOST and not off.is_departure_relayed(state, peer):
            return name
    return ""


def _is_takeover_delayed(state: EngineState, group: Group, owner: str, now_ns: int) -> bool:
    """True unless `owner`, for which the group is reserved, is live and holds it, so that it could hand it over."""
    peer = state.peers.get(owner)
    if peer is None or peer.state(now_ns) not in REACHABLE_STATES:
        return True
    report = peer.group_report(group.wire_id)
    if not state.uses_majority:  # a node of a pair also holds a group that it cannot start
        is_active = report is not None and report.state in ACTIVE_STATES
        return group.is_owner or not is_active or peer.state(now_ns) is not PeerState.TWO_WAY
    if report is not None and report.ownership is OwnershipState.HOLDS:
        return False
    is_acquiring = report is None or report.ownership is OwnershipState.CLAIMS or report.state is GroupRunState.UNKNOWN
    can_catch_up = peer.state(now_ns) is PeerState.TWO_WAY
    if is_acquiring or (can_catch_up and peer.report.overrides_digest != state.overrides.digest()):
        return group.takeover_delayed  # a planned move does not begin a wait, and a reboot does not end one
    return True


def _is_loss_confirmed(state: EngineState, group: Group, owner: str, now_ns: int) -> bool:
    """True if no node has run the group for `CONFIRM_LOSS_DEADTIMES` deadtimes."""
    if not state.uses_majority:
        since_ns = state.peer.lost_at_ns()
    elif group.election.vote != owner:
        since_ns = group.election.unclaimed_since_ns
    elif state.is_lost_to_majority(state.peers[owner], now_ns):
        since_ns = state.peers[owner].lost_at_ns()  # a vote for an exclusive group does not expire
    else:
        return False
    return since_ns > 0 and now_ns - since_ns >= CONFIRM_LOSS_DEADTIMES * state.lease.deadtime_ns


def _record_loss(state: EngineState, group: Group, owner: str, now_ns: int) -> None:
    """Date the reservation, unless another node or an operator has done so."""
    if not is_reservation_current(state, group, now_ns):
        return
    reservation = _get_reservation(state, group)
    if reservation is None:
        _reserve(state, group, owner, now_ns)
    elif reservation.by == owner:
        version = reservation.version + 1  # the lowest, so that a simultaneous command or start outranks it
        state.overrides.merge([replace(reservation, version=version, at_s=state.unix_s(now_ns), by=state.node_name)])
    else:
        return
    group.log.add("takeover-delayed", "error", "failure", peer=owner)
