"""This node's name: whether this machine may speak in it, or another one has it.

Owns when a machine that booted begins to speak, and who of two machines of one name is the newcomer (safety.md 3,
decision 14). Invariant: one that refused does so for good; a recording alone makes nobody refuse who takes part. Must
not know leases or the daemon.
"""

from __future__ import annotations

from collections import OrderedDict

from msgspec import Struct, field

from hbcore.engine.pulse.peer_session import LISTEN_BEATS, LIVES_KEPT
from hbcore.model.config import Timing
from hbcore.model.events import Namesake
from hbcore.model.heartbeat import Beat, LifeKey, Mode


class OwnName(Struct):
    """`refused`: a machine that has my name was there before me. `namesake`: when one was last heard, and its MACs.
    Times in ns, 0 = never.
    """

    timing: Timing
    speaks_ns: int  # from when on it may; 0: the daemon's first words are to come
    proved_ns: int  # when another node first proved that it hears me
    refused: bool = False
    namesake: tuple[int, tuple[bytes, ...]] = (0, ())
    met_ns: int = 0  # when one was last told of
    lives: OrderedDict[LifeKey, int] = field(default_factory=OrderedDict)  # of other machines: their highest seq

    def may_speak(self, now_ns: int) -> bool:
        return 0 < self.speaks_ns <= now_ns

    def listen(self, now_ns: int) -> int:
        """Anew, before the first beat; when that is due."""
        self.speaks_ns = now_ns + LISTEN_BEATS * self.timing.keepalive_ns
        return self.speaks_ns

    def lives_on(self, beat: Beat, at_ns: int) -> bool:
        """Whether that machine says something new: what was recorded ends once. Who boots does not wait for it."""
        key, seq = beat.frame.life, beat.frame.seq
        before = self.lives.get(key, 0)
        self.lives[key] = max(seq, before)
        while len(self.lives) > LIVES_KEPT:
            self.lives.popitem(last=False)
        return seq > before > 0 or not self.may_speak(at_ns)

    def meet(self, at_ns: int, beat: Beat, *, holds: bool) -> Namesake | None:
        """Two machines of one name. One that holds nothing and has not been heard by the peer yet, or only just, is the
        newcomer, be it that its network came up late: it refuses, for good. One that takes part goes on, and nothing
        new is begun while it hears the other take part.
        """
        self.namesake = at_ns, beat.report.macs
        if beat.report.mode is Mode.REFUSED:
            return None
        heard = self.proved_ns and at_ns - self.proved_ns >= self.timing.deadtime_ns
        refused = self.refused or not (heard or holds) or not self.may_speak(at_ns)
        if refused is self.refused and at_ns - self.met_ns < self.timing.keepalive_ns:
            return None  # a flood of them is no more than one
        self.refused, self.met_ns = refused, at_ns
        return Namesake(at_ns, refused)
