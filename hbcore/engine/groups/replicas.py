"""The state of a group's DRBD replicas on this node. `hbcore.engine.policy.replication` acts on it."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from hbcore.model.replication import UNUSABLE_DISKS, DiskState, ExclusionResult, ReplicaState


class ExclusionRequest(Struct):
    """A call of DRBD's fence-peer handler, which waits until the peer can no longer be promoted.

    Attributes:
        token: A random value that identifies the call. The peer repeats it, so that no earlier answer counts.
        started_ns: When the handler first asked.
        renewed_ns: When it last asked.
        result: The answer; None while the handler has to wait.
    """

    token: str
    started_ns: int
    renewed_ns: int
    result: ExclusionResult | None = None


class Replica(Struct):
    """One DRBD resource on this node. Timestamps are 0 when not set.

    Attributes:
        name: The name of the DRBD resource.
        reported: The state as last read from DRBD.
        unverified: DRBD considers the disk UpToDate only because it has connected to a peer without a disk.
        connected_ns: When the current or last connection was first seen.
        disconnected_ns: Since when DRBD has been seen to have no connection.
        void_attempt: The current attempt to fence the peer, if DRBD has connected since it began; otherwise 0.
        resumed_ns: When I/O was last seen to resume.
        spent_proof: The proof that the peer is off which no longer counts (see `off.find_power_loss`).
        confirmed_until_ns: Until when an operator permits a promotion although the data may be stale.
        request: The latest call of the fence-peer handler. That of a failed promotion is kept for the next start.
        peer_protected: The peer's DRBD configuration was protected when the peer last reported on it.
        peer_lacks_data: The peer was primary without a usable disk when it was last connected, and has not stopped the
            group since. It depends on this replica.
        outdating: An `OutdateReplica` effect is in progress.
        next_outdate_ns: The earliest time for another one.
    """

    name: str
    reported: ReplicaState = ReplicaState()
    unverified: bool = False
    connected_ns: int = 0
    disconnected_ns: int = 0
    void_attempt: int = 0
    resumed_ns: int = 0
    spent_proof: int = 0
    confirmed_until_ns: int = 0
    request: ExclusionRequest | None = None
    peer_protected: bool = False
    peer_lacks_data: bool = False
    outdating: bool = False
    next_outdate_ns: int = 0

    @property
    def state(self) -> ReplicaState:
        """The state on which decisions are based."""
        if self.unverified and self.reported.disk is DiskState.UP_TO_DATE:
            return replace(self.reported, disk=DiskState.CONSISTENT)
        return self.reported

    @property
    def is_disconnected_and_current(self) -> bool:
        return not self.state.connected and self.state.disk is DiskState.UP_TO_DATE

    @property
    def is_handler_waiting(self) -> bool:
        return self.request is not None and self.request.result is None

    @property
    def needs_handler_to_promote(self) -> bool:
        """True if the replica is a current secondary, which DRBD promotes only after it has excluded the peer."""
        return self.is_disconnected_and_current and not (self.state.primary or self.state.is_peer_excluded)

    def record_state(self, new: ReplicaState, off_proof: int, now_ns: int) -> None:
        """Record a state that was read from DRBD. `off_proof` is the current proof that the peer is off, or 0."""
        previous = self.state
        is_new_connection = new.connected and not previous.connected
        if is_new_connection or previous.disk is DiskState.UNKNOWN:
            self.spent_proof = off_proof  # the peer may have been up, and in sync, since that proof
        if is_new_connection:
            self.connected_ns = now_ns
        self.disconnected_ns = 0 if new.connected else self.disconnected_ns or now_ns
        if new.connected:
            self.peer_lacks_data = new.peer_primary and new.peer_disk in UNUSABLE_DISKS
        if is_new_connection or new.primary:
            self.confirmed_until_ns = 0
        if previous.suspended and not new.suspended:
            self.resumed_ns = now_ns
        # DRBD 8.4 upgrades a Consistent or Outdated disk on any connection, even if the peer has no data to compare.
        has_no_reference = new.peer_disk is DiskState.DISKLESS if new.connected else self.unverified
        if new.disk is not DiskState.UNKNOWN:  # a failed reading verifies nothing
            self.unverified = (
                new.disk is DiskState.UP_TO_DATE
                and previous.disk is not DiskState.UP_TO_DATE
                and has_no_reference
                and not (new.primary or new.peer_primary)
            )
        self.reported = new

    def record_fencing(self, attempt: int, off_proof: int, now_ns: int) -> None:
        """Record the number of the current attempt to fence the peer, or 0. Call this after `record_state`.

        If DRBD connects during an attempt, its result proves nothing: the peer may have booted before it arrived.
        """
        if self.void_attempt:
            self.spent_proof = off_proof
        self.void_attempt = attempt if attempt == self.void_attempt or self.connected_ns == now_ns else 0

    def was_suspended_since(self, since_ns: int) -> bool:
        """True if I/O is suspended, or has been at some time after `since_ns`."""
        return self.reported.suspended or self.resumed_ns > max(since_ns, 0)
