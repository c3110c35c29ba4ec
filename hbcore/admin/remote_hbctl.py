"""Exchange requests and replies with hbctl on another host, as one JSON message per line.

Replies are limited in time and size, sanitized, and decoded to the expected type.
"""

from __future__ import annotations

import asyncio
from typing import TypeVar

import msgspec

from hbcore.api.client.transport import ApiTransport
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import MalformedMessageError, decode

REPLY_TIMEOUT_S = 30.0
MAX_REPLY_BYTES = 4 << 20

T = TypeVar("T")


class RemoteHbctl:
    """A session with a remote hbctl process.

    Args:
        transport: The connection to the process.
        host: The host's name, for error messages.
        bad_reply_code: The error code for a reply that cannot be decoded.
    """

    def __init__(self, transport: ApiTransport, host: str, bad_reply_code: str) -> None:
        self._transport, self._host, self._bad_reply_code = transport, host, bad_reply_code

    async def open(self) -> None:
        self._reader = await self._transport.open()

    async def call(self, request: msgspec.Struct, reply_type: type[T]) -> T:
        """Send a request and return the decoded reply.

        Raises:
            ControlError: The connection was lost, no reply arrived in time, or the reply is malformed.
        """
        self._transport.write(msgspec.json.encode(request) + b"\n")
        try:
            async with asyncio.timeout(REPLY_TIMEOUT_S):
                while (line := await self._reader.readline()) and not line.lstrip().startswith(b"{"):
                    pass  # skip the output of login scripts
        except TimeoutError:
            raise ControlError("no-response", target=self._host, seconds=REPLY_TIMEOUT_S) from None
        except (OSError, ValueError):
            line = b""
        if not line:
            await asyncio.sleep(0)
            raise self._transport.get_exit_error() or ControlError("lost", target=self._host)
        try:
            return decode(line[:MAX_REPLY_BYTES], reply_type)
        except MalformedMessageError:
            raise ControlError(self._bad_reply_code, target=self._host) from None
