"""Make blocking API calls to the local hbcored."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

from hbcore.api.client.public import ApiClient, ControlError, connect
from hbcore.api.schema import ClusterStatus

T = TypeVar("T")
TIMEOUT_S = 10.0


def call(request: Callable[[ApiClient], Awaitable[T]], *, tool: str = "hbctl", timeout_s: float = TIMEOUT_S) -> T:
    """Connect to the local daemon, run one request, and disconnect.

    Args:
        request: A coroutine function that makes the API call on the given client.
        tool: The client name to report to the daemon.
        timeout_s: The limit for connecting, calling and disconnecting together.

    Raises:
        ControlError: The call failed or timed out.
    """

    async def connect_and_call() -> T:
        async with asyncio.timeout(timeout_s), connect(tool=tool) as client:
            return await request(client)

    try:
        return asyncio.run(connect_and_call())
    except TimeoutError:
        raise ControlError("no-response", target="hbcored", seconds=timeout_s) from None


def get_status(*, tool: str = "hbctl", timeout_s: float = TIMEOUT_S) -> ClusterStatus:
    """Return the cluster status from the local daemon. Raises ControlError like `call`."""
    try:
        return call(ApiClient.get_status, tool=tool, timeout_s=timeout_s)
    except ControlError as error:
        if error.code != "lost":
            raise
    return call(ApiClient.get_status, tool=tool, timeout_s=timeout_s)  # a reload disconnects all clients
