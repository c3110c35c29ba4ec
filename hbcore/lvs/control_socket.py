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
    from hbcore.lvs.director import Work

MAX_LINE = 4 << 20  # bytes: the answer names each server
MAX_NEWS = 100  # that wait for a slow reader
AGAIN_S = 0.05
FOREVER = 1e12  # seconds; JSON has no infinity


class Order(Struct, frozen=True):
    """`start` and `stop`: of balancing, not of the checks. `follow`: a line for each piece of news, without an end.
    `until`: by the monotonic clock; who asked has given up then, and decided otherwise.
    """

    do: Literal["start", "stop", "status", "follow"]
    until: float


class News(Struct, frozen=True):
    """Something for the log of the cluster. `refs` has the references of those `args` that are messages."""

    code: str
    args: dict[str, str]
    severity: str
    refs: dict[str, MessageRef] = {}


async def ask(path: Path, operation: str, seconds: float) -> LvsDirector:
    """Waits until the director is there, and has done it. Raises TimeoutError."""
    until = time.monotonic() + seconds
    async with asyncio.timeout(seconds):
        while True:
            with suppress(OSError, ValueError):  # it is not there yet, or ended meanwhile
                async for line in _answers(path, operation, until):
                    return msgspec.json.decode(line, type=LvsDirector)
            await asyncio.sleep(AGAIN_S)


async def poll(path: Path, seconds: float) -> LvsDirector | None:
    """Return the director's status, or None if it accepts no connection because it is starting or exiting.

    Raises TimeoutError if it accepts the connection but does not answer.
    """
    async with asyncio.timeout(seconds):
        with suppress(OSError, ValueError):
            async for line in _answers(path, "status", time.monotonic() + seconds):
                return msgspec.json.decode(line, type=LvsDirector)
    return None


async def news(path: Path) -> AsyncIterator[News]:
    """Of all the directors that come to live there, one after the other."""
    while True:
        with suppress(OSError, ValueError):
            async for line in _answers(path, "follow", FOREVER):
                yield msgspec.json.decode(line, type=News)
        await asyncio.sleep(1)


async def _answers(path: Path, operation: str, until: float) -> AsyncIterator[bytes]:
    reader, writer = await asyncio.open_unix_connection(path, limit=MAX_LINE)
    try:
        writer.write(msgspec.json.encode({"do": operation, "until": until}) + b"\n")
        while line := await reader.readline():
            yield line
    finally:
        writer.close()


class Door:
    """`tell` is given to the Work, whose news go to all who follow."""

    def __init__(self) -> None:
        self._followers = set[asyncio.Queue[News]]()

    def tell(self, code: str, args: dict[str, str], severity: str) -> None:
        refs = {name: ref for name, text in args.items() if (ref := ref_of(text))}
        news = News(code, {name: str(text) for name, text in args.items()}, severity, refs)
        for queue in self._followers:
            if not queue.full():
                queue.put_nowait(news)

    async def opened(self, path: Path, work: Work) -> asyncio.Server:
        """Takes orders until it is closed."""

        async def served(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with suppress(OSError), closing(writer):  # it left
                try:
                    order = msgspec.json.decode(await reader.readline(), type=Order)
                except ValueError:  # it is none of ours
                    return
                async for answer in self._answers(order, work):
                    writer.write(msgspec.json.encode(answer) + b"\n")
                    await writer.drain()

        with suppress(FileNotFoundError):
            os.unlink(path)
        before = os.umask(0o177)
        try:
            return await asyncio.start_unix_server(served, path, limit=MAX_LINE)
        finally:
            os.umask(before)

    async def _answers(self, order: Order, work: Work) -> AsyncIterator[Struct]:
        from hbcore.lvs.status import shown

        if order.do == "follow":
            queue = asyncio.Queue[News](MAX_NEWS)
            self._followers.add(queue)
            try:
                while True:
                    yield await queue.get()
            finally:
                self._followers.remove(queue)
        await work.ready.wait()
        if order.until < time.monotonic():
            return
        if order.do != "status":
            await (work.start if order.do == "start" else work.stop)()
        yield shown(work)
