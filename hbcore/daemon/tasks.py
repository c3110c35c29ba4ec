"""What this daemon does beside its event loop's callbacks, and how it ends.

Owns the tasks and the exit status. Invariant: a job that breaks is a bug of ours, and ends the daemon; pulse then
starts one that asks everything anew. Must not know what the jobs do.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any


class Jobs:
    """`ended`: the exit status, or the error that ended it."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._tasks: set[asyncio.Task[None]] = set()
        self.ended: asyncio.Future[int] = self._loop.create_future()

    def spawn(self, job: Coroutine[Any, Any, None]) -> None:
        task = self._loop.create_task(job)
        self._tasks.add(task)
        task.add_done_callback(self._reaped)

    def _reaped(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self.fail(error)

    def fail(self, error: BaseException) -> None:
        if not self.ended.done():
            self.ended.set_exception(error)

    def end(self, status: int) -> None:
        """The daemon is to end with this exit status."""
        if not self.ended.done():
            self.ended.set_result(status)

    async def cancel(self) -> None:
        """Those under way end before anything that they use is closed."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
