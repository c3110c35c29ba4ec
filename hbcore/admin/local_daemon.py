"""Make blocking API calls to the local hbcored."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import time
from collections.abc import Awaitable, Callable, Iterator
from typing import TypeVar

import msgspec

from hbcore.api.client.connection import POLL_INTERVAL_S, ApiClient, connect, query_node
from hbcore.api.errors import ControlError
from hbcore.api.schema.protocol import RpcRequest
from hbcore.api.schema.replication import ExpectChangeParams
from hbcore.api.schema.status import ClusterStatus
from hbcore.api.server.listener import default_socket_path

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


@contextlib.contextmanager
def announce_change() -> Iterator[None]:
    """Send "expect-change" for all nodes, without waiting. A node that misses it starts its helper at the first call.

    This uses no `ApiClient`, so that the nodes can already work while this process loads that. The connection lasts
    as long as the context, because the daemon cancels the requests of a client that has gone.
    """
    params = msgspec.Raw(msgspec.json.encode(ExpectChangeParams(on_peers=True)))
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as connection:
        with contextlib.suppress(OSError):
            connection.connect(str(default_socket_path()))
            connection.send(msgspec.json.encode(RpcRequest(method="expect-change", params=params)) + b"\n")
        yield


def watch_changes() -> Iterator[None]:
    """Yield at once, and again whenever the status may have changed (`ApiClient.await_change`), without end.

    The loop tests its condition and its time limit. While the daemon does not answer, as during a reload, this yields
    at intervals: it is for the loop to decide whether that is an error.
    """
    yield  # the condition often holds already, and then no connection is needed
    while True:
        with (
            contextlib.suppress(ControlError, TimeoutError),
            asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner,  # not the thread's default loop
        ):
            connection = contextlib.AsyncExitStack()
            try:
                opening = connection.enter_async_context(connect(tool="hbctl"))
                client = runner.run(asyncio.wait_for(opening, TIMEOUT_S))
                while True:
                    yield  # first for a change that has preceded the connection
                    runner.run(client.await_change())
            finally:
                runner.run(connection.aclose())
        time.sleep(POLL_INTERVAL_S)
        yield


def _run(job: Awaitable[T], timeout_s: float) -> T:
    try:
        return asyncio.run(asyncio.wait_for(job, timeout_s))
    except TimeoutError:
        raise ControlError("no-response", target="hbcored", seconds=timeout_s) from None
