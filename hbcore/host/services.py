"""Find out whether a system service is enabled or running, without asking the service manager.

The `root` argument is the directory that contains /etc and /sys.
"""

from __future__ import annotations

import os
from pathlib import Path

from hbcore.host.procfs import list_directory, read_text


def is_enabled_at_boot(unit: str, root: Path, has_systemd: bool = True) -> bool:
    """True if the service starts at boot, based on the symlinks from `systemctl enable` or update-rc.d."""
    if has_systemd:
        dependency_dirs = (
            f for f in list_directory(root / "etc/systemd/system") if f.suffix in (".wants", ".requires")
        )
        return any(os.path.lexists(directory / unit) for directory in dependency_dirs)
    name = unit.removesuffix(".service")
    return any(True for level in "2345" for _ in (root / f"etc/rc{level}.d").glob(f"S[0-9][0-9]{name}"))


def is_unit_running(unit: str, root: Path) -> bool:
    """True if the unit's cgroup contains a process. This does not query systemd."""
    for hierarchy in ("sys/fs/cgroup", "sys/fs/cgroup/systemd"):
        cgroup = root / hierarchy / "system.slice" / unit
        if "populated 1" in read_text(cgroup / "cgroup.events") or read_text(cgroup / "cgroup.procs").strip():
            return True
    return False
