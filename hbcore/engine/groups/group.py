"""One resource group on this node, and where each of its facts stands.

Owns by which definition it runs, and what the host says of it; each other part owns itself: the right to the group, the
sequence of its resources, the claim, its failbacks, and who answers for its addresses.
Must not decide.
"""

from __future__ import annotations

import zlib
from dataclasses import dataclass, field

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.groups.address_probe import Probing
from hbcore.engine.groups.blockers import Obstacle
from hbcore.engine.groups.failback import Failback
from hbcore.engine.groups.lifecycle import Phase, Sequence
from hbcore.engine.groups.log_buffer import Notes, listed
from hbcore.engine.groups.ownership import Claim, Right
from hbcore.engine.groups.vote import Ballot
from hbcore.model.config import RELATIONS, SECOND, GroupDef, Weight
from hbcore.model.effects import StoredGroup
from hbcore.model.events import Done, GroupFacts, Outcome
from hbcore.model.heartbeat import Stand

CONFLICT_OVER_NS = 10 * SECOND  # so long without a sign of the foreign holder, and the conflict is over


class Conflict(Struct):
    """A foreign machine says that it has an address of the group: when last, 0 = never, and its MAC as text."""

    at_ns: int = 0
    mac: str = ""


@dataclass(slots=True)
class Group:
    definition: GroupDef  # what it runs by
    deadtime_ns: int
    written: GroupDef  # the definition of this node's files
    number: int  # the group's name in heartbeats
    digest: int  # of `written`
    notes: Notes
    sequence: Sequence
    probing: Probing
    right: Right = field(default_factory=Right)
    failback: Failback = field(default_factory=Failback)
    claim: Claim = field(default_factory=Claim)
    ballot: Ballot = field(default_factory=Ballot)  # where a majority decides
    conflict: Conflict = field(default_factory=Conflict)
    facts: GroupFacts = field(default_factory=lambda: GroupFacts("", problem=Obstacle.UNSEEN))
    agreed: GroupDef | None = None  # the definition that both nodes had last
    cleared: int = 0  # version of the operator's last clear that was obeyed
    row: str = ""  # of the table, as it decided last
    settled: bool = False  # the other node is lost for so long, with control ok, that nobody else can be meant (O7)
    # its owner is lost, and this node may not take it yet (hbcore/engine/policy/delayed_takeover.py)
    waits: bool = False
    isolated_ns: int = 0  # since when nothing at all is reached from here, 0 = something is
    rests_until_ns: int = 0  # up to then only news can change what is decided (hbcore/engine/idle_groups.py)

    @classmethod
    def of(cls, definition: GroupDef, deadtime_ns: int) -> Group:
        """One of which nothing is known yet."""
        notes, number = Notes(definition.name), zlib.crc32(definition.name.encode())
        group = cls(
            definition, deadtime_ns, definition, number, definition.digest(), notes, Sequence(notes),
            Probing((), deadtime_ns),
        )  # fmt: skip
        group.use(definition)
        return group

    def use(self, definition: GroupDef) -> None:
        """Run by this definition; resources of the same name keep their state. What the host said was of another one:
        until it looked again nothing starts, so pulse's places and the gates are always those of what runs.
        """
        self.definition = definition
        self.sequence.use(definition.resources)
        self.probing = Probing(tuple(a.ip for a in definition.addresses), self.deadtime_ns)
        self.facts = replace(self.facts, problem=Obstacle.UNSEEN)

    @property
    def definitions(self) -> tuple[GroupDef, ...]:
        """All that may run here, the one in use first."""
        return tuple(d for d in (self.definition, self.written, self.agreed) if d is not None)

    # -- what it is ----------------------------------------------------------------------------------------------------

    @property
    def name(self) -> str:
        return self.definition.name

    @property
    def phase(self) -> Phase:
        return self.sequence.phase

    @property
    def owner(self) -> bool:
        return self.right.owner

    @property
    def light(self) -> bool:
        return self.definition.weight is Weight.LIGHT

    @property
    def gated(self) -> bool:
        """The kernel's guard has its addresses. Heavy ones go on unmanaged rather than silent (safety.md 6)."""
        return self.definition.gated

    @property
    def holding(self) -> bool:
        """Its lease is kept: mine by right, or found running (also while that is being claimed)."""
        if self.owner:
            return self.phase is not Phase.IDLE
        return self.phase is Phase.FOUND or (self.phase is Phase.CLAIMING and bool(self.sequence.running))

    @property
    def standing(self) -> tuple[object, ...]:
        """What of its own the table's inputs are made of."""
        return self.right.epoch, self.right.mine, self.right.confirmed, self.settled

    @property
    def stand(self) -> Stand:
        """A release is said only after the disk has it."""
        if self.owner or self.right.release_after or self.phase is Phase.FOUND:
            return Stand.HOLDS
        if self.phase is Phase.CLAIMING:
            return Stand.CLAIMS
        return Stand.RELEASED if self.right.released else Stand.NONE

    # -- what is kept over a restart of the daemon ---------------------------------------------------------------------

    def stored(self) -> StoredGroup:
        used = None if self.definition == self.written else self.definition
        right, failback = self.right, self.failback
        return StoredGroup(
            self.name,
            right.epoch,
            right.mine,
            self.sequence.failed,
            failback.past_s,
            failback.manual,
            self.agreed,
            used,
            "" if self.light else self.ballot.vote or self.ballot.unlisted,
            0 if self.light else self.ballot.life,
            self.sequence.doubted,
        )

    def restore(self, old: StoredGroup, *, resumed: bool) -> None:
        """Go on from there. `resumed`: this daemon follows one that died just now, so what runs was started by that."""
        self.right = Right(old.epoch, old.mine)
        self.failback = Failback(old.failbacks, old.manual)
        self.agreed = old.agreed and self._without_removed_names(old.agreed)
        if not self.light:
            self.ballot.vote, self.ballot.life = old.vote, old.vote_life
        self.sequence.doubted = old.doubted or (old.failed and not resumed)
        if resumed:
            self.sequence.resume(failed=old.failed)
            if old.used is not None:  # what runs is asked, kept and stopped by what it was started by
                self.use(self._without_removed_names(old.used))

    def _without_removed_names(self, stored: GroupDef) -> GroupDef:
        """Adapt a stored definition to the current servers, and drop constraints that have been removed since."""
        written = self.written
        prefer = stored.prefer if set(stored.prefer) == set(written.prefer) else written.prefer
        constraints = {
            kind: tuple(name for name in getattr(stored, kind) if name in getattr(written, kind)) for kind in RELATIONS
        }
        return replace(stored, prefer=prefer, **constraints)

    # -- what happened -------------------------------------------------------------------------------------------------

    def done(self, now_ns: int, event: Done) -> bool:
        """Take an operation's result; False where it is not one of mine."""
        if not self.sequence.done(now_ns, event):
            return False
        if event.outcome is Outcome.UNREADY:
            self.facts = replace(self.facts, problem=Obstacle.UNSEEN)
        return True

    def conflicts(self, now_ns: int, mac: bytes) -> None:
        """A foreign machine says that it has an address of ours; told when it begins, alarmed while it lasts."""
        text = mac.hex(":")
        if text != self.conflict.mac or now_ns - self.conflict.at_ns >= CONFLICT_OVER_NS:
            code, args = self.conflicted
            self.notes.add(code, "error", "failure", mac=text, **args)
        self.conflict = Conflict(now_ns, text)

    @property
    def conflicted(self) -> tuple[str, dict[str, str]]:
        """The sentence on a machine that answers for my addresses, and what it names. A load balancer's real servers
        have them, too: one that answers is set up wrongly, for all of them.
        """
        ips = self.probing.ips
        if not self.definition.director:
            return "vip-conflict", {"ip": listed(ips)}
        return "vip-conflict-director", {"ip": listed(ips), "address": next(iter(ips), "")}
