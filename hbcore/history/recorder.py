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
from hbcore.daemon.state_writer import LogCallback
from hbcore.engine import checkpoint
from hbcore.engine.engine import Engine
from hbcore.history import recording_retention
from hbcore.history.quota import RECORDINGS_DIR
from hbcore.history.recording_format import RecordedStep, RecordingEncoder, RecordingHeader
from hbcore.host import clock
from hbcore.host.process import threads
from hbcore.model.config import SECOND
from hbcore.model.effects import Effect, LogEvent, RunOperation
from hbcore.model.events import Event

IDLE_FLUSH_INTERVAL_S = 60.0  # so seldom it is written while nothing is decided
ACTIVE_FLUSH_INTERVAL_S = 1.0  # ... and so soon after a decision
FLUSH_THRESHOLD_STEPS, MAX_PENDING_STEPS = 500, 4000  # that wait for their turn, and for a disk
ROTATE_UNCOMPRESSED_BYTES = 128 << 20  # bytes of one file, before they become small
CLOSE_TIMEOUT_S = 0.5


class EngineRecorder:
    """The engine is to be asked through it, from its first step on. `folder`: the node's state."""

    def __init__(self, engine: Engine, state_dir: Path, now_ns: int, log: LogCallback) -> None:
        self._engine, self._log = engine, log
        self._executor = threads.start_pool(1, "recorder")
        self._files = RecordingFiles(state_dir / RECORDINGS_DIR)
        self._pending: list[RecordingHeader | RecordedStep] = []
        self._write_future: Future[None] | None = None
        self._flushed_ns = now_ns
        self._has_notable_effect = self._failed = False
        self._run_guarded(partial(self._start_file, now_ns))

    def step(self, now_ns: int, *events: Event) -> list[Effect]:
        """As Engine.step, and it is kept, also where the engine fails."""
        try:
            effects = self._engine.step(now_ns, *events)
        except Exception as error:
            self._run_guarded(partial(self._record_step, RecordedStep(now_ns, events, (), type(error).__name__)))
            raise
        self._run_guarded(partial(self._record_step, RecordedStep(now_ns, events, effects)))
        return effects

    def _run_guarded(self, operation: Callable[[], None]) -> None:
        """No service depends on it: a mistake in here ends the recording, and not the daemon."""
        if self._failed:
            return
        try:
            operation()
        except Exception as error:
            self._failed = True
            self._pending.clear()
            self._log("recording-ended", {"error": f"{type(error).__name__}: {error}"[:200]}, "warning")

    def _record_step(self, step: RecordedStep) -> None:
        now_ns = step.at_ns
        self._pending.append(step)
        self._has_notable_effect = self._has_notable_effect or any(map(_is_notable, step.effects))
        if len(self._pending) > MAX_PENDING_STEPS:
            self._pending.clear()
            self._start_file(now_ns)
        elif (
            now_ns - self._file_started_ns >= recording_retention.FILE_DURATION_S * SECOND or self._files.needs_rotation
        ):
            self._start_file(now_ns)
        due = (
            now_ns - self._flushed_ns
            >= (ACTIVE_FLUSH_INTERVAL_S if self._has_notable_effect else IDLE_FLUSH_INTERVAL_S) * SECOND
        )
        if due or len(self._pending) >= FLUSH_THRESHOLD_STEPS:
            self._flush(now_ns)

    def is_idle(self) -> bool:
        """No write is under way, which a disk could hold."""
        return self._write_future is None or self._write_future.done()

    def close(self, timeout_s: float = CLOSE_TIMEOUT_S) -> None:
        """Write what there is; a disk that takes longer than that gets it later, or never."""
        with contextlib.suppress(Exception):  # nobody will write another
            self._executor.submit(int).result(timeout_s)
            self._flush(self._flushed_ns)
            self._executor.submit(int).result(timeout_s)

    def _start_file(self, now_ns: int) -> None:
        """What follows can be played from here on."""
        self._file_started_ns = now_ns
        self._files.needs_rotation = False
        state = msgspec.Raw(checkpoint.encode(self._engine.checkpoint()))
        self._pending.append(
            RecordingHeader(__version__, self._engine.state.node_name, clock.unix_ns() - now_ns, state)
        )

    def _flush(self, now_ns: int) -> None:
        if self.is_idle():
            if self._write_future is not None:
                self._write_future.result()
            pending, self._pending = self._pending, []
            self._flushed_ns, self._has_notable_effect = now_ns, False
            self._write_future = self._executor.submit(self._files.write, pending)


class RecordingFiles:
    """The files, in the recorder's thread. `full`: the next steps need a new beginning."""

    def __init__(self, directory: Path) -> None:
        self.needs_rotation = False
        self._directory = directory
        self._encoder: RecordingEncoder | None = (
            None  # none: the disk refused, and what comes before a beginning is of no use
        )
        self._fd = -1
        self._incident_until = 0.0
        self._wall_offset_ns = 0

    def write(self, items: Sequence[RecordingHeader | RecordedStep]) -> None:
        try:
            for batch in split_by_file(items):
                if isinstance(batch[0], RecordingHeader):
                    self._open(batch[0])
                self._append(batch)
        except OSError:
            self._encoder, self.needs_rotation = None, True

    def _open(self, header: RecordingHeader) -> None:
        self._close()
        self._wall_offset_ns = header.wall_ns
        started_at = clock.unix_ns() / SECOND
        recording_retention.prune(self._directory, started_at)
        path, self._fd = recording_retention.create_file(self._directory, started_at)
        self._encoder = RecordingEncoder()
        if started_at < self._incident_until:
            recording_retention.mark_incident(path)

    def _append(self, items: Sequence[RecordingHeader | RecordedStep]) -> None:
        if self._encoder is None:
            return
        data = memoryview(self._encoder.encode(items))
        while data:
            data = data[os.write(self._fd, data) :]
        self.needs_rotation = self.needs_rotation or self._encoder.size > ROTATE_UNCOMPRESSED_BYTES
        if incident_times := [item.at_ns for item in items if isinstance(item, RecordedStep) and _is_incident(item)]:
            self._retain_incident_files(
                (incident_times[0] + self._wall_offset_ns) / SECOND,
                (incident_times[-1] + self._wall_offset_ns) / SECOND,
            )

    def _retain_incident_files(self, first: float, last: float) -> None:
        """These files outlive the hour."""
        self._incident_until = last + recording_retention.INCIDENT_MARGIN_S
        for recording in recording_retention.list_recordings(self._directory):
            if not recording.incident and recording.ended_at >= first - recording_retention.INCIDENT_MARGIN_S:
                recording_retention.mark_incident(recording.path)

    def _close(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd, self._encoder = -1, None


def split_by_file(
    items: Sequence[RecordingHeader | RecordedStep],
) -> Iterator[Sequence[RecordingHeader | RecordedStep]]:
    """Parts, each of one file: but for the first one they begin with a Beginning."""
    starts = [index for index, item in enumerate(items) if isinstance(item, RecordingHeader)]
    for start, end in zip([0, *starts], [*starts, len(items)], strict=True):
        if start < end:
            yield items[start:end]


def _is_notable(effect: Effect) -> bool:
    """A person may want to know of it soon."""
    return isinstance(effect, LogEvent) or (isinstance(effect, RunOperation) and effect.operation != "status")


def _is_incident(step: RecordedStep) -> bool:
    """Something went wrong, or a service starts or stops."""
    notable = [effect for effect in step.effects if _is_notable(effect)]
    return bool(step.failure) or any(
        not isinstance(effect, LogEvent) or effect.severity == "error" for effect in notable
    )
