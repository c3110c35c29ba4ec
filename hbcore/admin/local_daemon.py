"""A question to the hbcored that runs on this machine.

Owns connecting, asking and hanging up, all within one time. Must not know what is asked.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

from hbcore.api.client.public import ApiClient, ControlError, connect
from hbcore.api.schema import ClusterStatus

T = TypeVar("T")
TIMEOUT_S = 10.0


def call(request: Callable[[ApiClient], Awaitable[T]], *, tool: str = "hbctl", timeout_s: float = TIMEOUT_S) -> T:
    """Raises ControlError, also where the answer takes longer than `seconds`."""

    async def connect_and_call() -> T:
        async with asyncio.timeout(timeout_s), connect(tool=tool) as client:
            return await request(client)

    try:
        return asyncio.run(connect_and_call())
    except TimeoutError:
        raise ControlError("no-answer", where="hbcored", seconds=timeout_s) from None


def get_status(*, tool: str = "hbctl", timeout_s: float = TIMEOUT_S) -> ClusterStatus:
    """Raises ControlError."""
    return call(ApiClient.get_status, tool=tool, timeout_s=timeout_s)
