"""Start the Pacemaker API backend, `hbcore.pacemaker`, on a host that runs Pacemaker instead of hbcored.

The backend process has only the privileges of the client that started it, serves only that client, and exits with it.
"""

from __future__ import annotations

import contextlib
import os
import pwd
import shutil
import socket
import struct
import subprocess
from pathlib import Path

from hbcore import python_argv
from hbcore.api.file_lock import is_locked
from hbcore.api.server.listener import SOCKET_NAME
from hbcore.lazy_imports import is_deferring
from hbcore.paths import DEFAULT_RUNTIME_DIR, LOCK_FILE, PACEMAKER_LOCK_FILE, get_config_dir, get_runtime_dir

COROSYNC_CONF = Path("/etc/corosync/corosync.conf")
UNIX_SOCKETS = Path("/proc/self/net/unix")  # proc_net(5)
PACEMAKER_SOCKETS = ("pacemakerd", "cib_ro")  # the libqb services that crm_mon connects to
PACEMAKER_USER = "hacluster"
SOCKET_NAME_BYTES = 108  # libqb may pad an abstract name to the size of sun_path
_UCRED = struct.Struct("iII")  # PID, UID and GID; see SO_PEERCRED in unix(7)


def launch_pacemaker_backend(path: Path) -> socket.socket | None:
    """Start a backend process and return a socket connected to it.

    Returns:
        None, without starting anything, if `path` is not the default control socket or this is not a Pacemaker host.
    """
    if path != Path(DEFAULT_RUNTIME_DIR, SOCKET_NAME) or not is_pacemaker_host():
        return None
    client_sock, backend_sock = socket.socketpair()
    with backend_sock:
        subprocess.Popen(
            python_argv("hbcore.pacemaker", *(["--short-lived"] if is_deferring() else [])),
            stdin=backend_sock.fileno(),
            stdout=subprocess.DEVNULL,
            start_new_session=True,
        )
    return client_sock


def is_pacemaker_host() -> bool:
    """True if Pacemaker rather than hbcored manages this host.

    Pacemaker must be installed. In addition, its tools must be able to reach it, or the host must have a corosync.conf
    but no ha.cf. The result is always False while hbcored is running, or if HBCORE_CONFIG names its directory.
    """
    if os.environ.get("HBCORE_CONFIG") or not shutil.which("crm_mon", path=f"{os.environ.get('PATH', '')}:/usr/sbin"):
        return False
    has_ha_cf = os.path.exists(get_config_dir() / "ha.cf")
    try:
        if is_locked(get_runtime_dir() / LOCK_FILE):
            return False
    except PermissionError:  # the control socket alone proves nothing, because the Pacemaker backend uses it too
        if has_ha_cf and str(get_runtime_dir() / SOCKET_NAME) in _list_unix_sockets():
            return False
    return is_pacemaker_running() or (os.path.exists(COROSYNC_CONF) and not has_ha_cf)


def is_pacemaker_running() -> bool:
    """True if one of Pacemaker's sockets is open on this host."""
    return any(
        _has_trusted_listener(address)
        for name in PACEMAKER_SOCKETS
        for address in (f"\0{name}", f"\0{name}".ljust(SOCKET_NAME_BYTES, "\0"), f"/run/{name}")
    )


def _has_trusted_listener(address: str) -> bool:
    """True if root, this user or Pacemaker's user listens on a socket. Any user can bind an abstract name."""
    with contextlib.suppress(OSError, KeyError), socket.socket(socket.AF_UNIX) as sock:
        sock.setblocking(False)
        sock.connect(address)
        _, uid, _ = _UCRED.unpack(sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _UCRED.size))
        return uid in (0, os.geteuid()) or uid == pwd.getpwnam(PACEMAKER_USER).pw_uid
    return False


def is_service_running() -> bool:
    """True if the service hbtui-pacemaker runs on this host. Raises PermissionError unless the caller is root."""
    return is_locked(get_runtime_dir() / PACEMAKER_LOCK_FILE)


def _list_unix_sockets() -> set[str]:
    """Return the names of the Unix sockets in this network namespace. NUL bytes in abstract names appear as "@".

    Unlike the process list, this excludes containers, and is complete for unprivileged users even with `hidepid`.
    """
    try:
        lines = UNIX_SOCKETS.read_bytes().splitlines()[1:]
    except OSError:
        return set()
    return {os.fsdecode(name) for line in lines for name in line.split(maxsplit=7)[7:]}
