"""An event loop whose clock advances only while nothing can run.

When `asyncio.sleep` returns on this loop, all work that was due earlier has been done, however slow the machine is, and
no real time has been spent waiting. This holds only if all work happens on the loop: there must be no other thread or
process to wait for. Unix sockets within the process qualify, because their data is readable as soon as it is sent.
"""

from __future__ import annotations

import asyncio
import selectors
from collections.abc import Callable
from typing import Any, TypeVar, TypeVarTuple

T = TypeVar("T")
Ts = TypeVarTuple("Ts")


class _SkippingSelector(selectors.PollSelector):
    """A selector that adds each timeout to `now` instead of waiting for it."""

    now = 1000.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if not (ready := super().select(0)):
            assert timeout is not None, "the event loop would wait forever"
            self.now += timeout
        return ready


class VirtualTimeLoop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        self._skipping_selector = _SkippingSelector()
        super().__init__(self._skipping_selector)

    def time(self) -> float:
        return self._skipping_selector.now

    def run_in_executor(self, executor: Any, func: Callable[[*Ts], T], *args: *Ts) -> asyncio.Future[T]:
        """Call the function on the loop, because the clock would not wait for a thread."""

        async def call() -> T:
            return func(*args)

        return self.create_task(call())
