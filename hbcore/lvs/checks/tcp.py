"""Does the server take a connection?"""

from __future__ import annotations

import asyncio
import socket

from hbcore.lvs.checks.base import Answer, answer
from hbcore.lvs.checks.request import Check


async def connect(check: Check) -> Answer:
    with socket.socket(socket.AF_INET6 if ":" in check.ip else socket.AF_INET) as sock:
        sock.setblocking(False)
        await asyncio.get_running_loop().sock_connect(sock, (check.ip, check.port))
    return answer(True, "server-connected")
