"""Run asyncio tasks that share a lifetime: when one ends, all do."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any


async def run_until_first_done(*coroutines: Coroutine[Any, Any, Any]) -> BaseException | None:
    """Run the coroutines until one finishes, then cancel the others and wait for them.

    Returns:
        The exception that the finished coroutine raised, or None if it returned normally.
    """
    tasks = [asyncio.create_task(coroutine) for coroutine in coroutines]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return next(iter(done)).exception()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
