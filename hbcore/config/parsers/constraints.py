"""Parse and validate the constraints between groups in hbcore.yaml: `runs_with`, `prefers_apart` and `starts_after`.

The resulting constraints never contradict each other. A `prefers_apart` constraint is stored only on the group that
comes later in haresources, so that group is the one that moves to keep the two apart.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import yaml
from msgspec.structs import replace

from hbcore.config.syntax.lines import LocatedWord, ProblemReport
from hbcore.config.syntax.yaml_tree import get_line
from hbcore.model.config import RELATIONS, GroupDef
from hbcore.suggestions import find_closest

ConstraintEntries = tuple[tuple[str, LocatedWord], ...]  # (constraint kind, target group) pairs
ConstraintGraph = Mapping[str, Mapping[str, list[str]]]  # group -> constraint kind -> target groups


def parse(entries: Mapping[str, yaml.Node], report: ProblemReport) -> ConstraintEntries:
    """Return the constraints among one group's entries. Each kind takes a group name or a list of names."""
    return tuple(
        (kind, word) for kind in RELATIONS if kind in entries for word in _iter_group_names(kind, entries[kind], report)
    )


def _iter_group_names(kind: str, node: yaml.Node, report: ProblemReport) -> Iterator[LocatedWord]:
    for item in node.value if isinstance(node, yaml.SequenceNode) and node.value else [node]:
        if isinstance(item, yaml.ScalarNode) and item.value:
            yield LocatedWord(item.value, get_line(item))
        else:
            report.error(get_line(node), "constraint-bad", kind=kind)


def apply_constraints(
    groups: Sequence[GroupDef], entries: Mapping[str, ConstraintEntries], report: ProblemReport
) -> tuple[GroupDef, ...]:
    """Return the groups with their constraints, given the `entries` of each group by name.

    Constraints that name an unknown group, form a cycle or contradict each other are reported and omitted. So is
    a second group in `runs_with`.
    """
    names = {group.title: group.name for group in groups if group.title} | {group.name: group.name for group in groups}
    position = {group.name: number for number, group in enumerate(groups)}
    graph = {group.name: {kind: list[str]() for kind in RELATIONS} for group in groups}
    apart = list[tuple[int, str, str]]()
    for name in position:
        for kind, target in entries.get(name, ()):
            other = names.get(target.word)
            if other is None:
                suggestion = find_closest(target.word, names) or ""
                report.error(
                    target.line,
                    "constraint-unknown-group-near" if suggestion else "constraint-unknown-group",
                    kind=kind,
                    value=target.word,
                    closest=suggestion,
                )
            elif other == name:
                report.error(target.line, "constraint-self-reference", kind=kind, group=name)
            elif kind == "runs_with" and graph[name][kind] and other not in graph[name][kind]:
                report.error(target.line, "constraint-one-primary", group=name, first=graph[name][kind][0], other=other)
            elif kind == "prefers_apart":
                later, earlier = (name, other) if position[name] > position[other] else (other, name)
                apart.append((target.line, later, earlier))
            elif name in _find_reachable(other, graph, ("runs_with", "starts_after")):
                report.error(target.line, "constraint-cycle", kind=kind, group=name, other=other)
            else:
                graph[name][kind].append(other)
                if kind == "runs_with":
                    _check_nodes(groups[position[name]], groups[position[other]], target.line, report)
    for line, later, earlier in apart:
        if _find_reachable(later, graph, ("runs_with",)).isdisjoint(_find_reachable(earlier, graph, ("runs_with",))):
            graph[later]["prefers_apart"].append(earlier)
        else:
            report.error(line, "constraint-conflict", group=later, other=earlier)
    return tuple(
        replace(group, **{kind: tuple(dict.fromkeys(others)) for kind, others in graph[group.name].items()})
        for group in groups
    )


def _check_nodes(group: GroupDef, primary: GroupDef, line: int, report: ProblemReport) -> None:
    """Report a node to which the primary could fail over, and to which the group could not follow it."""
    if node := next(filter(group.excludes, primary.prefer), ""):
        report.error(line, "constraint-excluded-node", group=group.display_name, other=primary.display_name, node=node)


def _find_reachable(name: str, graph: ConstraintGraph, kinds: Sequence[str]) -> set[str]:
    """Return the groups that are reachable from `name` through constraints of these kinds, including itself."""
    reached = set[str]()
    pending = [name]
    while pending:
        current = pending.pop()
        if current not in reached:
            reached.add(current)
            pending += [other for kind in kinds for other in graph[current][kind]]
    return reached


def list_primary_chain(groups: Mapping[str, GroupDef], name: str) -> list[GroupDef]:
    """Return the named group, followed by its direct and indirect ordered primaries."""
    chain: dict[str, GroupDef] = {}
    while name in groups and name not in chain:
        chain[name] = groups[name]
        name = groups[name].ordered_primary
    return list(chain.values())
