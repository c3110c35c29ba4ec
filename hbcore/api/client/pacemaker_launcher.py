"""Start the Pacemaker API backend, `hbcore.pacemaker`, on a host that runs Pacemaker instead of hbcored.

The backend process has only the privileges of the client that started it, serves only that client, and exits with it.
"""

from __future__ import annotations

import os
import shutil
import socket
import subprocess
from pathlib import Path

from hbcore import python_argv
from hbcore.api.server.listener import SOCKET_NAME
from hbcore.paths import DEFAULT_RUNTIME_DIR, get_config_dir

COROSYNC_CONF = Path("/etc/corosync/corosync.conf")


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
            python_argv("hbcore.pacemaker"),
            stdin=backend_sock.fileno(),
            stdout=subprocess.DEVNULL,
            start_new_session=True,
        )
    return client_sock


def is_pacemaker_host() -> bool:
    """True if Pacemaker rather than hbcored manages this host.

    Pacemaker must be installed. In addition, it must be running, or the host must have a corosync.conf but no ha.cf.
    """
    if shutil.which("crm_mon", path=f"{os.environ.get('PATH', '')}:/usr/sbin") is None:
        return False
    ha_cf = get_config_dir() / "ha.cf"
    return _is_pacemakerd_running() or (COROSYNC_CONF.exists() and not ha_cf.exists())


def _is_pacemakerd_running() -> bool:
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                if (entry / "comm").read_text() == "pacemakerd\n":
                    return True
            except OSError:
                continue
    return False
