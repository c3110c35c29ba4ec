"""Work out the overrides that are committed with a version: `StoredVersion.overrides`.

See docs/design/configuration.md#ids.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from hbcore.api.errors import ControlError
from hbcore.config.load import parse_draft
from hbcore.engine.operator import planner, undo
from hbcore.engine.operator.overrides import GROUP_KINDS, OverrideSet
from hbcore.host.storage import node_state
from hbcore.host.storage.config_versions import FileContents, StoredVersion
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.group_identity import REPLACED, find_predecessors, resolve_identities, would_inherit_node
from hbcore.model.omission import derive_omissions
from hbcore.model.override import HomeOverride, IdentityOverride, Override, Tombstone
from hbcore.model.undo import StateChange
from hbcore.paths import get_state_dir


def derive_overrides(
    head: StoredVersion,
    files: FileContents,
    homes: Mapping[str, str] | None = None,
    restore: Sequence[StateChange] = (),
    author: str = "",
) -> tuple[Override, ...]:
    """Return the overrides of a child of `head`.

    Args:
        head: This node's committed version.
        files: The child's files.
        homes: The homes that a command names for the groups that it adds, by `GroupDef.name`.
        restore: The record of the change that the child undoes. The groups that return get their stop, pin and
            location with the version, because they would start before a later command.
        author: The user who gives the command.
    """
    old = parse_draft(head.files).groups
    new = parse_draft(files).groups
    overrides = read_overrides(head)
    # Those of the parent are kept until they are replaced, as no daemon may have loaded them yet.
    replicated = set(overrides.all()) - set(head.overrides)
    predecessors = find_predecessors(old, new, overrides.all())
    overrides.configure(new, ())
    now_s = int(time.time())
    for group in new:
        had_home = overrides.get(HomeOverride, group.name) is not None
        if group.name not in predecessors and (group.has_manual_failover or had_home):
            _void_home(overrides, group.name, now_s)
    returning = {group.name for group in new} - {group.name for group in old}
    changes = tuple(change for change in restore if change.subject in returning)
    named = (HomeOverride(name, node) for name, node in (homes or {}).items())
    plan = CommandPlan(
        Command(CommandVerb.UNDO, restore=changes),
        overrides=(*undo.list_overrides(changes, now_s), *named),
        returns=undo.list_returns(changes),
    )
    planner.apply_overrides(overrides, plan, now_s, author)
    identities = set(overrides.identities.values())
    return tuple(
        item
        for item in overrides.all()
        if (item.kind in GROUP_KINDS and item.subject in identities and item not in replicated)
        or (isinstance(item, IdentityOverride) and item.identity in identities)
    )


def _void_home(overrides: OverrideSet, name: str, now_s: int) -> None:
    """Remove any home that a group had before it was deleted. Its services may have run elsewhere since.

    This node may have missed that home, so the removal is numbered by the time, like a new one.

    Stops and pins stay. Nodes with identical files each commit them, and a late one could lift a newer stop.
    """
    version = max(now_s, overrides.max_version) + 1
    overrides.merge([replace(Tombstone.of(HomeOverride, name), version=version)])


def require_same_groups(target: StoredVersion, later: Sequence[StoredVersion]) -> None:
    """Raise ControlError if a return to `target` would hand the node of an unrelated group to a deleted one.

    That takes a group without an `id`, whose first resource was later used for another. `later` has the versions after
    `target`, newest first.
    """
    if not later:
        return
    overrides = read_overrides(later[0]).all()
    groups = parse_draft(target.files).groups
    current = {group.name: group for group in parse_draft(later[0].files).groups}
    predecessors = find_predecessors(tuple(current.values()), groups, overrides)
    for group in groups:
        other = current.get(predecessors.get(group.name, ""))
        if other is None or not would_inherit_node(other, group):
            continue
        identity = resolve_identities(groups, overrides)[group.name]
        history = (resolve_identities(parse_draft(version.files).groups, overrides) for version in later)
        if not all(identity in identities.values() for identities in history):
            raise ControlError(REPLACED, group=group.display_name, other=other.display_name)


def omit_groups(version: StoredVersion, groups: Sequence[str]) -> StoredVersion:
    """Return the version as an intermediate one that omits the `groups` (docs/design/configuration.md#two-versions)."""
    omissions = derive_omissions(version.ref, groups, read_overrides(version).all())
    return replace(version, overrides=(*version.overrides, *omissions))


def read_overrides(head: StoredVersion) -> OverrideSet:
    """Return this node's overrides, with those of `head`, which hbcored may not have loaded yet."""
    overrides = OverrideSet(node_state.peek(get_state_dir()).overrides)
    overrides.configure((), head.overrides)
    return overrides
