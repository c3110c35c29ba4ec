"""Keep a node's record of a roll, and its log, in the state directory. Only root can read them.

The worker and the handlers of requests both change the record, each time under `lock`.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import time
from collections.abc import Iterator
from pathlib import Path

import msgspec

from hbcore.api.errors import ControlError
from hbcore.api.requests.roll import RollLogEntry, RollRecord
from hbcore.api.roll_status import get_status_path
from hbcore.api.schema.base import Message
from hbcore.host.storage import atomic_file
from hbcore.model.stored_format import Migrations, keep
from hbcore.paths import get_state_dir

FORMAT = 2  # of the record, and of the log that belongs to it
MIGRATIONS: Migrations = {1: keep}
MAX_READ_BYTES = 128 << 10


def _get_path(suffix: str) -> Path:
    return get_state_dir() / f"roll.{suffix}"


@contextlib.contextmanager
def lock() -> Iterator[None]:
    get_state_dir().mkdir(mode=0o700, parents=True, exist_ok=True)  # a Pacemaker host may have none yet
    fd = os.open(_get_path("lock"), os.O_RDONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX)
        yield
    finally:
        os.close(fd)


def has_record() -> bool:
    return os.path.lexists(_get_path("json"))


def read_record() -> RollRecord | None:
    """Return the record, or None if there is none. Raises ControlError if it cannot be read."""
    try:
        return atomic_file.read(_get_path("json"), FORMAT, RollRecord, MIGRATIONS)
    except atomic_file.StateFileError as error:
        raise ControlError("roll-record-unreadable", path=error.path) from None


def write_record(record: RollRecord) -> None:
    """Store and publish the record. Space is reserved, so that an upgrade that fills the disk can still fail."""
    atomic_file.write(_get_path("json"), FORMAT, record, reserve=True)
    atomic_file.write_bytes(get_status_path(), msgspec.json.encode(record.to_status()))


def clear_log() -> None:
    atomic_file.write_bytes(_get_path("log"), b"")


def append_log(message: Message | None = None, output: str = "") -> None:
    """Add an entry to the log. It is dropped if the disk is full, which must not interrupt the command."""
    line = msgspec.json.encode(RollLogEntry(at=time.time(), output=output, message=message)) + b"\n"
    with contextlib.suppress(OSError):
        fd = os.open(_get_path("log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
        with open(fd, "wb") as file:
            file.write(line)


def read_log(offset: int) -> tuple[list[RollLogEntry], int, bool]:
    """Return some of the entries from the byte `offset` on, the offset after them, and whether more follow."""
    try:
        with _get_path("log").open("rb") as file:
            file.seek(offset)
            data = file.read(MAX_READ_BYTES)
    except FileNotFoundError:
        data = b""
    *lines, incomplete = data.split(b"\n")
    entries = []
    for line in lines:
        with contextlib.suppress(*atomic_file.DECODE_ERRORS):  # cut short by a power loss or a full disk
            entries.append(msgspec.json.decode(line, type=RollLogEntry))
    is_full = len(data) == MAX_READ_BYTES
    return entries, offset + len(data) - (0 if is_full and not lines else len(incomplete)), is_full
