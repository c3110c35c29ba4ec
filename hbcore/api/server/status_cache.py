"""One Status for all clients that wait for one, since it is the most expensive answer.

Owns the last Status made for an answer. Invariant: no client gets a Status that is older than its question.
Must not know who asks.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from hbcore.api.schema import Status


class Latest:
    def __init__(self, make: Callable[[], Status]) -> None:
        self._make = make
        self._made = float("-inf")
        self._status: Status | None = None

    def status(self, asked: float) -> Status:
        """`asked`: the loop's time when the question arrived."""
        if self._status is None or self._made < asked:
            self._made = asyncio.get_running_loop().time()
            self._status = self._make()
        return self._status
