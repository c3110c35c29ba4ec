"""The control socket: create it with the right permissions, accept connections, and remove it.

A socket that a server still answers on is never replaced. The file is never accessible to more users than intended, not
even between bind() and chmod(). Additional groups get access through a POSIX ACL (acl(5), linux/posix_acl_xattr.h).

`accept` replaces asyncio's `sock_accept`, which drops a connection that arrives while the wait is being cancelled.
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

SOCKET_NAME = "hbcore.sock"
DEFAULT_RUNTIME_DIR = "/run/hbcore"
MAX_PATH_BYTES = 107  # sun_path has 108 bytes, one of them the final NUL: unix(7)
_BACKLOG = 64

_ACL_HEADER, _ACL_ENTRY = struct.Struct("<I"), struct.Struct("<HHI")  # tag, rights, id
_ACL_USER_OBJ, _ACL_GROUP_OBJ, _ACL_GROUP, _ACL_MASK, _ACL_OTHER = 0x01, 0x04, 0x08, 0x10, 0x20
_ACL_UNDEFINED_ID = 0xFFFFFFFF
ACL_READ, ACL_WRITE, ACL_EXECUTE = 4, 2, 1


def default_socket_path() -> Path:
    """The local daemon's socket: HBCORE_RUNTIME or /run/hbcore."""
    return Path(os.environ.get("HBCORE_RUNTIME") or DEFAULT_RUNTIME_DIR) / SOCKET_NAME


def check_socket_path(path: Path) -> None:
    """Raises ControlError "control-path-long": the kernel would cut or refuse it without saying why."""
    if (length := len(os.fsencode(path))) > MAX_PATH_BYTES:
        raise ControlError("control-path-long", path=path, length=length, most=MAX_PATH_BYTES)


def listen(path: Path, gids: Sequence[int]) -> socket.socket:
    """A listening socket at `path`, for our own user and, where we may give it to them, for members of `groups`.

    Raises ControlError: control-path-long, control-path-taken, control-busy, control-no-socket.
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
            except OSError as error:  # an ordinary user's daemon, one to whom a group is unknown, or /run without lists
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
    """hbcored makes the folder for itself alone. These may then open files in it by name, but not list it."""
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
        # EAGAIN: somebody listens and is slow. Only a refused connection proves that nobody does.
        if probe.connect_ex(os.fspath(path)) != errno.ECONNREFUSED:
            raise ControlError("control-busy", path=path)
    path.unlink(missing_ok=True)


def remove_socket(path: Path, inode: int) -> None:
    """Remove the socket file if it is still the one we made."""
    try:
        if os.lstat(path).st_ino == inode:
            path.unlink()
    except OSError:
        pass


async def accept(server_sock: socket.socket) -> tuple[socket.socket, Any]:
    """The non-blocking socket and its address, as `socket.accept` gives it. `listening` must not block.

    Raises OSError as `accept(2)` does.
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
        except (BlockingIOError, ConnectionAbortedError):  # it went away again
            continue
        sock.setblocking(False)
        return sock, address


def _resolve_future(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


def set_acl(path: Path, gids: Sequence[int], permissions: int) -> None:
    """`groups` have `rights` (READ | WRITE | ENTER), and all others have what the file's mode says. OSError."""
    if not gids:
        return
    mode = path.stat().st_mode
    entries = (
        (_ACL_USER_OBJ, mode >> 6 & 7, _ACL_UNDEFINED_ID), (_ACL_GROUP_OBJ, mode >> 3 & 7, _ACL_UNDEFINED_ID),
        *((_ACL_GROUP, permissions, gid) for gid in sorted(gids)),
        (_ACL_MASK, mode >> 3 & 7 | permissions, _ACL_UNDEFINED_ID), (_ACL_OTHER, mode & 7, _ACL_UNDEFINED_ID),
    )  # fmt: skip
    os.setxattr(
        path, "system.posix_acl_access", _ACL_HEADER.pack(2) + b"".join(_ACL_ENTRY.pack(*entry) for entry in entries)
    )
