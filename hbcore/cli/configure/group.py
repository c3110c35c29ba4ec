"""`hbctl group add | edit | delete`: groups in the files of a configuration directory.

Owns the way from typed words to the texts that result: names, places, and the times that agents advise. Invariant:
files with errors are not edited. Must not know how a text is changed (hbcore.config.edit.group_edit), nor how files are
replaced (hbcore.admin.change.changeset).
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
from hbcore.config.edit import group_edit, haresources_edit, ldirectord_edit
from hbcore.config.edit.group_edit import GroupEdit, GroupFiles
from hbcore.config.parsers import ha_cf, haresources, hbcore_yaml
from hbcore.config.parsers.haresources import GroupLine
from hbcore.config.parsers.hbcore_yaml import GroupOptions
from hbcore.config.syntax import address
from hbcore.host.storage.config_versions import LDIRECTORD_CF, FileContents, VersionStore
from hbcore.messages import format_message
from hbcore.model.config import DEFAULT_RESOURCE_POLICY, SECOND, Problem, Resource, Severity
from hbcore.redact import MASK

_CARE = re.compile(r"(.+):([a-z_]+)=(.+)")
# hbcore.yaml's word, the agent's action, and what we give it without a word
_TIMES = (
    ("start", "start", DEFAULT_RESOURCE_POLICY.start_ns),
    ("stop", "stop", DEFAULT_RESOURCE_POLICY.stop_ns),
    ("status", "monitor", DEFAULT_RESOURCE_POLICY.status_ns),
)


def group(args: argparse.Namespace) -> int:
    """Exit code. Raises ControlError for names that mean nothing here, and for files that cannot be edited."""
    folder = Path(args.config).absolute()
    versions = VersionStore(folder)
    versions.complete_pending()
    _refuse_masks(args.words)
    args.line = line(args.words)
    before, after = changed(args, folder, versions)
    return confirm.change(args, versions, before, after)


def line(words: Sequence[str]) -> str:
    """The command line with these words behind `hbctl group`, for people and histories."""
    return shlex.join(["hbctl", "group", *map(haresources.mask_secrets, words)])


def parsed(words: Sequence[str]) -> argparse.Namespace:
    """`words`: those behind `hbctl group`. Raises ControlError where they mean no change."""
    args = remote_argv.parsed(["group", *words])
    if args.act not in parser.EDITS:
        raise ControlError("draft-words", why=args.act)
    _refuse_masks(words)
    return args


def _refuse_masks(words: Sequence[str]) -> None:
    """A line that was copied from where passwords are hidden."""
    if any(f"={MASK}" in word for word in words):
        raise ControlError("group-masked", mask=MASK)


def changed(args: argparse.Namespace, folder: Path, versions: VersionStore) -> tuple[FileContents, FileContents]:
    """The files before and after. Raises ControlError as `group`."""
    if args.act == "undo":
        return config.before_last(folder, versions)
    for option in parser.RELATIONS:
        if getattr(args, option.replace("-", "_"), None) is not None:
            raise ControlError("only-pacemaker", option=f"--{option}")
    before = versions.read_files()
    old = _files(before)
    _readable(folder, old)
    nodes = [one.word for one in ha_cf.parse((before["ha.cf"] or b"").decode("utf-8", "replace"))[0].nodes]
    try:
        new = {"add": _added, "edit": _edited, "delete": _deleted}[args.act](args, old, nodes, folder)
    except group_edit.UnsafeEditError:
        raise ControlError("group-unsafe", act=args.act) from None
    after = {**before, "haresources": new.haresources.encode("utf-8", "surrogateescape")}
    if servers := getattr(args, "servers", ""):
        after[LDIRECTORD_CF] = _balanced(args, before[LDIRECTORD_CF], re.split(r"[\s,]+", servers.strip()))
    if new.yaml != old.yaml:
        after["hbcore.yaml"] = new.yaml.encode("utf-8", "surrogateescape")
    return before, after


def _balanced(args: argparse.Namespace, before: bytes | None, servers: Sequence[str]) -> bytes:
    """ldirectord.cf with a service on the group's first address. Raises ControlError."""
    addresses = [one.partition("/")[0] for one in args.resources if address.looks_like_ipv4(one)]
    addresses += [one.partition("/")[0] for one in args.resources if address.looks_like_ipv6(one)]
    if not addresses or not any(one.partition("::")[0] == LDIRECTORD for one in args.resources):
        raise ControlError("group-servers")
    text = (before or b"").decode("utf-8", "surrogateescape")
    try:
        return ldirectord_edit.add_service(text, addresses[0], servers).encode("utf-8", "surrogateescape")
    except ldirectord_edit.LvsEditError as why:
        raise ControlError(why.code, path=LDIRECTORD_CF, **why.message_args) from None


def written(folder: Path, versions: VersionStore, name: str) -> GroupConfigInfo:
    """A group as the files have it. Raises ControlError."""
    files = _files(versions.read_files())
    place, found = _find(name, files)
    nodes = {one.node for one in haresources.parse(files.haresources)[0]}
    said = next((tag for tag in _tags(files) if tag.group == found.name), None)
    weight = "auto" if said is None or said.weight is None else str(said.weight)
    return msgspec.convert(
        {
            "home": found.node, "resources": haresources_edit.list_words(files.haresources)[place][1:],
            "note": _readable_note(haresources_edit.get_comment(files.haresources, place, nodes)), "weight": weight,
            "title": said.title if said else "",
        },
        GroupConfigInfo,
    )  # fmt: skip


def _files(texts: FileContents) -> GroupFiles:
    return GroupFiles(
        *((texts[name] or b"").decode("utf-8", "surrogateescape") for name in ("haresources", "hbcore.yaml"))
    )


def _readable(folder: Path, files: GroupFiles) -> None:
    problems: list[Problem] = [*haresources.parse(files.haresources)[1]]
    if files.yaml:
        problems += hbcore_yaml.parse(files.yaml)[1]
    for one in problems:
        if one.severity is Severity.ERROR:
            where = f"{folder / one.location.file}:{one.location.line}"
            raise ControlError("group-wrong", where=where, what=format_message(one.code, **dict(one.args)))


def _added(args: argparse.Namespace, old: GroupFiles, nodes: Sequence[str], folder: Path) -> GroupFiles:
    groups = haresources.parse(old.haresources)[0]
    if args.home:
        home = name_matching.resolve_name("node", args.home, nodes) if nodes else args.home
    elif nodes:
        home = min(nodes, key=lambda node: sum(group.node == node for group in groups))
    else:
        raise ControlError("group-home", path=folder / "ha.cf")
    new = group_edit.add(old, [home, *map(_word, args.resources)], _line(args.note))
    new = _cared(args, new, len(groups), range(len(args.resources)), folder)
    return group_edit.apply_default_failback(new, len(groups), args.weight)


def _edited(args: argparse.Namespace, old: GroupFiles, nodes: Sequence[str], folder: Path) -> GroupFiles:
    place, group = _find(args.group, old)
    words = haresources_edit.list_words(old.haresources)[place][1:]
    dropped = [_resource(name, group, words) for name in args.drop]
    if len(set(dropped)) == len(words) and not args.add:
        raise ControlError("group-last-resource", group=group.name)
    added = [
        (_behind(word, group) if after is None else _resource(after, group, words), _word(word))
        for word, after in args.add
    ]
    wanted = GroupEdit(
        preferred_node=name_matching.resolve_name("node", args.home, nodes) if args.home else "",
        comment=None if args.note is None else _line(args.note),
        replaced={_resource(name, group, words): _word(word) for name, word in args.changed},
        removed=dropped,
        added=added,
    )
    new = group_edit.edit(old, place, wanted)
    moved = {words[place] for place in dropped}
    fresh = {word for _, word in added if word not in moved} | {word for _, word in args.changed}
    now = haresources.parse(new.haresources)[0][place : place + 1]  # none where a new word is wrong
    places = [n for group in now for n, one in enumerate(group.resources) if haresources.format_resource(one) in fresh]
    return _cared(args, new, place, places, folder)


def _deleted(args: argparse.Namespace, old: GroupFiles, nodes: Sequence[str], folder: Path) -> GroupFiles:
    return group_edit.delete(old, _find(args.group, old)[0], keep_comments=args.keep_comments)


def _title(given: str | None) -> str | None:
    """Raises ControlError for what is no name of a group."""
    if given and hbcore_yaml.TITLE_PATTERN.fullmatch(given) is None:
        raise ControlError("yaml-title", title=given)
    return given


def _cared(args: argparse.Namespace, files: GroupFiles, place: int, fresh: Sequence[int], folder: Path) -> GroupFiles:
    """With --care and --weight, and the times that the agents of new resources advise, where those are longer."""
    groups, problems = haresources.parse(files.haresources)
    if any(one.severity is Severity.ERROR for one in problems):
        return files  # the review says what is wrong
    group = groups[place]
    cares: dict[int, dict[str, str]] = {n: _advised(group.resources[n], folder) for n in fresh}
    words = haresources_edit.list_words(files.haresources)[place][1:]
    for text in args.care:
        said = _CARE.fullmatch(text)
        if said is None:
            raise ControlError("group-care", given=text)
        cares.setdefault(_resource(said[1], group, words), {})[said[2]] = said[3]
    said_of = {n: care for n, care in cares.items() if care}
    return group_edit.edit(files, place, GroupEdit(weight=args.weight, title=_title(args.name), policies=said_of))


def _advised(resource: Resource, folder: Path) -> dict[str, str]:
    agent = find_agent(resource, AgentPaths(folder)) if resource.address is None else None
    if not isinstance(agent, ResolvedAgent) or agent.kind not in (AgentClass.OCF, AgentClass.SYSTEMD):
        return {}
    advice: Mapping[str, int] = (
        metadata.read_advised_timeouts(agent.path)
        if agent.kind is AgentClass.OCF
        else metadata.read_unit_timeouts(agent.path, UNIT_DIRS)
    )
    return {word: str(advice[action]) for word, action, ours in _TIMES if advice.get(action, 0) * SECOND > ours}


def _find(given: str, files: GroupFiles) -> tuple[int, GroupLine]:
    groups = haresources.parse(files.haresources)[0]
    titles = {tag.group: tag.title for tag in _tags(files)}
    known = [group.name for group in groups]
    place = known.index(
        name_matching.resolve_group(given, {name: titles.get(name, "") for name in known}, allow_prefix=False)
    )
    return place, groups[place]


def _readable_note(note: str) -> str:
    """Where the file is not in UTF-8."""
    return note.encode("utf-8", "surrogateescape").decode("utf-8", "replace")


def _tags(files: GroupFiles) -> tuple[GroupOptions, ...]:
    return hbcore_yaml.parse(files.yaml)[0].groups if files.yaml else ()


def _resource(given: str, group: GroupLine, words: Sequence[str]) -> int:
    """Its place in the group, by its name in `hbctl status` or as it is written. `words`: those of the file."""
    if given in words:
        return words.index(given)
    known = [resource.name for resource in group.resources]
    return known.index(name_matching.resolve_name("resource", given, known))


def _word(given: str) -> str:
    """Raises ControlError where haresources would read something else there: it has no quotes."""
    if haresources_edit.list_words(f"node {given}\n") != [["node", given]]:
        raise ControlError("group-word", given=given)
    return given


def _behind(word: str, group: GroupLine) -> int:
    """An address goes behind the last one, anything else to the end."""
    if address.looks_like_ipv4(word) or address.looks_like_ipv6(word):
        places = [place for place, resource in enumerate(group.resources) if resource.address is not None]
        return max(places, default=-1)  # before all that needs one
    return len(group.resources) - 1


def _line(note: str | None) -> str:
    return " ".join((note or "").split())
