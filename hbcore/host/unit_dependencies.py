"""Find the dependencies through which systemd would start the unit of an exclusive group on the wrong node."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec import Struct

from hbcore.host.services import SystemdUnit, query_dependencies
from hbcore.model.config import GroupDef, Resource


class ForeignDependency(Struct, frozen=True):
    """The unit `starter` of `group` pulls in `unit`, which belongs to the exclusive group `owner`."""

    group: GroupDef
    starter: str
    owner: GroupDef
    unit: str

    @property
    def message_args(self) -> dict[str, str]:
        return {
            "group": self.group.display_name,
            "starter": self.starter,
            "other": self.owner.display_name,
            "unit": self.unit,
        }


def query_foreign_dependencies(groups: Sequence[GroupDef], names: Mapping[Resource, str]) -> list[ForeignDependency]:
    """Ask systemd about the units in `names`, a result of `map_units`. Raise OSError if it does not answer."""
    with_units = [group for group in groups if not names.keys().isdisjoint(group.resources)]
    if len(with_units) < 2 or not any(group.exclusive for group in with_units):
        return []
    return list(find_foreign_dependencies(groups, names, query_dependencies(names.values())))


def find_foreign_dependencies(
    groups: Sequence[GroupDef], names: Mapping[Resource, str], units: Mapping[str, SystemdUnit]
) -> Iterator[ForeignDependency]:
    """Yield the dependencies on another exclusive group, except on one that `runs_with` guarantees to run here."""
    primary_names = {resource: units[name].name for resource, name in names.items() if name in units}
    members = [(group, item) for group in groups for item in group.resources if item in primary_names]
    owners = {primary_names[item]: group for group, item in members if group.exclusive and not item.policy.per_node}
    dependencies = {unit.name: unit.dependencies for unit in units.values()}
    colocations = {group.name: group.runs_with for group in groups}
    for group, resource in members:
        starter = primary_names[resource]
        local_groups = _find_reachable(group.name, colocations)
        for unit in sorted(_find_reachable(starter, dependencies) & owners.keys()):
            if unit != starter and owners[unit].name not in local_groups:
                yield ForeignDependency(group, starter, owners[unit], unit)


def _find_reachable(start: str, edges: Mapping[str, Iterable[str]]) -> set[str]:
    """Return `start` and all names that can be reached from it."""
    reached = {start}
    pending = [start]
    while pending:
        new = set(edges.get(pending.pop(), ())) - reached
        reached |= new
        pending += new
    return reached
