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

NAME = "hbcore.sock"
RUNTIME = "/run/hbcore"
MAX_PATH = 107  # sun_path has 108 bytes, one of them the final NUL: unix(7)
_BACKLOG = 64

_VERSION, _ENTRY = struct.Struct("<I"), struct.Struct("<HHI")  # tag, rights, id
_USER, _GROUP, _ONE_GROUP, _MASK, _OTHERS = 0x01, 0x04, 0x08, 0x10, 0x20
_NOBODY = 0xFFFFFFFF
READ, WRITE, ENTER = 4, 2, 1


def default_path() -> Path:
    """The local daemon's socket: HBCORE_RUNTIME or /run/hbcore."""
    return Path(os.environ.get("HBCORE_RUNTIME") or RUNTIME) / NAME


def check_path(path: Path) -> None:
    """Raises ControlError "control-path-long": the kernel would cut or refuse it without saying why."""
    if (length := len(os.fsencode(path))) > MAX_PATH:
        raise ControlError("control-path-long", path=path, length=length, most=MAX_PATH)


def listen(path: Path, groups: Sequence[int]) -> socket.socket:
    """A listening socket at `path`, for our own user and, where we may give it to them, for members of `groups`.

    Raises ControlError: control-path-long, control-path-taken, control-busy, control-no-socket.
    """
    check_path(path)
    _make_room(path)
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    before = os.umask(0o177)
    try:
        sock.bind(os.fspath(path))
        if groups:
            try:
                os.chown(path, -1, groups[0])
                os.chmod(path, 0o660)
                _let_through(path.parent, groups)
                set_acl(path, groups[1:], READ | WRITE)
            except OSError as error:  # an ordinary user's daemon, one to whom a group is unknown, or /run without lists
                if error.errno not in (errno.EPERM, errno.EINVAL, errno.EOPNOTSUPP):
                    raise
        sock.listen(_BACKLOG)
    except OSError as error:
        sock.close()
        raise ControlError("control-no-socket", path=path, error=error.strerror) from None
    finally:
        os.umask(before)
    return sock


def _let_through(folder: Path, groups: Sequence[int]) -> None:
    """hbcored makes the folder for itself alone. These may then open files in it by name, but not list it."""
    found = folder.stat()
    if found.st_uid == os.geteuid() and not found.st_mode & stat.S_IXOTH:
        os.chown(folder, -1, groups[0])
        os.chmod(folder, 0o710)
        set_acl(folder, groups[1:], ENTER)


def _make_room(path: Path) -> None:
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


def remove(path: Path, inode: int) -> None:
    """Remove the socket file if it is still the one we made."""
    try:
        if os.lstat(path).st_ino == inode:
            path.unlink()
    except OSError:
        pass


async def accept(listening: socket.socket) -> tuple[socket.socket, Any]:
    """The non-blocking socket and its address, as `socket.accept` gives it. `listening` must not block.

    Raises OSError as `accept(2)` does.
    """
    loop = asyncio.get_running_loop()
    while True:
        with_caller = loop.create_future()
        loop.add_reader(listening.fileno(), _resolve, with_caller)
        try:
            await with_caller
        finally:
            loop.remove_reader(listening.fileno())
        try:
            sock, address = listening.accept()
        except (BlockingIOError, ConnectionAbortedError):  # it went away again
            continue
        sock.setblocking(False)
        return sock, address


def _resolve(waiting: asyncio.Future[None]) -> None:
    if not waiting.done():
        waiting.set_result(None)


def set_acl(path: Path, groups: Sequence[int], rights: int) -> None:
    """`groups` have `rights` (READ | WRITE | ENTER), and all others have what the file's mode says. OSError."""
    if not groups:
        return
    mode = path.stat().st_mode
    entries = (
        (_USER, mode >> 6 & 7, _NOBODY), (_GROUP, mode >> 3 & 7, _NOBODY),
        *((_ONE_GROUP, rights, group) for group in sorted(groups)),
        (_MASK, mode >> 3 & 7 | rights, _NOBODY), (_OTHERS, mode & 7, _NOBODY),
    )  # fmt: skip
    os.setxattr(path, "system.posix_acl_access", _VERSION.pack(2) + b"".join(_ENTRY.pack(*one) for one in entries))
