"""Follow a migration to Pacemaker, and decide which commands it leaves to hbcored.

The migration relies on the groups staying frozen (docs/design/administration.md#migration). Its record is not
polled: each step that matters here plans a maintenance command, which makes the daemon read it.
"""

from __future__ import annotations

import asyncio
from pathlib import Path

from hbcore.host.storage import migration_files
from hbcore.model.commands import MAINTENANCE_VERBS, PREVIEW_ONLY, CommandVerb

READ_TIMEOUT_S = 1.0  # a state disk that hangs must not hold up a command
_RELEASED_STEPS = ("", "thaw", "forget")  # no node has a CIB


class MigrationMonitor:
    """The daemon's view of this node's migration record.

    Attributes:
        step: The step that was begun last, or "" if there is no migration.
    """

    def __init__(self, state_dir: Path) -> None:
        self._state_dir = state_dir
        self._read: asyncio.Future[None] | None = None
        self._load()

    def _load(self) -> None:
        self.step = migration_files.read_step(self._state_dir)

    async def refresh(self, verb: str) -> None:
        """Read the record again before a command is planned, unless there is no reason to expect a change."""
        if self.step or verb in MAINTENANCE_VERBS:
            if self._read is None or self._read.done():
                self._read = asyncio.get_running_loop().run_in_executor(None, self._load)
            await asyncio.wait([self._read], timeout=READ_TIMEOUT_S)

    def allows(self, verb: str) -> bool:
        """True if a command cannot disturb the migration."""
        is_freeze = self.step == "freeze" and verb == CommandVerb.MAINTENANCE_ON
        return self.step in _RELEASED_STEPS or is_freeze or verb in PREVIEW_ONLY
