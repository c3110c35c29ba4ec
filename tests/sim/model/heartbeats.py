"""Beats and their words as tuples, relative to the tick they were sent in and to the least epoch the writer knows.

Owns that shape. Invariant: a beat read back says the same to whoever hears it; lives are counted back from the present
one (0), which is LIFE. Must not know who hears it.
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec.structs import replace

from hbcore.model.heartbeat import (
    AGE_MAX_MS,
    Connectivity,
    Echo,
    GroupRunState,
    Heartbeat,
    HeartbeatHeader,
    NodeMode,
    NodeReport,
    OwnershipState,
)
from tests.sim.model.fields import DEAD, EPOCH, OLD
from tests.sim.model.node import LIFE, SEQS, TICK, Settings


class Word(NamedTuple):
    """Words of a cluster with one group, without what never changes."""

    mode: NodeMode
    stand: OwnershipState
    epoch: int
    state: GroupRunState
    ready: bool
    control: Connectivity


class Said(NamedTuple):
    """One beat. `ago`: ticks since it was sent; `seq` of its tick; `echo`: relative to that; `your`: whose nonce."""

    ago: int
    seq: int
    life: int
    your: int | None
    echo: int | None
    word: Word
    control_age_ms: int

    def raised(self, by: int) -> Said:
        return self._replace(word=self.word._replace(epoch=self.word.epoch + by)) if by else self

    def to_elder(self) -> Said:
        """Its receiver has begun another life since."""
        return self._replace(your=None if self.your is None else self.your - 1)


def tick_of(seq: int) -> int:
    """In which a beat of this number was sent."""
    return (seq - 1) // SEQS


class Beats:
    """`like`: words of the two nodes, from which is taken what never changes."""

    def __init__(self, settings: Settings, like: tuple[NodeReport, NodeReport]) -> None:
        self._settings, self._like = settings, like
        self._known: dict[tuple[int, Word], NodeReport] = {}

    def put(self, beat: Heartbeat, now: int, least: int) -> Said:
        frame = beat.header
        echo = frame.find_echo(1 - frame.node)
        (word,) = beat.report.groups
        tick = tick_of(frame.seq)
        first = tick * SEQS
        return Said(
            max(tick - now // TICK, -OLD),
            frame.seq - first,
            frame.incarnation - LIFE,
            None if echo is None else (echo.nonce - 1) // 10 - LIFE,
            None if echo is None else max(echo.seq - first, -(DEAD + 2) * SEQS),
            self.put_words(beat.report, least),
            beat.ping_ages_ms[0] if word.connectivity is Connectivity.OK else AGE_MAX_MS,  # else it is not asked for
        )

    def get(self, said: Said, sender: int, now: int) -> Heartbeat:
        settings = self._settings
        first = (now // TICK + said.ago) * SEQS
        other = 1 - sender
        echoes = () if said.your is None or said.echo is None else (
            Echo(other, settings.nonce(other, LIFE + said.your), first + said.echo),
        )  # fmt: skip
        frame = HeartbeatHeader(
            settings.config.cluster_id, sender, LIFE + said.life, 0, first + said.seq,
            settings.nonce(sender, LIFE + said.life), echoes,
        )  # fmt: skip
        return Heartbeat(frame, self.get_words(said.word, sender), (said.control_age_ms,))

    def put_words(self, words: NodeReport, least: int) -> Word:
        (w,) = words.groups
        assert not w.failed and not words.overrides
        return Word(words.mode, w.ownership, w.epoch - least, w.state, w.ready, w.connectivity)

    def get_words(self, word: Word, sender: int) -> NodeReport:
        known = self._known.get((sender, word))
        if known is None:
            like = self._like[sender]
            group = replace(
                like.groups[0], ownership=word.stand, epoch=EPOCH + word.epoch, state=word.state, ready=word.ready,
                connectivity=word.control,
            )  # fmt: skip
            known = self._known[sender, word] = replace(like, mode=word.mode, groups=(group,))
        return known
