"""Decide which groups of a new configuration continue those of the previous one (docs/decisions/0061).

The files have no field for a group's identity. A *binding*, which is an override, therefore gives an identity to each
combination of a first resource and a display name. Without one, the first resource is the identity.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from itertools import product

from msgspec import Struct

from hbcore.model.config import GroupDef
from hbcore.model.override import IdentityOverride, Override


class MatchConflict(Struct, frozen=True):
    """A new definition with the first resource of the `previous` group, although the names say that it is another."""

    group: GroupDef
    previous: GroupDef


class GroupMatch(Struct, frozen=True):
    """The result of `match_groups`.

    Attributes:
        predecessors: The previous `GroupDef.name` of each group that continues, by its new one.
        conflict: The first ambiguity, if any. `predecessors` resolves it by display name.
    """

    predecessors: dict[str, str]
    conflict: MatchConflict | None = None


def match_groups(
    old: Sequence[GroupDef], new: Sequence[GroupDef], known: Mapping[str, str] | None = None
) -> GroupMatch:
    """Match groups by display name, then by first resource, and those with manual failover also by a service.

    `known` has the predecessors that a command states.
    """
    predecessors = dict(known or {})
    candidates = {group.name: group for group in old if group.name not in predecessors.values()}
    by_title = {group.title: group for group in candidates.values() if group.title}
    unmatched = [group for group in new if group.name not in predecessors]
    predecessors |= {group.name: by_title[group.title].name for group in unmatched if group.title in by_title}
    conflict = None
    for group in unmatched:
        namesake = by_title.get(group.title)
        previous = candidates.get(group.name)
        if previous is None or previous is namesake:
            continue
        is_taken = previous.name in predecessors.values()
        if namesake is None and not is_taken:
            predecessors[group.name] = previous.name
        # Named groups may exchange addresses. If the services stay with the address, the names were exchanged instead.
        elif namesake is None or not is_taken or group.services == previous.services != namesake.services:
            conflict = conflict or MatchConflict(group, previous)
    # As a new group, it would start on its preferred node instead of its home.
    for group, previous in product(new, old):
        are_unmatched = group.name not in predecessors and previous.name not in predecessors.values()
        is_manual = group.has_manual_failover or previous.has_manual_failover
        if are_unmatched and is_manual and group.movable_services & previous.movable_services:
            predecessors[group.name] = previous.name
    return GroupMatch(predecessors, conflict)


def resolve_identities(groups: Iterable[GroupDef], overrides: Iterable[Override]) -> dict[str, str]:
    """Return the identity of each group, by `GroupDef.name`. No two are equal, even after histories have diverged."""
    bindings = _index_bindings(overrides)
    claims = {}
    for group in groups:
        subject = _compute_subject(group)
        claims[group.name] = bindings.get(subject) or IdentityOverride(subject, group.name)
    identities: dict[str, str] = {}
    for name, binding in sorted(claims.items(), key=lambda claim: -claim[1].version):
        is_usable = binding.identity not in identities.values()
        identities[name] = binding.identity if is_usable else binding.subject
    return identities


def derive_bindings(
    old: Sequence[GroupDef],
    new: Sequence[GroupDef],
    predecessors: Mapping[str, str],
    overrides: Sequence[Override],
    parent_number: int,
) -> tuple[Override, ...]:
    """Return the bindings to commit with a new version. Equal arguments give equal results on every node.

    Args:
        old: The groups of the parent version.
        new: Those of the new version.
        predecessors: See `GroupMatch`.
        overrides: Those that this node has, including the parent's bindings.
        parent_number: The number of the parent version.
    """
    identities = resolve_identities(old, overrides)
    known = _index_bindings(overrides)
    bindings = []
    for group in new:
        subject = _compute_subject(group)
        binding = known.get(subject) or IdentityOverride(subject, group.name)
        if group.name in predecessors:
            identity = identities[predecessors[group.name]]
        elif binding.version > parent_number:  # a version that this node lacks has added the group already
            identity = binding.identity
        else:
            identity = f"{parent_number + 1}-{subject}"
        if identity != binding.identity:
            binding = IdentityOverride(subject, identity, version=max(parent_number, binding.version) + 1)
        if binding.version:
            bindings.append(binding)
    return tuple(bindings)


def _index_bindings(overrides: Iterable[Override]) -> dict[str, IdentityOverride]:
    """Return the binding that replication would keep for each subject."""
    bindings = (override for override in overrides if isinstance(override, IdentityOverride))
    return {binding.subject: binding for binding in sorted(bindings, key=lambda item: (item.version, item.content))}


def _compute_subject(group: GroupDef) -> str:
    return hashlib.sha256(ascii((group.name, group.title)).encode()).hexdigest()[:12]
