"""Record the engine's events and effects, so that `hbctl replay` can reproduce its decisions.

Steps are buffered and written by a background thread, so the daemon's loop never waits for the disk. The buffer is
bounded. Whenever steps are lost, a new file starts with a checkpoint of the engine's state. A failing disk therefore
affects only the recordings.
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
from hbcore.engine import checkpoint
from hbcore.engine.engine import Engine
from hbcore.history import recording_retention
from hbcore.history.quota import RECORDINGS_DIR
from hbcore.history.recording_format import RecordedStep, RecordingEncoder, RecordingHeader
from hbcore.host import clock
from hbcore.host.process import threads
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.effects import Effect, LogCallback, LogEvent, RunOperation
from hbcore.model.events import Event

IDLE_FLUSH_INTERVAL_S = 60.0  # while the engine does nothing notable
ACTIVE_FLUSH_INTERVAL_S = 1.0  # after a notable effect
FLUSH_THRESHOLD_STEPS, MAX_PENDING_STEPS = 500, 4000  # buffered steps that force a write, or are discarded
ROTATE_UNCOMPRESSED_BYTES = 128 << 20  # per file
CLOSE_TIMEOUT_S = 0.5
MAX_EDIT_FILES = 20  # of a series of configuration changes without a fault, only the latest are kept


class _EditHeader(RecordingHeader, frozen=True):
    """The header of a file that begins with a configuration change."""


class EngineRecorder:
    """A wrapper that records each step of an engine. Every step, from the first, must go through it."""

    def __init__(self, engine: Engine, state_dir: Path, now_ns: int, log: LogCallback) -> None:
        self._engine = engine
        self._log = log
        self._executor = threads.start_pool(1, "recorder")
        self._files = RecordingFiles(state_dir / RECORDINGS_DIR)
        self._pending: list[RecordingHeader | RecordedStep] = []
        self._write_future: Future[None] | None = None
        self._flushed_ns = now_ns
        self._has_notable_effect = self._failed = False
        self._run_guarded(partial(self._start_file, now_ns))

    def step(self, now_ns: int, *events: Event) -> list[Effect]:
        """Call `Engine.step` and record the step, even if the engine raises an exception."""
        try:
            effects = self._engine.step(now_ns, *events)
        except Exception as error:
            self._run_guarded(partial(self._record_step, RecordedStep(now_ns, events, (), type(error).__name__)))
            raise
        self._run_guarded(partial(self._record_step, RecordedStep(now_ns, events, effects)))
        return effects

    def load_config(self, config: ClusterConfig, now_ns: int) -> None:
        """Call `Engine.load_config` and start a new file. Recordings hash arguments, so a load cannot be replayed."""
        self._engine.load_config(config, now_ns)
        self._has_notable_effect = True
        self._run_guarded(partial(self._start_file, now_ns, _EditHeader))

    def _run_guarded(self, operation: Callable[[], None]) -> None:
        """Run a recording operation. If it raises an exception, disable recording instead of crashing the daemon."""
        if self._failed:
            return
        try:
            operation()
        except Exception as error:
            self._failed = True
            self._pending.clear()
            self._log("recording-disabled", {"error": f"{type(error).__name__}: {error}"[:200]}, "warning")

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
        """True if no write is in progress."""
        return self._write_future is None or self._write_future.done()

    def close(self, timeout_s: float = CLOSE_TIMEOUT_S) -> None:
        """Flush the buffered steps, which may be written late or never if the disk is slow.

        This waits up to `timeout_s` for a write in progress, and as long again for the final one.
        """
        with contextlib.suppress(Exception):  # best effort at shutdown
            self._executor.submit(int).result(timeout_s)
            self._flush(self._flushed_ns)
            self._executor.submit(int).result(timeout_s)

    def _start_file(self, now_ns: int, header_type: type[RecordingHeader] = RecordingHeader) -> None:
        """Queue the header of a new file, with a checkpoint from which the next steps can be replayed."""
        self._file_started_ns = now_ns
        self._files.needs_rotation = False
        state = msgspec.Raw(checkpoint.encode(self._engine.checkpoint()))
        self._pending.append(header_type(__version__, self._engine.state.node_name, clock.unix_ns() - now_ns, state))

    def _flush(self, now_ns: int) -> None:
        if self.is_idle():
            if self._write_future is not None:
                self._write_future.result()
            pending = self._pending
            self._pending = []
            self._flushed_ns = now_ns
            self._has_notable_effect = False
            self._write_future = self._executor.submit(self._files.write, pending)


class RecordingFiles:
    """The writer of the recording files, which runs in the recorder's thread.

    Attributes:
        needs_rotation: The recorder must start a new file, because the current one is too large or a write failed.
    """

    def __init__(self, directory: Path) -> None:
        self.needs_rotation = False
        self._directory = directory
        self._encoder: RecordingEncoder | None = None  # after a failed write, None until the next header
        self._fd = -1
        self._incident_until = 0.0
        self._wall_offset_ns = 0
        self._named_at = 0.0
        self._edit_files: list[Path] = []  # those of the current series of changes, oldest first

    def write(self, items: Sequence[RecordingHeader | RecordedStep]) -> None:
        """Write the items, starting a new file at each header. A disk error sets `needs_rotation`."""
        try:
            for batch in split_by_file(items):
                if isinstance(batch[0], RecordingHeader):
                    self._open(batch[0])
                self._append(batch)
        except OSError:
            self._encoder = None
            self.needs_rotation = True

    def _open(self, header: RecordingHeader) -> None:
        self._close()
        self._wall_offset_ns = header.wall_ns
        started_at = clock.unix_ns() / SECOND
        recording_retention.prune(self._directory, started_at)
        # A name that a deletion has freed must not be used again, because names determine the order.
        self._named_at = max(started_at, self._named_at + 1) if self._edit_files else started_at
        path, self._fd = recording_retention.create_file(self._directory, self._named_at)
        self._encoder = RecordingEncoder()
        if started_at < self._incident_until:
            recording_retention.mark_incident(path)
        if isinstance(header, _EditHeader):
            self._edit_files.append(path)
        else:
            self._edit_files.clear()
        if len(self._edit_files) > MAX_EDIT_FILES:  # their checkpoints would push incidents out of the quota
            recording_retention.delete(self._edit_files.pop(0))

    def _append(self, items: Sequence[RecordingHeader | RecordedStep]) -> None:
        if self._encoder is None:
            return
        data = memoryview(self._encoder.encode(items))
        while data:
            data = data[os.write(self._fd, data) :]
        self.needs_rotation = self.needs_rotation or self._encoder.size > ROTATE_UNCOMPRESSED_BYTES
        if any(isinstance(item, RecordedStep) and _shows_fault(item) for item in items):
            self._edit_files.clear()
        if incident_times := [item.at_ns for item in items if isinstance(item, RecordedStep) and _is_incident(item)]:
            self._retain_incident_files(
                (incident_times[0] + self._wall_offset_ns) / SECOND,
                (incident_times[-1] + self._wall_offset_ns) / SECOND,
            )

    def _retain_incident_files(self, first: float, last: float) -> None:
        """Keep the recordings from around an incident for longer. `first` and `last` are its bounds in Unix time."""
        self._incident_until = last + recording_retention.INCIDENT_MARGIN_S
        for recording in recording_retention.list_recordings(self._directory):
            if not recording.incident and recording.ended_at >= first - recording_retention.INCIDENT_MARGIN_S:
                recording_retention.mark_incident(recording.path)

    def _close(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1
            self._encoder = None


def split_by_file(
    items: Sequence[RecordingHeader | RecordedStep],
) -> Iterator[Sequence[RecordingHeader | RecordedStep]]:
    """Split `items` before each header, so that each batch belongs to one file."""
    starts = [index for index, item in enumerate(items) if isinstance(item, RecordingHeader)]
    for start, end in zip([0, *starts], [*starts, len(items)], strict=True):
        if start < end:
            yield items[start:end]


def _is_notable(effect: Effect) -> bool:
    """True if the effect should be written soon: a log event, or an operation other than a status check."""
    return isinstance(effect, LogEvent) or (isinstance(effect, RunOperation) and effect.operation != "status")


def _shows_fault(step: RecordedStep) -> bool:
    """True if the step raised an exception, or logged a warning or an error."""
    severities = {effect.severity for effect in step.effects if isinstance(effect, LogEvent)}
    return bool(step.failure or severities & {"warning", "error"})


def _is_incident(step: RecordedStep) -> bool:
    """True if the step raised an exception, logged an error, or started or stopped a resource."""
    notable = [effect for effect in step.effects if _is_notable(effect)]
    return bool(step.failure) or any(
        not isinstance(effect, LogEvent) or effect.severity == "error" for effect in notable
    )
