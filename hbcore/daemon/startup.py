"""Perform the handshake with pulse, run the daemon's loop, and exit with its status."""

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

CANCEL_TIMEOUT_S = 1.0  # how long to wait for canceled tasks at exit
# Worker threads need the GIL back after every system call, so Python's default of 5 ms would add up.
SWITCH_INTERVAL_S = 0.0002


async def _main(sock: socket.socket, argv: list[str]) -> int:
    sock.setblocking(False)
    loop = asyncio.get_running_loop()
    try:
        await loop.sock_sendall(sock, protocol.ALIVE_PACKET)
        packet = await loop.sock_recv(sock, protocol.MAX_PACKET_BYTES)
    except ConnectionError:
        return 0  # pulse has died before this daemon took over anything
    if not packet:
        return 0  # this daemon was preloaded for a hot restart that was canceled
    hello = protocol.decode(packet)
    assert isinstance(hello, protocol.PulseHello) and hello.version == protocol.VERSION, "pulse version mismatch"
    arguments = {name: argv[argv.index(f"--{name}") + 1] for name in ("state", "runtime")}
    restart_argv = python_argv(
        "hbcore.cli.hbcored",
        "--config",
        hello.config_dir,
        "--state",
        arguments["state"],
        "--runtime",
        arguments["runtime"],
        "--node",
        hello.node,
    )
    try:
        return await DaemonLoop(sock, hello, arguments, restart_argv).run()
    finally:  # canceling a task also terminates the script that it waits for
        pending = asyncio.all_tasks() - {asyncio.current_task()}
        for task in pending:
            task.cancel()
        if pending:
            await asyncio.wait(pending, timeout=CANCEL_TIMEOUT_S)


def run(sock: socket.socket, argv: list[str]) -> NoReturn:
    """Run the daemon on the socket from pulse, then exit the process.

    This avoids `asyncio.run`, which would wait for threads that are blocked on a disk.
    """
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    async_writer.install_async_stderr(lambda count: format_message("log-lines-dropped", count=count))
    status = 1
    try:
        status = asyncio.new_event_loop().run_until_complete(_main(sock, argv))
    except atomic_file.StateFileError as error:
        print(format_message(error.code, **error.details), file=sys.stderr)
    except Exception:
        traceback.print_exc()
    async_writer.exit_now(status)
