"""Who answers on a machine on which no hbcored runs: where it runs Pacemaker, a process of ours in front of that.

Owns finding Pacemaker, and starting that process (hbcore.pacemaker). Invariant: it has its caller's rights and no more,
talks to its caller only, and ends with it. Must not know what it says.
"""

from __future__ import annotations

import os
import shutil
import socket
import subprocess
from pathlib import Path

from hbcore import python_argv
from hbcore.api.server.listener import DEFAULT_RUNTIME_DIR, SOCKET_NAME

COROSYNC_CONF = Path("/etc/corosync/corosync.conf")


def launch_pacemaker_backend(path: Path) -> socket.socket | None:
    """Connected to it; None where `path` is not the usual socket, or this machine has no Pacemaker."""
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
    """It runs, or it is what this machine is set up for."""
    if shutil.which("crm_mon", path=f"{os.environ.get('PATH', '')}:/usr/sbin") is None:
        return False
    ha_cf = Path(os.environ.get("HBCORE_CONFIG", "/etc/ha.d"), "ha.cf")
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
