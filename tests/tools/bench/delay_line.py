"""Relay a local TCP port to a server, as over a long distance: `python -m tests.tools.bench.delay_line HOST`.

The delay cannot be put on a lab node's interface, because its heartbeats would get it too.
"""

from __future__ import annotations

import asyncio
import socket
import sys
import time
from functools import partial

PORT, SSH_PORT = 2222, 22
ROUND_TRIP_S = 0.05


async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Copy one direction of a connection. Data that is under way does not hold up what follows it."""
    under_way = asyncio.Queue[tuple[float, bytes]]()

    async def receive() -> None:
        while True:
            data = await reader.read(1 << 20)
            under_way.put_nowait((time.monotonic() + ROUND_TRIP_S / 2, data))
            if not data:
                return

    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(receive())
        while not writer.is_closing():
            arrival_s, data = await under_way.get()
            await asyncio.sleep(arrival_s - time.monotonic())
            if not data:
                writer.close()
                return
            writer.write(data)
            # A delayed ACK would add 40 ms to a sender that uses Nagle's algorithm, as ssh does during its login.
            writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)


async def relay(host: str, client_reader: asyncio.StreamReader, client_writer: asyncio.StreamWriter) -> None:
    await asyncio.sleep(ROUND_TRIP_S)  # the handshake, which the kernel has completed at once
    reader, writer = await asyncio.open_connection(host, SSH_PORT)
    await asyncio.gather(forward(client_reader, writer), forward(reader, client_writer), return_exceptions=True)


async def serve(host: str) -> None:
    server = await asyncio.start_server(partial(relay, host), "127.0.0.1", PORT)
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(serve(sys.argv[1]))
