"""Loopback servers for health check tests, with scripted or misbehaving connection handlers."""

from __future__ import annotations

import asyncio
import socket
import ssl
import subprocess
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path

ConnectionHandler = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


@contextmanager
def reserved_port() -> Iterator[int]:
    """Yield a port that the kernel will not allocate elsewhere. A test server can bind it with SO_REUSEADDR."""
    with socket.socket() as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind(("127.0.0.1", 0))
        yield sock.getsockname()[1]


@asynccontextmanager
async def serving(
    handler: ConnectionHandler, port_or_path: int | Path = 0, tls: ssl.SSLContext | None = None
) -> AsyncIterator[asyncio.Server]:
    """Serve on a loopback port or a Unix socket. On exit, close the server and every connection that is still open."""
    connections: dict[asyncio.StreamWriter, asyncio.Task[None]] = {}

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, EOFError):
            await handler(reader, writer)
        if not writer.is_closing():  # in Python 3.11.2, a TLS transport that was closed twice cannot be aborted
            writer.close()

    def on_connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connections[writer] = asyncio.create_task(serve(reader, writer))

    if isinstance(port_or_path, Path):
        server = await asyncio.start_unix_server(on_connect, port_or_path, ssl=tls)
    else:
        server = await asyncio.start_server(on_connect, "127.0.0.1", port_or_path, ssl=tls)
    try:
        yield server
    finally:
        await _run_ready_callbacks()  # asyncio needs several iterations to hand over a connection in the backlog
        server.close()
        for writer, task in connections.items():
            task.cancel()
            writer.transport.abort()
        await _run_ready_callbacks()


async def _run_ready_callbacks() -> None:
    for _ in range(10):
        await asyncio.sleep(0)


@asynccontextmanager
async def listening(handler: ConnectionHandler, tls: ssl.SSLContext | None = None) -> AsyncIterator[int]:
    """Serve on a free loopback port and yield its number."""
    async with serving(handler, tls=tls) as server:
        yield server.sockets[0].getsockname()[1]


def write_certificate(path: Path, name: str) -> Path:
    """Write a self-signed certificate for a host name, together with its key, and return `path`."""
    request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    subject = ["-subj", f"/CN={name}", "-addext", f"subjectAltName=DNS:{name}"]
    path.write_bytes(subprocess.run([*request, *subject, "-keyout", "-"], check=True, capture_output=True).stdout)
    return path


def scripted_handler(greeting: str, replies: Mapping[str, str], received: list[str] | None = None) -> ConnectionHandler:
    """Return a handler that sends `greeting` and then replies line by line.

    Each line gets the reply for the first matching prefix in `replies`; a line without a match closes the connection.
    The lines are appended to `received`, if given.
    """

    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(greeting.encode())
        while line := (await reader.readline()).decode():
            if received is not None:
                received.append(line.strip())
            reply = next((reply for prefix, reply in replies.items() if line.startswith(prefix)), None)
            if reply is None:
                return
            writer.write(reply.encode())

    return handle


async def closing_handler(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Close the connection immediately."""


async def silent_handler(reader: asyncio.StreamReader, _: asyncio.StreamWriter) -> None:
    """Read everything and never reply."""
    while await reader.read(4096):
        pass


def flooding_handler(data: bytes) -> ConnectionHandler:
    """Return a handler that sends `data` endlessly."""

    async def flood(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while True:
            writer.write(data)
            await writer.drain()

    return flood


def fixed_reply_handler(data: bytes) -> ConnectionHandler:
    """Return a handler that answers any request with `data` and closes the connection."""

    async def reply(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(1)
        writer.write(data)

    return reply
