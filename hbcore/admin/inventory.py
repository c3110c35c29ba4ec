"""List the services, OCF agents and disks of this node that can be used in a group.

Nothing is started, mounted or written, and the length of every list is limited. Descriptions are read from the
agents' source, which takes milliseconds, whereas running `meta-data` for all of them would take seconds.
"""

from __future__ import annotations

import itertools
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from hbcore.admin.check.promotable import requires_promotion
from hbcore.admin.check.units import format_unit_spec
from hbcore.admin.doctor.collect import capture_output
from hbcore.agents import metadata, ocf
from hbcore.agents.lookup import INIT_DIR, UNIT_DIRS
from hbcore.agents.search_path import MAX_DIR_ENTRIES, iter_executables
from hbcore.api.schema.inventory import DiskInfo, DrbdResourceInfo, NodeInventory, ServiceInfo
from hbcore.config.parsers.haresources import OCF_ADDRESS_AGENTS
from hbcore.drbd import tools as drbd_tools
from hbcore.drbd.config import list_resources
from hbcore.host.procfs import ROOT, list_directory
from hbcore.host.services import (
    has_systemd,
    list_loaded_instances,
    query_units,
)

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
    """Return the services, disks and OCF agents of this host, labeled with the name `node`."""
    services = list(list_services(config_dir, root))
    agents = list(list_ocf_agents(root))
    return NodeInventory(
        node=node, services=services, disks=list(list_disks(root)), agents=agents, drbd_resources=list_drbd_resources()
    )


def list_ocf_agents(root: Path = ROOT) -> Iterator[ServiceInfo]:
    """Yield the installed OCF agents, named as in haresources."""
    ocf_root = root / str(ocf.DEFAULT_ROOT).lstrip("/")
    for name in itertools.islice(filter(_is_valid_in_haresources, ocf.iter_agents(ocf_root)), MAX_DIR_ENTRIES):
        path = ocf.find(name, ocf_root)[0]
        restriction = ""
        if path.name in OCF_ADDRESS_AGENTS:
            restriction = "address"
        elif requires_promotion(path):
            restriction = "promotable"
        yield ServiceInfo(name=f"ocf:{name}", summary=metadata.read_summary(path), restriction=restriction)


def list_services(config_dir: Path, root: Path = ROOT) -> Iterator[ServiceInfo]:
    """Yield the available services, named as in haresources.

    The scripts in resource.d come first, followed by systemd units, or by init scripts if systemd is not running.
    """
    for name in filter(_is_valid_in_haresources, iter_executables(config_dir / "resource.d")):
        yield ServiceInfo(name=name, summary=metadata.read_summary(config_dir / "resource.d" / name))
    if has_systemd(root):
        yield from _list_units(root)
        return
    init_dir = root / str(INIT_DIR).lstrip("/")
    for name in sorted(filter(_is_valid_in_haresources, iter_executables(init_dir))):
        yield ServiceInfo(name=name, summary=metadata.read_summary(init_dir / name))


def _list_units(root: Path) -> Iterator[ServiceInfo]:
    """Yield the services that have a unit file, and the instances of templates.

    Loading every unit would take seconds, so only those beside a template are tested for being wrappers. Any other
    wrapper is refused when it is validated.
    """
    paths = (path for unit_dir in reversed(UNIT_DIRS) for path in list_directory(root / str(unit_dir).lstrip("/")))
    files = {path.name: path for path in paths if path.name.endswith(".service")}
    units = query_units(name for name in files if name.replace(".service", "@.service") in files)
    units |= query_units([*list_loaded_instances(), *(name for unit in units.values() for name in unit.instances)])
    names = {*units, *(name for name in files if "@." not in name)}
    for name in sorted(filter(_is_valid_in_haresources, names))[:MAX_DIR_ENTRIES]:
        spec = format_unit_spec(name)
        if unit := units.get(name):
            yield ServiceInfo(name=spec, summary=unit.description, restriction="wrapper" if unit.is_wrapper else "")
        else:
            yield ServiceInfo(name=spec, summary=metadata.read_summary(files[name]))


def _is_valid_in_haresources(name: str) -> bool:
    return name.isascii() and name.isprintable() and " " not in name


def list_drbd_resources() -> list[DrbdResourceInfo]:
    """Return the DRBD resources that are defined for this host; none if DRBD is not installed."""
    try:
        dump = capture_output([drbd_tools.find_tool("drbdadm"), "--dry-run", "dump", "all"])
    except drbd_tools.DrbdError:
        return []
    resources = itertools.islice(list_resources(dump).items(), MAX_DISKS)
    return [DrbdResourceInfo(name=name, devices=list(devices)) for name, devices in resources]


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
