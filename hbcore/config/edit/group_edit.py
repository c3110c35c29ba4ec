"""Add, change or delete a group in both haresources and hbcore.yaml.

Entries in hbcore.yaml are renamed and removed along with their group or resource. The new haresources is parsed again,
and `UnsafeEditError` is raised if it differs from the old one by anything but the requested change. Validating the new
values is left to `hbctl config check`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.config import cluster
from hbcore.config.edit import haresources_edit, node_edit, yaml_edit
from hbcore.config.edit.resource_spec import StoredResource
from hbcore.config.parsers import accepted_risks, ha_cf, haresources, hbcore_yaml
from hbcore.config.parsers.haresources import GroupLine
from hbcore.config.parsers.params import Parameter
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import RELATIONS, Resource, has_errors

PolicyOptions = Mapping[int, Mapping[str, str]]  # resource index -> hbcore.yaml option -> value, or "" to remove it


class UnsafeEditError(Exception):
    """The edited text does not match the requested change. This indicates a bug in the editor."""


class GroupFiles(Struct, frozen=True):
    """The texts of haresources and hbcore.yaml. `yaml` is "" if that file does not exist."""

    haresources: str
    yaml: str = ""


class GroupEdit(Struct, frozen=True):
    """Changes to an existing group. Fields with their default value change nothing.

    Resources are identified by their 0-based index in the group, and are written in haresources syntax.

    Attributes:
        comment: The comment line above the group; "" removes it.
        title: The display name; "" removes it.
        nodes: The only nodes that may run the group; an empty list removes the limit.
        options: The values of `GROUP_OPTIONS`, by key; "" removes one.
        replaced: The new text of resources, by index.
        removed: The indexes of the resources to remove.
        added: (index of the preceding resource, new resource) pairs.
        policies: The options to set, by the index that each resource has after the change.
    """

    preferred_node: str = ""
    comment: str | None = None
    title: str | None = None
    nodes: Sequence[str] | None = None
    options: Mapping[str, str] = field(default_factory=dict)
    replaced: Mapping[int, str] = field(default_factory=dict)
    removed: Sequence[int] = ()
    added: Sequence[tuple[int, str]] = ()
    policies: PolicyOptions = field(default_factory=dict)


_NO_CHANGE = GroupEdit()


class _GroupDraft(Struct):
    """A group that is being edited.

    Attributes:
        name: The group's key in hbcore.yaml before the edit, or "" for a new group.
        words: The node and the resources, as written in haresources.
        names: For each word, its key in hbcore.yaml before the edit, or "" for the node and for new resources.
    """

    name: str
    words: list[str]
    names: list[str]


def add(files: GroupFiles, words: Sequence[str], comment: str = "") -> GroupFiles:
    """Append a group. `words` is its node followed by its resources, in haresources syntax."""
    drafts = [*_parse_drafts(files.haresources), _GroupDraft("", list(words), [""] * len(words))]
    return _finish_edit(files, haresources_edit.add_group(files.haresources, words, comment), drafts)


def apply_default_failback(files: GroupFiles, group: int) -> GroupFiles:
    """Give a new group manual failback if it has a service or is exclusive, because a failback would restart it.

    `group` is its position in haresources. Files with errors are returned unchanged.
    """
    if has_errors(haresources.parse(files.haresources)[1]):
        return files
    parsed = _merge_params(files)
    line = parsed.groups[group]
    is_exclusive = any(o.group == line.name and o.get_value("exclusive").word == "true" for o in parsed.yaml.groups)
    if is_exclusive or any(resource.is_service for resource in line.resources):
        return edit(files, group, GroupEdit(options={"failback": "manual"}))
    return files


def delete(files: GroupFiles, group: int, *, keep_comments: bool = False) -> GroupFiles:
    """Delete the group at index `group` in haresources, and its entry in hbcore.yaml."""
    drafts = _parse_drafts(files.haresources)
    deleted = drafts.pop(group)
    text = haresources_edit.delete_group(
        files.haresources, group, _collect_nodes(drafts, deleted), keep_comments=keep_comments
    )
    yaml = yaml_edit.remove_key(files.yaml, ("groups", deleted.name)) if files.yaml else ""
    for path in _list_acceptance_paths(yaml):  # a later group with the same ID must not inherit an acceptance
        while deleted.name in (names := yaml_edit.list_items(yaml, path)):
            yaml = yaml_edit.remove_item(yaml, path, names.index(deleted.name))
    return _finish_edit(replace(files, yaml=yaml), text, drafts)


def edit(files: GroupFiles, group: int, change: GroupEdit) -> GroupFiles:
    """Apply `change` to the group at index `group` in haresources."""
    drafts = _parse_drafts(files.haresources)
    draft = drafts[group]
    text = files.haresources
    yaml = files.yaml
    if change.comment is not None:
        text = haresources_edit.set_comment(text, group, change.comment, _collect_nodes(drafts, draft))
    if change.preferred_node:
        text = haresources_edit.replace_word(text, group, 0, change.preferred_node)
        draft.words[0] = change.preferred_node
    for index, word in change.replaced.items():
        text = haresources_edit.replace_word(text, group, index + 1, word)
        if word.partition("::")[0] != draft.words[index + 1].partition("::")[0]:
            yaml = _reset_policy(yaml, draft, index + 1)  # it may not suit another agent
        elif word != draft.words[index + 1] != draft.names[index + 1]:  # an entry under the old text would be orphaned
            path = ("groups", draft.name, "resources", draft.words[index + 1])
            yaml = yaml_edit.rename_key(yaml, path, draft.names[index + 1])
        draft.words[index + 1] = word
    # A resource that is removed and added again is being moved, and keeps its policy.
    moved = {draft.words[index + 1]: draft.names[index + 1] for index in change.removed}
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


def list_resources(files: GroupFiles, group: int) -> list[StoredResource]:
    """Return the resources of the group at index `group`, each with its word and its `params`."""
    parsed = _merge_params(files)
    line = parsed.groups[group]
    entries = [entry for options in parsed.yaml.groups if options.group == line.name for entry in options.policies]
    return [
        StoredResource(
            word, tuple(replace(p, line=0) for e in entries if e.resource == resource.name for p in e.params)
        )
        for word, resource in zip(
            haresources_edit.list_words(files.haresources)[group][1:], line.resources, strict=True
        )
    ]


def set_params(files: GroupFiles, group: int, resource: int, params: tuple[Parameter, ...]) -> GroupFiles:
    """Replace the `params` and `secrets` of the resource at index `resource` in the group at index `group`."""
    for section in ("params", "secrets"):
        files = _set_section(files, group, resource, section, params)
    return files


def _set_section(
    files: GroupFiles, group: int, resource: int, section: str, params: tuple[Parameter, ...]
) -> GroupFiles:
    def select(parameters: tuple[Parameter, ...]) -> list[Parameter]:
        return [p for p in parameters if p.in_environment == (section == "secrets")]

    old, new = select(list_resources(files, group)[resource].params), select(params)
    if old == new:
        return files
    path, yaml = (*find_policy_path(files, group, resource), section), files.yaml
    if [p.key for p in old] == [p.key for p in new]:  # keep the layout and the comments if possible
        for parameter in (p for p in new if p not in old):
            yaml = yaml_edit.set_value(yaml, (*path, parameter.key), yaml_edit.format_scalar(parameter.value))
        if select(list_resources(edited := replace(files, yaml=yaml), group)[resource].params) == new:
            return edited
    yaml = yaml_edit.remove_key(files.yaml, path)
    if new:
        entries = ", ".join(f"{p.key}: {yaml_edit.format_scalar(p.value)}" for p in new)
        yaml = yaml_edit.set_value(yaml, path, f"{{{entries}}}")
    return replace(files, yaml=yaml)


def find_policy_path(files: GroupFiles, group: int, resource: int) -> tuple[str, ...]:
    """Return the path of a resource's entry in hbcore.yaml, which need not exist yet."""
    return _find_policy_path(files.yaml, haresources.parse(files.haresources)[0][group], resource)


def remove_unused_checks(old: GroupFiles, new: GroupFiles) -> GroupFiles:
    """Return `new` without the definitions of the checks that were in use in `old`, and are no longer."""
    yaml = new.yaml
    for name in map_check_users(old.yaml).keys() - map_check_users(new.yaml).keys() if "checks" in old.yaml else ():
        yaml = yaml_edit.remove_key(yaml, ("checks", name))
    return replace(new, yaml=yaml)


def map_check_users(yaml: str) -> dict[str, set[str]]:
    """Return, for each check that is referred to by name, the groups that use it themselves or for a resource."""
    users: dict[str, set[str]] = {}
    for name, group in (yaml_edit.get_data(yaml, ("groups",)) or {}).items():
        checks = group.get("checks", [])
        resource_checks = [policy.get("check") for policy in group.get("resources", {}).values()]
        for reference in (*(checks if isinstance(checks, list) else [checks]), *resource_checks):
            if isinstance(reference, str):
                users.setdefault(reference, set()).add(name)
    return users


def _list_acceptance_paths(yaml: str) -> list[tuple[str, ...]]:
    """Return the path of the list of groups in each accepted risk."""
    section = accepted_risks.SECTION
    risks = yaml_edit.get_data(yaml, (section,)) if section in yaml else None
    return [(section, risk, "groups") for risk in risks or ()]


def _find_policy_path(yaml: str, group: GroupLine, resource: int) -> tuple[str, ...]:
    """The key is the resource's name, unless the file already uses its text in haresources."""
    parent = ("groups", group.name, "resources")
    word = haresources.format_resource(group.resources[resource])
    return *parent, word if yaml_edit.has_key(yaml, (*parent, word)) else group.resources[resource].name


def _merge_params(files: GroupFiles) -> cluster.ParsedFiles:
    parsed = cluster.ParsedFiles(
        ha_cf.HaCf(), haresources.parse(files.haresources)[0], hbcore_yaml.parse(files.yaml)[0]
    )
    return cluster.merge_params(parsed, ProblemReport(""))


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
    """Return `yaml` without the policy of the resource at `draft.words[index]`."""
    for key in (draft.names[index], draft.words[index]):
        yaml = yaml_edit.remove_key(yaml, ("groups", draft.name, "resources", key))
    return yaml


def _reset_policy(yaml: str, draft: _GroupDraft, index: int) -> str:
    """Like `_remove_policy`, but a disabled resource stays disabled."""
    parent = ("groups", draft.name, "resources")
    name = draft.names[index]
    paths = [(*parent, key, "disabled") for key in (name, draft.words[index])]
    values = [value for path in paths for value in yaml_edit.get_scalars(yaml, path)]
    yaml = _remove_policy(yaml, draft, index)
    return yaml_edit.set_data(yaml, paths[0], values[0]) if values else yaml


def _rename_policies(yaml: str, draft: _GroupDraft, group: GroupLine) -> str:
    """Return `yaml` with the resources' keys from before the edit replaced by their names in `group`."""
    parent = ("groups", draft.name, "resources")
    names = [resource.name for resource in group.resources]
    renames = [(old, new) for old, new in zip(draft.names[1:], names, strict=True) if yaml and old and old != new]
    # Two instances of an agent may swap their names. No real name contains a space.
    for old, new in renames:
        yaml = yaml_edit.rename_key(yaml, (*parent, old), f"new {new}")
    for _, new in renames:
        yaml = yaml_edit.rename_key(yaml, (*parent, f"new {new}"), new)
    return yaml


def _finish_edit(
    files: GroupFiles,
    text: str,
    drafts: Sequence[_GroupDraft],
    edited: _GroupDraft | None = None,
    change: GroupEdit = _NO_CHANGE,
) -> GroupFiles:
    """Verify the new haresources `text` against `drafts`, and update hbcore.yaml to match.

    Keys of renamed groups and resources are updated, as are constraints and accepted risks that name such a group. The
    options in `change` are applied to the group `edited`.
    """
    groups, problems = haresources.parse(text)
    if has_errors(problems):
        return GroupFiles(text, files.yaml)  # a value is invalid; `hbctl config check` reports it
    expected = haresources.parse("".join(" ".join(draft.words) + "\n" for draft in drafts))[0]
    if _to_comparable(groups) != _to_comparable(expected):
        raise UnsafeEditError(text)
    pairs = list(zip(drafts, groups, strict=True))
    renamed = {draft.name: group.name for draft, group in pairs if draft.name not in ("", group.name)}
    yaml = files.yaml
    for draft, group in pairs:
        if draft is edited and change.title is not None:  # constraints may use the display name
            for title in yaml_edit.get_scalars(yaml, ("groups", draft.name, "name")):
                renamed[title] = change.title or group.name
    if renamed:
        yaml = _rename_references(yaml, drafts, renamed)
    for draft, group in pairs:
        yaml = _rename_policies(yaml, draft, group)
        if yaml and draft.name not in ("", group.name):
            yaml = yaml_edit.rename_key(yaml, ("groups", draft.name), group.name)
        if draft is edited:
            yaml = _apply_yaml_options(yaml, group, change)
    return GroupFiles(text, yaml)


def _rename_references(yaml: str, drafts: Sequence[_GroupDraft], renamed: Mapping[str, str]) -> str:
    """Return `yaml` with the new names of groups in its accepted risks and constraints."""
    kinds = [kind for kind in RELATIONS if kind in yaml]  # each replacement parses the whole text
    constraint_paths = [("groups", draft.name, kind) for draft in drafts for kind in kinds]
    for path in (*_list_acceptance_paths(yaml), *constraint_paths):
        yaml = yaml_edit.replace_scalars(yaml, path, renamed)
    return yaml


def _apply_yaml_options(yaml: str, group: GroupLine, change: GroupEdit) -> str:
    group_path = ("groups", group.name)
    title = {} if change.title is None else {"name": change.title}
    if change.nodes is not None:
        yaml = node_edit.set_group_nodes(yaml, group.name, change.nodes)
    for key, value in {**title, **change.options}.items():
        if value:
            yaml = yaml_edit.set_data(yaml, (*group_path, key), value)
        elif yaml:
            yaml = yaml_edit.remove_key(yaml, (*group_path, key))
    for index, policy in change.policies.items():
        path = _find_policy_path(yaml, group, index)
        values = {key: value for key, value in policy.items() if value}
        if yaml_edit.has_key(yaml, path):
            for key, value in values.items():
                yaml = yaml_edit.set_data(yaml, (*path, key), value)
        elif values:
            yaml = yaml_edit.set_data(yaml, path, values)
        for key in policy.keys() - values.keys():
            yaml = yaml_edit.remove_key(yaml, (*path, key))
    return yaml


def _to_comparable(groups: Sequence[GroupLine]) -> list[tuple[str, tuple[Resource, ...]]]:
    return [(group.node, group.resources) for group in groups]
