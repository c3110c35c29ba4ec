"""Examine all nodes for the doctor page, as `hbctl doctor --peer` does.

A node is asked through the TUI's connection to it. Without one, hbctl is run there over SSH, because a node whose
hbcored is down is the one that most needs examining, and because Pacemaker has no tunnel between the nodes.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from typing import TypeVar, cast

from hbcore.api.client.public import (
    ApiClient,
    ClockReply,
    ConnectionTarget,
    ControlError,
    Diagnosis,
    ExaminedNode,
    connect,
    diagnose_cluster,
    examine_node,
    gather_by_node,
    list_ssh_routes,
    parse_target,
)
from hbcore.api.requests.base import QueryRequest
from hbcore.api.requests.host import CollectFacts, ReadClock
from hbcore.api.schema.status import NodeStatus
from hbtui.state.model import TOOL_NAME, AppModel

T = TypeVar("T")
CONNECT_WAIT_S = 5.0


class _NodeQuerier:
    """A connection through which a witness can be examined too, with the requests that tell it nothing."""

    def __init__(self, client: ApiClient) -> None:
        self._client = client

    async def query(self, request: QueryRequest[T]) -> T:
        # A query starts a process on the node, which would blur the measurement by up to seconds.
        if isinstance(request, ReadClock) and (now := await self._client.get_time()) is not None:
            return cast(T, ClockReply(round(now * 1e9)))
        return await self._client.query(request, allow_witness=isinstance(request, CollectFacts | ReadClock))


async def examine_cluster(model: AppModel, on_examined: Callable[[str], object]) -> Diagnosis:
    """Examine all nodes at the same time, and compare them with the displayed one.

    Args:
        model: Provides the nodes and the connections.
        on_examined: Called with the name of each node when it has answered or failed.

    Raises:
        ControlError: The displayed node cannot be examined.
    """
    displayed = model.live_source
    if displayed.status is None:
        raise ControlError("tui-not-connected")
    first_client = model.get_client(displayed.target)
    async with contextlib.AsyncExitStack() as stack:

        async def examine(node: NodeStatus) -> ExaminedNode:
            try:
                client = first_client if node.name == displayed.node else await _await_client(model, node)
                if client is None:
                    route = _find_ssh_route(model, node)
                    opening = connect(route, tool=TOOL_NAME, direct=True, member_of=displayed.status)
                    client = await stack.enter_async_context(opening)
                return await examine_node(_NodeQuerier(client))
            finally:
                on_examined(node.name)

        peers = await gather_by_node({node.name: examine(node) for node in displayed.status.nodes})
        first = peers.pop(displayed.node)
        if isinstance(first, ControlError):
            raise first
        return await diagnose_cluster(first, peers)


async def _await_client(model: AppModel, node: NodeStatus) -> ApiClient | None:
    """Return a connection to the node. If the node is in contact and the TUI is still connecting, wait for that.

    Without a connection, the caller uses SSH between the nodes. If a firewall drops that traffic, the attempt
    fails only after 30 seconds, and the node is not examined.
    """

    def is_decided() -> bool:
        is_expected = any(one.node == node.name and one.phase != "lost" for one in model.store.sources.values())
        return not is_expected or _find_client(model, node.name) is not None

    if node.contact == "two-way":
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(model.wait_until(is_decided), CONNECT_WAIT_S)
    return _find_client(model, node.name)


def _find_client(model: AppModel, node: str) -> ApiClient | None:
    """Return a connection to a node that is responding. A frozen one would delay the result by minutes."""
    now = model.clock()
    sources = (source for source in model.store.sources.values() if source.node == node and source.is_current(now))
    return next((client for source in sources if (client := model.find_client(source.target))), None)


def _find_ssh_route(model: AppModel, node: NodeStatus) -> ConnectionTarget:
    """Return the SSH target of a node. Raises ControlError if the user has named a socket, which implies no login."""
    named = [source for source in model.store.sources.values() if not source.discovered]
    entry = min(named, key=lambda source: (source.node != node.name, source.status is None))
    target = parse_target(entry.target or None)
    if not target.is_local and entry.node == node.name:
        return target
    if (entry.target and target.socket is not None) or not (routes := list_ssh_routes(node, target, entry.node)):
        raise ControlError("tui-doctor-no-route", node=node.name)
    return routes[0]
