"""Record which edited files hbcored has loaded as a proposal. The record is in the runtime directory."""

from __future__ import annotations

from pathlib import Path

import msgspec

from hbcore.host.storage import atomic_file

_FILE = "loaded-files.json"


class LoadedFiles(msgspec.Struct, frozen=True):
    """The manual edits that hbcored found.

    Attributes:
        digest: `compute_shared_digest` of the files at the last start or reload; "" if they were not edited.
        held_groups: The exclusive groups that were edited at the last start, and must not start on this node.
    """

    digest: str = ""
    held_groups: tuple[str, ...] = ()


def read(runtime_dir: Path) -> LoadedFiles:
    try:
        return msgspec.json.decode((runtime_dir / _FILE).read_bytes(), type=LoadedFiles)
    except (OSError, *atomic_file.DECODE_ERRORS):
        return LoadedFiles()


def write(runtime_dir: Path, loaded: LoadedFiles) -> None:
    """Replace the record. Raises OSError."""
    if loaded == LoadedFiles():
        (runtime_dir / _FILE).unlink(missing_ok=True)
    else:
        atomic_file.write_bytes(runtime_dir / _FILE, msgspec.json.encode(loaded))
