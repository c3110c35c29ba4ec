"""Test on a real socket that a connection is not lost if it arrives just as `accept` is canceled."""

from __future__ import annotations

import asyncio
import socket
from typing import Any

import pytest

from hbcore.api.server.listener import accept


async def test_connection_arriving_during_cancel_is_returned_by_the_next_accept() -> None:
    """In one iteration, asyncio runs `call_soon` callbacks (here the cancel) before it handles I/O events."""
    loop = asyncio.get_running_loop()
    errors: list[dict[str, Any]] = []
    loop.set_exception_handler(lambda _, context: errors.append(context))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        waiting = loop.create_task(accept(listener))
        await asyncio.sleep(0)
        with socket.create_connection(listener.getsockname()) as client:
            loop.call_soon(waiting.cancel)
            with pytest.raises(asyncio.CancelledError):
                await waiting
            await asyncio.sleep(0)
            assert errors == []
            sock, address = await accept(listener)
            with sock:
                assert address == client.getsockname()
