"""Jobs that live together: when the first one ends, all do.

Owns their end. Must not know what they do.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any


async def run_until_first_done(*coroutines: Coroutine[Any, Any, Any]) -> BaseException | None:
    """Returns when one of them has ended, and the others with it. The fault that ended it, None where it had none."""
    tasks = [asyncio.create_task(coroutine) for coroutine in coroutines]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return next(iter(done)).exception()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
