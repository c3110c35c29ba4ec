"""How tests of one event loop wait: for what is to come true, or by the loop's own clock put forward.

Invariant: a machine that stands still for a while makes a test slower, and nothing else. Must not know what is tested.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable


async def until(true: Callable[[], object], seconds: float = 60) -> None:
    async with asyncio.timeout(seconds):
        while not true():  # noqa: ASYNC110 - other processes and the kernel have no event for us
            await asyncio.sleep(0.01)


def later(seconds: float) -> None:
    """Put the clock of the running loop forward."""
    loop = asyncio.get_running_loop()
    now = loop.time
    loop.time = lambda: now() + seconds  # type: ignore[method-assign]
