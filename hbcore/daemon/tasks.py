"""What this daemon does beside its event loop's callbacks, and how it ends.

Owns the tasks and the exit status. Invariant: a job that breaks is a bug of ours, and ends the daemon; pulse then
starts one that asks everything anew. Must not know what the jobs do.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any


class DaemonTasks:
    """`ended`: the exit status, or the error that ended it."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._tasks: set[asyncio.Task[None]] = set()
        self.exit_status: asyncio.Future[int] = self._loop.create_future()

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        task = self._loop.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._on_task_done)

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self.fail(error)

    def fail(self, error: BaseException) -> None:
        if not self.exit_status.done():
            self.exit_status.set_exception(error)

    def finish(self, status: int) -> None:
        """The daemon is to end with this exit status."""
        if not self.exit_status.done():
            self.exit_status.set_result(status)

    async def cancel(self) -> None:
        """Those under way end before anything that they use is closed."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
