"""One change of a group, made in the texts of haresources and hbcore.yaml alike.

Owns what a change means in both: what hbcore.yaml says of a resource follows its name, and goes with the resource.
Invariant: pure; what comes out means the old groups with the wanted change and nothing else, or `Unsafe` is raised.
Whether the new words themselves are right is for hbctl check. Must not know files on disk, nor sentences.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.config import exclusivity
from hbcore.config.edit import haresources_edit, yaml_edit
from hbcore.config.parsers import haresources
from hbcore.config.parsers.haresources import GroupLine
from hbcore.model.config import Resource, Severity, Weight

Cares = Mapping[int, Mapping[str, str]]  # a resource's place in its group -> word of hbcore.yaml -> value


class Unsafe(Exception):
    """The text would have come out other than wanted. It is a fault of ours."""


class Files(Struct, frozen=True):
    """The texts; `yaml` is "" where there is no such file."""

    haresources: str
    yaml: str = ""


class Edit(Struct, frozen=True):
    """Changes of a group that is there. Resources are known by their place in it, from 0; None and "": as it is.

    `changed`: place -> its new word; `added`: (place of the resource before it, word); `weight` "auto": by
    what it runs; `title` "": none. `cares`: by the places after the change. `failback`: "auto" or "manual".
    """

    home: str = ""
    note: str | None = None
    weight: str = ""
    title: str | None = None
    failback: str | None = None
    changed: Mapping[int, str] = field(default_factory=dict)
    dropped: Sequence[int] = ()
    added: Sequence[tuple[int, str]] = ()
    cares: Cares = field(default_factory=dict)


class _Row(Struct):
    """A group in the making: its node and resources as written, and the names that hbcore.yaml knows them by, "" for
    what is new there.
    """

    name: str
    words: list[str]
    names: list[str]


def add(files: Files, words: Sequence[str], note: str = "") -> Files:
    """A new group at the end. `words`: its node, and its resources as haresources has them."""
    rows = [*_rows(files.haresources), _Row("", list(words), [""] * len(words))]
    return _finished(files, haresources_edit.add(files.haresources, words, note), rows)


def with_default_failback(files: Files, group: int, weight: str = "") -> Files:
    """Give a new group manual failback if it is exclusive, because each failback would restart its services.

    `group` is its position in haresources, and `weight` its explicit weight, if any. Files with errors are returned
    unchanged.
    """
    groups, problems = haresources.parse(files.haresources)
    if any(problem.severity is Severity.ERROR for problem in problems):
        return files
    if weight in ("", "auto"):
        weight = exclusivity.weigh(groups[group].resources)[0]
    return edit(files, group, Edit(failback="manual")) if weight == Weight.HEAVY else files


def delete(files: Files, group: int, *, keep_comments: bool = False) -> Files:
    """`group`: its place in the file."""
    rows = _rows(files.haresources)
    gone = rows.pop(group)
    text = haresources_edit.delete(files.haresources, group, _nodes(rows, gone), keep_comments=keep_comments)
    yaml = yaml_edit.drop(files.yaml, ("groups", gone.name)) if files.yaml else ""
    return _finished(replace(files, yaml=yaml), text, rows)


def edit(files: Files, group: int, wanted: Edit) -> Files:
    """`group`: its place in the file."""
    rows = _rows(files.haresources)
    row, text, yaml = rows[group], files.haresources, files.yaml
    if wanted.note is not None:
        text = haresources_edit.annotate(text, group, wanted.note, _nodes(rows, row))
    if wanted.home:
        text, row.words[0] = haresources_edit.replace(text, group, 0, wanted.home), wanted.home
    for place, word in wanted.changed.items():
        text = haresources_edit.replace(text, group, place + 1, word)
        if word.partition("::")[0] != row.words[place + 1].partition("::")[0]:  # another agent has other times
            yaml, row.names[place + 1] = _careless(yaml, row, place + 1), ""
        row.words[place + 1] = word
    moved = {row.words[place + 1]: row.names[place + 1] for place in wanted.dropped}  # where the same word is added
    added = sorted(wanted.added, key=lambda one: one[0])
    for place, word in reversed(added):
        text = haresources_edit.insert(text, group, place + 1, word)
        row.words.insert(place + 2, word)
        row.names.insert(place + 2, moved.get(word, ""))
    shifted = [place + sum(1 for after, _ in added if after < place) for place in wanted.dropped]
    for place in sorted(shifted, reverse=True):
        text = haresources_edit.remove(text, group, place + 1)
        if row.words[place + 1] not in {word for _, word in added}:
            yaml = _careless(yaml, row, place + 1)
        del row.words[place + 1], row.names[place + 1]
    return _finished(replace(files, yaml=yaml), text, rows, row, wanted)


def _rows(text: str) -> list[_Row]:
    groups = haresources.parse(text)[0]
    written = haresources_edit.words(text)
    return [
        _Row(group.name, words, ["", *(resource.name for resource in group.resources)])
        for group, words in zip(groups, written, strict=True)
    ]


def _nodes(rows: Sequence[_Row], *more: _Row) -> set[str]:
    return {row.words[0] for row in (*rows, *more)}


def _careless(yaml: str, row: _Row, place: int) -> str:
    """Without what hbcore.yaml says of a resource."""
    return yaml_edit.drop(yaml, ("groups", row.name, "resources", row.names[place])) if yaml else ""


def _finished(
    files: Files, text: str, rows: Sequence[_Row], row: _Row | None = None, wanted: Edit | None = None
) -> Files:
    """With all names in hbcore.yaml as they are now, and for the group of `row` what hbcore.yaml is to say of it."""
    groups, problems = haresources.parse(text)
    if any(problem.severity is Severity.ERROR for problem in problems):
        return Files(text, files.yaml)  # a word is wrong, and hbctl check tells which
    meant = haresources.parse("".join(" ".join(one.words) + "\n" for one in rows))[0]
    if _meaning(groups) != _meaning(meant):
        raise Unsafe(text)
    yaml = files.yaml
    for one, group in zip(rows, groups, strict=True):
        for old, resource in zip(one.names[1:], group.resources, strict=True):
            if yaml and old and old != resource.name:
                yaml = yaml_edit.rename(yaml, ("groups", one.name, "resources", old), resource.name)
        if yaml and one.name and one.name != group.name:
            yaml = yaml_edit.rename(yaml, ("groups", one.name), group.name)
        if one is row and wanted is not None:
            yaml = _said(yaml, group, wanted)
    return Files(text, yaml)


def _said(yaml: str, group: GroupLine, wanted: Edit) -> str:
    top = ("groups", group.name)
    values = {"weight": {"": None, "auto": ""}.get(wanted.weight, wanted.weight), "name": wanted.title}
    values["failback"] = wanted.failback
    for key, value in values.items():
        if value:
            yaml = yaml_edit.put(yaml, (*top, key), value)
        elif value == "" and yaml:
            yaml = yaml_edit.drop(yaml, (*top, key))
    for place, care in wanted.cares.items():
        path = (*top, "resources", group.resources[place].name)
        if yaml_edit.has(yaml, path):
            for key, value in care.items():
                yaml = yaml_edit.put(yaml, (*path, key), value)
        elif care:
            yaml = yaml_edit.put(yaml, path, f"{{{', '.join(f'{key}: {value}' for key, value in care.items())}}}")
    return yaml


def _meaning(groups: Sequence[GroupLine]) -> list[tuple[str, tuple[Resource, ...]]]:
    return [(group.node, group.resources) for group in groups]
