"""Keep cluster events across restarts, since Pacemaker records only the last operation of each resource.

Events are appended to a size-limited JSON Lines file in a background thread. If the disk is full or hangs, events are
not saved, but nothing else is affected.
"""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

import msgspec

from hbcore.api.schema import ClusterEvent
from hbcore.host.process.async_writer import AsyncWriter

DEFAULT_PATH = Path("/var/lib/hbcore/pacemaker-events")
MAX_FILE_BYTES = 8 << 20  # per file; one rotated file is kept


class PacemakerEventStore:
    """An append-only file of cluster events."""

    def __init__(self, path: Path = DEFAULT_PATH) -> None:
        self._path = path
        self._writer = AsyncWriter(self._write, lambda _: b"")

    def read(self) -> list[ClusterEvent]:
        """Return the stored events, oldest first. Invalid lines, such as one truncated by a power loss, are skipped."""
        events = []
        for path in (self._rotated_path, self._path):
            with contextlib.suppress(OSError):
                for line in path.read_bytes().splitlines():
                    with contextlib.suppress(msgspec.DecodeError):
                        events.append(msgspec.json.decode(line, type=ClusterEvent))
        return events

    def add(self, event: ClusterEvent) -> None:
        """Queue an event for writing, without waiting for the disk."""
        self._writer.put(msgspec.json.encode(event) + b"\n")

    def flush(self, timeout_s: float) -> bool:
        """Wait until all queued events are written. Return False on timeout."""
        return self._writer.flush(timeout_s)

    @property
    def _rotated_path(self) -> Path:
        return self._path.with_name(f"{self._path.name}.1")

    def _write(self, line: bytes) -> None:
        with contextlib.suppress(OSError):
            self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            fd = os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
            try:
                os.write(fd, line)
                full = os.fstat(fd).st_size > MAX_FILE_BYTES
            finally:
                os.close(fd)
            if full:
                self._path.replace(self._rotated_path)
