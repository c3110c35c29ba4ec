"""The entry point of the checker process, `python -m hbcore.checker`.

The daemon starts it with a socket as standard input. It exits when the daemon closes that socket or dies.
"""

from __future__ import annotations

import asyncio
import os
import socket

from hbcore import set_process_name
from hbcore.checker.protocol import MAX_LINE_BYTES
from hbcore.checker.service import serve


async def _main() -> None:
    await serve(*await asyncio.open_unix_connection(sock=socket.socket(fileno=0), limit=MAX_LINE_BYTES))
    os._exit(0)  # do not wait for a thread that hangs in a DNS or user lookup


if __name__ == "__main__":
    set_process_name("hbcored-checker")
    asyncio.run(_main())
