"""Call helpers that a fork server creates, which is much faster than starting an interpreter for each."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import socket
import subprocess
import threading
from collections.abc import Mapping, Sequence

import msgspec

from hbcore.host.process.fork_protocol import HelperCall
from hbcore.host.process.run import MAX_OUTPUT_BYTES

IDLE_TIMEOUT_S = 60.0  # the server takes about as much memory as the daemon, so an idle node has none


class ForkClient:
    """The connection to a fork server, which is started with `server_argv` when it is needed."""

    def __init__(self, server_argv: Sequence[str]) -> None:
        self._server_argv = server_argv
        self._control: socket.socket | None = None
        self._idle_timer: asyncio.TimerHandle | None = None

    async def call(
        self, argv: list[str], request: bytes, timeout_s: float, env: Mapping[str, str], *, keep_running: bool = False
    ) -> bytes:
        """Like `hbcore.host.process.run.call_helper`, but `argv[0]` is a module, and `request` must not be empty."""
        added = {name: value for name, value in env.items() if os.environ.get(name) != value}
        parent_sock, child_sock = socket.socketpair()
        with contextlib.ExitStack() as stack:
            with child_sock:
                reader, writer = await asyncio.open_unix_connection(sock=parent_sock, limit=MAX_OUTPUT_BYTES)
                stack.callback(writer.close)
                self._send(msgspec.msgpack.encode(HelperCall(argv, added)), child_sock)
            async with asyncio.timeout(timeout_s):
                pidfd = os.pidfd_open(int(await _read_line(reader, argv)))
                stack.callback(os.close, pidfd)
                writer.write(request)
                writer.write_eof()
                try:
                    return await _read_line(reader, argv)
                except asyncio.CancelledError:  # also how the timeout arrives
                    if not keep_running:
                        with contextlib.suppress(ProcessLookupError):
                            signal.pidfd_send_signal(pidfd, signal.SIGKILL)
                    raise

    def prepare(self, argv: list[str]) -> None:
        """Start a server unless one runs, and have it import a helper that will be called soon. Errors are ignored."""
        with contextlib.suppress(OSError):
            parent_sock, child_sock = socket.socketpair()
            with parent_sock, child_sock:  # a helper that gets no request exits
                self._send(msgspec.msgpack.encode(HelperCall(argv, {})), child_sock)

    def close(self) -> None:
        """Have the server exit. Calls that it has been sent are still answered."""
        if self._control is not None:
            self._control.close()
            self._control = None

    def _send(self, message: bytes, sock: socket.socket) -> None:
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        self._idle_timer = asyncio.get_running_loop().call_later(IDLE_TIMEOUT_S, self.close)
        try:
            socket.send_fds(self._control or self._start_server(), [message], [sock.fileno()])
        except ConnectionError:  # the server has died
            self.close()
            socket.send_fds(self._start_server(), [message], [sock.fileno()])

    def _start_server(self) -> socket.socket:
        self._control, server_sock = socket.socketpair(type=socket.SOCK_SEQPACKET)
        self._control.setblocking(False)
        with server_sock:
            process = subprocess.Popen(
                self._server_argv, stdin=server_sock.fileno(), stdout=subprocess.DEVNULL, start_new_session=True
            )
        threading.Thread(target=process.wait, daemon=True).start()
        return self._control


async def _read_line(reader: asyncio.StreamReader, argv: Sequence[str]) -> bytes:
    try:
        return (await reader.readuntil(b"\n")).rstrip()
    except (asyncio.IncompleteReadError, asyncio.LimitOverrunError):
        raise OSError(f"{argv[-1]}: no response") from None
