"""This node's ownership of one group (safety.md 2), and its pending claim to the group (decision 15).

Only these classes change their fields. Ownership is released with a higher epoch than either node has seen, and the
peer learns of the release only after it is on disk. `hbcore.engine.policy.ownership_transfer` decides when it moves.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.config import MS, SECOND

DISK_WAIT_NS = 200 * MS  # safety.md 8: a takeover does not wait longer for a disk that is full or stands still

PATIENCE_DEADTIMES, PATIENCE_NS = 4, 2 * SECOND  # so long rivals in a row hold back a claim: the longer of the two


class Right(Struct):
    """Times in ns, 0 = never."""

    epoch: int = 0
    mine: bool = False
    confirmed: bool = False  # proved since this boot; one that was only stored starts nothing
    licence: str = ""  # by what it came here: a claim's row, "release", "bye", "found" or "stored"
    contested: bool = False  # the other node held the group, too
    released: bool = False  # this node's last word was a release, which nobody took yet
    left_until_ns: int = 0  # so long the group is the other node's to take
    passed_ns: int = 0  # when it was last given away while the group did not run
    start_after: int = 0  # number of the Persist that a start waits for
    release_after: int = 0  # ... that the word of a release waits for, 0 = the disk has it
    written_ns: int = 0  # when that Persist was asked for
    held_epoch: int = 0  # the epoch before the release

    @property
    def owner(self) -> bool:
        return self.mine and self.confirmed

    @property
    def shown_epoch(self) -> int:
        """What heartbeats say: of a release that waits for the disk they know nothing yet."""
        return self.held_epoch if self.release_after else self.epoch

    def take(self, epoch: int, licence: str, persist: int, now_ns: int) -> None:
        """It is this node's; `persist`: number of the Persist that has this."""
        self.mine = self.confirmed = True
        self.epoch, self.licence = epoch, licence
        self.released = False
        self.start_after, self.written_ns = persist, now_ns

    def prove(self, epoch: int, licence: str) -> None:
        """What this node already runs, or had stored, is its own."""
        self.mine = self.confirmed = True
        self.epoch, self.licence = epoch, licence

    def doubt(self) -> None:
        """It has to be proved anew."""
        self.confirmed = False

    def lose(self, epoch: int) -> None:
        """The other node has it, with this epoch."""
        self.mine = self.confirmed = False
        self.epoch = epoch

    def release(self, known_epoch: int, persist: int, now_ns: int) -> None:
        """It is given away, above this node's epoch and the one that the other node knows."""
        self.held_epoch = self.epoch
        self.lose(max(self.epoch, known_epoch) + 1)
        self.release_after, self.written_ns = persist, now_ns

    def leave(self, until_ns: int) -> None:
        """The group is the other node's to take until then."""
        self.released, self.left_until_ns = True, until_ns

    def heard_taken(self) -> None:
        """The other node took what this one released."""
        self.released = False

    def pass_on(self, now_ns: int) -> None:
        self.passed_ns = now_ns

    def contest(self, contested: bool) -> None:
        self.contested = contested

    # -- the disk ------------------------------------------------------------------------------------------------------

    def may_start(self, persisted: int, now_ns: int) -> bool:
        """Whether the disk has it, or had its time. `persisted`: number of the last Persist that was carried out."""
        return self.start_after <= persisted or now_ns - self.written_ns >= DISK_WAIT_NS

    def may_tell(self, persisted: int, now_ns: int) -> None:
        """From now on a release may be told of, where the disk has it or had its time."""
        if self.release_after <= persisted or now_ns - self.written_ns >= DISK_WAIT_NS:
            self.release_after = 0


class Claim(Struct):
    """Times in ns, 0 = never."""

    begun_ns: int = 0  # since when it looks whether anybody has the addresses
    backoff_ns: int = 0  # so long it gives way
    rivals_ns: int = 0  # since when rivals make it do so again and again

    def begin(self, now_ns: int) -> None:
        """Look from now on, also again."""
        self.begun_ns = now_ns

    def give_way(self, until_ns: int, now_ns: int, deadtime_ns: int) -> bool:
        """Somebody wants the address, too: wait. False: not any more.

        The other node takes it in that time; who does not, or is no node at all, is then passed over for as long.
        """
        patience_ns = max(PATIENCE_DEADTIMES * deadtime_ns, PATIENCE_NS)
        if now_ns - self.backoff_ns >= patience_ns:
            self.rivals_ns = now_ns
        if now_ns - self.rivals_ns >= patience_ns:
            return False
        self.backoff_ns = until_ns
        return True
