"""From the socket that pulse gave to a daemon that runs.

Owns the daemon's first words with pulse, and its exit status. Must not know what a daemon does.
"""

from __future__ import annotations

import asyncio
import socket
import sys
import traceback
from typing import NoReturn

from hbcore import python_argv
from hbcore.daemon.loop import DaemonLoop
from hbcore.host.process import async_writer
from hbcore.host.storage import atomic_file
from hbcore.ipc import protocol
from hbcore.messages import format_message

CANCEL_TIMEOUT_S = 1.0  # for what is under way when the daemon ends
SWITCH_INTERVAL_S = 0.0002  # for threads that ask the kernel or the disk, at each answer; Python's own 5 ms add up


async def _main(sock: socket.socket, argv: list[str]) -> int:
    sock.setblocking(False)
    loop = asyncio.get_running_loop()
    await loop.sock_sendall(sock, protocol.ALIVE_PACKET)
    packet = await loop.sock_recv(sock, protocol.MAX_PACKET_BYTES)
    if not packet:
        return 0  # of a successor that is not needed
    hello = protocol.decode(packet)
    assert isinstance(hello, protocol.PulseHello) and hello.version == protocol.VERSION, "pulse speaks another version"
    arguments = {name: argv[argv.index(f"--{name}") + 1] for name in ("state", "runtime")}
    restart_argv = python_argv(
        "hbcore.cli.hbcored", "--config", hello.config_dir, "--state", arguments["state"], "--runtime",
        arguments["runtime"], "--node", hello.node,
    )  # fmt: skip
    try:
        return await DaemonLoop(sock, hello, arguments, restart_argv).run()
    finally:  # a script that nobody waits for any more is ended by that
        pending = asyncio.all_tasks() - {asyncio.current_task()}
        for task in pending:
            task.cancel()
        if pending:
            await asyncio.wait(pending, timeout=CANCEL_TIMEOUT_S)


def run(sock: socket.socket, argv: list[str]) -> NoReturn:
    """The daemon until it ends, and this process with it. asyncio.run would wait for threads that a disk holds."""
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    async_writer.install_async_stderr(lambda count: format_message("lines-lost", count=count))
    status = 1
    try:
        status = asyncio.new_event_loop().run_until_complete(_main(sock, argv))
    except atomic_file.StateFileError as error:
        print(format_message(error.code, **error.details), file=sys.stderr)
    except Exception:
        traceback.print_exc()
    async_writer.exit_now(status)
