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
from hbcore.api.server.listener import NAME, RUNTIME

COROSYNC = Path("/etc/corosync/corosync.conf")


def stand_in(path: Path) -> socket.socket | None:
    """Connected to it; None where `path` is not the usual socket, or this machine has no Pacemaker."""
    if path != Path(RUNTIME, NAME) or not pacemaker_here():
        return None
    ours, theirs = socket.socketpair()
    with theirs:
        subprocess.Popen(
            python_argv("hbcore.pacemaker"), stdin=theirs.fileno(), stdout=subprocess.DEVNULL, start_new_session=True
        )
    return ours


def pacemaker_here() -> bool:
    """It runs, or it is what this machine is set up for."""
    if shutil.which("crm_mon", path=f"{os.environ.get('PATH', '')}:/usr/sbin") is None:
        return False
    heartbeat = Path(os.environ.get("HBCORE_CONFIG", "/etc/ha.d"), "ha.cf")
    return _runs() or (COROSYNC.exists() and not heartbeat.exists())


def _runs() -> bool:
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                if (entry / "comm").read_text() == "pacemakerd\n":
                    return True
            except OSError:
                continue
    return False
