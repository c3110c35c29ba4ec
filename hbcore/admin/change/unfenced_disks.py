"""Detect a change that lets a pair take over a shared disk without fencing.

Such a pair only presumes that a silent owner has stopped, so commands require an explicit choice. Files that are
written by hand keep the meaning that they have for heartbeat (docs/decisions/0023-fencing.md).
"""

from __future__ import annotations

from collections.abc import Iterator

from hbcore.api.schema.replication import ConfigFinding
from hbcore.config.mounts import is_opaque_storage, is_writable_local_mount
from hbcore.messages.coded_text import coded
from hbcore.model.config import ClusterConfig, GroupDef


def find_errors(old: ClusterConfig, new: ClusterConfig) -> Iterator[ConfigFinding]:
    """Yield an error for each unprotected disk that is new, or was better protected before the change."""
    known = {disk for group in old.groups if old.presumes_stop(group) for disk in _iter_shared_disks(group)}
    loses_fencing = any(node in old.fenceable_nodes for node in new.nodes_without_fencing)
    for group in new.groups:
        for disk in list_unprotected(new, group):
            if loses_fencing or disk not in known:
                nodes = ", ".join(new.nodes_without_fencing)
                text = coded("disk-unfenced", disk=disk, group=group.display_name, nodes=nodes)
                yield ConfigFinding(severity="error", code="disk-unfenced", text=text, location="haresources")


def list_unprotected(config: ClusterConfig, group: GroupDef) -> list[str]:
    """Return the group's devices and volumes that would be taken over without fencing, unless that is accepted."""
    if group.accepts_unfenced_disk or not config.presumes_stop(group):
        return []
    return list(_iter_shared_disks(group))


def _iter_shared_disks(group: GroupDef) -> Iterator[str]:
    """Yield the device of each local file system, and the agent and arguments of other storage.

    A group with DRBD has none: without fencing, it fails over only after a confirmation or with `stale_data: allow`.
    """
    resources = (*group.resources, *group.disabled)
    if any(resource.drbd_resource for resource in resources):
        return
    for resource in resources:
        if is_opaque_storage(resource):
            yield "::".join(resource.service_id)
        elif is_writable_local_mount(resource):
            yield resource.parameters.get("device", "")
