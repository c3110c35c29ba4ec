"""One conversation with an hbctl on another machine: a JSON message a line, each answered by one.

Owns the waiting and the bounds. Invariant: what comes back is a message of the kind asked for, cleaned, or a
ControlError. Must not know what is asked, nor SSH.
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
    """`where`: for sentences. `unlike`: code for an answer that is not of ours."""

    def __init__(self, transport: ApiTransport, host: str, bad_reply_code: str) -> None:
        self._transport, self._host, self._bad_reply_code = transport, host, bad_reply_code

    async def open(self) -> None:
        self._reader = await self._transport.open()

    async def call(self, request: msgspec.Struct, reply_type: type[T]) -> T:
        """Raises ControlError: the way is broken, or what answers is not of ours."""
        self._transport.write(msgspec.json.encode(request) + b"\n")
        try:
            async with asyncio.timeout(REPLY_TIMEOUT_S):
                while (line := await self._reader.readline()) and not line.lstrip().startswith(b"{"):
                    pass  # what a login script prints
        except TimeoutError:
            raise ControlError("no-answer", where=self._host, seconds=REPLY_TIMEOUT_S) from None
        except (OSError, ValueError):
            line = b""
        if not line:
            await asyncio.sleep(0)
            raise self._transport.get_exit_error() or ControlError("lost", where=self._host)
        try:
            return decode(line[:MAX_REPLY_BYTES], reply_type)
        except MalformedMessageError:
            raise ControlError(self._bad_reply_code, where=self._host) from None
