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
from hbcore.host.storage.atomic_file import Kept
from hbcore.model.effects import StoredState

STATE, STATE_FORMAT = "state.json", 1
INCARNATION, INCARNATION_FORMAT = "incarnation.json", 1
DISK_S = 2.0  # a disk that stands still delays a start by no more
LOST = "HBCORE_LOST"  # from hbcored, which reads the files first, to the daemons it starts


def load(folder: Path, unix_s: int) -> tuple[StoredState, Kept | None]:
    """What the engine stored last. Raises FileTrouble where the file is newer or unreadable, OSError."""
    stored, kept = atomic_file.recover(folder / STATE, STATE_FORMAT, StoredState, unix_s)
    return stored or StoredState(), kept


def save(folder: Path, stored: StoredState) -> None:
    """Blocks until the disk has it. Raises OSError."""
    atomic_file.write(folder / STATE, STATE_FORMAT, stored, reserve=True)


def probe(folder: Path) -> None:
    """Test with a real write whether `save` would succeed. Blocks. Raises OSError."""
    atomic_file.probe(folder / STATE)


def next_incarnation(folder: Path, unix_s: int) -> tuple[int, Kept | None]:
    """max(stored + 1, unix time), durable before the first beat (safety.md 3), unless the disk refuses or stands still:
    then the daemon says so, and writes it as soon as that is possible (`keep`).
    """
    stored, kept = atomic_file.recover(folder / INCARNATION, INCARNATION_FORMAT, int, unix_s)
    incarnation = max((stored or 0) + 1, unix_s)

    def write() -> None:
        with contextlib.suppress(OSError):
            keep(folder, incarnation)

    writer = threading.Thread(target=write, name="incarnation", daemon=True)
    writer.start()
    writer.join(DISK_S)
    return incarnation, kept


def keep(folder: Path, incarnation: int) -> None:
    """Blocks until the disk has it. Raises OSError."""
    folder.mkdir(mode=0o750, parents=True, exist_ok=True)
    path = folder / INCARNATION
    with contextlib.suppress(atomic_file.FileTrouble):
        if atomic_file.read(path, INCARNATION_FORMAT, int) == incarnation:
            return
    atomic_file.write(path, INCARNATION_FORMAT, incarnation, reserve=True)


def tell(lost: list[Kept], environment: MutableMapping[str, str] = os.environ) -> None:
    """Leave word of what was set aside to the daemons of this life."""
    environment[LOST] = msgspec.json.encode(lost).decode()


def told(environment: MutableMapping[str, str] = os.environ) -> list[Kept]:
    return msgspec.json.decode(environment.get(LOST, "[]"), type=list[Kept])
