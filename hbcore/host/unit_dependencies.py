"""Find the dependencies through which systemd would start a group's unit on the wrong node, or without its disk."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec import Struct

from hbcore.host.services import SystemdUnit, query_dependencies
from hbcore.model.config import GroupDef, Resource


class UnsafeDependency(Struct, frozen=True):
    """The unit `starter` of `group` pulls in `unit`, which belongs to the exclusive group `owner`.

    If both are the same group, `mount` names the file system between the two units, which is not mounted yet.
    """

    group: GroupDef
    starter: str
    owner: GroupDef
    unit: str
    mount: str = ""

    @property
    def message_args(self) -> dict[str, str]:
        args = {"group": self.group.display_name, "starter": self.starter, "unit": self.unit}
        if self.mount:
            return {**args, "resource": self.mount}
        return {**args, "other": self.owner.display_name}


def query_unsafe_dependencies(groups: Sequence[GroupDef], names: Mapping[Resource, str]) -> list[UnsafeDependency]:
    """Ask systemd about the units in `names`, a result of `map_units`. Raise OSError if it does not answer."""
    if len(names) < 2 or not any(item in names for group in groups if group.exclusive for item in group.resources):
        return []
    return list(find_unsafe_dependencies(groups, names, query_dependencies(names.values())))


def find_unsafe_dependencies(
    groups: Sequence[GroupDef], names: Mapping[Resource, str], units: Mapping[str, SystemdUnit]
) -> Iterator[UnsafeDependency]:
    """Yield the dependencies on another exclusive group, and those that skip a mount within one.

    `runs_with` is no exception, because a unit can be restarted while the other group is stopped or recovering.
    """
    primary_names = {resource: units[name].name for resource, name in names.items() if name in units}
    members = [(group, item) for group in groups for item in group.resources if item in primary_names]
    protected = [(group, item) for group, item in members if group.exclusive and not item.policy.per_node]
    dependencies = {unit.name: unit.dependencies for unit in units.values()}
    for group, resource in members:
        starter = primary_names[resource]
        pulled_in = _find_reachable(starter, dependencies) - {starter}
        for owner, target in protected:
            unit = primary_names[target]
            if unit not in pulled_in:
                continue
            if owner is not group:
                yield UnsafeDependency(group, starter, owner, unit)
                continue
            between = group.resources[group.resources.index(resource) + 1 : group.resources.index(target)]
            mounts = [item for item in between if _is_mount(item) and item.kind not in dependencies[unit]]
            if mounts:
                yield UnsafeDependency(group, starter, owner, unit, mounts[-1].name)


def _is_mount(resource: Resource) -> bool:
    return resource.filesystem is not None or resource.kind.endswith(".mount")


def _find_reachable(start: str, edges: Mapping[str, Iterable[str]]) -> set[str]:
    """Return `start` and all names that can be reached from it."""
    reached = {start}
    pending = [start]
    while pending:
        new = set(edges.get(pending.pop(), ())) - reached
        reached |= new
        pending += new
    return reached
