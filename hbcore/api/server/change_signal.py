"""Wake the tasks that wait for a change, without losing one that occurs between two waits."""

from __future__ import annotations

import asyncio
import contextlib


class ChangeSignal:
    """A count of changes that tasks can wait on.

    A task reads `count`, examines the state, and passes the count to `wait`. A change in between ends the wait at once.
    """

    def __init__(self) -> None:
        self.count = 0
        self._changed = asyncio.Event()

    def announce(self) -> None:
        self.count += 1
        self._changed.set()  # completes the waits that have begun, so it can be cleared at once
        self._changed.clear()

    async def wait(self, seen_count: int, timeout_s: float) -> None:
        """Return once `count` differs from `seen_count`, or after `timeout_s`."""
        if self.count == seen_count:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await self._changed.wait()
