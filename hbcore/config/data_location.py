"""Refuse a group whose data would not move with it, or could be stale after a move.

See docs/design/resources.md#profiles.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from os.path import normpath
from pathlib import PurePosixPath

from hbcore.config.mounts import (
    MEMORY_FILE_SYSTEMS,
    ZFS_AGENT,
    find_mount_point,
    is_bind_mount,
    is_writable_share,
    to_device_path,
)
from hbcore.config.parsers.constraints import list_primary_chain
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import GroupDef, Resource, StaleData
from hbcore.service_profiles import has_role, is_database_agent

NO_STORAGE_CODE = "database-without-storage"


def check_data_locations(groups: Sequence[GroupDef], report: ProblemReport) -> None:
    """Refuse a database without storage, and a DRBD device that hbcored does not promote. Warn about late writes."""
    for group in groups:
        line = group.location.line
        resources = list_resources_with_primaries(groups, group)
        if not list_data_mounts(resources) and not any(item.base_kind == ZFS_AGENT for item in resources):
            for database in iter_moving_databases(group):
                if database.may_be_script:  # it may mount a disk itself; commands make this an error
                    report.warning(line, "database-without-storage", resource=database.name)
                else:
                    report.refuse(line, "database-without-storage", resource=database.name)
        if not group.exclusive and group.exclusive_reason != "weight-tagged":  # commands write `exclusive: true`
            for share in filter(is_writable_share, group.resources):
                report.warning(line, "share-not-exclusive", group=group.display_name, resource=share.name)
        if group.stale_data is StaleData.ALLOW:
            continue
        for resource in filter(mounts_drbd_device, group.resources):
            if not any(item.drbd_resource for item in resources[: resources.index(resource)]):
                report.refuse(line, "drbd-not-promoted", device=resource.parameters["device"])


def list_resources_with_primaries(groups: Sequence[GroupDef], group: GroupDef) -> list[Resource]:
    """Return the resources of the groups that start before `group` on the same node, and then its own."""
    _, *primaries = list_primary_chain({other.name: other for other in groups}, group.name)
    return [item for member in (*reversed(primaries), group) for item in (*member.resources, *member.disabled)]


def list_data_mounts(resources: Sequence[Resource]) -> list[str]:
    """Return the mount points whose files move with the group, unlike memory or a bind mount of a local directory."""
    mounts: list[str] = []
    for resource in filter(find_mount_point, resources):
        source, _, fstype = resource.filesystem or ("", "", "")
        is_local = is_bind_mount(resource) and not any(map(PurePosixPath(normpath(source)).is_relative_to, mounts))
        if not is_local and fstype not in MEMORY_FILE_SYSTEMS:
            mounts.append(find_mount_point(resource))
    return mounts


def iter_moving_databases(group: GroupDef) -> Iterator[Resource]:
    """Yield the known databases of a group, unless the user has said that each node has its own data."""
    for resource in () if group.accepts_local_data else (*group.resources, *group.disabled):
        if _is_database(resource) and not resource.policy.per_node:
            yield resource


def _is_database(resource: Resource) -> bool:
    return is_database_agent(resource.base_kind) if resource.agent == "ocf" else has_role(resource.kind, "database")


def mounts_drbd_device(resource: Resource) -> bool:
    return resource.filesystem is not None and to_device_path(resource.filesystem[0]).startswith("/dev/drbd")
