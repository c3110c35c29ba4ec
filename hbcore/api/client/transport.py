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

from hbcore.api.client.pacemaker_launcher import stand_in
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import clean

MAX_REPLY = 16 << 20  # bytes a line from a node may have: 2,000 resources are 0.3 MiB
GONE = (errno.ENOENT, errno.ECONNREFUSED, errno.ENOTDIR, errno.ECONNRESET, errno.EPIPE)

SSH_CONNECT_S = 5.0
SSH_KEEPALIVE_S = 5


class Question(Struct, frozen=True):
    """An SSH host nobody knows yet. `fingerprint` is SHA256 as ssh-keygen -l shows it."""

    host: str
    port: int
    kind: str
    fingerprint: str


# Answers "once", "save" (into hbtui's own known_hosts) or "abort".
Ask = Callable[[Question], Awaitable[str]]


class Wire(Protocol):
    """One connection, used once: open, write, close."""

    async def open(self) -> asyncio.StreamReader:
        """Connect; the reader ends when the connection does. Raises ControlError."""

    def write(self, data: bytes) -> None: ...

    def complaint(self) -> ControlError | None:
        """Why the connection ended, as far as the other side said it; "" where it ended in order."""

    def close(self) -> None: ...

    async def closed(self) -> None:
        """After close(): what can be tidied up within half a second is."""


class LocalWire:
    """The daemon's socket on this machine."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._writer: asyncio.StreamWriter | None = None

    async def open(self) -> asyncio.StreamReader:
        try:
            reader, self._writer = await asyncio.open_unix_connection(os.fspath(self._path), limit=MAX_REPLY)
        except OSError as error:
            found = stand_in(self._path) if error.errno in GONE else None
            if found is None:
                raise connect_error(self._path, error) from None
            reader, self._writer = await asyncio.open_unix_connection(sock=found, limit=MAX_REPLY)
        return reader

    def write(self, data: bytes) -> None:
        if self._writer is not None:
            self._writer.write(data)

    def complaint(self) -> ControlError | None:
        return None

    def close(self) -> None:
        if self._writer is not None:
            self._writer.transport.abort()

    async def closed(self) -> None:
        await asyncio.sleep(0)


def connect_error(path: Path, error: OSError) -> ControlError:
    """connect()'s errno in the words of this API; also for the bridge, which connects without asyncio."""
    if error.errno in (errno.EACCES, errno.EPERM):
        return ControlError("socket-not-permitted", path=path)
    if error.errno in GONE:
        return ControlError("no-daemon", path=path)
    return ControlError("socket-error", path=path, error=error.strerror or error)


def ssh_exit_error(where: str, status: int | None, stderr: str) -> ControlError | None:
    """What the bridge's exit code says (the codes of hbctl; 126 and 127 are the shell's). None: nothing special."""
    said = clean(stderr.strip().rpartition("\n")[2], 300)
    match status:
        case None | 0:
            return None
        case 3:
            return ControlError("no-daemon-there", where=where)
        case 4:
            return ControlError("not-permitted", said) if said else ControlError("not-permitted-there", where=where)
        case 126 | 127:
            return ControlError("no-hbctl-there", where=where, said=said)
        case _:
            return ControlError("bridge-failed", where=where, status=status, said=said or "-")
