"""The control socket: create it with the right permissions, accept connections, and remove it.

A socket on which a server is still listening is never replaced. The file is never accessible to more users than
intended, not even between bind() and chmod(). Additional groups get access through a POSIX ACL (acl(5),
linux/posix_acl_xattr.h).

`accept` replaces asyncio's `sock_accept`, which drops a connection that arrives while the wait is being canceled.
"""

from __future__ import annotations

import asyncio
import errno
import os
import socket
import stat
import struct
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from hbcore.api.errors import ControlError
from hbcore.paths import get_runtime_dir

SOCKET_NAME = "hbcore.sock"
MAX_PATH_BYTES = 107  # sun_path has 108 bytes, one of them the final NUL: unix(7)
_BACKLOG = 128

_ACL_HEADER, _ACL_ENTRY = struct.Struct("<I"), struct.Struct("<HHI")  # entry: tag, permissions, ID
_ACL_USER_OBJ, _ACL_GROUP_OBJ, _ACL_GROUP, _ACL_MASK, _ACL_OTHER = 0x01, 0x04, 0x08, 0x10, 0x20
_ACL_UNDEFINED_ID = 0xFFFFFFFF
ACL_READ, ACL_WRITE, ACL_EXECUTE = 4, 2, 1


def default_socket_path() -> Path:
    """Return the path of the local control socket, in $HBCORE_RUNTIME or /run/hbcore."""
    return get_runtime_dir() / SOCKET_NAME


def check_socket_path(path: Path) -> None:
    """Check that `path` fits in a socket address; the kernel would truncate or reject it without explanation.

    Raises:
        ControlError: With the code "control-path-long".
    """
    if (length := len(os.fsencode(path))) > MAX_PATH_BYTES:
        raise ControlError("control-path-long", path=path, length=length, max=MAX_PATH_BYTES)


def listen(path: Path, gids: Sequence[int]) -> socket.socket:
    """Create a non-blocking, listening Unix socket, replacing a stale socket file.

    Args:
        path: Where to create the socket.
        gids: The groups that may connect in addition to this process's user. They are skipped if this process or the
            file system cannot grant access to them.

    Raises:
        ControlError: With the code "control-path-long", "control-path-taken" (the path is not a socket), "control-busy"
            (another server is listening) or "control-no-socket".
    """
    check_socket_path(path)
    _remove_stale_socket(path)
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    old_umask = os.umask(0o177)
    try:
        sock.bind(os.fspath(path))
        if gids:
            try:
                os.chown(path, -1, gids[0])
                os.chmod(path, 0o660)
                _grant_directory_access(path.parent, gids)
                set_acl(path, gids[1:], ACL_READ | ACL_WRITE)
            except OSError as error:  # unprivileged daemon, unmapped group ID, or no ACL support
                if error.errno not in (errno.EPERM, errno.EINVAL, errno.EOPNOTSUPP):
                    raise
        sock.listen(_BACKLOG)
    except OSError as error:
        sock.close()
        raise ControlError("control-no-socket", path=path, error=error.strerror) from None
    finally:
        os.umask(old_umask)
    return sock


def _grant_directory_access(directory: Path, gids: Sequence[int]) -> None:
    """Let the groups traverse, but not list, the runtime directory, which hbcored creates as private."""
    info = directory.stat()
    if info.st_uid == os.geteuid() and not info.st_mode & stat.S_IXOTH:
        os.chown(directory, -1, gids[0])
        os.chmod(directory, 0o710)
        set_acl(directory, gids[1:], ACL_EXECUTE)


def _remove_stale_socket(path: Path) -> None:
    try:
        mode = os.lstat(path).st_mode
    except FileNotFoundError:
        return
    except OSError as error:
        raise ControlError("control-no-socket", path=path, error=error.strerror) from None
    if not stat.S_ISSOCK(mode):
        raise ControlError("control-path-taken", path=path)
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as probe:
        # EAGAIN means that a server is listening but slow. Only a refused connection proves that there is none.
        if probe.connect_ex(os.fspath(path)) != errno.ECONNREFUSED:
            raise ControlError("control-busy", path=path)
    path.unlink(missing_ok=True)


def remove_socket(path: Path, inode: int) -> None:
    """Remove the socket file, unless it has been replaced by one with a different inode."""
    try:
        if os.lstat(path).st_ino == inode:
            path.unlink()
    except OSError:
        pass


async def accept(server_sock: socket.socket) -> tuple[socket.socket, Any]:
    """Accept a connection on the non-blocking `server_sock`.

    Returns:
        The new non-blocking socket and the client's address, as from `socket.accept`.

    Raises:
        OSError: accept(2) failed.
    """
    loop = asyncio.get_running_loop()
    while True:
        readable = loop.create_future()
        loop.add_reader(server_sock.fileno(), _resolve_future, readable)
        try:
            await readable
        finally:
            loop.remove_reader(server_sock.fileno())
        try:
            sock, address = server_sock.accept()
        except (BlockingIOError, ConnectionAbortedError):  # the client has already disconnected
            continue
        sock.setblocking(False)
        return sock, address


def _resolve_future(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


def set_acl(path: Path, gids: Sequence[int], permissions: int) -> None:
    """Grant groups access to a file through a POSIX ACL. Other users keep the access that its mode gives them.

    Args:
        path: The file or directory.
        gids: The groups. If there are none, nothing is changed.
        permissions: A combination of ACL_READ, ACL_WRITE and ACL_EXECUTE.

    Raises:
        OSError: The ACL could not be set.
    """
    if not gids:
        return
    mode = path.stat().st_mode
    entries = (
        (_ACL_USER_OBJ, mode >> 6 & 7, _ACL_UNDEFINED_ID),
        (_ACL_GROUP_OBJ, mode >> 3 & 7, _ACL_UNDEFINED_ID),
        *((_ACL_GROUP, permissions, gid) for gid in sorted(gids)),
        (_ACL_MASK, mode >> 3 & 7 | permissions, _ACL_UNDEFINED_ID),
        (_ACL_OTHER, mode & 7, _ACL_UNDEFINED_ID),
    )
    os.setxattr(
        path, "system.posix_acl_access", _ACL_HEADER.pack(2) + b"".join(_ACL_ENTRY.pack(*entry) for entry in entries)
    )
