"""The entry point of the tunnel process, `python -m hbcore.tunnel`.

The daemon starts it with a socket as standard input, on which they exchange the messages of `protocol`.
"""

from __future__ import annotations

import asyncio
import os
import resource
import socket

import msgspec

from hbcore import set_process_name
from hbcore.tunnel.protocol import PeerAddresses, TunnelProblem, TunnelSetup
from hbcore.tunnel.proxy import Tunnel

MAX_LINE_BYTES = 1 << 20


async def _main() -> None:
    """Serve until the daemon closes this process's standard input, then wait for local clients to disconnect."""
    reader, writer = await asyncio.open_unix_connection(sock=socket.socket(fileno=0), limit=MAX_LINE_BYTES)

    def report_problem(problem: TunnelProblem) -> None:
        writer.write(msgspec.json.encode(problem) + b"\n")

    if not (setup := await reader.readline()).endswith(b"\n"):
        return
    tunnel = Tunnel(msgspec.json.decode(setup, type=TunnelSetup), report_problem)
    run_task = asyncio.create_task(tunnel.run())
    run_task.add_done_callback(lambda _: reader.feed_eof())
    while (line := await reader.readline()).endswith(b"\n"):
        tunnel.addresses = msgspec.json.decode(line, type=PeerAddresses).addresses
    if run_task.done():
        run_task.result()
    run_task.cancel()  # frees the ports and sockets for the next daemon
    await tunnel.drain()
    os._exit(0)


if __name__ == "__main__":
    set_process_name("hbcored-tunnel")
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]  # each TUI needs two sockets for every peer
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    asyncio.run(_main())
