"""Work out the overrides that are committed with a version: `StoredVersion.overrides` (docs/decisions/0061)."""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.base import Message
from hbcore.config.load import parse_draft
from hbcore.engine.operator import planner, undo
from hbcore.engine.operator.overrides import GROUP_KINDS, OverrideSet
from hbcore.host.storage import node_state
from hbcore.host.storage.config_versions import FileContents, StoredVersion
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import GroupDef
from hbcore.model.group_identity import GroupMatch, derive_bindings, match_groups, resolve_identities
from hbcore.model.omission import derive_omissions
from hbcore.model.override import HomeOverride, Override, Tombstone
from hbcore.model.undo import Setting, SettingKind, StateChange
from hbcore.paths import get_state_dir


def match_files(before: FileContents, after: FileContents, known: Mapping[str, str] | None = None) -> GroupMatch:
    """Apply `match_groups` to the groups in these files."""
    return match_groups(parse_draft(before).groups, parse_draft(after).groups, known)


def describe_conflict(match: GroupMatch) -> Message | None:
    """Return the refusal of an ambiguous edit, or None if it is not ambiguous."""
    if match.conflict is None:
        return None
    group = match.conflict.group
    previous = match.conflict.previous.display_name
    return make_message("change-group-ambiguous", line=group.location.line, resource=group.name, previous=previous)


def find_predecessors(head: StoredVersion, target: StoredVersion) -> dict[str, str]:
    """Return the `GroupMatch.predecessors` of the groups that a rollback to `target` keeps."""
    current = resolve_identities(parse_draft(head.files).groups, read_overrides(head).all())
    names = {identity: name for name, identity in current.items()}
    earlier = resolve_identities(parse_draft(target.files).groups, target.overrides)
    return {name: names[identity] for name, identity in earlier.items() if identity in names}


def list_returning_groups(head: StoredVersion, target: StoredVersion) -> tuple[StateChange, ...]:
    """Return an unset home for each deleted group that a return to `target` brings back, for `derive_overrides`.

    Its earlier home is not looked up, because its services may have run elsewhere since.

    Raises:
        ControlError: Another group now has the name or first resource of a deleted group with manual failover.
    """
    current = {group.name: group for group in parse_draft(head.files).groups}
    surviving = find_predecessors(head, target)
    predecessors = match_files(head.files, target.files, surviving).predecessors
    homes = []
    for group in parse_draft(target.files).groups:
        if group.name in surviving:
            continue
        replacement = current.get(predecessors.get(group.name, group.name))
        if replacement is None:
            homes.append(StateChange(SettingKind.HOME, group.name, Setting()))
        elif group.has_manual_failover and not group.movable_services <= replacement.movable_services:
            raise ControlError("change-group-replaced", group=group.display_name, other=replacement.display_name)
    return tuple(homes)


def check_homes(
    head: StoredVersion, old: Sequence[GroupDef], new: Sequence[GroupDef], predecessors: Mapping[str, str]
) -> Message | None:
    """Return the refusal of an edit that gives a group a service from another home, or None (docs/decisions/0065)."""
    donors = _find_donors(old, new, predecessors)
    homes = _read_homes(head, old) if any(donors.values()) else {}
    for group in new:
        if not group.has_manual_failover or group.name not in predecessors:
            continue
        for donor in filter(_has_data, donors[group.name]):
            if homes[donor.name] != homes[predecessors[group.name]]:
                return make_message("change-other-home", group=group.display_name, other=donor.display_name)
    return None


def _read_homes(head: StoredVersion, groups: Sequence[GroupDef]) -> dict[str, str]:
    """Return the home of each of the groups of `head`, by name; "" if it has none."""
    overrides = read_overrides(head)
    overrides.configure(tuple(groups), ())
    return {group.name: _get_home(overrides, group) for group in groups}


def _get_home(overrides: OverrideSet, group: GroupDef) -> str:
    home = overrides.get(HomeOverride, group.name)
    return home.node if home is not None else ""


def derive_overrides(
    head: StoredVersion,
    files: FileContents,
    predecessors: Mapping[str, str],
    restore: Sequence[StateChange] = (),
    author: str = "",
) -> tuple[Override, ...]:
    """Return the overrides of a child of `head`.

    Args:
        head: This node's committed version.
        files: The child's files.
        predecessors: See `GroupMatch`.
        restore: The record of the change that the child undoes. The groups that return get their stop, pin and
            location with the version, because they would start before a later command.
        author: The user who restores them.
    """
    old = parse_draft(head.files).groups
    new = parse_draft(files).groups
    overrides = read_overrides(head)
    # Those that an earlier undo has restored are kept until they are replaced, as no daemon may have loaded them yet.
    replicated = set(overrides.all()) - set(head.overrides)
    bindings = derive_bindings(old, new, predecessors, overrides.all(), head.number)
    overrides.configure(new, bindings)
    returning = {group.name for group in new} - {group.name for group in old}
    changes = tuple(change for change in restore if change.subject in returning)
    now_s = int(time.time())
    plan = CommandPlan(
        Command(CommandVerb.UNDO, restore=changes),
        overrides=tuple(undo.list_overrides(changes, now_s)),
        returns=undo.list_returns(changes),
    )
    planner.apply_overrides(overrides, plan, now_s, author)
    returned = {change.subject for change in changes}
    donors = _find_donors(old, new, predecessors)
    old_homes = _read_homes(head, old) if any(donors.values()) else {}
    for group in new:
        if overrides.get_entry(HomeOverride, group.name) is None:
            must_wait = _has_hidden_past(group, predecessors, returned, donors[group.name])
        else:  # an undo may have restored a home that the services have left since
            homes = {old_homes[donor.name] for donor in filter(_has_data, donors[group.name])}
            must_wait = group.name not in predecessors and bool(homes - {_get_home(overrides, group)})
        if must_wait:
            overrides.amend(Tombstone.of(HomeOverride, group.name))
    restored = (item for item in overrides.all() if item.kind in GROUP_KINDS and item not in replicated)
    return *bindings, *(item for item in restored if item.subject in overrides.identities.values())


def _has_hidden_past(
    group: GroupDef, predecessors: Mapping[str, str], returned: Collection[str], donors: Sequence[GroupDef]
) -> bool:
    """True if the group may have run before under another first resource, or before it was deleted.

    The engine cannot know that. If the failover is manual, now or later, it would start on its preferred node.
    """
    if group.name in predecessors:
        return predecessors[group.name] != group.name
    return group.name in returned or bool(donors)


def _has_data(group: GroupDef) -> bool:
    return group.exclusive or group.has_manual_failover


def _find_donors(
    old: Sequence[GroupDef], new: Sequence[GroupDef], predecessors: Mapping[str, str]
) -> dict[str, list[GroupDef]]:
    """Return, by the name of each new group, the old groups from which it takes a service."""
    successors = {predecessors[group.name]: group for group in new if group.name in predecessors}
    donors: dict[str, list[GroupDef]] = {group.name: [] for group in new}
    for previous in old:
        lost = previous.movable_services
        if previous.name in successors:
            lost -= successors[previous.name].movable_services
        if not lost:  # the usual case, in which no pair of groups needs to be compared
            continue
        for group in new:
            if lost & group.movable_services:
                donors[group.name].append(previous)
    return donors


def omit_groups(version: StoredVersion, groups: Sequence[str]) -> StoredVersion:
    """Return the version as an intermediate one that omits the `groups` (docs/decisions/0062)."""
    omissions = derive_omissions(version.ref, groups, read_overrides(version).all())
    return replace(version, overrides=(*version.overrides, *omissions))


def read_overrides(head: StoredVersion) -> OverrideSet:
    """Return this node's overrides. A version that was adopted or copied lacks the bindings that heartbeats brought."""
    overrides = OverrideSet(node_state.peek(get_state_dir()).overrides)
    overrides.configure((), head.overrides)
    return overrides
