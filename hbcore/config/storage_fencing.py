"""Decide for which groups storage fencing is a proof, and derive its default disks (docs/design/fencing.md#lockout).

A lockout leaves the node running. It shows that a group can do no more harm there only if the disks reject everything
that the group writes. Whether a list that was written by hand names those disks is for each host to tell, because a
disk has many names (`hbcore.host.storage.disk_identity`).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from hbcore.config.exclusivity import NON_EXCLUSIVE_SCRIPTS
from hbcore.config.mounts import (
    MEMORY_FILE_SYSTEMS,
    is_bind_mount,
    is_opaque_storage,
    is_read_only_mount,
    is_writable_local_mount,
    to_device_path,
)
from hbcore.config.parsers.constraints import list_primary_chain
from hbcore.model.config import FenceDevice, GroupDef, Resource

# The mount options that name further disks of a file system: xfs(5), ext4(5), btrfs(5).
_DISK_OPTIONS = ("logdev", "rtdev", "journal_path", "device")


def complete_devices(devices: Sequence[FenceDevice], groups: Sequence[GroupDef]) -> tuple[FenceDevice, ...]:
    """Return the devices, with the default `devices` and the `covered_groups` of those that lock a node out."""
    if not any(device.is_storage_fence for device in devices):
        return tuple(devices)
    disks = ",".join(dict.fromkeys(disk for group in groups for disk in list_default_disks(group, groups)))
    completed = []
    for device in devices:
        if device.follows_groups:
            device = replace(device, options=(("devices", disks), *device.options))
        names = tuple(group.name for group in groups if device.is_storage_fence and _is_covered(device, group, groups))
        completed.append(replace(device, covered_groups=names))
    return tuple(completed)


def _is_covered(device: FenceDevice, group: GroupDef, groups: Sequence[GroupDef]) -> bool:
    """True if the group has storage, and the device can lock a node out of all of it.

    A service without storage is exclusive because of something that the cluster cannot see, such as a database on
    another host or a share in /etc/fstab. No reservation protects that.
    """
    storage = [resource for resource in _iter_resources(group, groups) if holds_data(resource)]
    if not storage or not all(map(_may_be_on_disk, storage)):
        return False
    if not device.follows_groups:
        return True
    return all((disks := list_disks(item)) and set(disks) <= set(device.reserved_disks) for item in storage)


def list_default_disks(group: GroupDef, groups: Sequence[GroupDef]) -> list[str]:
    """Return the disks of the group that a device without `devices` reserves.

    A node registers its key before it starts the group, so a disk that an earlier resource may create is left out.
    """
    disks: list[str] = []
    for resource in _iter_resources(group, groups) if group.exclusive else ():
        if resource.is_service and resource.filesystem is None and resource.base_kind not in NON_EXCLUSIVE_SCRIPTS:
            break
        disks += list_disks(resource)
    return disks


def list_disks(resource: Resource) -> list[str]:
    """Return the paths of the shared block devices to which a Filesystem resource writes; [] for other resources."""
    if resource.filesystem is None or resource.policy.per_node or not is_writable_local_mount(resource):
        return []
    options = (option.partition("=") for option in resource.mount_options)
    paths = [to_device_path(resource.filesystem[0]), *(value for name, _, value in options if name in _DISK_OPTIONS)]
    return paths if all(path.startswith("/dev/") and "," not in path for path in paths) else []


def _iter_resources(group: GroupDef, groups: Sequence[GroupDef]) -> Iterator[Resource]:
    """Yield the resources in start order, beginning with those of the groups that this one runs with and after."""
    for member in reversed(list_primary_chain({other.name: other for other in groups}, group.name)):
        yield from member.resources


def holds_data(resource: Resource) -> bool:
    """True for storage that the node writes, and that the next owner of the group reads."""
    if resource.filesystem is None:
        return resource.is_storage
    is_private = resource.policy.per_node or resource.filesystem[2] in MEMORY_FILE_SYSTEMS
    return not (is_private or is_bind_mount(resource) or is_read_only_mount(resource))


def _may_be_on_disk(resource: Resource) -> bool:
    """False for a network share, an image file, a cluster file system and DRBD."""
    return bool(list_disks(resource)) or (is_opaque_storage(resource) and not resource.drbd_resource)
