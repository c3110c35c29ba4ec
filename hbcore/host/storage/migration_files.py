"""Locate the files that record a migration to Pacemaker, and read what hbcored needs to know of them.

`hbcore.admin.migration` writes them. A record that cannot be understood still counts as a migration in progress.
"""

from __future__ import annotations

import os
from pathlib import Path

import msgspec

from hbcore.host.procfs import read_text
from hbcore.host.storage.atomic_file import DECODE_ERRORS

RECORD_FILE = "migration.json"  # exists while a migration or its rollback is incomplete
RETIRED_FILE = "retired"  # hbcored does not start while it exists
UNKNOWN_STEP = "?"


class _RecordedStep(msgspec.Struct):
    step: str


def read_step(state_dir: Path) -> str:
    """Return the step that this node has begun last, or "" if there is no migration or this user cannot see it."""
    if not os.path.exists(state_dir / RECORD_FILE):
        return ""
    try:
        return msgspec.json.decode(read_text(state_dir / RECORD_FILE), type=_RecordedStep).step or UNKNOWN_STEP
    except DECODE_ERRORS:
        return UNKNOWN_STEP


def is_retired(state_dir: Path) -> bool:
    """True if this node has been handed to Pacemaker, so that hbcored must not run."""
    return os.path.lexists(state_dir / RETIRED_FILE)
