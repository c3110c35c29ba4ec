"""What a node remembers over a restart: STATE/state.json is the engine's, STATE/incarnation.json is pulse's.

Owns their names, their formats, and what a node does that lost them: it starts as one that knows nothing, which claims
nothing by a stored right. Invariant: what was lost is told to whoever asked, and through the environment to the daemons
of this life. Must not know what the engine makes of it.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import MutableMapping
from pathlib import Path

import msgspec

from hbcore.host.storage import atomic_file
from hbcore.host.storage.atomic_file import QuarantinedFile
from hbcore.model.effects import StoredState

STATE_FILE, STATE_FORMAT = "state.json", 1
INCARNATION_FILE, INCARNATION_FORMAT = "incarnation.json", 1
WRITE_TIMEOUT_S = 2.0  # a disk that stands still delays a start by no more
QUARANTINED_ENV = "HBCORE_LOST"  # from hbcored, which reads the files first, to the daemons it starts


def load(directory: Path, unix_s: int) -> tuple[StoredState, QuarantinedFile | None]:
    """What the engine stored last. Raises FileTrouble where the file is newer or unreadable, OSError."""
    stored, quarantined = atomic_file.read_or_quarantine(directory / STATE_FILE, STATE_FORMAT, StoredState, unix_s)
    return stored or StoredState(), quarantined


def save(directory: Path, stored: StoredState) -> None:
    """Blocks until the disk has it. Raises OSError."""
    atomic_file.write(directory / STATE_FILE, STATE_FORMAT, stored, reserve=True)


def probe_write(directory: Path) -> None:
    """Test with a real write whether `save` would succeed. Blocks. Raises OSError."""
    atomic_file.probe_write(directory / STATE_FILE)


def advance_incarnation(directory: Path, unix_s: int) -> tuple[int, QuarantinedFile | None]:
    """max(stored + 1, unix time), durable before the first beat (safety.md 3), unless the disk refuses or stands still:
    then the daemon says so, and writes it as soon as that is possible (`keep`).
    """
    stored, quarantined = atomic_file.read_or_quarantine(directory / INCARNATION_FILE, INCARNATION_FORMAT, int, unix_s)
    incarnation = max((stored or 0) + 1, unix_s)

    def write() -> None:
        with contextlib.suppress(OSError):
            save_incarnation(directory, incarnation)

    writer = threading.Thread(target=write, name="incarnation", daemon=True)
    writer.start()
    writer.join(WRITE_TIMEOUT_S)
    return incarnation, quarantined


def save_incarnation(directory: Path, incarnation: int) -> None:
    """Blocks until the disk has it. Raises OSError."""
    directory.mkdir(mode=0o750, parents=True, exist_ok=True)
    path = directory / INCARNATION_FILE
    with contextlib.suppress(atomic_file.StateFileError):
        if atomic_file.read(path, INCARNATION_FORMAT, int) == incarnation:
            return
    atomic_file.write(path, INCARNATION_FORMAT, incarnation, reserve=True)


def export_quarantined(files: list[QuarantinedFile], env: MutableMapping[str, str] = os.environ) -> None:
    """Leave word of what was set aside to the daemons of this life."""
    env[QUARANTINED_ENV] = msgspec.json.encode(files).decode()


def get_quarantined(env: MutableMapping[str, str] = os.environ) -> list[QuarantinedFile]:
    return msgspec.json.decode(env.get(QUARANTINED_ENV, "[]"), type=list[QuarantinedFile])
