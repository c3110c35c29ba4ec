"""Find the shared disks that the `devices` of a storage fence device omit.

A node that is locked out can still write to such a disk. Changes are refused for that (`hbcore.admin.check`), but a
list can also fall behind without one, as when a volume group gains a disk. The daemon therefore keeps checking.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from pathlib import Path

from msgspec import Struct

from hbcore.agents.search_path import SEARCH_PATH
from hbcore.config.mounts import convert_mount_unit, find_mount_point, get_volume_group
from hbcore.config.parsers.constraints import list_primary_chain
from hbcore.config.storage_fencing import holds_data, list_disks
from hbcore.daemon.monitors.shared_disks import LVM_INTERVAL_S, MAX_OUTPUT_BYTES, POLL_INTERVAL_S
from hbcore.host.process.run import run_process
from hbcore.host.procfs import ROOT
from hbcore.host.services import read_unit_files
from hbcore.host.storage.disk_identity import is_omitted
from hbcore.model.config import ClusterConfig, FenceDevice, GroupDef, Resource

# Takes no locks, and includes the volume groups that another node owns (lvmsystemid(7), lvmlockd(8)).
VGS_COMMAND = "vgs --readonly --foreign --shared --noheadings --options vg_name,pv_name"


class UnlistedDisk(Struct, frozen=True):
    """A disk of a group that a node's storage fence device does not reserve."""

    group: GroupDef
    disk: str
    device: FenceDevice


class Inventory(Struct, frozen=True):
    """What lies under the storage resources that do not name it. Without an entry, this host cannot tell.

    Attributes:
        mounts: The Filesystem resource that equals each mount unit, by the unit's name.
        physical_volumes: The paths of the disks of each volume group.
    """

    mounts: Mapping[str, Resource] = {}
    physical_volumes: Mapping[str, Sequence[str]] = {}


def find_unlisted_disks(config: ClusterConfig, inventory: Inventory, root: Path = ROOT) -> list[UnlistedDisk]:
    """Return each disk that a list certainly omits, once for every device and exclusive group."""
    found: dict[tuple[str, str, str], UnlistedDisk] = {}
    by_name = {group.name: group for group in config.groups}
    for device in _list_explicit_devices(config):
        for group in (group for group in config.list_groups_of(device.node) if group.exclusive):
            chain = list_primary_chain(by_name, group.name)
            if any(member.drbd_resources for member in chain):  # each node has its own replica
                continue
            for disk in (disk for member in chain for disk in _iter_disks(member, inventory)):
                is_share = not disk.startswith("/dev/")
                if is_share or is_omitted(disk, device.reserved_disks, root):
                    found.setdefault((device.node, group.name, disk), UnlistedDisk(group, disk, device))
    return list(found.values())


def _list_explicit_devices(config: ClusterConfig) -> list[FenceDevice]:
    return [device for device in config.fencing if device.is_storage_fence and not device.follows_groups]


def _iter_disks(group: GroupDef, inventory: Inventory) -> Iterator[str]:
    """Yield the group's disks, and the source of each mount unit that turns out to have none."""
    for resource in group.resources:
        if (mount := inventory.mounts.get(resource.kind)) and mount.filesystem and holds_data(mount):
            yield from list_disks(mount) or [mount.filesystem[0]]
        yield from list_disks(resource)
        yield from inventory.physical_volumes.get(get_volume_group(resource), ())


def read_mount_units(config: ClusterConfig) -> dict[str, Resource]:
    """Return `Inventory.mounts`, as far as a list of disks makes them matter. This asks systemd, and may block."""
    groups = config.groups if _list_explicit_devices(config) else ()
    units = [item for group in groups for item in group.resources if item.filesystem is None and find_mount_point(item)]
    return {unit.kind: convert_mount_unit(unit, read_unit_files(unit.kind)) for unit in units}


async def watch_unlisted_disks(config: ClusterConfig) -> AsyncIterator[list[UnlistedDisk]]:
    """Periodically yield the result of `find_unlisted_disks`. Without a list to check, yield [] once."""
    if not _list_explicit_devices(config):
        yield []
        return
    uses_lvm = any(get_volume_group(resource) for group in config.groups for resource in group.resources)
    volumes: dict[str, list[str]] = {}
    while True:
        mounts = await asyncio.to_thread(read_mount_units, config)
        if uses_lvm:
            volumes |= await _read_physical_volumes()  # a scan that fails must not clear an earlier finding
        yield find_unlisted_disks(config, Inventory(mounts, volumes))
        await asyncio.sleep(LVM_INTERVAL_S if uses_lvm or mounts else POLL_INTERVAL_S)


async def _read_physical_volumes() -> dict[str, list[str]]:
    try:
        result = await run_process(VGS_COMMAND.split(), None, env={"PATH": SEARCH_PATH}, max_stdout=MAX_OUTPUT_BYTES)
    except OSError:
        return {}
    volumes: dict[str, list[str]] = {}
    for line in result.stdout.decode("utf-8", "replace").splitlines():
        name, _, path = line.strip().partition(" ")
        if path.strip().startswith("/dev/"):  # a missing one is "[unknown]"
            volumes.setdefault(name, []).append(path.strip())
    return volumes
