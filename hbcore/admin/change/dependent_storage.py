"""Refuse a change after which an ordered dependent would start again without its storage (docs/decisions/0057)."""

from __future__ import annotations

from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.config.parsers.constraints import list_primary_chain
from hbcore.model.config import ClusterConfig, GroupDef


def find_error(old: ClusterConfig, new: ClusterConfig) -> Message | None:
    """Return the error if a group loses storage because a primary, or one of its resources, is deleted.

    Storage may be edited, disabled or moved within a chain. Removing only a constraint is allowed too.
    """
    before = {group.name: group for group in old.groups}
    after = {group.name: group for group in new.groups}
    for name in filter(after.__contains__, before):
        dependent, *primaries = list_primary_chain(before, name)
        if not _count_storage(*primaries):
            continue
        if _count_storage(*list_primary_chain(after, name)) >= _count_storage(dependent, *primaries):
            continue
        for primary in primaries:
            if primary.name not in after or _count_storage(after[primary.name]) < _count_storage(primary):
                return make_message(
                    "group-storage-needed", group=primary.display_name, dependent=dependent.display_name
                )
    return None


def _count_storage(*groups: GroupDef) -> int:
    return sum(resource.is_storage for group in groups for resource in (*group.resources, *group.disabled))
