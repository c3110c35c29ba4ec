"""A connection that comes back: one stream of news about a node, for as long as a window is open.

Owns when to try again. Invariant: `news` never ends by itself and never raises ControlError; a slow consumer gets the
newest snapshot, not all of them; `close` takes less than a second whatever the network does.
Must not know what the news means.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
import time
from collections import deque
from collections.abc import AsyncIterator, Sequence

from msgspec import Struct

from hbcore.api.client import target as targets
from hbcore.api.client.connection import ApiClient, EventUpdate, StatusUpdate, connect
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.errors import ControlError
from hbcore.api.schema import ClusterEvent, Role, ServerHello

BACKOFF_S = (0.5, 1.0, 2.0, 5.0, 10.0)
BACKOFF_LOCAL_S = (0.2, 0.4, 0.6, 0.8, 1.0)
# Trying again by ourselves would ask the same person the same question, or lock an account.
MANUAL_RETRY_CODES = frozenset(
    {"bad-target", "no-ssh", "host-key-unknown", "host-key-refused", "host-key-changed", "ssh-auth"}
)
PING_AFTER_IDLE_S = 20.0  # over SSH; a local daemon that is stopped keeps its connection, and the screens show the age
_PING_TIMEOUT_S = 3.0
_MAX_QUEUED_UPDATES = 2000
_MAX_SEEN_EVENTS = 4000


class Connected(Struct, frozen=True):
    hello: ServerHello


class Disconnected(Struct, frozen=True):
    """`retry_in_s` None: only when `wake` is called. `attempt` counts from 1 since the last connection."""

    code: str
    text: str
    retry_in_s: float | None
    attempt: int


SessionUpdate = Connected | StatusUpdate | EventUpdate | Disconnected


class ClientSession:
    """`async for item in session.news()`; `session.client` is there while connected, to plan and act."""

    def __init__(
        self,
        target: ConnectionTarget | str | None = None,
        *,
        tool: str = "",
        role: Role | None = None,
        host_key_prompt: HostKeyPrompt | None = None,
        backlog_events: int = 200,
        backoff_s: Sequence[float] = (),
    ) -> None:
        """`history`: how many past events come right after the first connection. `backoff_s`: pauses between attempts,
        () = as the target is near or far.
        """
        self.target = target if isinstance(target, ConnectionTarget) else targets.parse_target(target)
        self.client: ApiClient | None = None
        self._tool = tool
        self._role = role
        self._host_key_prompt = host_key_prompt
        self._backlog_events = backlog_events
        self._backoff_s = backoff_s or (BACKOFF_LOCAL_S if self.target.is_local else BACKOFF_S)
        self._updates: deque[SessionUpdate] = deque()
        self._ready = asyncio.Event()
        self._retry_requested = asyncio.Event()
        self._closed = False
        self._task: asyncio.Task[None] | None = None
        self._seen_events: deque[tuple[str, int, float]] = deque(maxlen=_MAX_SEEN_EVENTS)
        self._last_event_at: float | None = None

    def retry_now(self) -> None:
        """Try at once instead of at the next step of the backoff."""
        self._retry_requested.set()

    async def stream_updates(self) -> AsyncIterator[SessionUpdate]:
        """Ends only by `close`."""
        self._task = asyncio.create_task(self._run())
        try:
            while not self._closed:
                await self._ready.wait()
                self._ready.clear()
                while self._updates:
                    yield self._updates.popleft()
        finally:
            await self.close()

    async def close(self) -> None:
        self._closed = True
        self._ready.set()
        if self._task is not None and self._task is not asyncio.current_task():
            self._task.cancel()
            await asyncio.wait([self._task], timeout=0.8)

    def _enqueue(self, update: SessionUpdate) -> None:
        if isinstance(update, StatusUpdate) and self._updates and isinstance(self._updates[-1], StatusUpdate):
            self._updates.pop()
        if len(self._updates) >= _MAX_QUEUED_UPDATES:
            self._updates.popleft()
        self._updates.append(update)
        self._ready.set()

    async def _run(self) -> None:
        attempt = 0
        delays = self._backoff_s
        while True:
            self._retry_requested.clear()
            try:
                async with connect(
                    self.target, tool=self._tool, role=self._role, host_key_prompt=self._host_key_prompt
                ) as client:
                    self.client = client
                    self._enqueue(Connected(client.hello))
                    attempt = 0
                    await self._forward_notifications(client)
            except ControlError as error:
                delay: float | None = delays[min(attempt, len(delays) - 1)]
                if delay is not None and not self.target.is_local:
                    delay *= random.uniform(0.9, 1.1)  # many windows do not come back in step
                if error.code in MANUAL_RETRY_CODES:
                    delay = None
                attempt += 1
                self._enqueue(Disconnected(error.code, error.coded, delay, attempt))
            finally:
                self.client = None
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(delay):
                    await self._retry_requested.wait()

    async def _forward_notifications(self, client: ApiClient) -> None:
        """Pass on what comes. The events missed meanwhile come first, each event once."""
        keepalive_task = None if self.target.is_local else asyncio.create_task(self._keep_alive(client))
        caught_up = False
        try:
            async for notification in client.subscribe():
                if not caught_up:
                    caught_up = True
                    for event in await client.get_events(self._last_event_at, self._backlog_events):
                        self._enqueue_event(event)
                if isinstance(notification, EventUpdate):
                    self._enqueue_event(notification.event)
                else:
                    self._enqueue(notification)
        finally:
            if keepalive_task is not None:
                keepalive_task.cancel()

    def _enqueue_event(self, event: ClusterEvent) -> None:
        key = (event.node, event.id, event.at)
        if key not in self._seen_events:
            self._seen_events.append(key)
            self._last_event_at = max(self._last_event_at or 0.0, event.at)
            self._enqueue(EventUpdate(event))

    async def _keep_alive(self, client: ApiClient) -> None:
        """TCP notices a dead path of its own; behind a jump host only an unanswered ping does."""
        while True:
            await asyncio.sleep(PING_AFTER_IDLE_S / 4)
            if time.monotonic() - client.last_received_at > PING_AFTER_IDLE_S:
                try:
                    await client.ping(_PING_TIMEOUT_S)
                except ControlError:
                    client.close()
                    return
