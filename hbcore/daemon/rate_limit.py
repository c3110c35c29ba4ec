"""Events that say the same again and again: some are told, the rest is counted and told in one sentence.

A host on the network causes some events as often as it likes (ARP from ever new hardware addresses), and a service that
dies at once causes others. Neither may fill the log's disk, nor wash out what else happened. Must not know sentences.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.effects import Note

MOST = 10  # of one code about one thing, in PERIOD_S
MOST_ORDERED = 100  # of those that an operator caused
PERIOD_S = 60.0
KINDS = 1000  # of which they are counted apart; what is about more things than that counts as one


class _Run(Struct):
    begun_s: float
    last: Note
    count: int = 0


class Repeats:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self._runs: dict[tuple[str, str], _Run] = {}

    def tells(self, note: Note, now_s: float) -> bool:
        """Whether this one is to be told."""
        kind = (note.code, note.about) if note.actor is None else ("ordered", str(note.actor.uid))
        if kind not in self._runs and len(self._runs) >= KINDS:
            kind = (note.code, "")
        run = self._runs.setdefault(kind, _Run(now_s, note))
        run.last, run.count = note, run.count + 1
        return run.count <= _most(note)

    def over(self, now_s: float) -> list[tuple[Note, int]]:
        """Runs that ended: the last note of each, and how many were not told."""
        ended = [kind for kind, run in self._runs.items() if now_s - run.begun_s >= PERIOD_S]
        runs = [self._runs.pop(kind) for kind in ended]
        return [(run.last, run.count - _most(run.last)) for run in runs if run.count > _most(run.last)]


def _most(note: Note) -> int:
    return MOST if note.actor is None else MOST_ORDERED
