"""Check the layers below the disks of the groups.

A logical volume that no resource activates would keep its mapping on a standby through `pvmove`. Two devices that share
data would be mounted by two nodes as soon as their groups part.
"""

from __future__ import annotations

import itertools
import os
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from hbcore.config.data_location import list_resources_with_primaries
from hbcore.config.mounts import (
    DEVICE_DIRS,
    convert_mount_unit,
    find_mount_point,
    get_volume_group,
    is_writable_local_mount,
    to_device_path,
)
from hbcore.config.syntax.lines import ProblemReport
from hbcore.host.procfs import ROOT, read_text
from hbcore.host.storage.disk_identity import read_stack
from hbcore.model.config import ClusterConfig, Problem, Resource

# lvm(8), "Valid names". The other directories belong to drivers and to udev.
_VOLUME_PATH = re.compile(r"/dev/(?!(?:block|cciss|drbd|etherd|evms|loop|mapper|md|mpath|shm)/)([^/]+)/[^/]+")
_MAPPED_GROUP = re.compile(r"(?:[^-]|--)*")  # device-mapper's name is GROUP-VOLUME, with their hyphens doubled


def find_unmanaged_volumes(config: ClusterConfig, node: str, root: Path = ROOT) -> tuple[Problem, ...]:
    """Return an error for each device on a volume group that no earlier resource activates."""
    findings = ProblemReport("haresources")
    for group in config.groups:
        if node not in group.prefer or len(group.prefer) < 2 or not group.claims_disks:
            continue
        resources = list_resources_with_primaries(config.groups, group)
        for resource in group.resources:
            earlier = resources[: resources.index(resource)]
            device = "" if resource.policy.per_node else _find_written_device(resource)
            if device and not set(_list_volume_groups(device, earlier, root)) <= set(map(get_volume_group, earlier)):
                findings.error(group.location.line, "disk-volume-unmanaged", device=device)
    return findings.finish()


def find_overlapping_disks(config: ClusterConfig, root: Path = ROOT) -> tuple[Problem, ...]:
    """Refuse two groups that mount the same data through different devices, or through a mount unit."""
    findings = ProblemReport("haresources")
    mounts = [
        (group, resource, to_device_path(_find_written_device(resource)))
        for group in config.groups
        for resource in group.resources
        if group.claims_disks and find_mount_point(resource) and not resource.policy.per_node
    ]
    disks = [mount for mount in mounts if mount[2].startswith(DEVICE_DIRS)]
    stacks = {path: read_stack(path, root) for _, _, path in disks}
    for (owner, first, other), (group, second, path) in itertools.combinations(disks, 2):
        if group is owner or not stacks[other].overlaps(stacks[path]):
            continue
        # `mounts.find_problems` rejects two names of one device node.
        is_rejected = first.filesystem and second.filesystem and os.path.realpath(other) == os.path.realpath(path)
        if not is_rejected:
            findings.refuse(group.location.line, "disk-overlap", device=path, other=other)
    return findings.finish()


def _find_written_device(resource: Resource) -> str:
    """Return the device that a resource mounts for writing or unlocks, or ""."""
    if resource.base_kind == "crypt":
        return resource.parameters.get("encrypted_dev", "")
    mount = _resolve_mount_unit(resource)
    return mount.filesystem[0] if mount.filesystem and is_writable_local_mount(mount) else ""


def _resolve_mount_unit(resource: Resource) -> Resource:
    if resource.filesystem is not None or not find_mount_point(resource):
        return resource
    from hbcore.host.services import read_unit_files  # pulse keeps whatever is imported here

    return convert_mount_unit(resource, read_unit_files(resource.kind))


def _list_volume_groups(device: str, earlier: Sequence[Resource], root: Path) -> list[str]:
    """Return the volume groups below a device. Only the name is known of one that an `earlier` service attaches."""
    path = to_device_path(device)
    block = root / "sys/class/block" / os.path.basename(os.path.realpath(path))
    if (match := _VOLUME_PATH.fullmatch(path)) and not os.path.exists(path):
        return [match[1]] if any(item.is_service and item.filesystem is None for item in earlier) else []
    return list(_iter_mapped_groups(block))


def _iter_mapped_groups(block: Path) -> Iterator[str]:
    """Descend through device-mapper only, because the volume below a DRBD replica belongs to one node."""
    uuid = read_text(block / "dm/uuid")
    if uuid.startswith("LVM-") and (match := _MAPPED_GROUP.match(read_text(block / "dm/name"))):
        yield match[0].replace("--", "-")
    elif uuid:
        for member in block.glob("slaves/*"):
            yield from _iter_mapped_groups(member)
