"""Align periodic tasks so that they share one CPU wakeup.

On an idle machine, waking up costs more than the work that follows. The kernel's `round_jiffies` serves the same
purpose.
"""

from __future__ import annotations

import asyncio


def seconds_until_tick(period_s: float) -> float:
    """Return the seconds until the running loop's clock reaches the next multiple of `period_s`."""
    return period_s - asyncio.get_running_loop().time() % period_s


async def sleep_until_tick(period_s: float) -> None:
    """Sleep until the loop's clock reaches the next multiple of `period_s`, which takes at most one period."""
    await asyncio.sleep(seconds_until_tick(period_s))
