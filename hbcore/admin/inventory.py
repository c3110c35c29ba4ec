"""List the services and disks of this node that can be used in a group.

Nothing is started, mounted or written, and the length of every list is limited.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from hbcore.admin.doctor.collect import capture_output, is_enabled_at_boot
from hbcore.agents.lookup import INIT_DIR, UNIT_DIRS
from hbcore.agents.search_path import MAX_DIR_ENTRIES, iter_executables
from hbcore.api.schema import DiskInfo, NodeInventory, ServiceInfo
from hbcore.host.procfs import ROOT, list_directory

LSBLK_COLUMNS = ("path", "fstype", "label", "uuid", "size", "mountpoint")  # see lsblk(8)
MAX_DISKS = 500
BY_UUID_DIR = "/dev/disk/by-uuid"  # stable names: sdb1 may become sdc1 after a reboot
# Content types that cannot be mounted, as blkid(8) names them.
UNMOUNTABLE_FSTYPES = (
    "swap",
    "LVM2_member",
    "crypto_LUKS",
    "linux_raid_member",
    "drbd",
    "mpath_member",
)


def survey_node(node: str, config_dir: Path, root: Path = ROOT) -> NodeInventory:
    """Return the services and disks of this host, labeled with the name `node`."""
    return NodeInventory(node=node, services=list(list_services(config_dir, root)), disks=list(list_disks(root)))


def list_services(config_dir: Path, root: Path = ROOT) -> Iterator[ServiceInfo]:
    """Yield the available services, named as in haresources.

    The scripts in resource.d come first, followed by systemd units, or by init scripts if systemd is not running.
    """
    for name in filter(_is_valid_in_haresources, iter_executables(config_dir / "resource.d")):
        yield ServiceInfo(name=name)
    has_systemd = (root / "run/systemd/system").is_dir()  # sd_booted(3)
    if has_systemd:
        unit_files = {path.name for unit_dir in UNIT_DIRS for path in list_directory(root / str(unit_dir).lstrip("/"))}
        names = [name for name in unit_files if name.endswith(".service") and "@" not in name]
    else:
        names = list(iter_executables(root / str(INIT_DIR).lstrip("/")))
    for name in sorted(filter(_is_valid_in_haresources, names))[:MAX_DIR_ENTRIES]:
        spec = f"systemd:{name.removesuffix('.service')}" if has_systemd else name
        yield ServiceInfo(name=spec, enabled_at_boot=is_enabled_at_boot(name, root, has_systemd))


def _is_valid_in_haresources(name: str) -> bool:
    return name.isascii() and name.isprintable() and " " not in name


def list_disks(root: Path = ROOT) -> Iterator[DiskInfo]:
    """Yield the block devices that contain a mountable file system."""
    lsblk_json = capture_output(["lsblk", "--json", "--bytes", "--list", "--output", ",".join(LSBLK_COLUMNS)])
    try:
        devices: list[dict[str, Any]] = json.loads(lsblk_json or "{}").get("blockdevices") or []
    except ValueError:
        return
    for device in devices[:MAX_DISKS]:
        if device["fstype"] and device["fstype"] not in UNMOUNTABLE_FSTYPES:
            uuid_path = f"{BY_UUID_DIR}/{device['uuid']}"
            yield DiskInfo(
                path=uuid_path if (root / uuid_path.lstrip("/")).exists() else device["path"],
                device=device["path"],
                fs=device["fstype"],
                label=device["label"] or "",
                size=int(device["size"] or 0),
                mount_point=device["mountpoint"] or "",
            )
