"""Another node as pulse hears it: its lives, which of them is the present one, and what that one proved.

Owns order, replay and restarts of one node's beats (safety.md 3). Invariant: a beat that does not echo my nonce, or was
seen before, changes nothing but which nonce I echo; a life that ended does not come back. Must not know leases, the
daemon, or what its report means.
"""

from __future__ import annotations

from collections import OrderedDict
from enum import StrEnum

from msgspec import Struct, field

from hbcore.model.config import Timing
from hbcore.model.heartbeat import Beat, Echo, LifeKey, Mode, NodeReport

LIVES_KEPT = 64  # lives of a node remembered for this boot
CANDIDATES_KEPT = 16
LISTEN_BEATS = 2  # so long a machine that booted listens for its own name before it speaks


class Class(StrEnum):
    """What a well-formed beat is to me; each datagram is counted in exactly one of these or of the codec's rejects."""

    ACCEPTED = "accepted"
    REPEAT = "repeat"  # the same beat by another link
    OWN = "own"  # my own multicast copy
    NAMESAKE = "namesake"  # another machine's, that has my name
    REPLAYED = "replayed"
    UNPROVEN = "unproven"  # does not echo my nonce
    LISTED = "listed"  # no beat, but a page of the peer's connections (hbcore/model/tcp_flows.py)


class Life(Struct):
    """One life of a node's pulse: its nonce and the highest seq by link."""

    nonce: int
    seq: int = 0
    heard_ns: int = 0
    by_link: dict[str, int] = field(default_factory=dict)


class Kept(Struct, frozen=True):
    """Of a Correspondent, for a pulse that goes on in the place of this one."""

    lives: tuple[tuple[LifeKey, Life], ...]
    current: LifeKey | None
    heard_ns: int
    echo_ns: int
    left: bool
    votes: dict[int, int]
    voted_ns: int


class Correspondent(Struct):
    """Times in ns, 0 = never. `beside`: when a life of its name was last heard that came while the present one lives,
    and the MACs of that machine.
    """

    timing: Timing
    lives: OrderedDict[LifeKey, Life] = field(default_factory=OrderedDict)
    current: LifeKey | None = None
    candidates: OrderedDict[LifeKey, Life] = field(default_factory=OrderedDict)  # may begin, once they echo my nonce
    heard_ns: int = 0  # arrival of its newest proven beat
    echo_ns: int = 0  # when I sent the newest beat that it echoed
    left: bool = False
    beside: tuple[int, tuple[bytes, ...]] = (0, ())
    report: NodeReport | None = None  # of its newest beat
    votes: dict[int, int] = field(default_factory=dict)  # by group, as that report has them
    voted_ns: int = 0  # when I sent the beat that its newest one echoes: its votes are no older

    def hear(self, link: str, at_ns: int, beat: Beat, echo_ns: int) -> Class:
        """Judge a beat that echoes my nonce. `echo_ns`: when I sent the one that it echoes, 0 = too long ago."""
        frame, key = beat.frame, beat.frame.life
        life = self.lives.get(key)
        if life is None:
            if not self._may_begin(key, at_ns):
                return Class.REPLAYED
            life = self.lives[key] = Life(frame.nonce)
            while len(self.lives) > LIVES_KEPT:
                self.lives.popitem(last=False)
        elif key != self.current:
            return Class.REPLAYED  # a life that ended does not come back
        if frame.seq <= life.by_link.get(link, 0) or frame.seq + self._window() < life.seq:
            return Class.REPLAYED
        self.current = key
        self.candidates.clear()
        life.by_link[link] = frame.seq
        repeat = frame.seq <= life.seq
        life.seq = max(life.seq, frame.seq)
        self.echo_ns = max(self.echo_ns, echo_ns)
        if repeat:  # no sign of life beyond the first copy: anybody can send it on a link where it did not come
            return Class.REPEAT
        life.heard_ns = self.heard_ns = max(self.heard_ns, at_ns)
        self.left = beat.report.mode is Mode.BYE
        self.voted_ns = echo_ns
        if beat.report is not self.report:
            self.report = beat.report
            self.votes = {group.group: group.vote for group in beat.report.groups if group.vote}
        return Class.ACCEPTED

    def keep(self) -> Kept:
        return Kept(
            tuple(self.lives.items()), self.current, self.heard_ns, self.echo_ns, self.left, self.votes, self.voted_ns
        )

    def go_on(self, kept: Kept) -> None:
        self.lives, self.current = OrderedDict(kept.lives), kept.current
        self.heard_ns, self.echo_ns, self.left = kept.heard_ns, kept.echo_ns, kept.left
        self.votes, self.voted_ns = kept.votes, kept.voted_ns

    def unproven(self, beat: Beat, at_ns: int) -> None:
        """Remember whose nonce to echo, so that a fresh peer can prove itself."""
        frame = beat.frame
        if frame.life in self.lives:
            return
        if self._may_begin(frame.life, at_ns):
            self.candidates.pop(frame.life, None)
            self.candidates[frame.life] = Life(frame.nonce, frame.seq, at_ns)
            while len(self.candidates) > CANDIDATES_KEPT:
                self.candidates.popitem(last=False)
        else:
            self.beside = at_ns, beat.report.macs

    def whose(self, life: LifeKey) -> Class:
        """LISTED where it is the present life, which has proved itself by its beats."""
        if life == self.current:
            return Class.LISTED
        return Class.REPLAYED if life in self.lives else Class.UNPROVEN

    def echo(self, node: int, now_ns: int, seq: int) -> Echo | None:
        """What my beat of this `seq` says of it: its present life; every other time one of those which want to prove
        themselves, so that strangers with the key cannot come between two nodes that hear each other."""
        life = self.lives[self.current] if self.current else None
        if self.candidates and (life is None or seq % 2):
            key = next(iter(self.candidates))  # each in its turn: one that lives answers, a recorded one never does
            self.candidates.move_to_end(key)
            life = self.candidates[key]
        if life is None:
            return None
        return Echo(node, life.nonce, life.seq, min(2**32 - 1, max(0, now_ns - life.heard_ns) // 1000))

    def in_time(self, now_ns: int) -> bool:
        """Its heartbeats come in time."""
        return now_ns - self.heard_ns < 3 * self.timing.keepalive_ns // 2

    def links(self, lag: int) -> list[str]:
        """By which its present life is heard, at most so many heartbeats behind."""
        life = self.lives[self.current] if self.current else None
        return [link for link, seq in life.by_link.items() if life.seq - seq <= lag] if life else []

    def _window(self) -> int:
        """How far another link may lag behind: the beats of two deadtimes."""
        return 2 * self.timing.deadtime_ns // self.timing.keepalive_ns

    def _may_begin(self, key: LifeKey, at_ns: int) -> bool:
        """Only after the present one fell silent: a newer one for as long as who boots listens, so that a copy of a
        machine that lives is not followed; an older one (a reinstalled node) for D.
        """
        if self.current is None:
            return True
        newer = key[:2] > self.current[:2]
        silent_ns = LISTEN_BEATS * self.timing.keepalive_ns if newer else self.timing.deadtime_ns
        return at_ns - self.lives[self.current].heard_ns >= silent_ns
