"""The metrics at an address: a server for GET /metrics and nothing else.

Owns what a stranger may cost us. Invariant: however many ask, the daemon is asked once in FRESH_S; a visit has
MOST_BYTES and VISIT_S, and the oldest of MOST visits makes room for a new one. Must not know the metrics.
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from ipaddress import ip_address

from hbcore.admin.metrics.prometheus import CONTENT_TYPE, Metric, text
from hbcore.api.errors import ControlError
from hbcore.messages import format_message

FRESH_S = 5.0  # Prometheus asks every 15 s or less often
VISIT_S = 15.0  # the daemon has metrics.LIMIT_S of it
MOST_BYTES = 8192
MOST = 16
PATH = b"/metrics"

Ask = Callable[[], Awaitable[Sequence[Metric]]]


def serve(host: str, port: int, ask: Ask) -> int:
    """Until it is ended. Raises ControlError where the address is not to be had, or the daemon not to be asked."""
    with contextlib.suppress(asyncio.CancelledError):
        asyncio.run(_serve(host, port, ask))
    return 0


async def _serve(host: str, port: int, ask: Ask) -> None:
    await ask()
    try:
        server = await asyncio.start_server(Door(ask).visit, host, port, limit=MOST_BYTES)
    except OSError as error:
        raise ControlError("metrics-no-address", address=host, port=port, error=error.strerror) from None
    shown = f"[{host}]" if ":" in host else host
    at = server.sockets[0].getsockname()[1]
    if not ip_address(host).is_loopback:
        sys.stderr.write(format_message("metrics-open", address=shown) + "\n")
    sys.stderr.write(format_message("metrics-served", url=f"http://{shown}:{at}/metrics") + "\n")
    sys.stderr.flush()
    async with server:
        await server.serve_forever()


class Door:
    def __init__(self, ask: Ask) -> None:
        self._ask = ask
        self._asked_s = -FRESH_S
        self._answer: asyncio.Future[str] | None = None
        self._visits: dict[asyncio.StreamWriter, None] = {}  # the oldest first

    async def visit(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if len(self._visits) >= MOST:
            oldest = next(iter(self._visits))
            del self._visits[oldest]
            oldest.transport.abort()
        self._visits[writer] = None
        try:
            async with asyncio.timeout(VISIT_S):
                line, _, _ = (await reader.readuntil(b"\r\n\r\n")).partition(b"\r\n")
                writer.write(await self._reply(line))
                await writer.drain()
                writer.close()
                await writer.wait_closed()
        except (TimeoutError, EOFError, asyncio.LimitOverrunError, OSError, ControlError):
            pass  # it went away, is too slow, or speaks no HTTP; or we may not ask the daemon any more
        finally:
            self._visits.pop(writer, None)
            writer.transport.abort()

    async def _reply(self, line: bytes) -> bytes:
        method, _, rest = line.partition(b" ")
        path = rest.partition(b" ")[0].partition(b"?")[0]
        if method not in (b"GET", b"HEAD"):
            return _response("405 Method Not Allowed", "GET\n", "text/plain", method)
        if path != PATH:
            return _response("404 Not Found", "/metrics\n", "text/plain", method)
        return _response("200 OK", await self.latest(), CONTENT_TYPE, method)

    async def latest(self) -> str:
        """What the daemon said within FRESH_S, or says now; one question serves all who wait."""
        now = time.monotonic()
        if self._answer is None or (self._answer.done() and now - self._asked_s >= FRESH_S):
            self._asked_s = now
            self._answer = asyncio.ensure_future(self._text())
        return await asyncio.shield(self._answer)

    async def _text(self) -> str:
        return text(await self._ask())


def _response(status: str, body: str, kind: str, method: bytes) -> bytes:
    data = body.encode("utf-8", "replace")
    head = f"HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {len(data)}\r\nConnection: close\r\n\r\n"
    return head.encode() + (b"" if method == b"HEAD" else data)
