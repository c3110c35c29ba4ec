"""The lab's power switch: a machine on the nodes' network that switches them off and on, as a rack's does.

Owns its wire: a line `ACTION NODE` (off, on, status) or `list`, answered by on, off, the names of the nodes, or what is
wrong. Who cannot reach it over the network cannot use it. Must not know who asks (hbcore/lab/fence_agent.py is the
agent that does).
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Callable

from hbcore.lab.errors import LabError
from hbcore.lab.fence_agent import PORT
from hbcore.lab.machines import syscalls
from hbcore.lab.machines.namespace import Cell

LINE_S = 5.0

Do = Callable[[str, str], str]  # (action, node) -> the answer


async def begin(cell: Cell, do: Do) -> asyncio.Server:
    """`cell`: the machine that it is. `do` raises LabError."""

    async def served(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with asyncio.timeout(LINE_S):
                action, _, node = (await reader.readline()).decode("ascii", "replace").strip().partition(" ")
                answer = do(action, node)
        except (LabError, OSError, TimeoutError, ValueError) as error:
            answer = f"failed: {error}"
        writer.write(f"{answer}\n".encode())
        writer.close()

    return await asyncio.start_server(served, sock=_socket(cell))


def _socket(cell: Cell) -> socket.socket:
    """It stays in the network in which it is made."""
    own = os.open("/proc/self/ns/net", os.O_RDONLY)
    try:
        cell.enter(syscalls.NEWNET)
        return socket.create_server(("0.0.0.0", PORT))
    finally:
        syscalls.setns(own, syscalls.NEWNET)
        os.close(own)
