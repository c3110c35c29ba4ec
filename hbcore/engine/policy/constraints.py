"""Colocation, ordering and anti-colocation constraints between groups (docs/design/placement.md#targets).

    runs_with:     The group runs on the same node as the other group, and waits until that group runs.
    starts_after:  The group starts once the other group runs on any node. It keeps running if that group stops later.
    prefers_apart: The group avoids the other group's node as long as another node can run it.

A group that is colocated with another is its "dependent". It counts as a part of its "primary", the group at the end
of that chain, and so do its anti-colocations. Of two primaries that must stay apart, the one listed later in
haresources gives way. Only `runs_with` and `starts_after` together stop a running group (see `dependents`).

All functions are pure: the caller supplies the locations, and the nodes that can run each group.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence

from msgspec import Struct, field

from hbcore.engine.groups.blockers import Blocker
from hbcore.model.config import GroupDef

# Keeping groups apart is graph coloring, so the search for each wish is bounded. This suffices for six mutual rivals.
MAX_SEARCH_STEPS = 400


class NodeOptions(Struct, frozen=True):
    """Where one group could run if it had no constraints.

    Attributes:
        location: The live node on which it is active; "" if there is none. It stays there if it can go nowhere else.
        candidates: The nodes that may be chosen, best first. They omit `location` if the group must leave it.
        wanted: The candidates for which it would leave a node that works, best first.
    """

    location: str = ""
    candidates: tuple[str, ...] = ()
    wanted: tuple[str, ...] = ()

    @property
    def can_run(self) -> bool:
        return bool(self.location or self.candidates)


class PlacementCache(Struct):
    """The options from which groups were last placed, and the resulting targets. Both are by group name."""

    options: dict[str, NodeOptions] = field(default_factory=dict)
    targets: dict[str, str] = field(default_factory=dict)


class ConstraintIndex(Struct, frozen=True):
    """Lookup tables derived from the constraints of all groups.

    Attributes:
        referenced: Names of the groups whose location affects another group.
        gives_way_to: For each primary that is subject to an anti-colocation, the groups that take precedence over it,
            as (itself or one of its dependents, the other group).
        influences: For each group with constraints, the groups on which its placement depends directly.
        dependents: For each group, those that name it in `runs_with`.
    """

    referenced: tuple[str, ...]
    gives_way_to: dict[str, tuple[tuple[str, str], ...]] = {}
    influences: dict[str, tuple[str, ...]] = {}
    dependents: dict[str, tuple[str, ...]] = {}

    @classmethod
    def from_groups(cls, groups: Sequence[GroupDef]) -> ConstraintIndex:
        apart = symmetric_apart(groups)
        primaries = _find_primaries(groups)
        position = {group.name: number for number, group in enumerate(groups)}
        gives_way_to: dict[str, tuple[tuple[str, str], ...]] = {}
        influences = {group.name: [*group.runs_with, *group.starts_after, *apart[group.name]] for group in groups}
        referenced = dict.fromkeys(name for names in influences.values() for name in names)
        for group in groups:
            if not apart[group.name]:
                continue
            primary = primaries[group.name]
            earlier = (other for other in apart[group.name] if position[primaries[other]] < position[primary])
            gives_way_to[primary] = (*gives_way_to.get(primary, ()), *((group.name, other) for other in earlier))
            influences[primary].append(group.name)
        dependents: dict[str, tuple[str, ...]] = {}
        for group in groups:
            for other in group.runs_with:
                dependents[other] = (*dependents.get(other, ()), group.name)
        constrained = {name: tuple(names) for name, names in influences.items() if names}
        return cls(tuple(referenced), gives_way_to, constrained, dependents)

    def has_rivals(self, name: str) -> bool:
        """True if the group is a primary, and it or one of its dependents has an anti-colocation."""
        return name in self.gives_way_to

    def find_scope(self, name: str) -> set[str]:
        """Return the group's name and those of all groups on which its placement depends, directly or not."""
        scope: set[str] = set()
        pending = [name]
        while pending:
            current = pending.pop()
            if current not in scope:
                scope.add(current)
                pending += self.influences.get(current, ())
        return scope


def symmetric_apart(groups: Sequence[GroupDef]) -> dict[str, tuple[str, ...]]:
    """Map each group name to the groups that it must stay apart from, whichever side declares the constraint."""
    apart = {group.name: group.prefers_apart for group in groups}
    for group in groups:
        for other in group.prefers_apart:
            apart[other] = (*apart[other], group.name)
    return apart


def find_blockers(group: GroupDef, node: str, location_of: Callable[[str], str]) -> Iterator[Blocker]:
    """Yield the constraints that keep the group from starting on `node` now. An anti-colocation never does.

    `location_of` returns the node on which the named group runs, or "" if it is not running.
    """
    if any(not location_of(other) for other in group.starts_after):
        yield Blocker.AFTER
    if any(location_of(other) != node for other in group.runs_with):
        yield Blocker.TOGETHER


def assign_nodes(groups: Sequence[GroupDef], options: Mapping[str, NodeOptions]) -> dict[str, str]:
    """Return the node on which each group belongs, by name; "" if it will not run.

    `groups` are in the order of haresources, and include every group that their constraints name.
    """
    stranded: set[str] = set()  # the groups that cannot start anywhere, because of a colocation or an order
    incomplete = {group.name for group in groups if group.has_disabled_service}
    options = {**options, **{group.name: NodeOptions() for group in groups if group.ordered_primary in incomplete}}
    while True:
        targets = _assign_primaries(groups, options, stranded)
        for group in sort_primaries_first(groups):
            if group.runs_with and group.name not in stranded:
                node = targets[group.runs_with[0]]
                can_follow = node in options[group.name].candidates
                targets[group.name] = node if can_follow else options[group.name].location
        newly_stranded = {
            group.name
            for group in groups
            if group.name not in stranded and any(find_blockers(group, targets[group.name], targets.__getitem__))
        }
        stopped = {
            group.name: NodeOptions()
            for group in groups
            if group.ordered_primary and targets[group.name] not in ("", targets[group.ordered_primary])
        }
        if not newly_stranded and not stopped:
            return targets
        options = {**options, **stopped}
        stranded |= newly_stranded


def sort_primaries_first(groups: Sequence[GroupDef]) -> list[GroupDef]:
    """Return the groups so that each follows the one with which it is colocated."""
    by_name = {group.name: group for group in groups}
    ordered: dict[str, GroupDef] = {}
    for group in groups:
        chain = [group]
        # The length bounds a cycle, which a parsed configuration never has.
        while chain[-1].runs_with and chain[-1].runs_with[0] not in ordered and len(chain) < len(groups):
            chain.append(by_name[chain[-1].runs_with[0]])
        ordered |= {member.name: member for member in reversed(chain)}
    return list(ordered.values())


def _find_primaries(groups: Sequence[GroupDef], stranded: Container[str] = ()) -> dict[str, str]:
    """Map each group name to that of its primary. A stranded group is its own."""
    primaries: dict[str, str] = {}
    for group in sort_primaries_first(groups):
        follows = group.runs_with and group.name not in stranded
        primaries[group.name] = primaries.get(group.runs_with[0], group.name) if follows else group.name
    return primaries


def _assign_primaries(
    groups: Sequence[GroupDef], options: Mapping[str, NodeOptions], stranded: Container[str]
) -> dict[str, str]:
    """Return the targets of the primaries, by granting every wish that is compatible with those granted before.

    In order, each group wishes to avoid its earlier rivals, then to get a node that it wants, then to stay. Last, each
    wishes for its best candidate. A group that leaves for its target only withdraws a wish that was denied, and one
    that arrives only adds a wish that is met. So no target changes while the groups move, in whatever order.
    """
    primaries = _find_primaries(groups, stranded)
    position = {group.name: number for number, group in enumerate(groups)}
    configured_primaries = _find_primaries(groups)
    names = sorted(dict.fromkeys(primaries.values()), key=lambda name: position[configured_primaries[name]])
    rivals: dict[str, set[str]] = {name: set() for name in names}
    for name, others in symmetric_apart(groups).items():
        if options[name].can_run:
            rivals[primaries[name]].update(primaries[other] for other in others if options[other].can_run)
    assignment = _Assignment()
    for name in names:
        own = options[name]
        candidates = own.candidates if own.candidates and name not in stranded else (own.location,)
        assignment.add(name, candidates, rivals[name])
        assignment.prefer(name, (*own.wanted, own.location))
    for name in names:
        assignment.prefer(name, options[name].candidates)
    return assignment.nodes


class _Assignment:
    """A node for each group, which is revised whenever a further wish can be granted.

    Attributes:
        nodes: An assignment that meets every wish granted so far.
    """

    def __init__(self) -> None:
        self.nodes: dict[str, str] = {}
        self._allowed: dict[str, tuple[str, ...]] = {}
        self._separated: dict[str, list[str]] = {}
        self._steps_left = 0

    def add(self, name: str, candidates: tuple[str, ...], rivals: set[str]) -> None:
        """Add a group, and keep it apart from those of `rivals` that were added before, if it can avoid them all."""
        earlier = sorted(rival for rival in rivals if self.nodes.get(rival))
        self.nodes[name] = candidates[0]
        self._allowed[name] = candidates
        self._separated[name] = earlier
        for rival in earlier:
            self._separated[rival].append(name)
        if not self._revise(name, candidates):
            self._separated[name] = []
            for rival in earlier:
                self._separated[rival].pop()

    def prefer(self, name: str, nodes: Iterable[str]) -> None:
        """Fix the group on the first of `nodes` that is still possible, if there is one."""
        if self._revise(name, [node for node in nodes if node in self._allowed[name]]):
            self._allowed[name] = (self.nodes[name],)

    def _revise(self, name: str, choices: Iterable[str]) -> bool:
        """Put the group on the first of `choices` for which its rivals can make room. Return whether there is one."""
        for node in choices:
            self._steps_left = MAX_SEARCH_STEPS
            if (changes := self._make_room({name: node})) is not None:
                self.nodes |= changes
                return True
        return False

    def _make_room(self, changes: dict[str, str]) -> dict[str, str] | None:
        """Extend `changes` by backtracking until no separated groups share a node. Return None if that fails."""
        displaced = (
            rival
            for name, node in changes.items()
            for rival in self._separated[name]
            if rival not in changes and self.nodes[rival] == node
        )
        if (group := next(displaced, None)) is None:
            return changes
        taken = {changes.get(rival) for rival in self._separated[group]}
        for node in self._allowed[group]:
            if node not in taken and self._steps_left > 0:
                self._steps_left -= 1
                if (result := self._make_room(changes | {group: node})) is not None:
                    return result
        return None
