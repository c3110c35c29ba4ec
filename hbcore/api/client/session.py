"""A subscription to one node that reconnects automatically, for long-running clients such as the TUI.

The update stream never ends on its own and never raises `ControlError`; it reports failures as `Disconnected`. A slow
consumer skips to the newest status. Closing takes less than a second, whatever the state of the network.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
import time
from collections import deque
from collections.abc import AsyncGenerator, Sequence

from msgspec import Struct
from msgspec.structs import asdict, replace

from hbcore.api.client import target as targets
from hbcore.api.client.connection import ApiClient, EventUpdate, StatusUpdate, connect
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.errors import ControlError
from hbcore.api.schema.base import Role
from hbcore.api.schema.events import ClusterEvent, EventsParams
from hbcore.api.schema.protocol import ServerHello

BACKOFF_S = (0.5, 1.0, 2.0, 5.0, 10.0)
BACKOFF_LOCAL_S = (0.2, 0.4, 0.6, 0.8, 1.0)
# An automatic retry after these errors would repeat a prompt or lock an account.
MANUAL_RETRY_CODES = frozenset(
    {
        "bad-target",
        "no-ssh",
        "ssh-required",
        "host-key-too-short",
        "host-key-unknown",
        "host-key-untrusted",
        "host-key-refused",
        "host-key-changed",
        "ssh-auth",
        "sudo-failed",
        "tui-another-node",
    }
)
PING_AFTER_IDLE_S = 20.0  # SSH only: a hung local daemon stays connected, and the TUI shows the status's age
_PING_TIMEOUT_S = 3.0
_MAX_QUEUED_UPDATES = 2000
DEFAULT_BACKLOG = EventsParams(limit=200)
_MAX_SEEN_EVENTS = 4000


class Connected(Struct, frozen=True):
    """The update that reports a new connection."""

    hello: ServerHello


class Disconnected(Struct, frozen=True):
    """The update that reports a lost connection or a failed attempt to connect.

    Attributes:
        code: The code of the `ControlError`.
        text: Its message.
        retry_in_s: The delay before the next attempt, or None if the session waits for `ClientSession.retry_now`.
        attempt: The number of failures since the last successful connection, starting at 1.
    """

    code: str
    text: str
    retry_in_s: float | None
    attempt: int


SessionUpdate = Connected | StatusUpdate | EventUpdate | Disconnected


class ClientSession:
    """A reconnecting subscription. Iterate over `stream_updates` to run it.

    Attributes:
        client: The current connection, for other API calls; None while disconnected.
    """

    def __init__(
        self,
        target: ConnectionTarget | str | None = None,
        *,
        tool: str = "",
        role: Role | None = None,
        host_key_prompt: HostKeyPrompt | None = None,
        backlog: EventsParams = DEFAULT_BACKLOG,
        backoff_s: Sequence[float] = (),
    ) -> None:
        """Create a session without connecting yet.

        Args:
            target: As in `connect`.
            tool: As in `connect`.
            role: As in `connect`.
            host_key_prompt: As in `connect`.
            backlog: Which earlier events to fetch after each connection. Later events are not filtered.
            backoff_s: The delays between attempts, of which the last repeats. The default depends on whether the target
                is local.

        Raises:
            ControlError: The target is invalid.
        """
        self.target = target if isinstance(target, ConnectionTarget) else targets.parse_target(target)
        self.client: ApiClient | None = None
        self._tool = tool
        self._role = role
        self._host_key_prompt = host_key_prompt
        self._may_log_in = host_key_prompt is not None
        self._backlog = backlog
        self._backoff_s = backoff_s or (BACKOFF_LOCAL_S if self.target.is_local else BACKOFF_S)
        self._updates: deque[SessionUpdate] = deque()
        self._ready = asyncio.Event()
        self._retry_requested = asyncio.Event()
        self._closed = False
        self._task: asyncio.Task[None] | None = None
        self._seen_events: deque[tuple[str, int, float]] = deque(maxlen=_MAX_SEEN_EVENTS)
        self._last_event_at: float | None = None

    def retry_now(self) -> None:
        """Reconnect immediately instead of waiting for the backoff delay."""
        self._retry_requested.set()

    async def stream_updates(self) -> AsyncGenerator[SessionUpdate, None]:
        """Connect, and yield connection changes, statuses and events until `close` is called."""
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

    def _connect(self) -> contextlib.AbstractAsyncContextManager[ApiClient]:
        return connect(
            self.target,
            tool=self._tool,
            role=self._role,
            host_key_prompt=self._host_key_prompt,
            may_log_in=self._may_log_in,
        )

    async def _run(self) -> None:
        attempt = 0
        delays = self._backoff_s
        while True:
            self._retry_requested.clear()
            try:
                async with self._connect() as client:
                    self.client = client
                    self._enqueue(Connected(client.hello))
                    attempt = 0
                    self._may_log_in = False
                    await self._forward_notifications(client)
            except ControlError as error:
                delay: float | None = delays[min(attempt, len(delays) - 1)]
                if delay is not None and not self.target.is_local:
                    delay *= random.uniform(0.9, 1.1)  # jitter, so that clients do not all reconnect at once
                if error.code in MANUAL_RETRY_CODES:
                    delay = None
                # A prompt takes the keyboard, so it may follow only the user's own request, never an automatic retry.
                # Another session's prompt blocks the event loop, however, and so makes this attempt time out. A timeout
                # therefore does not use up the request.
                if error.code != "no-response":
                    self._may_log_in = delay is None and self._host_key_prompt is not None
                attempt += 1
                self._enqueue(Disconnected(error.code, error.coded, delay, attempt))
            finally:
                self.client = None
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(delay):
                    await self._retry_requested.wait()

    async def _forward_notifications(self, client: ApiClient) -> None:
        """Queue the events missed while disconnected, then all notifications, without duplicates."""
        keepalive_task = None if self.target.is_local else asyncio.create_task(self._keep_alive(client))
        caught_up = False
        try:
            async for notification in client.subscribe():
                if not caught_up:
                    caught_up = True
                    backlog = replace(self._backlog, since=self._last_event_at)
                    for event in await client.get_events(**asdict(backlog)):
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
        """Ping an idle connection, and close it if there is no response.

        TCP detects a dead path only up to the first jump host.
        """
        while True:
            await asyncio.sleep(PING_AFTER_IDLE_S / 4)
            if time.monotonic() - client.last_received_at > PING_AFTER_IDLE_S:
                try:
                    await client.ping(_PING_TIMEOUT_S)
                except ControlError:
                    client.close()
                    return
