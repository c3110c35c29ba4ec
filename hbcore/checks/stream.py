"""TCP and TLS connections for health checks, and the plain `connect` check.

Reading fails after MAX_STREAM_BYTES, so an endless response cannot exhaust memory.
"""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import lru_cache
from typing import Any, Protocol

from hbcore.checks.base import (
    MAX_BODY_BYTES,
    SYSTEM_CA,
    CheckFailedError,
    CheckNotRunError,
    CheckResult,
    HealthCheck,
    make_result,
)

MAX_TLS_CONTEXTS = 64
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


def get_tls_context(check: HealthCheck) -> ssl.SSLContext:
    """Return the TLS client context for a check. Raises `CheckNotRunError` if its files are unusable."""
    try:
        return load_tls_context(check.ca, check.cert)
    except OSError as error:  # that says nothing about the server
        raise CheckNotRunError(f"{error.filename or check.cert or check.ca}: {error.strerror}") from None


def load_tls_context(ca: str, cert: str) -> ssl.SSLContext:
    """Return a TLS client context, given those fields of a `HealthCheck`. Raises OSError if a file is unusable."""
    files = (path for path in (ca, cert) if path not in ("", SYSTEM_CA))
    return _create_tls_context(ca, cert, tuple(os.stat(path).st_mtime_ns for path in files))


@lru_cache(maxsize=MAX_TLS_CONTEXTS)
def _create_tls_context(ca: str, cert: str, modified_ns: tuple[int, ...]) -> ssl.SSLContext:
    """Loading certificates is too slow to repeat for each check. `modified_ns` makes a renewed file take effect."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if ca == SYSTEM_CA:
        context.load_default_certs()
    elif ca:
        context.load_verify_locations(ca)
    else:  # without credentials there is nothing to protect, and a certificate rarely names a real server
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    if cert:
        context.load_cert_chain(cert, password="")  # without one, OpenSSL would prompt for that of an encrypted key
    return context


def get_server_name(check: HealthCheck) -> str:
    """Return the name that a verified certificate must have."""
    return check.host if check.ca and check.host else check.ip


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
        lambda: protocol,
        check.ip,
        port or check.port,
        ssl=get_tls_context(check) if tls else None,
        server_hostname=get_server_name(check) if tls else None,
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
