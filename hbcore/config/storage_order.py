"""Check that storage starts before what uses it, and that no mount hides or unmounts another.

See docs/design/storage.md#order.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from pathlib import PurePosixPath

from hbcore.config.exclusivity import NO_SERVICE_AGENTS
from hbcore.config.mounts import (
    find_mount_point,
    get_pool,
    get_volume_group,
    iter_mounts,
    mounts_block_device,
    to_device_path,
)
from hbcore.config.parsers.constraints import list_primary_chain
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import GroupDef, Resource

# Agents and services that attach, unlock or reserve a disk, or block a port first, and so belong before storage.
_PREPARING_AGENTS = frozenset({"iscsi", "open-iscsi", "rbd", "crypt", "sfex", "gcp-pd-move", "portblock"})
_ISCSI_AGENTS = ("iscsi", "open-iscsi")


def find_storage_position(resources: Sequence[Resource | None]) -> int:
    """Return the index at which new storage precedes every service that may use it."""
    return next((index for index, resource in enumerate(resources) if may_use_storage(resource)), len(resources))


def find_waiting_storage(earlier: Sequence[Resource], provider: Resource, *, is_used: bool = False) -> Resource | None:
    """Return the first of the `earlier` resources whose disk an iSCSI session or a volume group provides, or None.

    A name such as a UUID does not tell where its disk comes from. That disk counts only if nothing else explains the
    order: no provider of the same kind precedes it, and `provider` is not used by later storage (`is_used`).
    """
    volume_group = get_volume_group(provider)
    is_iscsi = provider.base_kind in _ISCSI_AGENTS
    if not (volume_group or is_iscsi):
        return None
    target = provider.parameters.get("target", "")
    prefixes = (f"/dev/{volume_group}/", f"/dev/mapper/{volume_group.replace('-', '--')}-")  # lvm(8), "Valid names"
    is_explained = is_used
    for resource in earlier:
        path = to_device_path(resource.filesystem[0]) if resource.filesystem and mounts_block_device(resource) else ""
        if is_iscsi:
            is_named = bool(target) and f"-iscsi-{target}-lun-" in path  # udev's link in /dev/disk/by-path
            is_possible = bool(get_volume_group(resource) or get_pool(resource)) or path.startswith("/dev/")
            is_possible &= not path.startswith("/dev/drbd")
            is_explained |= resource.base_kind in _ISCSI_AGENTS
        else:
            is_named = any(path.startswith(prefix) and not path.startswith(f"{prefix}-") for prefix in prefixes)
            is_possible = path.startswith("/dev/disk/")
            is_explained |= bool(get_volume_group(resource))
        if is_named or (is_possible and not is_explained):
            return resource
    return None


def check_mount_order(groups: Sequence[GroupDef], report: ProblemReport) -> None:
    """Reject mount points that conflict, and refuse a mount that may start too late."""
    check_mount_points(groups, {}, report)
    for group in groups:
        _check_relative_mount_points(group, report)
        _check_late_mounts(group, report)
        _check_late_providers(group, report)
        _check_stacked_disks(group, report)


def check_mount_points(groups: Sequence[GroupDef], targets: Mapping[str, Sequence[str]], report: ProblemReport) -> None:
    """Reject duplicate and wrongly nested mount points.

    `targets` has what only a host can know: the real path of a mount point, by its configured path, and the mount
    points of a ZFS pool, parents first, by its name.
    """
    by_name = {group.name: group for group in groups}
    owners: dict[PurePosixPath, GroupDef] = {}
    for group in groups:
        for directory in _list_mount_points(group, targets):
            owners.setdefault(directory, group)
    for group in groups:
        _, *primaries = list_primary_chain(by_name, group.name)
        earlier = {directory for primary in primaries for directory in _list_mount_points(primary, targets)}
        line = group.location.line
        name = group.display_name
        sources = {PurePosixPath(mount.directory): PurePosixPath(mount.path) for mount in iter_mounts([group])}
        for directory in _list_mount_points(group, targets):
            if owners[directory] is not group:
                other = owners[directory].display_name
                report.error(line, "mount-point-duplicate", directory=directory, group=name, other=other)
            earlier.add(directory)
            source = sources.get(directory, directory)  # a bind mount or an image needs the disk that contains it
            parents = dict.fromkeys((source, *source.parents), source) | dict.fromkeys(directory.parents, directory)
            for parent, path in parents.items():
                if parent in owners and parent not in earlier:
                    other = owners[parent].display_name
                    report.error(line, "mount-point-nested", directory=path, group=name, parent=parent, other=other)
        _check_recursive_binds(group, owners, report)


def _check_recursive_binds(group: GroupDef, mount_points: Collection[PurePosixPath], report: ProblemReport) -> None:
    """Refuse `rbind` for a group's disk. Its copy in a user namespace would outlast the stop, which then fails."""
    for resource in group.resources:
        if resource.filesystem is None or "rbind" not in resource.mount_options:
            continue
        source = PurePosixPath(resource.filesystem[0])
        if any(source.is_relative_to(other) or other.is_relative_to(source) for other in mount_points):
            report.refuse(group.location.line, "mount-recursive-bind", source=source)


def _check_relative_mount_points(group: GroupDef, report: ProblemReport) -> None:
    """Refuse a relative mount point. It can be mounted, but the other storage checks ignore it."""
    for resource in (*group.resources, *group.disabled):
        _, directory, _ = resource.filesystem or ("", "", "")
        if directory and not directory.startswith("/"):
            report.refuse(group.location.line, "mount-point-relative", directory=directory)


def _check_late_mounts(group: GroupDef, report: ProblemReport) -> None:
    """Refuse each mount that follows a service. Only the user knows whether that service writes to the directory."""
    service = ""
    for resource in () if group.accepts_late_mount else (*group.resources, *group.disabled):
        if may_use_storage(resource) and not resource.policy.per_node:
            service = resource.name
        elif service and (find_mount_point(resource) or mounts_block_device(resource)):  # the latter for ZFS
            directory = find_mount_point(resource) or resource.name
            report.refuse(group.location.line, "mount-after-service", directory=directory, resource=service)


def _check_late_providers(group: GroupDef, report: ProblemReport) -> None:
    """Refuse an iSCSI session or a volume group that follows the storage on it, whose start would fail."""
    resources = () if group.accepts_late_mount else group.resources
    last_storage = max((index for index, resource in enumerate(resources) if resource.is_storage), default=-1)
    for index, provider in enumerate(resources):
        if waiting := find_waiting_storage(resources[:index], provider, is_used=index < last_storage):
            report.refuse(group.location.line, "disk-provider-late", storage=waiting.name, resource=provider.name)


def _check_stacked_disks(group: GroupDef, report: ProblemReport) -> None:
    """Refuse a disk on a directory that the group has mounted already. Its start would find the other mount there."""
    directories = set()
    for resource in group.resources:
        directory = find_mount_point(resource)
        if directory and directory in directories and (resource.filesystem is None or mounts_block_device(resource)):
            report.refuse(group.location.line, "mount-point-stacked", directory=directory, group=group.display_name)
        directories.add(directory)


def _list_mount_points(group: GroupDef, targets: Mapping[str, Sequence[str]]) -> list[PurePosixPath]:
    names = (find_mount_point(item) or get_pool(item) for item in (*group.resources, *group.disabled))
    return [PurePosixPath(path) for name in names for path in targets.get(name, [name]) if path.startswith("/")]


def may_use_storage(resource: Resource | None) -> bool:
    """True for a service that is not known to provide storage. None stands for a resource that cannot be parsed."""
    if resource is None:
        return True
    if not resource.is_service or resource.is_storage or resource.is_route:
        return False
    return resource.base_kind not in NO_SERVICE_AGENTS | _PREPARING_AGENTS
