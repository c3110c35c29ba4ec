"""Keep a session open to each target (a node's control socket or SSH address) and write its updates into the store.

All sessions stay open at once, so that the display can switch to another node at any moment. Nodes that are not targets
are polled (hbcore/api/client/peer_sessions.py). The feed is the store's only writer, and painting never waits for the
network.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence

from hbcore.api.client.public import (
    ApiClient,
    ClientSession,
    Connected,
    Disconnected,
    EventUpdate,
    HostKeyPrompt,
    PeerStatusPoller,
    SessionUpdate,
    StatusUpdate,
)
from hbcore.api.schema import Role
from hbtui.state.model import TOOL_NAME, AppModel


class StatusFeed:
    """The connections to the cluster's nodes, which write incoming statuses and events into the TUI's model.

    `on_change` is called on the event loop after each update.
    """

    def __init__(
        self,
        model: AppModel,
        on_change: Callable[[], None],
        prompt_host_key: HostKeyPrompt | None = None,
        role: Role | None = None,
    ) -> None:
        self._model = model
        self._on_change = on_change
        self._prompt_host_key = prompt_host_key
        self._role = role
        self._sessions: dict[str, ClientSession] = {}
        self._tasks: list[asyncio.Task[None]] = []
        self._peer_poller = PeerStatusPoller(
            TOOL_NAME, model.clock, on_change, lambda status: model.store.latencies.record(status, model.clock())
        )
        model.node_views.polled_peers = self._peer_poller.peers
        model.find_client = self._get_client

    def set_targets(self, targets: Sequence[str]) -> None:
        """Reset the model and create a session for each target, without connecting yet.

        Raises:
            ControlError: A target is invalid. Nothing has been changed.
        """
        self._sessions = {
            target: ClientSession(
                target or None, tool=TOOL_NAME, role=self._role, host_key_prompt=self._prompt_host_key
            )
            for target in targets
        }
        self._model.reset()
        self._peer_poller.set_nodes((), "")
        for target, session in self._sessions.items():
            self._model.store.add_source(target).transport = "local" if session.target.is_local else "ssh"

    def start(self) -> None:
        self._tasks = [asyncio.create_task(self._read_updates(target)) for target in self._sessions]

    async def switch_cluster(self, targets: Sequence[str]) -> None:
        """Connect to new targets and close the previous sessions.

        Raises:
            ControlError: A target is invalid. The previous sessions remain in use.
        """
        sessions, tasks = self._sessions, self._tasks
        self.set_targets(targets)
        self.start()
        await self._close_sessions(sessions, tasks)

    async def disconnect(self, transport: str) -> None:
        """Close all connections and clear the model.

        Until `switch_cluster` is called, the TUI shows a placeholder connection of the type `transport`, such as
        "demo".
        """
        sessions, tasks = self._sessions, self._tasks
        self.set_targets(())
        self._model.store.add_source("").transport = transport
        await self._close_sessions(sessions, tasks)

    def reconnect_now(self) -> None:
        """Retry all lost connections without waiting for their backoff."""
        for target, session in self._sessions.items():
            if self._model.store.sources[target].phase == "lost":
                session.retry_now()

    async def close(self) -> None:
        await self._peer_poller.close()
        await self._close_sessions(self._sessions, self._tasks)

    async def _close_sessions(self, sessions: Mapping[str, ClientSession], tasks: Sequence[asyncio.Task[None]]) -> None:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*(session.close() for session in sessions.values()))

    def _get_client(self, target: str) -> ApiClient | None:
        session = self._sessions.get(target)
        return session.client if session is not None else None

    async def _read_updates(self, target: str) -> None:
        async for update in self._sessions[target].stream_updates():
            self._apply_update(target, update)
            self._on_change()

    def _apply_update(self, target: str, update: SessionUpdate) -> None:
        model = self._model
        source = model.store.sources[target]
        match update:
            case Connected():
                source.phase, source.attempts, source.reason = "live", 0, ""
                source.role, source.node = update.hello.role, update.hello.node
                source.capabilities = update.hello.capabilities
                if source.status is not None:
                    source.phase = "connecting"  # the stored status is old; wait for a new one
            case StatusUpdate():
                source.phase = "live"
                model.store.publish(target, update.status, update.received_at)
                self._update_polled_peers()
            case EventUpdate():
                model.store.add_events([update.event])
            case Disconnected():
                source.phase, source.attempts, source.reason = "lost", update.attempt, update.text
                source.retry_at = model.clock() + update.retry_in_s if update.retry_in_s is not None else float("inf")

    def _update_polled_peers(self) -> None:
        """Start polling the status of the cluster nodes to which the user did not connect directly.

        This does nothing until the direct connections have reported their node names.
        """
        sources, current = self._model.store.sources.values(), self._model.source
        if any(source.phase == "connecting" and not source.node for source in sources) or current.status is None:
            return
        engine = current.capabilities.engine if current.capabilities is not None else "hbcore"
        connected_nodes = {source.node for source in sources}
        peers = [node.name for node in current.status.nodes if node.name not in connected_nodes]
        if engine == "hbcore" or current.transport == "ssh":
            self._peer_poller.set_nodes(peers, current.target)
