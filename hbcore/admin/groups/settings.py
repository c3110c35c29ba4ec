"""Interpret the parts of a request that mean the same to hbcored and to Pacemaker."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Literal, TypeVar

from msgspec import Struct

from hbcore.admin import name_matching
from hbcore.api.errors import ControlError
from hbcore.api.requests.group import EditGroup
from hbcore.api.requests.resource import META_PREFIX, PolicySettings
from hbcore.api.schema.replication import ConfigFinding
from hbcore.config.edit.resource_spec import parse_kind
from hbcore.config.parsers import hbcore_yaml, params
from hbcore.config.storage_order import find_storage_position, find_waiting_storage, may_use_storage
from hbcore.config.syntax import values
from hbcore.config.syntax.values import ParseFailure, format_config_time, parse_bool, parse_int
from hbcore.group_options import GROUP_OPTIONS
from hbcore.messages.coded_text import coded
from hbcore.model.config import DEFAULT_RESOURCE_POLICY
from hbcore.redact import mask_secrets

T = TypeVar("T")
Policy = dict[str, str]  # values by key in hbcore.yaml; "" restores the default

_POLICY_OPTION = re.compile(r"(.+):([a-z_]+|meta\.[\w.-]+)=(.*)")
_PACEMAKER_POLICY_KEYS = ("promote_timeout", "demote_timeout", "promoted_monitor_interval")
_POLICY_KEYS = tuple(key for key in PolicySettings.__struct_fields__ if key not in (*_PACEMAKER_POLICY_KEYS, "meta"))
_PACEMAKER_REFUSALS = {  # the message code for each key that only hbcored has
    "settle": "pcmk-no-settle",
    "kill_after": "pcmk-no-kill-after",
    "has_status": "pcmk-needs-status",
    "per_node": "pcmk-no-per-node",
}


class Member(Struct, frozen=True):
    """An existing resource: its name, and the texts in haresources syntax that also identify it."""

    name: str
    texts: tuple[str, ...]


class MemberChanges(Struct, frozen=True):
    """The changes to the resources of a group. Existing resources are identified by their index.

    `moved` is applied first, and the other fields have the indexes that result from it.

    Attributes:
        moved: (predecessor, resource) for each resource that changes its position.
        replaced: The new text of each replaced resource.
        dropped: The resources to remove.
        added: (predecessor, text) for each new resource. -1 is the front, and None the default position.
    """

    moved: list[tuple[int, int]]
    replaced: dict[int, str]
    dropped: list[int]
    added: list[tuple[int | None, str]]


def find_member(query: str, members: Sequence[Member], *, allow_prefix: bool = True) -> int:
    """Return the index of a resource in its group. Raises ControlError if it is unknown or ambiguous."""
    names = [member.name for member in members]
    given = mask_secrets(query)
    if len(matches := _list_matches(query, members)) > 1:
        raise ControlError("ambiguous-resource", value=given, matches=", ".join(names[n] for n in matches))
    resolve = name_matching.resolve_name if allow_prefix else name_matching.resolve_full_name
    return matches[0] if matches else names.index(resolve("resource", given, names))


def find_predecessor(after: str | None, members: Sequence[Member]) -> int | None:
    """Return the index of the resource that `--after` names: -1 for "", the front, and None if it was not given."""
    if after is None:
        return None
    return find_member(after, members) if after else -1


def refuse_appended_storage(spec: str, members: Sequence[Member]) -> None:
    """Refuse to put storage after a service by default. Only the administrator knows which one needs the other."""
    resource = parse_kind(spec)
    if resource is None or not resource.is_storage:
        return
    resources = [parse_kind(member.texts[0]) for member in members]
    position = find_storage_position(resources)
    if position < len(members):
        service = members[position].name
        if waiting := find_waiting_storage(list(filter(None, resources[:position])), resource):
            position = resources.index(waiting)  # a volume group also precedes the mounts of its volumes
        after = members[position - 1].name if position else ""
        raise ControlError(
            "storage-needs-position",
            service=service,
            after=shlex.quote(after),
            last=shlex.quote(members[-1].name),
        )


def is_in_position(index: int, after: int | None, members: Sequence[Member]) -> bool:
    """True if an existing resource satisfies `--after`. Others may lie between them, but no service before storage."""
    if after is None or after >= index:
        return after in (None, index)
    *between, resource = (parse_kind(member.texts[0]) for member in members[after + 1 : index + 1])
    return resource is None or not resource.is_storage or not any(map(may_use_storage, between))


def find_resource(query: str, groups: Mapping[str, Sequence[Member]]) -> tuple[str, int]:
    """Return the key in `groups` of the only group that has a resource, and the resource's index in it.

    Raises:
        ControlError: The resource is unknown or ambiguous, or several groups have it.
    """
    owners = [name for name, members in groups.items() if _list_matches(query, members)]
    if len(owners) > 1:
        raise ControlError("resource-in-groups", resource=mask_secrets(query), groups=", ".join(owners))
    if not owners:
        names = [member.name for members in groups.values() for member in members]
        raise name_matching.make_unknown_error("resource", mask_secrets(query), names)
    _require_single_instance(query, groups[owners[0]])
    return owners[0], find_member(query, groups[owners[0]])


def find_member_or_position(query: str, members: Sequence[Member]) -> int:
    """Like `find_member`, but also accept a position in the start order, counted from 1."""
    positions = [str(number) for number in range(1, len(members) + 1)]
    if query in positions and not _list_matches(query, members):
        return positions.index(query)
    return find_member(query, members)


def _require_single_instance(query: str, members: Sequence[Member]) -> None:
    """Refuse a query that would match another resource if the request were repeated.

    `named` is the whole text of one resource, but becomes the name of `named::x=1` once that one is alone.
    """
    instances = [member.name for member in members if member.texts[0].partition("::")[0] == query]
    if len(instances) > 1 and query not in instances:
        raise ControlError("ambiguous-resource", value=mask_secrets(query), matches=", ".join(instances))


def _list_matches(query: str, members: Sequence[Member]) -> list[int]:
    """Return the indexes of the resources of one group that `query` names without abbreviation.

    A resource is called Filesystem while it is the only one, and Filesystem::/dev/a while the group has another. Both
    names match in both cases, or a removal would take an existing resource for one that is already gone.
    """
    if identical := [index for index, member in enumerate(members) if query in member.texts]:
        return identical[:1]
    tests: tuple[Callable[[Member], bool], ...] = (
        lambda member: member.name == query,
        lambda member: member.name.lower() in (query.lower(), f"{query.lower()}.service"),
        lambda member: "::" in query and any(text.startswith(f"{query}::") for text in member.texts),
        lambda member: "::" in member.name and member.name.partition("::")[0].rpartition(":")[2] == query,
    )
    matches = ([index for index, member in enumerate(members) if test(member)] for test in tests)
    return next(filter(None, matches), [])


def resolve_changes(request: EditGroup, members: Sequence[Member], notes: list[ConfigFinding]) -> MemberChanges:
    """Resolve the resources that a request names, and leave out the changes that have already been made.

    Raises:
        ControlError: A resource to replace, or a predecessor, is unknown.
    """
    sequence = _resolve_start_order(request, members)
    members = [members[index] for index in sequence]
    indexes = {text: index for index, member in enumerate(members) for text in member.texts}
    changes = MemberChanges(_list_moves(sequence), {}, [], [])
    for name in request.drop:
        _require_single_instance(name, members)
        with ignore_unknown(notes, request.group):
            changes.dropped.append(find_member(name, members, allow_prefix=False))
    for old, new in request.set:
        try:
            changes.replaced[find_member(old, members, allow_prefix=new not in indexes)] = new
        except ControlError:
            if new not in indexes:
                raise
    latest: dict[int | None, int] = {}  # additions with one predecessor follow each other
    for item in request.add:
        after = find_predecessor(item.after, members)
        index = indexes.get(item.resource)
        if index is not None and index not in (*changes.dropped, *changes.replaced):
            if is_in_position(index, after, members) or latest.get(after) == index - 1:
                latest[after] = index
                continue
            changes.dropped.append(index)  # it is moved
        changes.added.append((after, item.resource))
    return MemberChanges(changes.moved, changes.replaced, list(dict.fromkeys(changes.dropped)), changes.added)


def _resolve_start_order(request: EditGroup, members: Sequence[Member]) -> list[int]:
    """Return all indexes in their new start order. Resources that `start_order` omits keep their positions."""
    replacements = {old: new for old, new in request.set if not _list_matches(old, members)}  # already made
    listed = list(dict.fromkeys(find_member(replacements.get(name, name), members) for name in request.start_order))
    remaining = iter(listed)
    return [next(remaining) if index in listed else index for index in range(len(members))]


def _list_moves(sequence: Sequence[int]) -> list[tuple[int, int]]:
    """Return the (predecessor, index) pairs that turn ascending indexes into `sequence`."""
    moves = []
    last_kept = -1
    for index in sequence:
        if index < last_kept:
            moves.append((last_kept, index))
        else:
            last_kept = index
    return moves


@contextmanager
def ignore_unknown(notes: list[ConfigFinding], location: str) -> Iterator[None]:
    """Turn an unknown group or resource into a note, for a removal: what does not exist is already removed."""
    try:
        yield
    except ControlError as error:
        if error.code not in ("unknown-group", "unknown-resource"):
            raise
        notes.append(make_absence_note(error, location))


def make_finding(severity: Literal["note", "warning"], code: str, **args: object) -> ConfigFinding:
    """Return a remark about hbcore.yaml for a preview."""
    return ConfigFinding(severity=severity, code=code, text=coded(code, **args), location="hbcore.yaml")


def make_instance_warning(resource: str, group: str, location: str) -> ConfigFinding:
    """Return the warning that a new resource has the same agent as the existing `resource`."""
    text = coded("resource-second-instance", resource=resource, group=group)
    return ConfigFinding(severity="warning", code="resource-second-instance", text=text, location=location)


def make_rename_note(request: EditGroup, location: str) -> ConfigFinding:
    """Return the note for a rename whose old name is unknown, and whose result is already in place."""
    text = coded("group-already-renamed", old=request.group, group=request.settings.name)
    return ConfigFinding(severity="note", code="group-already-renamed", text=text, location=location)


def make_absence_note(error: ControlError, location: str) -> ConfigFinding:
    """Return the note for a removal that has nothing to do. `error` says what exists instead."""
    text = coded("nothing-to-remove", reason=error.coded)
    return ConfigFinding(severity="note", code="nothing-to-remove", text=text, location=location)


def parse_policy(settings: PolicySettings, *, is_pacemaker: bool = False) -> Policy:
    """Return the given settings in the notation of hbcore.yaml. Raises ControlError if one is invalid."""
    options = {
        key: (value, f"--{key.replace('_', '-')}")
        for key in (*_POLICY_KEYS, *_PACEMAKER_POLICY_KEYS)
        if (value := getattr(settings, key)) is not None
    }
    options |= {META_PREFIX + name: (value, "--meta") for name, value in parse_meta(settings.meta).items()}
    return {key: _parse_policy_value(key, *given, is_pacemaker=is_pacemaker) for key, given in options.items()}


def parse_meta(texts: Sequence[str]) -> dict[str, str]:
    """Parse the NAME=VALUE texts of `--meta`. Raises ControlError if one has another form."""
    if not all("=" in text[1:] for text in texts):
        raise ControlError("pcmk-meta-form")
    return {name: value for name, _, value in (text.partition("=") for text in texts)}


def parse_policy_options(
    texts: Sequence[str], members: Sequence[Member], *, is_pacemaker: bool = False
) -> dict[int, Policy]:
    """Parse RESOURCE:KEY=VALUE texts into the policy of each resource, by index. Raises ControlError."""
    policies: dict[int, Policy] = {}
    for text in texts:
        match = _POLICY_OPTION.fullmatch(text)
        if match is None or not (match[2] in _POLICY_KEYS or _is_pacemaker_key(match[2])):
            extra = [*_PACEMAKER_POLICY_KEYS, f"{META_PREFIX}NAME"] if is_pacemaker else []
            raise ControlError("group-bad-policy", value=text, keys=", ".join([*_POLICY_KEYS, *extra]))
        resource, key, value = match.groups()
        policy = policies.setdefault(find_member_or_position(resource, members), {})
        policy[key] = _parse_policy_value(key, value, key, is_pacemaker=is_pacemaker)
    return policies


def refuse_pacemaker_options(given: Mapping[str, object]) -> None:
    """Raise ControlError if any of these options, which hbcored does not have, has a value."""
    if option := next((option for option, value in given.items() if value), None):
        raise ControlError("only-pacemaker", option=option)


def _is_pacemaker_key(key: str) -> bool:
    return key in _PACEMAKER_POLICY_KEYS or key.startswith(META_PREFIX)


def _parse_policy_value(key: str, value: str, option: str, *, is_pacemaker: bool) -> str:
    refuse_pacemaker_options({option: _is_pacemaker_key(key) and not is_pacemaker})
    if is_pacemaker and key in _PACEMAKER_REFUSALS:
        raise ControlError(_PACEMAKER_REFUSALS[key], option=option)
    if not value or (key, value) == ("monitor_interval", hbcore_yaml.MONITOR_NEVER) or key.startswith(META_PREFIX):
        return value
    if key == "on_fail":
        if value not in hbcore_yaml.ON_FAIL_CHOICES:
            raise ControlError("option-choice", option=option, allowed=", ".join(hbcore_yaml.ON_FAIL_CHOICES))
        return value
    if key in hbcore_yaml.POLICY_FLAGS:
        flag = parse_bool(value)
        if isinstance(flag, ParseFailure):
            raise ControlError("option-choice", option=option, allowed="true, false")
        return format_policy_flag(key, flag=flag)
    if key == "restarts":
        return str(_require_valid(parse_int(value, 0, hbcore_yaml.MAX_RESTARTS), option))
    return parse_duration(value, option)


def format_policy_flag(key: str, *, flag: bool) -> str:
    """Return "true" or "false" for a boolean key of a policy, or "" if `flag` is its default."""
    return "" if flag == getattr(DEFAULT_RESOURCE_POLICY, key) else str(flag).lower()


def parse_duration(value: str, option: str) -> str:
    """Convert a duration such as "2m" to the notation of hbcore.yaml. Raises ControlError if it is invalid or 0."""
    return format_config_time(_require_valid(values.parse_duration(value), option))


def parse_group_options(given: Mapping[str, str]) -> dict[str, str]:
    """Return the values of `GROUP_OPTIONS` to write to hbcore.yaml. Raises ControlError if one is invalid."""
    parsed = dict(given)
    for key, text in given.items():
        if key not in GROUP_OPTIONS:
            raise ControlError("option-choice", option="options", allowed=", ".join(GROUP_OPTIONS))
        if text:
            option = GROUP_OPTIONS[key]
            value = _require_valid(hbcore_yaml.parse_option_value(option, text), f"--{option.name}")
            parsed[key] = " ".join(text.split()) if value.delay_ns else value.word
    return parsed


def _require_valid(parsed: T | ParseFailure, option: str) -> T:
    if isinstance(parsed, ParseFailure):
        raise ControlError(parsed.code, **{**dict(parsed.args), "option": option})
    return parsed


def decode_params(given: Mapping[str, bytes]) -> dict[str, str]:
    """Return the parameters of a request as text. Raises ControlError if a name or a value is invalid."""
    decoded = {name: value.decode("utf-8", "replace") for name, value in given.items()}
    for name, value in decoded.items():
        if params.PARAMETER_NAME.fullmatch(name) is None:
            raise ControlError("param-name", name=name)
        if "\0" in value or value.encode() != given[name]:
            raise ControlError("param-value", name=name, limit=params.MAX_VALUE_BYTES)
    return decoded
