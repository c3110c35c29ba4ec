"""Names as people type them: node1 for node1.xiaofei.com, ht for httpd.

Owns completing them, and finding a resource's group. Invariant: a short form is taken only where exactly one name fits.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from ipaddress import ip_address

from hbcore.api.errors import ControlError
from hbcore.api.schema import ClusterStatus


def resolve_name(kind: str, given: str, known: Sequence[str], *, allow_prefix: bool = True) -> str:
    """The one of `known` that `given` names: itself, its first label, or (with `prefix`) its beginning.

    `kind` is "node", "group" or "resource". Raises ControlError unknown-KIND (naming the nearest) or ambiguous-KIND.
    """
    if given in known:
        return given
    if case_matches := [name for name in known if name.lower() == given.lower()]:
        return case_matches[0]
    matches = [name for name in known if name.partition(".")[0] == given]
    if not matches and allow_prefix and given:
        matches = [name for name in known if name.startswith(given) and not _is_address(name)]
    if len(matches) == 1:
        return matches[0]
    if matches:
        raise ControlError(f"ambiguous-{kind}", given=given, fits=", ".join(matches))
    import difflib

    labels = {name.partition(".")[0]: name for name in known}
    close_matches = difflib.get_close_matches(given, [*known, *labels], 1, 0.4)
    nearest = labels.get(close_matches[0], close_matches[0]) if close_matches else ", ".join(known) or "-"
    raise ControlError(f"unknown-{kind}", given=given[:64], nearest=nearest)


def _is_address(name: str) -> bool:
    """The beginning of one may be another one with a letter missing."""
    try:
        return bool(ip_address(name))
    except ValueError:
        return False


def resolve_cluster_group(given: str, status: ClusterStatus) -> str:
    """The group of a running cluster that `given` names. Raises ControlError as `group`, or names the group that has a
    resource of that name.
    """
    try:
        return resolve_group(given, {g.name: g.title for g in status.groups})
    except ControlError:
        matches = [g.name for g in status.groups if any(r.name == given for r in g.resources)]
        if not matches:
            raise
        raise ControlError("group-of-resource", given=given[:64], groups=", ".join(matches)) from None


def resolve_group(given: str, titles: Mapping[str, str], *, allow_prefix: bool = True) -> str:
    """The group that `given` names. `titles`: by group, what people call it or "". Without `prefix` only a whole name
    counts: what is deleted has to be meant. Raises ControlError as `resolve`.
    """
    with contextlib.suppress(ValueError):
        given = str(ip_address(given))  # however an IPv6 address is written
    by_title = {title: name for name, title in titles.items() if title}
    known = [*titles, *by_title]
    resolved = resolve_name("group", given, known, allow_prefix=allow_prefix)
    if not allow_prefix and given.lower() not in (resolved.lower(), resolved.lower().removesuffix(".service")):
        raise ControlError("unknown-group", given=given[:64], nearest=resolved)
    return resolved if resolved in titles else by_title[resolved]


def resolve_resource(given: str, in_group: str | None, status: ClusterStatus) -> tuple[str, str]:
    """The group and the full name of the resource that `given` names, in the group `of` or, with None, in the only one
    that has it. Raises ControlError as `resolve`, or resource-in-groups.
    """
    groups = status.groups
    if in_group is not None:
        name = resolve_group(in_group, {g.name: g.title for g in groups})
        groups = [g for g in groups if g.name == name]
    resolved = resolve_name("resource", given, list(dict.fromkeys(r.name for g in groups for r in g.resources)))
    matches = [g.name for g in groups if any(r.name == resolved for r in g.resources)]
    if len(matches) > 1:
        raise ControlError("resource-in-groups", resource=resolved, groups=", ".join(matches))
    return matches[0], resolved
