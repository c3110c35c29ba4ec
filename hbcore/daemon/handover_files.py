"""Pass data that is only displayed from one daemon to the next, through files in the runtime directory.

Errors are ignored, because nothing depends on the data. A file is read once, and only by a direct successor.
"""

from __future__ import annotations

import contextlib
from collections.abc import Container
from pathlib import Path
from typing import TypeVar

import msgspec
from msgspec.structs import replace

from hbcore.agents.output import OutputRecord, OutputStore
from hbcore.messages.coded_text import MessageRef, ref_of, with_ref

T = TypeVar("T")


def save(path: Path, value: object) -> None:
    with contextlib.suppress(OSError):
        path.touch(0o600)
        path.write_bytes(msgspec.json.encode(value))


def take(path: Path, kind: type[T], *, resumed: bool) -> T | None:
    """Read and delete a file of the previous daemon. Return None unless this daemon directly replaces that one."""
    try:
        data = path.read_bytes()
        path.unlink()
        return msgspec.json.decode(data, type=kind) if resumed else None
    except (OSError, msgspec.DecodeError):
        return None


def save_outputs(path: Path, outputs: OutputStore) -> None:
    save(path, [(replace(record, detail=str(record.detail)), ref_of(record.detail)) for record in outputs])


def restore_outputs(path: Path, outputs: OutputStore, groups: Container[str], *, resumed: bool) -> None:
    """Add the saved output of these groups to `outputs`."""
    for record, ref in take(path, list[tuple[OutputRecord, MessageRef | None]], resumed=resumed) or ():
        if record.group in groups:
            outputs.put(replace(record, detail=with_ref(record.detail, ref)))
