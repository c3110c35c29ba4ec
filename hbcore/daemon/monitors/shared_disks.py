"""Detect that this node has lost the disks of a group, before a failover needs them.

The result only raises an alarm. The daemon never opens a disk itself, because that may hang.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator, Iterator, Sequence
from pathlib import Path

from msgspec import Struct

from hbcore.agents.search_path import SEARCH_PATH
from hbcore.config.exclusivity import NON_EXCLUSIVE_SCRIPTS
from hbcore.config.mounts import DEVICE_DIRS, get_volume_group, to_device_path
from hbcore.host.process.run import run_process
from hbcore.host.procfs import read_text
from hbcore.host.storage.block_devices import is_ambiguous
from hbcore.model.config import GroupDef, Resource

POLL_INTERVAL_S = 5.0
CONFIRM_DELAY_S = 1.0  # udev removes and recreates links when it rescans a disk
LVM_INTERVAL_S = 30.0  # vgs reads every disk; this is also how long it may take
SYSFS_BLOCK = Path("/sys/class/block")
OFFLINE_STATES = ("offline", "transport-offline")  # of a SCSI device; "blocked" means that it is reconnecting
# Takes no locks, and includes the volume groups that another node owns (lvmsystemid(7), lvmlockd(8)).
VGS_COMMAND = "vgs --readonly --foreign --shared --noheadings --options vg_name --select vg_missing_pv_count=0"
MAX_OUTPUT_BYTES = 65536


class RequiredDisk(Struct, frozen=True):
    """A block device, as mount(8) names it, or an LVM volume group that must exist before a group starts."""

    group: GroupDef
    name: str
    is_volume_group: bool = False


async def watch_disks(disks: Sequence[RequiredDisk]) -> AsyncIterator[list[RequiredDisk]]:
    """Periodically yield those of `disks` that this host cannot use. Yield nothing if `disks` is empty."""
    uses_lvm = any(disk.is_volume_group for disk in disks)
    while disks:
        volume_groups: list[str] = []
        if uses_lvm:
            scan = asyncio.create_task(_list_complete_volume_groups())
            try:
                # A scan that hangs on a disk cannot be killed, so no other one is started meanwhile.
                await asyncio.wait([scan], timeout=LVM_INTERVAL_S)
                if not scan.done():
                    yield [disk for disk in disks if not _is_available(disk, [])]
                volume_groups = await scan
            finally:
                scan.cancel()
        missing = [disk for disk in disks if not _is_available(disk, volume_groups)]
        if missing:
            await asyncio.sleep(CONFIRM_DELAY_S)
        yield [disk for disk in missing if not _is_available(disk, volume_groups)]
        await asyncio.sleep(LVM_INTERVAL_S if uses_lvm else POLL_INTERVAL_S)


def iter_required_disks(groups: Sequence[GroupDef], node: str) -> Iterator[RequiredDisk]:
    """Yield the disks of the node's groups, except those that another resource may create, as iSCSI and DRBD do."""
    for group in groups:
        if node not in group.prefer:
            continue
        providers = [item for item in _list_prerequisites(group, groups) if _may_create_disk(item)]
        for resource in group.resources:
            volume_group = get_volume_group(resource)
            device, _, _ = resource.filesystem or ("", "", "")
            if volume_group and all(map(get_volume_group, providers)):
                yield RequiredDisk(group, volume_group, is_volume_group=True)
            elif to_device_path(device).startswith(DEVICE_DIRS) and not providers:
                yield RequiredDisk(group, device)
            if _may_create_disk(resource):
                providers.append(resource)


def _list_prerequisites(group: GroupDef, groups: Sequence[GroupDef]) -> list[Resource]:
    """Return the resources of all groups that `group` depends on, directly or not."""
    found = [group]
    for dependent in found:
        names = (*dependent.runs_with, *dependent.starts_after)
        found += [other for other in groups if other.name in names and other not in found]
    return [resource for other in found[1:] for resource in other.resources]


def _may_create_disk(resource: Resource) -> bool:
    return resource.is_service and resource.filesystem is None and resource.base_kind not in NON_EXCLUSIVE_SCRIPTS


async def _list_complete_volume_groups() -> list[str]:
    try:
        result = await run_process(VGS_COMMAND.split(), None, env={"PATH": SEARCH_PATH}, max_stdout=MAX_OUTPUT_BYTES)
    except OSError:
        return []
    return result.stdout.decode("utf-8", "replace").split()


def _is_available(disk: RequiredDisk, volume_groups: Sequence[str]) -> bool:
    if disk.is_volume_group:
        return disk.name in volume_groups
    if is_ambiguous(to_device_path(disk.name)):
        return False
    path = os.path.realpath(to_device_path(disk.name))
    return os.path.exists(path) and not is_offline(SYSFS_BLOCK / os.path.basename(path))


def is_offline(device: Path) -> bool:
    """True if the kernel has lost all paths to the block device with this sysfs directory. It then remains in /dev."""
    if (device / "partition").exists():
        return is_offline(device.resolve().parent)
    members = list(device.glob("slaves/*"))
    if members or read_text(device / "dm/uuid").startswith("mpath-"):
        return all(map(is_offline, members))
    return read_text(device / "device/state").strip() in OFFLINE_STATES
