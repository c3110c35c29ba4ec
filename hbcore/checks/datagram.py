"""UDP queries with retransmission, for health checks."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from contextlib import suppress

from hbcore.checks.base import HealthCheck

RETRANSMIT_TIMEOUT_S = 1.0  # the initial value; it doubles with each retransmission


async def query_udp(check: HealthCheck, request: bytes, accept: Callable[[bytes], bool]) -> bytes:
    """Send `request` to the real server, and return the first reply for which `accept` is true.

    The request is retransmitted until the caller cancels the call. The socket is connected, so the kernel discards
    datagrams from other sources.
    """
    loop = asyncio.get_running_loop()
    with socket.socket(socket.AF_INET6 if ":" in check.ip else socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.setblocking(False)
        await loop.sock_connect(sock, (check.ip, check.port))
        timeout_s = RETRANSMIT_TIMEOUT_S
        while True:
            await loop.sock_sendall(sock, request)
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    while not accept(reply := await loop.sock_recv(sock, 65536)):
                        pass
                return reply
            timeout_s *= 2
