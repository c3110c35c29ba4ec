"""Keep the records of the resources that may be running on this node (docs/design/resources.md#records).

Each group has one file in the runtime directory. That is a tmpfs, so a write does not wait for a disk, and the files
end with the processes that they describe. Only root may read them, because a resource's arguments can be passwords.
"""

from __future__ import annotations

import contextlib
import hashlib
from pathlib import Path

import msgspec
from msgspec import Struct

from hbcore.host.procfs import list_directory, read_text
from hbcore.host.storage import atomic_file
from hbcore.model.effects import GroupRecord

BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


class RecordFile(Struct, frozen=True):
    """The content of a file. `boot_id` invalidates it in a runtime directory that outlives a reboot."""

    boot_id: str
    record: GroupRecord


class RecordStore:
    """The record files of the hbcored with this runtime directory.

    Attributes:
        error: Why a record could not be written, or "" if all are current.
    """

    def __init__(self, runtime_dir: Path) -> None:
        self.error = ""
        self._directory = runtime_dir / "records"
        self._boot_id = read_text(BOOT_ID).strip()
        self._unwritten: dict[str, GroupRecord] = {}  # by group

    def load(self) -> list[GroupRecord]:
        """Return the records that were written since the machine booted. A damaged file counts as missing."""
        records = []
        for path in list_directory(self._directory):
            with contextlib.suppress(OSError, msgspec.DecodeError):
                content = msgspec.json.decode(path.read_bytes(), type=RecordFile)
                if content.boot_id == self._boot_id and path == self.build_path(content.record):
                    records.append(content.record)
        return records

    def write(self, record: GroupRecord) -> None:
        """Replace a group's record, or erase it if it has no resources. A failure sets `error`."""
        group = record.definition.name
        path = self.build_path(record)
        try:
            if record.resources:
                self._directory.mkdir(mode=0o700, exist_ok=True)
                atomic_file.replace_unsynced(path, msgspec.json.encode(RecordFile(self._boot_id, record)))
            else:
                path.unlink(missing_ok=True)
        except OSError as error:
            self._unwritten[group] = record
            self.error = f"{self._directory}: {error.strerror}"
            return
        self._unwritten.pop(group, None)
        if not self._unwritten:
            self.error = ""

    def is_written(self, group: str) -> bool:
        """True unless the latest write of the group's record has failed."""
        return group not in self._unwritten

    def retry_writes(self) -> None:
        """Repeat the writes that have failed."""
        for record in list(self._unwritten.values()):
            self.write(record)

    def build_path(self, record: GroupRecord) -> Path:
        """Return the path of a group's file. A group's name may contain a slash."""
        return self._directory / f"{hashlib.sha256(record.definition.name.encode()).hexdigest()[:16]}.json"
