"""Check new files against the committed ones, for commands and manual edits alike.

`hbcore.engine.policy.admission` has the checks that depend on the state of the running cluster.
See docs/design/configuration.md#checks.
"""

from __future__ import annotations

from hbcore.admin.change import checked_addresses, dependent_storage, ha_cf_change
from hbcore.admin.change.staging import validate_files
from hbcore.admin.check import members
from hbcore.admin.check.preflight import select_duties
from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.api.schema.replication import NodeChange
from hbcore.config.load import parse_draft
from hbcore.config.mounts import find_mount_point, is_writable_local_mount, to_device_path
from hbcore.host.storage.block_devices import find_block_device, find_mount_directory
from hbcore.host.storage.config_versions import FileContents, VersionStore, select_shared
from hbcore.model.config import ClusterConfig, Problem
from hbcore.model.config_sync import is_compatible
from hbcore.model.group_change import list_concerned_groups, subtract
from hbcore.model.heartbeat import max_groups
from hbcore.model.timing import lengthens_leases
from hbcore.paths import get_local_node_name


def check_members(
    store: VersionStore, files: FileContents, change: NodeChange | None = None, *, forces_nodes: bool = False
) -> Problem | None:
    """Return an error if `files` change the members or their roles, other than by the `change` of a node command.

    `forces_nodes` accepts any node list, but no other role.
    """
    accepted = store.read_accepted_ha_cf()
    if accepted is None:
        return None
    if change is not None:
        return members.check_node_list(ha_cf_change.edit_nodes(accepted, change), files["ha.cf"])
    if forces_nodes:
        return members.check_roles(store, files)
    return members.check_files(store, files)


def check_groups(
    store: VersionStore,
    before: FileContents,
    after: FileContents,
    *,
    is_forced: bool = False,
) -> Message | None:
    """Return why the groups in `after` must not replace those in `before`, or None.

    Args:
        store: This node's version store.
        before: The committed files.
        after: The new files, which must be valid.
        is_forced: The change may take a virtual IP away from a health check.
    """
    if not is_forced and (error := checked_addresses.find_error(store, before, after)):
        return error
    old, new = parse_draft(before), parse_draft(after)
    return dependent_storage.find_error(old, new) or _check_room(old, new)


def _check_room(old: ClusterConfig, new: ClusterConfig) -> Message | None:
    """Return an error if heartbeats could not report a removed group, so that no later change would await its stop."""
    limit = max_groups(len(new.nodes))
    removed = old.display_names.keys() - new.display_names.keys()
    # The groups that an intermediate version omits have stopped before they are removed.
    stopping = removed.difference(list_concerned_groups(old.groups, new.groups))
    if stopping and len(new.groups) + len(removed) > limit:
        return make_message("change-no-room", group=old.display_names[min(stopping)], limit=limit)
    return None


def check_manual_edit(store: VersionStore, committed: FileContents, files: FileContents) -> Message | None:
    """Return the first error with which a command would refuse the `files` in the configuration directory."""
    if problem := check_members(store, files):
        return make_message(problem.code, **dict(problem.args))
    for finding in validate_files(store.config_dir, files).findings:
        if finding.severity == "error":
            return make_message("problem-at", location=finding.location, text=finding.coded)
    before = {**files, **select_shared(committed)}
    old, new = parse_draft(before), parse_draft(files)
    # A node that loses its peer may be unable to load the timing, and could then take nothing over.
    if lengthens_leases(old.timing, new.timing) and not is_compatible(old, new):
        return make_message("change-timing-with-resources")
    return check_groups(store, before, files) or _check_added_disks(old, new)


def _check_added_disks(old: ClusterConfig, new: ClusterConfig) -> Message | None:
    """Return an error if this server has mounted an added disk on a directory that no resource would unmount.

    The cluster would mount it a second time, perhaps on another node. Edited files commit only if every node accepts
    them, so each needs to check only its own mounts. A command finds them while it adopts the services.
    """
    node = get_local_node_name()
    if node not in new.resource_nodes:
        return None
    old, new = select_duties(old, node), select_duties(new, node)
    known = [resource for group in old.groups for resource in group.resources]
    managed = {find_mount_point(resource) for group in (*old.groups, *new.groups) for resource in group.resources}
    for resource in subtract([item for group in new.groups if group.claims_disks for item in group.resources], known):
        if resource.filesystem is None or resource.policy.per_node or not is_writable_local_mount(resource):
            continue
        device, _, _ = resource.filesystem
        disk = find_block_device(to_device_path(device))
        if disk and (directory := find_mount_directory(disk, "self")) and directory not in managed:
            return make_message("adopt-other-directory", device=device, other=directory)
    return None
