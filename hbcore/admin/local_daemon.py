"""Make blocking API calls to the local hbcored."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

from hbcore.api.client.public import ApiClient, ControlError, connect, query_node
from hbcore.api.schema.status import ClusterStatus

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
        async with connect(tool=tool) as client:
            return await request(client)

    return _run(connect_and_call(), timeout_s)


def query(request: Callable[[ApiClient], Awaitable[T]], *, tool: str = "hbctl", timeout_s: float = TIMEOUT_S) -> T:
    """Like `call`, for a request without side effects. It is repeated if a reload interrupts it."""
    return _run(query_node(request, tool=tool), timeout_s)


def get_status(*, tool: str = "hbctl", timeout_s: float = TIMEOUT_S) -> ClusterStatus:
    """Return the cluster status from the local daemon. Raises ControlError like `call`."""
    return query(ApiClient.get_status, tool=tool, timeout_s=timeout_s)


def _run(job: Awaitable[T], timeout_s: float) -> T:
    try:
        return asyncio.run(asyncio.wait_for(job, timeout_s))
    except TimeoutError:
        raise ControlError("no-response", target="hbcored", seconds=timeout_s) from None
