"""A question that fits into one datagram."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from contextlib import suppress

from hbcore.lvs.checks.base import HealthCheck

RETRANSMIT_TIMEOUT_S = 1.0  # a datagram may be lost: it is sent again then, and after twice the time


async def query_udp(check: HealthCheck, request: bytes, accept: Callable[[bytes], bool]) -> bytes:
    """The first answer that fits, however long it takes. The kernel passes on only what that server sends."""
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
