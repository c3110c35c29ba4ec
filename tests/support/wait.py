"""Wait for conditions, or advance the event loop's clock, so that a stalled machine only makes a test slower.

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
    """Poll `condition` and return its first true result. Times are in seconds.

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
        while not condition():  # noqa: ASYNC110  # there is no event to await for other processes or the kernel
            await asyncio.sleep(0.01)


def advance_loop_clock(seconds: float) -> None:
    """Advance the clock of the running event loop."""
    loop = asyncio.get_running_loop()
    now = loop.time
    loop.time = lambda: now() + seconds  # type: ignore[method-assign]
