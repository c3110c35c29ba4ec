"""TCP and TLS connections for health checks, and the plain `connect` check.

Reading fails after MAX_STREAM_BYTES, so an endless response cannot exhaust memory.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import cache
from typing import Any, Protocol

from hbcore.checks.base import MAX_BODY_BYTES, CheckFailedError, CheckResult, HealthCheck, make_result

MAX_LINE_BYTES = 8 * 1024
MAX_STREAM_BYTES = 4 * MAX_BODY_BYTES


class BoundedReader(asyncio.StreamReader):
    """A stream reader that raises `CheckFailedError` once more than MAX_STREAM_BYTES have arrived."""

    _remaining = MAX_STREAM_BYTES

    def feed_data(self, data: Any) -> None:
        self._remaining -= len(data)
        if self._remaining < 0:
            self.set_exception(CheckFailedError("server-response-too-long"))
        else:
            super().feed_data(data)


@cache
def unverified_tls_context() -> ssl.SSLContext:
    """Return a TLS client context that does not verify certificates.

    A real server's certificate is usually issued for the virtual service's name, so it cannot identify that server.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


class _BodyReader(Protocol):
    async def read(self, n: int, /) -> bytes: ...


async def read_body(reader: _BodyReader) -> bytes:
    """Read until EOF, but at most MAX_BODY_BYTES."""
    body = b""
    while len(body) < MAX_BODY_BYTES and (chunk := await reader.read(MAX_BODY_BYTES - len(body))):
        body += chunk
    return body


@asynccontextmanager
async def open_stream(
    check: HealthCheck, *, port: int = 0, tls: bool = False
) -> AsyncIterator[tuple[BoundedReader, asyncio.StreamWriter]]:
    """Connect to the real server, on `port` if given and otherwise on `check.port`. Close the connection on exit."""
    loop = asyncio.get_running_loop()
    reader = BoundedReader(limit=MAX_LINE_BYTES)
    protocol = asyncio.StreamReaderProtocol(reader)
    transport, _ = await loop.create_connection(
        lambda: protocol, check.ip, port or check.port, ssl=unverified_tls_context() if tls else None
    )
    writer = asyncio.StreamWriter(transport, protocol, reader, loop)
    try:
        yield reader, writer
    finally:
        if not writer.is_closing():
            writer.close()
            writer.transport.abort()  # with TLS, close() keeps the socket for up to 30 s to await the server's reply


async def check_connect(check: HealthCheck) -> CheckResult:
    """Check that the server accepts a TCP connection."""
    with socket.socket(socket.AF_INET6 if ":" in check.ip else socket.AF_INET) as sock:
        sock.setblocking(False)
        await asyncio.get_running_loop().sock_connect(sock, (check.ip, check.port))
    return make_result(True, "server-connected")
