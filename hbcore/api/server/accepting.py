"""The next caller at a listening socket, also where the wait for it is given up.

Owns no state. Invariant: a caller is handed over, or waits in the kernel's queue. asyncio's own `sock_accept` drops the
one that comes in the moment of a cancel, and prints an InvalidStateError. Must not know who calls.
"""

from __future__ import annotations

import asyncio
import socket
from typing import Any


async def accept(listening: socket.socket) -> tuple[socket.socket, Any]:
    """The non-blocking socket and its address, as `socket.accept` gives it. `listening` must not block.

    Raises OSError as `accept(2)` does.
    """
    loop = asyncio.get_running_loop()
    while True:
        with_caller = loop.create_future()
        loop.add_reader(listening.fileno(), _resolve, with_caller)
        try:
            await with_caller
        finally:
            loop.remove_reader(listening.fileno())
        try:
            sock, address = listening.accept()
        except (BlockingIOError, ConnectionAbortedError):  # it went away again
            continue
        sock.setblocking(False)
        return sock, address


def _resolve(waiting: asyncio.Future[None]) -> None:
    if not waiting.done():
        waiting.set_result(None)
