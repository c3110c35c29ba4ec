"""Work out what a change of a group's definition stops and starts (docs/design/configuration.md#reconciling).

The engine acts on these results, and previews show them.
"""

from __future__ import annotations

import zlib
from collections.abc import Hashable, Iterable, Sequence
from itertools import product, takewhile

from hbcore.model.config import GroupDef, Resource


def subtract(resources: Sequence[Resource], others: Sequence[Resource]) -> list[Resource]:
    """Return the `resources` that are not among `others`, whatever their names and policies."""
    known = {resource.identity for resource in others}
    return [resource for resource in resources if resource.identity not in known]


def get_kind(resource: Resource) -> str:
    """Return what a resource has in common with its predecessor after a change of its parameters."""
    return resource.address.ip if resource.address else resource.base_kind


def list_dropped_nodes(old: GroupDef, new: GroupDef) -> list[str]:
    """Return the nodes that may run `old`, and that `new` excludes. Leaving the cluster does not count."""
    return [node for node in old.prefer if new.excludes(node)]


def list_abandoned_groups(node: str, running: Iterable[GroupDef], new: Iterable[GroupDef]) -> list[str]:
    """Return the groups `running` on `node` that have a resource of a `new` group which excludes that node.

    Resources are compared because the change may also replace the first one, and so rename the group.
    """
    barred = list_resource_keys(resource for group in new if group.excludes(node) for resource in group.resources)
    return [group.name for group in running if barred & list_resource_keys(group.resources)]


def list_concerned_groups(old: Sequence[GroupDef], new: Sequence[GroupDef]) -> list[str]:
    """Return the groups that must run nowhere when the definitions change (docs/design/configuration.md#two-versions).

    Votes and leases protect a group under one first resource and one value of `exclusive`. They do not protect a
    resource that moves to another group. A node that is dropped from a group never probes it again, so it must not be
    able to start it until then. The result has the sorted `GroupDef.name` of both old and new groups.
    """
    before = {group.name: group for group in old}
    kept = ((before[group.name], group) for group in new if group.name in before)
    names = {now.name for was, now in kept if was.exclusive != now.exclusive or list_dropped_nodes(was, now)}
    for (source, removed), (target, added) in product(_list_missing(old, new), _list_missing(new, old)):
        if source.name != target.name and _may_be_move(source, removed, target, added):
            names |= {source.name, target.name}
    return sorted(names)


def _list_missing(groups: Sequence[GroupDef], others: Sequence[GroupDef]) -> list[tuple[GroupDef, list[Resource]]]:
    """Return each group that has addresses or services which it lacks among `others`, together with those."""
    kept = {group.name: group.resources for group in others}
    result = []
    for group in groups:
        if missing := [item for item in subtract(group.resources, kept.get(group.name, ())) if not item.is_notifier]:
            result.append((group, missing))
    return result


def _may_be_move(source: GroupDef, removed: Sequence[Resource], target: GroupDef, added: Sequence[Resource]) -> bool:
    """True if something that `source` loses may be what `target` gains."""
    if source.exclusive:  # another agent or parameter hides that two resources are the same
        return True
    if target.exclusive and not set(map(get_kind, removed)).isdisjoint(map(get_kind, added)):
        return True
    may_be_readdressed = source.resources[0] in removed and target.resources[0] in added
    if may_be_readdressed and source.has_manual_failover:  # its owner has to keep it
        return True
    return not list_resource_keys(removed).isdisjoint(list_resource_keys(added))


def _list_obsolete(running: Sequence[Resource], wanted: Sequence[Resource]) -> list[Resource]:
    """Return the `running` resources that must stop before the group can consist of `wanted`, in start order.

    These were removed, changed or reordered, or follow such a resource or an inserted service. An unchanged address
    stays up, and nothing depends on a notifier or on an added address.
    """
    removed = subtract(running, wanted)
    added = subtract(wanted, running)
    old_chain = [resource for resource in running if not resource.is_notifier]
    new_chain = [resource for resource in wanted if resource.is_service or (resource.address and resource not in added)]
    pairs = zip(old_chain, new_chain, strict=False)
    kept_count = len(list(takewhile(lambda pair: pair[0].identity == pair[1].identity, pairs)))
    old_tail = _list_from(running, old_chain[kept_count:])
    new_tail = {resource.identity for resource in _list_from(wanted, new_chain[kept_count:])}

    def is_obsolete(resource: Resource) -> bool:
        if resource in removed:
            return True
        if resource.address is not None:
            return False
        return resource in old_tail or (resource.is_notifier and resource.identity in new_tail)

    return list(filter(is_obsolete, running))


def _list_from(resources: Sequence[Resource], tail: Sequence[Resource]) -> Sequence[Resource]:
    """Return `resources` from the first element of `tail` on."""
    return resources[resources.index(tail[0]) :] if tail else ()


def must_replace_addresses(old: GroupDef, new: GroupDef) -> bool:
    """True if the group's addresses need another gate, which they can get only when they are added."""
    return not new.exclusive and (old.guard, old.is_director) != (new.guard, new.is_director)


def list_stops(old: GroupDef, new: GroupDef | None, running: Sequence[Resource] | None = None) -> list[Resource]:
    """Return the resources that stop if a group's definition changes, in start order.

    Args:
        old: The definition with which the group was started.
        new: The new definition, or None if the group is removed.
        running: The resources of `old` that may be running; by default, all.
    """
    running = old.resources if running is None else running
    if new is None or new.exclusive != old.exclusive:
        return list(running)
    obsolete = _list_obsolete(running, new.resources)
    replaces_addresses = must_replace_addresses(old, new)
    return [resource for resource in running if resource in obsolete or (replaces_addresses and resource.address)]


def causes_restart(old: GroupDef, new: GroupDef) -> bool:
    """True if the change both stops and starts resources other than notifiers."""
    stops = list_stops(old, new)
    starts = subtract(new.resources, subtract(old.resources, stops))
    return any(not item.is_notifier for item in stops) and any(not item.is_notifier for item in starts)


def is_structural(old: Iterable[GroupDef], new: Iterable[GroupDef]) -> bool:
    """True if a version adds or removes a group, or changes one in a way that `has_same_resources` excludes."""
    before = {group.name: group for group in old}
    after = {group.name: group for group in new}
    return before.keys() != after.keys() or not all(has_same_resources(before[name], after[name]) for name in after)


def has_same_resources(old: GroupDef, new: GroupDef) -> bool:
    """True if the change stops and starts nothing, and leaves `exclusive` and the excluded nodes as they are."""
    if list_dropped_nodes(old, new) or list_dropped_nodes(new, old):
        return False
    identities = [[resource.identity for resource in definition.resources] for definition in (old, new)]
    return identities[0] == identities[1] and old.exclusive == new.exclusive and not must_replace_addresses(old, new)


def hash_services(group: GroupDef) -> int:
    """Return a number that changes with the group's services, their parameters, `exclusive` and `excluded`."""
    services = [resource.identity for resource in group.resources if resource.is_service]
    return zlib.crc32(ascii((services, group.exclusive, *(group.excluded or ()))).encode())


def list_resource_keys(resources: Iterable[Resource]) -> set[Hashable]:
    """Return the IP addresses and the `service_id`s of the resources, to compare them across groups."""
    keys: set[Hashable] = set()
    for resource in resources:
        if resource.address is not None:
            keys.add(resource.address.ip)
        elif resource.is_service:
            keys.add(resource.service_id)
    return keys
