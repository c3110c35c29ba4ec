"""The IDs of groups, and the edits that would part a service from its stop or its home.

A stop, a pin and a home are stored under the group's ID. That is its `id` in hbcore.yaml, or else its first resource.
Groups of two versions are the same if their IDs are; nothing is matched by similarity. Where an edit looks as if it
had changed an ID by mistake, it is refused, because a wrong guess would start a database on the wrong node.
See docs/design/configuration.md#ids.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from hbcore.model.config import GroupDef
from hbcore.model.group_change import list_dropped_nodes
from hbcore.model.override import (
    HomeOverride,
    IdentityOverride,
    MaintenanceOverride,
    Override,
    PinOverride,
    StopOverride,
)

NEEDS_ID = "change-needs-id"
STARTS_STOPPED = "change-starts-stopped"
LEAVES_HOME = "change-leaves-home"
OTHER_HOME = "change-other-home"
HOME_UNKNOWN = "change-home-unknown"
REPLACED = "change-group-replaced"
PRIMARY_FROZEN = "change-primary-in-maintenance"
DROPS_HOME = "change-drops-home"
DROPS_REPLICA = "change-drops-replica"
CONFLICT_CODES = (
    NEEDS_ID,
    STARTS_STOPPED,
    LEAVES_HOME,
    OTHER_HOME,
    HOME_UNKNOWN,
    REPLACED,
    PRIMARY_FROZEN,
    DROPS_HOME,
    DROPS_REPLICA,
)


class EditConflict(NamedTuple):
    """Why an edit is refused, as one of CONFLICT_CODES with the arguments of its message."""

    code: str
    args: dict[str, str]


# -- IDs ---------------------------------------------------------------------------------------------------------------


def resolve_identities(groups: Iterable[GroupDef], overrides: Iterable[Override]) -> dict[str, str]:
    """Return the ID of each group, by `GroupDef.name`. No two are equal.

    Release 1.0.0 had no `id`. It gave a group that was added or edited an ID by an `IdentityOverride`, and stored the
    group's stop and home under that. Such a binding stands in for the key until a command has written it. Storing those
    overrides anew is no alternative: a node that still runs 1.0.0 would lose them. For the same reason, the result
    for groups without the key must remain exactly that of 1.0.0.
    """
    groups = tuple(groups)
    stored = (override for override in overrides if isinstance(override, IdentityOverride))
    bindings = {item.subject: item for item in sorted(stored, key=lambda item: (item.version, item.content))}
    identities = {group.name: group.id for group in groups if group.id}
    claims = {}
    for group in groups:
        if not group.id:
            subject = _hash(group.name, group.title)[:12]
            claims[group.name] = bindings.get(subject) or IdentityOverride(subject, group.name)
    for name, binding in sorted(claims.items(), key=lambda claim: -claim[1].version):
        identities[name] = binding.subject if binding.identity in identities.values() else binding.identity
    return identities


def find_predecessors(
    old: Sequence[GroupDef], new: Sequence[GroupDef], overrides: Sequence[Override]
) -> dict[str, str]:
    """Return the previous `GroupDef.name` of each group whose ID is in both versions, by its new one."""
    names = {identity: name for name, identity in resolve_identities(old, overrides).items()}
    return {name: names[identity] for name, identity in resolve_identities(new, overrides).items() if identity in names}


def choose_identity(group: GroupDef, version_number: int, used: Collection[str]) -> str:
    """Return an ID for a group that is added to this version. A preview and its change get the same one."""
    while (identity := f"{group.title or 'group'}-{_hash(group.name, str(version_number))[:6]}") in used:
        version_number += 1
    return identity


def _hash(*words: str) -> str:
    return hashlib.sha256(ascii(words).encode()).hexdigest()


# -- Edits -------------------------------------------------------------------------------------------------------------


class _GroupState(NamedTuple):
    """A definition, with what the operator has said about the group."""

    definition: GroupDef
    identity: str
    is_stopped: bool
    is_pinned: bool
    is_frozen: bool
    home: str

    @property
    def has_home(self) -> bool:
        return self.definition.has_manual_failover and bool(self.home)


def find_edit_conflict(
    old: Sequence[GroupDef], new: Sequence[GroupDef], overrides: Sequence[Override], *, is_alone: bool = False
) -> EditConflict | None:
    """Return why replacing the `old` groups with the `new` ones could start what is stopped, or move what has a home.

    A new ordered dependent of a group in maintenance is a conflict too, and so is excluding a node that has a group's
    data. The result is None if there is none.

    `overrides` are as they are stored, which is by ID. `is_alone` says that no peer takes part. This node may then have
    missed a move, so equal homes prove nothing.
    """
    before = {state.identity: state for state in _read_states(old, overrides)}
    after = {state.identity: state for state in _read_states(new, overrides)}
    for previous in before.values():
        successor = after.get(previous.identity)
        lost = previous.definition.movable_services
        is_kept = False
        if successor is not None:
            lost -= successor.definition.movable_services
            # Without the key, an old binding can pass the ID to another line, although the group's own is unchanged.
            is_kept = bool(successor.definition.id) or successor.definition.name == previous.definition.name
        if is_kept and not lost:
            continue  # the usual case, in which no pair of groups needs to be compared
        for group in after.values():
            origin = before.get(group.identity)
            taken = lost & group.definition.movable_services
            if origin is not None:
                taken -= origin.definition.movable_services
            code = "" if is_kept else _check_replacement(previous, group, is_added=origin is None)
            if not code and taken:
                code = _check_transfer(previous, group, is_added=origin is None, is_alone=is_alone)
            if code:
                names = {"group": group.definition.display_name, "other": previous.definition.display_name}
                needed = {"resource": group.definition.name, "id": previous.identity} if code == NEEDS_ID else {}
                return EditConflict(code, names | needed)
    return _check_new_dependents(old, list(after.values())) or _check_excluded_nodes(old, after.values())


def _check_excluded_nodes(old: Sequence[GroupDef], new: Iterable[_GroupState]) -> EditConflict | None:
    """Refuse to exclude a group's home, or a node with one of its DRBD replicas. Either may have the only copy."""
    for state in new:
        group = state.definition
        if state.has_home and group.excludes(state.home):
            return EditConflict(DROPS_HOME, {"group": group.display_name, "node": state.home})
        for previous in old if group.excluded else ():
            has_same_replica = not set(previous.drbd_resources).isdisjoint(group.drbd_resources)
            if has_same_replica and (nodes := list_dropped_nodes(previous, group)):
                return EditConflict(DROPS_REPLICA, {"group": group.display_name, "node": nodes[0]})
    return None


def _check_new_dependents(old: Sequence[GroupDef], new: Sequence[_GroupState]) -> EditConflict | None:
    """Refuse to make a group that is not in maintenance the ordered dependent of one that is.

    A maintenance covers only the dependents that exist when it begins. A later one would start, and keep writing below
    the mount point after the administrator has unmounted the primary's disk.
    """
    known = {(group.name, group.ordered_primary) for group in old}
    frozen = {state.definition.name: state.definition for state in new if state.is_frozen}
    for group in (state.definition for state in new if not state.is_frozen):
        primary = frozen.get(group.ordered_primary)
        if primary is not None and (group.name, primary.name) not in known:
            return EditConflict(PRIMARY_FROZEN, {"group": group.display_name, "other": primary.display_name})
    return None


def _read_states(groups: Sequence[GroupDef], overrides: Sequence[Override]) -> Iterator[_GroupState]:
    identities = resolve_identities(groups, overrides)
    stops = {item.subject for item in overrides if isinstance(item, StopOverride)}
    pins = {item.subject for item in overrides if isinstance(item, PinOverride) and not item.temporary}
    frozen = {item.subject for item in overrides if isinstance(item, MaintenanceOverride)}  # by first resource
    homes = {item.subject: item.node for item in overrides if isinstance(item, HomeOverride)}
    for group in groups:
        key = identities[group.name]
        yield _GroupState(group, key, key in stops, key in pins, group.name in frozen, homes.get(key, ""))


def _check_replacement(dropped: _GroupState, group: _GroupState, *, is_added: bool) -> str:
    """Return the code of the reason why `group` may not appear in the edit that drops the other one, or ""."""
    old, new = dropped.definition, group.definition
    is_held = dropped.is_stopped or dropped.has_home or dropped.is_frozen
    if old.name != new.name:
        shares_address = not {item.ip for item in old.addresses}.isdisjoint(item.ip for item in new.addresses)
        # Arguments do not count, because the same edit may change them. Groups without services differ in nothing else.
        old_kinds, new_kinds = ({kind for kind, *_ in side.movable_services} or {""} for side in (old, new))
        is_similar = shares_address or not old_kinds.isdisjoint(new_kinds) or old.display_name == new.display_name
        return NEEDS_ID if is_added and is_held and is_similar else ""
    if is_held or dropped.is_pinned:
        return NEEDS_ID
    return REPLACED if is_added and would_inherit_node(old, new) else ""


def would_inherit_node(old: GroupDef, new: GroupDef) -> bool:
    """True if `new` must not take the place of the unrelated group `old`, which has its ID or its first resource.

    The engine would see an edit of a running group, and start the added services on whichever node runs that.
    """
    return new.has_manual_failover and not new.movable_services <= old.movable_services


def _check_transfer(donor: _GroupState, group: _GroupState, *, is_added: bool, is_alone: bool) -> str:
    """Return the code of the reason why `group` may not take a service from `donor`, or ""."""
    if donor.is_stopped and not group.is_stopped:
        return STARTS_STOPPED
    if not group.definition.has_manual_failover:
        return LEAVES_HOME if donor.has_home else ""
    has_data = donor.definition.exclusive or donor.definition.has_manual_failover
    if not has_data or is_added:  # an added group has no home, and waits for a command
        return ""
    if is_alone:
        return HOME_UNKNOWN
    return OTHER_HOME if group.home != donor.home else ""
