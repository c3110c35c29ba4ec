"""The line transport between an API client and a node: the `Wire` protocol, the local socket, and SSH exit codes.

A transport only moves bytes, and `close()` never waits for the other side. The SSH timeouts and `ssh_exit_error` are
shared by the two SSH transports, `ssh` and `ssh_paramiko`.
"""

from __future__ import annotations

import asyncio
import errno
import os
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Protocol

from msgspec import Struct

from hbcore.api.client.pacemaker_launcher import launch_pacemaker_backend
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import sanitize_text

MAX_REPLY_BYTES = 16 << 20  # bytes a line from a node may have: 2,000 resources are 0.3 MiB
NO_DAEMON_ERRNOS = (errno.ENOENT, errno.ECONNREFUSED, errno.ENOTDIR, errno.ECONNRESET, errno.EPIPE)

SSH_CONNECT_TIMEOUT_S = 5.0
SSH_KEEPALIVE_S = 5


class UnknownHostKey(Struct, frozen=True):
    """An SSH host nobody knows yet. `fingerprint` is SHA256 as ssh-keygen -l shows it."""

    host: str
    port: int
    key_type: str
    fingerprint: str


# Answers "once", "save" (into hbtui's own known_hosts) or "abort".
HostKeyPrompt = Callable[[UnknownHostKey], Awaitable[str]]


class ApiTransport(Protocol):
    """One connection, used once: open, write, close."""

    async def open(self) -> asyncio.StreamReader:
        """Connect; the reader ends when the connection does. Raises ControlError."""

    def write(self, data: bytes) -> None: ...

    def get_exit_error(self) -> ControlError | None:
        """Why the connection ended, as far as the other side said it; "" where it ended in order."""

    def close(self) -> None: ...

    async def wait_closed(self) -> None:
        """After close(): what can be tidied up within half a second is."""


class UnixSocketTransport:
    """The daemon's socket on this machine."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._writer: asyncio.StreamWriter | None = None

    async def open(self) -> asyncio.StreamReader:
        try:
            reader, self._writer = await asyncio.open_unix_connection(os.fspath(self._path), limit=MAX_REPLY_BYTES)
        except OSError as error:
            backend_sock = launch_pacemaker_backend(self._path) if error.errno in NO_DAEMON_ERRNOS else None
            if backend_sock is None:
                raise translate_connect_error(self._path, error) from None
            reader, self._writer = await asyncio.open_unix_connection(sock=backend_sock, limit=MAX_REPLY_BYTES)
        return reader

    def write(self, data: bytes) -> None:
        if self._writer is not None:
            self._writer.write(data)

    def get_exit_error(self) -> ControlError | None:
        return None

    def close(self) -> None:
        if self._writer is not None:
            self._writer.transport.abort()

    async def wait_closed(self) -> None:
        await asyncio.sleep(0)


def translate_connect_error(path: Path, error: OSError) -> ControlError:
    """connect()'s errno in the words of this API; also for the bridge, which connects without asyncio."""
    if error.errno in (errno.EACCES, errno.EPERM):
        return ControlError("socket-not-permitted", path=path)
    if error.errno in NO_DAEMON_ERRNOS:
        return ControlError("no-daemon", path=path)
    return ControlError("socket-error", path=path, error=error.strerror or error)


def translate_ssh_exit(target_name: str, status: int | None, stderr: str) -> ControlError | None:
    """What the bridge's exit code says (the codes of hbctl; 126 and 127 are the shell's). None: nothing special."""
    last_line = sanitize_text(stderr.strip().rpartition("\n")[2], 300)
    match status:
        case None | 0:
            return None
        case 3:
            return ControlError("no-daemon-there", where=target_name)
        case 4:
            return (
                ControlError("not-permitted", last_line)
                if last_line
                else ControlError("not-permitted-there", where=target_name)
            )
        case 126 | 127:
            return ControlError("no-hbctl-there", where=target_name, said=last_line)
        case _:
            return ControlError("bridge-failed", where=target_name, status=status, said=last_line or "-")
