"""Write what the profiles of new units say to hbcore.yaml, where the user can see and change it."""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.config.edit import group_edit, yaml_edit
from hbcore.config.edit.group_edit import GroupEdit, GroupFiles
from hbcore.config.exclusivity import is_known_non_exclusive
from hbcore.model.config import Resource


def are_declared_non_exclusive(resources: Sequence[Resource], added: Sequence[Resource]) -> bool:
    """True if a group needs `exclusive: false` for the profiles of its `added` resources, and nothing forbids that."""
    unlisted = [resource for resource in resources if not is_known_non_exclusive(resource)]
    return bool(unlisted) and all(item in added and item.profile and not item.profile.is_exclusive for item in unlisted)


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
