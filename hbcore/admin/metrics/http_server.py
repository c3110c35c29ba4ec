"""A minimal HTTP server for GET /metrics.

Clients are unauthenticated, so the load that they can cause is limited. The daemon is queried at most once per
CACHE_TTL_S. A request is limited to MAX_REQUEST_BYTES and must finish within REQUEST_TIMEOUT_S. When MAX_CONNECTIONS
are open, a new connection closes the oldest one.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Sequence
from ipaddress import ip_address

from hbcore.admin.metrics.prometheus import CONTENT_TYPE, Metric, format_metrics
from hbcore.api.errors import ControlError
from hbcore.messages import format_message

CACHE_TTL_S = 5.0  # Prometheus usually scrapes every 15 s or less often
REQUEST_TIMEOUT_S = 15.0  # includes hbcore.cli.operate.metrics.TIMEOUT_S for querying the daemon
MAX_REQUEST_BYTES = 8192
MAX_CONNECTIONS = 16
METRICS_PATH = b"/metrics"

MetricsCollector = Callable[[], Awaitable[Sequence[Metric]]]


def serve(host: str, port: int, collect: MetricsCollector, on_notice: Callable[[str], object]) -> int:
    """Serve the metrics from `collect` until canceled, then return exit code 0. `on_notice` receives the URL.

    Raises:
        ControlError: The address cannot be bound, or the first call of `collect` fails.
    """
    with contextlib.suppress(asyncio.CancelledError):
        asyncio.run(_serve(host, port, collect, on_notice))
    return 0


async def _serve(host: str, port: int, collect: MetricsCollector, on_notice: Callable[[str], object]) -> None:
    await collect()
    try:
        server = await asyncio.start_server(
            MetricsServer(collect).handle_connection, host, port, limit=MAX_REQUEST_BYTES
        )
    except OSError as error:
        raise ControlError("metrics-listen-failed", address=host, port=port, error=error.strerror) from None
    url_host = f"[{host}]" if ":" in host else host
    bound_port = server.sockets[0].getsockname()[1]
    if not ip_address(host).is_loopback:
        on_notice(format_message("metrics-exposed", address=url_host))
    on_notice(format_message("metrics-served", url=f"http://{url_host}:{bound_port}/metrics"))
    async with server:
        await server.serve_forever()


class MetricsServer:
    def __init__(self, collect: MetricsCollector) -> None:
        self._collect = collect
        self._collected_at_s = -CACHE_TTL_S
        self._cached: asyncio.Future[str] | None = None
        self._connections: dict[asyncio.StreamWriter, None] = {}  # an ordered set, oldest first

    async def handle_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if len(self._connections) >= MAX_CONNECTIONS:
            oldest = next(iter(self._connections))
            del self._connections[oldest]
            oldest.transport.abort()
        self._connections[writer] = None
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                request_line, _, _ = (await reader.readuntil(b"\r\n\r\n")).partition(b"\r\n")
                writer.write(await self._handle_request(request_line))
                await writer.drain()
                writer.close()
                await writer.wait_closed()
        except (TimeoutError, EOFError, asyncio.LimitOverrunError, OSError, ControlError):
            pass  # the client disconnected, is too slow or sent no HTTP, or the daemon now denies access
        finally:
            self._connections.pop(writer, None)
            writer.transport.abort()

    async def _handle_request(self, request_line: bytes) -> bytes:
        method, _, rest = request_line.partition(b" ")
        path = rest.partition(b" ")[0].partition(b"?")[0]
        if method not in (b"GET", b"HEAD"):
            return _build_response("405 Method Not Allowed", "GET\n", "text/plain", method)
        if path != METRICS_PATH:
            return _build_response("404 Not Found", "/metrics\n", "text/plain", method)
        return _build_response("200 OK", await self.get_metrics_text(), CONTENT_TYPE, method)

    async def get_metrics_text(self) -> str:
        """Return the formatted metrics, cached for CACHE_TTL_S. Concurrent requests share one query."""
        now = time.monotonic()
        if self._cached is None or (self._cached.done() and now - self._collected_at_s >= CACHE_TTL_S):
            self._collected_at_s = now
            self._cached = asyncio.ensure_future(self._collect_text())
        return await asyncio.shield(self._cached)

    async def _collect_text(self) -> str:
        return format_metrics(await self._collect())


def _build_response(status: str, body: str, content_type: str, method: bytes) -> bytes:
    data = body.encode("utf-8", "replace")
    headers = (
        f"HTTP/1.1 {status}\r\nContent-Type: {content_type}\r\nContent-Length: {len(data)}\r\nConnection: close\r\n\r\n"
    )
    return headers.encode() + (b"" if method == b"HEAD" else data)
