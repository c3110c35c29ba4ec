"""A caller that comes in the moment in which the wait for callers is given up."""

from __future__ import annotations

import asyncio
import socket
from typing import Any

import pytest

from hbcore.api.server.listener import accept


async def test_a_caller_in_the_moment_of_a_cancel_is_answered_by_the_next_wait() -> None:
    """In one round, asyncio first runs what was called soon, here the cancel, and then what the kernel reports."""
    loop = asyncio.get_running_loop()
    faults: list[dict[str, Any]] = []
    loop.set_exception_handler(lambda _, context: faults.append(context))
    with socket.create_server(("127.0.0.1", 0)) as listening:
        listening.setblocking(False)
        waiting = loop.create_task(accept(listening))
        await asyncio.sleep(0)
        with socket.create_connection(listening.getsockname()) as caller:
            loop.call_soon(waiting.cancel)
            with pytest.raises(asyncio.CancelledError):
                await waiting
            await asyncio.sleep(0)
            assert faults == []
            sock, address = await accept(listening)
            with sock:
                assert address == caller.getsockname()
