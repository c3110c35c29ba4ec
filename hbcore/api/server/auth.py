"""Identify the client of a Unix socket by its kernel credentials, and determine its role.

Root and the daemon's own user are admins. Members of the groups in `GROUP_ROLES` have the corresponding role, and all
other users are denied. Nothing that the client sends affects the result.
"""

from __future__ import annotations

import contextlib
import grp
import os
import socket
import struct
from array import array
from collections.abc import Mapping
from pathlib import Path

from msgspec import Struct

from hbcore.api.schema.base import Role

OPERATOR_GROUP, VIEWER_GROUP = "haclient", "haviewer"
GROUP_ROLES: Mapping[str, Role] = {OPERATOR_GROUP: "operator", VIEWER_GROUP: "viewer"}  # highest role first
_SO_PEERGROUPS = 59  # asm-generic/socket.h, Linux 4.13; the socket module has no name for it
_MAX_SOCKOPT_BYTES = 1024  # the largest buffer that Python's getsockopt() accepts: 256 groups
_LOGIN_UID_UNSET = 0xFFFFFFFF  # "not set", audit(7)
_UCRED = struct.Struct("3i")


class CallerCredentials(Struct, frozen=True):
    """The identity of the process at the other end of a Unix socket.

    Attributes:
        gids: Its primary and supplementary groups.
        login_uid: The user that logged in, which sudo does not change; None if the kernel does not record it.
            Also None unless `uid` is root, because any process may set a login UID that is still unset.
        name: The user name of `login_uid`, or of `uid` if that is None; "" if it is not in /etc/passwd.
    """

    pid: int
    uid: int
    gids: frozenset[int]
    login_uid: int | None
    name: str


def lookup_gid(group: str) -> int | None:
    """Return the ID of a group, or None if this host has no such group."""
    try:
        return grp.getgrnam(group).gr_gid
    except KeyError:
        return None


def read_credentials(sock: socket.socket) -> CallerCredentials:
    """Read the credentials of the process that called connect().

    Raises:
        OSError: The kernel has no credentials for the socket.
    """
    pid, uid, gid = _UCRED.unpack(sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _UCRED.size))
    login_uid = _read_login_uid(pid) if uid == 0 else None
    return CallerCredentials(
        pid,
        uid,
        frozenset({gid, *_read_supplementary_gids(sock)}),
        login_uid,
        _lookup_username(uid if login_uid is None else login_uid),
    )


def resolve_role(caller: CallerCredentials, roles_by_gid: Mapping[int, Role]) -> Role | None:
    """Return the caller's role, or None if it has no access. `roles_by_gid` must list the highest role first."""
    if caller.uid in (0, os.geteuid()):
        return "admin"
    return next((role for gid, role in roles_by_gid.items() if gid in caller.gids), None)


def _read_supplementary_gids(sock: socket.socket) -> list[int]:
    """Return the caller's supplementary groups at connect(). /proc is no substitute: the PID may have been reused."""
    with contextlib.suppress(OSError):
        return list(array("I", sock.getsockopt(socket.SOL_SOCKET, _SO_PEERGROUPS, _MAX_SOCKOPT_BYTES)))

    import ctypes  # only a caller with more groups than Python's buffer holds needs it

    gids = (ctypes.c_uint32 * os.sysconf("SC_NGROUPS_MAX"))()
    size = ctypes.c_uint32(ctypes.sizeof(gids))
    if ctypes.CDLL(None).getsockopt(sock.fileno(), socket.SOL_SOCKET, _SO_PEERGROUPS, gids, ctypes.byref(size)):
        return []
    return gids[: size.value // ctypes.sizeof(ctypes.c_uint32)]


def _read_login_uid(pid: int) -> int | None:
    try:
        uid = int(Path(f"/proc/{pid}/loginuid").read_text())
    except (OSError, ValueError):
        return None
    return None if uid == _LOGIN_UID_UNSET else uid


def _lookup_username(uid: int) -> str:
    """Look up a user name in /etc/passwd only, because a hung directory service would block the daemon."""
    try:
        with open("/etc/passwd", encoding="utf-8", errors="replace") as passwd:
            for line in passwd:
                fields = line.split(":")
                if len(fields) > 2 and fields[2] == str(uid):
                    return fields[0]
    except OSError:
        pass
    return ""


def read_peer_pid(sock: socket.socket) -> int:
    """Return the process ID at the other end of a Unix socket (SO_PEERCRED, unix(7))."""
    return int(_UCRED.unpack(sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _UCRED.size))[0])
