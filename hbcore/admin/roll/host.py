"""Start a roll's worker on this host, also at the next boot, and reboot the host.

A running worker holds a lock on a file in /run. That file also marks the boot: if it is missing, the host has booted
since the worker was started. The kernel's boot ID would not do, because containers share it.
"""

from __future__ import annotations

import fcntl
import os
import subprocess
import time
from importlib import resources

from hbcore import python_argv
from hbcore.admin.service import UNIT_NAME as HBCORED_UNIT
from hbcore.admin.service import run_command
from hbcore.api.errors import ControlError
from hbcore.api.file_lock import is_locked
from hbcore.api.roll_status import get_worker_lock_path
from hbcore.host.services import LINK_DIR, has_systemd
from hbcore.host.storage import atomic_file
from hbcore.lab.fence_agent import call_pdu
from hbcore.messages.coded_text import coded
from hbcore.paths import LAB_MARKER

UNIT_NAME = "hbtui-roll.service"
PACEMAKER_UNIT = "pacemaker.service"
START_TIMEOUT_S = 45.0  # for an interpreter to start on a busy host; below the limit of a request
POLL_INTERVAL_S = 0.05
_UNIT_PATH = LINK_DIR / UNIT_NAME
_BOOT_LINK = LINK_DIR / "multi-user.target.wants" / UNIT_NAME


def is_lab_node() -> bool:
    return os.path.exists(LAB_MARKER)


def _uses_systemd() -> bool:
    """True if systemd manages this host. A node of the lab must never reach that of the machine on which it runs."""
    return has_systemd() and not is_lab_node()


def require_root() -> None:
    if os.geteuid() != 0:
        raise ControlError("not-permitted", coded("root-only"))


def require_reboot(node: str) -> None:
    """Raise ControlError unless this host can reboot, and start the worker afterward."""
    if not (has_systemd() or is_lab_node()):
        raise ControlError("roll-no-systemd", node=node)


def is_worker_running() -> bool:
    return is_locked(get_worker_lock_path())


def start_worker(node: str) -> None:
    """Start the worker, and wait until it holds its lock. Raises ControlError or OSError if that fails."""
    os.close(os.open(get_worker_lock_path(), os.O_RDONLY | os.O_CREAT, 0o600))
    argv = python_argv("hbcore.admin.roll.worker")
    if _uses_systemd():
        template = resources.files("hbcore.admin.install").joinpath("templates", UNIT_NAME).read_text()
        command_line = " ".join(f'"{word}"' for word in argv).replace("%", "%%")  # systemd.service(5)
        atomic_file.write_bytes(_UNIT_PATH, template.replace("@WORKER@", command_line).encode(), 0o644)
        run_command("systemctl", "enable", "--now", UNIT_NAME)
    else:
        null = subprocess.DEVNULL
        subprocess.run(["setsid", "--fork", *argv], stdin=null, stdout=null, stderr=null, cwd="/", check=False)
    deadline = time.monotonic() + START_TIMEOUT_S
    while not is_worker_running():
        if time.monotonic() > deadline:
            raise ControlError("roll-worker-not-started", node=node, unit=UNIT_NAME)
        time.sleep(POLL_INTERVAL_S)


def claim_worker_lock() -> bool | None:
    """Take the worker's lock until this process exits.

    Returns:
        Whether the host has booted since `start_worker`, or None if another worker has the lock.
    """
    has_booted = not get_worker_lock_path().exists()
    fd = os.open(get_worker_lock_path(), os.O_RDONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
    deadline = time.monotonic() + 5.0  # `is_worker_running` holds the lock for a moment
    while time.monotonic() < deadline:
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            time.sleep(POLL_INTERVAL_S / 3)
        else:
            return has_booted
    return None


def remove_unit() -> None:
    """Keep the worker from starting at boot. systemd forgets the unit by itself once it is inactive."""
    if _uses_systemd():
        atomic_file.remove(_BOOT_LINK)
        atomic_file.remove(_UNIT_PATH)


def reboot(node: str) -> None:
    """Ask systemd to stop all services and to reboot. Raises ControlError if it refuses."""
    require_reboot(node)
    if _uses_systemd():
        run_command("systemctl", "reboot")
    elif (reply := call_pdu("restart", node)) != "on":  # the lab shares this machine's kernel, so it does that itself
        raise ControlError("service-command-failed", command="reboot", error=reply)


def start_cluster_manager(*, is_pacemaker: bool) -> None:
    """Start the software that ran before the reboot. Many sites deliberately do not enable it at boot."""
    if _uses_systemd():
        run_command("systemctl", "start", "--no-block", PACEMAKER_UNIT if is_pacemaker else HBCORED_UNIT)
