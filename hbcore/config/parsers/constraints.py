"""Relations between groups in hbcore.yaml: `together`, `apart` and `after`.

Owns what may be said of two groups, and how it is spelled. Invariant: what comes out contradicts itself nowhere, and of
two groups that keep apart only the later one in haresources gives way. Must not know where groups run.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import yaml
from msgspec.structs import replace

from hbcore.config.syntax.lines import Findings, Placed, nearest
from hbcore.config.syntax.yaml_tree import line_of
from hbcore.model.config import RELATIONS, GroupDef

Said = tuple[tuple[str, Placed], ...]  # kind, and the group that is named
Kept = Mapping[str, Mapping[str, list[str]]]  # by group and kind


def read(entries: Mapping[str, yaml.Node], found: Findings) -> Said:
    """What one group says: for each kind a group, or a list of them."""
    return tuple((kind, word) for kind in RELATIONS if kind in entries for word in _words(kind, entries[kind], found))


def _words(kind: str, node: yaml.Node, found: Findings) -> Iterator[Placed]:
    for one in node.value if isinstance(node, yaml.SequenceNode) and node.value else [node]:
        if isinstance(one, yaml.ScalarNode) and one.value:
            yield Placed(one.value, line_of(one))
        else:
            found.error(line_of(node), "related-word", kind=kind)


def relate(groups: Sequence[GroupDef], said: Mapping[str, Said], found: Findings) -> tuple[GroupDef, ...]:
    """`said`: by group. The groups with their relations; what is at fault is told and left out."""
    names = {group.title: group.name for group in groups if group.title} | {group.name: group.name for group in groups}
    place = {group.name: number for number, group in enumerate(groups)}
    kept = {group.name: {kind: list[str]() for kind in RELATIONS} for group in groups}
    apart = list[tuple[int, str, str]]()
    for name in place:
        for kind, one in said.get(name, ()):
            other = names.get(one.word)
            if other is None:
                near = nearest(one.word, names, 0.0) or "-"
                found.error(one.line, "related-group", kind=kind, word=one.word, near=near)
            elif other == name:
                found.error(one.line, "related-itself", kind=kind, group=name)
            elif kind == "apart":
                later, earlier = (name, other) if place[name] > place[other] else (other, name)
                apart.append((one.line, later, earlier))
            elif name in _reached(other, kept, ("together", "after")):
                found.error(one.line, "related-circle", kind=kind, group=name, other=other)
            else:
                kept[name][kind].append(other)
    for line, later, earlier in apart:
        if _reached(later, kept, ("together",)).isdisjoint(_reached(earlier, kept, ("together",))):
            kept[later]["apart"].append(earlier)
        else:
            found.error(line, "related-both", group=later, other=earlier)
    return tuple(
        replace(group, **{kind: tuple(dict.fromkeys(others)) for kind, others in kept[group.name].items()})
        for group in groups
    )


def _reached(name: str, kept: Kept, kinds: Sequence[str]) -> set[str]:
    """All groups that this one names by these kinds of relations, they again, and so on; itself included."""
    reached, to_do = set[str](), [name]
    while to_do:
        one = to_do.pop()
        if one not in reached:
            reached.add(one)
            to_do += [other for kind in kinds for other in kept[one][kind]]
    return reached
