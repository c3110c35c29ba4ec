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
from hbcore.lab.fence_agent import PDU_PORT
from hbcore.lab.machines import syscalls
from hbcore.lab.machines.namespace import LabContainer

REQUEST_TIMEOUT_S = 5.0

PduHandler = Callable[[str, str], str]  # (action, node) -> the answer


async def start_server(container: LabContainer, handler: PduHandler) -> asyncio.Server:
    """`cell`: the machine that it is. `do` raises LabError."""

    async def handle_client(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                action, _, node = (await reader.readline()).decode("ascii", "replace").strip().partition(" ")
                reply = handler(action, node)
        except (LabError, OSError, TimeoutError, ValueError) as error:
            reply = f"failed: {error}"
        writer.write(f"{reply}\n".encode())
        writer.close()

    return await asyncio.start_server(handle_client, sock=_open_listener(container))


def _open_listener(container: LabContainer) -> socket.socket:
    """It stays in the network in which it is made."""
    original_netns = os.open("/proc/self/ns/net", os.O_RDONLY)
    try:
        container.enter(syscalls.NEWNET)
        return socket.create_server(("0.0.0.0", PDU_PORT))
    finally:
        syscalls.setns(original_netns, syscalls.NEWNET)
        os.close(original_netns)
