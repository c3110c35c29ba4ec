"""What other groups have to say about where a group may run.

    together: it runs on the node where that one runs, and waits until it does
    after:    it starts once that one runs, on any node, and goes on if that one stops later
    apart:    it does not run on that one's node while another node can take it

Of two groups that keep apart only the later one in haresources moves away from the other. Owns these rules. Invariant:
pure; a group that runs is never stopped for a relation, only moved to a node that can take it. Must not know how it is
found out where groups run.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Mapping, Sequence

from msgspec import Struct

from hbcore.engine.groups.blockers import Obstacle
from hbcore.model.config import GroupDef


class Related(Struct, frozen=True):
    """`apart`: as `mutual`. `named`: groups that others follow, keep apart from or wait for."""

    apart: dict[str, tuple[str, ...]]
    named: tuple[str, ...]

    @classmethod
    def of(cls, groups: Sequence[GroupDef]) -> Related:
        apart = mutual(groups)
        return cls(apart, tuple({name for group in groups for name in (*group.related, *apart[group.name])}))


def mutual(groups: Sequence[GroupDef]) -> dict[str, tuple[str, ...]]:
    """By group, all that keep apart from it or it from them."""
    return {one.name: (*one.apart, *(other.name for other in groups if one.name in other.apart)) for one in groups}


def obstacles(group: GroupDef, node: str, at: Callable[[str], str], able: Callable[[str], bool]) -> Iterator[Obstacle]:
    """What keeps the group from this node. `at`: where another group runs, "" = nowhere. `able`: whether nothing but
    relations keeps the group from a node.
    """
    if any(not at(other) for other in group.after):
        yield Obstacle.AFTER
    if any(at(other) != node for other in group.together):
        yield Obstacle.TOGETHER
    taken = {at(other) for other in group.apart}
    if node in taken:
        free = [one for one in group.prefer if one not in taken and all(at(other) == one for other in group.together)]
        if any(able(one) for one in free):
            yield Obstacle.APART


def settled(
    groups: Sequence[GroupDef], at: Mapping[str, str], placed: Container[str], leaving: Container[str],
    able: Callable[[str, str], bool],
) -> dict[str, str]:  # fmt: skip
    """Where each group will run, "" = nowhere. `groups`: with `prefer` in the order that holds now. `at`: where each
    runs, or was just sent to; those of `placed` stay there. `leaving`: nodes that no group stays on. `able`: whether a
    group, by name, can run on a node.
    """
    now, apart = dict(at), mutual(groups)
    for _ in groups:
        before = dict(now)
        for group in groups:
            if group.name not in placed:
                now[group.name] = _next(group, now, apart[group.name], leaving, able)
        if now == before:
            break
    return now


def _next(
    group: GroupDef, now: Mapping[str, str], apart: Sequence[str], leaving: Container[str],
    able: Callable[[str, str], bool],
) -> str:  # fmt: skip
    here = now[group.name] if now[group.name] not in leaving else ""
    if not now[group.name]:
        return ""
    if group.together:
        there = now[group.together[0]]
        return there if there and able(group.name, there) else here
    if here and here not in {now[other] for other in group.apart}:
        return here
    taken = {now[other] for other in apart}
    options = [node for node in group.prefer if node not in leaving and able(group.name, node)]
    free = [node for node in options if node not in taken]
    return next(iter([*free, here, *options] if here else [*free, *options]), "")
