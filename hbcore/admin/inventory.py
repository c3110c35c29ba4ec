"""The services and disks that a node offers for groups.

Owns the looking. Invariant: nothing is started, mounted or written; every list is bounded. Must not know groups.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from hbcore.admin.doctor.collect import at_boot, output
from hbcore.agents.lookup import INIT_DIR, UNIT_DIRS
from hbcore.agents.search_path import MAX_DIR_ENTRIES, iter_executables
from hbcore.api.schema import DiskInfo, NodeInventory, ServiceInfo
from hbcore.host.procfs import ROOT, list_directory

COLUMNS = ("path", "fstype", "label", "uuid", "size", "mountpoint")  # of lsblk(8)
MOST_DISKS = 500
BY_UUID = "/dev/disk/by-uuid"  # sdb1 may be sdc1 after a boot
NO_FILES = ("swap", "LVM2_member", "crypto_LUKS", "linux_raid_member", "drbd", "mpath_member")  # as blkid calls them


def here(node: str, folder: Path, root: Path = ROOT) -> NodeInventory:
    """`folder`: the configuration directory."""
    return NodeInventory(node=node, services=list(services(folder, root)), disks=list(disks(root)))


def services(folder: Path, root: Path = ROOT) -> Iterator[ServiceInfo]:
    """As haresources has them: scripts of resource.d, then systemd's units, or init scripts where it does not run."""
    for name in filter(_writable, iter_executables(folder / "resource.d")):
        yield ServiceInfo(word=name)
    booted = (root / "run/systemd/system").is_dir()  # sd_booted(3)
    if booted:
        found = {path.name for place in UNIT_DIRS for path in list_directory(root / str(place).lstrip("/"))}
        names = [name for name in found if name.endswith(".service") and "@" not in name]
    else:
        names = list(iter_executables(root / str(INIT_DIR).lstrip("/")))
    for name in sorted(filter(_writable, names))[:MAX_DIR_ENTRIES]:
        word = f"systemd:{name.removesuffix('.service')}" if booted else name
        yield ServiceInfo(word=word, at_boot=at_boot(name, root, booted))


def _writable(name: str) -> bool:
    """Whether haresources can have it."""
    return name.isascii() and name.isprintable() and " " not in name


def disks(root: Path = ROOT) -> Iterator[DiskInfo]:
    """Those with a file system."""
    said = output(["lsblk", "--json", "--bytes", "--list", "--output", ",".join(COLUMNS)])
    try:
        found: list[dict[str, Any]] = json.loads(said or "{}").get("blockdevices") or []
    except ValueError:
        return
    for one in found[:MOST_DISKS]:
        if one["fstype"] and one["fstype"] not in NO_FILES:
            name = f"{BY_UUID}/{one['uuid']}"
            yield DiskInfo(
                path=name if (root / name.lstrip("/")).exists() else one["path"], device=one["path"], fs=one["fstype"],
                label=one["label"] or "", size=int(one["size"] or 0), mounted=one["mountpoint"] or "",
            )  # fmt: skip
