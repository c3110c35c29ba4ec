"""What this node must still know after a restart: written, and written again where the disk refused.

Owns the one thread that writes it. Invariant: what was asked for last is what the disk has in the end; a disk that is
full, read-only, not mounted yet or stands still holds nobody up but that thread. Must not know what the state means.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from pathlib import Path

from hbcore.host.process import threads
from hbcore.host.storage import node_state
from hbcore.host.timer_alignment import next_turn
from hbcore.model.effects import StoredState

AGAIN_S = 5.0
CLOSE_S = 2.0  # pulse vouches 5 s for a daemon that is silent

Told = Callable[[str, Mapping[str, str], str], None]  # code for `words`, its arguments, severity


class Disk:
    """`error`: why it took nothing the last time, "" where it did. `newest`: what was asked for last."""

    def __init__(self, folder: Path, incarnation: int, told: Told) -> None:
        self.error = ""
        self._folder = folder
        self._incarnation = incarnation
        self._told = told
        self._known = False  # the disk has the incarnation: pulse wrote it, unless the disk refused
        self.newest: StoredState | None = None
        self._thread = threads.started(1, "disk")

    async def save(self, stored: StoredState) -> str:
        """Returns when the disk has it, or why it has not."""
        self.newest = stored
        return await self._write()

    async def watch(self, again_s: float = AGAIN_S) -> None:
        """Write what was refused until it is taken, and say so; as long as the daemon lives."""
        while True:
            before = self.error
            if before or not self._known:
                await self._write()
            if self.error and not before:
                self._told("persist-failed", {"error": self.error}, "error")
            elif before and not self.error:
                self._told("persist-again", {}, "info")
            await next_turn(again_s)

    def close(self, limit_s: float = CLOSE_S) -> bool:
        """Whether the disk has all that was asked for within `limit_s`. One that stands still is no reason to stay."""
        return threads.done(self._thread, limit_s)

    async def _write(self) -> str:
        try:
            await asyncio.get_running_loop().run_in_executor(self._thread, self._put, self.newest)
            self.error = ""
        except OSError as problem:
            self.error = problem.strerror or str(problem.errno)
        return self.error

    def _put(self, stored: StoredState | None) -> None:
        if not self._known:
            node_state.keep(self._folder, self._incarnation)
            self._known = True
        if stored is not None:
            node_state.save(self._folder, stored)
