"""Record what hbcored has found in the files that it has loaded. The records are in the runtime directory."""

from __future__ import annotations

from pathlib import Path

import msgspec

from hbcore.host.storage import atomic_file
from hbcore.model.config import Problem

_FILE = "loaded-files.json"
_REFUSALS_FILE = "refusals.json"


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


def read_refusals(runtime_dir: Path) -> tuple[Problem, ...]:
    """Return the refusals of the running configuration, so that a new daemon need not check the files again."""
    try:
        return msgspec.json.decode((runtime_dir / _REFUSALS_FILE).read_bytes(), type=tuple[Problem, ...])
    except (OSError, *atomic_file.DECODE_ERRORS):
        return ()


def write_refusals(runtime_dir: Path, refusals: tuple[Problem, ...]) -> None:
    """Replace the record. Raises OSError."""
    if refusals:
        atomic_file.write_bytes(runtime_dir / _REFUSALS_FILE, msgspec.json.encode(refusals))
    else:
        (runtime_dir / _REFUSALS_FILE).unlink(missing_ok=True)
