"""Share the daemon's thread fairly between API clients and the engine.

Requests are handled one at a time, in order of arrival. After each one, the event loop runs and the queue pauses for as
long as the request took. Clients therefore get at most half of the thread's time, whatever their number and their
requests, and the rest is left for the engine.
"""

from __future__ import annotations

import asyncio

MAX_VIEWER_REQUESTS = 2  # concurrent slow requests, for all viewers together
MIN_PAUSE_S = 0.001  # epoll has millisecond resolution, so shorter pauses are accumulated


class FairQueue:
    """An async context manager that serves API clients one at a time, so that they cannot starve the engine.

    After each block, the queue pauses for as long as the block took. The code inside the block must not wait.

    Attributes:
        viewer_slots: Held during each slow request of a viewer, so that viewers cannot delay operators.
    """

    def __init__(self) -> None:
        self.viewer_slots = asyncio.Semaphore(MAX_VIEWER_REQUESTS)
        self._lock = asyncio.Lock()  # wakes its waiters in FIFO order
        self._started_at = 0.0
        self._pause_owed_s = 0.0

    async def __aenter__(self) -> None:
        await self._lock.acquire()
        self._started_at = asyncio.get_running_loop().time()

    async def __aexit__(self, *_: object) -> None:
        self._pause_owed_s += asyncio.get_running_loop().time() - self._started_at
        pause_s = self._pause_owed_s if self._pause_owed_s >= MIN_PAUSE_S else 0.0
        self._pause_owed_s -= pause_s
        try:
            await asyncio.sleep(pause_s)
        finally:
            self._lock.release()
