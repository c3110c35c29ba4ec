"""Waiting in common: jobs that look at something now and then do so together, and wake the processor once for all.

Owns that rhythm. A wake-up takes longer than what is done then, on a machine at rest. The kernel does the same with
`round_jiffies`. Must not know the jobs.
"""

from __future__ import annotations

import asyncio


def seconds_until_tick(period_s: float) -> float:
    """Seconds until the running loop's clock shows the next multiple of the period."""
    return period_s - asyncio.get_running_loop().time() % period_s


async def sleep_until_tick(period_s: float) -> None:
    """Sleeps for the period at most."""
    await asyncio.sleep(seconds_until_tick(period_s))
