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

PolicyOptions = Mapping[int, Mapping[str, str]]  # a resource's place in its group -> word of hbcore.yaml -> value


class UnsafeEditError(Exception):
    """The text would have come out other than wanted. It is a fault of ours."""


class GroupFiles(Struct, frozen=True):
    """The texts; `yaml` is "" where there is no such file."""

    haresources: str
    yaml: str = ""


class GroupEdit(Struct, frozen=True):
    """Changes of a group that is there. Resources are known by their place in it, from 0; None and "": as it is.

    `changed`: place -> its new word; `added`: (place of the resource before it, word); `weight` "auto": by
    what it runs; `title` "": none. `cares`: by the places after the change. `failback`: "auto" or "manual".
    """

    preferred_node: str = ""
    comment: str | None = None
    weight: str = ""
    title: str | None = None
    failback: str | None = None
    replaced: Mapping[int, str] = field(default_factory=dict)
    removed: Sequence[int] = ()
    added: Sequence[tuple[int, str]] = ()
    policies: PolicyOptions = field(default_factory=dict)


class _GroupDraft(Struct):
    """A group in the making: its node and resources as written, and the names that hbcore.yaml knows them by, "" for
    what is new there.
    """

    name: str
    words: list[str]
    names: list[str]


def add(files: GroupFiles, words: Sequence[str], comment: str = "") -> GroupFiles:
    """A new group at the end. `words`: its node, and its resources as haresources has them."""
    drafts = [*_parse_drafts(files.haresources), _GroupDraft("", list(words), [""] * len(words))]
    return _finish_edit(files, haresources_edit.add_group(files.haresources, words, comment), drafts)


def apply_default_failback(files: GroupFiles, group: int, weight: str = "") -> GroupFiles:
    """Give a new group manual failback if it is exclusive, because each failback would restart its services.

    `group` is its position in haresources, and `weight` its explicit weight, if any. Files with errors are returned
    unchanged.
    """
    groups, problems = haresources.parse(files.haresources)
    if any(problem.severity is Severity.ERROR for problem in problems):
        return files
    if weight in ("", "auto"):
        weight = exclusivity.classify_group(groups[group].resources)[0]
    return edit(files, group, GroupEdit(failback="manual")) if weight == Weight.HEAVY else files


def delete(files: GroupFiles, group: int, *, keep_comments: bool = False) -> GroupFiles:
    """`group`: its place in the file."""
    drafts = _parse_drafts(files.haresources)
    deleted = drafts.pop(group)
    text = haresources_edit.delete_group(
        files.haresources, group, _collect_nodes(drafts, deleted), keep_comments=keep_comments
    )
    yaml = yaml_edit.remove_key(files.yaml, ("groups", deleted.name)) if files.yaml else ""
    return _finish_edit(replace(files, yaml=yaml), text, drafts)


def edit(files: GroupFiles, group: int, change: GroupEdit) -> GroupFiles:
    """`group`: its place in the file."""
    drafts = _parse_drafts(files.haresources)
    draft, text, yaml = drafts[group], files.haresources, files.yaml
    if change.comment is not None:
        text = haresources_edit.set_comment(text, group, change.comment, _collect_nodes(drafts, draft))
    if change.preferred_node:
        text, draft.words[0] = (
            haresources_edit.replace_word(text, group, 0, change.preferred_node),
            change.preferred_node,
        )
    for index, word in change.replaced.items():
        text = haresources_edit.replace_word(text, group, index + 1, word)
        if word.partition("::")[0] != draft.words[index + 1].partition("::")[0]:  # another agent has other times
            yaml, draft.names[index + 1] = _remove_policy(yaml, draft, index + 1), ""
        draft.words[index + 1] = word
    moved = {draft.words[index + 1]: draft.names[index + 1] for index in change.removed}  # where the same word is added
    added = sorted(change.added, key=lambda item: item[0])
    for index, word in reversed(added):
        text = haresources_edit.insert_word(text, group, index + 1, word)
        draft.words.insert(index + 2, word)
        draft.names.insert(index + 2, moved.get(word, ""))
    shifted = [index + sum(1 for after, _ in added if after < index) for index in change.removed]
    for index in sorted(shifted, reverse=True):
        text = haresources_edit.remove_word(text, group, index + 1)
        if draft.words[index + 1] not in {word for _, word in added}:
            yaml = _remove_policy(yaml, draft, index + 1)
        del draft.words[index + 1], draft.names[index + 1]
    return _finish_edit(replace(files, yaml=yaml), text, drafts, draft, change)


def _parse_drafts(text: str) -> list[_GroupDraft]:
    groups = haresources.parse(text)[0]
    group_words = haresources_edit.list_words(text)
    return [
        _GroupDraft(group.name, words, ["", *(resource.name for resource in group.resources)])
        for group, words in zip(groups, group_words, strict=True)
    ]


def _collect_nodes(drafts: Sequence[_GroupDraft], *extra: _GroupDraft) -> set[str]:
    return {draft.words[0] for draft in (*drafts, *extra)}


def _remove_policy(yaml: str, draft: _GroupDraft, index: int) -> str:
    """Without what hbcore.yaml says of a resource."""
    return yaml_edit.remove_key(yaml, ("groups", draft.name, "resources", draft.names[index])) if yaml else ""


def _finish_edit(
    files: GroupFiles,
    text: str,
    drafts: Sequence[_GroupDraft],
    edited: _GroupDraft | None = None,
    change: GroupEdit | None = None,
) -> GroupFiles:
    """With all names in hbcore.yaml as they are now, and for the group of `row` what hbcore.yaml is to say of it."""
    groups, problems = haresources.parse(text)
    if any(problem.severity is Severity.ERROR for problem in problems):
        return GroupFiles(text, files.yaml)  # a word is wrong, and hbctl check tells which
    expected = haresources.parse("".join(" ".join(draft.words) + "\n" for draft in drafts))[0]
    if _to_comparable(groups) != _to_comparable(expected):
        raise UnsafeEditError(text)
    yaml = files.yaml
    for draft, group in zip(drafts, groups, strict=True):
        for old_name, resource in zip(draft.names[1:], group.resources, strict=True):
            if yaml and old_name and old_name != resource.name:
                yaml = yaml_edit.rename_key(yaml, ("groups", draft.name, "resources", old_name), resource.name)
        if yaml and draft.name and draft.name != group.name:
            yaml = yaml_edit.rename_key(yaml, ("groups", draft.name), group.name)
        if draft is edited and change is not None:
            yaml = _apply_yaml_options(yaml, group, change)
    return GroupFiles(text, yaml)


def _apply_yaml_options(yaml: str, group: GroupLine, change: GroupEdit) -> str:
    group_path = ("groups", group.name)
    values = {"weight": {"": None, "auto": ""}.get(change.weight, change.weight), "name": change.title}
    values["failback"] = change.failback
    for key, value in values.items():
        if value:
            yaml = yaml_edit.set_value(yaml, (*group_path, key), value)
        elif value == "" and yaml:
            yaml = yaml_edit.remove_key(yaml, (*group_path, key))
    for index, policy in change.policies.items():
        path = (*group_path, "resources", group.resources[index].name)
        if yaml_edit.has_key(yaml, path):
            for key, value in policy.items():
                yaml = yaml_edit.set_value(yaml, (*path, key), value)
        elif policy:
            yaml = yaml_edit.set_value(
                yaml, path, f"{{{', '.join(f'{key}: {value}' for key, value in policy.items())}}}"
            )
    return yaml


def _to_comparable(groups: Sequence[GroupLine]) -> list[tuple[str, tuple[Resource, ...]]]:
    return [(group.node, group.resources) for group in groups]
