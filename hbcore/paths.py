"""The node name and the directories of hbcored, which environment variables can override, and its file names."""

from __future__ import annotations

import os
from pathlib import Path

DEFAULT_RUNTIME_DIR = "/run/hbcore"
LOCK_FILE = "hbcored.lock"  # in the runtime directory; see hbcore.host.process.instance_lock
PACEMAKER_LOCK_FILE = "hbtui-pacemaker.lock"  # in the runtime directory; locked while that service runs
LAB_MARKER = "/.hbcore-lab"  # exists on the nodes of hbcore.lab, which share the kernel of the real machine
IMAGE_MARKER = "/.hbtui-image"  # exists in the container image
TUNNEL_KEY = "tunnel.key"  # a server's credential
TUNNEL_PEM = "tunnel.pem"  # a witness's credential
TUNNEL_FILES = (TUNNEL_KEY, TUNNEL_PEM)
KEY_FILES = ("authkeys", *TUNNEL_FILES)


def is_present(path: Path) -> bool:
    """True if the path exists. Raises OSError if that cannot be determined.

    In Python 3.14 and later, `Path.exists` returns False for any error, including a denied permission.
    """
    try:
        path.stat()
    except (FileNotFoundError, NotADirectoryError):
        return False
    return True


def is_in_image() -> bool:
    """True in hbtui's container image. Any other container may be a whole system, with its own systemd and disks."""
    return os.path.exists(IMAGE_MARKER)


def get_local_node_name() -> str:
    """Return this node's name as hbcored determines it: HBCORE_NODE or the host name, in lowercase."""
    return (os.environ.get("HBCORE_NODE") or os.uname().nodename).lower()


def get_config_dir() -> Path:
    """Return HBCORE_CONFIG, or /etc/ha.d."""
    return Path(os.environ.get("HBCORE_CONFIG") or "/etc/ha.d")


def get_runtime_dir() -> Path:
    """Return HBCORE_RUNTIME, or /run/hbcore."""
    return Path(os.environ.get("HBCORE_RUNTIME") or DEFAULT_RUNTIME_DIR)


def get_agent_state_dir(runtime_dir: Path) -> Path:
    """Return HA_RSCTMP, the directory for the state files of OCF agents.

    By default it is outside the private runtime directory, because agents such as tomcat use it as the service's user.
    """
    if runtime_dir == Path(DEFAULT_RUNTIME_DIR):
        return Path("/run/hbcore-rsctmp")
    return runtime_dir / "rsctmp"


def get_state_dir() -> Path:
    """Return HBCORE_STATE, or /var/lib/hbcore."""
    return Path(os.environ.get("HBCORE_STATE") or "/var/lib/hbcore")


def get_user_state_dir() -> Path:
    """Return the directory for the state of this account's clients. Raises RuntimeError if it has no home."""
    return Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state") / "hbtui"
