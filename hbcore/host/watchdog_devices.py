"""Read what the kernel says about its watchdogs, without opening one. Opening a watchdog arms it.

The `root` argument is the directory that contains `dev`, `proc`, `run` and `sys`.
"""

from __future__ import annotations

import os
from pathlib import Path

from hbcore.host.procfs import ROOT, list_directory, read_text

LEGACY_DEVICE = "/dev/watchdog"  # an alias for watchdog0, unless a driver outside the kernel's watchdog core has it
SOFTDOG_MODULE = "sys/module/softdog"
SOFTDOG_RECORD = "run/hbcore-softdog"  # see `identify_softdog`. Like the module, it lasts until the next boot.
# The inodes of the namespaces in which the kernel starts (include/linux/proc_ns.h).
INITIAL_NAMESPACES = {"pid": 0xEFFFFFFC, "user": 0xEFFFFFFD}


def is_in_container(root: Path = ROOT) -> bool:
    """True unless this process is known to belong to the machine itself, which a watchdog would reset.

    This asks the kernel, because marker files and variables differ between container managers, and the lab has none.
    """
    try:
        for kind, inode in INITIAL_NAMESPACES.items():
            path = root / "proc/self/ns" / kind
            if os.readlink(path) != f"{kind}:[{inode}]":
                return True
        # A container may share the machine's processes. Its files or its network then differ from those of init.
        has_own_network = os.readlink(root / "proc/self/ns/net") != os.readlink(root / "proc/1/ns/net")
        return has_own_network or not os.path.samefile(root, root / "proc/1/root")
    except OSError:
        return True


def list_watchdogs(root: Path = ROOT) -> list[str]:
    """Return the names of the devices that the watchdog core manages, such as "watchdog0", in numerical order."""
    return sorted((path.name for path in list_directory(root / "sys/class/watchdog")), key=lambda n: (len(n), n))


def get_name(device: str) -> str:
    """Return the name in sysfs for /dev/watchdog or /dev/watchdogN."""
    return "watchdog0" if device == LEGACY_DEVICE else os.path.basename(device)


def get_device(name: str) -> str:
    """Return the path in /dev for a name in sysfs; the inverse of `get_name`."""
    return LEGACY_DEVICE if name == "watchdog0" else f"/dev/{name}"


def read_attribute(name: str, attribute: str, root: Path = ROOT) -> str:
    """Return an attribute (sysfs-class-watchdog), or "" if the kernel was built without CONFIG_WATCHDOG_SYSFS."""
    return read_text(root / "sys/class/watchdog" / name / attribute).strip()


def can_disarm(name: str, root: Path = ROOT) -> bool:
    """True if the watchdog is known to stop on request: sysfs says so, or hbcored has loaded it with nowayout=0."""
    if nowayout := read_attribute(name, "nowayout", root):
        return nowayout == "0"
    identity = identify_softdog(name, root)
    return bool(identity) and read_text(root / SOFTDOG_RECORD) == identity


def identify_softdog(name: str, root: Path = ROOT) -> str:
    """Return the text of SOFTDOG_RECORD if the loaded softdog provides `name`, or "" if softdog is not loaded.

    softdog does not publish its parameters. The inode changes if it is loaded again, perhaps with other ones.
    """
    try:
        return f"{name} {(root / SOFTDOG_MODULE).stat().st_ino}\n"
    except OSError:
        return ""
