"""The client and server of the control protocol between hbcored and a local load balancer process.

The transport is a Unix socket that only its owner, root, can open. Each connection carries one request as a line of
JSON. The reply is one line with the status or, for `follow`, an endless stream of log entries.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import AsyncIterator
from contextlib import closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Literal

import msgspec
from msgspec import Struct

from hbcore.api.schema.lvs import LvsDirector
from hbcore.messages.coded_text import MessageRef, ref_of

if TYPE_CHECKING:  # hbcored imports this module, and should not load the checks' dependencies
    from hbcore.lvs.director import LoadBalancer

MAX_LINE_BYTES = 4 << 20  # a status lists every real server
MAX_QUEUED_LOG_ENTRIES = 100  # per client; further entries are dropped
RETRY_INTERVAL_S = 0.05
NO_DEADLINE = 1e12  # seconds; JSON has no infinity


class DirectorRequest(Struct, frozen=True):
    """A request from hbcored.

    Attributes:
        do: The operation. `start` and `stop` control balancing, not the health checks. `follow` streams the log.
        until: The client's deadline, in `time.monotonic()` seconds. An expired request is ignored, because the
            client has given up and may have made a different decision.
    """

    do: Literal["start", "stop", "status", "follow"]
    until: float


class DirectorLogEntry(Struct, frozen=True):
    """A message for the cluster's event log.

    Attributes:
        code: The message code.
        args: The arguments of the message, as text.
        severity: "info", "warning" or "error".
        refs: The message references of those arguments that are messages themselves.
    """

    code: str
    args: dict[str, str]
    severity: str
    refs: dict[str, MessageRef] = {}


async def request(path: Path, operation: str, timeout_s: float) -> LvsDirector:
    """Execute an operation and return the resulting status. Retry until the load balancer process replies.

    Args:
        path: The control socket.
        operation: "start", "stop" or "status".
        timeout_s: The time limit, including all retries.

    Raises:
        TimeoutError: No reply arrived in time.
    """
    deadline = time.monotonic() + timeout_s
    async with asyncio.timeout(timeout_s):
        while True:
            with suppress(OSError, ValueError):  # the process is not listening yet, or has exited
                async for line in _stream_replies(path, operation, deadline):
                    return msgspec.json.decode(line, type=LvsDirector)
            await asyncio.sleep(RETRY_INTERVAL_S)


async def poll(path: Path, timeout_s: float) -> LvsDirector | None:
    """Return the director's status, or None if it accepts no connection because it is starting or exiting.

    Raises:
        TimeoutError: It accepted the connection, but did not reply within `timeout_s`.
    """
    async with asyncio.timeout(timeout_s):
        with suppress(OSError, ValueError):
            async for line in _stream_replies(path, "status", time.monotonic() + timeout_s):
                return msgspec.json.decode(line, type=LvsDirector)
    return None


async def follow_log(path: Path) -> AsyncIterator[DirectorLogEntry]:
    """Yield the log entries of the load balancer at `path` forever, reconnecting whenever its process restarts."""
    while True:
        with suppress(OSError, ValueError):
            async for line in _stream_replies(path, "follow", NO_DEADLINE):
                yield msgspec.json.decode(line, type=DirectorLogEntry)
        await asyncio.sleep(1)


async def _stream_replies(path: Path, operation: str, deadline: float) -> AsyncIterator[bytes]:
    reader, writer = await asyncio.open_unix_connection(path, limit=MAX_LINE_BYTES)
    try:
        writer.write(msgspec.json.encode({"do": operation, "until": deadline}) + b"\n")
        while line := await reader.readline():
            yield line
    finally:
        writer.close()


class DirectorControlServer:
    """The load balancer's end of the control socket."""

    def __init__(self) -> None:
        self._followers = set[asyncio.Queue[DirectorLogEntry]]()

    def publish_log(self, code: str, args: dict[str, str], severity: str) -> None:
        """Queue a log entry for every client that follows the log. This is the load balancer's `LogCallback`."""
        refs = {name: ref for name, text in args.items() if (ref := ref_of(text))}
        entry = DirectorLogEntry(code, {name: str(text) for name, text in args.items()}, severity, refs)
        for queue in self._followers:
            if not queue.full():
                queue.put_nowait(entry)

    async def start(self, path: Path, balancer: LoadBalancer) -> asyncio.Server:
        """Listen on `path`, replacing any stale socket, and return the server. The caller must close it."""

        async def handle_client(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with suppress(OSError), closing(writer):  # the client disconnected
                try:
                    command = msgspec.json.decode(await reader.readline(), type=DirectorRequest)
                except ValueError:  # not a valid request
                    return
                async for reply in self._handle_request(command, balancer):
                    writer.write(msgspec.json.encode(reply) + b"\n")
                    await writer.drain()

        with suppress(FileNotFoundError):
            os.unlink(path)
        old_umask = os.umask(0o177)
        try:
            return await asyncio.start_unix_server(handle_client, path, limit=MAX_LINE_BYTES)
        finally:
            os.umask(old_umask)

    async def _handle_request(self, command: DirectorRequest, balancer: LoadBalancer) -> AsyncIterator[Struct]:
        from hbcore.lvs.status import build_director_status

        if command.do == "follow":
            queue = asyncio.Queue[DirectorLogEntry](MAX_QUEUED_LOG_ENTRIES)
            self._followers.add(queue)
            try:
                while True:
                    yield await queue.get()
            finally:
                self._followers.remove(queue)
        await balancer.ready.wait()
        if command.until < time.monotonic():
            return
        if command.do != "status":
            await (balancer.start if command.do == "start" else balancer.stop)()
        yield build_director_status(balancer)
