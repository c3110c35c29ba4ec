"""The transport between an API client and a node: its interface, the local socket, and SSH exit codes.

A transport only moves bytes, and `close()` never waits for the other side. The SSH timeouts and `translate_ssh_exit`
are shared by the two SSH transports, `ssh_program` and `ssh_paramiko`.
"""

from __future__ import annotations

import asyncio
import errno
import os
import socket
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Protocol, runtime_checkable

from msgspec import Struct

from hbcore.api.client.pacemaker_launcher import launch_pacemaker_backend
from hbcore.api.errors import ControlError
from hbcore.api.file_lock import is_known_locked
from hbcore.api.sanitize import sanitize_text
from hbcore.api.server.listener import SOCKET_NAME
from hbcore.messages.coded_text import coded
from hbcore.paths import LOCK_FILE, get_config_dir, get_runtime_dir

MAX_REPLY_BYTES = 16 << 20  # per line; a status with 2,000 resources takes 0.3 MiB
NO_DAEMON_ERRNOS = (errno.ENOENT, errno.ECONNREFUSED, errno.ENOTDIR, errno.ECONNRESET, errno.EPIPE)
READY_TIMEOUT_S = 7.0  # less than the 10 s that a remote client, or NRPE by default, waits for a reply
RETRY_INTERVAL_S = 0.05
DISCONNECT_CODES = ("lost", "no-daemon", "no-remote-daemon")  # how a connection that closes during "hello" is reported

SSH_CONNECT_TIMEOUT_S = 5.0
SSH_KEEPALIVE_S = 5


class UnknownHostKey(Struct, frozen=True):
    """An SSH host key that is not in known_hosts.

    Attributes:
        fingerprint: Its SHA256 fingerprint, as shown by `ssh-keygen -l`.
        node: The node that the host is expected to be, if the user did not ask for this connection.
    """

    host: str
    port: int
    key_type: str
    fingerprint: str
    node: str = ""


# Returns "once", "save" (to hbtui's own known_hosts) or "abort".
HostKeyPrompt = Callable[[UnknownHostKey], Awaitable[str]]


class DaemonNotReadyError(ControlError):
    """hbcored is running but accepts no connection, because it is starting, reloading or overloaded.

    A client must not conclude that it is stopped: it would raise a false alarm, or write a configuration change that
    reaches no other node. Users see this error only after the retries that `should_reconnect` allows.
    """

    def __init__(self) -> None:
        super().__init__("no-response", coded("daemon-not-ready", seconds=READY_TIMEOUT_S))


class ApiTransport(Protocol):
    """A byte stream to an API server. It cannot be reopened after it is closed."""

    async def open(self) -> asyncio.StreamReader:
        """Connect, and return a reader that reaches end of file when the connection ends.

        Raises:
            ControlError: The connection failed.
        """

    def write(self, data: bytes) -> None: ...

    def get_exit_error(self) -> ControlError | None:
        """Return why the connection ended, or None if the other side reported no error."""

    def close(self) -> None: ...

    async def wait_closed(self) -> None:
        """Wait up to half a second for the cleanup after `close`."""


@runtime_checkable
class PromptingTransport(Protocol):
    """A transport that can ask for a password or passphrase after its login has failed."""

    def log_in(self) -> bool:
        """Prompt on the terminal if that could help, and return True if a new transport will now get through.

        It blocks the event loop, which keeps the caller's other output away from the prompt. Call it before `close`.
        """


class UnixSocketTransport:
    """A transport to a local socket, or to a new Pacemaker backend if no daemon is listening."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._writer: asyncio.StreamWriter | None = None

    async def open(self) -> asyncio.StreamReader:
        sock = connect_socket(self.path)
        reader, self._writer = await asyncio.open_unix_connection(sock=sock, limit=MAX_REPLY_BYTES)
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


def connect_socket(path: Path) -> socket.socket:
    """Connect to a control socket without blocking, or start a Pacemaker backend in its place.

    Raises:
        ControlError: The connection failed. See `should_reconnect`.
    """
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    sock.setblocking(False)
    try:
        sock.connect(os.fspath(path))
        return sock
    except OSError as error:
        sock.close()
        is_backlog_full = error.errno == errno.EAGAIN
        has_no_listener = error.errno in NO_DAEMON_ERRNOS
        if is_backlog_full or (has_no_listener and _is_daemon_running(path)):
            raise DaemonNotReadyError from None
        if has_no_listener and (backend_sock := launch_pacemaker_backend(path)) is not None:
            return backend_sock
        raise translate_connect_error(path, error) from None


def should_reconnect(path: Path, error: ControlError, started_at: float) -> bool:
    """True if a client should try again after `RETRY_INTERVAL_S`, because hbcored is expected to respond soon.

    Args:
        path: The control socket.
        error: The failure of `connect_socket` or of "hello".
        started_at: The monotonic time of the first attempt.
    """
    if time.monotonic() - started_at > READY_TIMEOUT_S:
        return False
    return isinstance(error, DaemonNotReadyError) or (error.code in DISCONNECT_CODES and _is_daemon_running(path))


def _is_daemon_running(socket_path: Path) -> bool:
    """True if the path is that of a control socket, and its hbcored holds the instance lock."""
    return socket_path.name == SOCKET_NAME and is_known_locked(socket_path.with_name(LOCK_FILE))


def _is_unconfigured() -> bool:
    """True if this host is known to have no ha.cf. The user may lack the permission to look."""
    try:
        (get_config_dir() / "ha.cf").lstat()
    except OSError as error:
        return error.errno == errno.ENOENT
    return False


def translate_connect_error(path: Path, error: OSError) -> ControlError:
    """Convert an error from connect(2) on the control socket into a `ControlError`."""
    if error.errno in (errno.EACCES, errno.EPERM):
        return ControlError("socket-not-permitted", path=path)
    if error.errno in NO_DAEMON_ERRNOS:
        if path == get_runtime_dir() / SOCKET_NAME and _is_unconfigured():
            return ControlError("no-daemon", coded("no-cluster", directory=get_config_dir()))
        return ControlError("no-daemon", path=path)
    return ControlError("socket-error", path=path, error=error.strerror or error)


def translate_ssh_exit(target_name: str, status: int | None, stderr: str) -> ControlError | None:
    """Convert the exit status of the remote hbctl into an error, or None if it is 0 or unknown.

    Statuses 126 and 127 come from the remote shell. Most errors quote the last line of `stderr`.
    """
    last_line = sanitize_text(stderr.strip().rpartition("\n")[2], 300)
    match status:
        case None | 0:
            return None
        case 1 if last_line.startswith(("sudo:", "sudo-rs:")):
            return ControlError("sudo-failed", target=target_name, output=last_line)
        case 3:
            return ControlError("no-remote-daemon", target=target_name)
        case 4:
            return (
                ControlError("not-permitted", last_line)
                if last_line
                else ControlError("remote-not-permitted", target=target_name)
            )
        case 126 | 127:
            return ControlError("no-remote-hbctl", target=target_name, output=last_line)
        case _:
            return ControlError("remote-stdio-failed", target=target_name, status=status, output=last_line or "-")
