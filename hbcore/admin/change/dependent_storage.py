"""Refuse a change after which a service would start again without its storage (docs/design/storage.md#order)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec import Struct

from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.config.mounts import find_mount_point
from hbcore.config.parsers.constraints import list_primary_chain
from hbcore.config.storage_order import may_use_storage
from hbcore.model.config import ClusterConfig, GroupDef, Resource


class _Service(Struct, frozen=True):
    """A service, with the names of the storage that precedes it in its group and in that group's primaries."""

    group: GroupDef
    resource: Resource
    own_storage: set[str]
    inherited_storage: set[str]

    @property
    def key(self) -> tuple[str, ...]:
        return (self.group.name, *self.resource.service_id)


def find_error(old: ClusterConfig, new: ClusterConfig) -> Message | None:
    """Return the error if a service loses storage of its own group, or of a primary.

    Storage may get another device, or be disabled or moved within a chain. Removing only a constraint is allowed too.
    """
    before = {group.name: group for group in old.groups}
    after = {group.name: group for group in new.groups}
    return _check_dependents(before, after) or _check_services(before, after)


def _check_dependents(before: Mapping[str, GroupDef], after: Mapping[str, GroupDef]) -> Message | None:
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


def _check_services(before: Mapping[str, GroupDef], after: Mapping[str, GroupDef]) -> Message | None:
    old_services = {service.key: service for service in _iter_services(before)}
    new_services = {service.key: service for service in _iter_services(after)}
    added = [service for key, service in new_services.items() if key not in old_services]
    for key, old in old_services.items():
        new = new_services.get(key) or _find_successor(old, added, after.values())
        if new is None or new.resource in new.group.disabled or new.resource.policy.per_node:
            continue
        available = new.own_storage | new.inherited_storage
        # Dropping the constraint is how the user says that a dependent needs no storage of its primary.
        is_released = new.group.name == old.group.name and not new.group.ordered_primary
        lost = (old.own_storage if is_released else old.own_storage | old.inherited_storage) - available
        # A volume may give way to another. A mount point may not, because the service still writes to the old one.
        directories = {name for name in lost if name.startswith("/")}
        if directories or len(lost) > len(available - old.own_storage - old.inherited_storage):
            group = old.group.display_name
            lost = directories or lost
            return make_message("service-storage-needed", group=group, resource=old.resource.name, storage=min(lost))
    return None


def _find_successor(old: _Service, added: Sequence[_Service], groups: Iterable[GroupDef]) -> _Service | None:
    """Return the same service in another group, or else with other parameters."""
    moved = [service for service in added if service.resource.service_id == old.resource.service_id]
    edited = [service for service in added if service.resource.base_kind == old.resource.base_kind]
    if not any(_may_continue(old.group, group) for group in groups):
        edited = []  # the group is deleted together with its data, so another instance is unrelated
    in_place = [service for service in edited if service.group.name == old.group.name]
    # Of several instances, take the one that keeps most storage, so that editing them together is not refused.
    return max(moved or in_place or edited, key=lambda service: len(service.own_storage), default=None)


def _may_continue(old: GroupDef, new: GroupDef) -> bool:
    """True if `new` has the ID or the name of `old`, or any of its addresses or storage."""

    def list_marks(group: GroupDef) -> set[str]:
        names = {group.name, group.id or group.name, group.display_name}
        return names | {address.ip for address in group.addresses} | _name_storage((*group.resources, *group.disabled))

    return not list_marks(old).isdisjoint(list_marks(new))


def _iter_services(groups: Mapping[str, GroupDef]) -> Iterator[_Service]:
    for group in groups.values():
        _, *primaries = list_primary_chain(groups, group.name)
        inherited = _name_storage([item for primary in primaries for item in (*primary.resources, *primary.disabled)])
        resources = (*group.resources, *group.disabled)
        for index, resource in enumerate(resources):
            if may_use_storage(resource):
                yield _Service(group, resource, _name_storage(resources[:index]), inherited)


def _name_storage(resources: Sequence[Resource]) -> set[str]:
    return {find_mount_point(resource) or resource.name for resource in resources if resource.is_storage}


def _count_storage(*groups: GroupDef) -> int:
    return sum(resource.is_storage for group in groups for resource in (*group.resources, *group.disabled))
