"""The rules that keep DRBD from losing acknowledged writes (docs/design/storage.md#drbd).

The functions are pure, and are shared by the engine (`hbcore.engine.policy.replication`) and the model check. They
cover R2 to R6. R1 and R8 are part of `ReplicaState.protected`, and DRBD's own metadata enforces R7.
"""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from hbcore.engine.groups.blockers import Blocker
from hbcore.model.replication import UNUSABLE_DISKS, DiskState, PromotionMode, ReplicaState


class ReplicaInputs(Struct, frozen=True):
    """What this node knows about one replica and about its peer.

    Attributes:
        replica: The local state of DRBD.
        unverified: The disk counts as Consistent here, although DRBD's metadata says that it is UpToDate.
        is_owner: This node owns the group.
        in_maintenance: The group is in maintenance, so an operator promotes and demotes it.
        allow_stale: The group has `stale_data: allow`.
        confirmed: An operator has permitted a promotion although the data may be stale.
        peer_protected: The peer has reported that its DRBD configuration is protected too.
        peer_disconnected: The peer has reported, during the current connection, that its DRBD has none.
        peer_in_contact: The peer's daemon and this one hear each other.
        peer_runs_group: The peer is in contact, and reports that it runs the group. If DRBD has no connection, the
            report is newer than its loss, and the peer had a usable disk, without which it cannot write alone.
        peer_outdated: The peer has answered the current call of the handler: it has read back that it is outdated.
        peer_off: A power fence device or an operator has confirmed, since the last connection, that the peer is off.
        peer_silent: The peer has left, or has been unreachable for the grace period, and its host does not answer.
        can_fence: The peer has a power fence device.
    """

    replica: ReplicaState
    unverified: bool = False
    is_owner: bool = False
    in_maintenance: bool = False
    allow_stale: bool = False
    confirmed: bool = False
    peer_protected: bool = False
    peer_disconnected: bool = False
    peer_in_contact: bool = False
    peer_runs_group: bool = False
    peer_outdated: bool = False
    peer_off: bool = False
    peer_silent: bool = False
    can_fence: bool = False

    @property
    def is_connected(self) -> bool:
        """True if DRBD is connected to the peer's disk, unless it has merely not noticed that the connection is gone.

        Reverting a promotion does not undo it: DRBD has begun a new data generation, which can cause a split brain.
        """
        is_primary_gone = self.replica.peer_primary and not self.peer_in_contact
        return self.replica.is_compared and not (self.peer_disconnected or is_primary_gone)

    @property
    def is_protected(self) -> bool:
        """True if an UpToDate disk is known to be current, because the peer cannot have written without it (R3)."""
        return self.replica.protected and (self.peer_protected or self.replica.is_peer_excluded)


class ExclusionStep(StrEnum):
    """What to do for a call of the fence-peer handler."""

    REPORT_OUTDATED = "report-outdated"
    REPORT_OFF = "report-off"
    REFUSE = "refuse"
    ASK_PEER = "ask-peer"  # have the peer outdate its disk
    FENCE = "fence"
    WAIT = "wait"


def find_promotion_blocker(inputs: ReplicaInputs) -> str:
    """Return the code of the reason why the replica must not be promoted, or "" if it may be."""
    replica = inputs.replica
    if replica.disk is DiskState.UNKNOWN:
        return Blocker.REPLICA_UNKNOWN
    if replica.split_brain:
        return Blocker.REPLICA_SPLIT_BRAIN
    if replica.disk in UNUSABLE_DISKS:
        return Blocker.REPLICA_UNUSABLE
    if inputs.peer_runs_group and not replica.connected:
        return Blocker.REPLICA_STALE
    if inputs.confirmed:
        return ""
    if replica.disk is DiskState.OUTDATED:  # R4
        return Blocker.REPLICA_STALE
    if replica.disk is DiskState.CONSISTENT:  # R5
        return Blocker.REPLICA_UNVERIFIED
    if inputs.is_connected or inputs.allow_stale:
        return ""
    if not inputs.is_protected:
        return Blocker.REPLICA_UNCONFIRMED
    can_exclude_peer = replica.is_peer_excluded or inputs.peer_in_contact or inputs.peer_off or inputs.can_fence
    return "" if can_exclude_peer else Blocker.REPLICA_PEER_UNFENCED


def select_promotion_mode(inputs: ReplicaInputs) -> PromotionMode | None:
    """Return how the replica may be promoted, or None if it must not be."""
    if find_promotion_blocker(inputs):
        return None
    if inputs.confirmed:
        return PromotionMode.FORCE
    return PromotionMode.ALONE if inputs.is_protected or inputs.allow_stale else PromotionMode.CONNECTED


def is_promotion_valid(mode: PromotionMode, replica: ReplicaState) -> bool:
    """True if the state, read back after a promotion, meets the conditions of its mode. If not, it must be reverted."""
    return mode is not PromotionMode.CONNECTED or replica.is_compared


def decide_exclusion(inputs: ReplicaInputs) -> ExclusionStep:
    """Return the next step for the fence-peer handler. I/O, or the promotion, waits until it has an answer (R3).

    A node that is already primary need not own the group: stopping the group requires I/O too.
    """
    replica = inputs.replica
    if replica.disk is DiskState.UNKNOWN:
        return ExclusionStep.WAIT
    if replica.disk is not DiskState.UP_TO_DATE:  # R6
        return ExclusionStep.REFUSE
    # R6 again: if the peer is not protected, it may have written without a connection although this disk is UpToDate.
    is_promotable = inputs.is_owner and (inputs.is_protected or inputs.allow_stale or inputs.confirmed)
    if not (replica.primary or is_promotable or inputs.in_maintenance):
        return ExclusionStep.REFUSE
    if inputs.peer_outdated:
        return ExclusionStep.REPORT_OUTDATED
    if inputs.peer_in_contact:
        return ExclusionStep.ASK_PEER
    if inputs.peer_off:  # R2
        return ExclusionStep.REPORT_OFF
    if inputs.can_fence:
        return ExclusionStep.FENCE
    if inputs.allow_stale and inputs.peer_silent:
        return ExclusionStep.REPORT_OFF
    # A forced promotion continues after a refusal.
    return ExclusionStep.REFUSE if inputs.confirmed and not replica.primary else ExclusionStep.WAIT


def must_outdate(inputs: ReplicaInputs, *, asked: bool) -> bool:
    """True if this node must mark its disk as outdated. `asked` means that the peer's handler waits for that.

    A replica that is disconnected while its peer runs the group does so unasked, because it is missing writes even if
    the peer has no handler. So does an unverified one, because DRBD itself would let it be promoted.
    """
    replica = inputs.replica
    if replica.primary or replica.connected:
        return False
    if inputs.unverified and not (inputs.confirmed or inputs.in_maintenance):
        return True
    if inputs.is_owner or not inputs.peer_in_contact:
        return False
    return asked or (inputs.peer_runs_group and not inputs.in_maintenance and replica.disk is DiskState.UP_TO_DATE)


def is_excluded(replica: ReplicaState) -> bool:
    """True if the state, read back after `drbdadm outdate`, shows that the replica cannot be promoted.

    The command's exit status proves nothing: it succeeds without effect while DRBD still appears to be connected.
    """
    return not (replica.primary or replica.connected or replica.disk in (DiskState.UP_TO_DATE, DiskState.UNKNOWN))
