"""The small files in the state directory on which no decision depends, such as the record of split brains.

They must not keep hbcored from starting. One that is damaged, newer or unreadable is therefore moved aside, and the
daemon raises an alarm for it.
"""

from __future__ import annotations

import time
from pathlib import Path
from typing import Generic, TypeVar

from msgspec import Struct

from hbcore.host.storage import atomic_file
from hbcore.host.storage.atomic_file import QuarantinedFile, StateFileError
from hbcore.model.stored_format import Migrations

T = TypeVar("T")


class RecordFile(Struct, Generic[T], frozen=True):
    """The name and the format of such a file. The other fields are the arguments of `atomic_file.read`."""

    name: str
    format: int
    type: type[T]
    migrations: Migrations

    def load(self, directory: Path) -> tuple[T | None, list[QuarantinedFile]]:
        """Return the records or None, and a description of the file if it was unusable."""
        records, damaged = atomic_file.read_or_quarantine(
            directory / self.name, self.format, self.type, int(time.time()), self.migrations, tolerated=StateFileError
        )
        return records, [damaged] if damaged else []

    def encode(self, records: T) -> bytes:
        return atomic_file.encode(self.format, records)
