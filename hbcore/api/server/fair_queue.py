"""Shares the daemon's thread between clients: their requests are handled one at a time, in the order of arrival.

Owns that order, and the pause after a piece. Invariant: between two pieces the event loop goes round, and clients have
the thread for half of the time at most, however many they are and whatever they ask; the rest is the engine's.
Must not know what a piece is.
"""

from __future__ import annotations

import asyncio

MAX_VIEWER_REQUESTS = 2  # of their slow questions at a time, however many viewers there are
MIN_PAUSE_S = 0.001  # epoll counts in milliseconds: shorter pauses are added up until they are worth one


class FairQueue:
    """`async with turns:` around each piece, which must not wait. `viewers`: around what takes its time and is asked by
    one who may only look: operators do not wait for it.
    """

    def __init__(self) -> None:
        self.viewer_slots = asyncio.Semaphore(MAX_VIEWER_REQUESTS)
        self._lock = asyncio.Lock()  # wakes those who wait in the order in which they came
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
