"""Run a command on a node with the host's files read-only: `python -m hbcore.lab.machines.read_only_host COMMAND...`.

A user may try a real upgrade in the demo, whose /usr and /home, and the targets of the links in its /etc, are those of
the host. This guards against such a mistake. It does not confine a user who is root on the host and means to write.
"""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Iterable
from pathlib import Path

from hbcore.host.procfs import list_mounts
from hbcore.lab.machines import syscalls
from hbcore.lab.machines.rootfs import PRIVATE_DIRS, STORAGE_DIR, list_python_dirs

# A user namespace may not clear these flags (mount_namespaces(7)). statvfs(3) and mount(2) give them the same values.
_LOCKED_FLAGS = os.ST_NOSUID | os.ST_NODEV | os.ST_NOEXEC


def _list_host_mounts() -> list[Path]:
    """Return the mount points of the host's files, except those that are covered or that this user cannot reach."""
    # Pacemaker's tools need /dev/shm, and a read-only mount does not protect a device.
    own_dirs = [Path("/", name) for name in (*PRIVATE_DIRS, STORAGE_DIR, "dev")]
    code_dirs = list_python_dirs()  # a clone may be below /tmp or /srv
    names = (mount.directory for mount in list_mounts())
    paths = (Path(name) for name in names if name != "/" and os.path.exists(name))
    return [path for path in paths if _is_below(path, code_dirs) or not _is_below(path, own_dirs)]


def _is_below(path: Path, directories: Iterable[Path]) -> bool:
    return any(map(path.is_relative_to, directories))


def main() -> None:
    syscalls.unshare(syscalls.NEWNS)
    for path in _list_host_mounts():
        locked = os.statvfs(path).f_flag & _LOCKED_FLAGS
        syscalls.mount("", str(path), flags=syscalls.MS_REMOUNT | syscalls.MS_BIND | syscalls.MS_RDONLY | locked)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it, and the command would inherit that
    os.execv(sys.argv[1], sys.argv[1:])


if __name__ == "__main__":
    main()
