"""`hbctl group add | edit | delete | undo`: edit the groups in a configuration directory.

This module turns the arguments into new file contents: it resolves names, positions new resources and adopts the
timeouts that agents recommend. It refuses to edit files that have errors. `hbcore.config.edit.group_edit` changes the
text, and `hbcore.admin.change.changeset` applies the result.
"""

from __future__ import annotations

import argparse
import re
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from hbcore.admin import name_matching
from hbcore.agents import metadata
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import LDIRECTORD, UNIT_DIRS, AgentPaths, ResolvedAgent, find_agent
from hbcore.api.errors import ControlError
from hbcore.api.schema import GroupConfigInfo
from hbcore.cli import confirm, parser, remote_argv
from hbcore.cli.configure import config
from hbcore.config.edit import group_edit, haresources_edit, ldirectord_edit, resource_spec
from hbcore.config.edit.group_edit import GroupEdit, GroupFiles
from hbcore.config.edit.resource_spec import StoredResource
from hbcore.config.parsers import ha_cf, haresources, hbcore_yaml
from hbcore.config.parsers.haresources import GroupLine
from hbcore.config.parsers.hbcore_yaml import GroupOptions
from hbcore.config.syntax import address
from hbcore.host.storage.config_versions import LDIRECTORD_CF, FileContents, VersionStore
from hbcore.host.storage.secret_files import MAX_SECRET_BYTES, encode_secret
from hbcore.messages import format_message
from hbcore.model.config import DEFAULT_RESOURCE_POLICY, SECOND, Problem, Resource, Severity
from hbcore.redact import MASK, mask_secrets

_POLICY_OPTION = re.compile(r"(.+):([a-z_]+)=(.+)")
# (key in hbcore.yaml, agent action, default timeout in ns)
_TIMEOUT_DEFAULTS = (
    ("start", "start", DEFAULT_RESOURCE_POLICY.start_ns),
    ("stop", "stop", DEFAULT_RESOURCE_POLICY.stop_ns),
    ("status", "monitor", DEFAULT_RESOURCE_POLICY.status_ns),
)
_Edited = tuple[GroupFiles, Sequence[StoredResource]]  # the new texts, and the resources that were added or changed


def run_group_edit(args: argparse.Namespace) -> int:
    """Preview and apply a group edit, and return the exit code.

    Raises:
        ControlError: A name is unknown, the files cannot be edited, or the change cannot be applied.
    """
    config_dir = Path(args.config).absolute()
    versions = VersionStore(config_dir)
    versions.complete_pending()
    args.line = format_command(args.words)
    before, after = prepare_change(args, config_dir, versions)
    return confirm.review_and_apply(args, versions, before, after)


def format_command(argv: Sequence[str]) -> str:
    """Return `hbctl group` followed by `argv`, quoted and with secrets masked, for display and history."""
    return shlex.join(["hbctl", "group", *map(mask_secrets, argv)])


def parse_command(argv: Sequence[str]) -> argparse.Namespace:
    """Parse the arguments that follow `hbctl group`.

    Raises:
        ControlError: They are invalid, or are not an edit.
    """
    args = remote_argv.parse_args(["group", *argv])
    if args.act not in parser.GROUP_EDITS:
        raise ControlError("draft-invalid", reason=args.act)
    return args


def prepare_change(
    args: argparse.Namespace, config_dir: Path, versions: VersionStore
) -> tuple[FileContents, FileContents]:
    """Return the file contents before and after the group edit in `args`, without writing anything.

    The contents after the edit include any new secret files.

    Raises:
        ControlError: An argument is invalid, a name is unknown, or the files cannot be edited.
    """
    if args.act == "undo":
        return config.prepare_undo(config_dir, versions)
    for option in parser.CONSTRAINT_OPTIONS:
        if getattr(args, option.replace("-", "_"), None) is not None:
            raise ControlError("only-pacemaker", option=f"--{option}")
    before = versions.read_files()
    old = _decode_files(before)
    _require_valid_files(config_dir, old)
    nodes = [node.word for node in ha_cf.parse((before["ha.cf"] or b"").decode("utf-8", "replace"))[0].nodes]
    try:
        edit = {"add": _add_group, "edit": _edit_group, "delete": _delete_group}[args.act]
        new, resources = edit(args, old, nodes, config_dir)
    except group_edit.UnsafeEditError:
        raise ControlError("group-unsafe", action=args.act) from None
    after = {**before, "haresources": new.haresources.encode("utf-8", "surrogateescape")}
    after |= {path: encode_secret(value) for resource in resources for path, value in resource.new_secrets}
    if servers := getattr(args, "servers", ""):
        after[LDIRECTORD_CF] = _add_virtual_service(args, before[LDIRECTORD_CF], re.split(r"[\s,]+", servers.strip()))
    if new.yaml != old.yaml:
        after["hbcore.yaml"] = new.yaml.encode("utf-8", "surrogateescape")
    return before, after


def _add_virtual_service(args: argparse.Namespace, before: bytes | None, servers: Sequence[str]) -> bytes:
    """Return ldirectord.cf with a new virtual service on the group's first address, preferring IPv4.

    Raises:
        ControlError: The group lacks an address or an ldirectord resource, or the service cannot be added.
    """
    addresses = [spec.partition("/")[0] for spec in args.resources if address.looks_like_ipv4(spec)]
    addresses += [spec.partition("/")[0] for spec in args.resources if address.looks_like_ipv6(spec)]
    if not addresses or not any(spec.partition("::")[0] == LDIRECTORD for spec in args.resources):
        raise ControlError("group-servers")
    text = (before or b"").decode("utf-8", "surrogateescape")
    try:
        return ldirectord_edit.add_service(text, addresses[0], servers).encode("utf-8", "surrogateescape")
    except ldirectord_edit.LvsEditError as error:
        raise ControlError(error.code, path=LDIRECTORD_CF, **error.message_args) from None


def read_group_definition(config_dir: Path, versions: VersionStore, name: str) -> GroupConfigInfo:
    """Return a group's definition from the configuration. Raise ControlError if `name` identifies no group."""
    files = _decode_files(versions.read_files())
    index, group = _find_group(name, files)
    nodes = {line.node for line in haresources.parse(files.haresources)[0]}
    options = next((entry for entry in _parse_group_options(files) if entry.group == group.name), None)
    return msgspec.convert(
        {
            "preferred_node": group.node,
            "resources": [resource_spec.format_spec(item) for item in group_edit.list_resources(files, index)],
            "note": _replace_invalid_utf8(haresources_edit.get_comment(files.haresources, index, nodes)),
            "exclusive": options.exclusive if options else None,
            "title": options.title if options else "",
        },
        GroupConfigInfo,
    )


def _decode_files(texts: FileContents) -> GroupFiles:
    return GroupFiles(
        *((texts[name] or b"").decode("utf-8", "surrogateescape") for name in ("haresources", "hbcore.yaml"))
    )


def _require_valid_files(config_dir: Path, files: GroupFiles) -> None:
    problems: list[Problem] = [*haresources.parse(files.haresources)[1]]
    if files.yaml:
        problems += hbcore_yaml.parse(files.yaml)[1]
    for problem in problems:
        if problem.severity is Severity.ERROR:
            location = f"{config_dir / problem.location.file}:{problem.location.line}"
            raise ControlError(
                "group-config-invalid", location=location, error=format_message(problem.code, **dict(problem.args))
            )


def _add_group(args: argparse.Namespace, old: GroupFiles, nodes: Sequence[str], config_dir: Path) -> _Edited:
    groups = haresources.parse(old.haresources)[0]
    if args.prefer:
        preferred_node = name_matching.resolve_name("node", args.prefer, nodes) if nodes else args.prefer
    elif nodes:
        preferred_node = min(nodes, key=lambda node: sum(group.node == node for group in groups))
    else:
        raise ControlError("group-no-preferred-node", path=config_dir / "ha.cf")
    resources = [_store_spec(spec) for spec in args.resources]
    new = group_edit.add(old, [preferred_node, *(item.word for item in resources)], _collapse_whitespace(args.note))
    new = _apply_options(args, new, len(groups), resources, resources, config_dir)
    return group_edit.apply_default_failback(new, len(groups), args.exclusive), resources


def _edit_group(args: argparse.Namespace, old: GroupFiles, nodes: Sequence[str], config_dir: Path) -> _Edited:
    index, group = _find_group(args.group, old)
    current = group_edit.list_resources(old, index)
    dropped = [_find_resource_index(name, group, current) for name in args.drop]
    if len(set(dropped)) == len(current) and not args.add:
        titles = {entry.group: entry.title for entry in _parse_group_options(old)}
        raise ControlError("group-last-resource", group=titles.get(group.name) or group.name)
    added = [
        (
            _find_insert_index(spec, group) if after is None else _find_resource_index(after, group, current),
            _store_added_spec(spec, [current[n] for n in dropped]),
        )
        for spec, after in args.add
    ]
    changed = {_find_resource_index(name, group, current): spec for name, spec in args.changed}
    replaced = {n: _store_spec(spec, current[n]) for n, spec in changed.items()}
    edit = GroupEdit(
        preferred_node=name_matching.resolve_name("node", args.prefer, nodes) if args.prefer else "",
        comment=None if args.note is None else _collapse_whitespace(args.note),
        replaced={n: item.word for n, item in replaced.items()},
        removed=dropped,
        added=[(n, item.word) for n, item in added],
    )
    moved = {current[n].word for n in dropped}
    resources = [*(item for _, item in added), *replaced.values()]
    new_resources = [*(item for _, item in added if item.word not in moved), *replaced.values()]
    return _apply_options(
        args, group_edit.edit(old, index, edit), index, resources, new_resources, config_dir
    ), resources


def _delete_group(args: argparse.Namespace, old: GroupFiles, nodes: Sequence[str], config_dir: Path) -> _Edited:
    return group_edit.delete(old, _find_group(args.group, old)[0], keep_comments=args.keep_comments), ()


def _validate_title(title: str | None) -> str | None:
    """Return `title`, or raise ControlError if it is not a valid display name for a group."""
    if title and hbcore_yaml.TITLE_PATTERN.fullmatch(title) is None:
        raise ControlError("yaml-group-name", title=title)
    return title


def _apply_options(
    args: argparse.Namespace,
    files: GroupFiles,
    index: int,
    resources: Sequence[StoredResource],
    new_resources: Sequence[StoredResource],
    config_dir: Path,
) -> GroupFiles:
    """Apply --name, --exclusive and --policy to the group at `index`, and set the `params` of `resources`.

    The `new_resources` also get the timeouts that their agents recommend, if those exceed the defaults.
    """
    groups, problems = haresources.parse(files.haresources)
    if any(problem.severity is Severity.ERROR for problem in problems):
        return files  # the preview reports the errors
    group = groups[index]
    current = group_edit.list_resources(files, index)
    indexes = {item.word: n for n, item in enumerate(current)}
    new_indexes = [indexes[item.word] for item in new_resources if item.word in indexes]
    policies = {n: _get_advised_timeouts(group.resources[n], config_dir) for n in new_indexes}
    for text in args.policy:
        match = _POLICY_OPTION.fullmatch(text)
        if match is None:
            raise ControlError("group-bad-policy", value=text)
        policies.setdefault(_find_resource_index(match[1], group, current), {})[match[2]] = match[3]
    nonempty = {n: policy for n, policy in policies.items() if policy}
    files = group_edit.edit(
        files, index, GroupEdit(exclusive=args.exclusive, title=_validate_title(args.name), policies=nonempty)
    )
    for item in resources:
        if item.word in indexes:  # otherwise it was both changed and dropped
            files = group_edit.set_params(files, index, indexes[item.word], item.params)
    return files


def _get_advised_timeouts(resource: Resource, config_dir: Path) -> dict[str, str]:
    """Return the timeouts of an OCF agent or systemd unit that exceed the defaults.

    The keys are those of hbcore.yaml, and the values are seconds.
    """
    agent = find_agent(resource, AgentPaths(config_dir)) if resource.address is None else None
    if not isinstance(agent, ResolvedAgent) or agent.kind not in (AgentClass.OCF, AgentClass.SYSTEMD):
        return {}
    timeouts_s: Mapping[str, int] = (
        metadata.read_advised_timeouts(agent.path)
        if agent.kind is AgentClass.OCF
        else metadata.read_unit_timeouts(agent.path, UNIT_DIRS)
    )
    return {
        key: str(timeouts_s[action])
        for key, action, default_ns in _TIMEOUT_DEFAULTS
        if timeouts_s.get(action, 0) * SECOND > default_ns
    }


def _find_group(query: str, files: GroupFiles) -> tuple[int, GroupLine]:
    groups = haresources.parse(files.haresources)[0]
    titles = {options.group: options.title for options in _parse_group_options(files)}
    names = [group.name for group in groups]
    index = names.index(
        name_matching.resolve_group(query, {name: titles.get(name, "") for name in names}, allow_prefix=False)
    )
    return index, groups[index]


def _replace_invalid_utf8(note: str) -> str:
    """Replace the undecodable bytes of a comment from a file that is not UTF-8."""
    return note.encode("utf-8", "surrogateescape").decode("utf-8", "replace")


def _parse_group_options(files: GroupFiles) -> tuple[GroupOptions, ...]:
    return hbcore_yaml.parse(files.yaml)[0].groups if files.yaml else ()


def _find_resource_index(query: str, group: GroupLine, resources: Sequence[StoredResource]) -> int:
    """Return the index of a resource in its group.

    `query` is its name in `hbctl status`, its text in haresources, or its spec from `read_group_definition`.
    """
    for texts in ([item.word for item in resources], [resource_spec.format_spec(item) for item in resources]):
        if query in texts:
            return texts.index(query)
    names = [resource.name for resource in group.resources]
    return names.index(name_matching.resolve_name("resource", mask_secrets(query), names))


def _store_spec(spec: str, previous: StoredResource | None = None) -> StoredResource:
    """Return how `spec` is stored, or raise ControlError if it cannot be. `previous` is the resource it replaces."""
    try:
        stored = resource_spec.store_spec(spec, previous)
    except resource_spec.MaskedValueError:
        raise ControlError("group-masked", mask=MASK) from None
    except resource_spec.ArgumentOrderError:
        raise ControlError("group-argument-order", value=mask_secrets(spec)) from None
    if haresources_edit.list_words(f"node {stored.word}\n") != [["node", stored.word]]:
        raise ControlError("group-bad-resource", value=mask_secrets(spec))
    if any(not value.isprintable() or len(value.encode()) > MAX_SECRET_BYTES for _, value in stored.new_secrets):
        raise ControlError("group-bad-secret", limit=MAX_SECRET_BYTES)
    return stored


def _store_added_spec(spec: str, dropped: Sequence[StoredResource]) -> StoredResource:
    """Like `_store_spec`. A resource that is dropped and added again is being moved, and keeps its `params`."""
    for item in dropped:
        if spec in (item.word, resource_spec.format_spec(item)):
            return item
    same_agent = [item for item in dropped if item.word.partition("::")[0] == spec.partition("::")[0]]
    return _store_spec(spec, same_agent[0] if len(same_agent) == 1 else None)


def _find_insert_index(spec: str, group: GroupLine) -> int:
    """Return the index of the resource after which to insert `spec`, or -1 for the front.

    An address goes after the last address, and any other resource at the end.
    """
    if address.looks_like_ipv4(spec) or address.looks_like_ipv6(spec):
        indexes = [index for index, resource in enumerate(group.resources) if resource.address is not None]
        return max(indexes, default=-1)  # the first address must precede the resources that need it
    return len(group.resources) - 1


def _collapse_whitespace(note: str | None) -> str:
    return " ".join((note or "").split())
