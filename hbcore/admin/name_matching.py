"""Resolve abbreviated node, group and resource names, such as node1 for node1.example.com, or ht for httpd.

An abbreviation is accepted only if it matches exactly one name.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Mapping, Sequence
from ipaddress import ip_address

from hbcore.api.errors import ControlError
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages.coded_text import coded
from hbcore.suggestions import find_closest

MAX_LISTED_NAMES = 8


def resolve_name(kind: str, given: str, known: Sequence[str], *, allow_prefix: bool = True) -> str:
    """Return the known name that the user's input refers to.

    The input is tried as the exact name, and then in any case: as the name, its first DNS label, or a prefix.

    Args:
        kind: "node", "group" or "resource", for the error code.
        given: The user's input.
        known: The valid names.
        allow_prefix: Whether a prefix may match. IP addresses never match by prefix.

    Raises:
        ControlError: `unknown-KIND`, with the closest name, or `ambiguous-KIND`.
    """
    if given in known:
        return given
    if case_matches := [name for name in known if name.lower() == given.lower()]:
        return case_matches[0]
    matches = [name for name in known if name.partition(".")[0].lower() == given.lower()]
    if not matches and allow_prefix and given:
        matches = [name for name in known if name.lower().startswith(given.lower()) and not _is_address(name)]
    if len(matches) == 1:
        return matches[0]
    if matches:
        raise ControlError(f"ambiguous-{kind}", value=given, matches=", ".join(matches))
    raise make_unknown_error(kind, given, known)


def resolve_full_name(kind: str, given: str, known: Sequence[str]) -> str:
    """Like `resolve_name`, but accept no abbreviation. Only case and the suffix ".service" may differ.

    Use this for a change of the configuration, so that repeating a removal cannot match something else.
    """
    for name in (given, f"{given}.service"):
        if matches := [item for item in known if item == name] or [n for n in known if n.lower() == name.lower()]:
            return matches[0]
    raise make_unknown_error(kind, given, known)


def make_unknown_error(kind: str, given: str, known: Sequence[str]) -> ControlError:
    """Return the error `unknown-KIND`, which suggests the closest known name, or lists them if none is close."""
    labels = {name.partition(".")[0]: name for name in known}
    closest = find_closest(given, [*known, *labels])
    code, value = f"unknown-{kind}", given[:64]
    if closest:
        return ControlError(code, value=value, closest=labels.get(closest, closest))
    names = ", ".join(known[:MAX_LISTED_NAMES]) + (
        f" (+{len(known) - MAX_LISTED_NAMES})" if len(known) > MAX_LISTED_NAMES else ""
    )
    return ControlError(code, coded(f"{code}-list" if known else f"{code}-none", value=value, names=names))


def suggest_name(given: str, known: Iterable[str]) -> str:
    """Return the clause that suggests a close name, for the `hint` of a message; "" if there is none."""
    closest = find_closest(given, known)
    return coded("hint-closest", closest=closest) if closest else ""


def _is_address(name: str) -> bool:
    """True if the name is an IP address. A prefix of one may be a mistyped address, so it must not match."""
    try:
        return bool(ip_address(name))
    except ValueError:
        return False


def resolve_cluster_group(given: str, status: ClusterStatus, *, allow_prefix: bool = True) -> str:
    """Return the group of a running cluster that `given` refers to. `allow_prefix` is as for `resolve_group`.

    Raises:
        ControlError: As for `resolve_group`, or `group-of-resource` if `given` is the name of a resource.
    """
    try:
        return resolve_group(given, {g.name: g.title for g in status.groups}, allow_prefix=allow_prefix)
    except ControlError:
        matches = [g.display_name for g in status.groups if any(r.name == given for r in g.resources)]
        if not matches:
            raise
        raise ControlError("group-of-resource", value=given[:64], groups=", ".join(matches)) from None


def resolve_group(given: str, titles: Mapping[str, str], *, allow_prefix: bool = True) -> str:
    """Return the name of the group that the user's input refers to, by name or title.

    Args:
        given: The user's input.
        titles: The title of each group by name, "" if it has none.
        allow_prefix: If False, only a complete name or title matches. Use this for destructive commands.

    Raises:
        ControlError: `unknown-group` or `ambiguous-group`.
    """
    with contextlib.suppress(ValueError):
        given = str(ip_address(given))  # normalize the notation of an IPv6 address
    by_title = {title: name for name, title in titles.items() if title}
    known = [*titles, *by_title]
    resolved = (resolve_name if allow_prefix else resolve_full_name)("group", given, known)
    return resolved if resolved in titles else by_title[resolved]


def resolve_resource(given: str, in_group: str | None, status: ClusterStatus) -> tuple[str, str]:
    """Return the group and the full name of the resource that `given` refers to.

    If `in_group` is None, all groups are searched.

    Raises:
        ControlError: A name is unknown or ambiguous, or several groups have the resource (`resource-in-groups`).
    """
    groups = status.groups
    if in_group is not None:
        name = resolve_group(in_group, {g.name: g.title for g in groups})
        groups = [g for g in groups if g.name == name]
    clone = next((g for g in groups if g.instances and any(r.name.startswith(f"{given}@") for r in g.resources)), None)
    if clone is not None:  # the name stands for all instances, which are called NAME@NODE
        return clone.name, given
    resolved = resolve_name("resource", given, list(dict.fromkeys(r.name for g in groups for r in g.resources)))
    matches = [g.name for g in groups if any(r.name == resolved for r in g.resources)]
    if len(matches) > 1:
        names = status.display_names
        raise ControlError("resource-in-groups", resource=resolved, groups=", ".join(names[name] for name in matches))
    return matches[0], resolved
