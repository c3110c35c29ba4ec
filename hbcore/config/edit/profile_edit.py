"""Write what the profiles of new units say to hbcore.yaml, where the user can see and change it."""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.config.edit import group_edit, yaml_edit
from hbcore.config.edit.group_edit import GroupEdit, GroupFiles
from hbcore.config.exclusivity import is_known_non_exclusive
from hbcore.config.mounts import is_writable_share
from hbcore.model.config import Resource


def choose_exclusivity(resources: Sequence[Resource], added: Sequence[Resource]) -> str:
    """Return the `exclusive` that a group needs for its `added` resources, or "" if its default is right.

    A node that has lost a share still caches writes, which can arrive after those of the next owner. Only fencing
    prevents that, so a writable share needs "true", and outweighs the profiles that allow two copies.
    """
    unlisted = [resource for resource in resources if not is_known_non_exclusive(resource)]
    if not unlisted:
        return "true" if any(map(is_writable_share, added)) else ""
    may_overlap = all(item in added and item.profile and not item.profile.is_exclusive for item in unlisted)
    return "false" if may_overlap and not any(map(is_writable_share, resources)) else ""


def write_settings(files: GroupFiles, group: int, index: int, resource: Resource, *, has_check: bool) -> GroupFiles:
    """Give the resource at `index` the `kill_after` of its profile and, unless it `has_check`, the health check."""
    profile = resource.profile
    if profile is None:
        return files
    if profile.kill_after_s:
        files = group_edit.edit(files, group, GroupEdit(policies={index: {"kill_after": str(profile.kill_after_s)}}))
    if profile.check and not has_check:
        path = (*group_edit.find_policy_path(files, group, index), "check")
        files = GroupFiles(files.haresources, yaml_edit.set_data(files.yaml, path, dict(profile.check)))
    return files
