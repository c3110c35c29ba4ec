"""Answer whether a peer is off, or otherwise known to run nothing.

Silence proves nothing. There are five kinds of proof, and `PERMITS` says what each of them permits:

- A *departure*: the peer's last heartbeat announced a clean shutdown of hbcored. Its machine may still be running.
- A *relayed* departure was heard only by other nodes. It covers that run of hbcored, and permits only a takeover.
- A *local* `Confirmation` was received by this node. Any heartbeat from the peer revokes it. A pair has no other kind.
- A *replicated* `Confirmation` is an override, so that all voters agree on it. It covers one run of hbcored on the
  peer (its incarnation) and the earlier ones.
- The peer's *watchdog* must have reset it. That applies only to a group for which the peer had armed it.

A confirmation by storage fencing is a *lockout*. The node may still be running, so that counts only for the groups that
it leaves nowhere to write (`EngineState.is_lockout_proof`).

`hbcore.engine.policy.fencing` obtains and revokes the confirmations.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import NamedTuple

from hbcore.engine.groups.group import Group
from hbcore.engine.membership import grace
from hbcore.engine.membership.peer import Confirmation, PeerView
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.override import OffOverride, OffProof
from hbcore.model.timing import WATCHDOG_RESET_NS


class Purpose(Enum):
    """What a node wants to do without a peer."""

    ASSUME_IDLE = auto()  # rely on it running no group of any version
    ASSUME_POWERED_OFF = auto()  # rely on nothing running there, even if started by hand
    SKIP_FENCING = auto()  # regard it as fenced already, also in the status
    TAKE_OVER = auto()  # withdraw a vote from it, and start its exclusive group
    TAKE_OVER_IN_PAIR = auto()  # start its groups in two-node mode
    FORCE_QUORUM = auto()  # start exclusive groups without a majority
    RECONFIGURE = auto()  # change the node list or lengthen the leases
    STOP_WAITING = auto()  # no longer expect it to answer
    END_ITS_FENCING = auto()  # discard its announcement that it is fencing another node


class AcceptedProofs(NamedTuple):
    """For each kind of proof, the states of contact with the peer in which it counts."""

    departure: tuple[PeerState, ...]
    local: tuple[PeerState, ...]
    replicated: tuple[PeerState, ...]
    watchdog: tuple[PeerState, ...]
    relayed: tuple[PeerState, ...] = ()
    departure_deadtimes: int = 0  # the minimum age of a departure


_NEVER = ()
_LEFT = (PeerState.LEFT,)
_LOST = (PeerState.LOST,)
_SILENT = (PeerState.LOST, PeerState.NEVER_SEEN)
_ALWAYS = tuple(PeerState)

PERMITS = {
    #                                          departure, local,        replicated,      watchdog
    # A watchdog guards only the groups that are exclusive in the peer's own version, and not in maintenance.
    Purpose.ASSUME_IDLE:        AcceptedProofs(_LEFT,  _SILENT,         _SILENT,         _NEVER),
    # After a departure, DRBD keeps running, and the administrator may start a service.
    Purpose.ASSUME_POWERED_OFF: AcceptedProofs(_NEVER, _LOST + _LEFT,   _LOST + _LEFT,   _NEVER),
    Purpose.SKIP_FENCING:       AcceptedProofs(_NEVER, _ALWAYS,         _ALWAYS,         _NEVER),
    # A node that departs releases its groups, so there is nothing to take from it, unless that went unheard.
    Purpose.TAKE_OVER:          AcceptedProofs(_NEVER, _NEVER,          _SILENT,         _SILENT, relayed=_SILENT),
    Purpose.TAKE_OVER_IN_PAIR:  AcceptedProofs(_NEVER, _ALWAYS,         _NEVER,          _NEVER),
    # The absent nodes may have restarted, and formed a majority of their own.
    Purpose.FORCE_QUORUM:       AcceptedProofs(_NEVER, _NEVER,          _SILENT + _LEFT, _NEVER),
    # The votes of a node that has left remain valid for a deadtime.
    Purpose.RECONFIGURE:        AcceptedProofs(_LEFT,  _SILENT,         _SILENT,         _NEVER, departure_deadtimes=1),
    Purpose.STOP_WAITING:       AcceptedProofs(_LEFT,  _ALWAYS,         _NEVER,          _NEVER),
    Purpose.END_ITS_FENCING:    AcceptedProofs(_LEFT,  _ALWAYS,         _LOST,           _NEVER),
}  # fmt: skip
_STARTS_NOTHING = (Purpose.STOP_WAITING, Purpose.END_ITS_FENCING)  # so any lockout suffices


def permits(
    state: EngineState, peer: PeerView, purpose: Purpose, now_ns: int, group: Group | None = None, incarnation: int = 0
) -> bool:
    """True if this node has a proof about the peer that suffices for `purpose`.

    Args:
        state: The engine state.
        peer: The node in question.
        purpose: The row of `PERMITS`.
        now_ns: The current time.
        group: The group concerned. Without one, the watchdog proves nothing, and a lockout must cover all groups.
        incarnation: An incarnation of the peer, known from a vote, that a replicated proof must cover too.
    """
    accepted = PERMITS[purpose]
    contact = peer.state(now_ns)
    if contact in accepted.departure:
        return max(0, now_ns - peer.left_ns) >= accepted.departure_deadtimes * state.lease.deadtime_ns
    local = peer.confirmation if contact in accepted.local else None
    is_current = contact in accepted.replicated and is_replicated(state, peer, incarnation)
    if local is not None or is_current:
        confirmations = (local, find_replicated(state, peer) if is_current else None)
        if purpose in _STARTS_NOTHING or any(covers(state, peer, item, group) for item in confirmations):
            return True
    return (contact in accepted.relayed and is_departure_relayed(state, peer, incarnation)) or (
        contact in accepted.watchdog and group is not None and _has_watchdog_fired(state, peer, group, now_ns)
    )


def covers(state: EngineState, peer: PeerView, confirmation: Confirmation | None, group: Group | None = None) -> bool:
    """True if there is a confirmation about the peer, and it applies to the group or, without one, to all groups."""
    if confirmation is None or not confirmation.is_lockout:
        return confirmation is not None
    groups = state.groups.values() if group is None else (group,)
    return all(state.is_lockout_proof(peer.name, other) for other in groups)


def runs_nothing(state: EngineState, peer: PeerView, now_ns: int) -> bool:
    """True if the peer has left, or is silent and confirmed off."""
    return permits(state, peer, Purpose.ASSUME_IDLE, now_ns)


def encode_departures(state: EngineState) -> int:
    """Return this node's `NodeReport.departures`. In a pair, only the departed node itself reads it."""
    return sum(_get_bit(state, peer) for peer in state.peers.values() if peer.left)


def is_departure_in_doubt(state: EngineState, peer: PeerView, now_ns: int) -> bool:
    """True if the nodes in contact disagree on whether the absent peer has left, and it is not confirmed off.

    A node that has missed the departure, or has rebooted since, would fence the peer before it starts a new exclusive
    resource. Or that node is right, because it has heard the peer return.
    """
    if peer.is_in_contact(now_ns) or find_confirmation(state, peer) is not None:
        return False
    reports = (other.report for other in state.peers.values() if other.is_in_contact(now_ns))
    return any(bool(report.departures & _get_bit(state, peer)) != peer.left for report in reports)


def relay_departures(state: EngineState, now_ns: int) -> None:
    """Replicate each departure that a node in contact has missed, so that it can withdraw its votes."""
    for peer in state.peers.values():
        if not peer.left or is_departure_relayed(state, peer) or not is_departure_in_doubt(state, peer, now_ns):
            continue
        index = state.encode_vote(peer.name) - 1
        others = (other for other in state.peers.values() if other.is_in_contact(now_ns))
        if any(other.echo_age_ns(index) < state.lease.deadtime_ns for other in others):
            continue  # that node has only just heard the departure, or hears that the peer is back
        departure = OffOverride(
            peer.name, peer.incarnation, OffProof.DEPARTURE, at_s=state.unix_s(now_ns), by_node=state.node_name
        )
        state.overrides.amend(departure)  # with the lowest version, so that a confirmation normally prevails


def is_departure_relayed(state: EngineState, peer: PeerView, incarnation: int = 0) -> bool:
    """True if a relayed departure covers both `incarnation` and the latest one that was heard.

    False if neither is known, as after a boot, because the departure may then be of any age.
    """
    override = state.overrides.get(OffOverride, peer.name)
    if override is None or override.proof is not OffProof.DEPARTURE:
        return False
    return 0 < max(incarnation, peer.incarnation) <= override.incarnation


def _get_bit(state: EngineState, peer: PeerView) -> int:
    return 1 << (state.encode_vote(peer.name) - 1)


def find_replicated(state: EngineState, peer: PeerView) -> Confirmation | None:
    """Return the replicated confirmation that the peer is off, even if the peer has restarted since; or None."""
    override = state.overrides.get(OffOverride, peer.name)
    if override is None or override.proof is OffProof.DEPARTURE:
        return None
    by_device = override.proof is OffProof.DEVICE
    is_lockout = by_device and peer.name in state.config.storage_fenced_nodes
    return Confirmation(override.version, override.incarnation, by_device, not by_device, override.at_s, is_lockout)


def is_replicated(state: EngineState, peer: PeerView, incarnation: int = 0) -> bool:
    """True if a replicated confirmation covers both `incarnation` and the latest one that was heard."""
    confirmation = find_replicated(state, peer)
    return confirmation is not None and confirmation.incarnation >= max(incarnation, peer.incarnation, 1)


def find_confirmation(state: EngineState, peer: PeerView) -> Confirmation | None:
    """Return the valid confirmation of the kind on which this cluster's takeovers rest, or None."""
    if not state.uses_majority:
        return peer.confirmation
    return find_replicated(state, peer) if is_replicated(state, peer) else None


def is_fenced_by_device(state: EngineState, peer: PeerView, group: Group) -> bool:
    """True if a device has fenced the peer for the group. Its machine may answer again, because it has rebooted."""
    confirmation = find_confirmation(state, peer)
    return confirmation is not None and confirmation.by_device and covers(state, peer, confirmation, group)


def has_outlived_lockout(state: EngineState, peer: PeerView, group: Group) -> bool:
    """True if this node has locked the peer's current run of hbcored out of the group's disks.

    A machine that was paused claims the group until it has noticed that and rebooted. It cannot write meanwhile.
    """
    attempt = peer.fence_attempt
    is_locked_out = attempt.is_lockout and attempt.incarnation == peer.incarnation
    return is_locked_out and group.exclusive and state.is_lockout_proof(peer.name, group)


def find_power_loss(state: EngineState, peer: PeerView, now_ns: int) -> int:
    """Return the `Confirmation.serial` of the proof that the peer has lost power, or 0 if there is none.

    DRBD accepts nothing less, because only a boot makes a replica unverified (R5). A node that has lost its access to
    shared disks keeps running, and so does one that stopped the group before its watchdog fired.
    """
    confirmation = find_confirmation(state, peer)
    if confirmation is None or confirmation.is_lockout or not permits(state, peer, Purpose.ASSUME_POWERED_OFF, now_ns):
        return 0
    return confirmation.serial if confirmation.by_operator or state.config.has_power_fencing(peer.name) else 0


def _has_watchdog_fired(state: EngineState, peer: PeerView, group: Group, now_ns: int) -> bool:
    """True if the silent peer's watchdog must have reset it, unless it has stopped the group.

    The watchdog does not count for a node with a fence device, because a paused machine's watchdog is paused too.
    """
    report = peer.group_report(group.wire_id)
    return (
        report is not None
        and report.armed
        and peer.name not in state.config.fenceable_nodes
        and now_ns - peer.lost_at_ns() >= peer.grace_ns + WATCHDOG_RESET_NS
        and grace.has_grace_expired(state, peer, group, now_ns)
    )


def current_incarnation(state: EngineState, peer: PeerView, now_ns: int) -> int:
    """Return the peer's incarnation (its run of hbcored) to record when the peer is confirmed to be off.

    If this node started after the peer was lost, it knows the peer's incarnations only from votes. The current Unix
    time is then used, because incarnations are numbered by their start time.
    """
    voted_incarnations = [
        group.election.incarnation for group in state.groups.values() if group.election.vote == peer.name
    ]
    return max(peer.incarnation or state.unix_s(now_ns), *voted_incarnations, 1)
