"""The state of a DRBD replica, as far as decisions depend on it. `hbcore.drbd` reads it from the kernel."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct


class DiskState(StrEnum):
    """What DRBD knows about the data on a disk (DRBD User's Guide, "Disk states"), from best to worst.

    A resource with several volumes has the state of its worst one.
    """

    UP_TO_DATE = "UpToDate"  # without a connection, this does not prove that the peer has no newer data
    CONSISTENT = "Consistent"  # usable, but not compared with the peer's since it was attached
    OUTDATED = "Outdated"  # usable, but the peer may have acknowledged writes that it lacks
    INCONSISTENT = "Inconsistent"  # unusable until a resync has finished
    DISKLESS = "Diskless"  # also while the disk is attaching or has failed, and if the resource is down
    UNKNOWN = "DUnknown"


UNUSABLE_DISKS = frozenset({DiskState.INCONSISTENT, DiskState.DISKLESS})


class ReplicaState(Struct, frozen=True):
    """One DRBD resource on this node. The defaults mean that its state could not be read.

    Attributes:
        disk: The state of the local disk.
        peer_disk: The state of the peer's disk. Without a connection, it is UNKNOWN unless the peer has been excluded.
        primary: This node has the Primary role.
        peer_primary: The connected peer has the Primary role.
        connected: Replication is established for every volume, which includes a resync. DRBD notices a broken
            connection only after its `ping-int` or `timeout`.
        suspended: DRBD has suspended I/O.
        split_brain: DRBD has disconnected because both copies were modified independently.
        protected: On this node, DRBD is configured so that no acknowledged write can be lost
            (docs/design/storage.md#gap-h8).
    """

    disk: DiskState = DiskState.UNKNOWN
    peer_disk: DiskState = DiskState.UNKNOWN
    primary: bool = False
    peer_primary: bool = False
    connected: bool = False
    suspended: bool = False
    split_brain: bool = False
    protected: bool = False

    @property
    def is_peer_in_sync(self) -> bool:
        """True if the peer is connected and has current data."""
        return self.connected and self.peer_disk is DiskState.UP_TO_DATE

    @property
    def is_in_sync(self) -> bool:
        """True if the replicas are connected, and both have current data."""
        return self.is_peer_in_sync and self.disk is DiskState.UP_TO_DATE

    @property
    def is_resyncing(self) -> bool:
        """True if one replica is being updated from the other."""
        return self.connected and {self.disk, self.peer_disk} == {DiskState.UP_TO_DATE, DiskState.INCONSISTENT}

    @property
    def is_compared(self) -> bool:
        """True if DRBD is connected and has compared both disks, which it cannot do if the peer has none."""
        return self.connected and self.peer_disk not in (DiskState.DISKLESS, DiskState.UNKNOWN)

    @property
    def is_peer_excluded(self) -> bool:
        """True if the local metadata records that the peer's data is not current, so that it cannot be promoted."""
        return self.peer_disk in (DiskState.OUTDATED, DiskState.INCONSISTENT)


class PromotionMode(StrEnum):
    """The conditions under which a replica may be promoted."""

    CONNECTED = "connected"  # only with a connection; if it was lost meanwhile, the promotion must be reverted
    ALONE = "alone"  # also without one
    FORCE = "force"  # with `--force`, because an operator has accepted that the data may be stale


class ExclusionResult(StrEnum):
    """The answer to DRBD's fence-peer handler."""

    PEER_OUTDATED = "peer-outdated"
    PEER_OFF = "peer-off"
    REFUSED = "refused"
