"""Colocation, ordering and anti-colocation constraints between groups.

    together: The group runs on the same node as the other group, and waits until that group runs.
    after:    The group starts once the other group runs on any node. It keeps running if that group stops later.
    apart:    The group avoids the other group's node as long as another node can run it.

Of two groups that must stay apart, only the one listed later in haresources moves. A constraint never stops a running
group; it only moves the group to a node that can run it. All functions are pure: the caller supplies the locations.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Mapping, Sequence

from msgspec import Struct

from hbcore.engine.groups.blockers import Blocker
from hbcore.model.config import GroupDef


class ConstraintIndex(Struct, frozen=True):
    """Lookup tables derived from the constraints of all groups.

    Attributes:
        apart: The result of `symmetric_apart`.
        referenced: Names of the groups whose location affects another group.
    """

    apart: dict[str, tuple[str, ...]]
    referenced: tuple[str, ...]

    @classmethod
    def from_groups(cls, groups: Sequence[GroupDef]) -> ConstraintIndex:
        apart = symmetric_apart(groups)
        return cls(apart, tuple({name for group in groups for name in (*group.related_groups, *apart[group.name])}))


def symmetric_apart(groups: Sequence[GroupDef]) -> dict[str, tuple[str, ...]]:
    """Map each group name to the groups that it must stay apart from, whichever side declares the constraint."""
    return {
        group.name: (*group.apart, *(other.name for other in groups if group.name in other.apart)) for group in groups
    }


def find_blockers(
    group: GroupDef, node: str, location_of: Callable[[str], str], can_run_on: Callable[[str], bool]
) -> Iterator[Blocker]:
    """Yield the constraints that keep the group from running on `node`.

    Args:
        group: The group to place.
        node: The node to check.
        location_of: Returns the node on which the named group runs, or "" if it is not running.
        can_run_on: Returns True if the group could run on the given node, ignoring constraints.
    """
    if any(not location_of(other) for other in group.after):
        yield Blocker.AFTER
    if any(location_of(other) != node for other in group.together):
        yield Blocker.TOGETHER
    occupied = {location_of(other) for other in group.apart}
    if node in occupied:
        alternatives = [
            candidate
            for candidate in group.prefer
            if candidate not in occupied and all(location_of(other) == candidate for other in group.together)
        ]
        if any(can_run_on(candidate) for candidate in alternatives):
            yield Blocker.APART


def predict_locations(
    groups: Sequence[GroupDef],
    locations: Mapping[str, str],
    fixed: Container[str],
    evacuated: Container[str],
    can_run: Callable[[str, str], bool],
) -> dict[str, str]:
    """Predict where each group runs once all moves caused by constraints have finished.

    Args:
        groups: All groups, with `prefer` in the order currently in effect.
        locations: The node on which each group runs or to which it is being moved; "" if it is not running.
        fixed: Names of the groups that stay at their entry in `locations`.
        evacuated: Nodes that all groups must leave.
        can_run: Takes a group name and a node, and returns True if the group can run there.

    Returns:
        The node for each group name; "" if the group will not run.
    """
    predicted, apart = dict(locations), symmetric_apart(groups)
    for _ in groups:
        previous = dict(predicted)
        for group in groups:
            if group.name not in fixed:
                predicted[group.name] = _next_location(group, predicted, apart[group.name], evacuated, can_run)
        if predicted == previous:
            break
    return predicted


def _next_location(
    group: GroupDef,
    locations: Mapping[str, str],
    apart: Sequence[str],
    evacuated: Container[str],
    can_run: Callable[[str, str], bool],
) -> str:
    """Return the node that the group moves to or stays on, given the locations of the other groups."""
    current = locations[group.name] if locations[group.name] not in evacuated else ""
    if not locations[group.name]:
        return ""
    if group.together:
        target = locations[group.together[0]]
        return target if target and can_run(group.name, target) else current
    if current and current not in {locations[other] for other in group.apart}:
        return current
    occupied = {locations[other] for other in apart}
    candidates = [node for node in group.prefer if node not in evacuated and can_run(group.name, node)]
    unoccupied = [node for node in candidates if node not in occupied]
    return next(iter([*unoccupied, current, *candidates] if current else [*unoccupied, *candidates]), "")
