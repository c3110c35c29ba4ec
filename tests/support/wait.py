"""Wait for conditions, or move the event loop's clock. A stalled machine makes a test slower and nothing else.

Uses only the standard library, because emulated guests import it.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


def until(
    condition: Callable[[], T | None],
    timeout: float = 60,
    interval: float = 0.005,
    retry_on: tuple[type[Exception], ...] = (),
) -> T:
    """Poll `what` and return its first true result. Times are in seconds.

    Exceptions in `retry_on` count as "not yet". Raises AssertionError on timeout.
    """
    end = time.monotonic() + timeout
    while True:
        error = None
        try:
            if result := condition():
                return result
        except retry_on as raised:
            error = raised
        assert time.monotonic() < end, f"not within {timeout} s: {error or condition}"
        time.sleep(interval)


async def async_until(condition: Callable[[], object], seconds: float = 60) -> None:
    async with asyncio.timeout(seconds):
        while not condition():  # noqa: ASYNC110 - other processes and the kernel have no event for us
            await asyncio.sleep(0.01)


def advance_loop_clock(seconds: float) -> None:
    """Put the clock of the running loop forward."""
    loop = asyncio.get_running_loop()
    now = loop.time
    loop.time = lambda: now() + seconds  # type: ignore[method-assign]
