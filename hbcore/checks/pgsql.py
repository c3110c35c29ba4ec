"""PostgreSQL health check: the server is healthy if the configured query returns a row.

asyncpg authenticates and runs the query. It trusts the server, so it buffers a message of any size and computes as
many SCRAM iterations as requested, on the event loop where no timeout can interrupt it. This module therefore opens the
connection itself, and `GuardedLoop` passes each message to asyncpg only after checking it against limits.
"""

from __future__ import annotations

import asyncio
import re
import struct
from collections.abc import Callable
from typing import Any

from hbcore.checks.base import CheckFailedError, CheckResult, HealthCheck, make_result, sanitize_reply
from hbcore.checks.stream import MAX_STREAM_BYTES, get_server_name, get_tls_context, open_stream

# PostgreSQL manual, "Message Formats"
SSL_REQUEST = struct.pack("!II", 8, 80877103)
MESSAGE_HEADER = struct.Struct("!cI")  # type, and length including the length field
SASL_CONTINUE = struct.pack("!I", 11)
MAX_SCRAM_ITERATIONS = 100_000  # the server chooses the count; 4096 is usual, and this maximum takes 30 ms


async def check_pgsql(check: HealthCheck) -> CheckResult:
    """Log in, with TLS if the server offers it or `check.ca` requires it, and run `check.request`."""
    import asyncpg

    async with open_stream(check) as (reader, writer):
        tcp_transport = writer.transport
        # Negotiated here so that the limits apply to the decrypted stream, and PGSSL* and ~/.postgresql are ignored.
        writer.write(SSL_REQUEST)
        reply = await reader.readexactly(1)
        if reply == b"S":
            await writer.start_tls(get_tls_context(check), server_hostname=get_server_name(check))
        elif reply != b"N":
            raise ValueError("invalid reply to SSLRequest")
        elif check.ca:  # an impostor would simply decline
            raise CheckFailedError("server-no-tls")
        loop = GuardedLoop(reader, writer.transport)
        try:
            has_row = await _query_has_row(check, loop)
        except (asyncpg.PostgresError, asyncpg.InterfaceError) as error:
            # asyncpg reports a FATAL error during a query as the cause of a lost connection.
            reported = error.__cause__ if isinstance(error, asyncpg.ConnectionDoesNotExistError) else error
            if isinstance(reported, asyncpg.PostgresError):
                text = str(reported.args[0])
                raise CheckFailedError(
                    "server-response", response=sanitize_reply(_without_password(text, check))
                ) from None
            raise loop.error or error from None
        finally:
            loop.stop_forwarding()
            # Not the TLS transport: in Python 3.11.2, that fails if the server and then asyncpg have closed it.
            tcp_transport.abort()
    return make_result(has_row, "server-healthy" if has_row else "server-empty")


async def _query_has_row(check: HealthCheck, loop: GuardedLoop) -> bool:
    import asyncpg

    try:
        connection = await asyncpg.connect(
            host=check.ip,
            port=check.port,
            user=check.login,
            password=check.passwd,
            database=check.database or check.login,
            server_settings={"application_name": "hbcored"},
            ssl=False,
            direct_tls=False,
            target_session_attrs="any",
            statement_cache_size=0,  # named statements do not work through a transaction pooler
            timeout=None,  # the runner limits the whole check
            loop=loop,
        )
    except asyncpg.InterfaceError:  # unsupported authentication method, or a wrong SCRAM signature
        raise CheckFailedError("server-login") from None
    try:
        return await connection.fetchrow(check.request) is not None
    except asyncpg.PostgresSyntaxError:
        # Several statements cannot be prepared. The simple protocol accepts them, but yields only the last command tag.
        tag = await connection.execute(check.request)
        return re.fullmatch(r"SHOW|SELECT [1-9]\d*", tag) is not None
    finally:
        connection.terminate()


def _without_password(text: str, check: HealthCheck) -> str:
    """Mask the password, which a server that receives it in clear text could repeat in its error."""
    return text.replace(check.passwd, "***") if check.passwd else text


class GuardedLoop:
    """An event loop proxy that makes the PostgreSQL client library use an open connection, with limits on its input.

    Everything except `create_connection` is delegated to the running event loop.

    Attributes:
        error: Why the connection ended: `CheckFailedError` or `ValueError` for a violated limit, otherwise `EOFError`
            or `OSError`.
    """

    def __init__(self, reader: asyncio.StreamReader, transport: asyncio.WriteTransport) -> None:
        self.error: Exception | None = None
        self._reader = reader
        self._transport = transport
        self._loop = asyncio.get_running_loop()
        self._forwarder: asyncio.Task[None] | None = None

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loop, name)

    async def create_connection(
        self, protocol_factory: Callable[[], asyncio.Protocol], *_address: object
    ) -> tuple[asyncio.WriteTransport, asyncio.Protocol]:
        """Attach the client library's protocol to the already open connection, instead of opening a new one.

        A second call, which the library makes to cancel a query, raises ConnectionError.
        """
        if self._forwarder is not None:
            raise ConnectionError("the connection is already in use")
        protocol = protocol_factory()
        protocol.connection_made(self._transport)
        self._forwarder = asyncio.create_task(self._forward_messages(protocol))
        return self._transport, protocol

    def stop_forwarding(self) -> None:
        if self._forwarder is not None:
            self._forwarder.cancel()

    async def _forward_messages(self, protocol: asyncio.Protocol) -> None:
        challenged = False
        try:
            while True:
                header = await self._reader.readexactly(MESSAGE_HEADER.size)
                kind, length = MESSAGE_HEADER.unpack(header)
                if length > MAX_STREAM_BYTES:
                    raise CheckFailedError("server-response-too-long")
                body = await self._reader.readexactly(length - 4)  # ValueError if negative
                if kind == b"R" and body.startswith(SASL_CONTINUE):
                    # RFC 5802, section 5: there is one challenge, and `i` is its iteration count.
                    if challenged or any(int(count) > MAX_SCRAM_ITERATIONS for count in re.findall(rb"i=(\d+)", body)):
                        raise CheckFailedError("server-login")
                    challenged = True
                protocol.data_received(header + body)
        except Exception as error:  # any failure must reach asyncpg, or it would wait until the timeout
            self.error = error
            protocol.connection_lost(error)
