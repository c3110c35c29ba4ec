"""The recipient of the demo's alerts: an HTTP server on the gateway that accepts and discards any request."""

from __future__ import annotations

import asyncio
import re
from contextlib import closing, suppress

from hbcore.lab.machines.namespace import LabContainer

PORT = 80
REQUEST_TIMEOUT_S = 5.0
MAX_BODY_BYTES = 1 << 20
CONTENT_LENGTH = re.compile(rb"^content-length: *(\d{1,9})", re.IGNORECASE | re.MULTILINE)


async def start_server(container: LabContainer) -> asyncio.Server:
    """Start the server in the network of `container`."""

    async def handle_client(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError, EOFError, asyncio.LimitOverrunError):
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                head = await reader.readuntil(b"\r\n\r\n")
                if length := CONTENT_LENGTH.search(head):
                    await reader.readexactly(min(int(length[1]), MAX_BODY_BYTES))
            writer.write(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n")

    return await asyncio.start_server(handle_client, sock=container.listen(PORT))
