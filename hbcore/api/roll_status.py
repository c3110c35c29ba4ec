"""Publish a node's part in a roll in its status, from which the alarm, the advice and the other workers take it.

The roll's record is on the disk, which a daemon must not wait for, and contains the command, which only admins may see.
Whoever changes the record therefore copies the public part to a file in /run. That file is outside the runtime
directory, which systemd deletes with its service.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

import msgspec
from msgspec.structs import replace

from hbcore.api.file_lock import is_locked
from hbcore.api.schema.status import RollStatus
from hbcore.paths import get_runtime_dir


def get_worker_lock_path() -> Path:
    """Return the file on which a running worker holds a lock."""
    return Path(f"{get_runtime_dir()}-roll.lock")


def get_status_path() -> Path:
    return Path(f"{get_runtime_dir()}-roll.json")


def read_roll_status() -> RollStatus | None:
    """Return this node's part in the latest roll since it has booted; None if there is none, or only root knows."""
    with contextlib.suppress(OSError, msgspec.MsgspecError):
        status = msgspec.json.decode(get_status_path().read_bytes(), type=RollStatus)
        return replace(status, is_active=status.state == "running" and is_locked(get_worker_lock_path()))
    return None
