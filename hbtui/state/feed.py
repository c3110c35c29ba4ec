"""The feed: turns the news of each target's session into the store's snapshots.

Owns one session per target; all are kept up at once, so that the screen can go over to another node at any moment. The
nodes to which no target leads are looked at beside (hbcore/api/client/peer_sessions.py).
Invariant: the only writer of the store; nothing here waits for the network on the way to the screen.
Must not know widgets.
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
from hbtui.state.model import TOOL, Model


class Feed:
    """`changed` is called on the event loop after each piece of news."""

    def __init__(
        self, model: Model, changed: Callable[[], None], ask: HostKeyPrompt | None = None, role: Role | None = None
    ) -> None:
        self._model = model
        self._changed = changed
        self._ask = ask
        self._role = role
        self._sessions: dict[str, ClientSession] = {}
        self._tasks: list[asyncio.Task[None]] = []
        self._beside = PeerStatusPoller(
            TOOL, model.clock, changed, lambda status: model.store.curves.take(status, model.clock())
        )
        model.opinions.beside = self._beside.peers
        model.client_of = self._client

    def add(self, targets: Sequence[str]) -> None:
        """These targets, and nothing of what the store had. Raises ControlError for one that cannot be a target."""
        self._sessions = {
            target: ClientSession(target or None, tool=TOOL, role=self._role, host_key_prompt=self._ask)
            for target in targets
        }
        self._model.begin()
        self._beside.set_nodes((), "")
        for target, session in self._sessions.items():
            self._model.store.add(target).transport = "local" if session.target.is_local else "ssh"

    def start(self) -> None:
        self._tasks = [asyncio.create_task(self._follow(target)) for target in self._sessions]

    async def turn_to(self, targets: Sequence[str]) -> None:
        """Another cluster. Raises ControlError as `add`, and stays with the old one then."""
        sessions, tasks = self._sessions, self._tasks
        self.add(targets)
        self.start()
        await self._end(sessions, tasks)

    async def disconnect(self, transport: str) -> None:
        """Close all sessions. Until `turn_to`, the store has one unconnected source labelled `transport`."""
        sessions, tasks = self._sessions, self._tasks
        self.add(())
        self._model.store.add("").transport = transport
        await self._end(sessions, tasks)

    def wake(self) -> None:
        """Reconnect now: somebody pressed a key."""
        for target, session in self._sessions.items():
            if self._model.store.sources[target].phase == "lost":
                session.retry_now()

    async def close(self) -> None:
        await self._beside.close()
        await self._end(self._sessions, self._tasks)

    async def _end(self, sessions: Mapping[str, ClientSession], tasks: Sequence[asyncio.Task[None]]) -> None:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*(session.close() for session in sessions.values()))

    def _client(self, target: str) -> ApiClient | None:
        session = self._sessions.get(target)
        return session.client if session is not None else None

    async def _follow(self, target: str) -> None:
        async for item in self._sessions[target].stream_updates():
            self._take(target, item)
            self._changed()

    def _take(self, target: str, item: SessionUpdate) -> None:
        model = self._model
        source = model.store.sources[target]
        match item:
            case Connected():
                source.phase, source.tries, source.reason = "live", 0, ""
                source.role, source.node = item.hello.role, item.hello.node
                source.abilities = item.hello.abilities
                if source.status is not None:
                    source.phase = "connecting"  # live with the first status, not with the old one
            case StatusUpdate():
                source.phase = "live"
                model.store.publish(target, item.status, item.received_at)
                self._look_beside()
            case EventUpdate():
                model.store.add_events([item.event])
            case Disconnected():
                source.phase, source.tries, source.reason = "lost", item.attempt, item.text
                source.retry_at = model.clock() + item.retry_in_s if item.retry_in_s is not None else float("inf")

    def _look_beside(self) -> None:
        """Once it is known to which nodes the targets lead, look at the others, too."""
        sources, through = self._model.store.sources.values(), self._model.source
        if any(source.phase == "connecting" and not source.node for source in sources) or through.status is None:
            return
        engine = through.abilities.engine if through.abilities is not None else "hbcore"
        led_to = {source.node for source in sources}
        others = [node.name for node in through.status.nodes if node.name not in led_to]
        if engine == "hbcore" or through.transport == "ssh":
            self._beside.set_nodes(others, through.target)
