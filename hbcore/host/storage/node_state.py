"""Store the state that a node keeps across restarts.

STATE/state.json holds the engine's state. STATE/incarnation.json holds pulse's incarnation, a number that increases
with each start of hbcored. A node without these files boots for the first time. A damaged state is not the same as
an empty one, because it may have held a stop (docs/design/processes.md#damaged-state). A damaged file is reported to
the caller, and through the environment to every daemon that this hbcored starts.

`EngineState.to_stored` decides what is stored, including votes, and `hbcore.daemon.state_writer` orders the writes.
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
from hbcore.host.storage.earlier_formats import STATE_MIGRATIONS
from hbcore.model.config import ConfigVersion
from hbcore.model.effects import StoredState

STATE_FILE, STATE_FORMAT = "state.json", 3
INCARNATION_FILE, INCARNATION_FORMAT = "incarnation.json", 1
LAST_SERVED_FILE = "last-served.json"  # see `hbcore.daemon.monitors.last_served`
WRITE_TIMEOUT_S = 2.0  # the longest that a stalled disk may delay startup
QUARANTINED_ENV = "HBCORE_LOST"  # set by hbcored, which reads the files first, for the daemons that it starts


def load(directory: Path, unix_s: int) -> tuple[StoredState, QuarantinedFile | None]:
    """Return the engine's stored state and, if the file was damaged, its quarantine record.

    A missing file yields an empty state. That state `is_lost` if the file is damaged, or if an earlier start has moved
    it aside and none has been written since.

    Raises:
        StateFileError: The file is unreadable, or intact but in a format that this release cannot decode.
        OSError: A damaged file could not be moved aside.
    """
    path = directory / STATE_FILE
    stored, quarantined = atomic_file.read_or_quarantine(path, STATE_FORMAT, StoredState, unix_s, STATE_MIGRATIONS)
    return stored or StoredState(is_lost=quarantined is not None), quarantined


def read(directory: Path) -> StoredState | None:
    """Return the engine's stored state without changing the file, or None if it is missing. Raises StateFileError."""
    return atomic_file.read(directory / STATE_FILE, STATE_FORMAT, StoredState, STATE_MIGRATIONS)


def save(directory: Path, stored: StoredState) -> None:
    """Write the engine's state, blocking until it is on disk.

    Raises:
        OSError: The write failed.
    """
    atomic_file.write(directory / STATE_FILE, STATE_FORMAT, stored, reserve=True)


def clear_overrides(directory: Path) -> None:
    """Remove the overrides and the newest known version from the stored state, and keep the rest, such as the votes.

    hbcored must be stopped. A file that cannot be decoded is left for hbcored to report.

    Raises:
        OSError: The write failed.
    """
    with contextlib.suppress(atomic_file.StateFileError):
        stored = read(directory)
        if stored is not None:
            cleared = msgspec.structs.replace(
                stored, overrides=(), is_lost=False, newest_version=ConfigVersion(), has_compared_homes=False
            )
            save(directory, cleared)


def peek(directory: Path) -> StoredState:
    """Return the engine's stored state without changing the file. It `is_lost` if `load` would say so, or fail."""
    try:
        return read(directory) or StoredState(is_lost=bool(atomic_file.list_quarantined(directory / STATE_FILE)))
    except atomic_file.StateFileError:
        return StoredState(is_lost=True)


def probe_write(directory: Path) -> None:
    """Test with a real, blocking write whether `save` would succeed.

    Raises:
        OSError: The test write failed.
    """
    atomic_file.probe_write(directory / STATE_FILE)


def advance_incarnation(directory: Path, unix_s: int) -> tuple[int, QuarantinedFile | None]:
    """Choose and store the incarnation, the number that identifies this run of hbcored: max(stored + 1, `unix_s`).

    The number should be on disk before the first heartbeat (docs/design/heartbeats.md#contact). If the disk fails or
    stalls, startup continues; the daemon reports the problem and calls `save_incarnation` as soon as it can.

    Returns:
        The incarnation and, if the file was damaged, its quarantine record.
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
    """Write the number of this hbcored run unless it is already stored, blocking until it is on disk.

    Raises:
        OSError: The write failed.
    """
    directory.mkdir(mode=0o750, parents=True, exist_ok=True)
    path = directory / INCARNATION_FILE
    with contextlib.suppress(atomic_file.StateFileError):
        if atomic_file.read(path, INCARNATION_FORMAT, int) == incarnation:
            return
    atomic_file.write(path, INCARNATION_FORMAT, incarnation, reserve=True)


def export_quarantined(files: list[QuarantinedFile], env: MutableMapping[str, str] = os.environ) -> None:
    """Record the damaged files that were moved aside in the environment, so that the daemon can report them."""
    env[QUARANTINED_ENV] = msgspec.json.encode(files).decode()


def get_quarantined(env: MutableMapping[str, str] = os.environ) -> list[QuarantinedFile]:
    """Return the files recorded by `export_quarantined`."""
    return msgspec.json.decode(env.get(QUARANTINED_ENV, "[]"), type=list[QuarantinedFile])
