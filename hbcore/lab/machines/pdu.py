"""The lab's power switch, which turns nodes on and off like a rack's power distribution unit (PDU).

A request is one line over TCP: `ACTION NODE` (off, on, status, restart) or `list`. The reply is "on", "off", the node
names, or "failed: REASON". The switch is on the nodes' network, so a node that is cut off cannot use it. Its client is
`hbcore.lab.fence_agent`. `restart` stands in for `systemctl reboot` in a roll.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from hbcore.lab.errors import LabError
from hbcore.lab.fence_agent import PDU_PORT
from hbcore.lab.machines.namespace import LabContainer

REQUEST_TIMEOUT_S = 5.0

PduHandler = Callable[[str, str], str]  # (action, node) -> reply


async def start_server(container: LabContainer, handler: PduHandler) -> asyncio.Server:
    """Start the power switch in the network of `container`. `handler` may raise `LabError` to fail a request."""

    async def handle_client(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                action, _, node = (await reader.readline()).decode("ascii", "replace").strip().partition(" ")
                reply = handler(action, node)
        except (LabError, OSError, TimeoutError, ValueError) as error:
            reply = f"failed: {error}"
        writer.write(f"{reply}\n".encode())
        writer.close()

    return await asyncio.start_server(handle_client, sock=container.listen(PDU_PORT))
