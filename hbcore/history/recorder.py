"""What the engine was told and what it decided, kept so that it can be played again (`hbctl replay`).

Owns what waits for the disk, and the thread that writes it. Invariant: the daemon's loop never waits; what waits is
bounded, and where a step is missing a new file begins, with what the engine knows then. A disk that takes nothing costs
recordings, and nothing else. Must not know what a decision means.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from functools import partial
from pathlib import Path

import msgspec

from hbcore import __version__
from hbcore.daemon.state_writer import Told
from hbcore.engine import checkpoint
from hbcore.engine.engine import Engine
from hbcore.history import recording_retention
from hbcore.history.quota import RECORDINGS
from hbcore.history.recording_format import Beginning, Step, Writer
from hbcore.host import clock
from hbcore.host.process import threads
from hbcore.model.config import SECOND
from hbcore.model.effects import Effect, LogEvent, RunOperation
from hbcore.model.events import Event

REST_S = 60.0  # so seldom it is written while nothing is decided
NEWS_S = 1.0  # ... and so soon after a decision
SOME_STEPS, MOST_STEPS = 500, 4000  # that wait for their turn, and for a disk
MOST_PLAIN = 128 << 20  # bytes of one file, before they become small
CLOSE_S = 0.5


class Recorder:
    """The engine is to be asked through it, from its first step on. `folder`: the node's state."""

    def __init__(self, engine: Engine, folder: Path, now_ns: int, told: Told) -> None:
        self._engine, self._told = engine, told
        self._thread = threads.start_pool(1, "recorder")
        self._tape = Tape(folder / RECORDINGS)
        self._waiting: list[Beginning | Step] = []
        self._writing: Future[None] | None = None
        self._written_ns = now_ns
        self._news = self._broken = False
        self._safely(partial(self._begin, now_ns))

    def step(self, now_ns: int, *events: Event) -> list[Effect]:
        """As Engine.step, and it is kept, also where the engine fails."""
        try:
            effects = self._engine.step(now_ns, *events)
        except Exception as error:
            self._safely(partial(self._take, Step(now_ns, events, (), type(error).__name__)))
            raise
        self._safely(partial(self._take, Step(now_ns, events, effects)))
        return effects

    def _safely(self, work: Callable[[], None]) -> None:
        """No service depends on it: a mistake in here ends the recording, and not the daemon."""
        if self._broken:
            return
        try:
            work()
        except Exception as error:
            self._broken = True
            self._waiting.clear()
            self._told("recording-ended", {"error": f"{type(error).__name__}: {error}"[:200]}, "warning")

    def _take(self, step: Step) -> None:
        now_ns = step.at_ns
        self._waiting.append(step)
        self._news = self._news or any(map(_tells, step.effects))
        if len(self._waiting) > MOST_STEPS:
            self._waiting.clear()
            self._begin(now_ns)
        elif now_ns - self._begun_ns >= recording_retention.FILE_S * SECOND or self._tape.full:
            self._begin(now_ns)
        due = now_ns - self._written_ns >= (NEWS_S if self._news else REST_S) * SECOND
        if due or len(self._waiting) >= SOME_STEPS:
            self._write(now_ns)

    def idle(self) -> bool:
        """No write is under way, which a disk could hold."""
        return self._writing is None or self._writing.done()

    def close(self, limit_s: float = CLOSE_S) -> None:
        """Write what there is; a disk that takes longer than that gets it later, or never."""
        with contextlib.suppress(Exception):  # nobody will write another
            self._thread.submit(int).result(limit_s)
            self._write(self._written_ns)
            self._thread.submit(int).result(limit_s)

    def _begin(self, now_ns: int) -> None:
        """What follows can be played from here on."""
        self._begun_ns = now_ns
        self._tape.full = False
        state = msgspec.Raw(checkpoint.encode(self._engine.checkpoint()))
        self._waiting.append(Beginning(__version__, self._engine.state.node_name, clock.unix_ns() - now_ns, state))

    def _write(self, now_ns: int) -> None:
        if self.idle():
            if self._writing is not None:
                self._writing.result()
            waiting, self._waiting = self._waiting, []
            self._written_ns, self._news = now_ns, False
            self._writing = self._thread.submit(self._tape.write, waiting)


class Tape:
    """The files, in the recorder's thread. `full`: the next steps need a new beginning."""

    def __init__(self, folder: Path) -> None:
        self.full = False
        self._folder = folder
        self._writer: Writer | None = None  # none: the disk refused, and what comes before a beginning is of no use
        self._fd = -1
        self._incident_until = 0.0
        self._wall_ns = 0

    def write(self, items: Sequence[Beginning | Step]) -> None:
        try:
            for part in files(items):
                if isinstance(part[0], Beginning):
                    self._open(part[0])
                self._append(part)
        except OSError:
            self._writer, self.full = None, True

    def _open(self, beginning: Beginning) -> None:
        self._close()
        self._wall_ns = beginning.wall_ns
        begun = clock.unix_ns() / SECOND
        recording_retention.tidy(self._folder, begun)
        path, self._fd = recording_retention.create(self._folder, begun)
        self._writer = Writer()
        if begun < self._incident_until:
            recording_retention.keep(path)

    def _append(self, items: Sequence[Beginning | Step]) -> None:
        if self._writer is None:
            return
        data = memoryview(self._writer.write(items))
        while data:
            data = data[os.write(self._fd, data) :]
        self.full = self.full or self._writer.size > MOST_PLAIN
        if moments := [one.at_ns for one in items if isinstance(one, Step) and _incident(one)]:
            self._keep((moments[0] + self._wall_ns) / SECOND, (moments[-1] + self._wall_ns) / SECOND)

    def _keep(self, first: float, last: float) -> None:
        """These files outlive the hour."""
        self._incident_until = last + recording_retention.AROUND_S
        for one in recording_retention.listed(self._folder):
            if not one.incident and one.ended >= first - recording_retention.AROUND_S:
                recording_retention.keep(one.path)

    def _close(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd, self._writer = -1, None


def files(items: Sequence[Beginning | Step]) -> Iterator[Sequence[Beginning | Step]]:
    """Parts, each of one file: but for the first one they begin with a Beginning."""
    starts = [number for number, item in enumerate(items) if isinstance(item, Beginning)]
    for first, after in zip([0, *starts], [*starts, len(items)], strict=True):
        if first < after:
            yield items[first:after]


def _tells(effect: Effect) -> bool:
    """A person may want to know of it soon."""
    return isinstance(effect, LogEvent) or (isinstance(effect, RunOperation) and effect.operation != "status")


def _incident(step: Step) -> bool:
    """Something went wrong, or a service starts or stops."""
    told = [one for one in step.effects if _tells(one)]
    return bool(step.failure) or any(not isinstance(one, LogEvent) or one.severity == "error" for one in told)
