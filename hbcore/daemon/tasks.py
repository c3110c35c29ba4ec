"""Track the daemon's background tasks and its exit status.

An unhandled exception in a task is a bug and ends the daemon. Pulse then starts a new one, which probes all resources.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any


class DaemonTasks:
    """The daemon's running asyncio tasks.

    Attributes:
        exit_status: Resolves to the exit status, or to the exception that ends the daemon. The first outcome wins.
    """

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._tasks: set[asyncio.Task[None]] = set()
        self._named: dict[str, asyncio.Task[None]] = {}
        self.exit_status: asyncio.Future[int] = self._loop.create_future()

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        """Run a coroutine in the background. If it raises an exception, the daemon ends."""
        self._create_task(coroutine)

    def restart(self, name: str, coroutine: Coroutine[Any, Any, None]) -> None:
        """Like `spawn`, but cancel the task that was last started under this name."""
        self.stop(name)
        self._named[name] = self._create_task(coroutine)

    def stop(self, name: str) -> None:
        """Cancel the task that `restart` has started under this name, if any."""
        if task := self._named.pop(name, None):
            task.cancel()

    def _create_task(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = self._loop.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._on_task_done)
        return task

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self.fail(error)

    def fail(self, error: BaseException) -> None:
        """End the daemon with an exception."""
        if not self.exit_status.done():
            self.exit_status.set_exception(error)

    def finish(self, status: int) -> None:
        """End the daemon with the given exit status."""
        if not self.exit_status.done():
            self.exit_status.set_result(status)

    async def cancel(self) -> None:
        """Cancel all tasks and wait for them. Call this before closing anything that they use."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
