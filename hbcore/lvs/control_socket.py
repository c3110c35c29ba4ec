"""How hbcored speaks to a director on its node: a line of JSON each way, through a socket that only root may open.

Owns the orders and the answers, for both ends.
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

from hbcore.api.schema import LvsDirector
from hbcore.messages.coded_text import MessageRef, ref_of

if TYPE_CHECKING:  # hbcored asks through this module, and is not to load what only the checks need
    from hbcore.lvs.director import LoadBalancer

MAX_LINE_BYTES = 4 << 20  # bytes: the answer names each server
MAX_QUEUED_LOG_ENTRIES = 100  # that wait for a slow reader
RETRY_INTERVAL_S = 0.05
NO_DEADLINE = 1e12  # seconds; JSON has no infinity


class DirectorRequest(Struct, frozen=True):
    """`start` and `stop`: of balancing, not of the checks. `follow`: a line for each piece of news, without an end.
    `until`: by the monotonic clock; who asked has given up then, and decided otherwise.
    """

    do: Literal["start", "stop", "status", "follow"]
    until: float


class DirectorLogEntry(Struct, frozen=True):
    """Something for the log of the cluster. `refs` has the references of those `args` that are messages."""

    code: str
    args: dict[str, str]
    severity: str
    refs: dict[str, MessageRef] = {}


async def request(path: Path, operation: str, timeout_s: float) -> LvsDirector:
    """Waits until the director is there, and has done it. Raises TimeoutError."""
    deadline = time.monotonic() + timeout_s
    async with asyncio.timeout(timeout_s):
        while True:
            with suppress(OSError, ValueError):  # it is not there yet, or ended meanwhile
                async for line in _stream_replies(path, operation, deadline):
                    return msgspec.json.decode(line, type=LvsDirector)
            await asyncio.sleep(RETRY_INTERVAL_S)


async def poll(path: Path, timeout_s: float) -> LvsDirector | None:
    """Return the director's status, or None if it accepts no connection because it is starting or exiting.

    Raises TimeoutError if it accepts the connection but does not answer.
    """
    async with asyncio.timeout(timeout_s):
        with suppress(OSError, ValueError):
            async for line in _stream_replies(path, "status", time.monotonic() + timeout_s):
                return msgspec.json.decode(line, type=LvsDirector)
    return None


async def follow_log(path: Path) -> AsyncIterator[DirectorLogEntry]:
    """Of all the directors that come to live there, one after the other."""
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
    """`tell` is given to the Work, whose news go to all who follow."""

    def __init__(self) -> None:
        self._followers = set[asyncio.Queue[DirectorLogEntry]]()

    def publish_log(self, code: str, args: dict[str, str], severity: str) -> None:
        refs = {name: ref for name, text in args.items() if (ref := ref_of(text))}
        news = DirectorLogEntry(code, {name: str(text) for name, text in args.items()}, severity, refs)
        for queue in self._followers:
            if not queue.full():
                queue.put_nowait(news)

    async def start(self, path: Path, balancer: LoadBalancer) -> asyncio.Server:
        """Takes orders until it is closed."""

        async def handle_client(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with suppress(OSError), closing(writer):  # it left
                try:
                    command = msgspec.json.decode(await reader.readline(), type=DirectorRequest)
                except ValueError:  # it is none of ours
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
