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
ANSWER_S = 10.0


def ask(question: Callable[[ApiClient], Awaitable[T]], *, tool: str = "hbctl", seconds: float = ANSWER_S) -> T:
    """Raises ControlError, also where the answer takes longer than `seconds`."""

    async def asked() -> T:
        async with asyncio.timeout(seconds), connect(tool=tool) as client:
            return await question(client)

    try:
        return asyncio.run(asked())
    except TimeoutError:
        raise ControlError("no-answer", where="hbcored", seconds=seconds) from None


def status(*, tool: str = "hbctl", seconds: float = ANSWER_S) -> ClusterStatus:
    """Raises ControlError."""
    return ask(ApiClient.get_status, tool=tool, seconds=seconds)
