"""This node's ownership of one group, and its pending takeover claim (docs/design/two-nodes.md#claims).

Fields are changed only through the methods of these classes. Ownership is released with a higher epoch than either node
has seen, and the peer learns of the release only after it is on disk or DISK_WAIT_NS has passed.
`hbcore.engine.policy.ownership_transfer` decides when ownership moves. See docs/design/two-nodes.md#ownership.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.config import MS, SECOND

# The longest that a full or stalled disk may delay a takeover (docs/design/processes.md#disk-failures).
DISK_WAIT_NS = 200 * MS
INHERITED = "inherited"  # `Ownership.acquired_by` if the previous daemon was the owner

# Competing claims can delay a takeover by at most this many deadtimes, or by the floor if that is longer.
MAX_BACKOFF_DEADTIMES, BACKOFF_LIMIT_FLOOR_NS = 4, 2 * SECOND


class Ownership(Struct):
    """This node's ownership of a group.

    The epoch is a counter that increases when ownership changes hands. Timestamps are 0 when not set.
    """

    epoch: int = 0
    assigned: bool = False  # the group belongs to this node, possibly only according to the stored state
    confirmed: bool = False  # ownership was verified since boot; stored ownership alone does not allow a start
    verified: bool = False  # the latest evaluation found current evidence for it, so resources may start
    acquired_by: str = ""  # the decision table row of a takeover, "release", "bye", "found", "stored" or "votes"
    contested: bool = False  # the peer held the group at the same time
    released: bool = False  # this node released the group, and the peer has not taken it yet
    hold_off_until_ns: int = 0  # until then the released group is reserved for the peer
    passed_on_ns: int = 0  # when ownership was last passed on while the group was stopped
    declined_start: bool = False  # since the group last ran, this node has left its start to a node without its rivals
    start_after_seq: int = 0  # sequence number of the state write that a start waits for
    release_after_seq: int = 0  # the same for advertising a release; 0 if no release is waiting
    persist_requested_ns: int = 0  # when that state write was requested
    epoch_before_release: int = 0
    inheritable: bool = False  # two-node mode: the previous daemon was the owner, and the probe has not finished yet

    @property
    def is_owner(self) -> bool:
        return self.assigned and self.confirmed

    @property
    def advertised_epoch(self) -> int:
        """The epoch sent in heartbeats. It stays at the old value while a release waits for the disk."""
        return self.epoch_before_release if self.release_after_seq else self.epoch

    def acquire(self, epoch: int, acquired_by: str, persist_seq: int, now_ns: int) -> None:
        """Take ownership. The group may start once state write `persist_seq`, which records this, is on disk."""
        self.assigned = self.confirmed = True
        self.epoch, self.acquired_by = epoch, acquired_by
        self.released = False
        self.start_after_seq, self.persist_requested_ns = persist_seq, now_ns

    def confirm(self, epoch: int, acquired_by: str) -> None:
        """Confirm ownership without waiting for a state write, e.g. of a group that is already running here."""
        self.assigned = self.confirmed = True
        self.epoch, self.acquired_by = epoch, acquired_by

    def revoke_confirmation(self) -> None:
        """Require ownership to be confirmed again before the next start."""
        self.confirmed = False

    def revoke_inheritance(self) -> None:
        """Stop relying on the previous daemon's ownership, because its lease has ended before the group was adopted."""
        self.inheritable = False
        if self.acquired_by == INHERITED:
            self.revoke_confirmation()

    def lose(self, epoch: int) -> None:
        """Give up ownership and set the local epoch (ownership counter) to `epoch`, normally the new owner's."""
        self.assigned = self.confirmed = self.inheritable = False
        self.contested = False  # only an owner sees the end of a contest
        self.epoch = epoch

    def release(self, known_epoch: int, persist_seq: int, now_ns: int) -> None:
        """Release ownership with an epoch above both this node's and `known_epoch`, the peer's.

        The release is not advertised until `unblock_release` finds that state write `persist_seq` has completed or
        timed out.
        """
        self.epoch_before_release = self.epoch
        self.lose(max(self.epoch, known_epoch) + 1)
        self.release_after_seq, self.persist_requested_ns = persist_seq, now_ns

    def hold_off(self, until_ns: int) -> None:
        """Mark the group as released and reserve it for the peer until `until_ns`."""
        self.released, self.hold_off_until_ns = True, until_ns

    def record_release_taken(self) -> None:
        """Record that the peer has taken the group that this node released, which ends its reservation."""
        self.released, self.hold_off_until_ns = False, 0

    def record_pass_on(self, now_ns: int) -> None:
        self.passed_on_ns = now_ns

    def set_contested(self, contested: bool) -> None:
        self.contested = contested

    # -- Waiting for state writes --------------------------------------------------------------------------------------

    def is_persisted(self, persisted_seq: int, now_ns: int) -> bool:
        """True once the ownership is on disk, or after DISK_WAIT_NS.

        `persisted_seq` is the sequence number of the last completed state write.
        """
        return self.start_after_seq <= persisted_seq or now_ns - self.persist_requested_ns >= DISK_WAIT_NS

    def unblock_release(self, persisted_seq: int, now_ns: int) -> None:
        """Let heartbeats announce the release once it is on disk, or after DISK_WAIT_NS."""
        if self.release_after_seq <= persisted_seq or now_ns - self.persist_requested_ns >= DISK_WAIT_NS:
            self.release_after_seq = 0


class TakeoverClaim(Struct):
    """The timers of this node's attempt to take over a group. Timestamps are 0 when not set."""

    started_ns: int = 0  # when this node started probing whether the addresses are in use
    backoff_until_ns: int = 0  # until then this node defers to a competing claim
    contended_since_ns: int = 0  # start of the current series of back-offs

    def begin(self, now_ns: int) -> None:
        """Start or restart the period in which this node announces its takeover and probes the group's addresses."""
        self.started_ns = now_ns

    def back_off(self, until_ns: int, now_ns: int, deadtime_ns: int) -> bool:
        """Postpone the takeover until `until_ns` because another host seems to be claiming the address.

        Returns False, without postponing, once that has lasted for several deadtimes: a real peer would have taken the
        address by then. The host is then ignored for the same length of time, so that it cannot block the takeover
        forever.
        """
        limit_ns = max(MAX_BACKOFF_DEADTIMES * deadtime_ns, BACKOFF_LIMIT_FLOOR_NS)
        if now_ns - self.backoff_until_ns >= limit_ns:
            self.contended_since_ns = now_ns
        if now_ns - self.contended_since_ns >= limit_ns:
            return False
        self.backoff_until_ns = until_ns
        return True
