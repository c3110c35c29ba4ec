"""Call systemd's D-Bus methods through its private socket, as systemctl does for root.

The system bus is avoided, because any local user can send signals to its clients, and decoding one can take many
seconds. Each request has its own connection. `systemctl daemon-reexec` closes it, and the request is then repeated, so
only idempotent methods may be called.
"""

from __future__ import annotations

import asyncio
import contextlib
import io
import os
import struct
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, TypeVar

from dbus_fast import Message, MessageType
from dbus_fast._private.unmarshaller import Unmarshaller  # the public MessageBus works only with a bus daemon
from dbus_fast.errors import DBusError

SOCKET_PATH = Path("/run/systemd/private")
RETRY_INTERVAL_S = 0.1
MAX_RETRIES = 250  # 25 s, the default timeout of a D-Bus call
_HEADER = struct.Struct("=4xI4xI")  # the lengths of the body and of the header fields; systemd uses native byte order

T = TypeVar("T")


class SystemdConnection:
    """A connection for one request. Its methods raise OSError or EOFError if it is lost."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer
        self._job_results: dict[str, str] = {}  # by object path

    async def authenticate(self) -> None:
        """Log in as this process's user. Raises PermissionError if systemd refuses."""
        uid = str(os.geteuid()).encode().hex()
        # BEGIN is sent early, because systemd can overlook a request that it reads together with that line.
        self._writer.write(f"\0AUTH EXTERNAL {uid}\r\nBEGIN\r\n".encode())
        reply = await self._reader.readuntil(b"\r\n")
        if not reply.startswith(b"OK "):
            raise PermissionError(reply.decode(errors="replace").strip())

    async def call(self, request: Message) -> list[Any]:
        """Call a method, and return the values in its reply. Raises DBusError if that is an error."""
        write_message(self._writer, request)
        reply = await self._receive()
        while reply.reply_serial != request.serial:
            reply = await self._receive()
        if reply.message_type is MessageType.ERROR:
            raise DBusError(str(reply.error_name), str(reply.body[0]) if reply.body else str(reply.error_name))
        return list(reply.body)

    async def run_job(self, request: Message) -> str:
        """Call a method that queues a job, and wait for the job's result, such as "done"."""
        (job,) = await self.call(request)
        while job not in self._job_results:
            await self._receive()
        return self._job_results[job]

    async def _receive(self) -> Message:
        """Return the next reply or JobRemoved signal.

        A private connection gets the signals of all units without subscribing. If each of N concurrent operations
        decoded them, the work would grow with the square of N, so the others are discarded as bytes.
        """
        data = await _read_bytes(self._reader)
        while data[1] == MessageType.SIGNAL.value and b"JobRemoved" not in data:
            data = await _read_bytes(self._reader)
        message = _decode(data)
        if message.member == "JobRemoved":
            _, job, _, result = message.body
            self._job_results[job] = result
        return message


async def run_request(path: Path, request: Callable[[SystemdConnection], Awaitable[T]]) -> T:
    """Run `request` on a new connection to the socket at `path`, and repeat it if systemd restarts.

    Raises:
        DBusError: The reply is an error.
        OSError: systemd is unreachable.
        EOFError: systemd keeps closing the connection.
    """
    for _ in range(MAX_RETRIES):
        with contextlib.suppress(ConnectionError, EOFError, FileNotFoundError):
            return await _run_once(path, request)
        await asyncio.sleep(RETRY_INTERVAL_S)
        if not await asyncio.to_thread(path.exists):  # during a restart, it is missing only for an instant
            break
    return await _run_once(path, request)


async def _run_once(path: Path, request: Callable[[SystemdConnection], Awaitable[T]]) -> T:
    reader, writer = await asyncio.open_unix_connection(path)
    with contextlib.closing(writer):
        connection = SystemdConnection(reader, writer)
        await connection.authenticate()
        return await request(connection)


async def read_message(reader: asyncio.StreamReader) -> Message:
    """Read one message (D-Bus specification, "Message Format"). Raises EOFError if the stream ends."""
    return _decode(await _read_bytes(reader))


async def _read_bytes(reader: asyncio.StreamReader) -> bytes:
    header = await reader.readexactly(_HEADER.size)
    body_bytes, field_bytes = _HEADER.unpack(header)
    padding_bytes = -field_bytes % 8
    return header + await reader.readexactly(field_bytes + padding_bytes + body_bytes)


def _decode(data: bytes) -> Message:
    message = Unmarshaller(io.BufferedRWPair(io.BytesIO(data), io.BytesIO())).unmarshall()
    assert message is not None, "the whole message has been read"
    return message


def write_message(writer: asyncio.StreamWriter, message: Message) -> None:
    """Send a message with the serial number 1, which suffices for one call per connection."""
    message.serial = 1
    writer.write(message._marshall(False))
